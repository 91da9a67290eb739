//! Times: moments of the two clocks, the [`calendar`], and sets of periods. It reads no clock.
//!
//! Each clock has its own type, so that the compiler rejects a mix of the two clocks, or of a moment and a duration.

#![forbid(unsafe_code)]

pub mod calendar;
pub mod time_set;

use std::{
    ops::{Add, Sub},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use serde::{Deserialize, Serialize};

/// Returns a time in ms since the Unix epoch; 0 for an earlier one.
pub fn unix_millis(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// Returns a duration as the nanoseconds that [`Moment`] counts in. That is enough for 584 years.
#[inline]
pub const fn nanos(time: Duration) -> u64 {
    time.as_nanos() as u64
}

/// A reading of `CLOCK_MONOTONIC` in nanoseconds. All verdicts use this clock. Rows and messages store it as a bare number.
///
/// Durations that vary per ping are bare nanoseconds too, which saves a conversion for each ping. Constants are [`Duration`]s, whose
/// conversion the compiler removes.
#[repr(transparent)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Moment(pub u64);

impl Moment {
    /// Returns the nanoseconds since `earlier`; 0 if `earlier` is in fact later.
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// Returns the moment `time` nanoseconds earlier, or the start of the clock if that is later.
    #[must_use]
    pub const fn saturating_sub(self, time: u64) -> Self {
        Self(self.0.saturating_sub(time))
    }
}

impl Add<u64> for Moment {
    type Output = Self;

    fn add(self, time: u64) -> Self {
        Self(self.0 + time)
    }
}

impl Add<Duration> for Moment {
    type Output = Self;

    #[inline]
    fn add(self, time: Duration) -> Self {
        Self(self.0 + nanos(time))
    }
}

/// The nanoseconds between two moments. The right-hand one must not be the later.
impl Sub for Moment {
    type Output = u64;

    fn sub(self, earlier: Self) -> u64 {
        self.0 - earlier.0
    }
}

/// A moment of `CLOCK_BOOTTIME`, ns. Unlike the monotonic clock, it continues while the machine is suspended, so the two cannot
/// be compared.
#[repr(transparent)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct BootTime(pub u64);

impl BootTime {
    /// Returns the time since an earlier moment.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for BootTime {
    type Output = Self;

    fn add(self, time: Duration) -> Self {
        Self(self.0 + nanos(time))
    }
}

impl Sub<Duration> for BootTime {
    type Output = Self;

    fn sub(self, time: Duration) -> Self {
        Self(self.0.saturating_sub(nanos(time)))
    }
}
