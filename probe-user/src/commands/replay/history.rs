//! Turns the events of a running monitor into outages.

use std::collections::{BTreeMap, HashMap};

use heartprobe_fleet::Fleet;
use heartprobe_history::PastEvent;
use heartprobe_incidents::{IncidentKind, replay::Outage};
use heartprobe_os::stdout;
use heartprobe_verdicts::{availability::BOOT_TIME, cause::Cause, verdict::State};
use heartprobe_web::api::events::EventPage;

use super::{ALWAYS, Outages};
use crate::commands::api::{ApiClient, query};

pub(super) async fn read(
    client: &ApiClient,
    since: &str,
    fleet: &Fleet,
) -> anyhow::Result<Outages> {
    let (mut events, mut after) = (Vec::new(), None);
    loop {
        let filters = [
            ("since", Some(since.to_owned())),
            ("limit", Some("1000".to_owned())),
            ("after", after),
        ];
        let page: EventPage = client.get(&format!("events?{}", query(filters))).await?;
        events.extend(page.events);
        after = page.next;
        if after.is_none() {
            if let Some(missing) = page.missing {
                stdout::line(format_args!("warning: {missing}"))?;
            }
            events.reverse();
            return Ok(outages(&events, fleet));
        }
    }
}

/// Returns the symptom with which an event begins an outage. Events have their cause only as text.
fn symptom(event: &PastEvent) -> Option<IncidentKind> {
    let has_cause = |cause: Cause| {
        let text = cause.to_string();
        event.cause.contains(
            text.split('\0')
                .max_by_key(|part| part.len())
                .unwrap_or_default(),
        )
    };
    match (event.to?, &event.service) {
        (State::Dead, Some(_)) => Some(IncidentKind::Service),
        (State::Dead, None) => Some(IncidentKind::Down),
        (State::Unknown, None) if has_cause(Cause::Behind("\0".into())) => Some(IncidentKind::Down),
        // A dead service has an event of its own.
        (State::Zombie, None) => {
            let causes = [
                Cause::ServiceSilent("\0".into()),
                Cause::FailureReported("\0".into()),
            ];
            (!causes.into_iter().any(has_cause)).then_some(IncidentKind::Zombie)
        }
        _ => None,
    }
}

/// Returns the outages that began within these events, which are in the order of time.
fn outages(events: &[PastEvent], fleet: &Fleet) -> Outages {
    let (mut outages, mut open, mut unanswered) =
        (Outages::default(), BTreeMap::new(), HashMap::new());
    for event in events.iter().filter(|event| !event.is_maintenance()) {
        let (subject, kind) = (event.subject(), symptom(event));
        let Some(host) = fleet.find(subject.target()) else {
            outages
                .unknown
                .extend(kind.map(|_| format!("{}/{}", event.group, event.target)));
            continue;
        };
        let key = (host, &event.service);
        let has_ended =
            event.to.is_none_or(State::is_up) || event.to == Some(State::Zombie) && kind.is_none();
        if has_ended {
            if unanswered
                .remove(&key)
                .is_some_and(|added| event.time < added + BOOT_TIME)
            {
                open.remove(&key);
            }
        } else if event.from == Some(State::Pending) && event.service.is_none() {
            unanswered.entry(key).or_insert(event.time);
        }
        let is_over = |outage: &Outage| has_ended || kind.is_some_and(|kind| kind != outage.kind);
        if open.get(&key).is_some_and(is_over) {
            outages.known.extend(open.remove(&key).map(|outage| Outage {
                end: Some(event.time),
                ..outage
            }));
        }
        if let Some(kind) = kind.filter(|_| event.from != event.to) {
            open.entry(key).or_insert_with(|| Outage {
                host,
                kind,
                service: event.service.as_deref().map(Into::into),
                start: if unanswered.contains_key(&key) {
                    ALWAYS
                } else {
                    event.time
                },
                end: None,
                is_judged: true,
            });
        }
    }
    outages.known.extend(open.into_values());
    outages
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::{Name, Target};

    use super::*;

    #[test]
    fn outage_lasts_from_its_verdict_to_the_next_answer() {
        let target = Target {
            name: Name::Given("a".into()),
            ..Target::default()
        };
        let mut before = State::Pending;
        let changes = [
            (State::Critical, Cause::Missed(2)),
            (State::Dead, Cause::Missed(3)),
            (State::Up, Cause::Answers),
            (State::Unknown, Cause::PingsUnsent),
            (State::Unknown, Cause::PingsUnsent),
            (State::Up, Cause::Answers),
            (State::Unknown, Cause::Behind("tor".into())),
            (State::Dead, Cause::Missed(3)),
            (State::Zombie, Cause::PortClosed),
            (State::Up, Cause::Answers),
            (State::Zombie, Cause::ServiceSilent("db".into())),
        ];
        let events = (1..).zip(changes).map(|(time, (state, cause))| PastEvent {
            id: time,
            time: time * BOOT_TIME,
            group: "web".into(),
            target: "a".into(),
            service: None,
            from: Some(std::mem::replace(&mut before, state)),
            to: Some(state),
            cause: cause.to_string().into(),
        });
        let found = outages(
            &events.collect::<Vec<_>>(),
            &Fleet::of_group("web", vec![Some(target)]),
        );
        assert_eq!(
            found
                .known
                .iter()
                .map(|own| (
                    own.kind,
                    own.start / BOOT_TIME,
                    own.end.map(|end| end / BOOT_TIME)
                ))
                .collect::<Vec<_>>(),
            [
                (IncidentKind::Down, ALWAYS, Some(3)),
                (IncidentKind::Down, 7, Some(9)),
                (IncidentKind::Zombie, 9, Some(10))
            ]
        );
    }
}
