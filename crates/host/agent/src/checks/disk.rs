//! Accesses a file system, which may hang for ever (on a network, or a broken disk).

use std::{io, path::Path, sync::Arc};

use heartprobe_os::threads;
use heartprobe_verdicts::check_failure::CheckFailureKind as Kind;
use tokio::sync::{Mutex, TryLockError};

use super::{Failure, Fault};

/// Serialises the accesses of one check, so that a hanging file system blocks one thread instead of one more each interval.
#[derive(Debug, Default)]
pub struct Disk(Arc<Mutex<()>>);

impl Disk {
    /// Accesses the file system on a separate thread.
    pub async fn run<T: Send + 'static>(
        &self,
        access: impl FnOnce() -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let hangs =
            |_: TryLockError| Failure::Unclear("an earlier check of the file still hangs".into());
        let turn = self.0.clone().try_lock_owned().map_err(hangs)?;
        let accessing = threads::run(move || {
            let _turn = turn;
            access()
        });
        let no_thread = |error: io::Error| Failure::unclear(Kind::CannotCheck, error.to_string());
        accessing.await.map_err(no_thread)?
    }
}

/// Returns what it means that a file cannot be read. Only a missing file is the service's fault. It
/// is missing too if the daemon of its FUSE mount has died.
pub fn failure(path: &Path, error: &io::Error) -> Failure {
    use io::ErrorKind::{NotADirectory, NotConnected, NotFound};
    match error.kind() {
        NotFound | NotADirectory | NotConnected => Fault::NoFile(path.to_owned()).into(),
        _ => {
            Failure::of_error(Kind::CannotCheck, &format!("cannot read {}", path.display()), error)
        }
    }
}
