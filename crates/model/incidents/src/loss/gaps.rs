//! Short interruptions that recur. One is a failover and does not count, but a series is loss.

use super::{BLIP, PENALTY};
use crate::search::likelihood;

/// Returns the loss over the whole periods of a series of gaps that still goes on. `lost` are the
/// lost pings of so many `hosts` by age.
pub fn rate(lost: &[u32], hosts: u32) -> Option<f64> {
    let peak = *lost.iter().max()?;
    let heavy: Vec<_> = (0..lost.len())
        .filter(|&age| 2 * lost[age] > peak)
        .collect();
    let gaps = heavy.chunk_by(|newer, older| older - newer <= BLIP);
    if gaps.clone().any(|gap| gap[gap.len() - 1] - gap[0] >= BLIP) {
        return None;
    }
    // A gap begins in the interval before its oldest heavy one.
    let starts = gaps.map(|gap| gap[gap.len() - 1] + 2);
    let starts: Vec<_> = starts.filter(|&start| start <= lost.len()).collect();
    let [newest, .., oldest] = starts[..] else {
        return None;
    };
    let counts = |ages: &[u32]| (ages.iter().sum::<u32>(), hosts * ages.len() as u32);
    let (all, pings) = counts(&lost[newest..oldest]);
    let since_first = counts(&lost[..oldest]);
    let by_age: f64 = lost[..oldest]
        .iter()
        .map(|&own| likelihood(own, hosts.max(own)))
        .sum();
    // Random loss gains a half for each age.
    let is_uneven = by_age - likelihood(since_first.0, since_first.1) > PENALTY + oldest as f64;
    let goes_on = newest <= 2 * (oldest - newest) / (starts.len() - 1);
    (is_uneven && goes_on).then(|| f64::from(all) / f64::from(pings.max(all)))
}
