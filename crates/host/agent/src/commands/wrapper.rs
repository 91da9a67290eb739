//! Runs a child command: signals are forwarded to it, and its exit code becomes ours.

use std::{
    io::{self, IsTerminal as _},
    os::unix::process::ExitStatusExt as _,
    process::ExitStatus,
    time::Duration,
};

use heartprobe_os::{processes, processes::Awaited};
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process_group};
use tokio::{
    process::{Child, Command},
    signal::unix::{self, SignalKind},
    time::{Instant, sleep},
};

/// How often to look whether all processes of a group have ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A running command.
pub struct Wrapped {
    child: Child,
    _awaited: Awaited,
    /// Its process group, if it has one of its own.
    group: Option<Pid>,
    terminate: unix::Signal,
    interrupt: unix::Signal,
    hangup: unix::Signal,
}

impl Wrapped {
    /// Starts the command. If it cannot be started, the inner error is the exit code, as in shells.
    pub fn spawn(command: &mut Command) -> io::Result<Result<Self, u8>> {
        // Install the handlers first, because a signal right after the start is already meant for the command.
        let [terminate, interrupt, hangup] = [
            unix::signal(SignalKind::terminate())?,
            unix::signal(SignalKind::interrupt())?,
            unix::signal(SignalKind::hangup())?,
        ];
        Ok(match processes::spawn(command) {
            Ok((child, awaited)) => {
                Ok(Self { child, _awaited: awaited, group: None, terminate, interrupt, hangup })
            }
            Err(error) => Err(not_started(command.as_std(), &error)),
        })
    }

    /// Works like [`Self::spawn`], but in a new process group, which [`Wrapped::stop`] ends.
    pub fn spawn_group(command: &mut Command) -> io::Result<Result<Self, u8>> {
        let started = Self::spawn(command.process_group(0))?;
        Ok(started.map(|started| Self { group: started.pid(), ..started }))
    }

    /// Waits for its end, and forwards signals until then. Returns the exit code.
    pub async fn end(&mut self) -> anyhow::Result<u8> {
        loop {
            let signal = tokio::select! {
                status = self.child.wait() => return Ok(code(status?)),
                _ = self.terminate.recv() => Signal::TERM,
                _ = self.interrupt.recv() => Signal::INT,
                _ = self.hangup.recv() => Signal::HUP,
            };
            if let Some(group) = self.group {
                kill_process_group(group, signal)?;
                continue;
            }
            // A terminal has already sent the signal to the command. Many programs treat a second one as a request to end at
            // once.
            if signal == Signal::INT && io::stdin().is_terminal() {
                continue;
            }
            if let Some(child) = self.pid() {
                kill_process(child, signal)?;
            }
        }
    }

    /// Ends its process group: asks all processes to end, and kills those that still run after `grace`.
    pub async fn stop(&mut self, grace: Duration) {
        let Some(group) = self.group else {
            return;
        };
        let deadline = Instant::now() + grace;
        // It may have ended just now.
        let _ = kill_process_group(group, Signal::TERM);
        // The leader stays in the group as a zombie until it is reaped.
        while self.child.try_wait().is_ok_and(|ended| ended.is_none())
            || test_kill_process_group(group).is_ok()
        {
            if Instant::now() >= deadline {
                let _ = kill_process_group(group, Signal::KILL);
                let _ = self.child.wait().await;
                return;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    fn pid(&self) -> Option<Pid> {
        self.child.id().and_then(|id| Pid::from_raw(id.cast_signed()))
    }
}

/// Logs why a command cannot be started, and returns the exit code that shells have for that.
pub fn not_started(command: &std::process::Command, error: &io::Error) -> u8 {
    let program = command.get_program().display();
    tracing::error!(%program, "cannot run {program}: {error}; check its name and permissions");
    let found = error.kind() != io::ErrorKind::NotFound;
    if found { 126 } else { 127 }
}

/// Returns its exit code, or 128 plus the number of the signal that killed it.
fn code(status: ExitStatus) -> u8 {
    let signal = status.signal().map(|signal| 128 + signal);
    status.code().or(signal).unwrap_or(1) as u8
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", script]);
        command
    }

    #[test]
    fn exit_code_describes_how_the_command_ended() {
        assert_eq!(code(ExitStatus::from_raw(0)), 0);
        assert_eq!(code(ExitStatus::from_raw(3 << 8)), 3);
        assert_eq!(code(ExitStatus::from_raw(9)), 137, "killed by SIGKILL");
    }

    #[tokio::test]
    async fn exit_code_of_the_command_is_passed_on() {
        let run = |script: &str| Wrapped::spawn(&mut shell(script));
        let mut failing = run("exit 7").unwrap().unwrap();
        assert_eq!(failing.end().await.unwrap(), 7);
        let mut killed = run("kill -TERM $$").unwrap().unwrap();
        assert_eq!(killed.end().await.unwrap(), 143);
        let none = Wrapped::spawn(&mut Command::new("/nonexistent/command")).unwrap();
        assert_eq!(none.err(), Some(127));
        let no_program = Wrapped::spawn(&mut Command::new("/dev/null")).unwrap();
        assert_eq!(no_program.err(), Some(126));
    }

    #[tokio::test]
    async fn process_group_gets_limited_time_to_end() {
        let hour = Duration::from_hours(1);
        for (script, grace) in
            [("sleep 1000 & wait", hour), ("trap '' TERM; sleep 1000 & wait", Duration::ZERO)]
        {
            let mut job = Wrapped::spawn_group(&mut shell(script)).unwrap().unwrap();
            let group = job.group.unwrap();
            job.stop(grace).await;
            let left = async {
                while test_kill_process_group(group).is_ok() {
                    sleep(CHECK_INTERVAL).await;
                }
            };
            let gone = tokio::time::timeout(Duration::from_secs(10), left).await;
            assert!(gone.is_ok(), "{script}");
        }
    }
}
