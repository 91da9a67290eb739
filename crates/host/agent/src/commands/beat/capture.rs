//! Passes a command's stdout and stderr on, and keeps their last kilobyte.

use std::{
    io::{self, PipeReader, Read as _, Write as _},
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::Errno,
};
use tokio::{
    process::Command,
    task::{JoinHandle, spawn_blocking},
};

use crate::beats::job::keep_tail;

/// How long processes that the command has left behind may keep its pipes open.
const LINGER: Duration = Duration::from_secs(1);

/// The longest wait for output before the deadline is checked again.
const POLL_TIMEOUT: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 250_000_000,
};

/// The largest pipe that an unprivileged process can have, so that one read empties it.
const PIPE_SIZE: usize = 1 << 20;

/// The output of a running command.
pub(super) struct Capture {
    deadline: Arc<OnceLock<Instant>>,
    thread: JoinHandle<Captured>,
}

/// The output of a command that has ended.
#[derive(Default)]
pub(super) struct Captured {
    /// The end of both streams.
    pub tail: Vec<u8>,
    /// Why a part of stdout was lost.
    pub error: Option<io::Error>,
}

#[derive(PartialEq, Eq)]
enum Stream {
    Stdout,
    Stderr,
}

impl Capture {
    /// Redirects the output of a command. Drop `command` once it is started, because it holds the pipes open.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let ((stdout, to_stdout), (stderr, to_stderr)) = (io::pipe()?, io::pipe()?);
        command.stdout(to_stdout).stderr(to_stderr);
        let pipes = vec![(Stream::Stdout, stdout), (Stream::Stderr, stderr)];
        let deadline = Arc::<OnceLock<Instant>>::default();
        let own = deadline.clone();
        let thread = spawn_blocking(move || copy(pipes, &own));
        Ok(Self { deadline, thread })
    }

    /// Waits until all that the command wrote before its end has been passed on.
    pub async fn finish(self) -> Captured {
        self.deadline.get_or_init(|| Instant::now() + LINGER);
        self.thread.await.unwrap_or_default()
    }
}

/// Copies the pipes until they are closed, or empties them once more after the deadline.
fn copy(mut pipes: Vec<(Stream, PipeReader)>, deadline: &OnceLock<Instant>) -> Captured {
    let (mut captured, mut buffer) = (Captured::default(), vec![0; PIPE_SIZE]);
    let mut is_last = false;
    while !pipes.is_empty() && !is_last {
        is_last = deadline.get().is_some_and(|&end| Instant::now() >= end);
        let mut polled: Vec<_> = pipes
            .iter()
            .map(|(_, pipe)| PollFd::new(pipe, PollFlags::IN))
            .collect();
        match poll(&mut polled, Some(&POLL_TIMEOUT)) {
            Ok(_) => {}
            Err(Errno::INTR) => is_last = false,
            Err(error) => {
                captured.error = Some(error.into());
                break;
            }
        }
        let ready: Vec<_> = polled.iter().map(|fd| !fd.revents().is_empty()).collect();
        let mut ready = ready.into_iter();
        pipes.retain_mut(|(stream, pipe)| {
            ready.next() != Some(true) || captured.pass_on(stream, pipe, &mut buffer)
        });
    }
    captured
}

impl Captured {
    /// Passes on what a pipe holds. Returns whether the pipe stays open.
    fn pass_on(&mut self, stream: &Stream, pipe: &mut PipeReader, buffer: &mut [u8]) -> bool {
        let bytes = match pipe.read(buffer) {
            Ok(0) => return false,
            Ok(length) => &buffer[..length],
            Err(error) => return error.kind() == io::ErrorKind::Interrupted,
        };
        keep_tail(&mut self.tail, bytes);
        if *stream == Stream::Stderr {
            // A full log is no reason to stop a backup.
            let _ = io::stderr().write_all(bytes);
            return true;
        }
        // Stdout may be the backup itself. Closing the pipe tells the command that it is not written.
        let mut stdout = io::stdout().lock();
        self.error = stdout.write_all(bytes).and_then(|()| stdout.flush()).err();
        self.error.is_none()
    }
}
