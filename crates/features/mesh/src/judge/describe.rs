//! Puts a broken path into numbers and words.

use foldhash::HashSet;
use heartprobe_fleet::Fleet;
use heartprobe_incident_types::{BrokenPath, IncidentKind, Measurement, MeshScope, text::number};
use heartprobe_mesh_agent::PERIOD;

use super::Case;
use crate::{
    cells::MeanDelay,
    evidence::Evidence,
    hosts::HostId,
    links::{Link, WINDOW},
    search::Culprit,
    suspect::Suspect,
};

/// The failing links of a finding.
type FailingLinks<'a> = [([HostId; 2], &'a Link)];

/// Returns the periods of the window with at least a third of the mean loss, the latest first: their ages and lost pings.
pub(super) fn lossy_periods(links: &FailingLinks<'_>) -> Vec<(usize, f32)> {
    let lost = |age: usize| links.iter().map(|(_, link)| f32::from(link.lost[age])).sum::<f32>();
    let mut periods: Vec<_> = (1..=WINDOW).map(|age| (age, lost(age))).collect();
    let mean = periods.iter().map(|(_, lost)| lost).sum::<f32>() / WINDOW as f32;
    periods.retain(|(_, lost)| 3.0 * lost >= mean && *lost > 0.0);
    periods
}

/// Returns the pings that a suspect would lose in the whole window at its steady rate. The first periods of a young fault have only
/// a part of that, and a young mesh has not measured all periods.
fn steady_loss(suspect: Suspect, links: &FailingLinks<'_>, evidence: &Evidence) -> f32 {
    let mut periods = lossy_periods(links);
    if periods.len() < WINDOW {
        periods.truncate(periods.len().saturating_sub(2).max(1));
    }
    // A host is taken to have had the same links all the time.
    let mut measured = [f32::from(matches!(suspect, Suspect::Host(_))); WINDOW];
    for (from, cell) in evidence.cells.iter() {
        if suspect.side(&evidence.zones, [from, cell.to]).is_some() {
            measured.iter_mut().zip(cell.history()).for_each(|(sum, links)| *sum += links);
        }
    }
    let lost: f32 = periods.iter().map(|(_, lost)| lost).sum();
    let steady: f32 = periods.iter().map(|(age, _)| measured[age - 1]).sum();
    lost * evidence.links.weight() * measured.iter().sum::<f32>() / steady.max(1.0)
}

/// How bad a path is.
#[derive(Debug)]
pub(super) struct Facts {
    /// The round in which it began.
    since: u32,
    /// The hosts at its named ends that have a failing link.
    affected: u32,
    /// The failing links and all links.
    links: [u32; 2],
    /// The fraction of round trips that fail.
    loss: f32,
    /// The only side whose pings fail, as behind a stateful firewall.
    side: Option<usize>,
    has_bad_ports: bool,
    /// The delay and the usual one, µs.
    delays: [f32; 2],
}

impl Facts {
    pub fn of(
        kind: IncidentKind,
        finding: &Culprit,
        links: &FailingLinks<'_>,
        since: u32,
        evidence: &Evidence,
    ) -> Self {
        let Evidence { zones, hosts, cells, .. } = evidence;
        let suspect = finding.suspect;
        let side = (0..2).find(|&side| {
            let other = 1 - side;
            let rate = finding.rates()[side];
            finding.trials[other] * rate >= 8.0 && finding.rates()[other] < rate / 8.0
        });
        let trials =
            side.map_or(finding.trials[0] + finding.trials[1], |side| finding.trials[side]);
        let mut loss = finding.total() / trials.max(finding.total());
        if kind == IncidentKind::Loss {
            loss = steady_loss(suspect, links, evidence) / trials;
        }
        let is_named = |host: &HostId| match suspect {
            Suspect::Host(suspect) => suspect == *host,
            Suspect::Uplink(zone) | Suspect::Zone(zone) => zones.contains(zone, hosts[*host].zone),
            Suspect::Pair(..) | Suspect::Fabric(_) => true,
        };
        let affected: HashSet<_> =
            links.iter().flat_map(|(ends, _)| *ends).filter(is_named).collect();
        let mut delays = [MeanDelay::default(); 2];
        let mut on_bad_ports = 0.0;
        for (ends, link) in links {
            let cell = cells.get(hosts[ends[0]].zone, hosts[ends[1]].zone);
            delays[0].add(link.delay as f32, 1.0);
            delays[1].add(cell.map_or(0.0, |cell| cell.usual), 1.0);
            on_bad_ports +=
                f32::from(link.has_bad_port) * link.lost_in(WINDOW) * evidence.links.weight();
        }
        let all = (finding.trials[0] + finding.trials[1]).max(finding.total());
        Self {
            since,
            affected: affected.len() as u32,
            links: [finding.total() as u32, all as u32],
            loss: loss.min(1.0),
            side,
            // At a high rate of random loss, some port loses three pings in a row by chance.
            has_bad_ports: kind == IncidentKind::Loss
                && on_bad_ports / finding.total() > 0.5 + 8.0 * loss.powi(3),
            delays: delays.map(|delay| delay.get().unwrap_or_default()),
        }
    }
}

/// Returns a case as the tracker of incidents gets it, if it has lasted long enough. `time` is now, in ms since the Unix epoch.
pub(super) fn path(
    case: &Case,
    evidence: &Evidence,
    fleet: &Fleet,
    time: u64,
) -> Option<BrokenPath> {
    let facts = case.facts.as_ref()?;
    let zones = &evidence.zones;
    let scope = case.suspect.scope(zones, fleet)?;
    let measurement = match case.kind {
        IncidentKind::Loss => Some(Measurement::Loss {
            permille: (facts.loss * 1e3).round() as u32,
            one_path_of: None,
            source_port: None,
        }),
        IncidentKind::Slow => Some(Measurement::Slow {
            micros: facts.delays[0] as u32,
            usual_micros: facts.delays[1] as u32,
        }),
        _ => None,
    };
    let mut cause = match measurement {
        Some(Measurement::Loss { permille: permille @ ..50, .. }) => {
            format!("loses {} % of pings", permille as f32 / 10.0)
        }
        Some(measurement) => measurement.to_string(),
        None => format!(
            "{} of {} pairs of hosts cannot reach each other",
            number(facts.links[0]),
            number(facts.links[1])
        ),
    };
    if facts.has_bad_ports {
        cause += " on only some ECMP paths";
    }
    let side = facts.side.or_else(|| case.one_way.broken_side(facts.loss));
    if let Some(side) = side.filter(|_| case.kind != IncidentKind::Slow) {
        let name = |zone| MeshScope::zone_text(&zones.name(zone));
        let direction = match (case.suspect, side) {
            (Suspect::Pair(from, to), 0) | (Suspect::Pair(to, from), _) => {
                format!("from {} to {}", name(from), name(to))
            }
            (Suspect::Uplink(zone), 0) => format!("out of {}", name(zone)),
            (Suspect::Uplink(zone), _) => format!("into {}", name(zone)),
            (_, 0) => "outbound".to_owned(),
            _ => "inbound".to_owned(),
        };
        cause = format!("{cause}, only {direction}");
    }
    let ago = evidence.settings.interval * (evidence.round - facts.since).min(1_000 * PERIOD);
    Some(BrokenPath {
        kind: case.kind,
        scope,
        cause,
        measurement,
        since: time.saturating_sub(ago.as_millis() as u64),
        affected: facts.affected,
    })
}
