//! The numbers of messages. They show which messages are new: those that somebody recorded or held back change nothing.

use std::{collections::BTreeMap, net::SocketAddr};

/// A monitor whose clock was set back skips so many numbers: the others may not know the last ones that it has used.
const UNSEEN: u64 = 1 << 32;
/// Nobody gets to such a number from a start in µs since 1970.
const MAX_NUMBER: u64 = 1 << 62;
/// For so many rounds a message is recent.
const ROUNDS: usize = 3;

/// The numbers of this monitor's messages.
#[derive(Debug)]
pub struct SentNumbers {
    /// Messages of this run have higher numbers.
    start: u64,
    last: u64,
    /// The last number before each of the last rounds, the oldest first.
    rounds: [u64; ROUNDS],
    /// The addresses that were tested by recent messages, by the numbers of these.
    tests: BTreeMap<u64, SocketAddr>,
}

impl SentNumbers {
    /// Begins after `start`.
    pub fn new(start: u64) -> Self {
        Self { start, last: start, rounds: [start; ROUNDS], tests: BTreeMap::new() }
    }

    /// Returns the last number that was used.
    pub fn last(&self) -> u64 {
        self.last
    }

    /// Returns the number of the next message.
    pub fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Begins a round.
    pub fn turn(&mut self) {
        self.rounds.rotate_left(1);
        self.rounds[ROUNDS - 1] = self.last;
        self.tests = self.tests.split_off(&self.rounds[0]);
    }

    /// Returns whether this monitor can have used a number.
    pub fn can_be_used(&self, number: u64) -> bool {
        number <= self.last.max(MAX_NUMBER)
    }

    /// Starts over if another monitor has received a number that was not used yet: then the clock was set back before this
    /// monitor started. Returns whether that is so.
    pub fn skip_used(&mut self, received: u64) -> bool {
        let is_used = received > self.last;
        if is_used {
            *self = Self::new(received + UNSEEN);
        }
        is_used
    }

    /// Returns whether a number is of this run.
    pub fn is_current(&self, number: u64) -> bool {
        number > self.start
    }

    /// Returns whether a number is of one of the last rounds.
    pub fn is_recent(&self, number: u64) -> bool {
        number > self.rounds[0]
    }

    /// Notes that the last message tests an address.
    pub fn note_test(&mut self, address: SocketAddr) {
        self.tests.insert(self.last, address);
    }

    /// Returns whether the message with this number tested this address.
    pub fn tested(&self, number: u64, address: SocketAddr) -> bool {
        self.tests.get(&number) == Some(&address)
    }
}

/// The numbers of another monitor's messages.
#[derive(Debug, Default)]
pub struct ReceivedNumbers {
    highest: u64,
    /// Which of the 64 numbers up to that have been received; the lowest bit is for the highest number.
    window: u64,
}

impl ReceivedNumbers {
    /// Returns the highest number that is used up.
    pub fn highest(&self) -> u64 {
        self.highest
    }

    /// Notes a number. Returns `false` if it has been received before, or is too old to tell.
    pub fn accept(&mut self, number: u64) -> bool {
        if let Some(step) = number.checked_sub(self.highest).filter(|&step| step > 0) {
            let window = self.window.checked_shl(step.try_into().unwrap_or(u32::MAX));
            self.window = window.unwrap_or(0) | 1;
            self.highest = number;
            return true;
        }
        let bit = 1_u64.checked_shl((self.highest - number).try_into().unwrap_or(u32::MAX));
        let bit = bit.unwrap_or(0);
        let is_new = bit != 0 && self.window & bit == 0;
        self.window |= bit;
        is_new
    }

    /// Notes that a run of the monitor began with this number, as others tell: those below are used up.
    pub fn skip_to(&mut self, start: u64) {
        if start > self.highest {
            self.highest = start;
            self.window = !1;
        }
    }
}

#[cfg(test)]
mod tests;
