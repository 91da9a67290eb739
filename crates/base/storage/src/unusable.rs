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

#[test]
fn unreadable_file_is_set_aside_before_it_is_replaced() {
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

#[test]
fn file_in_an_inaccessible_folder_is_lost_only_if_it_exists() {
    use std::os::unix::fs::PermissionsExt as _;

    use rustix::{process::Uid, thread::set_thread_uid};

    use crate::file::{StateFile, replace};

    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path();
    let [missing, stored] = ["missing", "stored"].map(|name| folder.join(name));
    fs::write(&stored, "old").unwrap();
    let set_mode = |mode| fs::set_permissions(folder, fs::Permissions::from_mode(mode)).unwrap();
    set_mode(0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            // Modes do not bind root. Any other user stays who it is.
            let _ = set_thread_uid(Uid::from_raw(65_534));
            let file = StateFile { name: "", content: "numbers", loss: "they are lost" };
            assert_eq!([&missing, &stored].map(|path| file.read(path)), [None, None]);
        });
    });
    set_mode(0o700);
    replace(&missing, b"new").unwrap();
    assert_eq!(faults::lost(folder), None);
    replace(&stored, b"new").unwrap();
    assert!(faults::lost(folder).is_some());
}
