//! Ranks many series by their history, in one pass over the files.
//!
//! *Worst first* ranks by downtime and loss together during the time range, and then by the highest
//! median round-trip time. Loss below 0.1 % does not count. *Slowest first* ranks by the highest
//! median alone. Neither finds a reroute among sites at different distances, so the front screen
//! also ranks by how much the median has changed.

use std::{io, ops::Range, path::Path};

use heartprobe_live::ranking::sort_by_rank;
use serde::Deserialize;

use crate::{DamagedFiles, Summary, TIERS, Tier, read::scan};

/// Less loss than this is noise: a stray lost ping must not rank a host before a slow one.
const MIN_LOSS: f64 = 0.001;

/// A change of the median is relative to at least this delay (ns), because a short path often
/// doubles without harm.
const MIN_BASE_DELAY: f64 = 100e6;

/// A median has lasted after this many minutes. Among many sites, some always have a slow minute.
const LASTING_STEPS: usize = 3;

/// A loss of 1 % weighs as much as a delay that changes by 10 %.
const LOSS_WEIGHT: f64 = 10.0;

/// Which series come first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// By downtime and loss together, and then by delay.
    #[default]
    Worst,
    /// By the highest median of a step.
    Slowest,
    /// By the relative difference between the highest and the lowest median that lasted.
    Changed,
    /// By that change, the loss, and the largest fraction of hosts that were down in a step.
    Troubled,
}

/// The sums of a series over a time. Times are in seconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    observed: f64,
    down: f64,
    /// The time in which hosts were up and pinged, and that time weighted by their loss.
    pinged: f64,
    lost: f64,
    /// The highest median of a step, ns; `None`: there was no reply.
    pub highest_median: Option<u32>,
    /// The medians of the last steps, ns.
    recent: [Option<u32>; LASTING_STEPS],
    /// The lowest and the highest median that lasted, ns.
    levels: Option<[u32; 2]>,
    /// The highest downtime of a step, as a fraction.
    highest_down: f64,
}

impl Totals {
    fn add(&mut self, summary: &Summary, tier: Tier) {
        let observed = summary.observed * tier.step as f64;
        self.observed += observed;
        self.down += observed * summary.down;
        if let Some(loss) = summary.loss {
            let up = observed * (1.0 - summary.down);
            self.pinged += up;
            self.lost += up * loss;
        }
        let median = summary.rtts.map(|rtts| rtts[2]);
        self.highest_median = self.highest_median.max(median);
        self.highest_down = self.highest_down.max(summary.down);
        if tier.step > TIERS[0].step {
            self.recent.fill(median);
        } else {
            self.recent.rotate_right(1);
            self.recent[0] = median;
        }
        let recent = self.recent.into_iter();
        if let Some((floor, ceiling)) = recent.clone().min().flatten().zip(recent.max().flatten()) {
            let [lowest, highest] = self.levels.unwrap_or([ceiling, floor]);
            self.levels = Some([lowest.min(ceiling), highest.max(floor)]);
        }
    }

    /// Returns how much the median has changed, from 0 to below 1.
    fn change(&self) -> f64 {
        let [lowest, highest] = self.levels.unwrap_or_default();
        f64::from(highest.saturating_sub(lowest)) / f64::from(highest).max(MIN_BASE_DELAY)
    }

    /// Returns the fraction of the observed time in which hosts were down.
    pub fn down(&self) -> f64 {
        self.down / self.observed.max(f64::MIN_POSITIVE)
    }

    /// Returns the fraction of pings that live hosts lost.
    pub fn loss(&self) -> f64 {
        self.lost / self.pinged.max(f64::MIN_POSITIVE)
    }

    /// Returns a number that is higher for series that come earlier.
    fn weight(&self, order: Order) -> i128 {
        let loss = Some(self.loss()).filter(|&loss| loss >= MIN_LOSS);
        let score = match order {
            Order::Worst => self.down() + (1.0 - self.down()) * loss.unwrap_or(0.0),
            Order::Slowest => 0.0,
            Order::Changed => self.change(),
            Order::Troubled => {
                self.highest_down + (self.change() + LOSS_WEIGHT * self.loss()).min(1.0)
            }
        };
        (((score * 1e9) as i128) << u32::BITS) + i128::from(self.highest_median.unwrap_or(0))
    }
}

/// Ranks worst first again, with the fraction of the time in which hosts were `unreachable` in place
/// of the downtime, which includes failed services. A series without that figure keeps its downtime.
pub(crate) fn rank_by_network(
    ranked: &mut [(usize, Totals)],
    unreachable: impl Fn(usize) -> Option<f64>,
) {
    for (at, totals) in &mut *ranked {
        totals.down = unreachable(*at).map_or(totals.down, |fraction| fraction * totals.observed);
    }
    sort_by_rank(ranked, |(_, totals)| -totals.weight(Order::Worst));
}

/// Returns the positions of `keys` in this order, each with its totals during `times`. It sums the steps that [`read`](crate::read)
/// returns, and ends early if the client has left.
///
/// # Errors
/// If the folder cannot be listed.
pub fn rank(
    folder: &Path,
    keys: &[u64],
    tier: Tier,
    times: Range<u64>,
    order: Order,
    damaged: &mut DamagedFiles,
) -> io::Result<Vec<(usize, Totals)>> {
    let mut ranked: Vec<_> = (0..keys.len()).map(|at| (at, Totals::default())).collect();
    scan(folder, keys, tier, times, damaged, |at, summary, source| {
        ranked[at].1.add(&summary, source);
    })?;
    sort_by_rank(&mut ranked, |(_, totals)| -totals.weight(order));
    Ok(ranked)
}
