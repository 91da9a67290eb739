use std::sync::Arc;

use heartprobe_fleet::TargetId;
use heartprobe_live::events::Subject;
use heartprobe_verdicts::cause::{Cause, DeadService};
use serde_json::json;

use super::*;
use crate::{
    copies::Excerpt,
    journal,
    ranks::Rank,
    record::{Record, decode, frame, unframe},
};

fn event(cause: &Cause) -> PastEvent {
    event_to(State::Unknown, cause)
}

fn event_to(state: State, cause: &Cause) -> PastEvent {
    let subject = Subject::Target(TargetId {
        group: "a".into(),
        target: "10.0.0.1".into(),
    });
    let change = [Some(State::Up), Some(state)];
    PastEvent::new(
        1_767_225_600_000_000,
        1_767_225_600_000,
        &subject,
        change,
        cause,
    )
}

/// Returns an event for each cause. The services have a name that could mislead.
pub fn events() -> Vec<PastEvent> {
    let plain = (0..32).map(|kind| Cause::from_bits(3 << 5 | kind, |_| "behind".into()));
    let several = [[false, false], [true, false], [true, true]].map(|failures| {
        let name: Arc<str> = "behind".into();
        let services = failures.map(|has_failed| DeadService {
            name: name.clone(),
            has_failed,
        });
        Cause::ServicesDead(services.into())
    });
    let window = |end, text: &str| Cause::MaintenanceBegins((end, text.to_owned()).into());
    let others = [
        Cause::Behind("tor-1".into()),
        Cause::ReachedFrom(["db-1", "db-2"].map(Arc::from).into()),
        Cause::WrongKey(Cause::RestartAnnounced.into()),
        Cause::Removed,
        Cause::Discovered,
        window(
            Some(60_000),
            "until 1970-01-01T00:01:00Z: db reported failure",
        ),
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

/// Returns the event as a release without facts has recorded it.
fn of_older_release(event: &PastEvent) -> Vec<u8> {
    let states = (event.from, event.to);
    let subject = (&event.group, &event.target, &event.service);
    let record = (1_u8, event.id, event.time, subject, states, &event.cause);
    postcard::to_allocvec(&record).unwrap()
}

#[test]
fn facts_follow_the_record_of_older_releases() {
    for event in events() {
        let (old, record) = (of_older_release(&event), Record::Event(event.clone()));
        let mut bytes = record.encode().unwrap();
        assert!(unframe(&mut bytes.clone()).unwrap().starts_with(&old));
        assert_eq!(decode(&mut bytes), (vec![record], 0));

        let facts = legacy::facts(&event.cause);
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
    for cause in [
        Cause::Missed(3),
        Cause::Behind(parent.into()),
        Cause::Answers,
    ] {
        let event = event(&cause);
        let old = frame(&of_older_release(&event)).unwrap().len();
        let new = Record::Event(event).encode().unwrap().len();
        assert!(5 * new <= 6 * old, "{cause}: {new} bytes, and {old} before");
    }
}

#[test]
fn copies_have_the_facts_unless_an_older_monitor_made_them() {
    let rank = Rank {
        heard: 1,
        monitors: 1,
        preference: 1,
    };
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
        assert_eq!(event.facts, legacy::facts(&event.cause));
    }
}

#[test]
fn json_has_the_facts_unless_an_older_monitor_answers() {
    // The text alone would pass for a failed service.
    let event = event(&Cause::MassFailure("db reported failure".into()));
    let mut json = json!(event);
    assert_eq!(json["facts"], json!({"kind": "mass_failure"}));
    assert_eq!(
        serde_json::from_value::<PastEvent>(json.clone()).unwrap(),
        event
    );

    json.as_object_mut().unwrap().remove("facts");
    json["cause"] = "behind tor-1, which is dead".into();
    let old: PastEvent = serde_json::from_value(json).unwrap();
    assert_eq!(
        json!(old.facts),
        json!({"kind": "behind", "names": ["tor-1"]})
    );
}
