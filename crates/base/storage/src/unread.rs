//! Protects the files of the last run that this run has not read. The writers in
//! [`file`](crate::file) ask here first, so that no caller can forget to.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use heartprobe_os::files;

/// The protected files and folders.
static UNREAD: Mutex<BTreeMap<PathBuf, Reason>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy, PartialEq, Eq)]
enum Reason {
    /// The read has not ended, or its result has not been taken in.
    Late,
    /// The read has failed, and the file could not be set aside either.
    Failed,
}

fn unread() -> MutexGuard<'static, BTreeMap<PathBuf, Reason>> {
    UNREAD.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Refuses all writes to a file, or into a folder, until [`release`].
pub(crate) fn protect(path: &Path) {
    unread().entry(path.to_owned()).or_insert(Reason::Late);
}

pub(crate) fn release(path: &Path) {
    let mut unread = unread();
    if unread.get(path) == Some(&Reason::Late) {
        unread.remove(path);
    }
}

/// Returns a file or folder below `folder` whose read is late.
pub fn late_in(folder: &Path) -> Option<PathBuf> {
    let unread = unread();
    let late = unread.iter().filter(|(_, reason)| **reason == Reason::Late);
    late.map(|(path, _)| path).find(|path| path.starts_with(folder)).cloned()
}

/// Renames a file that cannot be used, and returns its new name.
///
/// # Errors
/// If the file cannot be renamed. It is then set aside before it is next written.
pub fn set_aside(file: &Path) -> io::Result<PathBuf> {
    files::set_aside(file).inspect_err(|_| {
        unread().insert(file.to_owned(), Reason::Failed);
    })
}

/// Checks that writing or removing a file destroys nothing that was never read.
///
/// # Errors
/// If the file is still being read, or is unusable and still cannot be set aside.
pub fn check(file: &Path) -> io::Result<()> {
    let reason = {
        let unread = unread();
        file.ancestors().find_map(|path| unread.get(path).copied())
    };
    match reason {
        None => Ok(()),
        Some(Reason::Late) => {
            Err(io::Error::other("the disk has not yet returned what the last run saved there"))
        }
        Some(Reason::Failed) => match files::set_aside(file) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => {
                unread().remove(file);
                Ok(())
            }
        },
    }
}
