//! Loss per network path. Routers that balance flows (ECMP) give each source port its own path, so a broken path loses only the pings
//! of some ports.

/// How many outcomes of a path must be known before it is compared with the others.
const MIN_OUTCOMES: u32 = 16;

/// The minimum difference in loss between a path and the others, as a fraction.
const MIN_DIFFERENCE: f64 = 0.2;

/// The minimum difference in standard errors. Among a million targets with equal loss on all paths, only a few reach it.
const MIN_STANDARD_ERRORS: f64 = 4.0;

/// A path loses everything, or nothing, if that holds for this many of its latest pings.
const STREAK: u32 = 8;

/// The last 31 outcomes of a target's pings by one path. The newest is the lowest bit, which is set if the ping was lost. A set
/// bit marks the end, above the oldest one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PathHistory(u32);

impl Default for PathHistory {
    fn default() -> Self {
        Self(1)
    }
}

impl PathHistory {
    /// Returns the history with one more outcome.
    #[must_use]
    #[inline]
    pub fn with(self, lost: bool) -> Self {
        let full = self.0 & 1 << 31;
        Self(self.0 << 1 | u32::from(lost) | full)
    }

    /// Returns its bits, to be stored; 0 also means an empty history.
    pub fn to_bits(self) -> u32 {
        self.0
    }

    /// Returns the history with these bits, see [`PathHistory::to_bits`].
    #[inline]
    pub fn from_bits(bits: u32) -> Self {
        Self(bits.max(1))
    }

    /// Returns the fraction of pings that were lost; `None` before the first ping.
    pub fn loss(self) -> Option<f64> {
        let known = self.known();
        (known > 0).then(|| f64::from(self.lost()) / f64::from(known))
    }

    /// Returns whether any of its pings was lost.
    #[inline]
    pub const fn has_loss(self) -> bool {
        !self.0.is_power_of_two()
    }

    /// Returns whether its latest pings were all lost, or all answered.
    pub fn has_streak(self, is_lost: bool) -> bool {
        let latest = if is_lost { !self.0 } else { self.0 };
        latest.trailing_zeros().min(self.known()) >= STREAK
    }

    /// Returns how many outcomes it has.
    fn known(self) -> u32 {
        self.0.ilog2()
    }

    /// Returns how many of them were lost.
    fn lost(self) -> u32 {
        self.0.count_ones() - 1
    }
}

/// Returns the number and the loss fraction of the path that loses significantly more than all others together, by the pooled
/// two-proportion z-test.
pub fn worst(paths: &[PathHistory]) -> Option<(usize, f64)> {
    if !paths.iter().any(|path| path.has_loss()) {
        return None;
    }
    let share = |lost: u32, known: u32| f64::from(lost) / f64::from(known);
    let compared = paths.iter().enumerate();
    let compared = compared.filter(|(_, path)| path.known() >= MIN_OUTCOMES);
    let (place, path) = compared.max_by(|(_, a), (_, b)| {
        share(a.lost(), a.known()).total_cmp(&share(b.lost(), b.known()))
    })?;
    let sum = |count: fn(PathHistory) -> u32| paths.iter().map(|&path| count(path)).sum::<u32>();
    let lost = path.lost();
    let known = path.known();
    let all_lost = sum(PathHistory::lost);
    let all_known = sum(PathHistory::known);
    let others_lost = all_lost - lost;
    let others_known = all_known - known;
    if others_known < MIN_OUTCOMES {
        return None;
    }
    let apart = share(lost, known) - share(others_lost, others_known);
    let pooled = share(all_lost, all_known);
    let spread = 1.0 / f64::from(known) + 1.0 / f64::from(others_known);
    let error = (pooled * (1.0 - pooled) * spread).sqrt();
    (apart >= MIN_DIFFERENCE && apart > MIN_STANDARD_ERRORS * error)
        .then(|| (place, share(lost, known)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn history(outcomes: impl IntoIterator<Item = bool>) -> PathHistory {
        outcomes.into_iter().fold(PathHistory::default(), PathHistory::with)
    }

    proptest! {
        #[test]
        fn last_31_outcomes_count(outcomes: Vec<bool>) {
            let history = history(outcomes.iter().copied());
            let last = &outcomes[outcomes.len().saturating_sub(31)..];
            prop_assert_eq!(history.known() as usize, last.len());
            prop_assert_eq!(history.lost() as usize, last.iter().filter(|lost| **lost).count());
            prop_assert_eq!(PathHistory::from_bits(history.to_bits()), history);
        }

        /// However much all paths lose, and in whatever order.
        #[test]
        fn equal_loss_on_all_paths_blames_none(paths in 1..=16_usize, each in 0..=31_u32) {
            let even = vec![history((0..31).map(|i| i < each)); paths];
            prop_assert_eq!(worst(&even), None);
        }

        #[test]
        fn broken_path_is_found(paths in 2..=16_usize, broken in 0..16_usize, known in 16..40_u32) {
            let broken = broken % paths;
            let paths: Vec<_> = (0..paths).map(|path| history((0..known).map(|_| path == broken))).collect();
            prop_assert_eq!(worst(&paths), Some((broken, 1.0)));
        }
    }

    #[test]
    fn half_broken_path_is_found_and_random_loss_is_not() {
        let path = |lost| history((0..31).map(|i| i < lost));
        let found = worst(&[path(1), path(0), path(15), path(1)]);
        assert_eq!(found.map(|(place, _)| place), Some(2));
        assert_eq!(worst(&[path(3), path(1), path(8), path(2)]), None);
        assert_eq!(worst(&[path(0), path(0), path(6), path(0)]), None, "apart by less than 0.2");
    }

    #[test]
    fn few_outcomes_prove_nothing() {
        let path = |known, lost: bool| history((0..known).map(|_| lost));
        assert_eq!(worst(&[]), None);
        assert_eq!(worst(&[path(31, true)]), None, "there is no other");
        assert_eq!(worst(&[path(15, true), path(15, false)]), None);
        assert!(worst(&[path(16, true), path(16, false)]).is_some());
    }
}
