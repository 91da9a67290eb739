//! Ranks many series by their history, in one pass over the files.
//!
//! *Worst first* ranks by downtime and loss together during the time range, and then by the highest
//! median round-trip time. Loss below 0.1 % does not count. *Slowest first* ranks by the highest
//! median alone.

use std::{collections::HashMap, io, ops::Range, path::Path};

use heartprobe_live::ranking::sort_by_rank;
use heartprobe_os::threads;
use serde::Deserialize;

use crate::{DamagedFiles, Summary, TIERS, Tier, segment};

/// Less loss than this is noise: a stray lost ping must not rank a host before a slow one.
const LEAST_LOSS: f64 = 0.001;

/// Which series come first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// By downtime and loss together, and then by delay.
    #[default]
    Worst,
    /// By the highest median of a step.
    Slowest,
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
        self.highest_median = self.highest_median.max(summary.rtts.map(|rtts| rtts[2]));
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
        let loss = Some(self.loss()).filter(|&loss| loss >= LEAST_LOSS);
        let unanswered = match order {
            Order::Worst => self.down() + (1.0 - self.down()) * loss.unwrap_or(0.0),
            Order::Slowest => 0.0,
        };
        (((unanswered * 1e9) as i128) << u32::BITS) + i128::from(self.highest_median.unwrap_or(0))
    }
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
    let positions: HashMap<u64, usize> = keys.iter().copied().zip(0..).collect();
    let mut ranked: Vec<_> = (0..keys.len()).map(|at| (at, Totals::default())).collect();
    let mut times = tier.floor(times.start)..times.end;
    for &source in TIERS.iter().rev().filter(|source| source.step <= tier.step) {
        let mut summed_until = times.start;
        segment::visit(folder, source, &times, damaged, |segment| {
            let columns = segment.keys().into_iter().enumerate();
            let columns: Vec<_> = columns
                .filter(|(_, key)| positions.contains_key(key))
                .collect();
            for time in segment
                .steps(&times)
                .take_while(|_| !threads::is_abandoned())
            {
                for (key, summary) in segment.read_columns(time, &columns) {
                    ranked[positions[&key]].1.add(&summary, source);
                    summed_until = summed_until.max(time + source.step);
                }
            }
        })?;
        times.start = summed_until;
    }
    sort_by_rank(&mut ranked, |(_, totals)| -totals.weight(order));
    Ok(ranked)
}
