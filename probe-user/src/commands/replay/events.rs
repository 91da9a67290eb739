//! Turns a monitor's events into outages.

use std::collections::BTreeMap;

use heartprobe_fleet::Fleet;
use heartprobe_history::PastEvent;
use heartprobe_incidents::{IncidentKind, replay::Outage};
use heartprobe_verdicts::{availability::BOOT_TIME, cause::CauseKind, verdict::State};

use super::{ALWAYS, Outages};

/// How much longer than its missed pings the first verdict on a new host may take, ms.
const SLACK: u64 = 2_000;

/// What the events so far say of a host or a service.
#[derive(Default)]
struct Course {
    outage: Option<Outage>,
    /// When the host was added, as long as it has not answered. After a restart of the monitor
    /// hosts are `pending` too, so that state alone does not make a host new.
    added: Option<u64>,
    /// Whether the host has had a verdict, other than before its removal in good health.
    is_known: bool,
    /// Whether discovery added the host, which then has time to boot.
    is_discovered: bool,
}

/// Returns the symptom with which an event begins an outage.
fn symptom(event: &PastEvent) -> Option<IncidentKind> {
    match (event.to?, &event.service) {
        (State::Unknown, None) => event.facts.kind.is_cut_off().then_some(IncidentKind::Down),
        // A trace only adds to the cause.
        _ if event.from == event.to => None,
        (State::Dead, Some(_)) => Some(IncidentKind::Service),
        (State::Dead, None) => Some(IncidentKind::Down),
        (State::Zombie, None) => (!ends_outage(event)).then_some(IncidentKind::Zombie),
        _ => None,
    }
}

fn ends_outage(event: &PastEvent) -> bool {
    match event.to {
        // A dead service has an event of its own.
        Some(State::Zombie) => event.facts.kind.is_of_services(),
        state => state.is_none_or(State::is_up),
    }
}

/// Adds the outages that began within these events, which are in the order of time. The history
/// `begins` at a time in ms since the Unix epoch, if that is known.
pub(super) fn add_outages(
    events: &[PastEvent],
    begins: Option<u64>,
    fleet: &Fleet,
    outages: &mut Outages,
) {
    let mut courses = BTreeMap::<_, Course>::new();
    outages.are_added_later = !events.is_empty();
    for event in events.iter().filter(|event| !event.is_maintenance()) {
        let host = fleet.find(event.subject().target());
        let kind = symptom(event);
        let Some((host, target)) = host.and_then(|host| Some((host, fleet.target(host)?))) else {
            outages.unknown.extend(kind.map(|_| format!("{}/{}", event.group, event.target)));
            continue;
        };
        let course = courses.entry((host, &event.service)).or_default();
        let is_new = !course.is_known && event.service.is_none();
        match (event.from, event.to) {
            (None, Some(State::Pending)) => {
                course.added = is_new.then_some(event.time).or(course.added);
                course.is_discovered = event.facts.kind == CauseKind::Discovered;
                continue;
            }
            (Some(State::Pending), _) if is_new => {
                let class = fleet.class_of(target);
                let judged = class.time_to_miss(class.policy.dead_after).as_millis() as u64;
                // The first answer has no event, so an early addition may precede a restart.
                let is_recent = |&added: &u64| event.time < added + judged + SLACK;
                course.added = if begins.as_ref().is_some_and(is_recent) {
                    Some(ALWAYS)
                } else {
                    course.added.filter(is_recent)
                };
            }
            (Some(state), _) if state.is_up() => course.added = None,
            _ => {}
        }
        course.is_known = event.to.is_some() || course.outage.is_some();
        let has_ended = ends_outage(event);
        let is_booting = course.is_discovered
            && course.added.is_some_and(|added| event.time < added + BOOT_TIME);
        let is_over =
            |outage: &mut Outage| has_ended || kind.is_some_and(|kind| kind != outage.kind);
        if let Some(outage) = course.outage.take_if(is_over).filter(|_| !is_booting) {
            outages.known.push(Outage { end: Some(event.time), ..outage });
        }
        if has_ended {
            course.added = None;
        }
        if let Some(kind) = kind {
            outages.are_added_later &= course.added != Some(ALWAYS);
            outages.first_event.get_or_insert(event.time);
            course.outage.get_or_insert_with(|| Outage {
                host,
                kind,
                service: event.service.as_deref().map(Into::into),
                start: course.added.map_or(event.time, |_| ALWAYS),
                end: None,
                is_judged: true,
            });
        }
    }
    outages.known.extend(courses.into_values().filter_map(|course| course.outage));
}
