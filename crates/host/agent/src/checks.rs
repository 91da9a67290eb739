//! Checks whether a service works: one file for each kind of check. A check that hangs delays no
//! others.
//!
//! Each check tells a [`Fault`] of the service from its own trouble, such as a denied permission.
//! Only a fault is reported to the monitors, or leads to a restart.

mod command;
mod deadline;
mod disk;
mod failure;
mod file;
mod http;
mod output;
mod pid_file;
mod process;
mod systemd;
mod tcp;

use std::{fmt, time::Duration};

use heartprobe_http::redacted;
use heartprobe_values::duration::show as show_duration;

pub use self::{
    command::CommandCheck,
    failure::{Failure, Fault},
    file::FileCheck,
    http::HttpCheck,
    pid_file::PidFileCheck,
    process::ProcessCheck,
    systemd::{StopWatch, SystemdCheck, is_starting, restart_problem, unit_property},
    tcp::TcpCheck,
};
use self::{deadline::Deadline, output::CheckOutput};

/// A check of a service.
#[derive(Debug)]
pub enum Check {
    /// A unit of systemd is active.
    Systemd(SystemdCheck),
    /// The process whose id is in a file runs.
    PidFile(PidFileCheck),
    /// A process with this name runs.
    Process(ProcessCheck),
    /// A connection is accepted.
    Tcp(TcpCheck),
    /// A page is served.
    Http(HttpCheck),
    /// A command succeeds.
    Command(CommandCheck),
    /// A file was written recently.
    File(FileCheck),
}

/// What one run of a check has found.
#[derive(Clone, Debug)]
pub struct CheckResult {
    /// Whether it has passed.
    pub outcome: Result<(), Failure>,
    /// The first line of the command's output or of the response's body; empty if there is none.
    pub line: String,
}

impl CheckResult {
    /// Returns the line as the end of a sentence about the failure.
    pub fn quoted_line(&self) -> String {
        match &*self.line {
            "" => String::new(),
            line => format!("; output: {line}"),
        }
    }
}

impl Check {
    /// Returns the program that a command check runs, or an empty string for other checks.
    pub fn program(&self) -> &str {
        match self {
            Self::Command(check) => check.program(),
            _ => "",
        }
    }

    /// Runs it once, for at most `limit`.
    pub async fn examine(&self, limit: Duration) -> CheckResult {
        let deadline = Deadline::after(limit);
        let output = &mut CheckOutput::default();
        let outcome = match self {
            Self::Systemd(check) => deadline.for_checker("systemd", check.run()).await,
            Self::PidFile(check) => deadline.for_checker("the file system", check.run()).await,
            Self::Process(check) => check.run(),
            Self::Tcp(check) => check.run(deadline).await,
            Self::Http(check) => check.run(deadline, output).await,
            Self::Command(check) => deadline.for_service(check.run(output)).await,
            Self::File(check) => deadline.for_checker("the file system", check.run()).await,
        };
        let line = output.line();
        CheckResult { outcome, line }
    }
}

/// As written in the configuration: two checks with the same text are equal.
impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Systemd(check) => write!(f, "systemd {}", check.unit),
            Self::PidFile(check) => write!(f, "pid_file {}", check.path.display()),
            Self::Process(check) => write!(f, "process {}", check.name),
            Self::Tcp(check) => write!(f, "tcp {check}"),
            Self::Http(check) => write!(f, "http {}", redacted(&check.uri)),
            Self::Command(check) => write!(f, "command {}", check.argv.join(" ")),
            Self::File(check) => {
                let fresh = show_duration(check.fresh);
                write!(f, "file {}, fresh {fresh}", check.path.display())
            }
        }
    }
}

#[cfg(test)]
mod tests;
