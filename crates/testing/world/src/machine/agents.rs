//! The agents on the hosts, which send a beat for each running service.

use std::{collections::BTreeMap, time::Duration};

use heartprobe_rows::engine::Arrival;
use heartprobe_verdicts::beat_sequence::{BeatSequence, HostHealth};
use probe_common::{beat::Beat, siphash::Key, wire::HEALTH_UNKNOWN};
use rand::RngExt as _;

use super::{World, clock, links};
use crate::fleet::{self, SERVICES, Set, has, members};

/// The agent's defaults.
const BEAT_INTERVAL_S: usize = 5;
const RESTART_TIME_MS: u32 = 300_000;

/// The running agents, by host.
#[derive(Default)]
pub struct Agents(BTreeMap<usize, Agent>);

struct Agent {
    is_renamed: bool,
    boot: u32,
    services: [BeatSequence; SERVICES.len()],
}

impl Agents {
    /// Sends the beats of one second.
    pub fn beat(&mut self, hosts: Set, world: &mut World) {
        for host in members(hosts) {
            let is_renamed = has(world.state.renamed, host);
            if has(world.state.offline, host) {
                if let Some(mut agent) = self.0.remove(&host)
                    && has(world.state.restarting, host)
                {
                    agent.send(host, world, true);
                }
            } else if self
                .0
                .get(&host)
                .is_none_or(|agent| agent.is_renamed != is_renamed)
            {
                let mut agent = Agent::start(host, is_renamed);
                agent.send(host, world, false);
                self.0.insert(host, agent);
            } else if let Some(agent) = self.0.get_mut(&host)
                && (clock::seconds() as usize + host).is_multiple_of(BEAT_INTERVAL_S)
            {
                agent.send(host, world, false);
            }
        }
    }
}

impl Agent {
    fn start(host: usize, is_renamed: bool) -> Self {
        let name = fleet::name(host, is_renamed);
        let boot = clock::random(|random| random.random_range(1..u32::MAX));
        let beats = |service| BeatSequence::new(&name, service, Duration::ZERO, false, boot);
        Self {
            is_renamed,
            boot,
            services: SERVICES.map(beats),
        }
    }

    fn send(&mut self, host: usize, world: &mut World, is_goodbye: bool) {
        let arrival = Arrival {
            source: (world.state.addresses.of(host), 40_000).into(),
            interface: links::interface(1 << host),
            at: clock::monotonic(),
            key: None,
        };
        let health = HostHealth {
            health: HEALTH_UNKNOWN,
            boot: self.boot,
        };
        let services = self.services.iter_mut().zip(world.state.stopped);
        for (beats, _) in services.filter(|&(_, stopped)| !has(stopped, host)) {
            let mut message = beats.next(arrival.at, health);
            if is_goodbye {
                message = message.with_restart(RESTART_TIME_MS);
            }
            let keys = [Key::default(); 2];
            let beat = Beat::verify(&message.encode(&keys[0]), &keys).unwrap();
            for (monitor, sockets) in world.state.monitors.iter().zip(&mut world.sockets) {
                if let Some(socket) = &mut sockets.beats
                    && !has(monitor.cut_off(), host)
                {
                    socket.push((beat, arrival));
                }
            }
        }
    }
}
