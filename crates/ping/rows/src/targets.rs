//! The state of each target in addition to its row. Written by the prober.

use std::sync::atomic::{AtomicU16, AtomicU32, AtomicU64, Ordering::Relaxed};

use heartprobe_verdicts::{
    loss::{LossHistory, LossPolicy},
    verdict::{PingState, State},
};
use probe_common::{index::TargetIndex, row::Row};
use serde::{Deserialize, Serialize};
use zerocopy::FromZeros;

use super::{marks::Marks, zeroed::Zeroed};

/// This monitor's opinion of a target, from pings and beats. The publisher combines the opinions of all monitors into the verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Opinion {
    /// The state.
    pub state: State,
    /// Whether its beats arrive; `None` if it has no services.
    pub beats: Option<bool>,
}

impl Opinion {
    /// The bits of a ping state's word that store the opinion: the state by pings needs only three of its eight bits.
    const BITS: u64 = 0xf8;

    const fn to_bits(self) -> u64 {
        let beats = match self.beats {
            None => 0,
            Some(false) => 1 << 7,
            Some(true) => 1 << 7 | 1 << 3,
        };
        (self.state as u64) << 4 | beats
    }

    #[inline]
    const fn from_bits(bits: u64) -> Self {
        Self {
            state: State::from_number((bits >> 4 & 7) as u8),
            beats: match (bits >> 7 & 1, bits >> 3 & 1) {
                (0, _) => None,
                (_, arrive) => Some(arrive != 0),
            },
        }
    }
}

/// The state of all targets.
#[derive(Debug)]
pub struct TargetStates {
    entries: Zeroed<TargetEntry>,
    /// See [`Self::troubled`].
    troubled: Marks,
}

#[derive(Debug, FromZeros)]
struct TargetEntry {
    /// The state by pings, and the opinion in unused bits.
    ping_state: AtomicU64,
    loss: AtomicU64,
    /// Answered and lost pings of the loss history so far. They wrap.
    tally: [AtomicU16; 2],
    /// Pings that left. The row's own count decreases when a ping could not be sent.
    pings: AtomicU32,
    /// Scheduled pings that were answered or missed.
    scheduled: AtomicU32,
    /// The missed ones among them.
    scheduled_missed: AtomicU32,
    /// Late pongs.
    late: AtomicU32,
    /// The host's boot, as last reported; 0 = not known.
    boot: AtomicU32,
    /// How often the boot has changed.
    boots: AtomicU32,
    /// The round-trip time of the last ping but one, ns; 0 = not known.
    previous_rtt: AtomicU32,
}

const _: () = assert!(size_of::<TargetEntry>() == 48);

/// What is counted of a target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetCounts {
    /// Pings that left.
    pub pings: u32,
    /// Pongs that counted.
    pub pongs: u32,
    /// Late ones among them.
    pub late: u32,
    /// Restarts of the host.
    pub boots: u32,
    /// Its last boot; 0 = not known.
    pub boot: u32,
}

impl TargetStates {
    /// Creates it for `targets` targets, all pending.
    pub fn new(targets: u32) -> Self {
        Self { entries: Zeroed::new(targets as usize), troubled: Marks::new(targets as usize) }
    }

    /// Returns how many targets it can hold.
    pub fn capacity(&self) -> u32 {
        self.entries.len() as u32
    }

    /// Returns the state of a target by pings.
    #[inline]
    pub fn get(&self, target: TargetIndex) -> PingState {
        PingState::from_bits(self.word(target) & !Opinion::BITS)
    }

    /// Returns the opinion of a target.
    #[inline]
    pub fn opinion(&self, target: TargetIndex) -> Opinion {
        Opinion::from_bits(self.word(target))
    }

    #[inline]
    fn word(&self, target: TargetIndex) -> u64 {
        self.entries[target].ping_state.load(Relaxed)
    }

    /// Returns how many pings of a target have left.
    #[inline]
    pub fn pings(&self, target: TargetIndex) -> u32 {
        self.entries[target].pings.load(Relaxed)
    }

    /// Returns what is counted of a target.
    pub fn counts(&self, rows: &[Row], target: TargetIndex) -> TargetCounts {
        TargetCounts {
            pings: self.pings(target),
            pongs: rows[target].received(),
            late: self.late(target),
            boots: self.boots(target),
            boot: self.entries[target].boot.load(Relaxed),
        }
    }

    /// Continues the counts of an earlier run. To be called before the target is probed.
    pub fn set_counts(&self, rows: &[Row], target: TargetIndex, counts: TargetCounts) {
        rows[target].set_received(counts.pongs);
        let entry = &self.entries[target];
        for (count, earlier) in [
            (&entry.pings, counts.pings),
            (&entry.late, counts.late),
            (&entry.boots, counts.boots),
            (&entry.boot, counts.boot),
        ] {
            count.store(earlier, Relaxed);
        }
    }

    /// Returns how many pongs of a target were late.
    #[inline]
    pub fn late(&self, target: TargetIndex) -> u32 {
        self.entries[target].late.load(Relaxed)
    }

    /// Returns how often the host of a target has restarted.
    #[inline]
    pub fn boots(&self, target: TargetIndex) -> u32 {
        self.entries[target].boots.load(Relaxed)
    }

    /// Stores the ping state and the opinion of a target. Only for the prober.
    pub fn set(&self, target: TargetIndex, ping_state: PingState, opinion: Opinion) {
        let word = ping_state.to_bits() | opinion.to_bits();
        self.entries[target].ping_state.store(word, Relaxed);
        self.update_mark(target);
    }

    /// Returns the targets below `len` that miss pings, have lost some recently, or that this monitor finds dead or unknown.
    pub fn troubled(&self, len: usize) -> Vec<TargetIndex> {
        self.troubled.marked(len)
    }

    fn update_mark(&self, target: TargetIndex) {
        let is_troubled = self.get(target).missed > 0
            || self.loss(target).pings() != 0
            || matches!(self.opinion(target).state, State::Dead | State::Unknown);
        self.troubled.set(target.get(), is_troubled);
    }

    /// Returns which of a target's last pings were lost.
    #[inline]
    pub fn loss(&self, target: TargetIndex) -> LossHistory {
        LossHistory(self.entries[target].loss.load(Relaxed))
    }

    /// Continues the loss history of an earlier run.
    pub fn restore_loss(&self, target: TargetIndex, history: LossHistory) {
        self.entries[target].loss.store(history.0, Relaxed);
        self.update_mark(target);
    }

    /// Returns how many of a target's pings were answered and lost, modulo 2^16.
    #[inline]
    pub fn tally(&self, target: TargetIndex) -> [u16; 2] {
        self.entries[target].tally.each_ref().map(|count| count.load(Relaxed))
    }

    /// Adds pings to the loss history, see [`LossHistory::after`]. Only for the prober.
    #[inline]
    pub fn record_loss(
        &self,
        target: TargetIndex,
        lost: u32,
        is_answered: bool,
        policy: LossPolicy,
    ) {
        let entry = &self.entries[target];
        let before = self.loss(target);
        let after = before.after(lost, is_answered, policy);
        // The history of a healthy target does not change.
        if after != before {
            entry.loss.store(after.0, Relaxed);
            self.update_mark(target);
        }
        for (count, more) in entry.tally.iter().zip([is_answered.into(), lost as u16]) {
            count.store(count.load(Relaxed).wrapping_add(more), Relaxed);
        }
    }

    /// Counts a ping that left. Only for the prober.
    #[inline]
    pub fn count_ping(&self, target: TargetIndex) {
        let pings = &self.entries[target].pings;
        pings.store(pings.load(Relaxed).wrapping_add(1), Relaxed);
    }

    /// Counts a scheduled ping at its timeout. Only for the prober.
    #[inline]
    pub fn count_scheduled(&self, target: TargetIndex, is_missed: bool) {
        let entry = &self.entries[target];
        let increment =
            |count: &AtomicU32| count.store(count.load(Relaxed).wrapping_add(1), Relaxed);
        increment(&entry.scheduled);
        if is_missed {
            increment(&entry.scheduled_missed);
        }
    }

    /// Returns how many scheduled pings of a target were answered or missed.
    #[inline]
    pub fn scheduled(&self, target: TargetIndex) -> u32 {
        self.entries[target].scheduled.load(Relaxed)
    }

    /// Returns how many scheduled pings of a target were missed.
    #[inline]
    pub fn scheduled_missed(&self, target: TargetIndex) -> u32 {
        self.entries[target].scheduled_missed.load(Relaxed)
    }

    /// Saves the last ping's round-trip time, which the next pong replaces in the row. Only for
    /// the prober, before each ping.
    #[inline]
    pub fn save_rtt(&self, target: TargetIndex, row: &Row) {
        let (seq, rtt_ns) = row.pong();
        // `u32::MAX` stands for a time that does not fit.
        let is_known = seq == row.sent() && rtt_ns != u32::MAX;
        let saved = if is_known { rtt_ns } else { 0 };
        self.entries[target].previous_rtt.store(saved, Relaxed);
    }

    /// Returns the sequence number and round-trip time (ns) of the last ping but one, if it was
    /// answered before the last ping left.
    pub fn previous_pong(&self, target: TargetIndex, row: &Row) -> Option<(u32, u64)> {
        let rtt_ns = self.entries[target].previous_rtt.load(Relaxed);
        (rtt_ns != 0).then(|| (row.sent().wrapping_sub(1), rtt_ns.into()))
    }

    /// Counts a late pong. Only for the prober.
    pub fn count_late(&self, target: TargetIndex) {
        self.entries[target].late.fetch_add(1, Relaxed);
    }

    /// Notes the boot (0 = not known) that a pong reported. Only for the prober.
    #[inline]
    pub fn see_boot(&self, target: TargetIndex, boot: u32) {
        let entry = &self.entries[target];
        let before = entry.boot.load(Relaxed);
        if boot == 0 || boot == before {
            return;
        }
        entry.boot.store(boot, Relaxed);
        if before != 0 {
            entry.boots.fetch_add(1, Relaxed);
        }
    }

    /// Forgets a target, because its number may be reused. Only for the prober.
    pub fn clear(&self, target: TargetIndex) {
        let entry = &self.entries[target];
        entry.ping_state.store(PingState::default().to_bits(), Relaxed);
        let TargetEntry {
            ping_state: _,
            // Each ping overwrites it.
            previous_rtt: _,
            loss,
            tally,
            pings,
            scheduled,
            scheduled_missed,
            late,
            boot,
            boots,
        } = entry;
        loss.store(0, Relaxed);
        for count in tally {
            count.store(0, Relaxed);
        }
        for word in [pings, scheduled, scheduled_missed, late, boot, boots] {
            word.store(0, Relaxed);
        }
        self.update_mark(target);
    }

    /// Continues an earlier run's counts of scheduled pings, before the target is probed.
    pub fn set_scheduled(&self, target: TargetIndex, judged: u32, missed: u32) {
        let entry = &self.entries[target];
        entry.scheduled.store(judged, Relaxed);
        entry.scheduled_missed.store(missed, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_verdicts::verdict::{Outcome, Policy};

    use super::*;

    #[test]
    fn opinion_and_ping_state_are_independent() {
        let target_states = TargetStates::new(1);
        let target = TargetIndex(0);
        let mut ping_state = PingState::default();
        for outcome in [Outcome::Good, Outcome::Late, Outcome::Missed] {
            ping_state = ping_state.after(outcome, Policy::default());
            for state in State::ALL {
                for beats in [None, Some(false), Some(true)] {
                    let opinion = Opinion { state, beats };
                    target_states.set(target, ping_state, opinion);
                    assert_eq!(target_states.get(target), ping_state);
                    assert_eq!(target_states.opinion(target), opinion);
                }
            }
        }
        target_states.clear(target);
        assert_eq!(target_states.opinion(target), Opinion::default());
    }

    #[test]
    fn changed_boot_is_counted() {
        let target_states = TargetStates::new(1);
        let target = TargetIndex(0);
        let boots = [0, 7, 7, 0, 7, 9, 0, 9, 7].map(|boot| {
            target_states.see_boot(target, boot);
            target_states.boots(target)
        });
        assert_eq!(boots, [0, 0, 0, 0, 0, 1, 1, 1, 2]);
        target_states.clear(target);
        target_states.see_boot(target, 5);
        assert_eq!(target_states.boots(target), 0, "the first of another target");
    }
}
