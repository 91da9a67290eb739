//! Limits the requests for each URL. Unknown ones share one limit, so they never use up that of a job.

use std::{collections::HashMap, time::Duration};

use heartprobe_time::Moment;

/// The time between two requests in the long run.
const INTERVAL: Duration = Duration::from_millis(500);

/// How many can come at once.
const BURST: u32 = 30;

/// The identity of a known URL, and whether the request reports a failure: other requests never use up the limit for failures.
type RateLimitKey = Option<([u64; 2], bool)>;

/// The generic cell rate algorithm.
#[derive(Default)]
pub(super) struct RateLimit {
    /// When the bucket of each subject is full again.
    refilled: HashMap<RateLimitKey, Moment>,
    next_cleanup: Moment,
}

impl RateLimit {
    /// Counts a request at `now`, unless it is one too many.
    pub fn admits(&mut self, subject: RateLimitKey, now: Moment) -> bool {
        if now >= self.next_cleanup {
            self.next_cleanup = now + (BURST * INTERVAL).as_nanos() as u64;
            self.refilled.retain(|_, refilled| *refilled > now);
        }
        let refilled = self.refilled.entry(subject).or_insert(now);
        let next = now.max(*refilled) + INTERVAL.as_nanos() as u64;
        let is_admitted = next.since(now) <= (BURST * INTERVAL).as_nanos() as u64;
        if is_admitted {
            *refilled = next;
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_of_one_url_leaves_the_others_alone() {
        let mut limit = RateLimit::default();
        let mut admitted = |subject, second: u64| {
            (0..100).filter(|_| limit.admits(subject, Moment(second * 1_000_000_000))).count()
        };
        assert_eq!(
            [
                admitted(None, 1),
                admitted(None, 2),
                admitted(Some(([1, 2], false)), 2),
                admitted(Some(([1, 2], true)), 2),
                admitted(None, 60)
            ],
            [30, 2, 30, 30, 30]
        );
    }
}
