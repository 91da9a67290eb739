//! Why a check did not pass.

use std::{io, path::PathBuf, time::Duration};

use heartprobe_values::duration::show as show_duration;
use hyper::StatusCode;
use rustix::io::Errno;

/// Why a check did not pass.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The service does not work.
    #[error(transparent)]
    Broken(#[from] Fault),
    /// The check could not look at the service. The text is only for people.
    #[error("cannot check: {0}")]
    Unclear(String),
}

/// What a check found wrong with its service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    #[error("no result within {}", show_duration(*.0))]
    TimedOut(Duration),
    #[error("cannot connect to {server}: {errno}")]
    Connect { server: String, errno: Errno },
    /// A connection brought no valid response, as the HTTP client describes it.
    #[error("{0}")]
    NoResponse(String),
    #[error("{url} answered {status}")]
    Status { url: String, status: StatusCode },
    #[error("exited with {0}")]
    Exit(i32),
    #[error("was killed by signal {0}")]
    Signal(i32),
    #[error("{0} is not active: systemctl exited with {1}")]
    InactiveUnit(String, i32),
    #[error("no running process is named {0}")]
    NoProcess(String),
    #[error("{} does not exist", .0.display())]
    NoFile(PathBuf),
    #[error("{} contains no process id", .0.display())]
    NoPid(PathBuf),
    #[error("process {pid} of {} is not running", .path.display())]
    Ended { pid: u32, path: PathBuf },
    #[error("process {pid} began long after {} was written", .path.display())]
    Reused { pid: u32, path: PathBuf },
    #[error(
        "{} was written {} ago, not within {}",
        .path.display(), whole_seconds(*.age), show_duration(*.fresh)
    )]
    OldFile {
        path: PathBuf,
        age: Duration,
        fresh: Duration,
    },
}

/// Returns whether the agent or its host has run out of descriptors or memory.
pub fn is_shortage(error: &io::Error) -> bool {
    let shortages = [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::NOBUFS];
    Errno::from_io_error(error).is_some_and(|errno| shortages.contains(&errno))
}

/// Shows a time without its fraction of a second.
pub fn whole_seconds(time: Duration) -> String {
    show_duration(Duration::from_secs(time.as_secs()))
}
