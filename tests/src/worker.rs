//! The thread behind a simulated host, server or client.

use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

/// How long an idle worker may block, and so how long it takes to stop.
pub const NAP: Duration = Duration::from_millis(20);

/// A thread that stops when this is dropped.
#[derive(Debug)]
pub struct Worker {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Worker {
    /// Calls `turn` again and again, in the network namespace of the caller.
    pub fn repeat(mut turn: impl FnMut() + Send + 'static) -> Self {
        let stop = Arc::<AtomicBool>::default();
        let stopped = stop.clone();
        let thread = Some(thread::spawn(move || {
            while !stopped.load(Relaxed) {
                turn();
            }
        }));
        Self { stop, thread }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.stop.store(true, Relaxed);
        // A panic has been printed already.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// Locks a mutex, even if a thread has panicked with it: that panic has been printed.
pub fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
