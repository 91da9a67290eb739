//! The tools that only packaging needs. They take minutes to build, so `cargo xtask setup` leaves them out.

use std::{path::Path, process::Command};

use anyhow::Result;

use crate::process;

/// A subcommand of cargo, in an exact version.
pub struct Tool {
    subcommand: &'static str,
    version: &'static str,
}

pub const CARGO_DEB: Tool = Tool { subcommand: "deb", version: "3.8.0" };

pub const CARGO_CYCLONEDX: Tool = Tool { subcommand: "cyclonedx", version: "0.5.10" };

impl Tool {
    /// Returns the command that runs the tool in the repository. The first call installs the tool below `target/`.
    pub fn command(&self, root: &Path) -> Result<Command> {
        let name = format!("cargo-{}", self.subcommand);
        let version = self.version;
        let folder = root.join(format!("target/tools/{name}-{version}"));
        let program = folder.join("bin").join(&name);
        if !program.is_file() {
            println!("{name}: building {version} in target/tools");
            // Each runs for seconds, so optimising them would not pay. Without its features, cargo-deb compresses with `xz`.
            process::run(
                process::cargo()
                    .args(["install", "--quiet", "--locked", "--debug"])
                    .args(["--no-default-features", &name, "--version", version])
                    .args(["--config=profile.dev.debug=false", "--root"])
                    .arg(folder),
            )?;
        }
        let mut command = Command::new(program);
        command.current_dir(root).arg(self.subcommand);
        Ok(command)
    }
}
