//! Accesses a file system, which may hang for ever (on a network, or a broken disk).

use std::sync::Arc;

use heartprobe_os::threads;
use tokio::sync::{Mutex, TryLockError};

/// Serialises the accesses of one check, so that a hanging file system blocks one thread instead of one more each interval.
#[derive(Debug, Default)]
pub struct Disk(Arc<Mutex<()>>);

impl Disk {
    /// Accesses the file system on a separate thread.
    pub async fn run<E: From<String> + Send + 'static>(
        &self,
        check: impl FnOnce() -> Result<(), E> + Send + 'static,
    ) -> Result<(), E> {
        let turn = self.0.clone().try_lock_owned();
        let hangs = |_: TryLockError| "an earlier check of the file still hangs".to_owned();
        let turn = turn.map_err(hangs)?;
        let checking = threads::run(move || {
            let _turn = turn;
            check()
        });
        checking.await.map_err(|error| error.to_string())?
    }
}
