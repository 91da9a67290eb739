//! Finds gray failures, which change no verdict: loss, round-trip times far above the usual ones, and MTU black holes.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use foldhash::HashMap;
use heartprobe_fleet::Fleet;
use heartprobe_incidents::{
    HostCondition, IncidentKind, IncidentSettings, Measurement, Symptom,
    loss::{self, LossFinder},
};
use heartprobe_live::{
    maintenance::window_of_host, overview::Overview, readings::TargetReading, snapshot::Live,
};
use heartprobe_os::clock;
use heartprobe_rows::{marks::union, path_quality::MtuStatus};
use heartprobe_verdicts::{
    baseline::{RttBaseline, Slowness},
    verdict::State,
};
use probe_common::index::TargetIndex;

use super::saved_paths::SavedPaths;

/// The pause between two searches is so many times as long as the last one took, within these limits.
const PAUSE: u32 = 200;
const SHORTEST_PAUSE: Duration = Duration::from_millis(900);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// A measurement looks at so many hosts at most.
const MOST_MEASURED: usize = 2_000;

/// The hosts with a gray failure, by their numbers in the whole fleet.
#[derive(Debug, Default)]
pub struct GrayFailures {
    pub conditions: HashMap<TargetIndex, HostCondition>,
    /// The hosts of each scope that loses pings.
    pub lossy_scopes: Vec<Vec<TargetIndex>>,
    finder: LossFinder,
    /// The paths of the last run whose targets are not in the fleet yet.
    earlier: SavedPaths,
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
    /// Continues with the paths of the last run at `time`, ms since the Unix epoch.
    pub fn new(mut earlier: SavedPaths, live: &Live, time: u64) -> Self {
        earlier.restore(live, &live.fleet.load_full(), time);
        Self {
            earlier,
            ..Self::default()
        }
    }

    /// Returns whether paths wait for the next fleet, which has to get them before its first replies.
    pub const fn is_restoring(&self) -> bool {
        !self.earlier.is_empty()
    }

    /// Returns what the next run needs.
    pub fn save(&self, live: &Live) -> SavedPaths {
        if self.conditions.is_empty() {
            return self.earlier.clone();
        }
        let overview = live.overview();
        let readings = self
            .conditions
            .keys()
            .filter_map(|&host| overview.reading(host));
        self.earlier
            .with(&overview.own.fleet, readings, clock::unix_millis())
    }

    /// Searches again if that is due. `time` is in ms since the Unix epoch.
    pub fn refresh(
        &mut self,
        live: &Live,
        overview: &Overview<'_>,
        settings: &IncidentSettings,
        time: u64,
    ) {
        let began = Instant::now();
        let is_same_fleet = Arc::ptr_eq(&self.fleet, &overview.fleet)
            && Arc::ptr_eq(&self.own_fleet, &overview.own.fleet);
        if !is_same_fleet {
            (self.fleet, self.own_fleet) = (overview.fleet.clone(), overview.own.fleet.clone());
            self.not_pinged = None;
        } else if self.next_search.is_some_and(|next| began < next) {
            return;
        }
        self.earlier.restore(live, &overview.own.fleet, time);
        let is_sample_due = self
            .last_sample
            .is_none_or(|last| began - last >= settings.slow.sample_interval());
        if is_sample_due {
            self.last_sample = Some(began);
            sample_round_trips(live, overview, settings);
        }
        let before = std::mem::take(&mut self.conditions);
        self.search(live, overview, settings, time);
        self.note_changes(before);
        self.next_search =
            Some(began + (began.elapsed() * PAUSE).clamp(SHORTEST_PAUSE, LONGEST_PAUSE));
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
        let (own, observed) = (&overview.own, &live.observed);
        let symptom = |kind| {
            HostCondition::Symptom(Symptom {
                kind,
                service: None,
                since: time,
            })
        };
        self.lossy_scopes.clear();
        let (mut losing, since_isolation) = (Vec::new(), self.isolated.map(|at| at.elapsed()));
        let len = own.fleet.targets.len();
        let troubled = observed.target_states.troubled(len);
        for index in union(&[&troubled, &observed.quality.degraded(len)]) {
            let history = observed.target_states.loss(index);
            let slowness = observed.quality.baseline(index).slowness();
            let has_loss = history.is_lossy() || loss::has_recent_loss(history.pings());
            if !has_loss
                && slowness == Slowness::Usual
                && observed.quality.mtu(index) == MtuStatus::Fine
            {
                continue;
            }
            let Some((reading, host)) = own
                .reading(index)
                .filter(is_evidence)
                .zip(overview.in_whole(index))
            else {
                continue;
            };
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
            let of_loss = loss::condition(history, false, time).map(|own| {
                if is_doubtful {
                    HostCondition::Improving
                } else {
                    own
                }
            });
            let condition = of_loss.or(match (reading.mtu(), slowness) {
                (MtuStatus::Limited(_), _) => Some(symptom(IncidentKind::Mtu)),
                (_, Slowness::Slow) => Some(symptom(IncidentKind::Slow)),
                (MtuStatus::Suspect, _) => Some(HostCondition::Suspect(IncidentKind::Mtu)),
                (_, Slowness::Rising) => Some(HostCondition::Suspect(IncidentKind::Slow)),
                (MtuStatus::Fine, Slowness::Usual) => None,
            });
            self.conditions
                .extend(condition.map(|condition| (host, condition)));
        }
        if self.finder.is_needed(losing.len()) {
            let domains = live.incidents.domains(&overview.fleet);
            let not_pinged = self.not_pinged.get_or_insert_with(|| not_pinged(overview));
            let excluded = union(&[not_pinged, &without_evidence(overview, &troubled)]);
            self.lossy_scopes =
                self.finder
                    .find(&domains, &losing, &excluded, settings.loss_threshold);
            let found = self.lossy_scopes.iter().flatten();
            self.conditions
                .extend(found.map(|&host| (host, symptom(IncidentKind::Loss))));
        }
    }
}

/// Returns whether the pings of a host say something about its path.
fn is_evidence(reading: &TargetReading<'_>) -> bool {
    reading.class.pinged
        && reading.missed() < reading.class.policy.dead_after
        && !matches!(reading.opinion(), State::Dead | State::Unknown)
        && reading
            .maintenance()
            .is_none_or(|window| window.service().is_some())
}

/// Returns the hosts of the whole fleet whose pings say nothing, among the `troubled` ones and those in maintenance.
fn without_evidence(overview: &Overview<'_>, troubled: &[TargetIndex]) -> Vec<TargetIndex> {
    let own = &overview.own;
    let silent = own
        .readings(Some(troubled))
        .filter(|reading| !is_evidence(reading));
    let excused = own.maintenance.keys().copied();
    let hosts = silent
        .map(|reading| reading.index)
        .chain(excused.filter(|&host| window_of_host(&own.maintenance, host).is_some()));
    hosts.filter_map(|host| overview.in_whole(host)).collect()
}

/// Returns the hosts of the whole fleet that get no pings, or that only other monitors observe.
fn not_pinged(overview: &Overview<'_>) -> Vec<TargetIndex> {
    let own = &overview.own.fleet;
    if !overview.is_shared() && own.classes.iter().all(|class| class.pinged) {
        return Vec::new();
    }
    let mut is_pinged = vec![false; overview.fleet.targets.len()];
    let pinged = own.iter().filter(|(_, target)| own.class_of(target).pinged);
    for host in pinged.filter_map(|(host, _)| overview.in_whole(host)) {
        is_pinged[host.get()] = true;
    }
    let hosts = overview.fleet.iter().map(|(host, _)| host);
    hosts.filter(|host| !is_pinged[host.get()]).collect()
}

fn sample_round_trips(live: &Live, overview: &Overview<'_>, settings: &IncidentSettings) {
    let fleet = &overview.own.fleet;
    for (index, target) in fleet.iter() {
        let mut policy = settings.slow;
        // The time of a connection includes the server's work, which varies by more than a path.
        if fleet.class_of(target).probe.is_connection() {
            policy.rise = None;
        }
        if let (seq @ 1.., rtt) = live.observed.pong(index) {
            let rtt = Duration::from_nanos(rtt);
            live.observed
                .quality
                .learn(index, |baseline| baseline.after(seq, rtt, &policy));
        }
    }
}

/// Returns how much some hosts suffer from a gray failure.
pub fn measure(
    gray: &GrayFailures,
    overview: &Overview<'_>,
    kind: IncidentKind,
    hosts: &[TargetIndex],
) -> Option<Measurement> {
    let sample = hosts
        .iter()
        .step_by(hosts.len().div_ceil(MOST_MEASURED).max(1));
    let readings = || {
        sample
            .filter_map(|&host| overview.reading(host))
            .filter(is_evidence)
            .collect::<Vec<_>>()
    };
    match kind {
        IncidentKind::Loss => {
            // The last traces of loss that has ended are not its rate.
            let is_lossy = |host: &&TargetIndex| {
                matches!(gray.conditions.get(host), Some(HostCondition::Symptom(_)))
            };
            measure_loss(&readings())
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

fn measure_loss(readings: &[TargetReading<'_>]) -> Option<Measurement> {
    let histories: Vec<_> = readings
        .iter()
        .map(|reading| reading.loss().pings())
        .collect();
    let rate = loss::episode_rate(&histories)?;
    let broken_port = |reading: &TargetReading<'_>| {
        let worst = reading.worst_path()?;
        let port = reading.source_port(worst.path)?;
        let others: f64 = reading
            .paths()
            .filter(|path| path.0 != port)
            .map(|path| path.1)
            .sum();
        (others <= worst.loss / 4.0).then(|| (port, reading.paths().count() as u8))
    };
    let broken: Vec<_> = readings.iter().filter_map(broken_port).collect();
    let one_path = broken.first().filter(|_| 2 * broken.len() > readings.len());
    Some(Measurement::Loss {
        permille: (rate * 1e3).round() as u32,
        one_path_of: one_path.map(|&(_, paths)| paths),
        source_port: one_path
            .filter(|_| readings.len() == 1)
            .map(|&(port, _)| port),
    })
}

fn median<T: Ord + Copy>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values: Vec<_> = values.collect();
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}
