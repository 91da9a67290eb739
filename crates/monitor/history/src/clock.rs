//! The steady time of the history: the wall clock plus its *skew*, the sum of all its steps back. It never goes back, so lengths and
//! order stay right whatever is done to the clock. Times are in ms since the Unix epoch.
//!
//! Events keep the time that the wall clock showed. Each step back begins a new [file](super::files), whose name is in steady time,
//! so name and first record give the skew. The [roster](super::roster) is in steady time. A step forward is a gap in both.

use std::sync::{Mutex, PoisonError};

use heartprobe_os::clock::{self, MIN_STEP_MS};
use heartprobe_time::Moment;

const MILLISECOND: i64 = 1_000_000;

/// How the wall clock is set between two steps.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClockSetting {
    /// See [`clock::offset`]. A suspend raises it like a step forward, and so leaves a gap.
    offset: u64,
    pub skew: u64,
    /// The latest time that the clock has shown before a step back; 0: there was none.
    pub repeats_until: u64,
}

impl ClockSetting {
    /// Returns what the wall clock shows at a moment.
    pub fn wall(self, at: Moment) -> u64 {
        (at.0.wrapping_add(self.offset) as i64 / MILLISECOND).max(0) as u64
    }

    /// Returns the current wall-clock time by this setting.
    pub fn now(self) -> u64 {
        self.wall(clock::monotonic())
    }

    /// Returns the current steady time.
    pub fn steady(self) -> u64 {
        self.now() + self.skew
    }

    /// Returns whether there was a step between an earlier setting and this one.
    pub fn differs_from(self, earlier: Self) -> bool {
        self.step_since(earlier).is_some() || self.skew != earlier.skew
    }

    fn step_since(self, earlier: Self) -> Option<i64> {
        // Subtract first: rounding each offset could add a millisecond to the skew.
        clock::step(0, self.offset.wrapping_sub(earlier.offset) as i64 / MILLISECOND)
    }
}

/// Follows the steps of the wall clock, for all threads that write or read the history.
#[derive(Debug)]
pub(super) struct HistoryClock {
    setting: Mutex<ClockSetting>,
    /// Added to the wall clock, ms: a test cannot step the real one.
    #[cfg(test)]
    pub error: std::sync::atomic::AtomicI64,
}

impl Default for HistoryClock {
    fn default() -> Self {
        let offset = clock::offset();
        Self {
            setting: Mutex::new(ClockSetting { offset, ..ClockSetting::default() }),
            #[cfg(test)]
            error: 0.into(),
        }
    }
}

impl HistoryClock {
    /// Returns how the clock is set now.
    pub fn read(&self) -> ClockSetting {
        self.change(|_| {})
    }

    /// Raises the skew so that steady time continues after stored records, which end at `end` and have this `skew`.
    pub fn continue_from(&self, end: u64, skew: u64) -> ClockSetting {
        self.change(|setting| {
            setting.skew = setting.skew.max(skew);
            if let back @ MIN_STEP_MS.. = end.saturating_sub(setting.steady()) {
                setting.repeats_until = setting.repeats_until.max(end - setting.skew);
                setting.skew += back;
            }
        })
    }

    /// Notes that an earlier run saw the clock go back from this time.
    pub fn note_repeat(&self, until: u64) {
        self.change(|setting| setting.repeats_until = setting.repeats_until.max(until));
    }

    /// Forgets all steps so far.
    #[cfg(test)]
    pub fn forget(&self) {
        self.change(|setting| (setting.skew, setting.repeats_until) = (0, 0));
    }

    /// Applies a change, while every other user of the clock waits.
    pub fn change(&self, change: impl FnOnce(&mut ClockSetting)) -> ClockSetting {
        let mut setting = self.setting.lock().unwrap_or_else(PoisonError::into_inner);
        let before = *setting;
        setting.offset = clock::offset();
        #[cfg(test)]
        {
            let error = self.error.load(std::sync::atomic::Ordering::Relaxed);
            setting.offset = setting.offset.wrapping_add_signed(error * MILLISECOND);
        }
        if let Some(step @ ..0) = setting.step_since(before) {
            setting.skew += step.unsigned_abs();
            setting.repeats_until = setting.repeats_until.max(before.now());
        }
        change(&mut setting);
        *setting
    }
}
