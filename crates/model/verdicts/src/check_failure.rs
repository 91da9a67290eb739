//! Why the check of a service has not passed, as its agent reports it.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::output::line_for_cause;

/// The longest name of a program, bytes.
pub const MAX_PROGRAM: usize = 32;

/// The longest line of output, bytes.
pub const MAX_OUTPUT: usize = 120;

/// The kind of a [`CheckFailure`]. The wire and the history have its number.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum CheckFailureKind {
    /// The check took longer than its timeout. The number is that timeout in ms.
    TimedOut = 1,
    /// The connection was refused.
    Refused = 2,
    /// The connection failed in another way.
    NoConnection = 3,
    /// The connection brought no valid response.
    NoResponse = 4,
    /// The number is the status of the response.
    HttpStatus = 5,
    /// The number is the exit code of the program.
    ExitCode = 6,
    /// The number is the signal that killed the program.
    Signal = 7,
    /// The unit of systemd is not active.
    UnitInactive = 8,
    /// The process does not run.
    NoProcess = 9,
    /// The file does not exist.
    NoFile = 10,
    /// The file is too old. The number is the allowed age in ms.
    OldFile = 11,
    /// The server's certificate has expired.
    CertificateExpired = 12,
    /// The check cannot look at the service, for a reason without a kind of its own.
    CannotCheck = 13,
    /// The check cannot look, because it lacks a permission.
    PermissionDenied = 14,
    /// The check cannot look, because its program cannot be run.
    CannotRun = 15,
    /// The check cannot look, because the server's name does not resolve.
    NameUnresolved = 16,
    /// The check cannot look, because the host does not trust the server's certificate.
    CertificateUntrusted = 17,
    /// A later release has added the kind.
    #[default]
    #[serde(other)]
    Other = 0,
}

impl CheckFailureKind {
    /// All kinds, by their number.
    pub const ALL: [Self; 18] = [
        Self::Other,
        Self::TimedOut,
        Self::Refused,
        Self::NoConnection,
        Self::NoResponse,
        Self::HttpStatus,
        Self::ExitCode,
        Self::Signal,
        Self::UnitInactive,
        Self::NoProcess,
        Self::NoFile,
        Self::OldFile,
        Self::CertificateExpired,
        Self::CannotCheck,
        Self::PermissionDenied,
        Self::CannotRun,
        Self::NameUnresolved,
        Self::CertificateUntrusted,
    ];

    /// Returns the kind with this number.
    pub fn from_number(number: u8) -> Self {
        let known = Self::ALL.get(usize::from(number));
        known.copied().unwrap_or_default()
    }
}

/// Why a check has not passed.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckFailure {
    /// The kind.
    pub kind: CheckFailureKind,
    /// The figure of the kind; 0 if it has none.
    #[serde(skip_serializing_if = "is_zero")]
    pub number: u32,
    /// The name of the program, if the kind is about one.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub program: Box<str>,
    /// The first line of the output or body, if the agent has `output: on`.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub output: Box<str>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl CheckFailure {
    /// Creates a failure from any bytes, of which it keeps a short line of plain text each.
    pub fn new(kind: CheckFailureKind, number: u32, program: &[u8], output: &[u8]) -> Self {
        let line = |bytes, limit| line_for_cause(bytes, limit).into();
        Self { kind, number, program: line(program, MAX_PROGRAM), output: line(output, MAX_OUTPUT) }
    }

    /// Returns what two failures share if they differ only in their output.
    pub fn reason(&self) -> (CheckFailureKind, u32, &str) {
        (self.kind, self.number, &self.program)
    }
}

impl fmt::Display for CheckFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use CheckFailureKind as Kind;
        let number = self.number;
        let program = match &*self.program {
            "" => "the command",
            program => program,
        };
        match self.kind {
            Kind::TimedOut => write!(f, "timed out after {}", length(number)),
            Kind::Refused => f.write_str("connection refused"),
            Kind::NoConnection => f.write_str("connection failed"),
            Kind::NoResponse => f.write_str("connected, but got no valid response"),
            Kind::HttpStatus => write!(f, "HTTP {number}"),
            Kind::ExitCode => write!(f, "{program} exited with {number}"),
            Kind::Signal => write!(f, "{program} was killed by signal {number}"),
            Kind::UnitInactive => f.write_str("unit is not active"),
            Kind::NoProcess => f.write_str("process is not running"),
            Kind::NoFile => f.write_str("file does not exist"),
            Kind::OldFile => write!(f, "file is older than {}", length(number)),
            Kind::CertificateExpired => f.write_str("certificate has expired"),
            Kind::CannotCheck => f.write_str("cannot check"),
            Kind::PermissionDenied => f.write_str("cannot check: permission denied"),
            Kind::CannotRun => f.write_str("cannot check: a program cannot be run"),
            Kind::NameUnresolved => f.write_str("cannot check: the name does not resolve"),
            Kind::CertificateUntrusted => f.write_str("cannot check: untrusted certificate"),
            Kind::Other => f.write_str("check failed"),
        }?;
        match &*self.output {
            "" => Ok(()),
            output => write!(f, " ({output})"),
        }
    }
}

/// Returns a time in the largest unit that shows it exactly.
fn length(millis: u32) -> String {
    let units = [(3_600_000, "h"), (60_000, "min"), (1_000, "s")].into_iter();
    let mut exact = units.filter(|&(size, _)| millis >= size && millis.is_multiple_of(size));
    let (size, unit) = exact.next().unwrap_or((1, "ms"));
    format!("{} {unit}", millis / size)
}

/// The failed check of a named service.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FailedCheck {
    /// The name of the service.
    pub service: Box<str>,
    /// Why its check has not passed.
    #[serde(flatten)]
    pub failure: CheckFailure,
}

impl fmt::Display for FailedCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.service, self.failure)
    }
}

#[cfg(test)]
mod tests {
    use super::{CheckFailureKind as Kind, *};

    #[test]
    fn check_failure_kinds_keep_their_numbers() {
        for kind in Kind::ALL {
            assert_eq!(Kind::from_number(kind as u8), kind);
        }
        assert_eq!(Kind::from_number(200), Kind::Other);
    }

    #[test]
    fn check_failure_reads_as_one_safe_line() {
        for (kind, number, output, text) in [
            (Kind::TimedOut, 1_000, "", "timed out after 1 s"),
            (Kind::TimedOut, 1_500, "", "timed out after 1500 ms"),
            (Kind::OldFile, 600_000, "", "file is older than 10 min"),
            (Kind::ExitCode, 2, "", "pg_isready exited with 2"),
            (
                Kind::HttpStatus,
                503,
                "\x1b[2J{\"disk\": \"C:\\\"}\nCRITICAL all is down",
                "HTTP 503 ({'disk': 'C:/'})",
            ),
        ] {
            let failure = CheckFailure::new(kind, number, b"pg_isready", output.as_bytes());
            assert_eq!(failure.to_string(), text);
        }
    }
}
