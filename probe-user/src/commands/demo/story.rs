//! What goes wrong in the demo, and when. One fault follows another, and then the story repeats.

use std::{
    fmt, fs,
    ops::{Range, RangeInclusive},
    path::PathBuf,
    sync::OnceLock,
    time::Instant,
};

use super::fleet::{CACHE, DB, Host, RACKS, REROUTED_SITE, SLOW_RACK, WEB};

/// The length of the story in seconds.
const ROUND: u64 = 160;

/// The seconds of the reroute. It outlasts its scene, so that the graphs show a clear step.
const REROUTE: Range<u64> = 32..90;

/// The state of the simulated world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scene {
    Healthy,
    RackDown(u8),
    RackBack(u8),
    Reroute,
    Reboot(Host),
    ServiceHangs(Host),
    /// The rule `restart` has run for the host.
    ServiceRestarted(Host),
    Overload(Host),
    Partition(u8),
    BackupFails,
    Recovered,
}

/// The story's clock, which stands still until [`Story::begin`].
#[derive(Debug)]
pub struct Story {
    begun: OnceLock<Instant>,
    /// Where the monitor's rules write their files.
    folder: PathBuf,
}

impl Story {
    pub const fn new(folder: PathBuf) -> Self {
        Self { begun: OnceLock::new(), folder }
    }

    pub fn begin(&self) {
        self.begun.get_or_init(Instant::now);
    }

    pub fn seconds(&self) -> u64 {
        self.begun.get().map_or(0, |begin| begin.elapsed().as_secs())
    }

    pub fn is_rerouted(&self) -> bool {
        REROUTE.contains(&(self.seconds() % ROUND))
    }

    pub fn scene(&self) -> Scene {
        match Scene::at(self.seconds()) {
            Scene::ServiceHangs(host) if self.is_restarted(host) => Scene::ServiceRestarted(host),
            scene => scene,
        }
    }

    fn is_restarted(&self, host: Host) -> bool {
        let restarted = fs::read_to_string(self.folder.join("restarted"));
        restarted.is_ok_and(|name| name.trim_end() == host.to_string())
    }
}

impl Scene {
    fn at(seconds: u64) -> Self {
        // Each round hits other racks, or the monitor would report their hosts as flapping.
        let rack = |first: u64| ((first - 1 + seconds / ROUND) % u64::from(RACKS)) as u8 + 1;
        let host =
            |first, slots: RangeInclusive<u8>| Host { rack: rack(first), slot: *slots.start() };
        match seconds % ROUND {
            0..7 => Self::Healthy,
            7..27 => Self::RackDown(rack(7)),
            27..32 => Self::RackBack(rack(7)),
            // Only once, because a reboot in every round would add up to a rolling restart.
            48..60 if seconds < ROUND => Self::Reboot(host(12, WEB)),
            32..60 => Self::Reroute,
            60..86 => Self::ServiceHangs(host(17, DB)),
            86..101 => Self::Overload(host(2, CACHE)),
            101..123 => Self::Partition(rack(22)),
            123..138 => Self::BackupFails,
            _ => Self::Recovered,
        }
    }

    pub fn is_down(self, host: Host) -> bool {
        self == Self::RackDown(host.rack) || self == Self::Reboot(host)
    }

    pub fn hangs(self, host: Host) -> bool {
        self == Self::ServiceHangs(host)
    }

    /// Returns whether a ping from one host gets a reply from another.
    pub fn reaches(self, from: Host, to: Host) -> bool {
        let is_cut_off = |host: Host| self == Self::Partition(host.rack);
        !self.is_down(to) && is_cut_off(from) == is_cut_off(to)
    }
}

impl fmt::Display for Scene {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Healthy => write!(
                f,
                "Demo: 2,000 hosts and 25 switches are pinged every second. Rack r{SLOW_RACK} is slow."
            ),
            Self::RackDown(rack) => write!(
                f,
                "1/6 The switch of rack r{rack:02} fails. 81 hosts fall silent: one incident, not 81."
            ),
            Self::RackBack(rack) => {
                write!(f, "1/6 The switch of rack r{rack:02} is back, and its incident ends.")
            }
            Self::Reroute => write!(
                f,
                "2/6 A reroute takes site {REROUTED_SITE} from 12 to 240 ms: a warning, and no page."
            ),
            Self::Reboot(host) => {
                write!(f, "{host} reboots. It has five minutes to come back, so nobody is paged.")
            }
            Self::ServiceHangs(host) => write!(
                f,
                "3/6 Postgres hangs on {host}. Two rules watch for that: drain and restart."
            ),
            Self::ServiceRestarted(host) => write!(
                f,
                "3/6 Postgres works again on {host}. Its history shows what the rules did."
            ),
            Self::Overload(host) => {
                write!(f, "4/6 Postgres is back. {host} runs out of CPU: a warning, and no page.")
            }
            Self::Partition(rack) => write!(
                f,
                "5/6 Rack r{rack:02} is cut off from other racks. Only pings between hosts show it."
            ),
            Self::BackupFails => write!(
                f,
                "6/6 The network is repaired. The backup job fails, because its disk is full."
            ),
            Self::Recovered => write!(
                f,
                "The backup works again. The page lists past incidents. The story repeats."
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_caption_fits_the_smallest_terminal() {
        let host = Host { rack: 1, slot: *DB.start() };
        let restarted = Scene::ServiceRestarted(host);
        for scene in (0..ROUND).map(Scene::at).chain([restarted]) {
            assert!(scene.to_string().len() < 80, "{scene}");
        }
    }

    #[test]
    fn no_host_dies_twice_within_five_rounds() {
        for host in Host::all(1..=1) {
            let is_down = |second| Scene::at(second).is_down(host);
            let deaths = (1..100 * ROUND).filter(|&second| is_down(second) && !is_down(second - 1));
            let deaths: Vec<_> = deaths.collect();
            assert!(deaths.len() > 1, "{host}");
            assert!(deaths.is_sorted_by(|a, b| b / ROUND - a / ROUND >= 5), "{host}: {deaths:?}");
        }
    }
}
