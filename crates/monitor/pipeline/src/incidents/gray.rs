//! Finds gray failures, which change no verdict: loss, round-trip times far above the usual ones, and MTU black holes.

use std::{
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use foldhash::HashMap;
use heartprobe_fleet::Fleet;
use heartprobe_incidents::{
    Domains, Edge, HostCondition, Incident, IncidentKind, IncidentScope, IncidentSettings,
    Measurement, Symptom, Timing,
    loss::{self, LossFinder},
};
use heartprobe_live::{
    maintenance::window_of_host, overview::Overview, readings::TargetReading, snapshot::Live,
};
use heartprobe_rows::{Observed, marks::union, path_quality::MtuStatus};
use heartprobe_verdicts::{
    baseline::{RttBaseline, Slowness},
    verdict::State,
};
use probe_common::index::TargetIndex;

use super::{
    delays::Delays,
    excused::{Excused, MIN_PINGS},
    saved_paths::SavedPaths,
};

/// The pause between two searches is so many times as long as the last one took, within these limits.
const PAUSE: u32 = 200;
const MIN_PAUSE: Duration = Duration::from_millis(900);
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// How long a lossy scope of the last run has to show its loss again.
const RESUME_TIME: Duration = Duration::from_mins(2);

/// A measurement looks at so many hosts at most.
const MAX_MEASURED: usize = 2_000;

/// The hosts with a gray failure, by their numbers in the whole fleet.
#[derive(Debug, Default)]
pub struct GrayFailures {
    pub conditions: HashMap<TargetIndex, HostCondition>,
    /// The hosts of each scope that loses pings.
    pub lossy_scopes: Vec<Vec<TargetIndex>>,
    finder: LossFinder,
    /// The result of [`loss::with_zones`], and the index and the topology that it was given.
    zones: Option<Domains>,
    zones_of: (Weak<Domains>, Vec<String>),
    /// The paths of the last run whose targets are not in the fleet yet.
    earlier: SavedPaths,
    /// The lossy scopes of the last run. They count as known until they have a trend again.
    earlier_scopes: Vec<IncidentScope>,
    delays: Delays,
    excused: Excused,
    first_search: Option<Instant>,
    fleet: Arc<Fleet>,
    own_fleet: Arc<Fleet>,
    /// The hosts of these fleets that this monitor does not ping; `None` until they are needed.
    not_pinged: Option<Vec<TargetIndex>>,
    /// The hosts whose condition has changed since the last [`Self::take_changed`].
    changed: Vec<TargetIndex>,
    next_search: Option<Instant>,
    last_sample: Option<Instant>,
    /// When the monitor last had no quorum. Its own uplink may have lost the pings until then.
    pub isolated: Option<Instant>,
}

impl GrayFailures {
    /// Continues with the paths and the `open` incidents of the last run at `time`, ms since the
    /// Unix epoch.
    pub fn new(mut earlier: SavedPaths, open: &[Arc<Incident>], live: &Live, time: u64) -> Self {
        let lossy = open.iter().filter(|incident| incident.headline.kind == IncidentKind::Loss);
        earlier.is_loss_reported = lossy.clone().next().is_some();
        let lasting = lossy.filter(|incident| incident.recovered.is_none());
        let mut delays = Delays::default();
        earlier.restore(live, &live.fleet.load_full(), &mut delays, time);
        Self {
            earlier,
            earlier_scopes: lasting.map(|incident| incident.headline.scope.clone()).collect(),
            delays,
            ..Self::default()
        }
    }

    /// Returns whether paths wait for the next fleet, which has to get them before its first replies.
    pub const fn is_restoring(&self) -> bool {
        !self.earlier.is_empty()
    }

    /// Returns what the next run needs.
    pub fn save(&self, live: &Live, time: u64) -> SavedPaths {
        if self.conditions.is_empty() && self.delays.rises.is_empty() {
            return self.earlier.clone();
        }
        let overview = live.overview();
        let failing = self.conditions.keys().filter_map(|&host| overview.reading(host));
        let rises = &self.delays.rises;
        let readings = failing
            .filter(|reading| !rises.contains_key(&reading.index))
            .chain(rises.keys().filter_map(|&host| overview.own.reading(host)));
        let readings = readings.map(|reading| {
            let loss = self.excused.loss(&live.observed, &reading);
            (reading, loss)
        });
        self.earlier.with(&overview.own.fleet, readings, &self.delays, time)
    }

    /// The same when the monitor stops. A rise may come before its next sample.
    pub fn save_last(&self, live: &Live, time: u64) -> SavedPaths {
        self.save(live, time).with_baselines(live, &self.delays, time)
    }

    /// Returns when a gray failure of these hosts began or ended, as their pings show at `time`.
    pub fn date(
        &self,
        overview: &Overview<'_>,
        kind: IncidentKind,
        hosts: &[TargetIndex],
        edge: Edge,
        time: u64,
    ) -> Option<Timing> {
        let readings = sample(overview, hosts);
        match kind {
            IncidentKind::Slow => {
                let observed_hosts: Vec<_> = readings.iter().map(|reading| reading.index).collect();
                self.delays.date(&observed_hosts, edge)
            }
            IncidentKind::Loss => {
                let interval = median(readings.iter().map(|reading| reading.class.interval))?;
                let alike = readings.iter().filter(|reading| reading.class.interval == interval);
                let histories: Vec<_> = alike.map(|reading| reading.loss().pings()).collect();
                let age = loss::age_of(edge, &histories, interval);
                Some(age.map_or(Timing::Noticed, |age| {
                    Timing::Dated(time.saturating_sub(age.as_millis() as u64))
                }))
            }
            _ => Some(Timing::Noticed),
        }
    }

    /// Searches again if that is due. `time` is in ms since the Unix epoch.
    pub fn refresh(
        &mut self,
        live: &Live,
        overview: &Overview<'_>,
        settings: &IncidentSettings,
        began: Instant,
        time: u64,
    ) {
        let is_same_fleet = Arc::ptr_eq(&self.fleet, &overview.fleet)
            && Arc::ptr_eq(&self.own_fleet, &overview.own.fleet);
        if !is_same_fleet {
            self.fleet = overview.fleet.clone();
            self.own_fleet = overview.own.fleet.clone();
            self.not_pinged = None;
        } else if self.next_search.is_some_and(|next| began < next) {
            return;
        }
        self.earlier.restore(live, &overview.own.fleet, &mut self.delays, time);
        let uptime = began - *self.first_search.get_or_insert(began);
        self.finder.set_time(uptime);
        if uptime < RESUME_TIME {
            self.finder.resume(&self.earlier_scopes);
        }
        let is_sample_due =
            self.last_sample.is_none_or(|last| began - last >= settings.slow.sample_interval());
        if is_sample_due {
            self.last_sample = Some(began);
            self.delays.sample(&live.observed, &overview.own.fleet, &settings.slow, time);
        }
        let before = std::mem::take(&mut self.conditions);
        self.search(live, overview, settings, time);
        self.note_changes(before);
        self.next_search = Some(began + (began.elapsed() * PAUSE).clamp(MIN_PAUSE, MAX_PAUSE));
    }

    /// Returns the hosts whose condition has changed since the last call.
    pub fn take_changed(&mut self) -> Vec<TargetIndex> {
        std::mem::take(&mut self.changed)
    }

    /// Compares the conditions with those of the last search. A symptom that lasts keeps its time, and so does not count as a change.
    fn note_changes(&mut self, mut before: HashMap<TargetIndex, HostCondition>) {
        for (&host, condition) in &mut self.conditions {
            match (before.remove(&host), condition) {
                (Some(HostCondition::Symptom(old)), HostCondition::Symptom(new))
                    if old.kind == new.kind =>
                {
                    *new = old;
                }
                (Some(old), new) if old == *new => {}
                _ => self.changed.push(host),
            }
        }
        self.changed.extend(before.into_keys());
    }

    fn search(
        &mut self,
        live: &Live,
        overview: &Overview<'_>,
        settings: &IncidentSettings,
        time: u64,
    ) {
        let own = &overview.own;
        let observed = &live.observed;
        let symptom = |kind| HostCondition::Symptom(Symptom { kind, service: None, since: time });
        self.lossy_scopes.clear();
        let mut losing = Vec::new();
        let since_isolation = self.isolated.map(|at| at.elapsed());
        let len = own.fleet.targets.len();
        let troubled = observed.target_states.troubled(len);
        let degraded = observed.quality.degraded(len);
        self.excused.update(own, &troubled, &degraded);
        for index in union(&[&troubled, &degraded]) {
            let history = observed.target_states.loss(index);
            let slowness = observed.quality.baseline(index).slowness();
            let has_loss = history.is_lossy() || loss::has_recent_loss(history.pings());
            if !has_loss
                && slowness == Slowness::Usual
                && observed.quality.mtu(index) == MtuStatus::Fine
            {
                continue;
            }
            let Some((reading, host)) =
                own.reading(index).filter(is_evidence).zip(overview.in_whole(index))
            else {
                continue;
            };
            let history = self.excused.loss(observed, &reading);
            let pings = since_isolation.map_or(history.pings(), |time| {
                let count = time
                    .saturating_sub(reading.class.timeout)
                    .div_duration_f64(reading.class.interval) as u32;
                history.pings() & !u64::MAX.unbounded_shl(count)
            });
            if loss::has_recent_loss(pings) {
                losing.push((host, pings));
            }
            let is_doubtful = pings != history.pings() && pings.count_ones() < 2;
            let of_loss = loss::condition(history, false, time)
                .map(|condition| if is_doubtful { HostCondition::Improving } else { condition });
            let condition = of_loss.or(match (reading.mtu(), slowness) {
                (MtuStatus::Limited(_), _) => Some(symptom(IncidentKind::Mtu)),
                // A delay that fades keeps its incident, but opens no new one.
                (_, Slowness::Slow) if !reading.baseline().is_fading() => {
                    Some(symptom(IncidentKind::Slow))
                }
                (MtuStatus::Suspect, _) => Some(HostCondition::Suspect(IncidentKind::Mtu)),
                (_, Slowness::Slow | Slowness::Rising) => {
                    Some(HostCondition::Suspect(IncidentKind::Slow))
                }
                (MtuStatus::Fine, Slowness::Usual) => None,
            });
            self.conditions.extend(condition.map(|condition| (host, condition)));
        }
        if self.finder.is_needed(losing.len()) {
            let domains = live.incidents.domains(&overview.fleet);
            let index = Arc::downgrade(&domains);
            if !self.zones_of.0.ptr_eq(&index) || self.zones_of.1 != settings.topology {
                self.zones = loss::with_zones(&domains, &settings.topology);
                self.finder.set_topology(&settings.topology);
                self.zones_of = (index, settings.topology.clone());
            }
            let domains = self.zones.as_ref().unwrap_or(&domains);
            let not_pinged = self.not_pinged.get_or_insert_with(|| not_pinged(overview));
            let [unproven, returning] = [MIN_PINGS, loss::RECENT].map(|pings| -> Vec<_> {
                let hosts = self.excused.with_fewer(pings, observed);
                hosts.filter_map(|host| overview.in_whole(host)).collect()
            });
            self.finder.set_returning(returning);
            let excluded = union(&[not_pinged, &without_evidence(overview, &troubled), &unproven]);
            losing.retain(|(host, _)| excluded.binary_search(host).is_err());
            self.lossy_scopes =
                self.finder.find(domains, &losing, &excluded, settings.loss_threshold);
            let found = self.lossy_scopes.iter().flatten();
            self.conditions.extend(found.map(|&host| (host, symptom(IncidentKind::Loss))));
        }
    }
}

/// Returns whether the pings of a host say something about its path.
fn is_evidence(reading: &TargetReading<'_>) -> bool {
    reading.class.pinged
        && reading.missed() < reading.class.policy.dead_after
        && !matches!(reading.opinion(), State::Dead | State::Unknown)
        && reading.maintenance().is_none_or(|window| window.service().is_some())
}

/// Returns the hosts of the whole fleet whose pings say nothing, among the `troubled` ones and those in maintenance.
fn without_evidence(overview: &Overview<'_>, troubled: &[TargetIndex]) -> Vec<TargetIndex> {
    let own = &overview.own;
    let silent = own.readings(Some(troubled)).filter(|reading| !is_evidence(reading));
    let excused = own.maintenance.keys().copied();
    let hosts = silent
        .map(|reading| reading.index)
        .chain(excused.filter(|&host| window_of_host(&own.maintenance, host).is_some()));
    hosts.filter_map(|host| overview.in_whole(host)).collect()
}

/// Returns the hosts of the whole fleet that get no pings, or that only other monitors observe.
fn not_pinged(overview: &Overview<'_>) -> Vec<TargetIndex> {
    let own_fleet = &overview.own.fleet;
    if !overview.is_shared() && own_fleet.classes.iter().all(|class| class.pinged) {
        return Vec::new();
    }
    let mut is_pinged = vec![false; overview.fleet.targets.len()];
    let pinged = own_fleet.iter().filter(|(_, target)| own_fleet.class_of(target).pinged);
    for host in pinged.filter_map(|(host, _)| overview.in_whole(host)) {
        is_pinged[host.get()] = true;
    }
    let hosts = overview.fleet.iter().map(|(host, _)| host);
    hosts.filter(|host| !is_pinged[host.get()]).collect()
}

/// Returns the readings of some of these hosts, whose pings stand for those of all.
fn sample<'a>(overview: &'a Overview<'_>, hosts: &[TargetIndex]) -> Vec<TargetReading<'a>> {
    hosts
        .iter()
        .step_by(hosts.len().div_ceil(MAX_MEASURED).max(1))
        .filter_map(|&host| overview.reading(host))
        .filter(is_evidence)
        .collect()
}

/// Returns whether paths that lose everything explain most of the loss of these hosts.
pub fn has_dead_paths(overview: &Overview<'_>, hosts: &[TargetIndex]) -> bool {
    let mut explained = 0;
    let mut all = 0;
    for reading in sample(overview, hosts) {
        let lost = reading.loss().pings().count_ones();
        all += lost;
        if overview.own.live.observed.paths.has_dead_path(reading.index) {
            explained += lost;
        }
    }
    2 * explained > all
}

/// Returns how much some hosts suffer from a gray failure.
pub fn measure(
    gray: &GrayFailures,
    overview: &Overview<'_>,
    kind: IncidentKind,
    hosts: &[TargetIndex],
) -> Option<Measurement> {
    let readings = || sample(overview, hosts);
    match kind {
        IncidentKind::Loss => {
            // The last traces of loss that has ended are not its rate.
            let is_lossy = |host: &&TargetIndex| {
                matches!(gray.conditions.get(host), Some(HostCondition::Symptom(_)))
            };
            measure_loss(&gray.excused, &overview.own.live.observed, &readings())
                .filter(|_| 2 * hosts.iter().filter(is_lossy).count() > hosts.len())
        }
        IncidentKind::Mtu => {
            let limit = |reading: TargetReading<'_>| reading.mtu().limit().zip(reading.class.mtu);
            let (passes, wanted) = median(readings().into_iter().filter_map(limit))?;
            Some(Measurement::Mtu { passes, wanted })
        }
        IncidentKind::Slow => {
            let readings = readings();
            let slow = readings
                .iter()
                .map(TargetReading::baseline)
                .filter(|baseline| baseline.high().is_some());
            // The others are overloaded.
            let is_majority = 2 * slow.clone().count() > readings.len();
            is_majority.then_some(Measurement::Slow {
                micros: median(slow.clone().filter_map(RttBaseline::high))?.as_micros() as u32,
                usual_micros: median(slow.filter_map(RttBaseline::usual))?.as_micros() as u32,
            })
        }
        _ => None,
    }
}

fn measure_loss(
    excused: &Excused,
    observed: &Observed,
    readings: &[TargetReading<'_>],
) -> Option<Measurement> {
    let rate = loss::episode_rate(&excused.histories(observed, readings))?;
    let broken_port = |reading: &TargetReading<'_>| {
        let worst = reading.worst_path()?;
        let port = reading.source_port(worst.path)?;
        let others: f64 = reading.paths().filter(|path| path.0 != port).map(|path| path.1).sum();
        (others <= worst.loss / 4.0).then(|| (port, reading.paths().count() as u8))
    };
    let broken: Vec<_> = readings.iter().filter_map(broken_port).collect();
    let one_path = broken.first().filter(|_| 2 * broken.len() > readings.len());
    Some(Measurement::Loss {
        permille: (rate * 1e3).round() as u32,
        one_path_of: one_path.map(|&(_, paths)| paths),
        source_port: one_path.filter(|_| readings.len() == 1).map(|&(port, _)| port),
    })
}

fn median<T: Ord + Copy>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values: Vec<_> = values.collect();
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

#[cfg(test)]
mod tests;
