//! Reads causes from their stored words.
//!
//! Releases up to 0.8.0 store and send only the words. The facts of 0.9.0 lack the details, such as
//! an ICMP error or the end of a path. Those releases also parse the words of later ones. The kinds
//! that they know are fixed, so a new kind needs nothing here.

use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{Arc, LazyLock},
};

use crate::{
    cause::{Cause, CauseFacts, CauseKind, DeadService},
    connection::{FailedProbe, Failure, FailureDetail},
    rejection::RejectionReason,
    trace::PathEnd,
};

const SERVICES_SILENT: &str = "the host lives, but no beats of ";
const REPORTED_FAILURE: &str = " reported failure";

/// The kinds on which reports and replays depend, by how their words have begun in all releases.
const BEGINNINGS: [(&str, CauseKind); 10] = [
    ("maintenance has ended", CauseKind::MaintenanceEnds),
    ("silent together", CauseKind::MassFailure),
    (SERVICES_SILENT, CauseKind::ServiceSilent),
    ("the monitor cannot send pings", CauseKind::PingsUnsent),
    ("the monitor cannot receive its beats", CauseKind::BeatsUnheard),
    ("its name does not resolve", CauseKind::NameUnresolved),
    ("too few monitors can tell", CauseKind::TooFewJudge),
    ("a restart was announced", CauseKind::RestartAnnounced),
    ("added by discovery", CauseKind::Discovered),
    ("behind ", CauseKind::Behind),
];

/// The causes whose words have no figure or name, by these words.
static CONSTANT: LazyLock<HashMap<String, Cause>> = LazyLock::new(|| {
    let failures = (0..100).map_while(Failure::from_number);
    let failures = failures.map(|failure| Cause::Failed(failure.into()));
    let causes = Cause::examples().into_iter().chain(failures);
    let causes = causes.map(|cause| (cause.words(), cause));
    causes.filter(|(words, _)| !words.is_empty()).collect()
});

/// Returns the facts of a cause that has come as these `words`, with whatever facts were `known`.
/// The planned end of maintenance is not read.
pub fn complete(known: CauseFacts, words: &str) -> CauseFacts {
    if known.words() == words {
        return known;
    }
    let read = match known.kind {
        // Its description is free text.
        CauseKind::MassFailure => Cause::MassFailure(words.into()).facts(),
        _ => parse(words).map_or_else(|| guess(words), |cause| cause.facts()),
    };
    let (kind, names) = if known.names.is_empty() && read.kind != CauseKind::Other {
        (read.kind, read.names)
    } else {
        (known.kind, known.names)
    };
    let mut facts = CauseFacts {
        kind,
        number: known.number.or(read.number),
        names,
        checks: known.checks,
        ..read
    };
    if facts.words() != words {
        facts.details.text = Some(words.into());
    }
    facts
}

/// Returns what reports and replays need to know of words that no row of today's table writes.
fn guess(words: &str) -> CauseFacts {
    let beginning = BEGINNINGS.iter().find(|(start, _)| words.starts_with(start));
    match (beginning, between(words, "behind ", ", which is dead")) {
        (_, Some(parent)) => Cause::Behind(parent.into()).facts(),
        (Some(&(_, kind)), None) => kind.into(),
        (None, None) => CauseFacts::default(),
    }
}

/// Returns the cause that the words seem to have. The caller checks that it writes the same words.
fn parse(words: &str) -> Option<Cause> {
    if let Some(window) = words.strip_prefix("maintenance begins, ") {
        return Some(Cause::MaintenanceBegins((None, window.to_owned()).into()));
    }
    if let Some(reason) = words.strip_prefix("maintenance has ended: ") {
        return Some(Cause::MaintenanceEnds(reason.into()));
    }
    if let Some(counts) = words.strip_prefix("the fleet has changed: ") {
        return Some(Cause::FleetChanged(counts.into()));
    }
    let path = ["; the path ", "; no router on the path "];
    if let Some(at) = path.iter().find_map(|start| words.find(start)) {
        let traced = (parse_untraced(&words[..at])?, path_end(&words[at + 2..])?);
        return Some(Cause::Traced(traced.into()));
    }
    parse_untraced(words)
}

fn parse_untraced(words: &str) -> Option<Cause> {
    let before_key = words.strip_suffix(CauseFacts::WRONG_KEY_WORDS);
    match before_key.and_then(|words| words.strip_suffix("; ")) {
        Some(words) => Some(Cause::WrongKey(parse_row(words)?.into())),
        None => parse_row(words),
    }
}

fn parse_row(words: &str) -> Option<Cause> {
    let monitors = |start: &str| {
        let [some, all] = numbers(words.strip_prefix(start)?)[..] else {
            return None;
        };
        Some((some, all))
    };
    let hundredths = |percent: &str| Some((100.0 * percent.parse::<f64>().ok()?).round() as u32);
    Some(if let Some(cause) = CONSTANT.get(words) {
        cause.clone()
    } else if let Some((missed, rest)) = words.split_once(" missed in a row") {
        missed_pings(missed.parse().ok()?, rest)?
    } else if words.starts_with(SERVICES_SILENT) || words.ends_with(REPORTED_FAILURE) {
        dead_services(words)?
    } else if let Some(parent) = between(words, "behind ", ", which is dead") {
        Cause::Behind(parent.into())
    } else if words.contains(" do not answer: suspect ") {
        Cause::MassFailure(words.into())
    } else if let Some(failure) = words.strip_prefix("the host lives; ") {
        Cause::Failed(failed_probe(failure)?)
    } else if let Some(service) = between(words, "no beats of ", " arrive") {
        Cause::HostSilent(service.into())
    } else if let Some(hosts) = between(words, "reached from ", ", not from here") {
        Cause::ReachedFrom(names(hosts).collect())
    } else if let Some(ms) = between(words, "answers late, after ", " ms") {
        Cause::Late(ms.parse().ok()?)
    } else if let Some(load) = between(words, "its CPU load is ", " %") {
        Cause::CpuLoad(hundredths(load)?)
    } else if let Some(used) = between(words, "it uses ", " % of its memory") {
        Cause::MemoryUsed(hundredths(used)?)
    } else if let Some((some, all)) = monitors("reachable from ") {
        Cause::ReachableFrom(some, all)
    } else if let Some((some, all)) = monitors("too few monitors are heard") {
        Cause::TooFewHeard(some, all)
    } else {
        let (some, all) = monitors("too few monitors can tell")?;
        Cause::TooFewJudge(some, all)
    })
}

/// Reads the `rest` that follows `3 missed in a row`.
fn missed_pings(missed: u32, rest: &str) -> Option<Cause> {
    Some(if rest.is_empty() {
        Cause::Missed(missed)
    } else if rest.starts_with("; nobody answers") {
        Cause::NoNeighbour(missed)
    } else if rest.starts_with("; its replies come") {
        Cause::RepliesOverdue(missed)
    } else if let Some(service) = between(rest, ", but beats of ", " arrive") {
        Cause::PingsBlocked(missed, service.into())
    } else {
        Cause::Rejected(missed, icmp_error(rest)?, addresses(rest).next())
    })
}

fn dead_services(words: &str) -> Option<Cause> {
    let silent = between(words, SERVICES_SILENT, " arrive");
    let failed = words.strip_suffix(REPORTED_FAILURE);
    let failed = failed.and_then(|start| start.rsplit(" arrive; ").next());
    let lists = [(silent, false), (failed, true)].into_iter();
    let services = lists.flat_map(|(list, has_failed)| {
        let names = list.into_iter().flat_map(names);
        names.map(move |name| DeadService { name, has_failed })
    });
    Some(match &services.collect::<Vec<_>>()[..] {
        [] => return None,
        [only] if only.has_failed => Cause::FailureReported(only.name.clone()),
        [only] => Cause::ServiceSilent(only.name.clone()),
        several => Cause::ServicesDead(several.into()),
    })
}

fn failed_probe(words: &str) -> Option<FailedProbe> {
    let mut parts = words.splitn(2, "; the last redirect led to ");
    let words = parts.next()?;
    let detail = parts.next().map(|server| FailureDetail::RedirectedTo(server.into()));
    let failure = match words.strip_prefix("HTTP status ") {
        Some(status) => Failure::Status(status.parse().ok()?),
        None => {
            (0..100).map_while(Failure::from_number).find(|failure| failure.to_string() == words)?
        }
    };
    Some(FailedProbe { failure, detail })
}

fn path_end(words: &str) -> Option<PathEnd> {
    let mut routers = addresses(words);
    let hops = numbers::<usize>(words);
    let router = routers.next()?;
    let next = routers.next();
    Some(if words.starts_with("no router") {
        PathEnd::Start(router)
    } else if words.starts_with("the path ends after") {
        PathEnd::After { router, hop: *hops.first()?, before: hops.get(1).copied().zip(next) }
    } else if words.starts_with("the path ends at") {
        PathEnd::Rejected(router, icmp_error(words)?)
    } else if words.starts_with("the path has a loop") {
        PathEnd::Loop { router, hop: *hops.first()?, through: next? }
    } else {
        PathEnd::Host(router)
    })
}

/// Returns the text from after `start`, with which `words` must begin, up to `end`.
fn between<'a>(words: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(words.strip_prefix(start)?.split_once(end)?.0)
}

/// Splits `a, b and c`.
fn names(list: &str) -> impl Iterator<Item = Arc<str>> {
    let names = list.split(" and ").flat_map(|names| names.split(", "));
    names.map(Arc::from)
}

fn numbers<T: std::str::FromStr>(words: &str) -> Vec<T> {
    let words = words.split([' ', ',', ';']);
    words.filter_map(|word| word.parse().ok()).collect()
}

fn addresses(words: &str) -> impl Iterator<Item = IpAddr> {
    let words = words.split([' ', ',', ';']);
    words.filter_map(|word| word.parse().ok())
}

fn icmp_error(words: &str) -> Option<RejectionReason> {
    let mut errors = RejectionReason::ALL.into_iter();
    errors.find(|error| words.ends_with(error.words()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn unknown_words_are_shown_as_they_are_and_keep_their_kind() {
        for (words, kind) in [
            ("at midnight", CauseKind::Other),
            ("03 missed in a row", CauseKind::Missed),
            ("silent together with 7 others", CauseKind::MassFailure),
            ("the monitor cannot send pings", CauseKind::PingsUnsent),
            ("behind tor-1, which is dead; or so", CauseKind::Behind),
        ] {
            let facts = complete(CauseFacts::default(), words);
            assert_eq!((facts.kind, facts.to_string()), (kind, words.to_owned()));
        }
    }

    proptest! {
        #[test]
        fn no_words_are_lost(
            words in "(3 missed in a row|behind |the host lives; |; the path ends after |::1|, hop 2|.){0,6}",
        ) {
            prop_assert_eq!(complete(CauseFacts::default(), &words).words(), words);
        }
    }
}
