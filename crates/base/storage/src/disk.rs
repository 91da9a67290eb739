//! Accesses the disk on another thread, because a disk can hang and the event loop must not.

use std::{io, time::Duration};

use heartprobe_os::{hang::HangDetector, threads};

/// How long the start of the monitor, its shutdown, or a request waits for the disk.
pub const DISK_TIMEOUT: Duration = Duration::from_secs(2);

/// Runs `access`, and fails with [`io::ErrorKind::TimedOut`] once it has been blocked for
/// [`DISK_TIMEOUT`]. The access itself then continues. Computing and waiting for a CPU do not count.
pub async fn with_timeout<T: Send + 'static>(
    access: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let detector = HangDetector::default();
    let result = threads::run(detector.observe(access));
    detector.wait(result, DISK_TIMEOUT).await??
}
