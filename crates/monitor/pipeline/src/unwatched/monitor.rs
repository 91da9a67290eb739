//! Finds the faults of the monitors themselves: one finding for each, whichever monitors have it.

use std::{
    collections::BTreeMap,
    time::{Duration, SystemTime},
};

use heartprobe_cluster::faults::{Fault, FaultSource, FaultSubject, Faults};
use heartprobe_fleet::Group;
use heartprobe_incidents::{Finding, IncidentKind, Severity};
use heartprobe_live::snapshot::Live;
use heartprobe_metrics::{ListId, MonitorMetrics, ReadResult, Unfit, place::place_of};
use heartprobe_os::supervisor;
use heartprobe_time::Moment;
use probe_common::siphash::identity;

use super::{began, tickets};

/// How long an emptied list is reported. It may have been emptied on purpose, and for good.
const EMPTIED_TIME: Duration = Duration::from_hours(1);

pub fn findings(live: &Live, metrics: &MonitorMetrics, now: Moment, time: u64) -> Vec<Finding> {
    let faults = live.extensions.board::<Faults>();
    let reload = metrics.config().error;
    let reload = reload.map(|error| {
        format!("the reload was rejected, so the old configuration is in use: {error}")
    });
    faults.set(FaultSource::Reload, reload);
    let lists = metrics.files.all();
    faults.set_each(FaultSource::Discovery, discovery(metrics, &lists));
    let mut empty = empty_groups(metrics, &lists);
    empty.extend(emptied_lists(metrics, &live.fleet.load().whole().groups, SystemTime::now()));
    faults.set_each(FaultSource::EmptyGroup, empty);
    faults.set(FaultSource::Overload, overload(metrics));
    let threads = supervisor::failures(now);
    faults.set(FaultSource::Thread, first_of(threads.iter().map(ToString::to_string)));

    let all = faults.all(now);
    let stops_pages =
        |fault: &Fault| fault.is_due && fault.cause == FaultSource::Notifications.cause();
    metrics.fitness.set_pages_failing(all.iter().any(stops_pages));
    let incidents = live.incidents.current();
    let open = incidents.open.iter().map(|incident| &incident.headline);
    let open = open
        .filter(|headline| headline.kind == IncidentKind::Unwatched)
        .filter_map(|headline| Some((headline.scope.finding()?, headline)));
    let by_id = tickets::by_incident(&all, &open.collect());
    let findings = by_id.into_iter().filter_map(|(id, mut faults)| {
        faults.sort_by_key(|fault| (!fault.is_due, &fault.text));
        let mut summary = first_of(faults.iter().map(|fault| fault.text.clone()))?;
        let mut reasons = None;
        // One disk that has lost a file must not hide another that saves nothing.
        if id == FaultSource::UnsavedState.cause() {
            let due = faults.iter().filter(|fault| fault.is_due);
            let texts: Vec<_> = due.map(|fault| &*fault.text).collect();
            if !texts.is_empty() {
                summary = texts.join("; ");
            }
            reasons = Some(texts.len() as u32);
        }
        let since = began(time, faults[0].allowance());
        let mut finding = Finding::unwatched(&id, Severity::Warning, summary, since);
        finding.is_explained = !faults[0].is_due;
        finding.reasons = reasons;
        finding.facts.subject = faults[0].subject.as_ref().map(|subject| subject.id.clone());
        Some(finding)
    });
    findings.collect()
}

/// Returns the first text, and how many others there are.
fn first_of(mut texts: impl Iterator<Item = String>) -> Option<String> {
    let first = texts.next()?;
    Some(match texts.count() {
        0 => first,
        more => format!("{first} (and {more} more)"),
    })
}

type Lists = BTreeMap<ListId, ReadResult>;

fn discovery(metrics: &MonitorMetrics, lists: &Lists) -> BTreeMap<FaultSubject, String> {
    let mut errors: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (id, read) in lists {
        let group = &id.0;
        let source = id.1.display().to_string();
        let skipped = metrics.files.skipped(id).1;
        for (condition, title, error) in [
            ("unreadable", "may lack targets", read.error.as_ref()),
            ("invalid", "has invalid entries", skipped.first()),
        ] {
            let Some(error) = error else { continue };
            let subject = FaultSubject {
                id: format!("{group}/{condition}"),
                title: format!("group {group} {title}"),
            };
            errors.entry(subject).or_default().push(without_content(error, &source));
        }
    }
    let errors = errors.into_iter();
    errors.filter_map(|(subject, errors)| Some((subject, first_of(errors.into_iter())?))).collect()
}

/// Describes the error of a list without quoting the list, which may hold secrets.
fn without_content(error: &str, source: &str) -> String {
    match place_of(error, source) {
        Some(place) => format!("{place}; the monitor's log has the error"),
        None if error.contains(source) => error.to_owned(),
        None => format!("{source}: {error}"),
    }
}

/// Leaves out the groups whose unreadable list already has an incident.
fn empty_groups(metrics: &MonitorMetrics, lists: &Lists) -> BTreeMap<FaultSubject, String> {
    let mut groups = metrics.files.empty_groups();
    for ((group, _), _) in lists.iter().filter(|(_, read)| read.error.is_some()) {
        groups.remove(group);
    }
    let faults = groups.into_iter().map(|(id, reason)| {
        let title = format!("group {id} has no targets");
        (FaultSubject { id, title }, reason)
    });
    faults.collect()
}

/// Each list is a subject of its own, because a new text in an open ticket notifies nobody.
/// Leaves out elastic groups, and the empty groups, which already have an incident.
fn emptied_lists(
    metrics: &MonitorMetrics,
    groups: &[Group],
    now: SystemTime,
) -> BTreeMap<FaultSubject, String> {
    // The clock may have been set back.
    let mut emptied = metrics.files.emptied(&(now - EMPTIED_TIME..now + EMPTIED_TIME));
    if emptied.is_empty() {
        return BTreeMap::new();
    }
    let empty = metrics.files.empty_groups();
    let fixed = groups
        .iter()
        .filter(|group| !group.gone && group.min_up.is_none() && !empty.contains_key(&*group.name));
    let faults = fixed.flat_map(|Group { name, .. }| {
        let lists = emptied.remove(&**name).unwrap_or_default();
        lists.into_iter().map(move |(_, list)| {
            // A ticket is recognised by its title, which must fit into the text of a fault.
            let subject = FaultSubject {
                id: format!("{name}/{:08x}", identity(&list) >> 32),
                title: format!("group {name} has lost all targets of `{list:.200}`"),
            };
            (subject, "they are no longer probed".to_owned())
        })
    });
    faults.collect()
}

fn overload(metrics: &MonitorMetrics) -> Option<String> {
    let what = if metrics.fitness.has(Unfit::ReceiveOverflow) {
        "a full buffer drops replies or heartbeats"
    } else if metrics.fitness.has(Unfit::BehindSchedule) {
        "pings are behind schedule"
    } else {
        return None;
    };
    Some(format!(
        "{what}, so outages are found late, and actions other than messages are suspended"
    ))
}

#[test]
fn each_emptied_list_is_named_for_an_hour_unless_its_group_is_elastic_or_empty() {
    let metrics = MonitorMetrics::default();
    let at = |minute| SystemTime::UNIX_EPOCH + Duration::from_mins(minute);
    let mut groups = ["web", "spot", "db"].map(Group::named);
    groups[1].min_up = Some(heartprobe_fleet::MinUp { hosts: 1, after: Duration::ZERO });
    metrics.files.set_empty_groups([("db".into(), String::new())].into());
    for Group { name, .. } in &groups {
        metrics.files.set_emptied(name, 0, vec![(at(100), "lon.json".into())]);
        metrics.files.set_emptied(name, 1, vec![(at(110), "fra.json".into())]);
    }
    let texts = |minute| {
        let subjects = emptied_lists(&metrics, &groups, at(minute)).into_keys();
        let by_id: BTreeMap<_, _> = subjects.map(|subject| (subject.id, subject.title)).collect();
        by_id.into_values().collect::<Vec<_>>()
    };
    assert_eq!(texts(159).len(), 2);
    assert_eq!(texts(161), ["group web has lost all targets of `fra.json`"]);
    assert_eq!(texts(171), [""; 0]);
}
