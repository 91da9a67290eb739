//! The monitor's side of the mesh: it invites agents, assigns peers, takes in reports, and has them judged.

use std::{hint::black_box, net::SocketAddr, sync::Arc};

use heartprobe_fleet::{Fleet, mix};
use heartprobe_incident_types::{IncidentSettings, MeshFindings};
use heartprobe_mesh_agent::{
    LEASE, PERIOD, wire,
    wire::{Assignment, Body, Header, Report, WireError},
};
use heartprobe_time::Moment;
use probe_common::{index::TargetIndex, siphash::Key};

use crate::{
    AgentCounts, Liveness, MeshSettings, WatchedPath,
    evidence::Evidence,
    hosts::{HostId, Participation, ZoneId, hash_of},
    judge::Judge,
    peers::{PeerChoice, TURN},
};

/// The number of the first round: far enough from 0, which means never.
const FIRST_ROUND: u32 = 1 << 16;

/// What became of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Received {
    /// A report that counts.
    Accepted,
    /// A replay, or a report for an earlier run or a host that has left.
    Stale,
    /// It has an invalid tag, or comes from another address than its host's.
    Forged,
    /// Not a report.
    Malformed,
}

impl Received {
    /// All results.
    pub const ALL: [Self; 4] = [Self::Accepted, Self::Stale, Self::Forged, Self::Malformed];

    /// Returns the value of the `fate` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Accepted => "ok",
            Self::Stale => "stale",
            Self::Forged => "forged",
            Self::Malformed => "malformed",
        }
    }
}

/// The input of a round.
pub struct Tick<'a> {
    /// The time for timers.
    pub now: Moment,
    /// The time of day, ms since the Unix epoch. It decides on the turn, so the monitors of a cluster agree.
    pub time: u64,
    /// All hosts that are not `up`, or are in maintenance.
    pub unwell: &'a [(TargetIndex, Liveness)],
    /// The paths that have incidents.
    pub watched: &'a [WatchedPath],
}

/// Proof that a host lived, although it is not `up`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reach {
    /// The host.
    pub host: TargetIndex,
    /// Two other hosts reached it at this time or later.
    pub at: Moment,
    /// One of them.
    pub by: TargetIndex,
}

/// The mesh of one monitor.
#[derive(Debug)]
pub struct Mesh {
    /// The first key signs.
    pub keys: [Key; 2],
    epoch: u32,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) evidence: Evidence,
    pub(crate) judge: Judge,
    pub(crate) agents: AgentCounts,
    /// The start of the first round.
    origin: Moment,
    time: u64,
    unwell: Vec<TargetIndex>,
    pins: Vec<[ZoneId; 2]>,
    /// The next host that may need an invitation.
    cursor: usize,
}

impl Mesh {
    /// Creates a mesh without hosts. `epoch` must be random.
    pub fn new(settings: MeshSettings, keys: [Key; 2], epoch: u32, now: Moment) -> Self {
        Self {
            keys,
            epoch,
            fleet: Arc::default(),
            evidence: Evidence::new(settings, FIRST_ROUND),
            judge: Judge::default(),
            agents: AgentCounts::default(),
            origin: now,
            time: 0,
            unwell: Vec::new(),
            pins: Vec::new(),
            cursor: 0,
        }
    }

    /// Returns the configuration.
    pub const fn settings(&self) -> &MeshSettings {
        &self.evidence.settings
    }

    /// Returns the fleet that numbers the hosts.
    pub const fn fleet(&self) -> &Arc<Fleet> {
        &self.fleet
    }

    /// Returns the hosts by what they contribute, as of the last period.
    pub const fn agents(&self) -> AgentCounts {
        self.agents
    }

    /// Follows a new fleet or topology. It takes time in proportion to the fleet.
    pub fn set_fleet(&mut self, fleet: Arc<Fleet>, incidents: &IncidentSettings) {
        let numbers = self.evidence.set_fleet(&fleet, &incidents.topology);
        self.evidence.slow = incidents.slow;
        self.judge.renumber(&numbers, &self.evidence, &fleet);
        self.pins = self.judge.pins(&self.evidence);
        self.fleet = fleet;
        self.cursor = 0;
    }

    fn interval(&self) -> u64 {
        self.settings().interval.as_nanos() as u64
    }

    fn round_at(&self, moment: Moment) -> u32 {
        FIRST_ROUND + (moment.since(self.origin) / self.interval()) as u32
    }

    fn start_of(&self, round: u32) -> Moment {
        self.origin + u64::from(round.saturating_sub(FIRST_ROUND)) * self.interval()
    }

    /// Returns when [`Mesh::tick`] is due.
    pub fn next_tick(&self) -> Moment {
        self.start_of(self.evidence.round + 1)
    }

    /// Begins the next round and judges. Returns whether a period has ended, too.
    pub fn tick(&mut self, tick: &Tick<'_>) -> bool {
        let round = self.round_at(tick.now);
        let is_new_period = round / PERIOD > self.evidence.round / PERIOD;
        self.evidence.round = round;
        self.time = tick.time;
        self.set_liveness(tick.unwell);
        self.judge.watch(tick.watched, &self.evidence, &self.fleet);
        self.judge.next_round(&mut self.evidence);
        if is_new_period {
            self.agents = self.evidence.next_period();
            self.judge.next_period(&mut self.evidence, &self.fleet);
        }
        self.pins = self.judge.pins(&self.evidence);
        if is_new_period && !self.is_inviting() {
            self.cursor = 0;
        }
        is_new_period
    }

    fn set_liveness(&mut self, unwell: &[(TargetIndex, Liveness)]) {
        let Evidence { hosts, round, .. } = &mut self.evidence;
        for index in self.unwell.drain(..) {
            if let Some(host) = hosts.get_mut(index) {
                host.recover(*round);
            }
        }
        for &(index, liveness) in unwell {
            if let Some(host) = hosts.get_mut(index) {
                host.set_liveness(liveness, *round);
                self.unwell.push(index);
            }
        }
    }

    /// Returns the broken paths.
    pub fn findings(&self) -> MeshFindings {
        self.judge.findings(&self.evidence, &self.fleet, self.time)
    }

    /// Returns the hosts that are not `up`, but that others have reached lately.
    pub fn reaches(&self) -> impl Iterator<Item = Reach> {
        self.unwell.iter().filter_map(|&index| {
            let host = self.evidence.hosts.0.get(index.get())?;
            (host.reached() + 2 * PERIOD >= self.evidence.round).then(|| Reach {
                host: index,
                at: self.start_of(host.reached()),
                by: TargetIndex(host.reached_by),
            })
        })
    }

    /// Returns whether [`Mesh::invite`] has more hosts to look at in this period.
    pub fn is_inviting(&self) -> bool {
        self.cursor < self.evidence.hosts.0.len()
    }

    /// Returns up to `most` invitations to hosts that do not report.
    pub fn invite(&mut self, most: usize) -> Vec<(SocketAddr, Vec<u8>)> {
        let mut invitations = Vec::new();
        while invitations.len() < most && self.is_inviting() {
            let id = self.cursor as HostId;
            self.cursor += 1;
            let host = &mut self.evidence.hosts[id];
            if host.liveness != Liveness::Down
                && std::mem::take(&mut host.needs_invitation)
                && let Some(address) = self.address_of(id)
            {
                let bytes = wire::encode(&self.header(id), &Body::Invitation, &self.keys[0]);
                invitations.push((address, bytes));
            }
        }
        invitations
    }

    fn address_of(&self, host: HostId) -> Option<SocketAddr> {
        Some(self.fleet.target(TargetIndex(host))?.address?.into())
    }

    /// Returns the current turn of a leaf, that is, how often its peers have rotated. Leaves rotate at different times, which
    /// spreads the new assignments.
    fn turn(&self, leaf: ZoneId) -> u64 {
        let rounds = self.time.wrapping_mul(1_000_000) / self.interval();
        (rounds + self.evidence.zones[leaf].key % TURN) / TURN
    }

    /// Returns a number that changes with the turn and the pins of a host.
    fn stamp(&self, host: HostId) -> u32 {
        let zones = &self.evidence.zones;
        let leaf = self.evidence.hosts[host].zone;
        let pins = self.pins.iter().filter(|[from, _]| zones.contains(*from, leaf));
        pins.fold(self.turn(leaf), |stamp, [_, to]| mix(stamp ^ zones[*to].key)) as u32
    }

    fn header(&self, host: HostId) -> Header {
        Header {
            monitor: self.epoch,
            host: self.evidence.hosts.number(host),
            issued: self.evidence.round,
            turn: self.stamp(host),
            ..Header::default()
        }
    }

    /// Returns the peers that a host would get now.
    pub(crate) fn peers_of(&self, host: HostId) -> Vec<HostId> {
        let Evidence { zones, hosts, settings, .. } = &self.evidence;
        PeerChoice::choose(
            (zones, hosts),
            host,
            settings.peers,
            self.turn(hosts[host].zone),
            &self.pins,
        )
    }

    fn assignment(&self, host: HostId, report: &Header) -> Vec<u8> {
        let Evidence { zones, hosts, settings, .. } = &self.evidence;
        let peers = self.peers_of(host);
        // Otherwise each address waits for the cache miss before it.
        black_box(
            peers.iter().filter(|&&peer| self.fleet.target(TargetIndex(peer)).is_some()).count(),
        );
        let assignment = Assignment {
            interval: settings.interval.as_millis() as u32,
            zone: zones.tag(hosts[host].zone),
            peers: peers
                .into_iter()
                .filter_map(|peer| Some((hosts.number(peer), self.address_of(peer)?)))
                .collect(),
        };
        let header = Header { cookie: report.cookie, time: report.time, ..self.header(host) };
        wire::encode(&header, &Body::Assignment(assignment), &self.keys[0])
    }

    /// Loads the state that a batch of datagrams will need into the CPU's cache. A report names eleven hosts anywhere in the fleet,
    /// and [`Mesh::receive`] alone would wait for each cache miss in turn.
    pub fn prefetch<'a>(&self, batch: impl Iterator<Item = &'a [u8]>) {
        let Evidence { zones, hosts, cells, .. } = &self.evidence;
        let mut named = Vec::with_capacity(1_024);
        let mut senders = Vec::with_capacity(64);
        for bytes in batch {
            senders.extend(wire::hosts_of_report(bytes).next());
            named.extend(wire::hosts_of_report(bytes));
        }
        hosts.prefetch(named.iter().map(|number| number >> 8));
        let senders = senders.iter().filter_map(|&number| Some(&hosts[hosts.find(number)?]));
        let leaves: Vec<_> = senders.clone().map(|sender| sender.zone).collect();
        black_box(
            senders
                .fold(0, |all, sender| all ^ zones[sender.zone].key ^ u64::from(sender.reported)),
        );
        cells.prefetch(&leaves);
    }

    /// Takes in a datagram that the kernel has `received`. Returns its fate, and the answer to its source.
    pub fn receive(
        &mut self,
        bytes: &[u8],
        source: SocketAddr,
        received: Moment,
    ) -> (Received, Option<Vec<u8>>) {
        let (header, report) = match wire::decode(bytes, &self.keys) {
            Ok((header, Body::Report(report), _)) => (header, report),
            Err(WireError::Forged) => return (Received::Forged, None),
            _ => return (Received::Malformed, None),
        };
        let round = self.round_at(received).min(self.evidence.round);
        let is_current = header.monitor == self.epoch
            && (round.saturating_sub((LEASE + 1) * PERIOD)..=self.evidence.round)
                .contains(&header.issued);
        let Some(id) = self.evidence.hosts.find(header.host).filter(|_| is_current) else {
            return (Received::Stale, None);
        };
        let host = &mut self.evidence.hosts[id];
        if host.hash != hash_of(source.ip()) {
            return (Received::Forged, None);
        }
        let is_hello = report.has(Report::HELLO);
        if !host.accept(&header, is_hello) {
            return (Received::Stale, None);
        }
        if report.has(Report::REFUSED) {
            host.participation = Participation::Refuser;
            return (Received::Accepted, None);
        }
        if report.has(Report::INTERRUPTED) {
            host.disturbed = self.evidence.round;
        }
        // An agent that reports more often must not weigh more.
        if !is_hello && round < host.reported + PERIOD / 2 {
            return (Received::Accepted, None);
        }
        host.participation = Participation::Reporter;
        host.reported = round;
        if !is_hello {
            self.evidence.add(id, &report.peers, round);
            self.judge.add_arrivals(&self.evidence, id, &report.arrivals);
        }
        let is_due = is_hello || report.has(Report::RENEW) || header.turn != self.stamp(id);
        (Received::Accepted, is_due.then(|| self.assignment(id, &header)))
    }
}
