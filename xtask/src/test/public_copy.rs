//! Some tests run the programs as `nobody`, who cannot reach a clone in a home folder.

use std::{
    env, fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use anyhow::Result;

/// A temporary folder with both programs, which is removed when this is dropped.
pub struct PublicCopy(PathBuf);

impl PublicCopy {
    /// Copies the daemon and the agent beside it, unless every user can run them where they are.
    pub fn of(daemon: &Path) -> Result<Option<Self>> {
        let is_public =
            |path| fs::metadata(path).is_ok_and(|metadata| metadata.permissions().mode() & 1 == 1);
        if daemon.ancestors().all(is_public) {
            return Ok(None);
        }
        let folder = env::temp_dir().join(format!("heartprobe-test-{}", std::process::id()));
        fs::create_dir(&folder)?;
        let copy = Self(folder);
        let public = fs::Permissions::from_mode(0o755);
        fs::set_permissions(&copy.0, public.clone())?;
        for name in ["heartprobe", "heartprobe-agent"] {
            fs::copy(daemon.with_file_name(name), copy.0.join(name))?;
            fs::set_permissions(copy.0.join(name), public.clone())?;
        }
        Ok(Some(copy))
    }

    pub fn daemon(&self) -> PathBuf {
        self.0.join("heartprobe")
    }
}

impl Drop for PublicCopy {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}
