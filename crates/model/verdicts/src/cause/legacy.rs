//! Causes in the words of releases up to 0.8.0.
//!
//! The history and the label `cause` keep these words: those releases parse them, and silences and
//! routes may match them. So they must not change.

use std::sync::Arc;

use super::{Cause, DeadService, PROBE_FAILED, list, silent_and_failed};
use crate::{connection::Failure, rejection::RejectionReason, trace::PathEnd};

/// What a wrong key adds to a cause.
pub const WRONG_KEY: &str = "heartbeats arrive with an invalid signature";

/// Precedes the reason why a TCP, TLS or HTTP probe has failed.
const HOST_LIVES: &str = "the host lives; ";

/// Returns a cause as it is stored, and as the label `cause` has it.
pub fn words(cause: &Cause) -> String {
    let percent = |hundredths: u32| f64::from(hundredths) / 100.0;
    match cause {
        Cause::Renamed => "it has a new name".to_owned(),
        Cause::CpuLoad(load) => format!("its CPU load is {:.1} %", percent(*load)),
        Cause::MemoryUsed(used) => format!("it uses {:.1} % of its memory", percent(*used)),
        Cause::Missed(missed) => format!("{missed} missed in a row"),
        Cause::Rejected(missed, reason, by) => {
            let by = by.map(|by| format!("{by} says ")).unwrap_or_default();
            format!("{missed} missed in a row; {by}{}", reason.words())
        }
        Cause::NoNeighbour(missed) => format!(
            "{missed} missed in a row; nobody answers at this address (or its gateway's) on the monitor's own network"
        ),
        Cause::RepliesOverdue(missed) => {
            format!("{missed} missed in a row; its replies come after timeout")
        }
        Cause::AnotherHost => "another host answers at its address".to_owned(),
        Cause::PortClosed => "the host lives, but nothing answers on its port".to_owned(),
        Cause::Failed(failure) => format!("{HOST_LIVES}{failure}"),
        Cause::PingsBlocked(missed, service) => format!(
            "{missed} missed in a row, but beats of {service} arrive: if this lasts, a firewall or the path blocks pings"
        ),
        Cause::ServiceSilent(service) => {
            format!("the host lives, but no beats of {service} arrive")
        }
        Cause::ServicesDead(services) => dead_services(services),
        Cause::HostSilent(service) => format!("no beats of {service} arrive"),
        Cause::PingsUnsent => "the monitor cannot send pings there or receive the pongs".to_owned(),
        Cause::NameUnresolved => "its name does not resolve".to_owned(),
        Cause::Beats => "its beats arrive".to_owned(),
        Cause::BeatsOverdue => "its beats are overdue".to_owned(),
        Cause::SessionEnded => "no beat for its session timeout".to_owned(),
        Cause::BeatsUnheard => "the monitor cannot receive its beats".to_owned(),
        Cause::TooFewHeard(some, all) => {
            format!("too few monitors are heard to call it dead: {some} of {all}")
        }
        Cause::TooFewJudge(some, all) => {
            format!("too few monitors can tell whether it is dead: {some} of {all}")
        }
        Cause::ReachedFrom(hosts) => {
            let hosts = list(hosts).unwrap_or_else(|| "other hosts".to_owned());
            format!("reached from {hosts}, not from here")
        }
        Cause::KnownAlive => {
            "no monitor reaches it, but other hosts do, or its beats arrive".to_owned()
        }
        Cause::MassFailure(text) if text.is_empty() => {
            "silent together with many others".to_owned()
        }
        Cause::WrongKey(cause) => format!("{}; {WRONG_KEY}", words(cause)),
        Cause::Traced(traced) => format!("{}; {}", words(&traced.0), path_end(&traced.1)),
        Cause::Checked(checked) => words(&checked.0),
        // Before one of these is reworded, it needs its own arm above.
        Cause::NoResult
        | Cause::Answers
        | Cause::Late(_)
        | Cause::ReachableFrom(..)
        | Cause::FailureReported(_)
        | Cause::RestartAnnounced
        | Cause::Behind(_)
        | Cause::MassFailure(_)
        | Cause::Removed
        | Cause::Discovered
        | Cause::MaintenanceBegins(_)
        | Cause::MaintenanceEnds(_) => cause.to_string(),
    }
}

fn path_end(end: &PathEnd) -> String {
    match end {
        PathEnd::Start(first) => format!("no router on the path answers; before, {first} did"),
        PathEnd::After {
            router,
            hop,
            before: Some((hops, next)),
        } => {
            format!(
                "the path ends after {router}, hop {hop} of {hops}; before, it went on to {next}"
            )
        }
        _ => end.to_string(),
    }
}

/// Released monitors know a dead service by the start of the one sentence or the end of the other,
/// so the silent services come first.
fn dead_services(services: &[DeadService]) -> String {
    let [silent, failed] = silent_and_failed(services).map(|names| list(&names).map(Arc::from));
    let parts = [
        silent.map(Cause::ServiceSilent),
        failed.map(Cause::FailureReported),
    ];
    let parts: Vec<_> = parts.iter().flatten().map(words).collect();
    parts.join("; ")
}

/// Returns stored [`words`] in today's wording. Any other text stays as it is.
pub fn reword(stored: &str) -> String {
    let plain = candidates(stored).find_map(|cause| {
        let rest = stored.strip_prefix(&words(&cause))?;
        Some(format!("{cause}{rest}"))
    });
    let plain = plain.unwrap_or_else(|| match stored.strip_prefix(HOST_LIVES) {
        Some(failure) => format!("{PROBE_FAILED}{failure}"),
        None => stored.to_owned(),
    });
    let plain = plain.replace(WRONG_KEY, Cause::WRONG_KEY);
    let first_hop = (plain.strip_suffix(" did")).and_then(|rest| rest.rsplit_once("; before, "));
    match first_hop {
        Some((start, hop)) => format!("{start}; when the path worked, the first hop was {hop}"),
        None => plain.replace(
            "; before, it went on to ",
            "; when the path worked, the next hop was ",
        ),
    }
}

/// Returns each reworded cause with the figures and names of this text. A cause comes before any
/// other whose words begin its own.
fn candidates(stored: &str) -> impl Iterator<Item = Cause> {
    let mut figures = (stored.split([' ', ';'])).filter_map(|word| word.parse::<f64>().ok());
    let [first, second] = [(); 2].map(|()| figures.next().unwrap_or_default());
    let (missed, hundredths) = (first as u32, (100.0 * first).round() as u32);
    let between = |start: &str, end: &str| {
        let inner = (stored.split_once(start)).and_then(|(_, rest)| rest.split_once(end));
        inner.map_or("", |(inner, _)| inner)
    };
    let services = between("beats of ", " arrive");
    let names = services.split(" and ").flat_map(|names| names.split(", "));
    let silent = names.map(|name| DeadService {
        name: name.into(),
        has_failed: false,
    });
    let sender = between("in a row; ", " says ").parse().ok();
    let rejected = RejectionReason::ALL.map(|reason| Cause::Rejected(missed, reason, sender));
    let others = [
        Cause::NoNeighbour(missed),
        Cause::RepliesOverdue(missed),
        Cause::PingsBlocked(missed, services.into()),
        Cause::Missed(missed),
        Cause::ServicesDead(silent.collect()),
        Cause::HostSilent(services.into()),
        Cause::Beats,
        Cause::BeatsOverdue,
        Cause::SessionEnded,
        Cause::BeatsUnheard,
        Cause::PingsUnsent,
        Cause::NameUnresolved,
        Cause::PortClosed,
        Cause::Failed(Failure::Elsewhere.into()),
        Cause::AnotherHost,
        Cause::CpuLoad(hundredths),
        Cause::MemoryUsed(hundredths),
        Cause::TooFewHeard(first as u8, second as u8),
        Cause::TooFewJudge(first as u8, second as u8),
        Cause::ReachedFrom([between("reached from ", ", not from here").into()].into()),
        Cause::KnownAlive,
        Cause::MassFailure(Arc::default()),
        Cause::Renamed,
    ];
    rejected.into_iter().chain(others)
}
