//! Checks whether a service works: one file for each kind of check, and `disk` for those that read files. A check that hangs
//! delays no others.

mod command;
mod disk;
mod file;
mod http;
mod pid_file;
mod process;
mod systemd;
mod tcp;

use std::{fmt, time::Duration};

use heartprobe_http::redacted;
use heartprobe_values::duration::show as show_duration;
use tokio::time::timeout;

pub use self::{
    command::CommandCheck, file::FileCheck, http::HttpCheck, pid_file::PidFileCheck,
    process::ProcessCheck, systemd::SystemdCheck, tcp::TcpCheck,
};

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

/// Why a check did not pass, for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The service does not work.
    Broken(String),
    /// The check cannot decide whether it works.
    Unclear(String),
}

impl Check {
    /// Runs it once, for at most `limit`.
    pub async fn run(&self, limit: Duration) -> Result<(), Failure> {
        let outcome = async {
            match self {
                Self::Systemd(check) => Ok(check.run().await?),
                Self::PidFile(check) => check.run().await,
                Self::Process(check) => check.run(),
                Self::Tcp(check) => Ok(check.run().await?),
                Self::Http(check) => Ok(check.run().await?),
                Self::Command(check) => Ok(check.run().await?),
                Self::File(check) => Ok(check.run().await?),
            }
        };
        timeout(limit, outcome)
            .await
            .unwrap_or_else(|_| Err(format!("no result within {}", show_duration(limit)).into()))
    }
}

impl From<String> for Failure {
    fn from(why: String) -> Self {
        Self::Broken(why)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Broken(why) => f.write_str(why),
            Self::Unclear(why) => write!(f, "cannot tell: {why}"),
        }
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
