//! Reads the causes of events that releases up to 0.8.0 have recorded or sent, only as text.
//!
//! Those releases read the same words from this one's events, so the words must not change.

use heartprobe_verdicts::cause::{CauseFacts, CauseKind};

/// The causes that are known by how they begin.
const BEGINNINGS: [(&str, CauseKind); 9] = [
    ("maintenance has ended", CauseKind::MaintenanceEnds),
    ("silent together", CauseKind::MassFailure),
    ("the host lives, but no beats of ", CauseKind::ServiceSilent),
    ("the monitor cannot send pings", CauseKind::PingsUnsent),
    (
        "the monitor cannot receive its beats",
        CauseKind::BeatsUnheard,
    ),
    ("its name does not resolve", CauseKind::NameUnresolved),
    ("too few monitors can tell", CauseKind::TooFewJudge),
    ("a restart was announced", CauseKind::RestartAnnounced),
    ("added by discovery", CauseKind::Discovered),
];

/// Returns those facts of a cause on which reports and replays depend.
pub fn facts(text: &str) -> CauseFacts {
    if let Some(until) = text.strip_prefix("maintenance begins, until ") {
        return maintenance(until).unwrap_or_default();
    }
    let beginning = BEGINNINGS.iter().find(|(words, _)| text.starts_with(words));
    if let Some(&(_, kind)) = beginning {
        kind.into()
    } else if text.ends_with(" reported failure") {
        CauseKind::FailureReported.into()
    } else if let Some(rest) = text.strip_prefix("behind ") {
        let (parent, _) = rest.split_once(", which is dead").unwrap_or_default();
        CauseFacts::named(CauseKind::Behind, parent)
    } else if text.contains(" do not answer: suspect ") {
        CauseKind::MassFailure.into()
    } else {
        CauseFacts::default()
    }
}

fn maintenance(until: &str) -> Option<CauseFacts> {
    let mut facts = CauseFacts::from(CauseKind::MaintenanceBegins);
    if !until.starts_with("each host is up") {
        let end = humantime::parse_rfc3339(&until[..=until.find('Z')?]).ok()?;
        facts.number = Some(end.duration_since(std::time::UNIX_EPOCH).ok()?.as_millis() as u64);
    }
    Some(facts)
}

#[test]
fn older_releases_read_the_same_from_the_words() {
    use heartprobe_verdicts::verdict::State;

    use crate::{PastEvent, facts::tests::events};

    let meaning = |event: &PastEvent| {
        let kind = event.facts.kind;
        let lapses = [State::Unknown, State::Critical].map(|state| {
            let to = Some(state);
            PastEvent {
                to,
                ..event.clone()
            }
            .lapse()
        });
        let is_read = [CauseKind::Discovered, CauseKind::MaintenanceEnds].contains(&kind);
        (
            (
                kind.is_cut_off(),
                kind.is_of_services(),
                is_read.then_some(kind),
            ),
            (
                event.facts.dead_parent().map(str::to_owned),
                event.maintenance_until(),
                lapses,
            ),
        )
    };
    for event in events() {
        let old = PastEvent {
            facts: facts(&event.cause),
            ..event.clone()
        };
        assert_eq!(meaning(&old), meaning(&event), "{}", event.cause);
    }
    assert_eq!(facts("3 missed in a row"), CauseFacts::default());
}
