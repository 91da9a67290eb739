//! The only reader of the causes of past events.
//!
//! Event files, copies between monitors and the API hold a cause as text, and released monitors
//! read the same words. The words below are therefore a part of the storage format.

use heartprobe_verdicts::{availability::LapseKind, verdict::State};

use crate::record::{DISCOVERED, PastEvent};

/// How the causes of an unreachable host begin. A lost quorum is the monitor's own fault.
const UNREACHABLE: [&str; 4] = [
    "the monitor cannot send pings",
    "the monitor cannot receive its beats",
    "its name does not resolve",
    "too few monitors can tell",
];

/// How the causes of a restarting host begin.
const RESTARTING: [&str; 1] = ["a restart was announced"];

/// What the cause of an event means for reports and replays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CauseKind<'a> {
    /// The host is behind the dead parent of this name. The name is empty if it is not known.
    Behind(&'a str),
    /// The host fell silent in a mass failure.
    MassFailure,
    /// A service of the host is silent, or has reported a failure.
    DeadService,
    /// Discovery has added the host.
    Discovered,
    /// A maintenance window begins.
    MaintenanceBegins,
    /// A maintenance window ends.
    MaintenanceEnds,
    /// Any other cause.
    Other,
}

impl<'a> CauseKind<'a> {
    /// Reads a stored cause.
    pub fn of(text: &'a str) -> Self {
        if let Some(rest) = text.strip_prefix("behind ")
            && !text.ends_with(" reported failure")
        {
            Self::Behind(
                rest.split_once(", which is dead")
                    .map_or("", |(name, _)| name),
            )
        } else if text.starts_with("maintenance begins") {
            Self::MaintenanceBegins
        } else if text.starts_with("maintenance has ended") {
            Self::MaintenanceEnds
        } else if text.contains(" do not answer: suspect ") || text.starts_with("silent together") {
            Self::MassFailure
        } else if text.starts_with("the host lives, but no beats of ")
            || text.ends_with(" reported failure")
        {
            Self::DeadService
        } else if text == DISCOVERED {
            Self::Discovered
        } else {
            Self::Other
        }
    }

    /// Returns whether an `unknown` verdict with this cause is an outage.
    pub const fn is_cut_off(self) -> bool {
        matches!(self, Self::Behind(_) | Self::MassFailure)
    }

    /// Returns the name of the dead parent, if the cause has one.
    pub const fn dead_parent(self) -> Option<&'a str> {
        match self {
            Self::Behind(name) if !name.is_empty() => Some(name),
            _ => None,
        }
    }
}

impl PastEvent {
    /// Returns the cause as a typed value.
    pub fn cause_kind(&self) -> CauseKind<'_> {
        CauseKind::of(&self.cause)
    }

    /// Returns the kind of lapse that this event begins, if any.
    pub(crate) fn lapse(&self) -> Option<LapseKind> {
        let (kind, causes) = match self.to? {
            State::Unknown => (LapseKind::Unreachable, &UNREACHABLE[..]),
            State::Critical => (LapseKind::Restart, &RESTARTING[..]),
            _ => return None,
        };
        causes
            .iter()
            .any(|cause| self.cause.starts_with(cause))
            .then_some(kind)
    }

    /// If a maintenance window begins, returns its planned end in ms since the Unix epoch. That is
    /// `u64::MAX` if it lasts for each host until the host is up.
    pub fn maintenance_until(&self) -> Option<u64> {
        let rest = self.cause.strip_prefix("maintenance begins, until ")?;
        if rest.starts_with("each host is up") {
            return Some(u64::MAX);
        }
        let until = humantime::parse_rfc3339(&rest[..=rest.find('Z')?]).ok()?;
        Some(
            until
                .duration_since(std::time::UNIX_EPOCH)
                .ok()?
                .as_millis() as u64,
        )
    }
}

#[test]
fn every_cause_is_read_as_its_kind() {
    use heartprobe_verdicts::cause::Cause;

    let all = (0..32).map(|bits| Cause::from_bits(bits, |_| "behind".into()));
    for cause in all.chain([Cause::Behind("tor-1".into()), Cause::Removed]) {
        let expected = match &cause {
            Cause::Behind(parent) => CauseKind::Behind(parent),
            Cause::MassFailure(_) => CauseKind::MassFailure,
            Cause::ServiceSilent(_) | Cause::FailureReported(_) => CauseKind::DeadService,
            _ => CauseKind::Other,
        };
        assert_eq!(CauseKind::of(&cause.to_string()), expected, "{cause}");
    }
}

#[test]
fn several_dead_services_are_read_like_one() {
    use heartprobe_verdicts::cause::{Cause, DeadService};

    for failures in [[false, false], [true, false], [false, true], [true, true]] {
        let services = failures.map(|has_failed| DeadService {
            name: "behind".into(),
            has_failed,
        });
        let text = Cause::ServicesDead(services.into()).to_string();
        assert_eq!(CauseKind::of(&text), CauseKind::DeadService, "{text}");
    }
}
