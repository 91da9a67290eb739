//! Keeps the files of the last run that this run cannot use. The writers in [`file`](crate::file)
//! ask here first, so that no caller can forget to.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::Mutex,
};

use heartprobe_os::files;

use crate::faults::{self, lock};

/// The unusable files that could not be renamed.
static IN_THE_WAY: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Renames a file that cannot be used. If that fails, it is renamed before it is next written.
pub fn set_aside(file: &Path) {
    if files::set_aside(file).is_err() {
        lock(&IN_THE_WAY).insert(file.to_owned());
    }
}

/// Returns whether the folder of a file denies access, so that the file may never have existed.
pub fn is_out_of_reach(file: &Path) -> bool {
    fs::symlink_metadata(file).is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
}

/// Checks that writing or removing a file destroys nothing that was never read.
pub fn check(file: &Path) -> io::Result<()> {
    if !lock(&IN_THE_WAY).contains(file) {
        return Ok(());
    }
    match files::set_aside(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Err(_) => {}
        Ok(_) => {
            // This is news only for a file that was out of reach.
            faults::report_loss(file, "state");
        }
    }
    lock(&IN_THE_WAY).remove(file);
    Ok(())
}
