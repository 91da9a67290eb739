//! The hosts that have recently sent heartbeats with an invalid signature.
//!
//! Anybody can send those, so they only explain a verdict, and the table has a fixed size. A new
//! entry may displace another.

use std::{
    hash::{DefaultHasher, Hash, Hasher as _},
    net::IpAddr,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use heartprobe_time::Moment;

use crate::zeroed::Zeroed;

const SLOTS: usize = 1 << 16;
const MAX_AGE_S: u64 = 60;
const SECONDS: u64 = u32::MAX as u64;

/// Each slot has the upper half of a sender's hash, and the second of its last heartbeat.
#[derive(Debug)]
pub struct WrongKeys(Zeroed<AtomicU64>);

/// What a heartbeat says about its sender.
#[derive(Clone, Copy, Hash)]
pub enum ClaimedSender {
    /// The identity of its host's name.
    Name(u64),
    /// Its source.
    Address(IpAddr),
}

impl Default for WrongKeys {
    fn default() -> Self {
        Self(Zeroed::new(SLOTS))
    }
}

impl WrongKeys {
    /// Notes an invalid signature.
    pub fn add(&self, sender: ClaimedSender, now: Moment) {
        let (slot, entry) = self.entry(sender, now);
        slot.store(entry, Relaxed);
    }

    /// Returns whether the sender has had an invalid signature within the last minute.
    pub fn contains(&self, sender: ClaimedSender, now: Moment) -> bool {
        let (slot, entry) = self.entry(sender, now);
        slot.load(Relaxed).abs_diff(entry) <= MAX_AGE_S
    }

    fn entry(&self, sender: ClaimedSender, now: Moment) -> (&AtomicU64, u64) {
        let mut hasher = DefaultHasher::new();
        sender.hash(&mut hasher);
        let (hash, second) = (hasher.finish(), now.0 / 1_000_000_000);
        (
            &self.0[hash as usize % SLOTS],
            hash & !SECONDS | second & SECONDS,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::{ClaimedSender::Name, *};

    #[test]
    fn only_the_sender_is_remembered_and_only_for_a_minute() {
        let (keys, at) = (WrongKeys::default(), |second: u64| {
            Moment(second * 1_000_000_000)
        });
        keys.add(Name(0), at(5));
        assert!(keys.contains(Name(0), at(65)) && !keys.contains(Name(0), at(66)));
        assert!(!(1..4 * SLOTS as u64).any(|other| keys.contains(Name(other), at(5))));
    }
}
