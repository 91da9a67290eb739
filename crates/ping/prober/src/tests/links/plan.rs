//! The truth: what happens to up to three links, and to the hosts behind them. Times are in ns.

use super::super::simulation::scenario::{Draws, SECOND};

/// The services of each host.
pub const SERVICES: usize = 2;

/// Faults happen between these times. Before, the monitor learns the paths.
const FIRST_FAULT: u64 = 30 * SECOND;
const LAST_FAULT: u64 = 300 * SECOND;
pub const END: u64 = 360 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkState {
    Up,
    /// It carries packets, although the kernel does not report it as running.
    Dormant,
    /// Its routes stay.
    NoCarrier,
    /// Its routes are withdrawn.
    Down,
    Removed,
}

impl LinkState {
    pub const fn carries(self) -> bool {
        matches!(self, Self::Up | Self::Dormant)
    }
}

/// A link's state and index, from a time on.
#[derive(Clone, Copy)]
pub struct Phase {
    pub from: u64,
    pub state: LinkState,
    pub index: u32,
}

impl std::fmt::Debug for Phase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let second = self.from / SECOND;
        write!(f, "{second} s: {:?}, index {}", self.state, self.index)
    }
}

#[derive(Debug)]
pub struct Link {
    pub name: String,
    pub has_ebpf: bool,
    /// The parent of a VLAN, on which eBPF receives. It always works.
    pub parent: Option<u32>,
    pub phases: Vec<Phase>,
}

impl Link {
    /// Returns the phase at a time, and its number.
    pub fn at(&self, now: u64) -> (Phase, usize) {
        let number = self.phases.partition_point(|phase| phase.from <= now) - 1;
        (self.phases[number], number)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    Healthy,
    Dies(u64),
    /// Its first service dies.
    ServiceDies(u64),
    /// Its path loses every third ping.
    Lossy,
}

/// The links of a host's pings, replies and heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Paths {
    pub pings: usize,
    pub replies: usize,
    pub beats: usize,
}

impl Paths {
    const fn by(link: usize) -> Self {
        Self { pings: link, replies: link, beats: link }
    }
}

#[derive(Debug)]
pub struct Host {
    pub number: u32,
    pub paths: Paths,
    /// The link that takes over all paths, and how long after a failure.
    backup: Option<(usize, u64)>,
    /// The link that the routes name, although a firewall's mark sends the pings another way.
    pub misrouted: Option<usize>,
    pub is_pinged: bool,
    pub has_tcp_probe: bool,
    pub wants_acks: bool,
    pub fate: Fate,
}

impl Host {
    pub const fn is_alive(&self, now: u64) -> bool {
        !matches!(self.fate, Fate::Dies(at) if now >= at)
    }

    pub const fn sends_beats(&self, service: usize, now: u64) -> bool {
        self.is_alive(now)
            && !matches!(self.fate, Fate::ServiceDies(at) if service == 0 && now >= at)
    }

    fn draw(number: u32, links: usize, draws: &mut Draws) -> Self {
        let [link, other, third] = [(); 3].map(|()| draws.below(links as u64) as usize);
        let mut paths = Paths::by(link);
        let mut backup = None;
        let mut misrouted = None;
        let is_pinged = draws.below(4) != 0;
        let mut has_tcp_probe = is_pinged && draws.below(4) == 0;
        match draws.below(6) {
            0 if other != link => backup = Some((other, draws.pick(&[0, 3, 20]) * SECOND)),
            // A connection does not reveal the link of its replies.
            1 => (paths.replies, paths.beats, has_tcp_probe) = (other, third, false),
            2 => paths.beats = other,
            3 => (misrouted, has_tcp_probe) = (Some(other), false),
            _ => {}
        }
        let at = FIRST_FAULT + draws.below((LAST_FAULT - FIRST_FAULT) / SECOND) * SECOND;
        let fate = match draws.below(4) {
            0 => Fate::Dies(at),
            1 => Fate::ServiceDies(at),
            2 if is_pinged => Fate::Lossy,
            _ => Fate::Healthy,
        };
        Self {
            number,
            paths,
            backup,
            misrouted,
            is_pinged,
            has_tcp_probe,
            wants_acks: draws.below(2) == 0,
            fate,
        }
    }
}

pub struct Plan {
    pub seed: u64,
    pub links: Vec<Link>,
    pub hosts: Vec<Host>,
    /// Whether the first link has a default route, which swallows the pings of withdrawn routes.
    pub has_default_route: bool,
}

impl Plan {
    pub fn draw(seed: u64) -> Self {
        let mut draws = Draws(seed);
        // Many indexes share their low bits with each other, with loopback, or with zero.
        let mut indexes: Vec<u32> = (1..200).flat_map(|n| [0, 1, 2].map(|k| 64 * n + k)).collect();
        let links = 1 + draws.below(3) as usize;
        let mut links: Vec<_> =
            (0..links).map(|link| draw_link(link, &mut indexes, &mut draws)).collect();
        if let [vlan] = &mut links[..]
            && vlan.phases.iter().all(|phase| phase.state != LinkState::Dormant)
        {
            vlan.parent = Some(7);
        }
        let hosts = (0..12).map(|number| Host::draw(number, links.len(), &mut draws));
        Self { seed, hosts: hosts.collect(), links, has_default_route: draws.below(2) == 0 }
    }

    pub fn state(&self, link: usize, now: u64) -> LinkState {
        self.links[link].at(now).0.state
    }

    /// Returns the paths of a host, after any failover.
    pub fn paths(&self, host: &Host, now: u64) -> Paths {
        let phases = self.links[host.paths.pings].phases.iter().rev();
        let phases = phases.skip_while(|phase| phase.from > now);
        let failed = phases.take_while(|phase| !phase.state.carries()).last();
        match (host.backup, failed) {
            (Some((backup, delay)), Some(failed)) if now >= failed.from + delay => {
                Paths::by(backup)
            }
            _ => host.paths,
        }
    }

    /// Returns the links that a host needs or is believed to need.
    fn links_of(&self, host: &Host, now: u64) -> impl Iterator<Item = usize> {
        let paths = self.paths(host, now);
        [paths.pings, paths.replies, paths.beats]
            .into_iter()
            .chain(host.misrouted)
            .chain(host.misrouted.filter(|_| self.has_default_route).map(|_| 0))
    }

    /// Returns the names of a host's links that carry nothing, including one that it has left.
    pub fn broken_links(&self, host: &Host, now: u64) -> Vec<String> {
        let paths = self.paths(host, now);
        let links = [paths.pings, paths.replies, paths.beats];
        let is_broken = |&link: &usize| !self.state(link, now).carries();
        if !links.iter().any(is_broken) {
            return Vec::new();
        }
        let backup = host.backup.map(|(link, _)| link);
        let links = links.into_iter().chain([host.paths.pings]).chain(backup);
        let names = links.filter(is_broken).map(|link| &self.links[link].name);
        names.cloned().collect()
    }

    /// Returns whether a host's paths work throughout a period, and its links do not change.
    pub fn is_clear(&self, host: &Host, from: u64, until: u64) -> bool {
        self.is_steady(host, from, until) && self.broken_links(host, from).is_empty()
    }

    pub fn is_steady(&self, host: &Host, from: u64, until: u64) -> bool {
        let paths = self.paths(host, from);
        let is_steady = |link: usize| self.links[link].at(from).1 == self.links[link].at(until).1;
        (from..=until).step_by(SECOND as usize).all(|now| self.paths(host, now) == paths)
            && self.links_of(host, from).all(is_steady)
    }
}

fn draw_link(number: usize, indexes: &mut Vec<u32>, draws: &mut Draws) -> Link {
    use LinkState::{Dormant, Down, NoCarrier, Removed, Up};
    let mut new_index = |draws: &mut Draws| indexes.swap_remove(draws.below(300) as usize);
    let mut phase =
        Phase { from: 0, state: draws.pick(&[Up, Up, Up, Dormant]), index: new_index(draws) };
    let mut phases = vec![phase];
    let mut from = FIRST_FAULT;
    while phase.from < LAST_FAULT {
        from += draws.pick(&[1, 2, 4, 10, 25, 40, 70, 120]) * SECOND;
        let state = match phase.state {
            _ if from >= LAST_FAULT => Up,
            Up | Dormant => draws.pick(&[NoCarrier, Down, Removed, Removed]),
            _ => draws.pick(&[Up, Up, Up, Dormant, Removed]),
        };
        // An interface may also return with its old index.
        if phase.state == Removed && state != Removed && draws.below(4) != 0 {
            phase.index = new_index(draws);
        }
        phase.from = from.min(LAST_FAULT);
        phase.state = state;
        phases.push(phase);
    }
    Link { name: format!("link{number}"), parent: None, has_ebpf: draws.below(3) != 0, phases }
}
