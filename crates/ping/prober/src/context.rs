//! What every part of a prober may read: its targets, and the state of this machine's network.

use std::{hint::black_box, net::SocketAddr, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::network::Link;
use heartprobe_rows::{
    Observed,
    in_flight::PingInFlight,
    outages::{Excuse, HostPath, LocalOutages, Port},
};
use heartprobe_time::Moment;
use probe_common::{
    index::{InterfaceIndex, ServiceIndex, TargetIndex},
    maps::ProbePolicy,
    ports::Ports,
    row::Row,
};

use crate::{interruptions::Interruptions, ports::Host, schedule::Schedule, share::ProberShare};

/// How often the replies of other threads are read. It is shorter than any useful `timeout`.
const REPLY_POLL: Duration = Duration::from_millis(20);

/// The parts of a prober get a shared reference to it. Only the prober changes its fields.
pub(crate) struct Context {
    // Results for other threads.
    pub(crate) observed: Arc<Observed>,
    pub(crate) metrics: Arc<MonitorMetrics>,

    // What to probe.
    pub(crate) ports: Ports,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) classes: Arc<[ProbePolicy]>,
    pub(crate) share: ProberShare,
    pub(crate) schedule: Schedule,

    // Whether this machine can send and receive.
    pub(crate) links: Vec<Link>,
    /// The interface of each next hop.
    pub(crate) interfaces: Arc<[InterfaceIndex]>,
    pub(crate) outages: LocalOutages,
    replies_polled: Moment,
    pub(crate) interruptions: Interruptions,
}

impl Context {
    pub(crate) fn new(
        observed: Arc<Observed>,
        metrics: Arc<MonitorMetrics>,
        ports: Ports,
        share: ProberShare,
    ) -> Self {
        Self {
            observed,
            metrics,
            ports,
            fleet: Arc::default(),
            classes: Arc::default(),
            share,
            schedule: Schedule::new(),
            links: Vec::new(),
            interfaces: Arc::default(),
            outages: LocalOutages::default(),
            replies_polled: Moment(0),
            interruptions: Interruptions::default(),
        }
    }

    #[inline]
    pub(crate) fn row(&self, target: TargetIndex) -> &Row {
        &self.observed.table.rows()[target]
    }

    #[inline]
    pub(crate) fn class(&self, row: &Row) -> &Class {
        &self.fleet.classes[row.class().get()]
    }

    /// Returns whether this prober still has a target. If not, another prober judges it.
    #[inline]
    pub(crate) fn has_target(&self, target: TargetIndex) -> bool {
        self.share.of == 1 || self.schedule.has(target)
    }

    /// Returns the sequence number and the round-trip time (ns) of the answer to ping `seq`.
    #[inline]
    pub(crate) fn pong(&self, target: TargetIndex, row: &Row, seq: u32) -> (u32, u64) {
        let newest = self.observed.pong(target);
        if newest.0 == seq {
            return newest;
        }
        // If the timeout is as long as the interval, the next ping may be answered already.
        self.observed.target_states.previous_pong(target, row).unwrap_or(newest)
    }

    /// Returns why this machine may have lost a ping or its pong.
    pub(crate) fn excuse(&self, row: &Row, flight: PingInFlight) -> Option<Excuse> {
        let is_ipv6 = row.address().is_some_and(|(ip, _)| ip.v4().is_none());
        let first = self.ports.first[usize::from(is_ipv6)]?;
        let number = first.get().wrapping_add(self.port(row, flight).into());
        let path = self.host_path(flight.target);
        self.outages.excuse(&path, Port { is_ipv6, number }, flight.at)
    }

    /// Notes that the links of a target have carried a ping that was `sent` then, and its pong.
    #[inline(never)]
    pub(crate) fn note_reply(&mut self, target: TargetIndex, sent: Moment) {
        let path = self.host_path(target);
        self.note_reply_by(path.outgoing, sent);
        self.note_reply_by(path.incoming, sent);
    }

    /// Notes that an interface has carried a message of this time, also for the other probers.
    pub(crate) fn note_reply_by(&mut self, interface: InterfaceIndex, at: Moment) {
        if self.outages.awaits_reply_by(interface, at) {
            self.observed.link_replies.note(interface, at);
        }
        self.outages.note_reply(interface, at);
    }

    /// Takes the replies that other threads have seen, while a link awaits one.
    pub(crate) fn poll_replies(&mut self, now: Moment) {
        if !self.outages.awaits_replies(now) || now < self.replies_polled + REPLY_POLL {
            return;
        }
        self.replies_polled = now;
        for (interface, at) in self.observed.link_replies.all() {
            self.outages.note_reply(interface, at);
        }
    }

    pub(crate) fn may_have_lost(&self, row: &Row, flight: PingInFlight) -> bool {
        self.excuse(row, flight).is_some()
    }

    /// Returns the source port of a ping, as an offset from the first port.
    #[inline]
    pub(crate) fn port(&self, row: &Row, flight: PingInFlight) -> u8 {
        let current = || self.ports.index(row.round(), flight.seq) as u8;
        flight.port.unwrap_or_else(current)
    }

    #[inline]
    pub(crate) fn path(&self, row: &Row, flight: PingInFlight) -> u8 {
        self.ports.path(self.port(row, flight).into()) as u8
    }

    #[inline]
    pub(crate) fn host(&self, target: TargetIndex) -> Host<'_> {
        let row = self.row(target);
        let state = self.observed.target_states.get(target);
        Host {
            target,
            row,
            class: self.class(row),
            missed: state.missed,
            is_blind: state.is_blind(),
        }
    }

    pub(crate) fn host_path(&self, target: TargetIndex) -> HostPath {
        self.observed.host_path(target, &self.interfaces)
    }

    pub(crate) fn service_name(&self, service: ServiceIndex) -> Arc<str> {
        let service = self.fleet.service(service);
        service.map_or_else(Arc::default, |service| service.name.clone())
    }
}

/// Loads rows and states into the CPU's cache side by side, which is faster than one after the other.
pub(crate) fn prefetch(observed: &Observed, targets: impl Iterator<Item = TargetIndex>) {
    let rows = observed.table.rows();
    for target in targets {
        black_box(rows[target].sent());
        black_box(observed.target_states.get(target));
    }
}

/// Returns where the pings of a target go.
pub(crate) fn address(row: &Row) -> Option<SocketAddr> {
    let (address, port) = row.address()?;
    Some(SocketAddr::new(address.ip(), port))
}

/// Sets the source port of a row. Usually it is the same, which spares an atomic write.
#[inline]
pub(crate) fn set_round(row: &Row, round: u8) {
    if round != row.round() {
        row.set_round(round);
    }
}
