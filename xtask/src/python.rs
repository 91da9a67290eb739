//! Programs from PyPI. Each has its packages in a folder of the build, so none of them is installed on the system.

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use anyhow::{Context as _, Result};

use crate::process;

/// Sends the API what its description allows, and what it forbids.
pub const SCHEMATHESIS: PythonTool = PythonTool {
    name: "schemathesis",
    version: "4.32.5",
    // It decides what is sent: another version would send something else.
    others: &["hypothesis==6.177.1"],
};

/// A program from PyPI.
pub struct PythonTool {
    /// Both the program and its package.
    pub name: &'static str,
    version: &'static str,
    /// Packages whose versions matter, too.
    others: &'static [&'static str],
}

impl PythonTool {
    /// Installs it where this version is not there.
    pub fn ensure(&self, root: &Path, programs: &Path) -> Result<String> {
        let Self { name, version, .. } = self;
        let folder = format!("{name}-{version}");
        let program = programs.join(name);
        let installed = Path::new("..").join(&folder).join("bin").join(name);
        if program.is_file() && fs::read_link(&program).is_ok_and(|link| link == installed) {
            return Ok(format!("{version}, there"));
        }
        println!("{name}: installing {version} from PyPI");
        let folder = root.join("target/tools").join(folder);
        let python = || Command::new("python3");
        process::run(
            python()
                .args(["-m", "venv", "--clear", "--without-pip"])
                .arg(&folder),
        )?;
        process::run(
            python()
                .args(["-m", "pip", "--python"])
                .arg(&folder)
                .args([
                    "install",
                    "--quiet",
                    "--disable-pip-version-check",
                    "--no-compile",
                ])
                .arg(format!("{name}=={version}"))
                .args(self.others),
        )?;
        fs::create_dir_all(programs)?;
        if program.is_symlink() {
            fs::remove_file(&program)?;
        }
        symlink(installed, program).context("link the program")?;
        Ok(format!("installed {version}"))
    }
}
