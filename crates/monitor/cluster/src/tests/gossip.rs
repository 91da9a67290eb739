//! The gossip of whole clusters in virtual time, drawn from seeds: monitors crash, restart, leave and are paused, networks part
//! in one or both directions, addresses change, and datagrams are lost, doubled and replayed.

use std::{collections::BTreeMap, env, fmt::Write as _, net::SocketAddr};

use heartprobe_time::Moment;
use probe_common::siphash::{Key, siphash24};

use crate::gossip::{Gossip, Presence};

/// A millisecond, ns.
const MS: u64 = 1_000_000;
/// How long a datagram may take, ms.
const LATENCY: u64 = 50;
/// After this time without a change, every monitor has to know which ones are there, ms.
const BOUND: u64 = 12_000;
const STEPS: u64 = 1_200;

struct SimulatedNode {
    gossip: Option<Gossip>,
    address: SocketAddr,
    /// Since when it runs or does not, ms.
    changed: u64,
    paused_until: u64,
    next: u64,
}

struct GossipWorld {
    seed: u64,
    drawn: u64,
    now: u64,
    nodes: Vec<SimulatedNode>,
    /// Datagrams on their way, by the time of their arrival: from, to, and the message.
    wire: BTreeMap<(u64, u64), (SocketAddr, SocketAddr, Vec<u8>)>,
    /// Datagrams that somebody recorded.
    recorded: Vec<(SocketAddr, SocketAddr, Vec<u8>)>,
    /// Whether packets get from one node to another: `[from][to]`.
    paths: Vec<Vec<bool>>,
    /// When the network changed last, ms.
    parted: u64,
    history: String,
}

fn address(number: usize, version: u64) -> SocketAddr {
    SocketAddr::from(([192, 0, version as u8, number as u8], 4864))
}

impl GossipWorld {
    fn new(seed: u64, count: usize) -> Self {
        let node = |number| SimulatedNode {
            gossip: None,
            address: address(number, 0),
            changed: 0,
            paused_until: 0,
            next: 0,
        };
        let mut world = Self {
            seed,
            drawn: 0,
            now: 0,
            nodes: (0..count).map(node).collect(),
            wire: BTreeMap::new(),
            recorded: Vec::new(),
            paths: vec![vec![true; count]; count],
            parted: 0,
            history: String::new(),
        };
        (0..count).for_each(|node| world.start(node));
        world
    }

    fn draw(&mut self, below: u64) -> u64 {
        self.drawn += 1;
        siphash24(&Key::default(), [self.seed, self.drawn, 1, 0, 0, 0, 0]) % below
    }

    /// Starts a node. It knows the first addresses of all nodes.
    fn start(&mut self, node: usize) {
        let count = self.nodes.len();
        let others: Vec<u64> = (0..count as u64).filter(|&other| other != node as u64).collect();
        // Some clocks are set back now and then.
        let clock = 1_000_000_000 + self.now * 1_000 - self.draw(2) * self.draw(900_000_000);
        let seed = self.draw(u64::MAX);
        let mut gossip = Gossip::new(node as u64, &others, clock, seed);
        for other in others {
            gossip.set_configured(other, vec![address(other as usize, 0)]);
        }
        self.nodes[node].gossip = Some(gossip);
        self.nodes[node].changed = self.now;
        self.nodes[node].paused_until = self.now;
        self.nodes[node].next = self.now;
    }

    /// Something happens, every few seconds, but not in the last quarter of the time.
    fn disturb(&mut self) {
        if self.draw(40) != 0 || self.now > STEPS * 75 {
            return;
        }
        let count = self.nodes.len();
        let a = self.draw(count as u64) as usize;
        let b = self.draw(count as u64) as usize;
        let what = match self.draw(12) {
            0 | 1 => {
                self.nodes[a].gossip = None;
                self.nodes[a].changed = self.now;
                format!("{a} crashes")
            }
            2 | 3 => {
                self.start(a);
                format!("{a} starts")
            }
            4 => {
                // The others stay where they are configured: else nobody could find anybody.
                let a = count - 1;
                let version = 1 + self.draw(200);
                let node = &mut self.nodes[a];
                node.address = address(a, version);
                node.changed = self.now.max(node.paused_until);
                let restarts = self.draw(2) == 0;
                if restarts {
                    self.start(a);
                }
                format!("{a} has another address, and restarts: {restarts}")
            }
            5 => {
                let now = Moment(self.now * MS);
                if let Some(mut gossip) = self.nodes[a].gossip.take() {
                    gossip.leave(now);
                    let messages = gossip.take_messages();
                    self.send(a, messages);
                    self.nodes[a].changed = self.now;
                }
                format!("{a} leaves")
            }
            6 => {
                self.nodes[a].paused_until = self.now + self.draw(15_000);
                self.nodes[a].changed = self.nodes[a].paused_until;
                format!("{a} is paused")
            }
            7 => {
                self.paths[a][b] = false;
                self.parted = self.now;
                format!("{a} no longer reaches {b}")
            }
            8 => {
                for other in 0..count {
                    self.paths[a][other] = false;
                    self.paths[other][a] = false;
                }
                self.parted = self.now;
                format!("{a} is cut off")
            }
            _ => {
                self.paths = vec![vec![true; count]; count];
                self.parted = self.now;
                "the network is whole".into()
            }
        };
        let _ = writeln!(self.history, "{:>6} ms  {what}", self.now);
    }

    /// Sends messages of a node. Some are lost, and some are recorded.
    fn send(&mut self, from: usize, messages: Vec<(SocketAddr, Vec<u8>)>) {
        let source = self.nodes[from].address;
        for (to, message) in messages {
            if self.draw(50) == 0 {
                self.recorded.push((source, to, message.clone()));
            }
            if self.draw(100) != 0 {
                let arrival = self.now + self.draw(LATENCY);
                self.drawn += 1;
                self.wire.insert((arrival, self.drawn), (source, to, message));
            }
        }
    }

    fn find(&self, address: SocketAddr) -> Option<usize> {
        self.nodes.iter().position(|node| node.address == address)
    }

    /// Hands over the datagrams that have arrived, and lets the nodes do what is due.
    fn step(&mut self) {
        let now = Moment(self.now * MS);
        if !self.recorded.is_empty() && self.draw(10) == 0 {
            // Somebody repeats a datagram from elsewhere.
            let index = self.draw(self.recorded.len() as u64) as usize;
            let (_, to, message) = self.recorded[index].clone();
            let stranger = SocketAddr::from(([198, 51, 100, 1], 4864));
            self.wire.insert((self.now, u64::MAX), (stranger, to, message));
        }
        let later = self.wire.split_off(&(self.now + 1, 0));
        let arrived = std::mem::replace(&mut self.wire, later);
        for ((_, order), (source, to, message)) in arrived {
            let Some(receiver) = self.find(to) else {
                continue;
            };
            let reaches = self.find(source).is_none_or(|sender| self.paths[sender][receiver]);
            let node = &mut self.nodes[receiver];
            if !reaches {
                continue;
            }
            if node.paused_until > self.now {
                // It waits in the socket.
                let until = node.paused_until;
                self.wire.insert((until, order), (source, to, message));
            } else if let Some(gossip) = &mut node.gossip {
                let _ = gossip.receive(&message, source, now);
                node.next = self.now;
            }
        }
        for number in 0..self.nodes.len() {
            let node = &mut self.nodes[number];
            if let Some(gossip) = &mut node.gossip
                && node.next <= self.now
                && node.paused_until <= self.now
            {
                node.next = gossip.turn(now).0.div_ceil(MS);
                let messages = gossip.take_messages();
                self.send(number, messages);
            }
        }
    }

    /// Checks what every node knows, once nothing has changed for long enough and the network is whole.
    fn check(&self) -> u64 {
        let changed = self.nodes.iter().map(|node| node.changed).max();
        let changed = changed.unwrap_or_default().max(self.parted);
        let is_whole = self.paths.iter().flatten().all(|&works| works);
        if !is_whole || self.now < changed + BOUND {
            return 0;
        }
        for (number, node) in self.nodes.iter().enumerate() {
            let Some(gossip) = &node.gossip else {
                continue;
            };
            for (other, of) in self.nodes.iter().enumerate().filter(|(other, _)| *other != number) {
                let presence = gossip.presence(other as u64);
                let is_right = match of.gossip {
                    Some(_) => {
                        let address = gossip.address(other as u64);
                        presence == Presence::Live && address == Some(of.address)
                    }
                    // One that was cut off may not know whether the other left or crashed.
                    None => presence != Presence::Live,
                };
                assert!(
                    is_right,
                    "seed {}, {} nodes, {} ms: {number} holds {other} {presence:?} at {:?}, which is at {:?}\n{}",
                    self.seed,
                    self.nodes.len(),
                    self.now,
                    gossip.address(other as u64),
                    of.gossip.as_ref().map(|_| of.address),
                    self.history
                );
            }
        }
        1
    }

    fn run(mut self) -> u64 {
        let mut checks = 0;
        for _ in 0..STEPS * 10 {
            self.now += 10;
            if self.now.is_multiple_of(100) {
                self.disturb();
                checks += self.check();
            }
            self.step();
        }
        checks
    }
}

#[test]
fn gossip_finds_all_members_after_any_history() {
    let number = |name: &str| env::var(name).ok()?.parse().ok();
    let first: u64 = number("HEARTPROBE_FIRST_SEED").unwrap_or(0);
    let seeds: u64 = number("HEARTPROBE_SEEDS").unwrap_or(20);
    let mut checks = 0;
    for seed in first..first + seeds {
        checks += GossipWorld::new(seed, 3).run() + GossipWorld::new(seed, 5).run();
    }
    assert!(checks > seeds, "the networks were never quiet");
}

/// Seeds that have failed, each in its own way.
#[test]
fn gossip_finds_all_members_with_seeds_that_failed() {
    for seed in [641, 1039, 1611, 1641, 2019, 2184, 3098, 3103, 3295] {
        for count in [3, 5] {
            GossipWorld::new(seed, count).run();
        }
    }
}

#[test]
fn fifty_monitors_find_each_other() {
    let world = GossipWorld::new(0, 50);
    assert!(world.run() > 0);
}
