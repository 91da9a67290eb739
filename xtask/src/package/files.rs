//! Folders and archives, for all kinds of packages.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result};

use crate::process;

/// Returns the command that puts files of a folder into an archive, as those of `owner`.
pub fn tar(action: &str, owner: u32, archive: &Path, folder: &Path) -> Command {
    let mut tar = Command::new("tar");
    tar.args([action, "--sort=name", "--numeric-owner"])
        .args([format!("--owner={owner}"), format!("--group={owner}")])
        .arg("--file")
        .arg(archive)
        .arg("--directory")
        .arg(folder);
    tar
}

/// Creates a folder, without what an earlier run has left there.
pub fn empty_folder(folder: &Path) -> Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder).with_context(|| format!("create {}", folder.display()))
}

/// Compresses a file in its place, the same each time.
pub fn compress(file: &Path) -> Result<()> {
    process::run(Command::new("gzip").args(["-9", "--force", "--no-name"]).arg(file))
}
