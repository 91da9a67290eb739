//! The engine for probes that connect. The prober only hands them over to the threads of their
//! [`Lane`], so that none delays a ping. A fleet without them starts no thread.
//!
//! Each probe in flight takes a file descriptor. When descriptors run out, the monitor closes
//! unanswered probes early, beginning with those of dead hosts, and counts them as unsent. Hosts
//! that answer promptly stay `up`. Silent hosts may be `unknown` for a while before they are
//! `dead`.

mod attempt;
mod chains;
mod datagram;
mod dialer;
mod elapsed;
mod exchange;
mod lane;
mod load;
mod pool;
mod redirects;
mod worker;

use std::{io, net::SocketAddr, sync::Arc};

use heartprobe_fleet::Fleet;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::{resolve::VanishedNames, udp::Waker};
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_rows::{
    Observed, engine::EndedConnection, in_flight::Departure, received::ReceiveCounters,
};
use probe_common::index::TargetIndex;

pub(crate) use self::attempt::refusal;
pub use self::{
    attempt::{ConnectionRequest, ProbeOutcome},
    dialer::{Dialer, descriptor_limit},
};
use self::{
    lane::Lane,
    pool::Pool,
    worker::{DueProbe, Recorder, Worker},
};

/// The connections of one prober.
pub struct ConnectionEngine {
    recorder: Recorder,
    /// The newest fleet, once one has had such probes.
    fleet: Option<Arc<Fleet>>,
    /// The type of service or traffic class, unless a class has its own.
    pub traffic_class: u8,
    /// Wakes the prober when connections have ended.
    pub prober: Option<Waker>,
    /// By [`Lane`]. They outlive their last class, whose probes may still be in flight.
    pools: [Pool; Lane::ALL.len()],
    log_limit: LogLimit<()>,
}

impl ConnectionEngine {
    /// Creates it without threads.
    pub fn new(
        observed: Arc<Observed>,
        metrics: Arc<MonitorMetrics>,
        counters: Arc<ReceiveCounters>,
    ) -> Self {
        Self {
            recorder: Recorder { observed, metrics, counters },
            fleet: None,
            traffic_class: 0,
            prober: None,
            pools: Default::default(),
            log_limit: LogLimit::default(),
        }
    }

    /// Sets the fleet. The classes of the one before keep their numbers in it.
    pub fn set_fleet(&mut self, fleet: &Arc<Fleet>) {
        let mut classes = fleet.classes.iter();
        self.fleet = classes.any(|class| class.probe.is_connection()).then(|| fleet.clone());
    }

    /// Takes its own targets out of `targets`, and hands them to the threads. Returns those that it could not reach.
    pub(super) fn send(
        &mut self,
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Vec<TargetIndex> {
        let mut unreached = Vec::new();
        let Some(fleet) = self.fleet.clone() else {
            return unreached;
        };
        let observed = self.recorder.observed.clone();
        let rows = observed.table.rows();
        let at = clock::monotonic();
        let vanished = observed.vanished_names.load();
        for lane in Lane::ALL {
            let is_own = |target: &mut TargetIndex| {
                Lane::of(fleet.classes[rows[*target].class().get()].probe) == Some(lane)
            };
            let of_lane: Vec<_> = targets.extract_if(.., is_own).collect();
            if of_lane.is_empty() || !self.provide_threads(lane) {
                unreached.extend(of_lane);
                continue;
            }
            let mut probes = Vec::with_capacity(of_lane.len());
            for target in of_lane {
                let row = &rows[target];
                let to = row.address().map(|(address, port)| SocketAddr::new(address.ip(), port));
                let lacks_name = lacks_its_name(&fleet, target, &vanished);
                if to.is_none() && !lacks_name {
                    unreached.push(target);
                    continue;
                }
                let seq = row.open();
                probes.push(DueProbe { target, seq, at, to, lacks_name, class: row.class() });
                departures.push(Departure { target, seq, at, left: true });
            }
            self.pools[lane as usize].submit(&fleet, self.traffic_class, probes);
        }
        unreached
    }

    /// Starts a thread for a lane that needs one more. Returns whether it has any.
    fn provide_threads(&mut self, lane: Lane) -> bool {
        let pool = &mut self.pools[lane as usize];
        if pool.needs_thread() {
            match Worker::start(lane, self.recorder.clone(), self.prober.clone()) {
                Ok(started) => pool.workers.push(started),
                Err(error) if self.log_limit.count((), clock::monotonic()).is_some() => {
                    tracing::warn!(
                        "cannot start a thread for {}: {error}; raise TasksMax or LimitNOFILE. \
                         Probes that cannot be made count as unsent, not as missed",
                        lane.name()
                    );
                }
                Err(_) => {}
            }
        }
        !pool.workers.is_empty()
    }

    /// Returns the connections that have ended since the last call.
    ///
    /// # Errors
    /// If a thread has ended.
    pub(super) fn ended(&self) -> io::Result<Vec<EndedConnection>> {
        let mut ended = Vec::new();
        for worker in self.pools.iter().flat_map(|pool| &pool.workers) {
            worker.collect(&mut ended)?;
        }
        Ok(ended)
    }
}

/// Returns whether a target fails because DNS has no address for its name.
fn lacks_its_name(fleet: &Fleet, target: TargetIndex, vanished: &VanishedNames) -> bool {
    let is_vanished = |name: &str| vanished.contains_key(&*name.to_ascii_lowercase());
    !vanished.is_empty()
        && fleet.target(target).is_some_and(|target| {
            fleet.class_of(target).checks_names() && target.host_name().is_some_and(is_vanished)
        })
}
