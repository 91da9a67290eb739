//! Waits for a thread unless it hangs. A plain timeout would also give up on a thread that is
//! merely slow, because it has much to compute or the machine is loaded.

use std::{
    fs, io,
    path::{Path, PathBuf},
    pin::pin,
    sync::{
        Arc, OnceLock,
        mpsc::{Receiver, RecvTimeoutError},
    },
    time::Duration,
};

/// The time between two checks. Waits count checks, so a pause of the process uses up no limit.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Even a busy thread gets only this multiple of the limit, because it may be in an endless loop.
const MAX_EXTENSION: u32 = 30;

/// Observes one thread. Without `/proc`, its limits are plain timeouts.
#[derive(Clone, Debug, Default)]
pub struct HangDetector {
    status_file: Arc<OnceLock<Option<PathBuf>>>,
}

impl HangDetector {
    /// Wraps the work of the thread that is to be observed.
    pub fn observe<T, W: FnOnce() -> T>(&self, work: W) -> impl FnOnce() -> T + use<T, W> {
        let status_file = self.status_file.clone();
        move || {
            status_file.get_or_init(|| {
                // Simulated threads share a real one, whose state says nothing about them.
                crate::simulation::os().is_none().then_some(())?;
                let thread = fs::read_link("/proc/thread-self").ok()?;
                Some(Path::new("/proc").join(thread).join("status"))
            });
            work()
        }
    }

    /// Waits for a result of the thread.
    ///
    /// # Errors
    /// If the thread has been blocked for `limit` without a break.
    pub async fn wait<T>(&self, result: impl Future<Output = T>, limit: Duration) -> io::Result<T> {
        let mut result = pin!(result);
        for interval in self.intervals(limit) {
            if let Ok(result) = tokio::time::timeout(interval, &mut result).await {
                return Ok(result);
            }
        }
        Err(io::ErrorKind::TimedOut.into())
    }

    /// Works like [`Self::wait`] for a message. Also returns `None` when the channel closes.
    pub fn receive<M>(&self, inbox: &Receiver<M>, limit: Duration) -> Option<M> {
        self.intervals(limit)
            .map(|interval| crate::threads::receive(inbox, interval))
            .find(|received| !matches!(received, Err(RecvTimeoutError::Timeout)))?
            .ok()
    }

    /// Yields the next time to wait, until the thread hangs.
    fn intervals(&self, limit: Duration) -> impl Iterator<Item = Duration> {
        let mut total = Duration::ZERO;
        let mut blocked = Duration::ZERO;
        let mut last = None;
        std::iter::from_fn(move || {
            let activity = self.activity();
            if last.replace(activity) != Some(activity) || activity == Activity::Runnable {
                blocked = Duration::ZERO;
            }
            let is_over = blocked >= limit || total >= limit.saturating_mul(MAX_EXTENSION);
            total += CHECK_INTERVAL;
            blocked += CHECK_INTERVAL;
            (!is_over).then_some(CHECK_INTERVAL)
        })
    }

    fn activity(&self) -> Activity {
        // A thread that has not begun its work is waiting for a CPU.
        self.status_file.get().map_or(Activity::Runnable, |file| {
            file.as_deref().and_then(Activity::read).unwrap_or(Activity::Unknown)
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    /// The thread runs, or waits for a CPU.
    Runnable,
    /// The thread sleeps. The count of its sleeps grows while a slow disk still answers.
    Blocked {
        sleeps: u64,
    },
    Unknown,
}

impl Activity {
    /// Reads a file in the format of `proc_pid_status(5)`.
    fn read(status_file: &Path) -> Option<Self> {
        let status = fs::read_to_string(status_file).ok()?;
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name));
        if field("State:")?.trim().starts_with('R') {
            return Some(Self::Runnable);
        }
        let sleeps = field("voluntary_ctxt_switches:")?.trim().parse().ok()?;
        Some(Self::Blocked { sleeps })
    }
}

#[cfg(test)]
mod tests {
    use std::{sync::mpsc, thread};

    use super::*;

    #[test]
    fn busy_thread_gets_a_bounded_extension() {
        let detector = HangDetector::default();
        let checks = detector.observe(|| detector.intervals(2 * CHECK_INTERVAL).count());
        assert_eq!(checks(), 60);
    }

    #[test]
    fn blocked_thread_gets_no_extension() {
        let detector = HangDetector::default();
        let (release, released) = mpsc::channel();
        let thread = thread::spawn(detector.observe(move || released.recv().unwrap()));
        let hangs = (0..600).any(|_| {
            thread::sleep(CHECK_INTERVAL);
            detector.intervals(2 * CHECK_INTERVAL).count() == 2
        });
        assert!(hangs && detector.activity() != Activity::Unknown);
        release.send(()).unwrap();
        thread.join().unwrap();
    }
}
