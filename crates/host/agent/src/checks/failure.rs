//! Why a check did not pass.

use std::{io, path::PathBuf, time::Duration};

use heartprobe_values::duration::show as show_duration;
use heartprobe_verdicts::check_failure::{CheckFailure, CheckFailureKind as Kind};
use hyper::StatusCode;
use rustix::io::Errno;

/// Why a check did not pass.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The service does not work.
    #[error(transparent)]
    Broken(#[from] Fault),
    /// The check could not look at the service.
    #[error("cannot check: {0}")]
    Unclear(Hindrance),
}

/// What kept a check from looking at its service.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Hindrance {
    kind: Kind,
    /// Only for people.
    text: String,
}

impl From<&str> for Hindrance {
    fn from(text: &str) -> Self {
        let kind = Kind::CannotCheck;
        let text = text.to_owned();
        Self { kind, text }
    }
}

impl Failure {
    /// Creates the failure of a check that could not look.
    pub const fn unclear(kind: Kind, text: String) -> Self {
        Self::Unclear(Hindrance { kind, text })
    }

    /// Creates the failure of a check that could not look, because doing `what` has failed. `kind`
    /// applies unless a permission or a resource is lacking.
    pub fn of_error(kind: Kind, what: &str, error: &io::Error) -> Self {
        let kind = match error.kind() {
            io::ErrorKind::PermissionDenied => Kind::PermissionDenied,
            _ if is_shortage(error) => Kind::CannotCheck,
            _ => kind,
        };
        Self::unclear(kind, format!("{what}: {error}"))
    }

    /// Returns what the monitors are told. Without `output`, that has no text but the name of the
    /// check's `program`. With it, the agent's own words stand in for an empty line.
    pub fn for_monitors(&self, program: &str, output: Option<&str>) -> CheckFailure {
        let millis = |time: &Duration| u32::try_from(time.as_millis()).unwrap_or(u32::MAX);
        let (kind, number) = match self {
            Self::Unclear(hindrance) => (hindrance.kind, 0),
            Self::Broken(fault) => match fault {
                Fault::TimedOut(limit) => (Kind::TimedOut, millis(limit)),
                Fault::Connect { errno, .. } if *errno == Errno::CONNREFUSED => (Kind::Refused, 0),
                Fault::Connect { .. } => (Kind::NoConnection, 0),
                Fault::NoResponse(_) => (Kind::NoResponse, 0),
                Fault::ExpiredCertificate(_) => (Kind::CertificateExpired, 0),
                Fault::Status { status, .. } => (Kind::HttpStatus, status.as_u16().into()),
                Fault::Exit(code) => (Kind::ExitCode, code.cast_unsigned()),
                Fault::Signal(signal) => (Kind::Signal, signal.cast_unsigned()),
                Fault::InactiveUnit(..) => (Kind::UnitInactive, 0),
                Fault::NoProcess(_)
                | Fault::NoPid(_)
                | Fault::Ended { .. }
                | Fault::Reused { .. } => (Kind::NoProcess, 0),
                Fault::NoFile(_) => (Kind::NoFile, 0),
                Fault::OldFile { fresh, .. } => (Kind::OldFile, millis(fresh)),
            },
        };
        let program = match kind {
            Kind::ExitCode | Kind::Signal => program.rsplit('/').next().unwrap_or_default(),
            _ => "",
        };
        let output = match (output, self) {
            (Some(""), Self::Unclear(hindrance)) => &hindrance.text,
            (output, _) => output.unwrap_or_default(),
        };
        CheckFailure::new(kind, number, program.as_bytes(), output.as_bytes())
    }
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
    /// The server's certificate has expired, as the HTTP client describes it.
    #[error("{0}")]
    ExpiredCertificate(String),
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
    OldFile { path: PathBuf, age: Duration, fresh: Duration },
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
