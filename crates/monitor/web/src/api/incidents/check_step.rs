//! The first step for a service whose agent has reported why its check fails.

use heartprobe_verdicts::check_failure::{CheckFailure, CheckFailureKind};

/// Returns the step; `None` for a reason that only a later release knows.
pub(super) const fn choose(failure: &CheckFailure) -> Option<&'static str> {
    use CheckFailureKind as Kind;
    Some(match failure.kind {
        Kind::TimedOut | Kind::NoResponse => {
            "The service gives no valid answer in time. Read its log, and check its load and the \
             services that it needs."
        }
        Kind::Refused | Kind::NoConnection => {
            "The check cannot connect. Check that the service runs, and listens on the address in \
             the agent's check."
        }
        Kind::HttpStatus if failure.number >= 500 => {
            "The service answers with an error. Read its log, and check its last deployment and \
             the services that it needs."
        }
        Kind::HttpStatus => {
            "The service answers with an unexpected HTTP status. Compare the URL in the agent's \
             check with the service's last deployment."
        }
        Kind::ExitCode | Kind::Signal => {
            "The check's command fails. Run it on an affected host as the agent's user, and read \
             its output and the service's log."
        }
        Kind::UnitInactive | Kind::NoProcess => {
            "The service is not running. Read its log to learn why it stopped, and start it."
        }
        Kind::NoFile | Kind::OldFile => {
            "The service does not update the file that the check reads. Read the service's log, \
             and check that its disk is not full."
        }
        Kind::CertificateExpired => {
            "Renew the service's certificate, and reload the service. If the dates are fine, check \
             the host's clock."
        }
        Kind::PermissionDenied => {
            "The service may be healthy, but its check lacks a permission. Let the agent's user \
             run or read what the check needs."
        }
        Kind::CannotCheck | Kind::CannotRun | Kind::NameUnresolved | Kind::CertificateUntrusted => {
            "The service may be healthy, but its check cannot run. Read the log of the heartprobe \
             agent on an affected host, and correct the check."
        }
        Kind::Other => return None,
    })
}
