//! Keeps the files of the last run that this run cannot use. The writers in [`file`](crate::file)
//! ask here first, so that no caller can forget to.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::Mutex,
};

use heartprobe_os::files;

use crate::faults::lock;

/// The unusable files that could not be renamed.
static IN_THE_WAY: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Renames a file that cannot be used. If that fails, it is renamed before it is next written.
pub fn set_aside(file: &Path) {
    if files::set_aside(file).is_err() {
        lock(&IN_THE_WAY).insert(file.to_owned());
    }
}

/// Checks that writing or removing a file destroys nothing that was never read.
pub fn check(file: &Path) -> io::Result<()> {
    if !lock(&IN_THE_WAY).contains(file) {
        return Ok(());
    }
    match files::set_aside(file) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => {
            lock(&IN_THE_WAY).remove(file);
            Ok(())
        }
    }
}

#[test]
fn unreadable_file_is_set_aside_before_it_is_replaced() {
    use std::fs;

    use crate::file::replace;

    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path().join("here");
    let away = storage.path().join("away");
    let file = folder.join("jobs.json");
    replace(&file, b"old").unwrap();
    // The volume is gone for a moment.
    fs::rename(&folder, &away).unwrap();
    set_aside(&file);
    fs::rename(&away, &folder).unwrap();
    for _ in 0..2 {
        replace(&file, b"new").unwrap();
    }
    assert_eq!(fs::read(folder.join("jobs.unusable")).unwrap(), b"old");
    assert_eq!(fs::read_dir(folder).unwrap().count(), 2);
}
