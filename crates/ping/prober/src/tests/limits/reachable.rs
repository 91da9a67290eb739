//! Enumerates the faults that leave a host reachable by some port and engine.

use std::time::Duration;

use heartprobe_fleet::Class;

use super::{
    every,
    network::{RawFrames, Site},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Retries {
    On,
    Off,
    /// So many hosts have the fault that they use up the budget.
    Scarce,
}

#[derive(Clone, Copy, Debug)]
struct Case {
    paths: u8,
    /// How many of the paths are dead. Each such set is played.
    dead: u32,
    /// Whether they die at the moment of the other faults, or one by one before.
    is_sudden: bool,
    is_stale: bool,
    raw_frames: RawFrames,
    retries: Retries,
    /// The interval (s) and `confirm_interval` (ms).
    timing: (u64, Option<u64>),
}

impl Case {
    fn all() -> Vec<Self> {
        let mut cases = Vec::new();
        for (paths, dead) in [(1, 0), (2, 0), (2, 1), (4, 0), (4, 1), (4, 2), (4, 3)] {
            for retries in [Retries::On, Retries::Off, Retries::Scarce] {
                for timing in [(5, None), (1, None), (5, Some(200)), (5, Some(2_000))] {
                    cases.extend((0..if dead == 0 { 4 } else { 8 }).map(|bits| Self {
                        paths,
                        dead,
                        is_sudden: bits & 4 != 0,
                        is_stale: bits & 2 != 0,
                        raw_frames: [RawFrames::Working, RawFrames::Broken][bits & 1],
                        retries,
                        timing,
                    }));
                }
            }
        }
        cases
    }

    /// Returns whether too few pings fit before the verdict to find a working port. These are the
    /// exact cases of a known fault in `docs/reference/reliability.md`.
    fn is_beyond_the_limit(self) -> bool {
        let is_broken = self.raw_frames == RawFrames::Broken;
        let lacks_retries = self.retries != Retries::On;
        if self.is_stale && self.dead > 0 {
            return lacks_retries || is_broken || self.timing.1.is_some();
        }
        if self.is_stale && self.paths > 1 {
            // The last ping leaves before the second miss, which causes the escape.
            return self.timing == (5, Some(200)) || lacks_retries && self.timing == (1, None);
        }
        lacks_retries && self.is_sudden && self.dead + u32::from(is_broken) >= 3
    }

    /// Plays each set of dead paths, with the faults beginning at each path's turn.
    fn false_deaths(self) -> u32 {
        let sets = (0..1_u32 << self.paths).filter(|set| set.count_ones() == self.dead);
        let sets: Vec<_> = sets.collect();
        let play = |turn| match self.retries {
            Retries::On => sets.iter().map(|&set| self.play(&[set], turn)).sum(),
            Retries::Off => self.play(&sets, turn),
            Retries::Scarce => self.play(&sets.repeat(96 / sets.len()), turn),
        };
        (0..self.paths.into()).map(play).sum()
    }

    fn play(self, dead_paths: &[u32], turn: u64) -> u32 {
        let (interval, confirm) = self.timing;
        let class = Class {
            retries: self.retries != Retries::Off,
            confirm_interval: confirm.map(Duration::from_millis),
            ..every(Duration::from_secs(interval))
        };
        let mut site = Site::with_paths(dead_paths.len() as u32, class, self.paths);
        site.network.raw_frames = RawFrames::Working;
        site.network.delay = 20_000_000;
        // An earlier miss leaves a session on a second port.
        for loss_percent in [0, 0, 100, 0, 0, 0, 0, 0] {
            site.network.loss_percent = loss_percent * u64::from(self.paths == 1);
            site.run(interval);
        }
        let mut deaths = site.run(turn * interval).false_deaths;
        // A path stays dead on fresh ports.
        let repeat = u32::MAX / ((1 << self.paths) - 1);
        for path in 0..self.paths {
            for (ports, set) in site.network.dead_ports.iter_mut().zip(dead_paths) {
                *ports |= (set & 1 << path) * repeat;
            }
            if !self.is_sudden && self.dead > 0 {
                deaths += site.run(7 * interval).false_deaths;
            }
        }
        site.network.raw_frames = self.raw_frames;
        if self.is_stale {
            site.network.renumber_nat();
        } else if !self.is_sudden && self.dead == 1 {
            // Routers hash fresh ports again, so the host must not depend on one of those.
            for ports in &mut site.network.dead_ports {
                *ports |= u32::MAX << self.paths;
            }
        }
        deaths + site.run(16 * interval).false_deaths
    }
}

#[test]
fn reachable_host_does_not_die() {
    let mut cases = Case::all();
    cases.retain(|case| !case.is_beyond_the_limit() && case.false_deaths() > 0);
    let failed: Vec<_> = cases.iter().map(|case| format!("{case:?}")).collect();
    assert!(failed.is_empty(), "{} cases:\n{}", failed.len(), failed.join("\n"));
}
