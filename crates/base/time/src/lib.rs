//! Times: moments of the two clocks, the [`calendar`], and sets of periods. It reads no clock.
//!
//! Each clock has its own type, so that its moments are not mixed with those of the other clock or with durations.

#![forbid(unsafe_code)]

pub mod calendar;
pub mod time_set;

use std::{
    ops::{Add, Sub},
    time::Duration,
};

use serde::{Deserialize, Serialize};

/// A moment of `CLOCK_MONOTONIC`, by which everything is decided, ns. Rows and messages have it as a bare number.
///
/// Durations beside it are in ns, too: a conversion for each ping would take time.
#[repr(transparent)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Moment(pub u64);

impl Moment {
    /// Returns the time since another moment, ns; 0 if that one is later.
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// Returns the moment so many ns earlier, but none before the start of the clock.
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

/// The time since a moment that is not later, ns.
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
        Self(self.0 + time.as_nanos() as u64)
    }
}

impl Sub<Duration> for BootTime {
    type Output = Self;

    fn sub(self, time: Duration) -> Self {
        Self(self.0.saturating_sub(time.as_nanos() as u64))
    }
}
