//! Pings in flight: sent, and not yet at their timeout.
//!
//! A ping is in flight until its timeout, and its state is one bit in its row. The kernel needs no
//! map of outstanding pings.
//!
//! A ping is opened before it is sent. A process that dies in between leaves nothing behind,
//! because a new one starts with a new epoch.

use std::collections::VecDeque;

use heartprobe_time::Moment;
use probe_common::index::TargetIndex;

/// Smaller queues are not worth shrinking.
const MIN_CAPACITY: usize = 4_096;

/// The result of trying to send a ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Departure {
    /// Its target.
    pub target: TargetIndex,
    /// Its sequence number.
    pub seq: u32,
    /// A time just before the ping left. It never decreases within a batch.
    pub at: Moment,
    /// Whether it left.
    pub left: bool,
}

/// One ping in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each has another reader")]
pub struct PingInFlight {
    /// Its target.
    pub target: TargetIndex,
    /// Its sequence number.
    pub seq: u32,
    /// When it was sent.
    pub at: Moment,
    /// Whether it is a [retry](heartprobe_fleet::retry).
    pub is_retry: bool,
    /// Whether it is neither a retry nor a confirming ping.
    pub is_scheduled: bool,
    /// Whether this retry only tests a source port that the target has left.
    pub is_trial: bool,
    /// Whether it left by a socket because the ping before it, a raw frame, had no answer.
    pub is_check: bool,
    /// Its source port, as an offset from the first port. `None`: the target's current port.
    pub port: Option<u8>,
}

impl PingInFlight {
    /// Returns a scheduled ping.
    #[inline]
    pub const fn new(target: TargetIndex, seq: u32, at: Moment) -> Self {
        Self {
            target,
            seq,
            at,
            is_retry: false,
            is_scheduled: true,
            is_trial: false,
            is_check: false,
            port: None,
        }
    }
}

/// The pings in flight, in one queue per timeout, so that each queue expires in the order of sending.
#[derive(Debug, Default)]
pub struct PingsInFlight {
    queues: Vec<(u64, VecDeque<PingInFlight>)>,
}

impl PingsInFlight {
    /// Adds a ping that ends `timeout` (ns) after it was sent.
    #[inline]
    pub fn push(&mut self, timeout: u64, flight: PingInFlight) {
        let at = self.queues.iter().position(|(t, _)| *t == timeout).unwrap_or_else(|| {
            self.queues.push((timeout, VecDeque::new()));
            self.queues.len() - 1
        });
        self.queues[at].1.push_back(flight);
    }

    /// Removes and returns the next ping whose timeout has ended at `now`.
    #[inline]
    pub fn pop_ended(&mut self, now: Moment) -> Option<PingInFlight> {
        self.queues
            .iter_mut()
            .find_map(|(timeout, queue)| queue.pop_front_if(|flight| flight.at + *timeout <= now))
    }

    /// Returns when the first `wanted` ping ends, among those that end by `until`.
    pub fn first_end(
        &self,
        until: Moment,
        wanted: impl Fn(PingInFlight) -> bool,
    ) -> Option<Moment> {
        let first = |(timeout, queue): &(u64, VecDeque<PingInFlight>)| {
            let mut ending = queue.iter().take_while(|flight| flight.at + *timeout <= until);
            Some(ending.find(|flight| wanted(**flight))?.at + *timeout)
        };
        self.queues.iter().filter_map(first).min()
    }

    /// Frees the room that a peak has left. A queue cycles through all of its memory.
    pub fn shrink(&mut self) {
        for (_, queue) in &mut self.queues {
            if queue.capacity() > 2 * queue.len().max(MIN_CAPACITY) {
                queue.shrink_to(queue.len() * 3 / 2);
            }
        }
    }

    /// Returns when the next ping ends.
    pub fn next_end(&self) -> Option<Moment> {
        self.queues
            .iter()
            .filter_map(|(timeout, queue)| queue.front().map(|flight| flight.at + *timeout))
            .min()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn shrinking_frees_the_room_of_a_peak_and_keeps_every_ping() {
        let ping = |seq: u32| PingInFlight::new(TargetIndex(0), seq, Moment(seq.into()));
        let mut flights = PingsInFlight::default();
        (0..20_000).for_each(|seq| flights.push(1, ping(seq)));
        while flights.pop_ended(Moment(19_000)).is_some() {}
        flights.shrink();
        assert!(flights.queues[0].1.capacity() < 2_000);
        let left = std::iter::from_fn(|| flights.pop_ended(Moment(20_000)));
        assert!(left.eq((19_000..20_000).map(ping)));
    }

    proptest! {
        /// Each ping ends once, and not before its timeout.
        #[test]
        fn each_ping_ends_at_its_timeout(sent in proptest::collection::vec((0..3u64, 0..20u64), 1..200)) {
            let mut flights = PingsInFlight::default();
            let mut now = Moment(0);
            let mut open = Vec::new();
            for (seq, (timeout, step)) in sent.into_iter().enumerate() {
                now = now + step;
                let timeout = timeout * 30 + 10;
                flights.push(timeout, PingInFlight::new(TargetIndex(0), seq as u32, now));
                open.push((seq as u32, now + timeout));
                let next = open.iter().map(|&(_, end)| end).min();
                prop_assert_eq!(flights.next_end(), next);
                while let Some(flight) = flights.pop_ended(now) {
                    let at = open.iter().position(|&(seq, _)| seq == flight.seq).unwrap();
                    prop_assert!(open.swap_remove(at).1 <= now);
                }
                prop_assert!(open.iter().all(|&(_, end)| end > now));
            }
        }
    }
}
