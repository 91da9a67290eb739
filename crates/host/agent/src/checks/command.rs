//! Runs a command, which exits with 0 if the service works.

use std::{
    io,
    os::unix::process::ExitStatusExt as _,
    pin::pin,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use heartprobe_os::command::{RunningCommand, log_output};
use heartprobe_verdicts::check_failure::CheckFailureKind as Kind;
use rustix::process::Signal;
use tokio::{io::AsyncReadExt as _, process, time::sleep};

use super::{
    Failure, Fault,
    output::{CheckOutput, pipe},
};

/// With these, a command would talk to systemd in the agent's name.
const SYSTEMD_VARIABLES: [&str; 3] = ["NOTIFY_SOCKET", "WATCHDOG_PID", "WATCHDOG_USEC"];

/// The exit codes of a shell that cannot run a program, or cannot find it.
const NOT_RUN: [i32; 2] = [126, 127];

/// When systemd stops the agent, it sends SIGTERM to the running checks too, and the agent drops
/// them within this time. Otherwise the signal is a check's verdict, as with BusyBox's `timeout`.
const STOP_TIME: Duration = Duration::from_millis(500);

/// How much of a command's output is read, bytes.
const MAX_OUTPUT: u64 = 4096;

/// A program and its arguments, without a shell.
#[derive(Clone, Debug)]
pub struct CommandCheck {
    /// The program, then its arguments. Never empty.
    pub argv: Vec<String>,
}

impl CommandCheck {
    /// Creates it from a program and its arguments.
    pub fn of(argv: &[&str]) -> Self {
        let argv = argv.iter().map(|&word| word.into()).collect();
        Self { argv }
    }

    /// Runs it, and keeps the beginning of its output. If this is dropped before the end, the
    /// command and everything that it has started are killed.
    pub(super) async fn run(&self, output: &mut CheckOutput) -> Result<(), Failure> {
        let (mut pipe, [stdout, stderr]) = pipe().map_err(|error| self.cannot_run(&error))?;
        let mut ended = pin!(self.wait(self.start(stdout.into(), stderr.into())?));
        let outcome = tokio::select! {
            outcome = &mut ended => outcome,
            () = output.read(&mut pipe) => return ended.await,
        };
        output.finish(pipe);
        outcome
    }

    /// Works like [`Self::run`], and logs the first lines of standard error under `name`.
    pub async fn run_and_log(&self, name: String) -> Result<(), Failure> {
        let mut running = self.start(Stdio::null(), Stdio::piped())?;
        if let Some(errors) = running.child.stderr.take() {
            // A service that the command started may go on writing to the pipe.
            tokio::spawn(log_output(name, errors));
        }
        self.wait(running).await
    }

    /// Works like [`Self::run`], and also returns the first line of standard error.
    pub async fn run_for_error(&self) -> (Result<(), Failure>, String) {
        let mut running = match self.start(Stdio::null(), Stdio::piped()) {
            Ok(running) => running,
            Err(failure) => return (Err(failure), String::new()),
        };
        let mut bytes = Vec::new();
        if let Some(errors) = running.child.stderr.take() {
            // The exit code decides, whatever can be read.
            let _ = errors.take(MAX_OUTPUT).read_to_end(&mut bytes).await;
        }
        let text = String::from_utf8_lossy(&bytes);
        let line = text.trim().lines().next().unwrap_or_default().to_owned();
        (self.wait(running).await, line)
    }

    /// Runs it, and returns its standard output if it succeeds.
    pub async fn output(&self) -> Option<String> {
        let mut running = self.start(Stdio::piped(), Stdio::null()).ok()?;
        let mut output = running.child.stdout.take()?.take(MAX_OUTPUT);
        let mut text = String::new();
        output.read_to_string(&mut text).await.ok()?;
        self.wait(running).await.ok().map(|()| text)
    }

    /// Returns the program.
    pub fn program(&self) -> &str {
        self.argv.first().map_or("", String::as_str)
    }

    fn start(&self, output: Stdio, errors: Stdio) -> Result<RunningCommand, Failure> {
        let mut command = process::Command::new(self.program());
        command.args(self.argv.iter().skip(1));
        command.stdin(Stdio::null()).stdout(output).stderr(errors);
        for variable in SYSTEMD_VARIABLES {
            command.env_remove(variable);
        }
        RunningCommand::start(&mut command).map_err(|error| self.cannot_run(&error))
    }

    fn cannot_run(&self, error: &io::Error) -> Failure {
        Failure::of_error(Kind::CannotRun, &format!("cannot run {}", self.program()), error)
    }

    async fn wait(&self, mut running: RunningCommand) -> Result<(), Failure> {
        let program = self.program();
        let lost = |error| {
            Failure::of_error(Kind::CannotCheck, &format!("cannot wait for {program}"), &error)
        };
        let status = running.wait().await.map_err(lost)?;
        if status.signal() == Some(Signal::TERM.as_raw()) {
            sleep(STOP_TIME).await;
        }
        judge(program, status)
    }
}

fn judge(program: &str, status: ExitStatus) -> Result<(), Failure> {
    match (status.code(), status.signal().unwrap_or_default()) {
        (Some(0), _) => Ok(()),
        (Some(code), _) if NOT_RUN.contains(&code) => Err(Failure::unclear(
            Kind::CannotRun,
            format!("{program} exited with {code}: a program is missing, or may not be run"),
        )),
        (Some(code), _) => Err(Fault::Exit(code).into()),
        (None, signal) => Err(Fault::Signal(signal).into()),
    }
}
