//! Which hosts were in maintenance during a replay. Times are in ms since the Unix epoch.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_fleet::{Fleet, TargetSearch};
use heartprobe_history::{PastEvent, cuts};
use heartprobe_incidents::{
    IncidentKind,
    replay::{Outage, Replay},
};
use heartprobe_live::{
    maintenance::{Hosts, MaintenanceWindows},
    parent_windows::GRACE,
};
use heartprobe_time::{time_set::TimeSet, unix_millis};
use heartprobe_verdicts::cause::CauseKind;
use probe_common::index::TargetIndex;

use super::{Outages, compat};

/// The event of a window's end follows its planned end by less than this.
const END_DELAY: u64 = 5_000;

#[derive(Debug)]
pub(super) struct Window {
    hosts: Arc<[TargetIndex]>,
    time: Range<u64>,
    /// Whether it covers only the hosts that were down at its beginning, each until it is up.
    is_until_up: bool,
}

/// Returns the id in the description of a window that `maintenance add --incident` has made.
pub(super) fn incident_id(hosts: &str) -> Option<&str> {
    hosts.strip_prefix("incident ")
}

/// Returns the occurrences of the configuration's windows in the period of the outages.
pub(super) fn configured(
    windows: &MaintenanceWindows,
    outages: &Outages,
    fleet: &Fleet,
) -> Vec<Window> {
    let period = outages.period();
    let mut search = TargetSearch::new(fleet);
    let mut found = Vec::new();
    // The deadline of the last outage may fall into a later window.
    let waits = fleet.classes.iter().map(|class| class.incident_after + class.incident_backoff);
    let longest_wait = waits.max().unwrap_or_default().as_millis() as u64;
    for window in windows.iter() {
        let hosts: Arc<[_]> = window.targets(&mut search).iter().map(TargetIndex).collect();
        let first = window.occurrence(UNIX_EPOCH + Duration::from_millis(period.start));
        let times: TimeSet = std::iter::successors(first, |last| window.occurrence(last.until))
            .map(|one| unix_millis(one.since)..unix_millis(one.until))
            .take_while(|time| time.start <= period.end.saturating_add(longest_wait))
            .collect();
        found.extend(times.within(0..u64::MAX).map(|time| Window {
            hosts: hosts.clone(),
            time,
            is_until_up: false,
        }));
    }
    found
}

/// Adds the windows that began within these events. `incidents` has the hosts of incidents by id.
pub(super) fn add_recorded(
    events: &[PastEvent],
    incidents: &HashMap<&str, Arc<[TargetIndex]>>,
    fleet: &Fleet,
    outages: &mut Outages,
) {
    // For each description of hosts: the time of each window, and whether it lasts until up.
    let mut recorded = BTreeMap::<&str, Vec<(Range<u64>, bool)>>::new();
    let mut open = HashMap::<&str, Vec<usize>>::new();
    for event in events.iter().filter(|event| event.is_maintenance()) {
        let windows = recorded.entry(&event.target).or_default();
        let open = open.entry(&event.target).or_default();
        // A window can end without an event, while the monitor is stopped.
        open.retain(|&at| windows[at].0.end.saturating_add(END_DELAY) > event.time);
        if let Some(until) = event.maintenance_until() {
            open.push(windows.len());
            windows.push((event.time..until, until == u64::MAX));
        } else if event.facts.kind == CauseKind::MaintenanceEnds
            && let Some(first) = (0..open.len()).max_by_key(|&at| {
                // The event does not name its window. Unless one has expired, ending the longest hides no page.
                let end = windows[open[at]].0.end;
                (end <= event.time, end)
            })
        {
            windows[open.swap_remove(first)].0.end = event.time;
        }
    }
    let start = outages.period().start;
    let mut search = TargetSearch::new(fleet);
    for (text, mut windows) in recorded {
        windows.retain(|(time, _)| time.end > start);
        let hosts = match incident_id(text) {
            _ if windows.is_empty() => continue,
            Some(id) => incidents.get(id).cloned(),
            None => recorded_hosts(text, fleet, &mut search),
        };
        let Some(hosts) = hosts else {
            outages.warnings.push(format!(
                "the maintenance of {text} is left out, because its hosts are not known"
            ));
            continue;
        };
        let windows = windows.into_iter().map(|(time, is_until_up)| Window {
            hosts: hosts.clone(),
            time,
            is_until_up,
        });
        outages.maintenance.extend(windows);
    }
}

/// Returns the hosts that the event of a window describes.
fn recorded_hosts(
    text: &str,
    fleet: &Fleet,
    search: &mut TargetSearch<'_>,
) -> Option<Arc<[TargetIndex]>> {
    if let Some(labels) = compat::unquoted_labels(text) {
        let hosts = search.with_labels(&labels);
        if !hosts.is_empty() {
            return Some(hosts.iter().map(TargetIndex).collect());
        }
    }
    let plan = Hosts::parse(text, fleet).and_then(|hosts| hosts.plan(None)).ok()?;
    Some(search.find(&plan.selector).iter().map(TargetIndex).collect())
}

/// Tells the virtual monitor when each host was in maintenance.
pub(super) fn apply(outages: &Outages, fleet: &Fleet, replay: &mut Replay) {
    if outages.maintenance.is_empty() {
        return;
    }
    let time = |outage: &Outage| (outage.host, outage.start..outage.end.unwrap_or(u64::MAX));
    let unwell = by_host(outages.known.iter().map(time));
    // The verdicts on a parent and on its hosts lie apart by up to the time to detect a death.
    let detections = fleet.classes.iter().map(|class| class.time_to_miss(class.policy.dead_after));
    let slack = detections.max().unwrap_or_default().as_millis() as u64;
    let deaths = outages.known.iter().filter(|outage| outage.kind == IncidentKind::Down);
    let dead = by_host(deaths.map(time).map(|(host, time)| {
        (host, time.start.saturating_sub(slack)..time.end.saturating_add(slack))
    }));
    let mut planned = Vec::new();
    for Window { hosts, time, is_until_up } in &outages.maintenance {
        if !is_until_up {
            replay.add_maintenance(hosts.clone(), time.clone());
        }
        for &host in hosts.iter() {
            if *is_until_up {
                let first =
                    unwell.get(&host).and_then(|outages| outages.within(time.clone()).next());
                if let Some(outage) = first.filter(|outage| outage.start <= time.start + slack) {
                    replay.add_maintenance([host].into(), outage);
                }
            } else if let Some(dead) = dead.get(&host) {
                let grace = (GRACE.as_millis() as u64).saturating_sub(slack);
                let with_grace = |outage: Range<u64>| {
                    outage.start..outage.end.saturating_add(grace).min(time.end)
                };
                planned.extend(dead.within(time.clone()).map(|outage| (host, with_grace(outage))));
            }
        }
    }
    let behind = cuts::hosts_behind(fleet, planned.iter().map(|entry| entry.0));
    let never = TimeSet::default();
    let planned = by_host(planned.into_iter().flat_map(|(parent, time)| {
        let outages = behind[&parent].iter().map(|host| dead.get(host).unwrap_or(&never));
        let cuts = cuts::mostly_down(outages, time);
        cuts.into_iter().map(move |time| (parent, time))
    }));
    for (&host, dead) in &dead {
        for time in dead.within(0..u64::MAX) {
            for part in cut_off(host, time, &planned, fleet) {
                replay.add_maintenance([host].into(), part);
            }
        }
    }
}

fn by_host(
    times: impl Iterator<Item = (TargetIndex, Range<u64>)>,
) -> BTreeMap<TargetIndex, TimeSet> {
    let mut lists = BTreeMap::<_, Vec<_>>::new();
    times.for_each(|(host, time)| lists.entry(host).or_default().push(time));
    lists.into_iter().map(|(host, list)| (host, TimeSet::from_iter(list))).collect()
}

/// Returns the parts of `time` in which each parent of a host had a `planned` outage, or was cut
/// off by one.
fn cut_off(
    host: TargetIndex,
    time: Range<u64>,
    planned: &BTreeMap<TargetIndex, TimeSet>,
    fleet: &Fleet,
) -> Vec<Range<u64>> {
    let parents = fleet.target(host).map_or(&[][..], |target| fleet.parents(target.class));
    let mut parts = Vec::from_iter((!parents.is_empty()).then_some(time));
    for parent in parents {
        let Some(parent) = *parent else {
            return Vec::new();
        };
        let of_parent = |part: Range<u64>| {
            let planned_parts = planned.get(&parent).map(|outages| outages.within(part.clone()));
            planned_parts.into_iter().flatten().chain(cut_off(parent, part, planned, fleet))
        };
        parts = parts.into_iter().flat_map(of_parent).collect();
    }
    parts
}

#[test]
fn recorded_window_keeps_its_hosts_with_and_without_quotes() {
    let config = r#"groups: [{name: web, probe: icmp, targets: [
        {address: 192.0.2.1, labels: {q: x}}, {address: 192.0.2.2, labels: {q: "'x'"}},
        {address: 192.0.2.3, labels: {q: "a b=c"}}, {address: 192.0.2.4, labels: {q: "x, q=y"}}]}]"#;
    let mut config = heartprobe_config::testing::read(config, &[]).unwrap();
    let fleet = config.take_fleet(|_| None).succeed(&Fleet::default(), &[]);
    let mut search = TargetSearch::new(&fleet);
    for (text, host) in
        [("q=x", 0), ("q='x'", 1), (r#"q="'x'""#, 1), ("q=a b=c", 2), ("q=x, q=y", 3)]
    {
        let hosts = recorded_hosts(text, &fleet, &mut search).unwrap();
        assert_eq!(*hosts, [TargetIndex(host)], "{text}");
    }
}
