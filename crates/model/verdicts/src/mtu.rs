//! Finds MTU black holes: whether a target answers a large ping that must not be fragmented, and if not, the largest that passes.
//!
//! A limit is reported only if one byte more fails repeatedly and the limit itself passes afterwards. So neither loss, nor an
//! outage during the search, nor a reflector that ignores padded pings looks like one.

use std::ops::RangeInclusive;

/// The sizes of IP packets that can be asked for.
pub const SIZES: RangeInclusive<u16> = 576..=9_216;

/// A size that every path carries, but which needs padding also over IPv6.
const SMALL: u16 = 128;

/// What a search has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MtuResult {
    /// The wanted size passes.
    Passes,
    /// This is the largest size that passes.
    Limited(u16),
    /// The target answers no padded ping.
    Unknown,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Wanted,
    Small,
    Bisect,
    AboveLimit,
    AtLimit,
}

/// The search for one target. Send a ping of [`MtuSearch::size`], and after its timeout call [`MtuSearch::advance`].
#[derive(Clone, Copy, Debug)]
pub struct MtuSearch {
    wanted: u16,
    /// The limit that the last search found, which is tried first.
    known: Option<u16>,
    passes: u16,
    fails: u16,
    phase: Phase,
    missed: u8,
}

impl MtuSearch {
    /// Begins a search. `known` is the limit that the last one found.
    pub fn new(wanted: u16, known: Option<u16>) -> Self {
        Self {
            wanted,
            known: known.filter(|&known| known < wanted),
            passes: SMALL,
            fails: wanted,
            phase: Phase::Wanted,
            missed: 0,
        }
    }

    /// Returns the size of the next IP packet.
    pub const fn size(&self) -> u16 {
        match self.phase {
            Phase::Wanted | Phase::AboveLimit => self.fails,
            Phase::Small | Phase::AtLimit => self.passes,
            Phase::Bisect => self.passes.midpoint(self.fails),
        }
    }

    /// Returns whether the wanted size has failed although a smaller size passed.
    pub const fn suspects(&self) -> bool {
        !matches!(self.phase, Phase::Wanted | Phase::Small)
    }

    /// Takes the outcome of the last ping. Returns the result if the search is over.
    pub fn advance(&mut self, is_answered: bool) -> Option<MtuResult> {
        let attempts = match self.phase {
            Phase::Wanted | Phase::AboveLimit => 8,
            Phase::Small | Phase::AtLimit => 4,
            Phase::Bisect => 2,
        };
        self.missed += 1;
        if !is_answered && self.missed < attempts {
            return None;
        }
        self.missed = 0;
        let size = self.size();
        self.phase = match (self.phase, is_answered) {
            (_, true) if size == self.wanted => return Some(MtuResult::Passes),
            (Phase::AtLimit, true) => return Some(MtuResult::Limited(size)),
            (Phase::Wanted, _) => {
                self.known.map_or(Phase::Small, |known| self.between(known, known + 1))
            }
            (Phase::AtLimit, false) if self.known.take().is_some() => {
                self.passes = SMALL;
                self.fails = self.wanted;
                Phase::Small
            }
            (Phase::Small | Phase::AtLimit, false) => return Some(MtuResult::Unknown),
            (Phase::Small | Phase::AboveLimit, true) => self.between(size, self.wanted),
            (Phase::Bisect, true) => self.between(size, self.fails),
            (Phase::Bisect, false) => self.between(self.passes, size),
            (Phase::AboveLimit, false) => Phase::AtLimit,
        };
        None
    }

    fn between(&mut self, passes: u16, fails: u16) -> Phase {
        self.passes = passes;
        self.fails = fails;
        if passes + 1 == fails { Phase::AboveLimit } else { Phase::Bisect }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Returns the result, and how many pings it took. `answers` gets the number and the size of each.
    fn search(known: Option<u16>, answers: impl Fn(u32, u16) -> bool) -> (MtuResult, u32) {
        let mut search = MtuSearch::new(1_500, known);
        let ping = |number| Some((search.advance(answers(number, search.size()))?, number));
        (1..1_000).find_map(ping).unwrap()
    }

    #[test]
    fn healthy_path_takes_one_ping() {
        assert_eq!(search(Some(1_400), |_, _| true), (MtuResult::Passes, 1));
    }

    #[test]
    fn reflector_that_ignores_padding_is_no_black_hole() {
        assert_eq!(search(None, |_, _| false), (MtuResult::Unknown, 12));
    }

    #[test]
    fn known_limit_is_only_checked() {
        assert_eq!(search(Some(1_400), |_, size| size <= 1_400), (MtuResult::Limited(1_400), 17));
    }

    proptest! {
        #[test]
        fn limit_is_exact_despite_loss(limit in SMALL..1_500, known in proptest::option::of(SMALL..9_000), lost in 0..3_u32) {
            let (result, _) = search(known, |number, size| size <= limit && number % 5 >= lost);
            prop_assert_eq!(result, MtuResult::Limited(limit));
        }

        #[test]
        fn outage_is_no_black_hole(until in 1..100_u32) {
            let (result, _) = search(None, |number, _| number > until);
            prop_assert!(!matches!(result, MtuResult::Limited(_)));
        }
    }
}
