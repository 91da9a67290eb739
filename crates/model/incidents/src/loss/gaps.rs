//! Short interruptions that recur. One is a failover and does not count, but a series is loss.

use super::{BLIP, PENALTY, RECENT};
use crate::search::likelihood;

/// Returns the loss over the whole periods of a series of gaps that still goes on. `lost` are the
/// lost pings of so many `hosts` by age.
pub fn rate(lost: &[u32], hosts: u32) -> Option<f64> {
    let peak = *lost.iter().max()?;
    let heavy: Vec<_> = (0..lost.len()).filter(|&age| 2 * lost[age] > peak).collect();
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
    let by_age: f64 = lost[..oldest].iter().map(|&count| likelihood(count, hosts.max(count))).sum();
    // Random loss gains a half for each age.
    let is_uneven = by_age - likelihood(since_first.0, since_first.1) > PENALTY + oldest as f64;
    let goes_on = newest <= 2 * (oldest - newest) / (starts.len() - 1);
    // Two gaps may be a failover and its failback, so their distance is no period yet.
    let (pings, goes_on) = if starts.len() == 2 {
        (pings.max(hosts * RECENT), goes_on || newest <= RECENT as usize + BLIP)
    } else {
        (pings, goes_on)
    };
    let rate = f64::from(all) / f64::from(pings.max(all));
    // A gap ends in the interval after its newest heavy one.
    let (lost_since, pings_since) = counts(&lost[..heavy[0].saturating_sub(1)]);
    let has_worsened = f64::from(lost_since) > rate * f64::from(pings_since);
    (is_uneven && goes_on && !has_worsened).then_some(rate)
}

#[cfg(test)]
mod tests {
    use crate::loss::episode_rate;

    /// Returns the stated loss of 60 hosts at `now`. `is_lost` gets a host and a second.
    fn stated(now: u64, is_lost: impl Fn(u64, u64) -> bool) -> f64 {
        let history = |host| {
            let seconds = (now - 300..now).filter(|second| second % 5 == host % 5);
            seconds.fold(0, |pings, second| pings << 1 | u64::from(is_lost(host, second)))
        };
        episode_rate(&(0..60).map(history).collect::<Vec<_>>()).unwrap_or(0.0)
    }

    #[test]
    fn old_gaps_do_not_hide_new_steady_loss() {
        let is_lost = |host, second| match second {
            ..420 => second % 100 < 8,
            _ => (host + second / 5) % 10 < 3,
        };
        assert!((0.07..0.09).contains(&stated(420, is_lost)));
        for now in 480..620 {
            let rate = stated(now, is_lost);
            assert!((0.225..0.375).contains(&rate), "{rate} at {now} s");
        }
    }

    #[test]
    fn failover_and_failback_are_not_critical() {
        for now in 300..460 {
            let rate = stated(now, |_, second| matches!(second, 300..308 | 330..338));
            assert!(rate < 0.1, "{rate} at {now} s");
        }
    }
}
