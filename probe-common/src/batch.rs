//! The pings that a prober hands to the transmit program, and the result of each: one batch for
//! each CPU.
//!
//! The prober writes the targets and runs the program, which takes them one by one on the same CPU,
//! so no lock is needed. The program records the ping that it opened for each target. Two programs
//! at the kernel's tracepoints then record what the interface did with it, so that a ping that
//! never left does not count as sent:
//!
//! ```text
//! due       a b c d e f g h              e has no next hop: it got no ping
//!                         ^ taken
//! pings     a b c d f g
//!               ^ settled ^ opened       the interface has answered for a and b so far
//! ```

use core::{array, sync::atomic::Ordering::Relaxed};

use crate::{
    index::{InterfaceIndex, TargetIndex},
    word::AtomicU32,
};

/// The maximum number of targets in a batch, which then fills four memory pages.
pub const MAX_TARGETS: usize = 1020;

/// A placeholder target. Its frame is redirected unchanged, to test whether the driver accepts it.
pub const TRIAL: TargetIndex = TargetIndex(u32::MAX);

/// Bytes of metadata in front of a live frame, by which the program recognises it.
pub const LIVE_MARK: usize = 4;

/// The maximum number of frames per call of `ndo_xdp_xmit` (`DEV_MAP_BULK_SIZE` of net/xdp.h).
const BULK: u32 = 16;

/// One CPU's pings.
#[repr(C, align(64))]
#[derive(Debug)]
pub struct Batch {
    interface: AtomicU32,
    targets: AtomicU32,
    taken: AtomicU32,
    opened: AtomicU32,
    settled: AtomicU32,
    refusal: AtomicU32,
    reserved: [u32; 10],
    due: [AtomicU32; MAX_TARGETS],
    pings: [Ping; MAX_TARGETS],
}

const _: () = assert!(size_of::<Batch>() == 4 * 4096);

/// A ping that was opened.
#[repr(C)]
#[derive(Debug, Default)]
pub struct Ping {
    target: AtomicU32,
    seq: AtomicU32,
    /// The errno with which the driver dropped the ping, or 0.
    error: AtomicU32,
}

/// The result for one target of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendResult {
    /// The ping of this sequence number left.
    Left(u32),
    /// The ping of this sequence number was opened, but the interface dropped it, for this errno.
    Dropped(u32, u32),
    /// No ping was opened.
    Untouched,
}

impl Default for Batch {
    fn default() -> Self {
        Self {
            interface: AtomicU32::default(),
            targets: AtomicU32::default(),
            taken: AtomicU32::default(),
            opened: AtomicU32::default(),
            settled: AtomicU32::default(),
            refusal: AtomicU32::default(),
            reserved: [0; 10],
            due: array::from_fn(|_| AtomicU32::default()),
            pings: array::from_fn(|_| Ping::default()),
        }
    }
}

/// The transmit program's side.
impl Batch {
    /// Returns the egress interface of the batch.
    #[inline(always)]
    pub fn interface(&self) -> InterfaceIndex {
        InterfaceIndex(self.interface.load(Relaxed))
    }

    /// Returns the next target, if there is one left.
    #[inline(always)]
    pub fn take(&self) -> Option<TargetIndex> {
        let taken = self.taken.load(Relaxed);
        if taken >= self.targets.load(Relaxed) {
            return None;
        }
        let due = self.due.get(taken as usize)?;
        self.taken.store(taken + 1, Relaxed);
        Some(TargetIndex(due.load(Relaxed)))
    }

    /// Returns the entry for the next ping.
    #[inline(always)]
    pub fn free(&self) -> Option<&Ping> {
        self.pings.get(self.opened.load(Relaxed) as usize)
    }

    /// Records a ping in the entry from [`Self::free`], just before its frame is redirected.
    #[inline(always)]
    pub fn record(&self, free: &Ping, target: TargetIndex, seq: u32) {
        free.target.store(target.0, Relaxed);
        free.seq.store(seq, Relaxed);
        free.error.store(0, Relaxed);
        self.opened.store(self.opened.load(Relaxed) + 1, Relaxed);
    }
}

/// The tracepoints' side. They also fire for other XDP programs, but never while frames of this
/// batch are pending: nothing else redirects frames on this CPU between the program and the flush.
impl Batch {
    /// Records that the driver accepted `sent` frames, and dropped the next `dropped` with `errno`.
    #[inline(always)]
    pub fn settle(&self, sent: u32, dropped: u32, errno: u32) {
        let settled = self.settled.load(Relaxed);
        let on_the_way = self.opened.load(Relaxed).wrapping_sub(settled);
        if sent > BULK || dropped > BULK || sent + dropped > on_the_way {
            return;
        }
        for i in 0..BULK {
            if i < dropped
                && let Some(ping) = self.pings.get((settled + sent + i) as usize)
            {
                ping.error.store(errno, Relaxed);
            }
        }
        self.settled.store(settled + sent + dropped, Relaxed);
    }

    /// Removes the newest ping because its redirect failed. Returns its target and sequence number.
    #[inline(always)]
    pub fn refuse(&self, errno: u32) -> Option<(TargetIndex, u32)> {
        let newest = self.opened.load(Relaxed).wrapping_sub(1);
        let ping = self.pings.get(newest as usize)?;
        if newest < self.settled.load(Relaxed) {
            return None;
        }
        self.opened.store(newest, Relaxed);
        self.refusal.store(errno, Relaxed);
        let target = TargetIndex(ping.target.load(Relaxed));
        Some((target, ping.seq.load(Relaxed)))
    }
}

/// The prober's side.
impl Batch {
    /// Starts a new batch with as many of `targets` as fit, see [`MAX_TARGETS`].
    pub fn fill(&self, interface: InterfaceIndex, targets: &[TargetIndex]) {
        for word in [&self.taken, &self.opened, &self.settled, &self.refusal] {
            word.store(0, Relaxed);
        }
        self.interface.store(interface.0, Relaxed);
        for (to, target) in self.due.iter().zip(targets) {
            to.store(target.0, Relaxed);
        }
        self.targets.store(targets.len().min(MAX_TARGETS) as u32, Relaxed);
    }

    /// Ends the batch and returns how many targets the program has taken.
    pub fn close(&self) -> u32 {
        self.targets.store(0, Relaxed);
        self.taken.load(Relaxed)
    }

    /// Returns the errno of the last failed redirect, or 0 if none failed.
    pub fn refusal(&self) -> u32 {
        self.refusal.load(Relaxed)
    }

    /// Returns whether the driver has reported a result for every ping.
    pub fn is_settled(&self) -> bool {
        self.settled.load(Relaxed) == self.opened.load(Relaxed)
    }

    /// Returns the result for each of `targets`, which must be the list given to [`Self::fill`].
    pub fn outcomes<'a>(
        &'a self,
        targets: &'a [TargetIndex],
    ) -> impl Iterator<Item = (TargetIndex, SendResult)> + 'a {
        let opened = self.opened.load(Relaxed) as usize;
        // The pings are in the order of `targets`, but some targets have none.
        let mut pings = self.pings.iter().take(opened).peekable();
        targets.iter().map(move |&target| {
            let is_its = |ping: &&Ping| ping.target.load(Relaxed) == target.0;
            let outcome = match pings.next_if(is_its) {
                None => SendResult::Untouched,
                Some(ping) => match (ping.seq.load(Relaxed), ping.error.load(Relaxed)) {
                    (seq, 0) => SendResult::Left(seq),
                    (seq, errno) => SendResult::Dropped(seq, errno),
                },
            };
            (target, outcome)
        })
    }
}

#[cfg(test)]
mod tests {
    extern crate std;

    use std::{boxed::Box, vec, vec::Vec};

    use proptest::prelude::*;

    use super::*;

    fn batch() -> Box<Batch> {
        Box::default()
    }

    fn open(batch: &Batch, seq: u32) -> TargetIndex {
        let target = batch.take().unwrap();
        batch.record(batch.free().unwrap(), target, seq);
        target
    }

    fn outcomes(batch: &Batch, targets: &[TargetIndex]) -> Vec<SendResult> {
        let outcomes = batch.outcomes(targets).enumerate();
        let told = outcomes.map(|(i, (target, outcome))| {
            assert_eq!(target, targets[i]);
            outcome
        });
        told.collect()
    }

    #[test]
    fn fill_takes_what_fits() {
        let batch = batch();
        let targets: Vec<TargetIndex> = (0..2 * MAX_TARGETS as u32).map(TargetIndex).collect();
        batch.fill(InterfaceIndex(1), &targets);
        for &target in &targets[..MAX_TARGETS] {
            assert_eq!(open(&batch, 1), target);
        }
        assert_eq!(batch.take(), None);
        assert!(batch.free().is_none());
    }

    #[test]
    fn foreign_frames_settle_nothing() {
        let batch = batch();
        let targets = [7, 8].map(TargetIndex);
        batch.fill(InterfaceIndex(1), &targets);
        batch.settle(1, 0, 0);
        assert_eq!(batch.refuse(1), None);
        open(&batch, 5);
        batch.settle(0, 2, 1);
        assert!(!batch.is_settled());
        batch.settle(1, 0, 0);
        assert!(batch.is_settled());
        assert_eq!(batch.refuse(1), None, "the interface has it");
        assert_eq!(outcomes(&batch, &targets), [SendResult::Left(5), SendResult::Untouched]);
    }

    /// What the program and the kernel do with one target.
    #[derive(Clone, Copy, Debug)]
    enum Delivery {
        Skipped,
        Refused,
        Sent,
        Dropped,
    }

    proptest! {
        /// Each target gets its own outcome, whatever happens to the pings.
        #[test]
        fn each_target_gets_its_own_outcome(fates in proptest::collection::vec(prop_oneof![
            2 => Just(Delivery::Skipped),
            1 => Just(Delivery::Refused),
            8 => Just(Delivery::Sent),
            2 => Just(Delivery::Dropped),
        ], 0..200)) {
            let batch = batch();
            // Each target is there once, as in a tick; the numbers are out of order.
            let targets = (0..fates.len() as u32).map(|i| TargetIndex(i * 7 % 1009));
            let targets: Vec<_> = targets.collect();
            batch.fill(InterfaceIndex(3), &targets);
            // The kernel answers in bulks, first for those sent.
            let mut sent = 0;
            let mut dropped = 0;
            let mut expected = vec![];
            for (seq, &fate) in (1..).zip(&fates) {
                let full = sent + dropped == BULK;
                if full || matches!(fate, Delivery::Sent if dropped > 0) {
                    batch.settle(sent, dropped, 28);
                    sent = 0;
                    dropped = 0;
                }
                match fate {
                    Delivery::Skipped => { batch.take().unwrap(); }
                    Delivery::Refused => {
                        let target = open(&batch, seq);
                        prop_assert_eq!(batch.refuse(100), Some((target, seq)));
                    }
                    Delivery::Sent => { open(&batch, seq); sent += 1; }
                    Delivery::Dropped => { open(&batch, seq); dropped += 1; }
                }
                expected.push(match fate {
                    Delivery::Skipped | Delivery::Refused => SendResult::Untouched,
                    Delivery::Sent => SendResult::Left(seq),
                    Delivery::Dropped => SendResult::Dropped(seq, 28),
                });
            }
            batch.settle(sent, dropped, 28);
            prop_assert!(batch.is_settled());
            prop_assert_eq!(batch.take(), None);
            prop_assert_eq!(outcomes(&batch, &targets), expected);
            let refused = fates.iter().any(|fate| matches!(fate, Delivery::Refused));
            prop_assert_eq!(batch.refusal() != 0, refused);
        }
    }
}
