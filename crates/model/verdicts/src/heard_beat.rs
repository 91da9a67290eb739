//! The newest beat of a service. Monitors of a cluster exchange it when they disagree on whether the service has failed, which means
//! that one of them missed the last beat.

use probe_common::row::session::{is_later, sender_time};
use serde::{Deserialize, Serialize};

/// A beat that a monitor has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeardBeat {
    /// The identities of its host and of its service, as configured.
    pub identity: [u64; 2],
    /// Its number.
    pub seq: u32,
    /// The epoch of its sender.
    pub epoch: u32,
    /// The boot of its host; 0: not known.
    pub boot: u32,
    /// Its sender's time, ns.
    pub time: u64,
    /// The session timeout that it asks for, ms; 0: none.
    pub session: u32,
    /// Whether it reported a failure.
    pub has_failed: bool,
    /// How long ago it came, ns.
    pub age: u64,
}

impl HeardBeat {
    /// Returns whether this beat was certainly sent after `other`. Beats of different senders can be ordered only within one boot.
    pub fn is_newer_than(&self, other: &Self) -> bool {
        if self.epoch == other.epoch {
            return self.seq.wrapping_sub(other.seq).cast_signed() > 0;
        }
        let is_same_boot = self.boot != 0 && self.boot == other.boot;
        is_same_boot && is_later(sender_time(self.time), sender_time(other.time))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beats_are_ordered_within_a_boot() {
        let beat = |epoch, seq, boot, time: u64| HeardBeat {
            identity: [1, 2],
            seq,
            epoch,
            boot,
            time: time << 8,
            session: 0,
            has_failed: false,
            age: 0,
        };
        let old = beat(9, 5, 7, 100);
        for (new, is_newer) in [
            (beat(9, 6, 7, 101), true),
            (beat(9, 5, 7, 100), false),
            // A sender that runs once for each beat, or an agent that was restarted.
            (beat(4, 1, 7, 101), true),
            (beat(4, 9, 7, 99), false),
        ] {
            assert_eq!(new.is_newer_than(&old), is_newer, "{new:?}");
            assert_eq!(old.is_newer_than(&new), !is_newer && new != old);
        }
        for boot in [0, 8] {
            let new = beat(4, 1, boot, 101);
            assert!(!new.is_newer_than(&old) && !old.is_newer_than(&new));
        }
    }
}
