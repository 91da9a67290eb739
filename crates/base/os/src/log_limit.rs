//! Limits repeated log messages: the first is logged at once, then at most one a minute, with a count.

use std::time::Duration;

use heartprobe_time::{Moment, nanos};

/// Minimum time between two messages of the same kind.
const MESSAGE_INTERVAL: Duration = Duration::from_mins(1);

/// Remembers for each kind of message when it was last logged, and how often it has occurred since.
#[derive(Debug)]
pub struct LogLimit<K>(Vec<LimitEntry<K>>);

#[derive(Debug)]
struct LimitEntry<K> {
    kind: K,
    logged_at: Moment,
    since: u64,
}

impl<K> Default for LogLimit<K> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: PartialEq> LogLimit<K> {
    /// Counts a message of this kind at `now`. If it should be logged now, returns how often it has occurred since the last
    /// one, including this time.
    pub fn count(&mut self, kind: K, now: Moment) -> Option<u64> {
        let Some(known) = self.0.iter_mut().find(|known| known.kind == kind) else {
            self.0.push(LimitEntry { kind, logged_at: now, since: 0 });
            return Some(1);
        };
        known.since += 1;
        if now.since(known.logged_at) < nanos(MESSAGE_INTERVAL) {
            return None;
        }
        known.logged_at = now;
        Some(std::mem::take(&mut known.since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_message_is_immediate_then_one_a_minute() {
        let mut log_limit = LogLimit::default();
        assert_eq!(log_limit.count("full", Moment(5)), Some(1));
        assert_eq!(log_limit.count("no route", Moment(6)), Some(1), "another kind");
        for i in 0..10 {
            assert_eq!(log_limit.count("full", Moment(10 + i)), None);
        }
        assert_eq!(log_limit.count("full", Moment(nanos(MESSAGE_INTERVAL) + 5)), Some(11));
        assert_eq!(log_limit.count("full", Moment(nanos(MESSAGE_INTERVAL) + 6)), None);
    }
}
