//! Decides which paths are cut, lossy or slow, and when that has lasted long enough for an incident.
//!
//! If the monitor's own pings show the same loss or delay as the mesh, only one incident opens.
//!
//! A fault must still show when its two worst hosts are left out, so one broken agent opens no
//! incident.

mod describe;

use std::time::Duration;

use heartprobe_fleet::Fleet;
use heartprobe_incident_types::{Headline, IncidentKind, Measurement, MeshFindings, MeshScope};
use heartprobe_mesh_agent::{PERIOD, wire::Arrival};

use crate::{
    cells,
    cells::MeanDelay,
    direction::OneWay,
    evidence::{ADOPTION, Evidence},
    hosts::{HostId, Liveness, Participation, ZoneId},
    links::{Link, WINDOW},
    search::{Culprit, Failure, Search, Thresholds},
    suspect::Suspect,
};

/// For cuts and slowness, each link is one trial.
const CUT: Thresholds = Thresholds {
    counts_pings: false,
    rate: 0.7,
    contending_rate: 0.7,
    failures: 4.0,
    noise: 0.000_5,
};
const SLOW: Thresholds = Thresholds { rate: 0.5, contending_rate: 0.5, ..CUT };

/// A lossy path has lost at least so many pings,
const MIN_LOST: f32 = 12.0;

/// spread over so many periods of the window. A short interruption touches up to three.
const LOSSY_PERIODS: usize = 4;

/// The direction is looked for on so many paths, because each costs time for every report.
const MAX_DIRECTED: usize = 8;

/// Pairs of zones are pinned if one has at most so many leaves. Larger ones are covered in every turn.
const PINNED_LEAVES: usize = 4;

/// After a start, so many rounds pass until a lossy path would have been found again.
const WARM_UP: u32 = (WINDOW as u32 + 4) * PERIOD;

/// A path that has an incident on this monitor or another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedPath {
    /// The kind of the incident.
    pub kind: IncidentKind,
    /// Its scope.
    pub scope: MeshScope,
    /// The usual delay that a `slow` incident names, µs. A restarted monitor would learn the slow one.
    pub usual_micros: Option<u32>,
    /// For how long it has been open.
    pub age: Duration,
}

impl WatchedPath {
    /// Returns the path of an open incident of the mesh. `time` is now, in ms since the Unix epoch.
    pub fn of(headline: &Headline, measurement: Option<Measurement>, time: u64) -> Option<Self> {
        Some(Self {
            kind: headline.kind,
            scope: headline.scope.path().filter(|_| headline.ended.is_none())?.clone(),
            usual_micros: match measurement {
                Some(Measurement::Slow { usual_micros, .. }) => Some(usual_micros),
                _ => None,
            },
            age: Duration::from_millis(time.saturating_sub(headline.opened)),
        })
    }
}

/// What the last search of its kind has found.
#[derive(Debug)]
struct Case {
    kind: IncidentKind,
    /// The suspect, in its [canonical](Suspect::canonical) form.
    suspect: Suspect,
    /// When it was first found.
    found: u32,
    one_way: OneWay,
    /// `None` until it has lasted long enough.
    facts: Option<describe::Facts>,
}

#[derive(Debug, Default)]
pub(crate) struct Judge {
    cases: Vec<Case>,
    /// With their suspects, if these are in the mesh.
    watched: Vec<(WatchedPath, Option<Suspect>)>,
    /// The watched paths that were measured well enough in the last period to detect a fault.
    measured: Vec<(IncidentKind, MeshScope)>,
    /// The cuts that have just ended, and the round until which their lost pings are still reported.
    healed: Vec<(Suspect, u32)>,
    /// The end of the first period, and the last round without any report.
    started: Option<u32>,
    last_blind: u32,
}

impl Judge {
    /// Follows a new tree of zones.
    pub fn renumber(&mut self, numbers: &[Option<ZoneId>], evidence: &Evidence, fleet: &Fleet) {
        self.healed.clear();
        self.cases.retain_mut(|case| {
            let suspect = case.suspect.renumbered(numbers, &evidence.hosts);
            suspect.map(|suspect| case.suspect = suspect).is_some()
        });
        for (path, suspect) in &mut self.watched {
            *suspect = Suspect::of_scope(&path.scope, &evidence.zones, &evidence.hosts, fleet);
        }
    }

    pub fn watch(&mut self, paths: &[WatchedPath], evidence: &Evidence, fleet: &Fleet) {
        let before = std::mem::take(&mut self.watched);
        for path in paths {
            let known = before
                .iter()
                .find(|(known, _)| known.scope == path.scope && known.kind == path.kind);
            let suspect = if let Some((_, suspect)) = known {
                *suspect
            } else {
                Suspect::of_scope(&path.scope, &evidence.zones, &evidence.hosts, fleet)
            };
            self.watched.push((path.clone(), suspect));
        }
    }

    /// Returns the pairs of zones that must be measured in every turn, in both directions.
    pub fn pins(&self, evidence: &Evidence) -> Vec<[ZoneId; 2]> {
        let watched = self.watched.iter().filter_map(|(_, suspect)| *suspect);
        // A cut is judged within a turn, and its first suspects are often wrong.
        let lasting = self.cases.iter().filter(|case| case.kind != IncidentKind::Partition);
        let suspects = watched.chain(lasting.map(|case| case.suspect));
        let pairs = suspects.filter_map(|suspect| match suspect {
            Suspect::Pair(one, other) => Some([[one, other], [other, one]]),
            _ => None,
        });
        let mut pins: Vec<_> = pairs.flatten().collect();
        pins.retain(|[from, _]| evidence.zones[*from].leaves.len() <= PINNED_LEAVES);
        pins.sort_unstable();
        pins.dedup();
        pins
    }

    /// Takes in the pings that a host has received.
    pub fn add_arrivals(&mut self, evidence: &Evidence, host: HostId, arrivals: &[Arrival]) {
        if self.cases.is_empty() {
            return;
        }
        let from = |arrival: &Arrival| Some((evidence.zones.of_tag(arrival.zone)?, *arrival));
        let arrivals: Vec<_> = arrivals.iter().filter_map(from).collect();
        for case in self.cases.iter_mut().take(MAX_DIRECTED) {
            case.one_way.add(case.suspect, evidence, host, &arrivals);
        }
    }

    /// Looks for cuts, in every round.
    pub fn next_round(&mut self, evidence: &mut Evidence) {
        let has_case = self.suspects(IncidentKind::Partition).next().is_some();
        if has_case || evidence.last_cut + 2 * PERIOD >= evidence.round {
            evidence.drop_disturbed();
            self.search(IncidentKind::Partition, evidence);
        }
    }

    /// Looks for loss and slowness, after a period has ended.
    pub fn next_period(&mut self, evidence: &mut Evidence, fleet: &Fleet) {
        let started = *self.started.get_or_insert(evidence.round);
        if started == evidence.round || evidence.cells.iter().all(|(_, cell)| cell.links() == 0.0) {
            self.last_blind = evidence.round;
        }
        evidence.drop_disturbed();
        let cuts: Vec<_> = self.suspects(IncidentKind::Partition).collect();
        self.healed.retain(|(_, until)| evidence.round <= *until);
        for (&ends, link) in &mut evidence.links.all {
            if self.healed.iter().any(|(cut, _)| cut.covers(&evidence.zones, &evidence.hosts, ends))
            {
                link.lost[1..].fill(0);
            }
            // Otherwise a cut would turn into loss when it ends.
            if link.is_cut(evidence.round)
                && cuts.iter().any(|cut| cut.covers(&evidence.zones, &evidence.hosts, ends))
            {
                link.lost[2..].fill(0);
            }
        }
        self.search(IncidentKind::Loss, evidence);
        self.search(IncidentKind::Slow, evidence);
        for case in &mut self.cases {
            case.one_way.next_period();
        }
        // A zone may be missing only because its list or its names have not been read yet.
        let is_complete = fleet.unread.is_empty() && evidence.round - started >= WARM_UP;
        let measured = self.watched.iter().filter(|(path, suspect)| {
            suspect.map_or(is_complete, |suspect| self.is_measured(path, suspect, evidence))
        });
        self.measured = measured.map(|(path, _)| (path.kind, path.scope.clone())).collect();
    }

    /// Returns whether a link belongs to a path that is cut.
    pub fn is_partitioned(&self, evidence: &Evidence, ends: [HostId; 2]) -> bool {
        self.suspects(IncidentKind::Partition)
            .any(|cut| cut.covers(&evidence.zones, &evidence.hosts, ends))
    }

    fn suspects(&self, kind: IncidentKind) -> impl Iterator<Item = Suspect> {
        let cases = self.cases.iter().filter(move |case| case.kind == kind);
        cases.map(|case| case.suspect)
    }

    /// Replaces the cases of a kind.
    fn search(&mut self, kind: IncidentKind, evidence: &mut Evidence) {
        let ripe = self.cases.iter().filter(|case| case.kind == kind && case.facts.is_some());
        let ripe: Vec<_> = ripe.map(|case| case.suspect).collect();
        let watched = self.watched.iter().filter(|(path, _)| path.kind == kind);
        let known: Vec<_> =
            watched.filter_map(|(_, suspect)| *suspect).chain(ripe.iter().copied()).collect();
        let cuts = self.suspects(IncidentKind::Partition);
        let cuts: Vec<_> = cuts.filter(|_| kind != IncidentKind::Partition).collect();
        let (failures, thresholds) = failures(kind, evidence, &cuts);
        let findings = Search::run(evidence, &failures, thresholds, &cuts, &known);

        let mut before: Vec<_> = self.cases.extract_if(.., |case| case.kind == kind).collect();
        let mut adopted = Vec::new();
        for finding in &findings {
            let suspect = finding.suspect.canonical();
            let mut case = match before.iter().position(|case| case.suspect == suspect) {
                Some(at) => before.swap_remove(at),
                None => Case {
                    kind,
                    suspect,
                    found: evidence.round,
                    one_way: OneWay::default(),
                    facts: None,
                },
            };
            let links = finding.failures.iter().filter_map(|&(number, _)| {
                let ends = failures[number as usize].ends;
                Some((ends, evidence.links.all.get(&ends)?))
            });
            let links: Vec<_> = links.collect();
            let since = onset(&case, &links, evidence, known.contains(&suspect))
                .filter(|_| finding.exceeds(&thresholds));
            case.facts =
                since.map(|since| describe::Facts::of(kind, finding, &links, since, evidence));
            if kind == IncidentKind::Slow
                && evidence.round - case.found >= ADOPTION * evidence.slow_rounds()
            {
                adopted.extend(links.iter().flat_map(|(ends, _)| *ends));
            }
            self.cases.push(case);
        }
        // A cut begins with many cases of loss, which must not take its place among the directed ones.
        self.cases.sort_by_key(|case| (case.kind != IncidentKind::Partition, case.facts.is_none()));
        for host in adopted {
            evidence.hosts[host].has_usual_delay = false;
        }
        // What is left of a path that has recovered would be blamed on its parts.
        let is_found = |suspect: &Suspect| {
            self.cases
                .iter()
                .any(|case| case.kind == kind && case.suspect == *suspect && case.facts.is_some())
        };
        let over: Vec<_> = ripe.into_iter().filter(|suspect| !is_found(suspect)).collect();
        if kind == IncidentKind::Partition {
            self.healed.extend(over.iter().map(|&cut| (cut, evidence.round + 3 * PERIOD)));
        }
        if !over.is_empty() {
            self.forget(kind, &over, &findings, &failures, evidence);
        }
    }

    /// Forgets the failures of paths that have recovered, and the new cases that rest mostly on them.
    fn forget(
        &mut self,
        kind: IncidentKind,
        over: &[Suspect],
        findings: &[Culprit],
        failures: &[Failure],
        evidence: &mut Evidence,
    ) {
        let Evidence { zones, hosts, links, .. } = evidence;
        let is_over = |ends| over.iter().any(|suspect| suspect.covers(zones, hosts, ends));
        for finding in findings {
            let stale = finding
                .failures
                .iter()
                .filter(|(number, _)| is_over(failures[*number as usize].ends));
            if 2 * stale.count() > finding.failures.len() {
                self.cases.retain(|case| {
                    case.kind != kind || case.suspect != finding.suspect.canonical()
                });
            }
        }
        for (_, link) in links.all.iter_mut().filter(|(ends, _)| is_over(**ends)) {
            match kind {
                IncidentKind::Slow => link.slow = 0,
                IncidentKind::Loss => link.lost[1..].fill(0),
                _ => (link.cut, link.lost) = Default::default(),
            }
        }
    }

    /// Returns whether a path would have been found if it were still broken.
    fn is_measured(&self, path: &WatchedPath, suspect: Suspect, evidence: &Evidence) -> bool {
        let Evidence { zones, hosts, cells, round, .. } = evidence;
        let has_left = |&host: &HostId| {
            hosts[host].liveness == Liveness::Maintenance
                || hosts[host].participation == Participation::Refuser
        };
        if suspect.ends(zones).iter().any(|end| end.iter().all(has_left)) {
            return true;
        }
        let mut links = 0.0;
        let mut delay = MeanDelay::default();
        for (from, cell) in cells.iter() {
            // A cut elsewhere hides these links.
            let covers = |suspect: Suspect| suspect.side(zones, [from, cell.to]).is_some();
            if covers(suspect) && !self.suspects(IncidentKind::Partition).any(covers) {
                links += cell.links();
                delay.add(cell.delay, cell.links());
            }
        }
        if let Suspect::Host(host) = suspect {
            links = hosts[host].links(*round)[1];
        }
        let is_still_slow = path.usual_micros.zip(delay.get()).is_some_and(|(usual, delay)| {
            cells::is_slow(delay, usual as f32, &evidence.slow)
                && path.age < ADOPTION * evidence.slow.after
        });
        // An incident that has opened since shows that the path was judged.
        let is_warm = round - self.last_blind > WARM_UP.min(evidence.settings.rounds(path.age));
        is_warm && links >= CUT.failures && !is_still_slow
    }

    /// Returns the broken paths. `time` is now, in ms since the Unix epoch.
    pub fn findings(&self, evidence: &Evidence, fleet: &Fleet, time: u64) -> MeshFindings {
        let broken =
            self.cases.iter().filter_map(|case| describe::path(case, evidence, fleet, time));
        MeshFindings { broken: broken.collect(), measured: self.measured.clone() }
    }
}

/// Returns the failures of a kind that no cut explains.
fn failures(
    kind: IncidentKind,
    evidence: &Evidence,
    cuts: &[Suspect],
) -> (Vec<Failure>, Thresholds) {
    let failures = evidence.troubled().filter_map(|(ends, link)| {
        let weight = match kind {
            IncidentKind::Loss => link.lost_in(WINDOW),
            IncidentKind::Slow => link.is_slow(evidence.round).into(),
            _ => link.is_cut(evidence.round).into(),
        } * evidence.links.weight();
        let is_explained =
            || cuts.iter().any(|cut| cut.covers(&evidence.zones, &evidence.hosts, ends));
        (weight > 0.0 && !is_explained()).then_some(Failure { ends, weight })
    });
    let thresholds = match kind {
        IncidentKind::Loss => Thresholds {
            counts_pings: true,
            rate: evidence.settings.loss_threshold,
            contending_rate: evidence.settings.loss_threshold / 2.0,
            failures: MIN_LOST,
            noise: evidence.settings.loss_threshold / 10.0,
        },
        IncidentKind::Slow => SLOW,
        _ => CUT,
    };
    (failures.collect(), thresholds)
}

/// Returns the round in which a case began, if it has lasted long enough for an incident.
fn onset(
    case: &Case,
    links: &[([HostId; 2], &Link)],
    evidence: &Evidence,
    is_known: bool,
) -> Option<u32> {
    match case.kind {
        IncidentKind::Loss => {
            let periods = describe::lossy_periods(links);
            let least = if is_known { LOSSY_PERIODS / 2 } else { LOSSY_PERIODS };
            // A burst on one link counts once, or a few of them would be an incident.
            let reports =
                links.iter().flat_map(|(_, link)| &link.lost[1..]).filter(|&&lost| lost > 0);
            let is_spread = is_known || reports.count() as f32 >= MIN_LOST;
            let lasts = is_spread && periods.len() >= least && periods.first()?.0 <= 2;
            lasts.then_some(evidence.round - periods.last()?.0 as u32 * PERIOD)
        }
        IncidentKind::Slow => (is_known || evidence.round - case.found >= evidence.slow_rounds())
            .then_some(case.found),
        _ => {
            // Once the first agents report the fault a second time, all other agents have reported too, so the scope is complete.
            let repeated = links.iter().filter(|(_, link)| link.cut[1] > link.cut[0]).count();
            let mut times: Vec<_> = links.iter().map(|(_, link)| link.silent_since).collect();
            times.sort_unstable();
            let median = times.get(times.len() / 2).copied();
            median.filter(|_| {
                is_known || repeated >= (links.len() / 16).max(2) && case.found < evidence.round
            })
        }
    }
}
