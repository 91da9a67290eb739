//! A token bucket for each tool, which passes a fraction of the tool's own usual rate.

use std::{collections::HashMap, time::Duration};

/// The usual rates are measured for this time first.
pub const MEASURING: Duration = Duration::from_secs(10);

const FRACTION: f64 = 0.7;

/// One ping for each host, so that a tool which pings all hosts at once has no disadvantage.
const BURST: f64 = super::HOSTS as f64;

/// The buckets, by the length of the echo requests, which differs between the tools.
#[derive(Default)]
pub struct Policer(HashMap<usize, Bucket>);

#[derive(Default)]
struct Bucket {
    rate: f64,
    spent: f64,
    at: Duration,
}

impl Policer {
    /// Returns whether a request of this length passes, `now` after the start.
    pub fn passes(&mut self, length: usize, now: Duration) -> bool {
        let bucket = self.0.entry(length).or_default();
        if now < MEASURING {
            bucket.rate += FRACTION / MEASURING.as_secs_f64();
            return true;
        }
        let earned = bucket.rate * now.saturating_sub(bucket.at).as_secs_f64();
        bucket.spent = (bucket.spent - earned).max(0.0);
        bucket.at = now;
        let passes = bucket.spent + 1.0 <= BURST;
        bucket.spent += f64::from(passes);
        passes
    }
}
