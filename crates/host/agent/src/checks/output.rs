//! The beginning of what a command has printed, or of the body of a response.

use std::io;

use heartprobe_verdicts::output::first_line;
use tokio::{
    io::{AsyncReadExt as _, copy, sink},
    net::unix::pipe::Receiver,
};

/// How much is kept, bytes.
const MAX_KEPT: usize = 4096;

/// The longest line that is logged, bytes.
const MAX_LINE: usize = 300;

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
    pub fn finish(&mut self, mut pipe: Receiver) {
        let mut bytes = [0; MAX_KEPT];
        // The runtime may not have noticed yet that the pipe is readable.
        if let Ok(length) = rustix::io::read(&pipe, &mut bytes) {
            self.add(&bytes[..length]);
        }
        tokio::spawn(async move { copy(&mut pipe, &mut sink()).await });
    }
}

/// Returns a pipe, with one writing end for standard output and one for standard error.
pub fn pipe() -> io::Result<(Receiver, [io::PipeWriter; 2])> {
    let (reader, writer) = io::pipe()?;
    let reader = Receiver::from_owned_fd(reader.into())?;
    Ok((reader, [writer.try_clone()?, writer]))
}
