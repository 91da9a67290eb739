//! The engines of a running monitor as one: those for raw frames first, then sockets for the remaining targets.
//!
//! AF_XDP and the kernel engine send *raw frames*. They do so on Ethernet interfaces and VLANs on
//! which eBPF receives the replies. The monitor first tests the interface with one frame of a local
//! experimental protocol, addressed to itself. Raw frames bypass the monitor's netfilter,
//! conntrack, traffic control and packet captures. The monitor therefore still uses sockets in
//! these cases:
//!
//! * For addresses that policy routing or IPsec may affect. The monitor follows changes within a
//!   second, or within two seconds with a million targets.
//! * For groups with their own source or DSCP.
//! * For VLAN interfaces on a bridge with `vlan_filtering`.
//! * For unresolved neighbours, so that the kernel resolves them.
//! * Where the prober asks for a socket, so that no host is `dead` only because raw frames fail.

use std::net::SocketAddr;

use heartprobe_net::udp::Watch;
use heartprobe_rows::{
    engine::{
        BeatHandler, EndedConnection, Engine, EngineError, EngineProgress, OverdueReply,
        WitnessReport,
    },
    in_flight::Departure,
    table::Table,
};
use probe_common::{index::TargetIndex, maps::ProbePolicy, siphash::Key, witness::WitnessRequest};

use super::{
    AfXdpEngine, BeatSockets, ConnectionEngine, KernelEngine, SocketEngine, WitnessSockets,
    af_xdp::FrameSources,
};

/// The engines of a running monitor.
pub struct Engines {
    /// Set if the kernel has live frames, once its programs are loaded.
    pub kernel: Option<KernelEngine>,
    /// Set while an interface uses AF_XDP.
    pub af_xdp: Option<AfXdpEngine>,
    /// The sockets for pings.
    pub sockets: SocketEngine,
    /// For TCP and HTTP probes.
    pub connections: ConnectionEngine,
    /// The sockets for beats.
    pub beats: Option<BeatSockets>,
    /// The sockets by which other hosts are asked.
    pub witnesses: WitnessSockets,
}

impl Engines {
    /// Creates engines that use only these sockets.
    pub fn new(
        sockets: SocketEngine,
        beats: Option<BeatSockets>,
        connections: ConnectionEngine,
    ) -> Self {
        Self {
            kernel: None,
            af_xdp: None,
            sockets,
            connections,
            beats,
            witnesses: WitnessSockets::new(),
        }
    }

    /// Sets the type of service or traffic class of probes whose class has none.
    pub fn set_traffic_class(&mut self, traffic_class: u8) {
        self.sockets.set_traffic_class(traffic_class);
        self.connections.traffic_class = traffic_class;
    }

    /// Signs with the first key from now on, and accepts both.
    pub fn set_keys(&mut self, keys: [Key; 2]) {
        self.sockets.settings.keys = keys;
    }

    /// Returns what becomes readable when there is something to receive.
    pub fn watches(&self) -> impl Iterator<Item = &Watch> {
        let beats = self.beats.iter().map(BeatSockets::watch);
        [self.sockets.watch()].into_iter().chain(beats)
    }
}

impl Engine for Engines {
    fn send(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<(), EngineError> {
        let mut unreached = self.connections.send(targets, departures);
        let rows = table.rows();
        let egresses = &self.sockets.egresses;
        let mut by_socket = Vec::new();
        if self.sends_raw_frames() && !egresses.is_empty() {
            by_socket.extend(targets.extract_if(.., |target| egresses.has(rows[*target].class())));
        }
        if let Some(kernel) = self.kernel.as_mut().filter(|kernel| kernel.is_open()) {
            kernel.send(rows, targets, |departure| departures.push(departure))?;
        }
        if let Some(af_xdp) = &mut self.af_xdp {
            let sources = FrameSources { rows, classes, settings: &self.sockets.settings };
            af_xdp.send(sources, targets, departures);
        }
        targets.append(&mut by_socket);
        self.sockets.send(rows, classes, targets, departures);
        targets.append(&mut unreached);
        Ok(())
    }

    fn sends_raw_frames(&self) -> bool {
        self.af_xdp.is_some() || self.kernel.as_ref().is_some_and(KernelEngine::is_open)
    }

    fn send_by_socket(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<(), EngineError> {
        self.sockets.send(table.rows(), classes, targets, departures);
        Ok(())
    }

    fn receive(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        handler: &mut dyn BeatHandler,
    ) -> Result<EngineProgress, EngineError> {
        let pongs = self.sockets.receive(table, classes)?;
        let mut progress = EngineProgress {
            pongs_until: pongs.until,
            beats_until: pongs.until,
            overflows: pongs.overflows,
            rejected: std::mem::take(&mut self.sockets.rejected),
        };
        if let Some(sockets) = &mut self.beats {
            let beats = sockets.receive(&self.sockets.settings.keys, handler)?;
            progress.beats_until = beats.until;
            progress.overflows.extend(beats.overflows);
        }
        Ok(progress)
    }

    fn overdue_replies(&mut self) -> Vec<OverdueReply> {
        std::mem::take(&mut self.sockets.overdue)
    }

    fn ended_connections(&mut self) -> Result<Vec<EndedConnection>, EngineError> {
        Ok(self.connections.ended()?)
    }

    fn ask_witnesses(&mut self, requests: &[(SocketAddr, WitnessRequest)]) -> Vec<WitnessReport> {
        self.witnesses.ask_witnesses(requests, &self.sockets.settings)
    }
}
