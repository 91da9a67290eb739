//! The beginning of what a command has printed, or of the body of a response.

use std::{
    collections::VecDeque,
    io,
    sync::{Mutex, PoisonError},
};

use heartprobe_verdicts::output::first_line;
use tokio::{
    io::{AsyncReadExt as _, copy, sink},
    net::unix::pipe::Receiver,
    task::JoinHandle,
};

/// How much is kept, bytes.
const MAX_KEPT: usize = 4096;

/// The longest line that is logged, bytes.
const MAX_LINE: usize = 300;

/// How many pipes of ended checks stay open. Each run of a check may leave a process behind.
const MAX_DRAINS: usize = 64;

static DRAINS: Mutex<PipeDrains> = Mutex::new(PipeDrains(VecDeque::new()));

/// The tasks that discard what is written to the pipes of ended checks, the oldest first.
struct PipeDrains(VecDeque<JoinHandle<io::Result<u64>>>);

impl PipeDrains {
    /// Drains a pipe until it ends, or until it is the oldest of too many.
    fn add(&mut self, mut pipe: Receiver) {
        self.0.retain(|task| !task.is_finished());
        if self.0.len() == MAX_DRAINS
            && let Some(oldest) = self.0.pop_front()
        {
            oldest.abort();
        }
        let drain = async move { copy(&mut pipe, &mut sink()).await };
        self.0.push_back(tokio::spawn(drain));
    }
}

/// The output of one check. It outlives a check that runs out of time.
#[derive(Debug, Default)]
pub struct CheckOutput(Vec<u8>);

impl CheckOutput {
    /// Adds as many bytes as fit.
    pub fn add(&mut self, bytes: &[u8]) {
        let room = MAX_KEPT - self.0.len();
        self.0.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    /// Returns whether more bytes cannot change the first line.
    pub fn has_line(&self) -> bool {
        self.0.len() == MAX_KEPT || self.0.trim_ascii_start().contains(&b'\n')
    }

    /// Returns the first line as plain text; empty if there is none.
    pub fn line(&self) -> String {
        first_line(&self.0, MAX_LINE)
    }

    /// Reads a pipe until it ends, so that no writer blocks. Can be cancelled.
    pub async fn read(&mut self, pipe: &mut Receiver) {
        let mut bytes = vec![0; MAX_KEPT];
        while let Ok(length @ 1..) = pipe.read(&mut bytes).await {
            self.add(&bytes[..length]);
        }
    }

    /// Takes what an ended command has left in its pipe. A process that the command has started may
    /// go on writing, and would die of SIGPIPE if the pipe were closed.
    pub fn finish(&mut self, pipe: Receiver) {
        let mut bytes = [0; MAX_KEPT];
        // The runtime may not have noticed yet that the pipe is readable.
        if let Ok(length) = rustix::io::read(&pipe, &mut bytes) {
            self.add(&bytes[..length]);
        }
        let mut drains = DRAINS.lock().unwrap_or_else(PoisonError::into_inner);
        drains.add(pipe);
    }
}

/// Returns a pipe, with one writing end for standard output and one for standard error.
pub fn pipe() -> io::Result<(Receiver, [io::PipeWriter; 2])> {
    let (reader, writer) = io::pipe()?;
    let reader = Receiver::from_owned_fd(reader.into())?;
    Ok((reader, [writer.try_clone()?, writer]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn oldest_of_too_many_drained_pipes_is_closed() {
        let mut drains = PipeDrains(VecDeque::new());
        let mut writers = Vec::new();
        let mut add = |drains: &mut PipeDrains| {
            let (reader, [writer, _]) = pipe().unwrap();
            writers.push(writer);
            drains.add(reader);
            drains.0.back().unwrap().abort_handle()
        };
        let tasks: Vec<_> = (0..=MAX_DRAINS).map(|_| add(&mut drains)).collect();
        tokio::task::yield_now().await;
        assert!(tasks[0].is_finished());
        assert!(tasks[1..].iter().all(|task| !task.is_finished()));
    }
}
