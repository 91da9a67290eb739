//! Samples every host into the series that it belongs to: its own, its group's and its zones'.
//!
//! A step holds the 5th, 25th, 50th, 75th and 95th percentile of the round-trip times. The monitor
//! samples each host's last answered ping every 5 s, or every 20 s above 50,000 hosts. The
//! percentiles of a longer step are estimated from those of its parts, except for a single host's
//! 15 minutes. A step's loss counts every ping outside of outages.

use std::{
    collections::{BTreeMap, HashMap},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::{Arc, atomic::Ordering::Relaxed},
};

use heartprobe_fleet::{Fleet, Target};
use heartprobe_live::{
    maintenance::{PlannedWork, TargetsInMaintenance},
    parent_windows::ParentWindows,
    snapshot::Live,
};
use heartprobe_rows::{Observed, packed_rtt::PackedRtt, recent_pings::PingResult};
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;

use super::{
    downtime::{self, Change, OutageClock},
    scopes::{Measure, pinged_zones, scopes_of},
};
use crate::{
    HostState, PingCounts, Samples, Summary,
    board::{LatencyBoard, Series},
    outline::Outline,
};

/// Groups and zones have metrics and counts of pings up to this number, the coarsest first.
const MAX_EXPOSED: usize = 2_000;

/// What is known of one host.
#[derive(Clone, Copy, Debug, Default)]
struct Cursor {
    /// Its newest reply and its tally at the last sample.
    seq: u32,
    tally: [u16; 2],
    /// An index into [`Sampler::scopes`].
    scopes: u32,
}

#[derive(Debug)]
struct Collected {
    key: u64,
    samples: Samples,
}

/// The samples of the current minute.
#[derive(Debug, Default)]
pub(super) struct Sampler {
    board: Arc<LatencyBoard>,
    /// Larger fleets have series only for chosen hosts.
    most_hosts: usize,
    fleet: Arc<Fleet>,
    topology: Vec<String>,
    cursors: Vec<Cursor>,
    /// Apart from the cursors, where padding would double their size.
    clocks: Vec<OutageClock>,
    /// When the last sample was due, ms of the monotonic clock.
    last_due: Option<u64>,
    /// The hosts that were in a window then. A known dead host adds no loss to its group either.
    last_maintenance: Arc<TargetsInMaintenance>,
    planned: PlannedWork,
    /// The series of single hosts. A large fleet has few.
    host_series: BTreeMap<TargetIndex, u32>,
    series: Vec<Collected>,
    /// The series of the group and zones that some hosts share, each with whether the delay and
    /// loss of these hosts count in it.
    scopes: Vec<Box<[(u32, bool)]>>,
    /// Indexes into `scopes`, by [`zone_key`].
    scope_numbers: HashMap<u64, u32>,
    exposed: Vec<(Series, u32)>,
}

/// Returns a hash of a target's group, its zones and what it measures.
fn zone_key(fleet: &Fleet, target: &Target, topology: &[String]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (
        fleet.class_of(target).group,
        fleet.zone_of(target, topology),
        Measure::of(fleet.class_of(target)),
    )
        .hash(&mut hasher);
    hasher.finish()
}

/// Returns a test of whether a parent's window covers a target of this monitor's `fleet`.
fn parent_cover(live: &Live, fleet: &Fleet) -> impl Fn(&Target) -> bool {
    let overview = live.overview();
    let windows = ParentWindows::of(&overview);
    move |target: &Target| {
        if fleet.class_of(target).parents.is_empty() {
            return false;
        }
        // In a sharded cluster, a host has another number in the whole fleet.
        let host = overview.fleet.find_key(fleet.key_of(target));
        host.is_some_and(|host| windows.cover(&overview, host))
    }
}

/// Returns the round-trip time (ns) of a host's last answered ping whose timeout has ended.
///
/// The newest reply would favour fast ones: a slow reply is still under way at one sample, and
/// overwritten by the next. It serves only in fleets that are too large to keep recent pings.
fn judged_rtt(observed: &Observed, host: TargetIndex) -> u32 {
    let mut pings = observed.recent_pings.get(host).rev();
    pings.find_map(PingResult::rtt).map_or_else(
        || observed.table.rows()[host].pong().1,
        |rtt| rtt.as_nanos().try_into().unwrap_or(u32::MAX),
    )
}

impl Sampler {
    pub fn new(board: Arc<LatencyBoard>, most_hosts: usize) -> Self {
        Self { board, most_hosts, ..Self::default() }
    }

    /// Takes one sample of each host. It was `due` at this time, ms of the monotonic clock.
    pub fn sample(&mut self, live: &Live, due: u64) {
        let snapshot = live.snapshot();
        let settings = live.incidents.settings.load_full();
        if !Arc::ptr_eq(&self.fleet, &snapshot.fleet) || self.topology != settings.topology {
            downtime::forget_removed(&mut self.clocks, &self.fleet, &snapshot.fleet);
            let changed = snapshot.fleet.changes_since(&self.fleet);
            let changed = changed.filter(|_| self.topology == settings.topology);
            if self.last_due.is_some() && self.topology != settings.topology {
                tracing::info!(
                    "topology has changed: zones below a new or removed level start a new history of delay and loss"
                );
            }
            self.fleet = snapshot.fleet.clone();
            self.topology.clone_from(&settings.topology);
            let has_room = self.fleet.len() <= self.most_hosts;
            let had_room = self.board.has_room.swap(has_room, Relaxed);
            if !has_room && (had_room || self.last_due.is_none()) {
                tracing::warn!(
                    "--storage.latency.size has room for {} hosts, but there are {}: delay and loss are recorded only for groups, zones and hosts with history: on",
                    self.most_hosts,
                    self.fleet.len()
                );
            }
            self.cursors.resize(self.fleet.targets.len(), Cursor::default());
            self.clocks.resize(self.cursors.len(), OutageClock::NEW);
            if had_room || has_room || changed.and_then(|hosts| self.join_series(&hosts)).is_none()
            {
                self.assign_series();
            }
        }
        let start = self.last_due.replace(due).unwrap_or(due);
        let period = start..due.max(start + 1);
        let changes = downtime::changes_since(live, &snapshot.fleet, period.start);
        let mut changes = changes.iter().peekable();
        let rows = live.observed.table.rows();
        let cover = (!snapshot.maintenance.is_empty()).then(|| parent_cover(live, &snapshot.fleet));
        let planned = self.planned.targets(&live.maintenance, &snapshot.fleet);
        for (host, target) in snapshot.fleet.iter() {
            let cursor = &mut self.cursors[host.get()];
            let tally = live.observed.target_states.tally(host);
            let (seq, _) = rows[host].pong();
            let pings = [0, 1].map(|at| tally[at].wrapping_sub(cursor.tally[at]));
            // Counts go back when a target is removed and its number is used again.
            let is_same_host = seq >= cursor.seq && pings.iter().all(|&count| count < 1 << 15);
            let pings = if is_same_host { pings } else { [0; 2] };
            let rtt = (pings[0] > 0).then(|| judged_rtt(&live.observed, host));
            cursor.seq = seq;
            cursor.tally = tally;
            let changed = changes.next_if(|&(&next, _)| next == host);
            let verdict = snapshot.verdict(host);
            let is_covered =
                cover.as_ref().is_some_and(|covers| !verdict.state().is_up() && covers(target));
            let latest = Change::from(verdict);
            let clock = &mut self.clocks[host.get()];
            let (state, correction) = if is_covered || planned.contains_key(&host) {
                *clock = OutageClock::default();
                (HostState::Maintenance, 0.0)
            } else {
                clock.sample(
                    &period,
                    changed.map_or(&[][..], |(_, changes)| changes.as_slice()),
                    latest,
                )
            };
            let is_restarting = state == HostState::Up
                && verdict.state() == State::Critical
                && verdict.bare_cause() == Cause::RestartAnnounced;
            let state = if is_restarting { HostState::Maintenance } else { state };
            // The first sample after a window still has pings from within it.
            let is_excused =
                state == HostState::Maintenance || self.last_maintenance.contains_key(&host);
            let has_reach = matches!(state, HostState::Up | HostState::Down)
                && snapshot.fleet.class_of(target).pinged;
            let shared = self.scopes[cursor.scopes as usize].iter();
            let shared = shared.map(|&(series, counts)| (series, counts && !is_excused));
            let own = self.host_series.get(&host).map(|&series| (series, true));
            for (series, is_measured) in shared.chain(own) {
                let samples = &mut self.series[series as usize].samples;
                if is_measured {
                    samples.add(state, rtt, pings);
                    if has_reach {
                        samples.note_reach(latest.is_unreachable());
                    }
                } else {
                    samples.add(state, None, [0; 2]);
                }
                samples.correct_downtime(correction);
            }
        }
        self.last_maintenance = snapshot.maintenance.clone();
    }

    /// Gives changed hosts the series of their group and zones; `None` if that is not enough.
    fn join_series(&mut self, hosts: &[TargetIndex]) -> Option<()> {
        let fleet = &*self.fleet;
        for (host, target) in hosts.iter().filter_map(|&host| Some((host, fleet.target(host)?))) {
            if self.board.records_hosts(fleet.class_of(target)) {
                return None;
            }
            self.host_series.remove(&host);
            self.cursors[host.get()].scopes =
                *self.scope_numbers.get(&zone_key(fleet, target, &self.topology))?;
        }
        // A zone that has lost its last pinged host falls back on its web servers.
        let mut is_used = vec![false; self.scopes.len()];
        for (host, _) in fleet.iter() {
            is_used[self.cursors[host.get()].scopes as usize] = true;
        }
        (!is_used.contains(&false)).then_some(())
    }

    /// Finds the series of each host in a new fleet. Those that stay keep their samples.
    fn assign_series(&mut self) {
        let fleet = &*self.fleet;
        let mut before: HashMap<_, _> =
            self.series.drain(..).map(|series| (series.key, series.samples)).collect();
        let mut numbers = HashMap::new();
        let mut number = |series: &Series| {
            *numbers.entry(series.key()).or_insert_with_key(|&key| {
                let samples = before.remove(&key).unwrap_or_default();
                self.series.push(Collected { key, samples });
                self.series.len() as u32 - 1
            })
        };
        // One target for each entry of `self.scopes`.
        let mut examples = Vec::new();
        let mut previous = None;
        let mut scopes = 0;
        self.host_series.clear();
        self.scopes.clear();
        self.scope_numbers.clear();
        for (host, target) in fleet.iter() {
            let cursor = &mut self.cursors[host.get()];
            let class = fleet.class_of(target);
            if self.board.records_hosts(class) {
                let series = number(&Series::host(&fleet.id_of(target)));
                self.host_series.insert(host, series);
            }
            // Neighbours usually share their labels.
            let traits = Some((class.group, Measure::of(class), target.labels));
            if std::mem::replace(&mut previous, traits) != traits {
                let key = zone_key(fleet, target, &self.topology);
                scopes = *self.scope_numbers.entry(key).or_insert_with(|| {
                    examples.push(target);
                    examples.len() as u32 - 1
                });
            }
            cursor.scopes = scopes;
        }
        let pinged = pinged_zones(fleet, &examples, &self.topology);
        let mut exposed = HashMap::new();
        let mut outline = Outline::default();
        for target in examples {
            outline.add(fleet, target, &self.topology);
            let all = scopes_of(fleet, target, &self.topology, &pinged).into_iter();
            let all = all.enumerate().map(|(depth, (series, is_measured))| {
                if is_measured && Measure::of(fleet.class_of(target)) == Measure::Requests {
                    outline.with_requests.insert(series.clone());
                }
                let number = number(&series);
                exposed.entry(number).or_insert((depth, series));
                (number, is_measured)
            });
            self.scopes.push(all.collect());
        }
        self.board.outline.store(Arc::new(outline));
        let mut exposed: Vec<_> = exposed.into_iter().collect();
        exposed.sort_unstable_by_key(|&(number, (depth, _))| (depth, number));
        let exposed = exposed.into_iter().take(MAX_EXPOSED);
        self.exposed = exposed.map(|(number, (_, series))| (series, number)).collect();
    }

    /// Returns this minute's samples of the series that have few. A large fleet saves that memory.
    pub fn few_rtts(&self) -> Vec<(u64, Vec<PackedRtt>)> {
        if self.fleet.is_large() {
            return Vec::new();
        }
        self.series
            .iter()
            .filter_map(|series| Some((series.key, series.samples.few_rtts()?)))
            .collect()
    }

    /// Returns this minute's pings of groups and zones. `sampled` is as for [`Self::take`].
    pub fn counts(&self, sampled: f64) -> Vec<(u64, PingCounts)> {
        let exposed = self.exposed.iter();
        exposed
            .map(|&(_, number)| &self.series[number as usize])
            .filter_map(|series| Some((series.key, series.samples.counts(sampled)?)))
            .collect()
    }

    /// Ends the minute, of which the fraction `sampled` has samples. Publishes groups and zones, and returns all series.
    pub fn take(&mut self, sampled: f64) -> Vec<(u64, Summary)> {
        let summaries: Vec<_> = self
            .series
            .iter_mut()
            .map(|series| Some((series.key, series.samples.take(sampled)?)))
            .collect();
        let exposed = self
            .exposed
            .iter()
            .filter_map(|(series, number)| Some((series.clone(), summaries[*number as usize]?.1)));
        self.board.last_minute.store(Arc::new(exposed.collect()));
        summaries.into_iter().flatten().collect()
    }
}
