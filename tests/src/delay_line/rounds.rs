//! Numbers the rounds of pings to a /24 whose hosts are pinged once a second.
//!
//! The pings to the first host count the rounds. But a monitor that had to wait for a CPU sends all
//! pings that are due together, in any order. So another host's ping belongs to the round in which
//! that host's turn is nearest.

use std::{collections::HashMap, time::Duration};

/// How early or late a ping may be without changing its round.
const HALF_INTERVAL: Duration = Duration::from_millis(500);

/// A host's turn is the median of its first pings, since one of them may be late.
const FIRST_PINGS: usize = 3;

/// Hosts are given by the last byte of their address.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    count: u32,
    began: Duration,
    /// How long after the start of a round each host got its first pings, sorted.
    offsets: HashMap<u8, Vec<Duration>>,
}

impl Rounds {
    /// Notes a ping that arrived at `time`.
    pub(super) fn add(&mut self, host: u8, time: Duration) {
        if host == 1 {
            self.count += 1;
            self.began = time;
        } else if self.count > 0 {
            let offsets = self.offsets.entry(host).or_default();
            if offsets.len() < FIRST_PINGS {
                offsets.push(time.saturating_sub(self.began));
                offsets.sort_unstable();
            }
        }
    }

    /// Returns the round that a host is in at `time`.
    pub(super) fn of(&self, host: u8, time: Duration) -> u32 {
        let offsets = self.offsets.get(&host).filter(|offsets| offsets.len() == FIRST_PINGS);
        let Some(turn) = offsets.map(|offsets| offsets[FIRST_PINGS / 2]) else {
            return self.count;
        };
        let offset = time.saturating_sub(self.began);
        if offset + HALF_INTERVAL < turn {
            self.count - 1
        } else if turn < HALF_INTERVAL && offset > turn + HALF_INTERVAL {
            self.count + 1
        } else {
            self.count
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_pings_stay_in_their_rounds_in_any_order() {
        let mut rounds = Rounds::default();
        let mut add = |host, millis| {
            let time = Duration::from_millis(millis);
            rounds.add(host, time);
            rounds.of(host, time)
        };
        for round in 1..=3 {
            let start = 1_000 * u64::from(round);
            assert_eq!(add(1, start), round);
            assert_eq!(add(2, start + 40), round);
            assert_eq!(add(9, start + 930), round);
        }
        assert_eq!([add(1, 4_000), add(2, 4_040)], [4, 4]);
        // The monitor is 150 ms late.
        assert_eq!([add(2, 5_080), add(1, 5_080), add(9, 5_080)], [5, 5, 4]);
        assert_eq!([add(9, 5_930), add(1, 6_000), add(2, 6_040)], [5, 6, 6]);
        // After a long pause, a round never goes back.
        assert_eq!([add(9, 9_000), add(1, 9_000), add(9, 9_100)], [6, 7, 6]);
    }
}
