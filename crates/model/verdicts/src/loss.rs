//! The packet loss of one target: which of its recent pings went unanswered while it was alive.
//!
//! Missed pings are recorded only when the next reply shows that they were no outage. Retries are never recorded, so a short
//! interruption or a rate limit does not count many times.

use std::time::Duration;

/// How many pings are remembered.
pub const WINDOW: u32 = 60;

const LOSSY: u64 = 1 << 63;

/// Each lost ping extends a session by `BEATS_EACH` heartbeats, up to `MAX_BEATS` in total.
const BEATS_EACH: u32 = 2;
const MAX_BEATS: u32 = 10;

/// When a target is lossy, in percent of the [`WINDOW`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LossPolicy {
    /// It becomes lossy above this; 100: never.
    pub threshold: u8,
    /// It has recovered at or below this.
    pub recovery: u8,
}

impl LossPolicy {
    /// Returns the policy that recovers at a third of this threshold.
    pub const fn above(threshold: u8) -> Self {
        Self { threshold, recovery: threshold / 3 }
    }
}

impl Default for LossPolicy {
    fn default() -> Self {
        Self::above(10)
    }
}

/// The recent pings of a target in one word, with a set bit for each lost ping and the newest in the lowest bit. A set bit above the
/// oldest ping marks the length. The highest bit says whether the target is lossy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LossHistory(pub u64);

impl LossHistory {
    /// Appends `lost` lost pings, followed by an answered one if `is_answered`. That flag is false if only a retry got the reply.
    #[must_use]
    #[inline]
    pub fn after(self, lost: u32, is_answered: bool, policy: LossPolicy) -> Self {
        let lost = lost.min(WINDOW);
        let pings = (self.pings() << lost | ((1 << lost) - 1)) << u32::from(is_answered);
        let known = (self.known() + lost + u32::from(is_answered)).min(WINDOW);
        let pings = pings & ((1 << known) - 1);
        let limit = if self.is_lossy() && policy.threshold < 100 {
            policy.recovery
        } else {
            policy.threshold
        };
        let is_lossy = pings.count_ones() * 100 > u32::from(limit) * WINDOW;
        Self(pings | 1 << known | if is_lossy { LOSSY } else { 0 })
    }

    /// Drops the oldest pings, which a gap of `intervals` without pings has outdated.
    #[must_use]
    pub fn aged(self, intervals: u32) -> Self {
        match self.known().saturating_sub(intervals) {
            0 => Self::default(),
            known => Self(self.0 & (LOSSY | ((1 << known) - 1)) | 1 << known),
        }
    }

    /// Returns the history as if it had only its `count` latest pings.
    #[must_use]
    pub fn latest(self, count: u32, policy: LossPolicy) -> Self {
        let kept = self.aged(self.known().saturating_sub(count));
        Self(kept.0 & !LOSSY).after(0, false, policy)
    }

    /// Returns whether the target is lossy.
    pub const fn is_lossy(self) -> bool {
        self.0 & LOSSY != 0
    }

    /// Returns a bit for each ping, which is set if it was lost. The newest is the lowest.
    #[inline]
    pub fn pings(self) -> u64 {
        self.0 & ((1 << self.known()) - 1)
    }

    /// Returns the fraction of its pings that was lost; `None` before the first.
    pub fn ratio(self) -> Option<f64> {
        let known = self.known();
        (known > 0).then(|| f64::from(self.pings().count_ones()) / f64::from(known))
    }

    /// Returns how much to extend the session of a service whose heartbeats, `interval` apart, cross the same lossy path.
    pub fn session_extension(self, interval: Duration) -> Duration {
        interval * (self.pings().count_ones() * BEATS_EACH).min(MAX_BEATS)
    }

    #[inline]
    fn known(self) -> u32 {
        (self.0 & !LOSSY).max(1).ilog2().min(WINDOW)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condition_has_hysteresis() {
        let policy = LossPolicy::default();
        let mut history = LossHistory::default();
        assert_eq!(history.ratio(), None);
        for lost in 1..=7 {
            assert!(!history.is_lossy(), "before {lost}");
            history = history.after(1, true, policy);
        }
        assert_eq!((history.is_lossy(), history.ratio()), (true, Some(0.5)));
        let answered = (1..100).find(|_| {
            history = history.after(0, true, policy);
            !history.is_lossy()
        });
        assert_eq!((answered, history.ratio()), (Some(57), Some(1.0 / 60.0)));
    }

    #[test]
    fn gap_outdates_the_oldest_pings() {
        let lossy = LossHistory::default().after(19, true, LossPolicy::default());
        assert_eq!(lossy.aged(0), lossy);
        let aged = lossy.aged(16);
        assert_eq!((aged.is_lossy(), aged.ratio()), (true, Some(0.75)));
        assert_eq!(lossy.aged(20), LossHistory::default());
    }

    #[test]
    fn long_runs_and_a_threshold_of_100_percent_are_handled() {
        let all = LossHistory::default().after(1_000, false, LossPolicy::default());
        assert_eq!((all.is_lossy(), all.ratio()), (true, Some(1.0)));
        assert!(!all.after(1, false, LossPolicy::above(100)).is_lossy());
    }

    #[test]
    fn lost_pings_excuse_a_bounded_number_of_heartbeats() {
        let excused = |lost| {
            let history = LossHistory::default().after(lost, true, LossPolicy::default());
            history.session_extension(Duration::from_secs(5)).as_secs()
        };
        assert_eq!([0, 1, 3, 20].map(excused), [0, 10, 30, 50]);
    }
}
