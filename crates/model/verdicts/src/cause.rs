//! Why a target or a service is in its state.

mod checks;
mod facts;
pub mod legacy;

use std::{fmt, net::IpAddr, sync::Arc};

pub use self::facts::{CauseFacts, CauseKind};
use super::{
    check_failure::FailedCheck,
    connection::{FailedProbe, Failure},
    rejection::RejectionReason,
    trace::PathEnd,
};

/// Precedes the reason why a TCP, TLS or HTTP probe has failed.
const PROBE_FAILED: &str = "probe failed: ";

/// The cause of a state, with the figures from the moment when the state began. Services are identified by name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// There is no result yet: it is new, or the monitor has just started.
    NoResult,
    /// It stays in its state under a new name.
    Renamed,
    /// Its pongs arrive in time.
    Answers,
    /// Its pongs arrive late. Holds the last round-trip time in ms.
    Late(u32),
    /// Its host reports a CPU load above `overload_cpu`. Holds the load in hundredths of a percent.
    CpuLoad(u32),
    /// Its host uses more memory than `overload_memory`, in hundredths of a percent.
    MemoryUsed(u32),
    /// This many pings were missed in a row.
    Missed(u32),
    /// This many pings were missed in a row, and one caused an ICMP error. Holds the error's reason and sender.
    Rejected(u32, RejectionReason, Option<IpAddr>),
    /// This many pings were missed in a row, and ARP or neighbour discovery failed for the next hop.
    NoNeighbour(u32),
    /// This many pings were missed in a row, but replies arrive after the timeout.
    RepliesOverdue(u32),
    /// Its pongs used to carry its name, and now carry that of another target at its address.
    AnotherHost,
    /// The host itself says that nothing listens on the port that is pinged.
    PortClosed,
    /// The host lives, but fails its TCP or HTTP probes.
    Failed(FailedProbe),
    /// This many pings were missed in a row, but beats of the named service arrive.
    PingsBlocked(u32, Arc<str>),
    /// The host is alive, but the named service is dead.
    ServiceSilent(Arc<str>),
    /// The host is alive, but several services are dead. The first to die comes first.
    ServicesDead(Arc<[DeadService]>),
    /// It is not pinged, and no beats of this service arrive.
    HostSilent(Arc<str>),
    /// Its pings could not be sent, or their pongs could not be received.
    PingsUnsent,
    /// The DNS name that leads to it does not resolve.
    NameUnresolved,
    /// Its beats arrive.
    Beats,
    /// Its beats are overdue.
    BeatsOverdue,
    /// No beat came for its session timeout.
    SessionEnded,
    /// Its beats could not be received.
    BeatsUnheard,
    /// The number of monitors that reach the host, and the number that can judge it.
    ReachableFrom(u8, u8),
    /// It may be dead, but the cluster lacks a quorum. Holds the number of monitors in contact, and the total.
    TooFewHeard(u8, u8),
    /// It may be dead, but too few of its observers can judge it. Holds the number that can, and the total.
    TooFewJudge(u8, u8),
    /// This service reported that it has failed.
    FailureReported(Arc<str>),
    /// A restart was announced, by the service itself or on its behalf.
    RestartAnnounced,
    /// Its pings were missed, but these hosts reach it.
    ReachedFrom(Arc<[Arc<str>]>),
    /// No monitor of the cluster gets answers, but one of them knows that it is alive.
    KnownAlive,
    /// It is reachable only through the named parent, which is dead, as are any other parents.
    Behind(Arc<str>),
    /// It fell silent in a mass failure. Holds the description of that failure.
    MassFailure(Arc<str>),
    /// It is no longer configured.
    Removed,
    /// Discovery has added it. This cause and the next two appear only in events.
    Discovered,
    /// Maintenance begins. Holds its planned end in ms since the Unix epoch, unless it lasts until
    /// each host is up, and its description.
    MaintenanceBegins(Arc<(Option<u64>, String)>),
    /// Maintenance ends. Holds its reason.
    MaintenanceEnds(Arc<str>),
    /// Another cause, while heartbeats of the host arrive with an invalid signature.
    WrongKey(Arc<Self>),
    /// Another cause, and where the path to the host ends.
    Traced(Arc<(Self, PathEnd)>),
    /// Another cause, and why the checks of its services have not passed.
    Checked(Arc<(Self, Vec<FailedCheck>)>),
}

/// One of the services of [`Cause::ServicesDead`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadService {
    /// Its name.
    pub name: Arc<str>,
    /// Whether it reported a failure, rather than fell silent.
    pub has_failed: bool,
}

impl Cause {
    /// How many bits [`Cause::to_bits`] takes.
    pub const BITS: u32 = 21;
    /// The number of bits for the kind of the cause; the others are its figure.
    const KIND_BITS: u32 = 5;
    /// The largest figure.
    const MAX_FIGURE: u32 = (1 << (Self::BITS - Self::KIND_BITS)) - 1;

    /// What [`Cause::WrongKey`] adds to a cause.
    pub const WRONG_KEY: &str = "heartbeats arrive, but are not signed with the monitor's key";

    /// Returns whether the cause includes [`Cause::WrongKey`].
    pub fn has_wrong_key(&self) -> bool {
        match self {
            Self::Traced(traced) => traced.0.has_wrong_key(),
            cause => matches!(cause, Self::WrongKey(_)),
        }
    }

    /// Returns whether the cause shows that a target is alive although it does not answer this monitor.
    pub const fn proves_life(&self) -> bool {
        matches!(self, Self::PingsBlocked(..) | Self::ReachedFrom(_))
    }

    /// Returns the dead service that the cause names first.
    pub fn dead_service(&self) -> Option<&str> {
        match self {
            Self::ServiceSilent(name) | Self::HostSilent(name) | Self::FailureReported(name) => {
                Some(name)
            }
            Self::ServicesDead(services) => Some(&services.first()?.name),
            Self::WrongKey(cause) => cause.dead_service(),
            Self::Traced(traced) => traced.0.dead_service(),
            Self::Checked(checked) => checked.0.dead_service(),
            _ => None,
        }
    }

    /// Returns where the path to the host ends, if that was found out.
    pub fn path_end(&self) -> Option<&PathEnd> {
        match self {
            Self::Traced(traced) => Some(&traced.1),
            _ => None,
        }
    }

    /// Encodes the cause: its kind in the low bits, and above them its figure, capped at 65,535. Names and paths are dropped. The
    /// encoding is saved on disk.
    pub fn to_bits(&self) -> u64 {
        let two = |some: u8, all: u8| u32::from(some) << 8 | u32::from(all);
        let (cause, figure) = match *self {
            // A removed target leaves no state behind.
            Self::NoResult
            | Self::Removed
            | Self::Discovered
            | Self::MaintenanceBegins(_)
            | Self::MaintenanceEnds(_) => (0, 0),
            Self::Answers => (1, 0),
            Self::Late(figure) => (2, figure),
            Self::CpuLoad(figure) => (3, figure),
            Self::MemoryUsed(figure) => (4, figure),
            Self::Missed(figure) => (5, figure),
            Self::PingsBlocked(figure, _) => (6, figure),
            Self::ServiceSilent(_) | Self::ServicesDead(_) => (7, 0),
            Self::HostSilent(_) => (8, 0),
            Self::PingsUnsent => (9, 0),
            Self::NameUnresolved => (10, 0),
            Self::Beats => (11, 0),
            Self::BeatsOverdue => (12, 0),
            Self::SessionEnded => (13, 0),
            Self::BeatsUnheard => (14, 0),
            Self::ReachableFrom(some, all) => (15, two(some, all)),
            Self::FailureReported(_) => (16, 0),
            Self::ReachedFrom(_) => (17, 0),
            Self::KnownAlive => (18, 0),
            Self::RestartAnnounced => (19, 0),
            Self::PortClosed => (20, 0),
            Self::Behind(_) => (21, 0),
            Self::Rejected(missed, reason, _) => {
                (22, missed.min(Self::MAX_FIGURE >> 3) << 3 | reason as u32)
            }
            Self::NoNeighbour(missed) => (23, missed),
            Self::AnotherHost => (29, 0),
            Self::RepliesOverdue(missed) => (30, missed),
            Self::TooFewHeard(some, all) => (24, two(some, all)),
            Self::TooFewJudge(some, all) => (25, two(some, all)),
            Self::Renamed => (26, 0),
            Self::MassFailure(_) => (27, 0),
            Self::Failed(ref failed) => (28, failed.failure.to_number().into()),
            Self::WrongKey(ref cause) => return cause.to_bits(),
            Self::Traced(ref traced) => return traced.0.to_bits(),
            Self::Checked(ref checked) => return checked.0.to_bits(),
        };
        u64::from(figure.min(Self::MAX_FIGURE)) << Self::KIND_BITS | cause
    }

    /// Decodes [`Cause::to_bits`]. `service(true)` must name a service whose beats arrive, and `service(false)` a silent one. Names of
    /// hosts cannot be restored.
    pub fn from_bits(bits: u64, service: impl FnOnce(bool) -> Arc<str>) -> Self {
        let figure = (bits >> Self::KIND_BITS) as u32;
        match bits & ((1 << Self::KIND_BITS) - 1) {
            1 => Self::Answers,
            2 => Self::Late(figure),
            3 => Self::CpuLoad(figure),
            4 => Self::MemoryUsed(figure),
            5 => Self::Missed(figure),
            6 => Self::PingsBlocked(figure, service(true)),
            7 => Self::ServiceSilent(service(false)),
            8 => Self::HostSilent(service(false)),
            9 => Self::PingsUnsent,
            10 => Self::NameUnresolved,
            11 => Self::Beats,
            12 => Self::BeatsOverdue,
            13 => Self::SessionEnded,
            14 => Self::BeatsUnheard,
            15 => Self::ReachableFrom((figure >> 8) as u8, figure as u8),
            16 => Self::FailureReported(service(false)),
            17 => Self::ReachedFrom(Arc::default()),
            18 => Self::KnownAlive,
            19 => Self::RestartAnnounced,
            20 => Self::PortClosed,
            21 => Self::Behind(Arc::default()),
            22 => {
                let reason = RejectionReason::ALL.get(figure as usize & 7);
                let reason = reason.copied().unwrap_or(RejectionReason::Other);
                Self::Rejected(figure >> 3, reason, None)
            }
            23 => Self::NoNeighbour(figure),
            29 => Self::AnotherHost,
            30 => Self::RepliesOverdue(figure),
            24 => Self::TooFewHeard((figure >> 8) as u8, figure as u8),
            25 => Self::TooFewJudge((figure >> 8) as u8, figure as u8),
            26 => Self::Renamed,
            27 => Self::MassFailure(Arc::default()),
            28 => Failure::from_number(figure as u16)
                .map_or(Self::PortClosed, |failure| Self::Failed(failure.into())),
            _ => Self::NoResult,
        }
    }
}

/// The sentence for people. Labels and the history keep the words in [`legacy`].
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = |hundredths: u32| f64::from(hundredths) / 100.0;
        match self {
            Self::NoResult => f.write_str("no result yet"),
            Self::Renamed => f.write_str("the host was renamed, and keeps its state"),
            Self::Answers => f.write_str("answers in time"),
            Self::Late(ms) => write!(f, "answers late, after {ms} ms"),
            Self::CpuLoad(load) => write!(f, "CPU load is {:.1} %", percent(*load)),
            Self::MemoryUsed(used) => write!(f, "{:.1} % of memory is in use", percent(*used)),
            Self::Missed(missed) => write!(f, "no reply to {}", probes(*missed)),
            Self::Rejected(missed, reason, by) => {
                let from = by.map(|by| format!(" from {by}")).unwrap_or_default();
                let (probes, reason) = (probes(*missed), reason.words());
                write!(f, "no reply to {probes}; ICMP error{from}: {reason}")
            }
            Self::NoNeighbour(missed) => write!(
                f,
                "no reply to {}; the host or its gateway does not answer ARP or neighbour discovery", probes(*missed)
            ),
            Self::RepliesOverdue(missed) => write!(
                f,
                "the host replies too late: {} timed out", probes(*missed)
            ),
            Self::AnotherHost => f.write_str("another host answers at this address"),
            Self::PortClosed => f.write_str("the host is reachable, but nothing listens on the probed port"),
            Self::Failed(failed) if failed.failure == Failure::Elsewhere => f.write_str(
                "probe failed; other monitors of the cluster probe this host, and only they show the reason",
            ),
            Self::Failed(failure) => write!(f, "{PROBE_FAILED}{failure}"),
            Self::PingsBlocked(missed, service) => write!(
                f,
                "no reply to {}, but heartbeats from {service} arrive; a firewall or a broken path may be blocking the probes", probes(*missed)
            ),
            Self::ServiceSilent(service) => {
                write!(f, "the host is reachable, but {service} sends no heartbeats")
            }
            Self::ServicesDead(services) => write_dead_services(f, services),
            Self::HostSilent(service) => write!(f, "{service} sends no heartbeats"),
            Self::PingsUnsent => {
                f.write_str("problem on the monitor: it cannot send probes to this host, or cannot receive the replies")
            }
            Self::NameUnresolved => f.write_str("the host's DNS name does not resolve"),
            Self::Beats => f.write_str("heartbeats arrive"),
            Self::BeatsOverdue => f.write_str("heartbeats are overdue"),
            Self::SessionEnded => f.write_str("no heartbeat for longer than session_timeout"),
            Self::BeatsUnheard => f.write_str("the monitor cannot receive heartbeats"),
            Self::ReachableFrom(some, all) => write!(f, "reachable from {some} of {all} monitors"),
            Self::TooFewHeard(some, all) => write!(
                f,
                "may be dead, but too few monitors are in contact to confirm that (only {some} of {all})"
            ),
            Self::TooFewJudge(some, all) => write!(
                f,
                "may be dead, but too few monitors can check the host (only {some} of {all})"
            ),
            Self::FailureReported(service) => write!(f, "{service} reported failure"),
            Self::RestartAnnounced => f.write_str("a restart was announced"),
            Self::ReachedFrom(hosts) => {
                let hosts = list(hosts).unwrap_or_else(|| "other hosts".to_owned());
                write!(f, "this monitor cannot reach the host, but {hosts} can")
            }
            Self::KnownAlive => {
                f.write_str("no monitor can reach the host, but other hosts or its heartbeats show that it is alive")
            }
            Self::Behind(parent) if parent.is_empty() => f.write_str("behind a dead parent"),
            Self::Behind(parent) => write!(f, "behind {parent}, which is dead"),
            Self::MassFailure(failure) if failure.is_empty() => {
                f.write_str("stopped answering at the same time as many other hosts")
            }
            Self::MassFailure(text) => f.write_str(text),
            Self::Discovered => f.write_str("added by discovery"),
            Self::MaintenanceBegins(window) => write!(f, "maintenance begins, {}", window.1),
            Self::MaintenanceEnds(reason) => write!(f, "maintenance has ended: {reason}"),
            Self::Removed => f.write_str("no longer configured"),
            Self::WrongKey(cause) => write!(f, "{cause}; {}", Self::WRONG_KEY),
            Self::Traced(traced) => write!(f, "{}; {}", traced.0, traced.1),
            Self::Checked(checked) => checks::write(f, &checked.0, &checked.1),
        }
    }
}

fn probes(missed: u32) -> String {
    match missed {
        1 => "1 probe".to_owned(),
        _ => format!("{missed} probes in a row"),
    }
}

fn write_dead_services(f: &mut fmt::Formatter<'_>, services: &[DeadService]) -> fmt::Result {
    let [silent, failed] = silent_and_failed(services);
    let verb = if silent.len() == 1 { "sends" } else { "send" };
    let silent = list(&silent);
    let silent =
        silent.map(|names| format!("the host is reachable, but {names} {verb} no heartbeats"));
    let failed = list(&failed).map(|names| Cause::FailureReported(names.into()).to_string());
    let parts: Vec<_> = silent.into_iter().chain(failed).collect();
    f.write_str(&parts.join("; "))
}

/// Returns the names of the services that fell silent, and of those that reported a failure.
fn silent_and_failed(services: &[DeadService]) -> [Vec<Arc<str>>; 2] {
    [false, true].map(|has_failed| {
        let alike = (services.iter()).filter(|service| service.has_failed == has_failed);
        alike.map(|service| service.name.clone()).collect()
    })
}

/// Returns `a, b and c`; `None` without names.
fn list(names: &[Arc<str>]) -> Option<String> {
    Some(match names.split_last()? {
        (only, []) => only.to_string(),
        (last, others) => format!("{} and {last}", others.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_and_figure_round_trip() {
        let service = |comes| if comes { "web" } else { "db" }.into();
        for cause in [
            Cause::NoResult,
            Cause::Renamed,
            Cause::Answers,
            Cause::Late(4000),
            Cause::CpuLoad(10_000),
            Cause::MemoryUsed(9_001),
            Cause::Missed(65_535),
            Cause::PingsBlocked(2, "web".into()),
            Cause::ServiceSilent("db".into()),
            Cause::HostSilent("db".into()),
            Cause::PingsUnsent,
            Cause::NameUnresolved,
            Cause::Beats,
            Cause::BeatsOverdue,
            Cause::SessionEnded,
            Cause::BeatsUnheard,
            Cause::ReachableFrom(1, 50),
            Cause::FailureReported("db".into()),
            Cause::ReachedFrom(Arc::default()),
            Cause::KnownAlive,
            Cause::RestartAnnounced,
            Cause::PortClosed,
            Cause::Failed(Failure::Refused.into()),
            Cause::Failed(Failure::Status(999).into()),
            Cause::Behind(Arc::default()),
            Cause::MassFailure(Arc::default()),
            Cause::Rejected(8_191, RejectionReason::Other, None),
            Cause::Rejected(3, RejectionReason::Port, None),
            Cause::NoNeighbour(3),
            Cause::AnotherHost,
            Cause::RepliesOverdue(3),
            Cause::TooFewHeard(1, 3),
            Cause::TooFewJudge(2, 5),
        ] {
            let bits = cause.to_bits();
            assert!(bits < 1 << Cause::BITS);
            assert_eq!(Cause::from_bits(bits, service), cause);
        }
        let many = Cause::Missed(u32::MAX).to_bits();
        assert_eq!(Cause::from_bits(many, service), Cause::Missed(65_535));
    }

    #[test]
    fn rejecting_host_is_named() {
        let router = [10, 0, 0, 1].into();
        assert_eq!(
            Cause::Rejected(3, RejectionReason::Host, Some(router)).to_string(),
            "no reply to 3 probes in a row; ICMP error from 10.0.0.1: host unreachable"
        );
    }

    #[test]
    fn hosts_are_listed_in_plain_english() {
        let told = |hosts: &[&str]| {
            let hosts = hosts.iter().map(|&host| host.into()).collect();
            Cause::ReachedFrom(hosts).to_string()
        };
        assert_eq!(
            told(&["db-1"]),
            "this monitor cannot reach the host, but db-1 can"
        );
        assert_eq!(
            told(&["db-1", "web-7"]),
            "this monitor cannot reach the host, but db-1 and web-7 can"
        );
        assert_eq!(
            told(&["a", "b", "c"]),
            "this monitor cannot reach the host, but a, b and c can"
        );
    }
}
