//! Packages of npm, which checks their checksums. Only checks and tests use them.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::Result;

use crate::process;

/// How long fetching them may take.
const FETCH_LIMIT: Duration = Duration::from_mins(1);

/// The file that lists the packages of a complete folder.
const MARKER: &str = "installed";

/// Returns whether the folder `name` has these packages.
pub fn is_installed(root: &Path, name: &str, packages: &[&str]) -> bool {
    let marker = root.join("target/tools").join(name).join(MARKER);
    fs::read_to_string(marker).is_ok_and(|installed| installed == packages.join(" "))
}

/// Returns the folder with these packages, fetched where they are not there. `name` is that of the folder.
pub fn install(root: &Path, name: &str, packages: &[&str]) -> Result<PathBuf> {
    let folder = root.join("target/tools").join(name);
    if is_installed(root, name, packages) {
        return Ok(folder);
    }
    fs::create_dir_all(&folder)?;
    let mut npm = Command::new("npm");
    npm.args(["install", "--silent", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix"])
        .arg(&folder)
        .args(packages);
    process::run_within(&mut npm, FETCH_LIMIT)?;
    fs::write(folder.join(MARKER), packages.join(" "))?;
    Ok(folder)
}
