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

/// The names and the addresses of these hosts.
#[derive(Debug)]
pub struct WrongKeys {
    /// Each slot has the upper half of a sender's hash, and the second of its last heartbeat.
    senders: Zeroed<AtomicU64>,
    /// For the slot of an address, the name that its last heartbeat claimed.
    claims: Zeroed<AtomicU64>,
}

/// What a heartbeat says about its sender.
#[derive(Clone, Copy, Hash)]
enum ClaimedSender {
    Name(u64),
    Address(IpAddr),
}

impl Default for WrongKeys {
    fn default() -> Self {
        Self { senders: Zeroed::new(SLOTS), claims: Zeroed::new(SLOTS) }
    }
}

impl WrongKeys {
    /// Notes an invalid signature. `name` is the identity of the host that the heartbeat names.
    pub fn add(&self, source: IpAddr, name: u64, now: Moment) {
        for sender in [ClaimedSender::Name(name), ClaimedSender::Address(source)] {
            let (slot, entry) = entry(sender, now);
            self.claims[slot].store(name, Relaxed);
            self.senders[slot].store(entry, Relaxed);
        }
    }

    /// Returns whether a heartbeat with this name has had an invalid signature within a minute.
    pub fn has_name(&self, name: u64, now: Moment) -> bool {
        self.claim(ClaimedSender::Name(name), now).is_some()
    }

    /// Returns the name in the last such heartbeat from this address.
    pub fn name_at(&self, source: IpAddr, now: Moment) -> Option<u64> {
        self.claim(ClaimedSender::Address(source), now)
    }

    fn claim(&self, sender: ClaimedSender, now: Moment) -> Option<u64> {
        let (slot, entry) = entry(sender, now);
        let is_recent = self.senders[slot].load(Relaxed).abs_diff(entry) <= MAX_AGE_S;
        is_recent.then(|| self.claims[slot].load(Relaxed))
    }
}

/// Returns the slot of a sender, and its content for a heartbeat at `now`.
fn entry(sender: ClaimedSender, now: Moment) -> (usize, u64) {
    let mut hasher = DefaultHasher::new();
    sender.hash(&mut hasher);
    let hash = hasher.finish();
    let second = now.0 / 1_000_000_000;
    (hash as usize % SLOTS, hash & !SECONDS | second & SECONDS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_sender_is_remembered_and_only_for_a_minute() {
        let keys = WrongKeys::default();
        let at = |second: u64| Moment(second * 1_000_000_000);
        let source = [192, 0, 2, 1].into();
        keys.add(source, 0, at(5));
        assert!(keys.has_name(0, at(65)) && !keys.has_name(0, at(66)));
        assert_eq!([65, 66].map(|now| keys.name_at(source, at(now))), [Some(0), None]);
        assert!(!(1..4 * SLOTS as u64).any(|other| keys.has_name(other, at(5))));
    }
}
