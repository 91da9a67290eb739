//! For each pair of leaves, how many links are measured, and their delay. A link is a host and one of its peers.

use std::hint::black_box;

use foldhash::HashMap;
use heartprobe_verdicts::baseline::SlowPolicy;

use crate::{
    hosts::ZoneId,
    links::WINDOW,
    zones::{ROOT, Zones},
};

/// The maximum number of cells per leaf. It bounds the memory that an agent can use up by reporting hosts that are not its peers.
const MAX_OF_LEAF: usize = 256;

/// The usual delay of a path that is not measured any more is kept for so many periods.
const REMEMBERED: u32 = 8_640;

/// The links from one leaf to another. Delays are in µs, and 0 if unknown.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cell {
    pub to: ZoneId,
    /// Reported in the last period, and in this one.
    links: [u32; 2],
    /// The same for the periods of the window, the latest first: the upper halves of `f32`s. A turn ends a cell, but its losses
    /// still count.
    history: [u16; WINDOW],
    /// The sum and the number of the logarithms of this period's delays. Their mean is robust against one slow host.
    log_delays: f32,
    delays: u32,
    /// The mean of the last period.
    pub delay: f32,
    pub usual: f32,
}

impl Cell {
    pub fn links(&self) -> f32 {
        self.links[0].max(self.links[1]) as f32
    }

    /// Returns the links of each period of the window, the latest first.
    pub fn history(&self) -> [f32; WINDOW] {
        self.history.map(|links| f32::from_bits(u32::from(links) << 16))
    }

    pub fn add(&mut self, delay: u32) {
        self.links[1] += 1;
        if delay > 0 {
            self.log_delays += (delay as f32).ln();
            self.delays += 1;
        }
    }
}

/// Returns whether a delay is much longer than the usual one, both in µs.
pub(crate) fn is_slow(delay: f32, usual: f32, policy: &SlowPolicy) -> bool {
    let limit = (usual * policy.factor as f32).max(usual + policy.margin.as_micros() as u64 as f32);
    usual > 0.0 && delay > limit
}

/// The geometric mean of delays.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MeanDelay {
    logs: f64,
    weight: f64,
}

impl MeanDelay {
    pub fn add(&mut self, delay: f32, weight: f32) {
        if delay > 0.0 {
            self.logs += f64::from(delay.ln() * weight);
            self.weight += f64::from(weight);
        }
    }

    pub fn get(self) -> Option<f32> {
        (self.weight > 0.0).then(|| (self.logs / self.weight).exp() as f32)
    }
}

/// The usual delay of the cells that share a route.
#[derive(Debug, Default)]
struct Baseline {
    usual: f32,
    now: MeanDelay,
    slow_periods: u32,
    idle_periods: u32,
}

impl Baseline {
    /// Learns from a period, and returns whether it is still needed. A slow level is usual after `adoption` periods.
    fn learn(&mut self, policy: &SlowPolicy, adoption: u32) -> bool {
        let Some(now) = std::mem::take(&mut self.now).get() else {
            self.idle_periods += 1;
            return self.idle_periods < REMEMBERED;
        };
        self.idle_periods = 0;
        if is_slow(now, self.usual, policy) && self.slow_periods < adoption {
            self.slow_periods += 1;
            return true;
        }
        // The first pings wait for ARP, so lower delays count more.
        let pace = match self.usual {
            usual if usual <= 0.0 || self.slow_periods >= adoption => 1.0,
            usual if now < usual => 0.25,
            _ => 0.01,
        };
        self.usual += (now - self.usual) * pace;
        self.slow_periods = 0;
        true
    }
}

/// Identifies the route between two leaves. The leaves of one parent share a baseline, since each of their pairs is measured only
/// in some turns.
fn route_key(zones: &Zones, from: ZoneId, to: ZoneId) -> [u64; 2] {
    let common = zones.common(from, to);
    if from == to || common != ROOT && zones[from].parent == common {
        return [zones[common].key; 2];
    }
    let mut keys = [from, to].map(|leaf| zones[zones.above(leaf, zones[common].depth + 1)].key);
    keys.sort_unstable();
    keys
}

#[derive(Debug, Default)]
pub(crate) struct Cells {
    /// By the zone of the pinging hosts.
    rows: Vec<Vec<Cell>>,
    baselines: HashMap<[u64; 2], Baseline>,
}

impl Cells {
    /// Moves the cells into a new tree of zones, see [`Zones::renumbering`].
    pub fn renumber(&mut self, numbers: &[Option<ZoneId>], zones: &Zones) {
        let leaf = |zone: usize| numbers[zone].filter(|&zone| zones.contains(ROOT, zone));
        let old = std::mem::replace(&mut self.rows, vec![Vec::new(); zones.len()]);
        for (from, mut row) in old.into_iter().enumerate() {
            row.retain_mut(|cell| leaf(cell.to as usize).map(|to| cell.to = to).is_some());
            if let Some(from) = leaf(from) {
                self.rows[from as usize] = row;
            }
        }
    }

    /// Loads the cells of these leaves into the CPU's cache: first where they are, since the length of each loop depends on that.
    pub fn prefetch(&self, leaves: &[ZoneId]) {
        let rows = leaves.iter().map(|&leaf| &self.rows[leaf as usize]);
        black_box(rows.clone().map(Vec::len).sum::<usize>());
        black_box(rows.flatten().fold(0, |all, cell| all ^ cell.to));
    }

    pub fn get(&self, from: ZoneId, to: ZoneId) -> Option<&Cell> {
        self.rows[from as usize].iter().find(|cell| cell.to == to)
    }

    /// Returns a cell, which is created if there is room.
    pub fn entry(&mut self, zones: &Zones, from: ZoneId, to: ZoneId) -> Option<&mut Cell> {
        let row = &mut self.rows[from as usize];
        let at = row.iter().position(|cell| cell.to == to).unwrap_or(row.len());
        if at == row.len() && at < MAX_OF_LEAF {
            let baseline = self.baselines.get(&route_key(zones, from, to));
            row.reserve_exact(1);
            row.push(Cell {
                to,
                usual: baseline.map_or(0.0, |baseline| baseline.usual),
                ..Cell::default()
            });
        }
        row.get_mut(at)
    }

    /// Returns all cells with the leaves of their pinging hosts.
    pub fn iter(&self) -> impl Iterator<Item = (ZoneId, &Cell)> {
        let rows = (0..).zip(&self.rows);
        rows.flat_map(|(from, row)| row.iter().map(move |cell| (from, cell)))
    }

    /// Ends a period. A slow level is usual after `adoption` periods.
    pub fn next_period(&mut self, zones: &Zones, policy: &SlowPolicy, adoption: u32) {
        for (from, row) in (0..).zip(&mut self.rows) {
            row.retain_mut(|cell| {
                cell.history.rotate_right(1);
                cell.history[0] = ((cell.links[1] as f32).to_bits() >> 16) as u16;
                cell.history != [0; WINDOW]
            });
            row.shrink_to_fit();
            for cell in row {
                let baseline = self.baselines.entry(route_key(zones, from, cell.to)).or_default();
                let mean = MeanDelay { logs: cell.log_delays.into(), weight: cell.delays.into() };
                let delay = mean.get().unwrap_or_default();
                baseline.now.add(delay, cell.delays as f32);
                *cell = Cell {
                    to: cell.to,
                    links: [cell.links[1], 0],
                    history: cell.history,
                    delay,
                    usual: baseline.usual,
                    ..Cell::default()
                };
            }
        }
        // With one level and very many zones, each turn adds new routes.
        let is_crowded = self.baselines.len() > 65_536 + 4 * zones.len();
        self.baselines.retain(|_, baseline| {
            baseline.learn(policy, adoption) && !(is_crowded && baseline.idle_periods > 0)
        });
    }
}
