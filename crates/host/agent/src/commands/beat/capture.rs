//! Passes a command's stdout and stderr on, and keeps their last kilobyte.

use std::{
    io::{self, PipeReader, Read as _, Write as _},
    os::unix::process::CommandExt as _,
    process::Stdio,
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

use crate::beats::job::{OUTPUT_LENGTH, keep_tail};

/// How long the output of processes that the command has left behind still counts as the run's.
const LINGER: Duration = Duration::from_secs(1);

/// The longest wait for output before the deadline is checked again.
const POLL_TIMEOUT: Timespec = Timespec { tv_sec: 0, tv_nsec: 250_000_000 };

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
    pub tail: Tail,
    /// Why a part of stdout was lost.
    pub error: Option<io::Error>,
}

/// The last kilobyte of each stream, and of both in the order of arrival.
#[derive(Default)]
pub(super) struct Tail {
    stdout: Vec<u8>,
    stderr: Vec<u8>,
    both: Vec<u8>,
}

impl Tail {
    fn push(&mut self, stream: &Stream, bytes: &[u8]) {
        keep_tail(&mut self.both, bytes);
        match stream {
            Stream::Stdout => keep_tail(&mut self.stdout, bytes),
            Stream::Stderr => keep_tail(&mut self.stderr, bytes),
        }
    }

    /// Returns the kilobyte to report. If not all fits, each stream can claim half of it, and
    /// stderr comes last, because chat messages show only the end.
    pub fn into_bytes(self) -> Vec<u8> {
        let Self { mut stdout, stderr, both } = self;
        if stdout.len() + stderr.len() <= OUTPUT_LENGTH {
            return both;
        }
        if !stdout.ends_with(b"\n") {
            stdout.push(b'\n');
        }
        let capacity = OUTPUT_LENGTH - stdout.len().min(OUTPUT_LENGTH / 2);
        keep_tail(&mut stdout, &stderr[stderr.len().saturating_sub(capacity)..]);
        stdout
    }
}

#[derive(PartialEq, Eq)]
enum Stream {
    Stdout,
    Stderr,
}

impl Capture {
    /// Redirects the output of a command. Drop `command` once it is started, because it holds the pipes open.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let (stdout, to_stdout) = io::pipe()?;
        let (stderr, to_stderr) = io::pipe()?;
        command.stdout(to_stdout).stderr(to_stderr);
        let pipes = vec![(Stream::Stdout, stdout), (Stream::Stderr, stderr)];
        let deadline = Arc::<OnceLock<Instant>>::default();
        let owned_deadline = deadline.clone();
        let thread = spawn_blocking(move || copy(pipes, &owned_deadline));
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
    let mut captured = Captured::default();
    let mut buffer = vec![0; PIPE_SIZE];
    let mut is_last = false;
    while !pipes.is_empty() && !is_last {
        is_last = deadline.get().is_some_and(|&end| Instant::now() >= end);
        let mut polled: Vec<_> =
            pipes.iter().map(|(_, pipe)| PollFd::new(pipe, PollFlags::IN)).collect();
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
    for (stream, pipe) in pipes {
        if let Err(error) = hand_over(&stream, pipe) {
            tracing::warn!(
                "cannot run cat: {error}; redirect the output of the processes that the job leaves running, or their next write fails"
            );
        }
    }
    captured
}

/// Leaves a pipe to `cat`, which ends with the last writer. Without a reader, a daemon that the job
/// has started would die of SIGPIPE.
fn hand_over(stream: &Stream, pipe: PipeReader) -> io::Result<()> {
    let to: Stdio = match stream {
        Stream::Stdout => io::stdout().into(),
        Stream::Stderr => io::stderr().into(),
    };
    let mut cat = std::process::Command::new("cat");
    cat.stdin(pipe).stdout(to).stderr(Stdio::null());
    // Like a daemon, it must outlive signals to the job's group, and keep no mount busy.
    cat.process_group(0).current_dir("/").spawn().map(drop)
}

impl Captured {
    /// Passes on what a pipe holds. Returns whether the pipe stays open.
    fn pass_on(&mut self, stream: &Stream, pipe: &mut PipeReader, buffer: &mut [u8]) -> bool {
        let bytes = match pipe.read(buffer) {
            Ok(0) => return false,
            Ok(length) => &buffer[..length],
            Err(error) => return error.kind() == io::ErrorKind::Interrupted,
        };
        self.tail.push(stream, bytes);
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

#[test]
fn neither_stream_pushes_out_the_other() {
    let report = |stderr: &str, stdout: &str| {
        let mut tail = Tail::default();
        tail.push(&Stream::Stderr, stderr.as_bytes());
        tail.push(&Stream::Stdout, stdout.as_bytes());
        String::from_utf8(tail.into_bytes()).unwrap()
    };
    let long = "x".repeat(5_000);
    let part = |length: usize| &long[..length];
    assert_eq!(report("full\n", "bye\n"), "full\nbye\n");
    assert_eq!(report("", &long), part(1_024));
    assert_eq!(report("full", &long), format!("{}\nfull", part(1_019)));
    assert_eq!(report(&long, "bye\n"), format!("bye\n{}", part(1_020)));
    assert_eq!(report(&long, &long), format!("{}\n{}", part(511), part(512)));
}
