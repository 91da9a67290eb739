//! All that a prober shares with other threads.

use std::{
    collections::HashMap,
    fmt::Debug,
    sync::{Arc, OnceLock, atomic::AtomicU64},
};

use arc_swap::{ArcSwap, ArcSwapOption};
use heartprobe_net::resolve::VanishedNames;
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::{
    beat::{Beat, BeatFate},
    index::{HopIndex, InterfaceIndex, ServiceIndex, TargetIndex},
    wire::{HEALTH_UNKNOWN, Message},
};

use crate::{
    distances::Distances,
    engine::Arrival,
    findings::ConnectionFindings,
    histograms::RttHistograms,
    neighbours::SharedNeighbours,
    outages::{ExcusedPings, HostPath, Interface, LinkHistory, LinkReplies, LocalOutages},
    path_quality::PathQuality,
    paths::Paths,
    probers::ProberHealth,
    recent_pings::{PingResult, RecentPings},
    sessions::Sessions,
    table::Table,
    targets::TargetStates,
    wrong_keys::WrongKeys,
};

/// For each target that is not `up`, by its key: when another host last reached it, and that host's name.
pub type Sightings = HashMap<u64, (Moment, Arc<str>)>;

/// Receives the beats that belong to a feature and not to a service. It runs on the thread of a prober, so it must not block.
pub trait BeatReceiver: Debug + Send + Sync {
    /// Returns the fate of a beat and its answer, if any; `None` if the beat is not for this receiver.
    fn receive_beat(&self, beat: &Beat, arrival: Arrival) -> Option<(BeatFate, Option<Message>)>;
}

/// Follows each scheduled ping, for a command that reports on its whole run. It runs on the thread
/// of a prober, so it must not block.
pub trait PingListener: Debug + Send + Sync {
    /// Returns whether a ping that is due may leave.
    fn admit(&self, target: TargetIndex, now: Moment) -> bool;

    /// Gets the result of a ping at its timeout.
    fn add(&self, target: TargetIndex, result: PingResult);

    /// Gets the round-trip time of a ping that was reported as missed.
    fn add_overdue(&self, target: TargetIndex, rtt_ns: u64);
}

/// What the probers have seen. Each entry is written by the prober of its target.
#[derive(Debug)]
pub struct Observed {
    /// One row for each target and each service.
    pub table: Arc<Table>,
    /// The health of the probers.
    pub probers: ProberHealth,
    /// The prober's state of each target.
    pub target_states: TargetStates,
    /// The prober's state of each service.
    pub sessions: Sessions,
    /// The outcomes of pings by path.
    pub paths: Paths,
    /// The round-trip times of targets that have a histogram.
    pub rtt_histograms: RttHistograms,
    /// How the last pings of each target went.
    pub recent_pings: RecentPings,
    /// The shortest round-trip time of each target.
    pub distances: Distances,
    /// Usual round-trip times and MTUs, which background threads measure.
    pub quality: PathQuality,
    /// The last failures and certificates of targets that are probed by connections.
    pub connections: ConnectionFindings,
    /// The names of targets that DNS has no address for. The daemon sets them.
    pub vanished_names: ArcSwap<VanishedNames>,
    /// The targets on this machine's own links.
    pub neighbours: SharedNeighbours,
    /// When each target last answered, and which failed link its route has left.
    pub link_history: LinkHistory,
    /// The replies that end the trial of a link. The daemon adds those of neighbours.
    pub link_replies: LinkReplies,
    /// The missed pings that outages of this machine have excused.
    pub excused: ExcusedPings,
    /// When the newest answered ping of any prober left, ns. Kept only while no link is known.
    pub last_answered: AtomicU64,
    /// Which silent targets other hosts reach; `None` unless a feature finds that out.
    pub sightings: ArcSwapOption<Sightings>,
    /// When this run resumed the saved sessions, if the monitor had been stopped for long.
    pub long_stop: OnceLock<Moment>,
    /// The senders of heartbeats with an invalid signature.
    pub wrong_keys: Arc<WrongKeys>,
    /// Gets each beat before the services do.
    pub beat_receiver: OnceLock<Arc<dyn BeatReceiver>>,
    /// Gets each scheduled ping.
    pub ping_listener: OnceLock<Arc<dyn PingListener>>,
}

impl Observed {
    /// Creates the state for `targets` targets with `paths` paths each. The other rows of the table are for services.
    pub fn new(table: Arc<Table>, targets: usize, paths: u8) -> Self {
        Self {
            probers: ProberHealth::default(),
            vanished_names: ArcSwap::default(),
            target_states: TargetStates::new(targets as u32),
            sessions: Sessions::new(table.rows().len() - targets, targets),
            paths: Paths::new(targets, paths),
            rtt_histograms: RttHistograms::new(targets),
            recent_pings: RecentPings::new(targets),
            distances: Distances::new(targets),
            quality: PathQuality::new(targets),
            connections: ConnectionFindings::new(targets),
            neighbours: SharedNeighbours::default(),
            link_history: LinkHistory::new(targets),
            link_replies: LinkReplies::default(),
            excused: ExcusedPings::default(),
            last_answered: AtomicU64::new(0),
            sightings: ArcSwapOption::empty(),
            wrong_keys: Arc::default(),
            beat_receiver: OnceLock::new(),
            ping_listener: OnceLock::new(),
            long_stop: OnceLock::new(),
            table,
        }
    }

    /// Sets the next hop of a target. `failed` has the interface of each earlier next hop, if that
    /// interface is down. Only for the daemon.
    pub fn set_hop(
        &self,
        target: TargetIndex,
        hop: HopIndex,
        failed: &[Option<InterfaceIndex>],
        now: Moment,
    ) {
        let row = &self.table.rows()[target];
        if let Some(&Some(link)) = failed.get(row.hop().get())
            && link.is_known()
            && row.hop() != hop
        {
            self.link_history.reroute(target, link, now);
        }
        row.set_hop(hop);
    }

    /// Returns the links of a target. `hops` has the interface of each next hop.
    pub fn host_path(&self, target: TargetIndex, hops: &[InterfaceIndex]) -> HostPath {
        let outgoing = hops.get(self.table.rows()[target].hop().get());
        HostPath {
            outgoing: outgoing.copied().unwrap_or_default(),
            incoming: self.table.hosts()[target].interface(),
            ..self.link_history.path(target)
        }
    }

    /// Forgets the links of a target, because it is removed or has another address.
    pub fn forget_path(&self, target: TargetIndex) {
        self.table.hosts()[target].set_interface(InterfaceIndex::default());
        self.link_history.clear(target);
    }

    /// Returns the failed link that hides a target or one of these services, if there is one.
    pub fn failed_link<'a>(
        &self,
        outages: &'a LocalOutages,
        hops: &[InterfaceIndex],
        target: TargetIndex,
        services: impl Iterator<Item = ServiceIndex>,
    ) -> Option<&'a Interface> {
        let of_service = |service| {
            let row = self.sessions.row_index(service);
            let path = HostPath {
                incoming: self.table.hosts()[row].interface(),
                heard: Moment(self.table.rows()[row].newest_beat().at),
                ..HostPath::default()
            };
            (path, self.sessions.state(service) == State::Unknown)
        };
        let services: Vec<_> = services.map(of_service).collect();
        let host = self.host_path(target, hops);
        let failed = |link, path: &HostPath| {
            // A beat shows that its own link works, whatever the kernel says.
            let beats = services.iter().filter(|(of, _)| outages.is_on(of.incoming, link));
            let heard = beats.fold(path.heard, |heard, (of, _)| heard.max(of.heard));
            outages.works_since([link], &HostPath { heard, ..*path }).err()
        };
        let mut hidden = services.iter().filter(|&&(_, is_hidden)| is_hidden);
        hidden
            .find_map(|(path, _)| failed(path.incoming, path))
            .or_else(|| host.interfaces().into_iter().find_map(|link| failed(link, &host)))
    }

    /// Records the answer to a probe that connects. Its time may exceed the 32 bits of a row.
    pub fn record_connection(&self, target: TargetIndex, seq: u32, rtt_ns: u64, is_late: bool) {
        let capped = u32::try_from(rtt_ns).unwrap_or(u32::MAX);
        if capped == u32::MAX {
            self.connections.set_long_rtt(target, rtt_ns);
        }
        self.table.rows()[target].record(seq, capped, is_late, HEALTH_UNKNOWN, 0);
    }

    /// Returns the sequence number and the round-trip time (ns) of a target's newest answer.
    #[inline]
    pub fn pong(&self, target: TargetIndex) -> (u32, u64) {
        match self.table.rows()[target].pong() {
            (seq, u32::MAX) => (seq, self.connections.long_rtt(target).max(u32::MAX.into())),
            (seq, rtt_ns) => (seq, rtt_ns.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trip_times_above_32_bits_are_kept_whole() {
        let observed = Observed::new(Table::in_memory(1).unwrap().into(), 1, 1);
        let target = TargetIndex(0);
        for rtt_ns in [5_000_000_000, 7, 60_000_000_000] {
            let seq = observed.table.rows()[target].open();
            observed.record_connection(target, seq, rtt_ns, false);
            assert_eq!(observed.pong(target), (seq, rtt_ns));
        }
    }
}
