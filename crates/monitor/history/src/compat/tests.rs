use std::{ops::Range, sync::Arc};

use heartprobe_fleet::TargetId;
use heartprobe_live::events::Subject;
use heartprobe_verdicts::{
    cause::{Cause, DeadService},
    check_failure::{CheckFailure, CheckFailureKind, FailedCheck},
    connection::Failure,
    rejection::RejectionReason,
    trace::PathEnd,
    verdict::State,
};
use serde_json::json;

use super::*;
use crate::{
    copies::Excerpt,
    facts, journal,
    ranks::Rank,
    record::{PastEvent, Record, decode, frame, unframe},
};

fn event(cause: &Cause) -> PastEvent {
    event_to(State::Unknown, cause)
}

fn event_to(state: State, cause: &Cause) -> PastEvent {
    let subject = Subject::Target(TargetId { group: "a".into(), target: "10.0.0.1".into() });
    let change = [Some(State::Up), Some(state)];
    PastEvent::new(1_767_225_600_000_000, 1_767_225_600_000, &subject, change, cause)
}

fn rejected() -> Cause {
    Cause::Rejected(3, RejectionReason::Host, "2001:db8::1".parse().ok())
}

fn traced() -> Cause {
    let end = PathEnd::After {
        router: [10, 0, 0, 1].into(),
        hop: 3,
        before: Some((5, [10, 0, 1, 1].into())),
    };
    Cause::Traced((Cause::Missed(3), end).into())
}

/// Returns an event for each cause. The services have a name that could mislead.
fn events() -> Vec<PastEvent> {
    let plain = (0..32).map(|kind| Cause::from_bits(3 << 5 | kind, |_| "behind".into()));
    let several = [[false, false], [true, false], [true, true]].map(|failures| {
        let services = ["behind", "db"].into_iter().zip(failures);
        let services =
            services.map(|(name, has_failed)| DeadService { name: name.into(), has_failed });
        Cause::ServicesDead(services.collect())
    });
    let window = |end, text: &str| Cause::MaintenanceBegins((end, text.to_owned()).into());
    let others = [
        Cause::Behind("tor-1".into()),
        Cause::ReachedFrom(["db-1", "db-2"].map(Arc::from).into()),
        Cause::WrongKey(Cause::RestartAnnounced.into()),
        rejected(),
        traced(),
        Cause::Removed,
        Cause::Discovered,
        window(Some(60_000), "until 1970-01-01T00:01:00Z: db reported failure"),
        window(None, "until each host is up: Z"),
        Cause::MaintenanceEnds("db reported failure".into()),
    ];
    let causes = plain.chain(several).chain(others);
    let checks = vec![FailedCheck {
        service: "db".into(),
        failure: CheckFailure::new(CheckFailureKind::ExitCode, 2, b"pg_isready", b"FATAL: db"),
    }];
    let checked = [
        (State::Zombie, Cause::ServiceSilent("db".into())),
        (State::Critical, Cause::RestartAnnounced),
    ];
    let checked = checked.map(|(state, cause)| event_to(state, &cause.with_checks(checks.clone())));
    causes.map(|cause| event(&cause)).chain(checked).collect()
}

fn of_words(event: &PastEvent) -> CauseFacts {
    complete(CauseFacts::default(), &event.cause)
}

/// Returns the event as a release without facts has recorded it.
fn of_older_release(event: &PastEvent) -> Vec<u8> {
    let states = (event.from, event.to);
    let subject = (&event.group, &event.target, &event.service);
    let record = (1_u8, event.id, event.time, subject, states, &event.cause);
    postcard::to_vec(&record).unwrap()
}

#[test]
fn facts_follow_the_record_of_older_releases() {
    for event in events() {
        let old = of_older_release(&event);
        let record = Record::Event(event.clone());
        let mut bytes = record.encode().unwrap();
        assert!(unframe(&mut bytes.clone()).unwrap().starts_with(&old));
        assert_eq!(decode(&mut bytes), (vec![record], 0));

        let facts = of_words(&event);
        let read = Record::Event(PastEvent { facts, ..event });
        assert_eq!(decode(&mut frame(&old).unwrap()), (vec![read], 0));
    }
}

#[test]
fn name_is_kept_although_the_text_lacks_it() {
    let record = Record::Event(PastEvent {
        cause: "other words".into(),
        ..event(&Cause::Behind("tor-1".into()))
    });
    assert_eq!(decode(&mut record.encode().unwrap()), (vec![record], 0));
}

#[test]
fn facts_add_at_most_a_fifth_to_the_events_of_a_dead_site() {
    let parent = "tor-r07.row-3.hall-2.fra.network.example.org";
    for cause in [Cause::Missed(3), Cause::Behind(parent.into()), Cause::Answers] {
        let event = event(&cause);
        let old = frame(&of_older_release(&event)).unwrap().len();
        let new = Record::Event(event).encode().unwrap().len();
        assert!(5 * new <= 6 * old, "{cause}: {new} bytes, and {old} before");
    }
}

#[test]
fn copies_have_the_facts_unless_an_older_monitor_made_them() {
    let rank = Rank { heard: 1, monitors: 1, preference: 1 };
    let excerpt = Excerpt {
        time: 1..2,
        rank,
        events: events(),
        spans: Vec::new(),
        incidents: vec!["{}".to_owned()],
    };
    let read = |mut bytes: Vec<u8>| journal::decode::<Excerpt>(&mut bytes).unwrap().events;
    let mut bytes = journal::encode(&excerpt).unwrap();
    assert_eq!(read(bytes.clone()), events());

    let old: (Range<u64>, Rank, Vec<PastEvent>, Vec<u8>, Vec<String>) =
        journal::decode(&mut bytes).unwrap();
    assert_eq!(old.4, excerpt.incidents);
    for event in read(journal::encode(&old).unwrap()) {
        assert_eq!(event.facts, of_words(&event));
    }
}

#[test]
fn json_has_the_facts_unless_an_older_monitor_answers() {
    // The text alone would pass for a failed service.
    let event = event(&Cause::MassFailure("db reported failure".into()));
    let mut json = json!(event);
    assert_eq!(
        json["facts"],
        json!({"kind": "mass_failure", "description": "db reported failure"})
    );
    assert_eq!(serde_json::from_value::<PastEvent>(json.clone()).unwrap(), event);

    json.as_object_mut().unwrap().remove("facts");
    json["cause"] = "behind tor-1, which is dead".into();
    let old: PastEvent = serde_json::from_value(json).unwrap();
    assert_eq!(json!(old.facts), json!({"kind": "behind", "names": ["tor-1"]}));
}

/// Returns the facts as 0.9.0 has stored them: without details, and without an empty list of checks.
fn facts_of_0_9_0(event: &PastEvent) -> Vec<u8> {
    let known = CauseFacts {
        kind: event.facts.kind,
        number: event.facts.number,
        total: event.facts.total,
        names: event.facts.names.clone(),
        wrong_key: event.facts.wrong_key,
        checks: event.facts.checks.clone(),
        ..CauseFacts::default()
    };
    let mut bytes = facts::write(&known, &event.cause, Vec::new()).unwrap();
    bytes.truncate(bytes.len() - 1 - usize::from(known.checks.is_empty()));
    bytes
}

#[test]
fn facts_of_0_9_0_are_completed_and_still_come_first() {
    let behind = event(&Cause::Behind("tor-1".into()));
    assert_eq!(facts_of_0_9_0(&behind), [30, 0, 0, 1, 0, 7, 12, 0]);
    for event in events() {
        let old = facts_of_0_9_0(&event);
        assert_eq!(facts::read(&old, &event.cause), event.facts);
        let new = facts::write(&event.facts, &event.cause, Vec::new()).unwrap();
        assert!(new.starts_with(&old), "{}", event.cause);
    }
}

#[test]
fn details_add_at_most_a_tenth_to_the_history_of_a_dead_site() {
    let suspect = "1,000 of 1,000 targets with site=fra do not answer: suspect that site";
    for death in [
        Cause::Missed(3),
        Cause::Behind("tor-r07".into()),
        Cause::MassFailure(suspect.into()),
        Cause::Failed(Failure::Refused.into()),
        rejected(),
        traced(),
    ] {
        let mut old = 0;
        let mut new = 0;
        for cause in [&Cause::Missed(1), &death, &Cause::Answers] {
            let event = event(cause);
            let record = [of_older_release(&event), facts_of_0_9_0(&event)].concat();
            old += frame(&record).unwrap().len();
            new += Record::Event(event).encode().unwrap().len();
        }
        println!("{:?}: {old} bytes a host before, {new} now", death.kind());
        assert!(10 * new <= 11 * old, "{death}: {new} bytes, and {old} before");
    }
}

#[test]
fn words_alone_give_all_that_reports_need() {
    // The words round these figures to a tenth of a percent.
    let rounded = [CauseKind::CpuLoad, CauseKind::MemoryUsed];
    let mut events = events();
    events.retain(|event| !rounded.contains(&event.facts.kind));
    for event in events {
        let mut facts = [of_words(&event), event.facts];
        for facts in &mut facts {
            facts.names.sort();
            facts.checks.clear();
        }
        assert_eq!(facts[0], facts[1]);
    }
}

#[test]
fn values_of_a_later_release_are_shown_in_their_words() {
    let words = "the host lives; it speaks HTTP/9";
    for (facts, kind) in [
        (json!({"kind": "probe_failed", "failure": "http_9"}), CauseKind::Failed),
        (json!({"kind": "new", "path": {"outcome": "new"}}), CauseKind::Other),
    ] {
        let mut json = json!(event(&Cause::PortClosed));
        json["cause"] = words.into();
        json["facts"] = facts;
        let event: PastEvent = serde_json::from_value(json).unwrap();
        assert_eq!((event.facts.kind, &*event.explanation()), (kind, words));
    }
    assert_eq!(facts::read(&[60, 0, 0, 0, 0, 0, 0], words).to_string(), words);
}
