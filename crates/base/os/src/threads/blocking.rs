//! Starts, joins and blocks threads, in a way that a [simulation](crate::simulation) can follow.

use std::{
    io,
    sync::{
        Arc, Weak,
        mpsc::{self, Receiver, RecvTimeoutError, TryRecvError},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use crate::simulation;

/// A thread that returns a `T`.
#[derive(Debug)]
pub struct Thread<T = ()>(Kind<T>);

#[derive(Debug)]
enum Kind<T> {
    Real(JoinHandle<T>),
    /// The result, and a reference that is valid while the thread runs.
    Simulated(Receiver<T>, Weak<()>),
}

impl<T> Thread<T> {
    /// Returns whether the thread has returned or panicked.
    pub fn is_finished(&self) -> bool {
        match &self.0 {
            Kind::Real(thread) => thread.is_finished(),
            Kind::Simulated(_, running) => running.strong_count() == 0,
        }
    }

    /// Waits for the result.
    ///
    /// # Errors
    /// If the thread has panicked.
    pub fn join(self) -> thread::Result<T> {
        match self.0 {
            Kind::Real(thread) => thread.join(),
            Kind::Simulated(result, _) => {
                receive(&result, Duration::MAX).map_err(|error| Box::new(error) as _)
            }
        }
    }
}

/// Starts a thread.
///
/// # Errors
/// If the system allows no more threads.
pub fn spawn<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> io::Result<Thread<T>> {
    let Some(os) = simulation::os() else {
        let thread = thread::Builder::new().name(name.into()).spawn(run)?;
        return Ok(Thread(Kind::Real(thread)));
    };
    let (done, result) = mpsc::channel();
    let running = Arc::new(());
    let thread = Thread(Kind::Simulated(result, Arc::downgrade(&running)));
    os.spawn(Box::new(move || drop((done.send(run()), running))));
    Ok(thread)
}

/// Works like [`thread::sleep`].
pub fn sleep(time: Duration) {
    match simulation::os() {
        Some(os) => os.wait(time, &mut || false),
        None => thread::sleep(time),
    }
}

/// Works like [`Receiver::recv_timeout`].
///
/// # Errors
/// If the time has passed, or the channel is closed.
pub fn receive<M>(inbox: &Receiver<M>, timeout: Duration) -> Result<M, RecvTimeoutError> {
    let Some(os) = simulation::os() else {
        return inbox.recv_timeout(timeout);
    };
    let mut received = Err(RecvTimeoutError::Timeout);
    os.wait(timeout, &mut || {
        received = match inbox.try_recv() {
            Ok(message) => Ok(message),
            Err(TryRecvError::Disconnected) => Err(RecvTimeoutError::Disconnected),
            Err(TryRecvError::Empty) => return false,
        };
        true
    });
    received
}
