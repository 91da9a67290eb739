//! Chooses the folder in which a monitor keeps its state.

use std::{
    env,
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use heartprobe_storage::{DEFAULT_FOLDER, lock::lock_folder};

/// A folder that no other monitor uses.
pub struct StorageFolder {
    pub path: PathBuf,
    /// The lock on a folder that is removed when this is dropped.
    temporary: Option<File>,
}

impl StorageFolder {
    /// Locks the folder that the user has named, or else the default one. If another monitor has the default one, nothing is kept
    /// over a restart.
    ///
    /// # Errors
    /// If another monitor has the named folder, or no temporary one can be created.
    pub async fn lock(named: Option<&Path>) -> anyhow::Result<Self> {
        let path = named.unwrap_or(Path::new(DEFAULT_FOLDER)).to_owned();
        match lock_folder(&path).await {
            Ok(()) => Ok(Self { path, temporary: None }),
            Err(taken) if named.is_some() => Err(taken.into()),
            Err(taken) => {
                tracing::warn!(
                    "running without storage, so a restart forgets verdicts, history, maintenance and actions: {taken}"
                );
                Self::temporary()
            }
        }
    }

    /// Creates a folder for this run alone: the API reads the history from files, and a reload the state of actions.
    pub fn temporary() -> anyhow::Result<Self> {
        let parent = env::temp_dir();
        Self::create_in(&parent).with_context(|| {
            format!("cannot create a folder in {} (choose another with TMPDIR)", parent.display())
        })
    }

    fn create_in(parent: &Path) -> io::Result<Self> {
        let path = parent.join(format!("heartprobe-{:016x}", rand::random::<u64>()));
        DirBuilder::new().mode(0o700).create(&path)?;
        let folder = File::open(&path)?;
        // systemd-tmpfiles does not clean up a locked folder. Not every file system has locks.
        let _ = folder.try_lock();
        Ok(Self { path, temporary: Some(folder) })
    }
}

impl Drop for StorageFolder {
    fn drop(&mut self) {
        if self.temporary.is_some()
            && let Err(error) = fs::remove_dir_all(&self.path)
        {
            tracing::warn!("cannot remove {}: {error}", self.path.display());
        }
    }
}
