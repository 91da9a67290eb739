//! What a snapshot shows of a target or a service.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Probe, Service, Target};
use heartprobe_rows::{
    Observed, histograms::RttHistogram, path_quality::MtuStatus, paths::WorstPath,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    baseline::RttBaseline, cause::Cause, connection::Failure, loss::LossHistory, verdict::State,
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

/// How many pongs without a time can be newer than the last one with a time: one may just be written.
const FRESH: u32 = 1;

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
    row: &'a Row,
}

/// Returns the cause of a verdict on a target with these services. If one of them is the reason, its current verdict counts; of
/// several dead ones that of the first that died.
pub fn cause_with_service(
    verdict: Verdict,
    probe: Probe,
    services: impl Iterator<Item = (Verdict, Arc<str>)>,
) -> Cause {
    let mut reason = None;
    let cause = verdict.cause(|comes| {
        let rank = |(service, _): &(Verdict, Arc<str>)| {
            let fits = match (comes, service.state()) {
                (true, State::Up) | (false, State::Critical) => 1,
                (false, State::Dead) => 2,
                _ => 0,
            };
            (fits, Reverse(service.since()))
        };
        let service = services.max_by_key(rank);
        reason = service.as_ref().map(|(service, _)| *service);
        service.map_or_else(|| "a service".into(), |(_, name)| name)
    });
    let dead = reason.filter(|service| service.state() == State::Dead);
    let has_failed = dead.map(|service| {
        let cause = service.bare_cause();
        matches!(cause, Cause::FailureReported(_))
    });
    let cause = match (cause, has_failed) {
        (Cause::ServiceSilent(name) | Cause::HostSilent(name), Some(true)) => {
            Cause::FailureReported(name)
        }
        (Cause::FailureReported(name), Some(false)) if verdict.state() == State::Zombie => {
            Cause::ServiceSilent(name)
        }
        (Cause::FailureReported(name), Some(false)) => Cause::HostSilent(name),
        // Without services nothing else makes a zombie.
        (Cause::ServiceSilent(_), None) if reason.is_none() => Cause::PortClosed,
        (cause, _) => cause,
    };
    // Votes carry no cause, and an HTTP probe also fails on an open port.
    match (cause, probe) {
        (Cause::PortClosed, Probe::Http) => Cause::Failed(Failure::Elsewhere),
        (cause, _) => cause,
    }
}

impl<'a> ServiceReading<'a> {
    /// Reads a service of the snapshot; `None` if its target was removed.
    pub(super) fn new(
        snapshot: &'a Snapshot<'a>,
        index: ServiceIndex,
        service: &'a Service,
    ) -> Option<Self> {
        let Observed {
            table, sessions, ..
        } = &*snapshot.live.observed;
        let service_verdicts = &snapshot.live.published.service_verdicts;
        let target = snapshot.fleet.host_of(service)?;
        let row = sessions.row(table.rows(), index);
        Some(Self {
            service,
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
        self.verdict.cause(|_| self.service.name.clone())
    }

    /// Returns the age of its last beat; `None` before the first.
    pub fn beat_age(&self) -> Option<Duration> {
        let newest = self.row.newest_beat().at;
        (newest != 0).then(|| self.snapshot.age(Moment(newest)))
    }
}

impl<'a> TargetReading<'a> {
    /// Reads a target; `None` if there is none with this number.
    pub(super) fn new(snapshot: &'a Snapshot<'a>, index: TargetIndex) -> Option<Self> {
        let (table, verdicts) = (
            &snapshot.live.observed.table,
            &snapshot.live.published.verdicts,
        );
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

    /// Returns why it is in its state. If a service or a failed connection is the reason, the current one is shown.
    pub fn cause(&self) -> Cause {
        let services = self.services();
        let services = services.map(|service| (service.verdict, service.service.name.clone()));
        let cause = cause_with_service(self.verdict, self.class.probe, services);
        if matches!(cause, Cause::Failed(_) | Cause::PortClosed)
            && self.class.probe.is_connection()
            && let Some(failure) = self.snapshot.live.observed.connections.failure(self.index)
        {
            return Cause::Failed(failure);
        }
        self.snapshot
            .live
            .published
            .causes
            .complete(self.index, cause)
    }

    /// Returns what this monitor alone thinks of it.
    pub fn opinion(&self) -> State {
        self.snapshot
            .live
            .observed
            .target_states
            .opinion(self.index)
            .state
    }

    /// Returns whether it answers, so that what its last answer told is still news.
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
        self.snapshot
            .live
            .observed
            .target_states
            .opinion(self.index)
            .beats
    }

    /// Returns how many pings it missed in a row.
    pub fn missed(&self) -> u32 {
        self.snapshot
            .live
            .observed
            .target_states
            .get(self.index)
            .missed
    }

    /// Returns how many pings were sent.
    pub fn pings(&self) -> u32 {
        self.snapshot.live.observed.target_states.pings(self.index)
    }

    /// Returns how many answers were late.
    pub fn late(&self) -> u32 {
        self.snapshot.live.observed.target_states.late(self.index)
    }

    /// Returns how many pings were answered, including late answers.
    pub fn pongs(&self) -> u32 {
        self.row.received()
    }

    /// Returns how often its host has restarted; `None` if the host does not report its boots.
    pub fn boots(&self) -> Option<u32> {
        let boots = self.snapshot.live.observed.target_states.boots(self.index);
        (self.row.boot() != 0).then_some(boots)
    }

    /// Returns CPU load and used memory, of 1, as last reported; `None` if the host does not report them.
    pub fn health(&self) -> [Option<f64>; 2] {
        let health = self.row.health();
        let has_told = self.row.pong().0 != 0 || !self.class.pinged;
        let share = |told: u16| (has_told && told != u16::MAX).then(|| f64::from(told) / 10_000.0);
        [share((health >> 16) as u16), share(health as u16)]
    }

    /// Returns how far its host's clock is ahead of this machine's, ns, with an error of up to half the round-trip time; `None`
    /// if the host does not report its time.
    pub fn clock_offset(&self) -> Option<i64> {
        Some(self.exchange()?.offset(self.snapshot.wall.offset))
    }

    /// Returns how long the last ping took in each direction; `None` if the clocks do not show it: this machine's is not
    /// synchronised, or they differ by more than a ping takes.
    pub fn one_way_delays(&self) -> Option<OneWayDelays> {
        let exchange = self.exchange().filter(|_| self.snapshot.wall.right)?;
        let [forward, back] = exchange
            .delays(self.snapshot.wall.offset)?
            .map(Duration::from_nanos);
        Some(OneWayDelays { forward, back })
    }

    /// Returns the times that the host's newest pong reported.
    fn exchange(&self) -> Option<Exchange> {
        let told = self.snapshot.live.observed.table.clocks()[self.index].get()?;
        let (newest, _) = self.row.pong();
        (newest.wrapping_sub(told.seq) <= FRESH).then_some(told)
    }

    /// Returns whether some monitors of the cluster reach it and others do not, for longer than it takes to notice a death.
    pub fn is_disputed(&self) -> bool {
        let noticed = self.class.time_to_miss(self.class.policy.dead_after);
        let since = self.snapshot.disputes.get(&self.index);
        since.is_some_and(|&since| self.snapshot.age(since) > noticed)
    }

    /// Returns when the first certificate of its last handshake expires, s since the Unix epoch; `None` unless it is probed by HTTPS.
    pub fn certificate_expiry(&self) -> Option<u64> {
        self.class.http.as_ref()?.tls.as_ref()?;
        self.snapshot
            .live
            .observed
            .connections
            .certificate_expiry(self.index)
    }

    /// Returns whether it is flapping.
    pub fn is_flapping(&self) -> bool {
        self.snapshot.flapping.contains(&RowIndex(self.index.0))
    }

    /// Returns which of its last pings were lost; none while it does not answer.
    pub fn loss(&self) -> LossHistory {
        let history = self.snapshot.live.observed.target_states.loss(self.index);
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

    /// Returns what was learnt from its round-trip times.
    pub fn baseline(&self) -> RttBaseline {
        self.snapshot.live.observed.quality.baseline(self.index)
    }

    /// Returns what its large pings have shown.
    pub fn mtu(&self) -> MtuStatus {
        let status = self
            .class
            .mtu
            .map(|_| self.snapshot.live.observed.quality.mtu(self.index));
        status.unwrap_or(MtuStatus::Fine)
    }

    /// Returns why it is in maintenance, if it is.
    pub fn maintenance(&self) -> Option<&'a MaintenanceWindow> {
        Some(self.snapshot.maintenance.get(&self.index)?)
    }

    /// Returns the path that loses significantly more pings than the others, if there is one.
    pub fn worst_path(&self) -> Option<WorstPath> {
        self.snapshot.live.observed.paths.worst(self.index)
    }

    /// Returns the source port of each of its paths, and the share of pings by it that are lost, of 1. There are none if it has
    /// only one path.
    pub fn paths(&self) -> impl Iterator<Item = (u16, f64)> {
        let losses = self
            .snapshot
            .live
            .observed
            .paths
            .losses(self.index)
            .zip(0..);
        losses.filter_map(|(loss, path)| Some((self.source_port(path)?, loss?)))
    }

    /// Returns the source port of its pings by a path; `None` if there is none.
    pub fn source_port(&self, path: u32) -> Option<u16> {
        let ports = self.snapshot.live.ports.get().copied().unwrap_or_default();
        let family = usize::from(self.target.address.is_some_and(|at| at.ip().is_ipv6()));
        ports.port(family, self.row.round(), path)
    }

    /// Returns its round-trip times since the start; `None` if its class has no histogram for each target.
    pub fn rtt_histogram(&self) -> Option<RttHistogram> {
        let histograms = &self.snapshot.live.observed.rtt_histograms;
        let has_one = self.class.own_histogram && self.class.pinged;
        has_one.then(|| histograms.get(self.index))
    }

    /// Returns the round-trip times of its last pings, oldest first; `None`: missed. Large fleets keep none.
    pub fn recent_rtts(&self) -> Vec<Option<Duration>> {
        self.snapshot.live.observed.recent_pings.get(self.index)
    }

    /// Returns the last round-trip time; `None` before the first pong.
    pub fn rtt(&self) -> Option<Duration> {
        let (seq, nanos) = self.row.pong();
        (seq != 0).then(|| Duration::from_nanos(nanos.into()))
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::{Fleet, Group};
    use heartprobe_rows::table::Table;

    use super::*;
    use crate::snapshot::{Live, RealtimeClock};

    #[test]
    fn zombie_names_the_service_that_is_dead_now() {
        let verdict =
            |state, cause, since: u64| Verdict::new(state, &cause, Moment(since * 1_000_000));
        let reported = |name: &str| Cause::FailureReported(name.into());
        let silent = |name: &str| Cause::ServiceSilent(name.into());
        let up = verdict(State::Up, Cause::Beats, 9);
        let failed = verdict(State::Dead, reported(""), 5);
        let ended = verdict(State::Dead, Cause::SessionEnded, 6);
        for (backup, db, expected) in [
            (failed, up, reported("backup")),
            (failed, ended, reported("backup")),
            (up, ended, silent("db")),
            (up, failed, reported("db")),
        ] {
            for cause in [reported("backup"), silent("backup")] {
                let zombie = verdict(State::Zombie, cause, 5);
                let services = [(backup, "backup".into()), (db, "db".into())];
                assert_eq!(
                    cause_with_service(zombie, Probe::Heartprobe, services.into_iter()),
                    expected
                );
            }
        }
        let zombie = verdict(State::Zombie, silent(""), 5);
        assert_eq!(
            [Probe::Tcp, Probe::Http].map(|probe| cause_with_service(
                zombie,
                probe,
                [].into_iter()
            )),
            [Cause::PortClosed, Cause::Failed(Failure::Elsewhere)]
        );
    }

    #[test]
    fn one_way_delays_require_two_correct_clocks_and_recent_times() {
        let group = Group {
            name: "a".into(),
            labels: [].into(),
            gone: false,
        };
        let live = Live::new(Arc::new(Table::in_memory(1).unwrap()), 1, 1);
        live.fleet.store(Arc::new(Fleet {
            groups: vec![group],
            classes: vec![Class::default()],
            targets: vec![Some(Target::default())],
            ..Fleet::default()
        }));
        let told = |right| {
            let mut snapshot = live.snapshot();
            snapshot.wall = RealtimeClock {
                offset: 1_000_000,
                right,
            };
            let reading = TargetReading::new(&snapshot, TargetIndex(0)).unwrap();
            (reading.clock_offset(), reading.one_way_delays())
        };
        assert_eq!(told(true), (None, None), "nothing was told");

        let (row, clock) = (
            &live.observed.table.rows()[0],
            &live.observed.table.clocks()[0],
        );
        let pong = |received| {
            let seq = row.open();
            row.record(seq, 900, false, u32::MAX, 0);
            if let Some(exchange) = Exchange::new(seq, 50, received, received, 900) {
                clock.set(exchange);
            }
        };
        pong(1_000_050 + 300);
        let one_way_delays = OneWayDelays {
            forward: Duration::from_nanos(300),
            back: Duration::from_nanos(600),
        };
        assert_eq!(told(true), (Some(-150), Some(one_way_delays)));
        assert_eq!(
            told(false),
            (Some(-150), None),
            "this machine's clock is free"
        );
        pong(1_000_050 + 1_000);
        assert_eq!(told(true), (Some(550), None), "the way back is negative");
        pong(0);
        pong(0);
        assert_eq!(told(true), (None, None), "it tells none any more");
    }
}
