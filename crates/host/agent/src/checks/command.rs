//! Runs a command, which exits with 0 if the service works.

use std::{
    os::unix::process::ExitStatusExt as _,
    process::{ExitStatus, Stdio},
};

use heartprobe_os::command::{RunningCommand, log_output};
use tokio::process;

/// A program and its arguments, without a shell.
#[derive(Clone, Debug)]
pub struct CommandCheck {
    /// The program, then its arguments. Never empty.
    pub argv: Vec<String>,
}

impl CommandCheck {
    /// Runs it. If this is dropped before the end, the command and everything that it has started are killed.
    pub async fn run(&self) -> Result<(), String> {
        self.run_and_log(None).await
    }

    /// Works like [`Self::run`], and logs the first lines of standard error under `name`, if one is given.
    pub async fn run_and_log(&self, name: Option<String>) -> Result<(), String> {
        let Some((program, arguments)) = self.argv.split_first() else {
            return Err("missing command".into());
        };
        let mut command = process::Command::new(program);
        command
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(name.as_ref().map_or_else(Stdio::null, |_| Stdio::piped()));
        let running = RunningCommand::start(&mut command);
        let mut running = running.map_err(|error| format!("cannot run {program}: {error}"))?;
        if let (Some(name), Some(errors)) = (name, running.child.stderr.take()) {
            // Keep reading in the background, because a service that the command started may go on writing to the pipe.
            tokio::spawn(log_output(name, errors));
        }
        let status = running.wait().await;
        match status {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(said(status)),
            Err(error) => Err(format!("cannot wait for {program}: {error}")),
        }
    }
}

fn said(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exited with {code}"),
        (None, Some(signal)) => format!("was killed by signal {signal}"),
        (None, None) => "ended".into(),
    }
}
