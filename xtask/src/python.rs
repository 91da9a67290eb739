//! Programs from PyPI. Each has its packages in a folder of the build, so none of them is installed on the system.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use crate::process;

/// Sends the API what its description allows, and what it forbids.
pub const SCHEMATHESIS: PythonTool = PythonTool {
    name: "schemathesis",
    version: "4.32.5",
    // It decides what is sent: another version would send something else.
    others: &["hypothesis==6.179.0"],
};

/// Builds the manual as a site, and checks its links.
pub const MKDOCS: PythonTool = PythonTool { name: "mkdocs", version: "1.6.1", others: &[] };

/// The linter and formatter of Python.
pub const RUFF: PythonTool = PythonTool { name: "ruff", version: "0.17.9", others: &[] };

/// The type checker of Python.
pub const MYPY: PythonTool = PythonTool {
    name: "mypy",
    version: "2.5.0",
    // The manual's hooks import its types.
    others: &["mkdocs==1.6.1"],
};

/// A program from PyPI.
#[derive(PartialEq)]
pub struct PythonTool {
    /// Both the program and its package.
    pub name: &'static str,
    version: &'static str,
    /// Packages whose versions matter, too.
    others: &'static [&'static str],
}

impl PythonTool {
    /// Returns whether the folder `programs` has a link to this version.
    pub fn is_installed(&self, programs: &Path) -> bool {
        let program = programs.join(self.name);
        program.is_file() && fs::read_link(&program).is_ok_and(|link| link == self.link())
    }

    fn link(&self) -> PathBuf {
        format!("../{0}-{1}/bin/{0}", self.name, self.version).into()
    }

    /// Installs the program, and links it into the folder `programs`.
    pub fn install(&self, root: &Path, programs: &Path) -> Result<()> {
        let Self { name, version, .. } = self;
        let program = programs.join(name);
        let folder = root.join(format!("target/tools/{name}-{version}"));
        let python = || Command::new("python3");
        process::run(python().args(["-m", "venv", "--clear", "--without-pip"]).arg(&folder))?;
        process::run(
            python()
                .args(["-m", "pip", "--python"])
                .arg(&folder)
                .args(["install", "--quiet", "--disable-pip-version-check", "--no-compile"])
                .arg(format!("{name}=={version}"))
                .args(self.others),
        )?;
        fs::create_dir_all(programs)?;
        if program.is_symlink() {
            fs::remove_file(&program)?;
        }
        symlink(self.link(), program).context("link the program")
    }
}
