//! Only one monitor at a time keeps its state in a folder: two would end each other's actions and mix their histories.

use std::{
    fs::{self, OpenOptions, TryLockError},
    io::{self, Read as _, Write as _},
    mem,
    os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, fchown},
    path::{Path, PathBuf},
    process,
};

use crate::disk;

/// The lock file. It holds the process id for the error message, and only its owner can open it.
const FILE: &str = "lock";

/// Another monitor uses the storage folder.
#[derive(Debug, thiserror::Error)]
#[error("another monitor{process} keeps its state in {}: stop it, or choose another folder with --storage.path", folder.display())]
pub struct FolderInUse {
    /// The content of the lock file.
    process: String,
    folder: PathBuf,
}

/// Locks the monitor's folder until this process ends, however it ends. Where nothing can be written, nothing is locked.
pub async fn lock_folder(folder: &Path) -> Result<(), FolderInUse> {
    let owned_folder = folder.to_owned();
    match disk::with_timeout(move || lock(&owned_folder)).await {
        Ok(Some(process)) => Err(FolderInUse { process, folder: folder.to_owned() }),
        // A disk that fails or hangs must not keep the monitor from starting.
        Ok(None) | Err(_) => Ok(()),
    }
}

/// Returns the process that has locked the folder, for the message, if it is another one.
fn lock(folder: &Path) -> io::Result<Option<String>> {
    fs::create_dir_all(folder)?;
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    let mut file = options.mode(0o600).open(folder.join(FILE))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => {
            let mut process = String::new();
            file.read_to_string(&mut process)?;
            return Ok(Some(process));
        }
        locked => locked?,
    }
    // After a trial as root, the service must be able to open it.
    let owner = fs::metadata(folder)?;
    let _ = fchown(&file, Some(owner.uid()), Some(owner.gid()));
    // On a full disk the message has no process.
    let _ = file.set_len(0);
    let _ = write!(file, " (process {})", process::id());
    // The kernel ends the lock with the process.
    mem::forget(file);
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn folder_is_for_one_monitor() {
        let folder = tempfile::tempdir().unwrap();
        let storage = folder.path().join("heartprobe");
        lock_folder(&storage).await.unwrap();
        let refused = lock_folder(&storage).await.unwrap_err().to_string();
        let expected = format!("another monitor (process {}) keeps its state in ", process::id());
        assert!(refused.contains(&expected), "{refused}");
        lock_folder(folder.path()).await.unwrap();
    }
}
