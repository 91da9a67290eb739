//! Adds up outages that follow each other closely, so that a crash loop reaches its deadline.

use std::{num::NonZeroU64, time::Duration};

use serde::{Deserialize, Serialize};

use super::step::Clock;

/// A duration in half the space, because each host of a dead site has six. It holds the
/// nanoseconds plus one. It is saved as a pair, which older releases read as a [`Duration`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Duration", into = "(u64, u32)")]
struct PackedTime(NonZeroU64);

impl PackedTime {
    const fn get(self) -> Duration {
        Duration::from_nanos(self.0.get() - 1)
    }

    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    const fn is_zero(&self) -> bool {
        self.0.get() == 1
    }
}

impl Default for PackedTime {
    fn default() -> Self {
        Self(NonZeroU64::MIN)
    }
}

impl From<Duration> for PackedTime {
    fn from(time: Duration) -> Self {
        Self(NonZeroU64::MIN.saturating_add(time.as_nanos().try_into().unwrap_or(u64::MAX)))
    }
}

impl From<PackedTime> for (u64, u32) {
    fn from(time: PackedTime) -> Self {
        (time.get().as_secs(), time.get().subsec_nanos())
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Downtime {
    /// The sum of the outages that have ended.
    #[serde(skip_serializing_if = "PackedTime::is_zero")]
    earlier: PackedTime,
    /// When the last of them ended.
    #[serde(skip_serializing_if = "PackedTime::is_zero")]
    ended: PackedTime,
    /// When the present outage began.
    since: Option<PackedTime>,
}

impl Downtime {
    /// Begins an outage with a `verdict`, unless one is under way. Earlier outages are forgotten
    /// if the host was well for `resolve_after` before it `failed`.
    pub fn begin(&mut self, verdict: Clock, failed: Clock, resolve_after: Duration) {
        if self.since.is_none() {
            if !self.counts_at(failed, resolve_after) {
                self.earlier = PackedTime::default();
            }
            self.since = Some(verdict.max(self.ended.get()).into());
        }
    }

    pub fn end(&mut self, clock: Clock) {
        if let Some(since) = self.since.take() {
            self.earlier = (self.earlier.get() + clock.saturating_sub(since.get())).into();
            self.ended = clock.into();
        }
    }

    /// Lowers the sum of the outages that have ended to at most `limit`.
    pub fn limit_earlier(&mut self, limit: Duration) {
        self.earlier = self.earlier.get().min(limit).into();
    }

    /// Returns whether an outage has ended, even if it no longer counts.
    pub const fn has_ended(&self) -> bool {
        !self.ended.is_zero()
    }

    /// Returns when the last outage ended; zero if none has.
    pub const fn ended(&self) -> Clock {
        self.ended.get()
    }

    /// Leaves out a time in which the monitor did not run.
    pub fn pause(&mut self, gap: Duration) {
        if !self.is_unused() {
            self.ended = (self.ended.get() + gap).into();
            self.since = self.since.map(|since| (since.get() + gap).into());
        }
    }

    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    pub fn since(&self) -> Option<Clock> {
        self.since.map(PackedTime::get)
    }

    pub const fn is_repeated(&self) -> bool {
        !self.earlier.is_zero()
    }

    /// Returns whether a failure at `clock` would add to it.
    pub fn counts_at(&self, clock: Clock, resolve_after: Duration) -> bool {
        self.since.is_some() || clock < self.ended.get().saturating_add(resolve_after)
    }

    /// Returns the sum as it was at `clock`; zero if a failure at that time would not add to it.
    pub fn sum_at(&self, clock: Clock, resolve_after: Duration) -> Duration {
        match self.since() {
            Some(since) => self.earlier.get() + clock.saturating_sub(since),
            None if self.counts_at(clock, resolve_after) => {
                self.earlier.get().saturating_sub(self.ended.get().saturating_sub(clock))
            }
            None => Duration::ZERO,
        }
    }

    /// Returns the sum of the outages that have ended.
    pub const fn earlier(&self) -> Duration {
        self.earlier.get()
    }

    /// Returns the same with a further outage in the past.
    pub fn plus(self, time: Duration) -> Self {
        Self { earlier: (self.earlier.get() + time).into(), ..self }
    }

    /// Returns a key by which clocks sort in the order in which they reach a deadline.
    pub fn deadline_order(&self) -> Clock {
        let due = self.reaches(Duration::from_hours(24));
        due.unwrap_or(Clock::MAX)
    }

    /// Returns when the present outage brings the sum to `limit`.
    pub fn reaches(&self, limit: Duration) -> Option<Clock> {
        Some(self.since()? + limit.saturating_sub(self.earlier.get()))
    }
}

#[test]
fn saved_times_suit_older_releases_in_both_directions() {
    for time in [Duration::ZERO, Duration::new(172_800, 999_999_999)] {
        let new = serde_json::to_string(&PackedTime::from(time)).unwrap();
        assert_eq!(serde_json::from_str::<Duration>(&new).unwrap(), time);
        for json in [new, serde_json::to_string(&time).unwrap()] {
            assert_eq!(serde_json::from_str::<PackedTime>(&json).unwrap().get(), time);
        }
    }
}
