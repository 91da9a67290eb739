//! Finds zones that are cut apart without a mesh: some monitors miss one zone, and other monitors
//! miss another.

use std::{collections::BTreeMap, sync::Arc};

use probe_common::index::TargetIndex;

use super::ledger::Ledger;
use crate::{
    BrokenPath, IncidentKind, IncidentScope, MeshScope, Pattern, ZoneLabels,
    search::{Question, search},
    text,
    tracker::{
        clocks::Clocks,
        values::{OpenIncident, Step},
    },
};

/// A known cut lasts while one in this many of its hosts is disputed. A monitor inside a zone sees
/// only the other zone fail.
const LASTING_FRACTION: u32 = 8;

/// A zone, most of which some monitors miss.
struct MissedZone {
    monitors: Arc<str>,
    zone: ZoneLabels,
    hosts: u32,
}

/// Returns the paths that are cut according to the votes of the monitors.
pub fn cuts(step: &Step<'_>, ledger: &Ledger, clocks: &Clocks) -> Vec<BrokenPath> {
    let fleet = step.view.fleet();
    let mut cuts = Vec::new();
    let mut disputed: Vec<_> = clocks.disputed.iter().copied().collect();
    if disputed.is_empty() {
        return cuts;
    }
    let known = ledger.open.iter().map(OpenIncident::headline);
    for headline in known.chain(&ledger.offers) {
        let (Pattern::Monitors, Some(scope)) = (headline.pattern, headline.scope.path()) else {
            continue;
        };
        let is_at_end = |host: &mut TargetIndex| {
            let target = fleet.target(*host);
            target.is_some_and(|target| scope.end_of(fleet, target).is_some())
        };
        if LASTING_FRACTION * disputed.extract_if(.., is_at_end).count() as u32 >= headline.total {
            cuts.push(cut(scope.clone(), headline.cause.clone(), headline.total, headline.since));
        }
    }
    if let [one, other, ..] = &missed_zones(step, &disputed)[..]
        && one.zone != other.zone
    {
        let describe = |missed: &MissedZone| {
            let zone = MeshScope::zone_text(&missed.zone);
            let hosts = text::hosts(missed.hosts);
            format!("{} cannot reach {zone} ({hosts})", missed.monitors)
        };
        let mut zones = [one.zone.clone(), other.zone.clone()];
        zones.sort();
        let cause = format!("{} and {}", describe(one), describe(other));
        cuts.push(cut(MeshScope::Zones(zones), cause, one.hosts + other.hosts, step.time));
    }
    cuts
}

const fn cut(scope: MeshScope, cause: String, affected: u32, since: u64) -> BrokenPath {
    BrokenPath { kind: IncidentKind::Partition, scope, cause, measurement: None, since, affected }
}

fn missed_zones(step: &Step<'_>, disputed: &[TargetIndex]) -> Vec<MissedZone> {
    let mut by_monitors: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for &host in disputed {
        if let Some(monitors) = step.view.missed_by(host) {
            by_monitors.entry(monitors).or_default().push(host);
        }
    }
    if by_monitors.len() < 2 {
        return Vec::new();
    }
    let domains = step.view.domains();
    let zone = |(monitors, bad): (Arc<str>, Vec<TargetIndex>)| {
        let question = Question {
            bad: &bad,
            explained: &[],
            topology: &step.settings.topology,
            is_plain: true,
            prefers_wider: true,
            most: 1,
        };
        let finding = search(&domains, &question).0.into_iter().next()?;
        let IncidentScope::Labels(zone) = finding.scope else {
            return None;
        };
        (2 * finding.hosts.len() as u32 > finding.size).then_some(MissedZone {
            monitors,
            zone,
            hosts: finding.size,
        })
    };
    by_monitors.into_iter().filter_map(zone).collect()
}
