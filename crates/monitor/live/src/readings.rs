//! What a snapshot shows of a target or a service.

use std::{cmp::Reverse, hint::black_box, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Detail, Probe, Service, Target, TargetId};
use heartprobe_rows::{
    Observed,
    histograms::RttHistogram,
    marks::union,
    path_quality::MtuStatus,
    paths::WorstPath,
    recent_pings::{OverdueReplies, PingResult},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    baseline::RttBaseline,
    cause::{Cause, DeadService},
    connection::{FailedProbe, Failure},
    loss::LossHistory,
    verdict::State,
};
use probe_common::{
    clock::Exchange,
    index::{RowIndex, ServiceIndex, TargetIndex},
    row::Row,
};

use super::{maintenance::MaintenanceWindow, snapshot::Snapshot, verdicts::Verdict};

/// How long a ping takes in each direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OneWayDelays {
    /// From the monitor to the host.
    pub forward: Duration,
    /// From the host to the monitor.
    pub back: Duration,
}

/// A host's timestamp is current if at most this many pongs have followed it. One is allowed, because a pong and its timestamp
/// are not written atomically.
const MAX_PONGS_SINCE_TIMESTAMP: u32 = 1;

/// How many targets are loaded into the CPU's cache together.
pub(crate) const PREFETCHED: usize = 32;

/// All data of one target.
#[derive(Debug)]
pub struct TargetReading<'a> {
    /// Its number in the fleet.
    pub index: TargetIndex,
    /// The target.
    pub target: &'a Target,
    /// Its settings.
    pub class: &'a Class,
    /// Its verdict.
    pub verdict: Verdict,
    snapshot: &'a Snapshot<'a>,
    row: &'a Row,
}

/// All data of one service.
#[derive(Debug)]
pub struct ServiceReading<'a> {
    /// The service.
    pub service: &'a Service,
    /// Its target.
    pub target: &'a Target,
    /// The number of its target's group.
    pub group: u32,
    /// Its verdict.
    pub verdict: Verdict,
    /// Beats that have arrived so far, each counted once.
    pub beats: u32,
    /// Beats lost so far.
    pub lost: u32,
    /// How often its sender has restarted.
    pub restarts: u32,
    /// Whether it is flapping.
    pub is_flapping: bool,
    snapshot: &'a Snapshot<'a>,
    index: ServiceIndex,
    row: &'a Row,
}

/// Returns the cause of a target's verdict. If a service caused the verdict, the cause reflects that service's current state.
/// The cause of a zombie names all its dead services.
pub fn cause_with_service(
    verdict: Verdict,
    probe: Probe,
    services: impl Iterator<Item = (Verdict, Arc<str>)>,
) -> Cause {
    let mut reason = None;
    let mut all_dead = Vec::new();
    let cause = verdict.cause(|is_beating| {
        let rank = |(service, _): &(Verdict, Arc<str>)| {
            let fits = match (is_beating, service.state()) {
                (true, State::Up) | (false, State::Critical) => 1,
                (false, State::Dead) => 2,
                _ => 0,
            };
            // If none fits, the service in question has just recovered.
            let recovered = (fits == 0).then(|| service.since());
            (fits, recovered, Reverse(service.since()))
        };
        let services = services.inspect(|service| {
            all_dead.extend((service.0.state() == State::Dead).then(|| service.clone()));
        });
        let service = services.max_by_key(rank);
        reason = service.as_ref().map(|(service, _)| *service);
        service.map_or_else(|| "a service".into(), |(_, name)| name)
    });
    let has_failed = |service: Verdict| matches!(service.bare_cause(), Cause::FailureReported(_));
    if verdict.state() == State::Zombie && all_dead.len() > 1 {
        all_dead.sort_by_key(|(service, _)| service.since());
        let services = all_dead
            .into_iter()
            .map(|(service, name)| DeadService { name, has_failed: has_failed(service) });
        return Cause::ServicesDead(services.collect());
    }
    let dead = reason.filter(|service| service.state() == State::Dead);
    let cause = match (cause, dead.map(has_failed)) {
        (Cause::ServiceSilent(name) | Cause::HostSilent(name), Some(true)) => {
            Cause::FailureReported(name)
        }
        (Cause::FailureReported(name), Some(false)) if verdict.state() == State::Zombie => {
            Cause::ServiceSilent(name)
        }
        (Cause::FailureReported(name), Some(false)) => Cause::HostSilent(name),
        // A target without services can be a zombie only because its port is closed.
        (Cause::ServiceSilent(_), None) if reason.is_none() => Cause::PortClosed,
        (cause, _) => cause,
    };
    // Votes carry no cause, and these probes also fail on an open port.
    match (cause, probe) {
        (Cause::PortClosed, probe) if probe.measures_server() => {
            Cause::Failed(Failure::Elsewhere.into())
        }
        (cause, _) => cause,
    }
}

impl Snapshot<'_> {
    /// Returns the readings of the targets in `of`, or of all targets in index order.
    pub fn readings<'b>(
        &'b self,
        of: Option<&'b [TargetIndex]>,
    ) -> impl Iterator<Item = TargetReading<'b>> {
        let count = of.map_or(self.fleet.targets.len(), <[_]>::len);
        (0..count).filter_map(move |at| {
            if let Some(of) = of.filter(|_| at.is_multiple_of(PREFETCHED)) {
                self.prefetch(of[at..].iter().copied().take(PREFETCHED));
            }
            TargetReading::new(self, of.map_or(TargetIndex(at as u32), |of| of[at]))
        })
    }

    /// Loads scattered targets into the CPU's cache, so that their misses overlap.
    pub(crate) fn prefetch(&self, targets: impl Iterator<Item = TargetIndex>) {
        for index in targets {
            if let Some(target) = self.fleet.targets.get(index.get()) {
                black_box(target.as_ref().map(|target| target.class));
                black_box(self.verdict(index));
            }
        }
    }

    /// Returns the target with this id.
    pub fn target(&self, id: &TargetId) -> Option<TargetReading<'_>> {
        self.reading(self.fleet.find(id)?)
    }

    /// Returns the target with this number.
    pub fn reading(&self, index: TargetIndex) -> Option<TargetReading<'_>> {
        TargetReading::new(self, index)
    }

    /// Returns the targets that have their own series; `None`: all of them.
    pub fn detailed(&self) -> Option<Vec<TargetIndex>> {
        let is_exception = |reading: &TargetReading<'_>| {
            let usual = matches!(reading.verdict.state(), State::Up | State::Pending);
            !usual || reading.is_flapping() || reading.is_lossy() || reading.worst_path().is_some()
        };
        match self.fleet.detail {
            Detail::All => None,
            Detail::Groups => Some(Vec::new()),
            Detail::Exceptions => {
                let live = self.live;
                let len = self.fleet.targets.len();
                let flapping: Vec<_> = self.flapping.iter().map(|row| TargetIndex(row.0)).collect();
                // In a start, all targets are pending.
                let mut unwell = live.published.verdicts.other_than_up(len);
                unwell.retain(|&target| self.verdict(target).state() != State::Pending);
                let candidates = union(&[
                    &unwell,
                    &live.observed.target_states.troubled(len),
                    &live.observed.paths.with_loss(len),
                    &flapping,
                ]);
                let exceptions = self.readings(Some(&candidates)).filter(is_exception);
                Some(exceptions.map(|reading| reading.index).collect())
            }
        }
    }

    /// Returns all services in the order of their numbers.
    pub fn services(&self) -> impl Iterator<Item = ServiceReading<'_>> {
        let services = self.fleet.services();
        services.filter_map(|(index, service)| ServiceReading::new(self, index, service))
    }
}

impl<'a> ServiceReading<'a> {
    /// Reads a service of the snapshot; `None` if its target was removed.
    pub(super) fn new(
        snapshot: &'a Snapshot<'a>,
        index: ServiceIndex,
        service: &'a Service,
    ) -> Option<Self> {
        let Observed { table, sessions, .. } = &*snapshot.live.observed;
        let service_verdicts = &snapshot.live.published.service_verdicts;
        let target = snapshot.fleet.host_of(service)?;
        let row = sessions.row(table.rows(), index);
        Some(Self {
            service,
            index,
            target,
            group: snapshot.fleet.class_of(target).group,
            verdict: service_verdicts.get(index),
            beats: row.received(),
            lost: sessions.lost(index),
            restarts: sessions.restarts(index),
            is_flapping: snapshot.flapping.contains(&sessions.row_index(index)),
            snapshot,
            row,
        })
    }

    /// Returns why it is in its state.
    pub fn cause(&self) -> Cause {
        let Snapshot { live, fleet, .. } = self.snapshot;
        let cause = self.verdict.cause(|_| self.service.name.clone());
        live.check_failures.explain_service(cause, fleet, self.service)
    }

    /// Returns the length of the restart that it has announced, counted from its last beat.
    pub fn restart_time(&self) -> Option<Duration> {
        let sessions = &self.snapshot.live.observed.sessions;
        let beat = self.row.newest_beat();
        let details = sessions.is_heard(self.index).then(|| sessions.details(self.index))?;
        details.restart.until(beat.seq).0.checked_sub(beat.at).map(Duration::from_nanos)
    }

    /// Returns what this monitor alone thinks of it.
    pub fn opinion(&self) -> State {
        self.snapshot.live.observed.sessions.state(self.index)
    }

    /// Returns its session timeout, which its sender may have chosen.
    pub fn session_timeout(&self) -> Duration {
        let asked = self.row.newest_beat().session;
        Duration::from_nanos(self.service.policy.limits(asked).timeout)
    }

    /// Returns the age of its last beat; `None` before the first.
    pub fn beat_age(&self) -> Option<Duration> {
        self.last_beat().map(|at| self.snapshot.age(at))
    }

    /// Returns when its last beat arrived; `None` before the first.
    pub fn last_beat(&self) -> Option<Moment> {
        let newest = self.row.newest_beat().at;
        (newest != 0).then_some(Moment(newest))
    }
}

impl<'a> TargetReading<'a> {
    /// Reads a target; `None` if there is none with this number.
    #[inline]
    pub(super) fn new(snapshot: &'a Snapshot<'a>, index: TargetIndex) -> Option<Self> {
        let table = &snapshot.live.observed.table;
        let verdicts = &snapshot.live.published.verdicts;
        let target = snapshot.fleet.target(index)?;
        Some(Self {
            index,
            target,
            class: snapshot.fleet.class_of(target),
            verdict: verdicts.get(index),
            snapshot,
            row: &table.rows()[index],
        })
    }

    fn observed(&self) -> &'a Observed {
        &self.snapshot.live.observed
    }

    /// Returns why it is in its state. If a service or a failed connection is the reason, the current one is shown.
    pub fn cause(&self) -> Cause {
        let services = self.services();
        let services = services.map(|service| (service.verdict, service.service.name.clone()));
        let cause = cause_with_service(self.verdict, self.class.probe, services);
        if matches!(cause, Cause::Failed(_) | Cause::PortClosed)
            && let Some(failure) = self.last_failure()
        {
            return Cause::Failed(failure);
        }
        let Snapshot { live, fleet, .. } = self.snapshot;
        let cause = live.published.causes.complete(self.index, self.with_wrong_key(cause));
        live.check_failures.explain_host(cause, self.verdict.state(), fleet, self.index)
    }

    /// Returns how it has last failed a probe that connects.
    pub fn last_failure(&self) -> Option<FailedProbe> {
        if !self.class.probe.is_connection() {
            return None;
        }
        self.observed().connections.failure(self.index)
    }

    /// Adds invalid signatures to a cause that they can explain.
    fn with_wrong_key(&self, cause: Cause) -> Cause {
        let needs_key = match cause {
            Cause::Missed(_) => self.class.probe == Probe::Heartprobe,
            Cause::ServicesDead(ref services) => services.iter().any(|service| !service.has_failed),
            Cause::ReachableFrom(0, _)
            | Cause::ServiceSilent(_)
            | Cause::HostSilent(_)
            | Cause::RestartAnnounced => true,
            _ => false,
        };
        if needs_key && self.sends_with_wrong_key() {
            return Cause::WrongKey(cause.into());
        }
        cause
    }

    /// As for valid heartbeats, the address counts only if the claimed name is no other host's.
    fn sends_with_wrong_key(&self) -> bool {
        let wrong_keys = &self.observed().wrong_keys;
        let now = self.snapshot.at;
        let name = self.services().next().map(|service| service.service.identity[0]);
        let claimed = || wrong_keys.name_at(self.target.address?.ip(), now);
        name.is_some_and(|name| wrong_keys.has_name(name, now))
            || claimed().is_some_and(|name| !self.snapshot.live.expects_beats_of(name))
    }

    /// Returns what this monitor alone thinks of it.
    pub fn opinion(&self) -> State {
        self.observed().target_states.opinion(self.index).state
    }

    /// Returns whether the target answers. Only then is the data from its last reply current.
    pub fn answers(&self) -> bool {
        let is_silent = self.missed() >= self.class.policy.critical_after.into();
        !is_silent && !matches!(self.opinion(), State::Dead | State::Unknown)
    }

    /// Returns its services.
    pub fn services(&self) -> impl Iterator<Item = ServiceReading<'a>> {
        let snapshot = self.snapshot;
        let services = snapshot.fleet.services_of(self.index);
        services.filter_map(|(index, service)| ServiceReading::new(snapshot, index, service))
    }

    /// Returns whether its beats arrive; `None` if it has no services.
    pub fn beats(&self) -> Option<bool> {
        self.observed().target_states.opinion(self.index).beats
    }

    /// Returns how many pings it missed in a row.
    pub fn missed(&self) -> u32 {
        self.observed().target_states.get(self.index).missed
    }

    /// Returns how many pings were sent.
    pub fn pings(&self) -> u32 {
        self.observed().target_states.pings(self.index)
    }

    /// Returns how many scheduled pings were answered or missed; `None` if it is not pinged.
    pub fn scheduled_pings(&self) -> Option<u32> {
        let states = &self.observed().target_states;
        self.class.pinged.then(|| states.scheduled(self.index))
    }

    /// Returns how many scheduled pings were missed; `None` if it is not pinged.
    pub fn scheduled_pings_missed(&self) -> Option<u32> {
        let states = &self.observed().target_states;
        self.class.pinged.then(|| states.scheduled_missed(self.index))
    }

    /// Returns the round-trip time above which an answer is late.
    pub fn late_after(&self) -> Duration {
        self.observed().distances.late_after(self.index, self.class)
    }

    /// Returns how many answers were late.
    pub fn late(&self) -> u32 {
        self.observed().target_states.late(self.index)
    }

    /// Returns how many pings were answered, including late answers.
    pub fn pongs(&self) -> u32 {
        self.row.received()
    }

    /// Returns how often its host has restarted; `None` if the host does not report its boots.
    pub fn boots(&self) -> Option<u32> {
        let boots = self.observed().target_states.boots(self.index);
        (self.row.boot() != 0).then_some(boots)
    }

    /// Returns the CPU and memory utilisation from 0 to 1, as last reported. Each is `None` unless the host reports it.
    pub fn health(&self) -> [Option<f64>; 2] {
        let health = self.row.health();
        let has_reported = self.row.pong().0 != 0 || !self.class.pinged;
        let fraction = |reported: u16| {
            (has_reported && reported != u16::MAX).then(|| f64::from(reported) / 10_000.0)
        };
        [fraction((health >> 16) as u16), fraction(health as u16)]
    }

    /// Returns how far its host's clock is ahead of this machine's, ns, with an error of up to half the round-trip time; `None`
    /// if the host does not report its time.
    pub fn clock_offset(&self) -> Option<i64> {
        Some(self.exchange()?.offset(self.snapshot.wall.offset))
    }

    /// Returns how long the last ping took in each direction; `None` if the clocks do not show it: this machine's is not
    /// synchronised, or they differ by more than a ping takes.
    pub fn one_way_delays(&self) -> Option<OneWayDelays> {
        let exchange = self.exchange().filter(|_| self.snapshot.wall.is_synchronised)?;
        let [forward, back] = exchange.delays(self.snapshot.wall.offset)?.map(Duration::from_nanos);
        Some(OneWayDelays { forward, back })
    }

    /// Returns how much of the last round trip the host spent itself, if it reports its times.
    pub fn host_time(&self) -> Option<Duration> {
        let (seq, rtt_ns) = self.row.pong();
        let exchange = self.exchange().filter(|exchange| exchange.seq == seq)?;
        Some(Duration::from_nanos(rtt_ns.checked_sub(exchange.delay)?.into()))
    }

    /// Returns the times that the host's newest pong reported.
    fn exchange(&self) -> Option<Exchange> {
        let reported = self.observed().table.clocks()[self.index].get()?;
        let (newest, _) = self.row.pong();
        (newest.wrapping_sub(reported.seq) <= MAX_PONGS_SINCE_TIMESTAMP).then_some(reported)
    }

    /// Returns whether some monitors of the cluster reach it and others do not, for longer than it takes to notice a death.
    pub fn is_disputed(&self) -> bool {
        let noticed = self.class.time_to_miss(self.class.policy.dead_after);
        let since = self.snapshot.disputes.get(&self.index);
        since.is_some_and(|&since| self.snapshot.age(since) > noticed)
    }

    /// Returns when the first certificate of its last handshake expires, s since the Unix epoch; `None` unless its probe uses TLS.
    pub fn certificate_expiry(&self) -> Option<u64> {
        self.class.query.as_ref().filter(|query| query.may_use_tls())?;
        self.observed().connections.certificate_expiry(self.index)
    }

    /// Returns whether it is flapping.
    pub fn is_flapping(&self) -> bool {
        self.snapshot.flapping.contains(&RowIndex(self.index.0))
    }

    /// Returns which of its last pings were lost; none while it does not answer.
    pub fn loss(&self) -> LossHistory {
        let history = self.observed().target_states.loss(self.index);
        if history.pings() == 0
            || self.class.pinged
                && self.opinion() != State::Dead
                && self.opinion() != State::Unknown
        {
            history
        } else {
            LossHistory::default()
        }
    }

    /// Returns whether it lives, but loses too many pings.
    pub fn is_lossy(&self) -> bool {
        self.loss().is_lossy()
    }

    /// Returns the baseline of its round-trip times.
    pub fn baseline(&self) -> RttBaseline {
        self.observed().quality.baseline(self.index)
    }

    /// Returns the result of its MTU check.
    pub fn mtu(&self) -> MtuStatus {
        let status = self.class.mtu.map(|_| self.observed().quality.mtu(self.index));
        status.unwrap_or(MtuStatus::Fine)
    }

    /// Returns why it is in maintenance, if it is.
    pub fn maintenance(&self) -> Option<&'a MaintenanceWindow> {
        Some(self.snapshot.maintenance.get(&self.index)?)
    }

    /// Returns the path that loses significantly more pings than the others, if there is one.
    pub fn worst_path(&self) -> Option<WorstPath> {
        self.observed().paths.worst(self.index)
    }

    /// Returns the source port of each path, with the fraction of pings lost on that path. A target with a single path returns
    /// nothing.
    pub fn paths(&self) -> impl Iterator<Item = (u16, f64)> {
        let losses = self.observed().paths.losses(self.index).zip(0..);
        losses.filter_map(|(loss, path)| Some((self.source_port(path)?, loss?)))
    }

    /// Returns the source port that a path uses, or `None` if the path does not exist.
    pub fn source_port(&self, path: u32) -> Option<u16> {
        let ports = self.snapshot.live.ports.get().copied().unwrap_or_default();
        let family = usize::from(self.target.address.is_some_and(|at| at.ip().is_ipv6()));
        ports.port(family, ports.steer(self.row.round(), 0, path as u8), 0)
    }

    /// Returns its round-trip times since the start; `None` if its class has no histogram for each target.
    pub fn rtt_histogram(&self) -> Option<RttHistogram> {
        let histograms = &self.observed().rtt_histograms;
        let has_one = self.class.own_histogram && self.class.pinged;
        has_one.then(|| histograms.get(self.index))
    }

    /// Returns its last scheduled pings, oldest first. Large fleets keep none.
    pub fn recent_pings(&self) -> Vec<PingResult> {
        self.observed().recent_pings.get(self.index).collect()
    }

    /// Returns for how long it has had its verdict.
    pub fn verdict_age(&self) -> Duration {
        self.snapshot.age(self.verdict.since())
    }

    /// Returns the jitter of its recent pings; `None` while it does not answer.
    pub fn jitter(&self) -> Option<Duration> {
        let is_current = self.class.pinged && self.answers();
        is_current.then(|| self.observed().recent_pings.jitter(self.index))?
    }

    /// Returns its replies that came after the timeout, if there were any. Large fleets keep none.
    pub fn overdue_replies(&self) -> Option<OverdueReplies> {
        self.observed().recent_pings.overdue(self.index)
    }

    /// Returns the last round-trip time; `None` before the first pong.
    pub fn rtt(&self) -> Option<Duration> {
        let (seq, nanos) = self.observed().pong(self.index);
        (seq != 0).then(|| Duration::from_nanos(nanos))
    }
}

#[cfg(test)]
mod tests;
