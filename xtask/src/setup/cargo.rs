//! Programs from crates.io. They are built into `target/tools`, and never replace the user's own.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, Result};

use crate::{process, toolchain};

/// A program that cargo installs.
#[derive(PartialEq)]
pub struct CargoTool {
    /// Both the program and its package.
    pub name: &'static str,
    /// The version to install.
    pub version: &'static str,
    /// An installed version with this prefix is used instead.
    pub accepts: &'static str,
    /// Options of `cargo install`.
    pub options: &'static [&'static str],
}

impl CargoTool {
    /// Returns the path of an accepted version: the build's, or else the user's.
    pub fn find(&self, root: &Path) -> Option<PathBuf> {
        let places = [
            Some(super::programs(root).join(self.name)),
            toolchain::cargo_home().map(|home| home.join("bin").join(self.name)),
            process::which(self.name),
        ];
        places.into_iter().flatten().find(|path| {
            let printed = process::answer(Command::new(path).arg("--version")).unwrap_or_default();
            let version = printed.split_whitespace().nth(1);
            version.is_some_and(|version| version.starts_with(self.accepts))
        })
    }

    /// Returns the program's path, and builds the program first if necessary.
    pub fn ensure(&self, root: &Path) -> Result<PathBuf> {
        if self.find(root).is_none() {
            self.install(root, &[])?;
        }
        self.find(root).with_context(|| format!("{} does not start", self.name))
    }

    /// Builds the program, with these variables in the environment of its build.
    pub fn install(&self, root: &Path, variables: &[(&str, &Path)]) -> Result<()> {
        println!("{}: building {}", self.name, self.version);
        process::run(
            process::cargo()
                .args(["install", "--quiet", "--locked", "--force", self.name])
                .args(["--version", self.version, "--root"])
                .arg(root.join("target/tools"))
                .args(self.options)
                .envs(variables.iter().copied()),
        )
    }
}
