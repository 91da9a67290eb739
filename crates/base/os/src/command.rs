//! Runs commands, logs their output, and kills their descendants.

use std::{io, process::ExitStatus};

use rustix::{
    process::{Pid, Signal, getpid, kill_process_group, set_child_subreaper},
    thread::clear_ambient_capability_set,
};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader},
    process::{Child, Command},
};

use super::processes::{self, Awaited};

/// Maximum number of logged lines per output stream.
const MAX_LINES: usize = 100;

/// The longest line that is logged, bytes. The rest counts as another line.
const MAX_LINE: u64 = 1000;

/// A command in its own process group. Dropping this before the command exits kills the command and all its descendants.
#[derive(Debug)]
pub struct RunningCommand {
    /// The child process and its pipes.
    pub child: Child,
    /// The leader of the process group; `None` once it has exited.
    leader: Option<Pid>,
    _awaited: Awaited,
}

impl RunningCommand {
    /// Starts the command.
    ///
    /// # Errors
    /// If there is no such program, or it cannot be run.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        command.process_group(0).kill_on_drop(true);
        let prepare = || {
            // As a subreaper, the command inherits orphans that left its process group, so they can be found after a timeout.
            let _ = set_child_subreaper(Some(getpid()));
            // The systemd unit grants capabilities for sending pings. Commands must not inherit them.
            let _ = clear_ambient_capability_set();
            Ok(())
        };
        // SAFETY: between fork and exec it makes three system calls and allocates nothing.
        unsafe { command.pre_exec(prepare) };
        let (child, awaited) = processes::spawn(command)?;
        Ok(Self {
            leader: child.id().and_then(|id| Pid::from_raw(id.cast_signed())),
            child,
            _awaited: awaited,
        })
    }

    /// Waits for the command to exit. Background processes that it started keep running.
    ///
    /// # Errors
    /// If the system cannot tell how it ended.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        let status = self.child.wait().await;
        self.leader = None;
        status
    }

    /// Waits for the command to exit, and kills the rest of its process group.
    pub async fn wait_for_all(&mut self) -> io::Result<ExitStatus> {
        let group = self.leader;
        let status = self.wait().await;
        if let Some(group) = group {
            // The group's id cannot be reused while the group has processes. Usually it has none left.
            let _ = kill_process_group(group, Signal::KILL);
        }
        status
    }
}

impl Drop for RunningCommand {
    fn drop(&mut self) {
        if let Some(leader) = self.leader {
            processes::kill_all(leader);
        }
    }
}

/// Logs the first lines of an output stream under `name`. The rest is read and discarded, so that the command never blocks on the
/// pipe.
pub async fn log_output(name: String, pipe: impl AsyncRead + Unpin) {
    first_lines(pipe, |line| tracing::info!(output = %name, "{name}: {line}")).await;
}

async fn first_lines(pipe: impl AsyncRead + Unpin, mut log: impl FnMut(&str)) {
    let mut pipe = BufReader::new(pipe);
    let mut lines = 0;
    loop {
        let mut line = Vec::new();
        match (&mut pipe).take(MAX_LINE).read_until(b'\n', &mut line).await {
            Ok(0) | Err(_) => return,
            Ok(_) if lines < MAX_LINES => {
                log(String::from_utf8_lossy(&line).trim_end());
                lines += 1;
            }
            Ok(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn endless_output_is_read_and_truncated_in_the_log() {
        for text in ["y\n", "without end "] {
            let output = text.repeat(100_000);
            let mut pipe = output.as_bytes();
            let mut lines = 0;
            let mut bytes = 0;
            first_lines(&mut pipe, |line| {
                lines += 1;
                bytes += line.len();
            })
            .await;
            assert!(pipe.is_empty());
            assert_eq!(lines, MAX_LINES);
            assert!(bytes <= MAX_LINES * MAX_LINE as usize);
        }
    }
}
