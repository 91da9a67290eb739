//! The agents on the hosts. Without the setting `report`, they send a beat for each running
//! service. With it, the product's own logic turns the results of checks into beats, notes and
//! restarts.

use std::{collections::BTreeMap, rc::Rc, time::Duration};

use heartprobe_agent::{
    config::ServiceConfig,
    simulation::{SimulatedCheck, SimulatedService},
};
use heartprobe_os::simulation;
use heartprobe_rows::engine::Arrival;
use heartprobe_verdicts::beat_sequence::{BeatSequence, HostHealth};
use probe_common::{
    beat::Beat,
    siphash::Key,
    wire::{HEALTH_UNKNOWN, Message},
};
use rand::RngExt as _;

use super::{World, clock, files, links, log, process::Os};
use crate::{
    fleet::{self, CHECKS, POSTGRES, SERVICES, Set, has, members},
    messages::Restart,
    scenario::{Seconds, Settings},
    state::State,
};

/// The agent's defaults.
const BEAT_INTERVAL: Seconds = 5;
const RESTART_TIME: Duration = Duration::from_mins(5);

pub struct Agents {
    hosts: Set,
    /// The services that have a check.
    checks: Vec<ServiceConfig>,
    /// Gives the product's code the virtual clocks.
    os: Rc<Os>,
    /// By host.
    running: BTreeMap<usize, Agent>,
}

struct Agent {
    host: usize,
    is_renamed: bool,
    health: HostHealth,
    services: [Service; SERVICES.len()],
}

enum Service {
    Plain(BeatSequence),
    Checked { logic: Box<SimulatedService>, interval: Seconds },
}

impl Agents {
    pub fn new(settings: Settings) -> Self {
        Self {
            hosts: settings.agents(),
            checks: files::agent_services(settings),
            os: Rc::default(),
            running: BTreeMap::new(),
        }
    }

    /// Runs the checks and sends the beats of one second.
    pub fn run(&mut self, world: &mut World) {
        log::set_monitor(None);
        simulation::enter(self.os.clone(), || {
            for host in members(self.hosts) {
                let is_renamed = has(world.state.renamed, host);
                if has(world.state.offline, host) {
                    if let Some(agent) = self.running.remove(&host)
                        && has(world.state.restarting, host)
                    {
                        agent.announce_restart(world);
                    }
                } else if let Some(agent) = self.running.get_mut(&host)
                    && agent.is_renamed == is_renamed
                {
                    agent.turn(world, false);
                } else {
                    let mut agent = Agent::start(host, is_renamed, &self.checks);
                    agent.turn(world, true);
                    self.running.insert(host, agent);
                }
            }
        });
    }
}

impl Agent {
    fn start(host: usize, is_renamed: bool, checks: &[ServiceConfig]) -> Self {
        let name = fleet::name(host, is_renamed);
        let boot = clock::random(|random| random.random_range(1..u32::MAX));
        let start = |service: &str| {
            let beats = BeatSequence::new(&name, service, Duration::ZERO, false, boot);
            match checks.iter().find(|config| config.name == service) {
                Some(config) => Service::Checked {
                    logic: Box::new(SimulatedService::new(config, beats, RESTART_TIME)),
                    interval: config.interval.as_secs() as Seconds,
                },
                None => Service::Plain(beats),
            }
        };
        Self {
            host,
            is_renamed,
            health: HostHealth { health: HEALTH_UNKNOWN, boot },
            services: SERVICES.map(start),
        }
    }

    fn turn(&mut self, world: &mut World, is_first: bool) {
        let host = self.host;
        let now = clock::seconds();
        let is_due = |interval| is_first || (now + host as Seconds).is_multiple_of(interval);
        for (number, service) in self.services.iter_mut().enumerate() {
            match service {
                Service::Plain(beats) => {
                    if is_due(BEAT_INTERVAL) && !has(world.state.stopped[number], host) {
                        send(world, host, beats.next(clock::monotonic(), self.health));
                    }
                }
                Service::Checked { logic, interval } => {
                    // A restart takes a second. Only the scenario decides whether it helps.
                    logic.end_restart();
                    if is_due(*interval) && logic.record_check(check(&world.state, host, number)) {
                        world.agent_restarts.push(Restart { at: now, host, service: number });
                    }
                    for message in logic.messages(is_due(BEAT_INTERVAL), self.health) {
                        send(world, host, message);
                    }
                }
            }
        }
    }

    fn announce_restart(self, world: &mut World) {
        for (service, stopped) in self.services.into_iter().zip(world.state.stopped) {
            let beat = match service {
                Service::Plain(_) if has(stopped, self.host) => None,
                Service::Plain(mut beats) => {
                    let beat = beats.next(clock::monotonic(), self.health);
                    Some(beat.with_restart(RESTART_TIME.as_millis() as u32))
                }
                Service::Checked { mut logic, .. } => logic.restart_beat(RESTART_TIME, self.health),
            };
            if let Some(beat) = beat {
                send(world, self.host, beat);
            }
        }
    }
}

fn check(state: &State, host: usize, service: usize) -> SimulatedCheck {
    match CHECKS[service] {
        _ if service == POSTGRES && has(state.hung, host) => SimulatedCheck::Hangs,
        Some((_, status)) if has(state.stopped[service], host) => SimulatedCheck::Exits(status),
        _ => SimulatedCheck::Exits(0),
    }
}

fn send(world: &mut World, host: usize, message: Message) {
    let arrival = Arrival {
        source: (world.state.addresses.of(host), 40_000).into(),
        interface: links::interface(1 << host),
        at: clock::monotonic(),
        key: None,
    };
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
