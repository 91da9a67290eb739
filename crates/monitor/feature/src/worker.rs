//! A [supervised](supervisor) background thread that ends when its owner drops it.

use std::{convert::Infallible, io, sync::mpsc, time::Duration};

use heartprobe_os::{
    hang::HangDetector,
    supervisor::{self, Duty},
};

/// A thread that receives messages of type `M`. Dropping the worker closes the thread's inbox, which tells it to end.
#[derive(Debug)]
pub struct Worker<M = Infallible> {
    // Fields are dropped in order: the inbox must close before the thread is awaited.
    sender: mpsc::Sender<M>,
    exit: Exit,
}

impl<M: Send + 'static> Worker<M> {
    /// Starts a thread that calls `run` with its inbox. Dropping the worker waits for the thread
    /// to end, unless the thread is blocked for `exit_timeout`.
    ///
    /// The thread must report progress, most simply by reading its inbox with [`supervisor::receive`].
    pub fn start(
        name: &'static str,
        exit_timeout: Duration,
        run: impl FnOnce(mpsc::Receiver<M>) + Send + 'static,
    ) -> io::Result<Self> {
        Self::with_duty(name, Duty::Auxiliary, exit_timeout, run)
    }

    /// Works like [`Self::start`], whose threads are [auxiliary](Duty::Auxiliary).
    pub fn with_duty(
        name: &'static str,
        duty: Duty,
        exit_timeout: Duration,
        run: impl FnOnce(mpsc::Receiver<M>) + Send + 'static,
    ) -> io::Result<Self> {
        let (sender, inbox) = mpsc::channel();
        let exit = Exit::spawn(name, duty, exit_timeout, Box::new(move || run(inbox)))?;
        Ok(Self { sender, exit })
    }

    /// Sends a message without waiting. Returns `false` if the thread has ended.
    pub fn send(&self, message: M) -> bool {
        self.sender.send(message).is_ok()
    }

    /// Waits for a message from the thread, unless the thread is blocked for `timeout`.
    pub fn receive<R>(&self, results: &mpsc::Receiver<R>, timeout: Duration) -> Option<R> {
        self.exit.detector.receive(results, timeout)
    }

    /// Returns whether the thread has returned or panicked.
    pub fn has_ended(&self) -> bool {
        self.exit.ended.try_recv() == Err(mpsc::TryRecvError::Disconnected)
    }
}

/// Waits for the end of a thread when it is dropped. Unlike a join, the wait has a time limit.
#[derive(Debug)]
struct Exit {
    /// Disconnects when the thread ends.
    ended: mpsc::Receiver<Infallible>,
    detector: HangDetector,
    timeout: Duration,
}

impl Exit {
    fn spawn(
        name: &'static str,
        duty: Duty,
        timeout: Duration,
        run: Box<dyn FnOnce() + Send>,
    ) -> io::Result<Self> {
        let (running, ended) = mpsc::channel();
        let detector = HangDetector::default();
        let run = detector.observe(run);
        supervisor::spawn(name, duty, move || {
            let _running = running;
            run();
        })?;
        Ok(Self { ended, detector, timeout })
    }
}

impl Drop for Exit {
    fn drop(&mut self) {
        self.detector.receive(&self.ended, self.timeout);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drop_waits_for_the_last_message_but_not_for_a_thread_that_hangs() {
        let (done, result) = mpsc::channel();
        let sum = move |inbox: mpsc::Receiver<u8>| done.send(inbox.iter().sum::<u8>()).unwrap();
        let worker = Worker::start("sum", Duration::MAX, sum).unwrap();
        assert!(worker.send(1) && worker.send(2) && !worker.has_ended());
        drop(worker);
        assert_eq!(result.try_recv(), Ok(3));

        let (release, blocked) = mpsc::channel();
        let hang = move |_| blocked.recv().unwrap();
        drop(Worker::<()>::start("hang", Duration::ZERO, hang).unwrap());
        release.send(()).unwrap();
    }
}
