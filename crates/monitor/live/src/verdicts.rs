//! The verdicts on targets and services, written by the publisher alone, read by everyone: metrics, page, terminal.

use std::{
    fmt,
    marker::PhantomData,
    ops::Index,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use heartprobe_fleet::{Fleet, ParentState};
use heartprobe_rows::{marks::Marks, zeroed::Zeroed};
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::{ServiceIndex, TargetIndex};
use serde::{Deserialize, Serialize};

const MILLISECOND: u64 = 1_000_000;

/// The state of a target or service, with its cause and start time. It is one 64-bit word, so other threads read it atomically.
/// From the lowest bit, it has 3 bits of state, [`Cause::BITS`] of cause, and 40 of time in ms.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Verdict(u64);

impl Verdict {
    /// Creates a verdict that has held since `since`.
    pub fn new(state: State, cause: &Cause, since: Moment) -> Self {
        Self((since.0 / MILLISECOND) << (3 + Cause::BITS) | cause.to_bits() << 3 | state as u64)
    }

    /// Returns the state.
    #[inline]
    pub const fn state(self) -> State {
        State::from_number((self.0 & 7) as u8)
    }

    /// Returns when the state began, to the millisecond.
    #[inline]
    pub const fn since(self) -> Moment {
        Moment((self.0 >> (3 + Cause::BITS)) * MILLISECOND)
    }

    /// Returns this verdict with another start time.
    pub const fn at(self, since: Moment) -> Self {
        const REASON: u64 = (1 << (3 + Cause::BITS)) - 1;
        Self((since.0 / MILLISECOND) << (3 + Cause::BITS) | self.0 & REASON)
    }

    /// Returns the cause. If it involves a service, `service` supplies the name; its argument is whether that service sends
    /// beats.
    pub fn cause(self, service: impl FnOnce(bool) -> Arc<str>) -> Cause {
        Cause::from_bits(self.0 >> 3 & ((1 << Cause::BITS) - 1), service)
    }

    /// Returns the cause without the name of a service.
    pub fn bare_cause(self) -> Cause {
        self.cause(|_| Arc::default())
    }

    /// Returns what this verdict on a `parent` means for [`Fleet::cut_off_by`].
    pub fn of_parent(self, fleet: &Fleet, parent: TargetIndex) -> ParentState {
        let restarts = || match self.bare_cause() {
            Cause::RestartAnnounced => true,
            // Only the observers of a host hear its agent announce a restart.
            Cause::ReachableFrom(0, _) => fleet.services_of(parent).next().is_some(),
            _ => false,
        };
        match self.state() {
            State::Dead => ParentState::Down,
            State::Critical if restarts() => ParentState::Down,
            State::Unknown => ParentState::Unknown,
            _ => ParentState::Alive,
        }
    }
}

impl fmt::Debug for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cause = self.cause(|_| "a service".into());
        write!(f, "{:?} since {}: {cause}", self.state(), self.since().0)
    }
}

/// A verdict for each target or for each service. `I` is the index type.
#[derive(Debug)]
pub struct Verdicts<I> {
    words: Zeroed<AtomicU64>,
    /// The indexes whose verdict is `up`.
    up: Marks,
    by: PhantomData<I>,
}

impl<I> Verdicts<I>
where
    [AtomicU64]: Index<I, Output = AtomicU64>,
{
    /// Creates `count` verdicts, all pending.
    pub fn new(count: usize) -> Self {
        Self { words: Zeroed::new(count), up: Marks::new(count), by: PhantomData }
    }

    /// Returns the verdict at an index.
    #[inline]
    pub fn get(&self, index: I) -> Verdict {
        Verdict(self.words[index].load(Relaxed))
    }

    /// Stores a new verdict. For the publisher alone.
    pub fn set(&self, index: I, verdict: Verdict) {
        let word = &self.words[index];
        word.store(verdict.0, Relaxed);
        if let Some(position) = self.words.element_offset(word) {
            self.up.set(position, verdict.state() == State::Up);
        }
    }
}

impl Verdicts<TargetIndex> {
    /// Returns the indexes below `len` whose verdict is not `up`, in ascending order. Free indexes are among them.
    pub fn other_than_up(&self, len: usize) -> Vec<TargetIndex> {
        self.up.unmarked(len)
    }
}

impl Verdicts<ServiceIndex> {
    /// Returns the same for services.
    pub fn services_other_than_up(&self, len: usize) -> Vec<ServiceIndex> {
        let indexes = self.up.unmarked(len).into_iter();
        indexes.map(|index| ServiceIndex(index.0)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdict_round_trip() {
        let years = Moment(30 * 365 * 86_400 * 1_000 * MILLISECOND);
        let verdicts = Verdicts::new(2);
        let [first, second] = [0, 1].map(TargetIndex);
        for state in State::ALL {
            verdicts.set(second, Verdict::new(state, &Cause::Missed(3), years + 999_999));
            let verdict = verdicts.get(second);
            let cause = verdict.cause(|_| "".into());
            assert_eq!((verdict.state(), verdict.since(), cause), (state, years, Cause::Missed(3)));
        }
        assert_eq!(verdicts.get(first).state(), State::Pending);
        assert_eq!(verdicts.other_than_up(2), [first, second]);
        verdicts.set(second, Verdict::new(State::Up, &Cause::Answers, years));
        assert_eq!(verdicts.other_than_up(2), [first]);
    }
}
