//! The engine for probes that connect. The prober only hands them over: TCP probes have one thread, and TLS and HTTP probes another,
//! so that no TLS handshake delays a TCP probe, and neither delays a ping. A fleet without them starts none.
//!
//! Each probe in flight takes a file descriptor. When descriptors run out, the monitor closes
//! unanswered probes early, beginning with those of dead hosts, and counts them as unsent. Hosts
//! that answer promptly stay `up`. Silent hosts may be `unknown` for a while before they are
//! `dead`.

mod attempt;
mod chains;
mod dialer;
mod elapsed;
mod exchange;
mod redirects;
mod worker;

use std::{io, net::SocketAddr, sync::Arc};

use heartprobe_fleet::{Fleet, Probe};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::udp::Waker;
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_rows::{
    Observed, engine::EndedConnection, in_flight::Departure, received::ReceiveCounters,
};
use probe_common::index::TargetIndex;

pub(crate) use self::attempt::refusal;
use self::worker::{Batch, DueProbe, Recorder, Worker};
pub use self::{
    attempt::{ConnectionRequest, ProbeOutcome},
    dialer::{Dialer, descriptor_limit},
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
    /// For TCP, and for TLS and HTTP. They outlive their last class, whose probes may still be in flight.
    workers: [Option<Worker>; 2],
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
            workers: [None, None],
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
        for probe in [Probe::Tcp, Probe::Http] {
            let is_own =
                |target: &mut TargetIndex| match fleet.classes[rows[*target].class().get()].probe {
                    Probe::Tls => probe == Probe::Http,
                    other => other == probe,
                };
            let of_probe: Vec<_> = targets.extract_if(.., is_own).collect();
            let traffic_class = self.traffic_class;
            let worker = if of_probe.is_empty() { None } else { self.worker(probe) };
            let Some(worker) = worker else {
                unreached.extend(of_probe);
                continue;
            };
            let mut probes = Vec::with_capacity(of_probe.len());
            for target in of_probe {
                let row = &rows[target];
                let Some((address, port)) = row.address() else {
                    unreached.push(target);
                    continue;
                };
                let seq = row.open();
                let to = SocketAddr::new(address.ip(), port);
                probes.push(DueProbe { target, seq, at, to, class: row.class() });
                departures.push(Departure { target, seq, at, left: true });
            }
            worker.submit(Batch { fleet: fleet.clone(), traffic_class, probes });
        }
        unreached
    }

    /// Returns the thread for a kind of probe, which is started if necessary; `None` if that fails for now.
    fn worker(&mut self, probe: Probe) -> Option<&Worker> {
        let worker = &mut self.workers[usize::from(probe == Probe::Http)];
        if worker.is_none() {
            match Worker::start(probe, self.recorder.clone(), self.prober.clone()) {
                Ok(started) => *worker = Some(started),
                Err(error) if self.log_limit.count((), clock::monotonic()).is_some() => {
                    tracing::warn!(
                        "cannot start the thread for TCP or HTTP probes: {error}; raise TasksMax or LimitNOFILE. Until then they count as unsent, not as missed"
                    );
                }
                Err(_) => {}
            }
        }
        worker.as_ref()
    }

    /// Returns the connections that have ended since the last call.
    ///
    /// # Errors
    /// If a thread has ended.
    pub(super) fn ended(&self) -> io::Result<Vec<EndedConnection>> {
        let mut ended = Vec::new();
        for worker in self.workers.iter().flatten() {
            worker.collect(&mut ended)?;
        }
        Ok(ended)
    }
}
