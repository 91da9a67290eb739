//! Carries a prober's pings to the hosts of the world, and their beats back.

use std::{collections::VecDeque, net::Ipv4Addr, sync::Arc};

use heartprobe_rows::{
    Observed,
    engine::{Arrival, BeatHandler, EndedConnection, Engine, EngineError, EngineProgress},
    in_flight::Departure,
    table::Table,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::connection::ConnectionResult;
use probe_common::{
    beat::Beat,
    host::short_identity,
    index::TargetIndex,
    maps::{ProbeKind, ProbePolicy, Settings},
    pong::Pong,
    wire::{HEALTH_UNKNOWN, Message},
};

use super::{SharedWorld, clock, links};
use crate::fleet::{self, has};

const RTT_NS: u32 = 300_000;
/// The port of all TCP probes.
const TCP_PORT: u16 = 22;

pub type ArrivedBeat = (Beat, Arrival);

pub struct WorldEngine {
    monitor: usize,
    world: SharedWorld,
    observed: Arc<Observed>,
    /// The TCP probes in flight, each with its timeout.
    connections: VecDeque<(Moment, EndedConnection)>,
}

impl WorldEngine {
    pub fn new(monitor: usize, world: SharedWorld, observed: Arc<Observed>) -> Self {
        world.lock().sockets[monitor].beats = Some(Vec::new());
        Self { monitor, world, observed, connections: VecDeque::new() }
    }
}

/// Passes a pong with its host's name through the receiver's checks. Returns whether it counts.
fn receive_pong(
    table: &Table,
    class: &ProbePolicy,
    target: TargetIndex,
    seq: u32,
    name: &str,
) -> bool {
    let settings = Settings { rows: u32::MAX, ..Settings::default() };
    let message = Message {
        session: short_identity(name),
        ..Message::ping(target.0, seq, settings.epoch, 0).pong(HEALTH_UNKNOWN, 0, 0, 0)
    };
    let pong = Pong::verify(&message.encode(&settings.keys[0]), class.probe, &settings).unwrap();
    let row = &table.rows()[target];
    let check = &table.hosts()[target];
    let (_, rtt) = pong.apply_checked(row, check, class, row.address().unwrap(), RTT_NS.into());
    rtt.is_some()
}

impl Engine for WorldEngine {
    fn send(
        &mut self,
        table: &Table,
        classes: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) -> Result<(), EngineError> {
        let world = self.world.lock();
        let at = clock::monotonic();
        let state = &world.state;
        let monitor = &world.state.monitors[self.monitor];
        targets.retain(|&target| {
            let row = &table.rows()[target];
            let Some((address, port)) = row.address() else {
                return true;
            };
            let address = Ipv4Addr::from(address.v4().expect("the world has only IPv4"));
            let host = fleet::host_at(address);
            let seq = row.open();
            let left = !has(monitor.unrouted, host);
            let class = &classes[row.class()];
            let answers = state.responder(self.monitor, address).is_some_and(|host| {
                if port == TCP_PORT || class.probe != ProbeKind::Heartprobe {
                    return row.record(seq, RTT_NS, false, HEALTH_UNKNOWN, 0);
                }
                let name = fleet::name(host, has(state.renamed, host));
                receive_pong(table, class, target, seq, &name)
            });
            if answers {
                table.hosts()[target].set_interface(links::interface(1 << host));
            }
            if left && port == TCP_PORT {
                self.observed.target_states.count_ping(target);
                let result = if answers {
                    ConnectionResult::Answered { rtt: RTT_NS.into(), status: None }
                } else {
                    ConnectionResult::Silent
                };
                let ended = EndedConnection { target, seq, at, result, detail: None };
                let timeout = u64::from(class.timeout_ns);
                self.connections.push_back((at + timeout, ended));
            }
            departures.push(Departure { target, seq, at, left });
            false
        });
        Ok(())
    }

    fn receive(
        &mut self,
        _: &Table,
        _: &[ProbePolicy],
        handler: &mut dyn BeatHandler,
    ) -> Result<EngineProgress, EngineError> {
        if let Some(beats) = &mut self.world.lock().sockets[self.monitor].beats {
            for (beat, arrival) in beats.drain(..) {
                handler.receive(&beat, arrival);
            }
        }
        Ok(EngineProgress {
            pongs_until: clock::monotonic(),
            beats_until: clock::monotonic(),
            overflows: Vec::new(),
            rejected: Vec::new(),
        })
    }

    fn ended_connections(&mut self) -> Result<Vec<EndedConnection>, EngineError> {
        let count = self.connections.partition_point(|(end, _)| *end <= clock::monotonic());
        Ok(self.connections.drain(..count).map(|(_, ended)| ended).collect())
    }
}
