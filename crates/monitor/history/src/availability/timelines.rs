//! The timelines of the targets that have events.
//!
//! After weeks of autoscaling, nearly all of these targets are gone, so their timelines are packed.

use std::{collections::BTreeMap, ops::Range};

use foldhash::HashMap;
use heartprobe_verdicts::availability::{LapseKind, StateChange, StateTimeline};

/// A timeline of this many bytes is not packed again, because its host keeps returning.
const MAX_PACKED: usize = 256;

/// The timelines by target number.
#[derive(Debug, Default)]
pub(super) struct Timelines {
    /// An entry here overrides the packed one.
    open: HashMap<u32, StateTimeline>,
    /// They are mostly written and read in order, so a tree misses the CPU's cache less often.
    packed: BTreeMap<u32, Box<[u8]>>,
}

impl Timelines {
    pub fn contains(&self, number: u32) -> bool {
        self.open.contains_key(&number) || self.packed.contains_key(&number)
    }

    /// Returns the numbers in ascending order.
    pub fn numbers(&self) -> Vec<u32> {
        let mut numbers: Vec<_> = self.open.keys().chain(self.packed.keys()).copied().collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }

    /// Returns a copy of a target's timeline, which is empty if the target has no events.
    pub fn get(&self, number: u32) -> StateTimeline {
        self.open.get(&number).cloned().unwrap_or_else(|| unpack(&self.packed, number))
    }

    pub fn get_mut(&mut self, number: u32) -> &mut StateTimeline {
        self.open.entry(number).or_insert_with(|| unpack(&self.packed, number))
    }

    /// Applies a change, which may begin a lapse or remove the target.
    pub fn change(
        &mut self,
        number: u32,
        change: StateChange,
        lapse: Option<LapseKind>,
        gaps: &[Range<u64>],
    ) {
        let timeline = self.get_mut(number);
        timeline.change(change, gaps);
        if let Some(kind) = lapse {
            timeline.begin_lapse(kind);
        }
        if change.to.is_none() {
            self.pack(number);
        }
    }

    /// Packs the timeline of a target that was removed.
    pub fn pack(&mut self, number: u32) {
        if self.packed.get(&number).is_none_or(|bytes| bytes.len() < MAX_PACKED)
            && let Some(timeline) = self.open.get(&number)
        {
            let mut bytes = Vec::with_capacity(MAX_PACKED);
            if postcard::to_extend(timeline, &mut bytes).is_ok() {
                self.packed.insert(number, bytes.as_slice().into());
                self.open.remove(&number);
            }
        }
    }
}

fn unpack(packed: &BTreeMap<u32, Box<[u8]>>, number: u32) -> StateTimeline {
    let timeline = packed
        .get(&number)
        .map(|bytes| postcard::from_bytes(bytes).expect("this process has packed it"));
    timeline.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use heartprobe_verdicts::verdict::State;

    use super::*;

    #[test]
    fn packing_loses_nothing_and_ends_for_a_host_that_keeps_returning() {
        let mut timelines = Timelines::default();
        let mut plain = StateTimeline::default();
        let states = [None, Some(State::Critical), Some(State::Dead), None];
        let mut is_packed = Vec::new();
        for (at, pair) in (1..=90).zip(states.windows(2).cycle()) {
            let change = StateChange { at, from: pair[0], to: pair[1], cause: 3 };
            for timeline in [&mut plain, timelines.get_mut(7)] {
                timeline.change(change, &[]);
                timeline.begin_lapse(LapseKind::Restart);
            }
            if change.to.is_none() {
                timelines.pack(7);
                is_packed.push(timelines.open.is_empty());
            }
            assert_eq!(format!("{:?}", timelines.get(7)), format!("{plain:?}"));
            assert_eq!(timelines.numbers(), [7]);
        }
        is_packed.dedup();
        assert_eq!(is_packed, [true, false]);
    }
}
