//! The clocks, and whether the real-time clock is synchronised or was stepped.
//!
//! A change of the clock by 0.9 s or more is a step, so a leap second counts.

use std::time::Duration;

use heartprobe_time::{BootTime, Moment, nanos};
use rustix::time::{ClockId, clock_gettime};

/// Two readings of a clock that are closer together than this were not interrupted.
const TIGHT: Duration = Duration::from_micros(1);

/// The smallest change of the real-time clock that counts as a step, ms. A leap second counts, even
/// with the error of two readings. Stored histories are read by this value, so do not raise it.
pub const MIN_STEP_MS: u64 = 900;

/// A clock, for code that also runs in virtual time.
pub trait Clock {
    /// Returns the monotonic time, which all verdicts use.
    fn monotonic(&self) -> Moment;
    /// Returns the time on the clock that keeps running during suspend.
    fn boot_time(&self) -> BootTime;
}

/// The clock of this machine.
#[derive(Clone, Copy, Debug)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn monotonic(&self) -> Moment {
        monotonic()
    }

    fn boot_time(&self) -> BootTime {
        boot_time()
    }
}

/// Returns `CLOCK_MONOTONIC`, which `bpf_ktime_get_ns` also reads. All verdicts use this clock.
pub fn monotonic() -> Moment {
    Moment(read(ClockId::Monotonic))
}

/// Returns `CLOCK_BOOTTIME`: the same time, including suspend.
pub fn boot_time() -> BootTime {
    BootTime(read(ClockId::Boottime))
}

/// Returns `CLOCK_REALTIME`, ns since the Unix epoch. It can be stepped, and decides no verdict.
pub fn realtime() -> u64 {
    read(ClockId::Realtime)
}

/// Returns the real time, ms since the Unix epoch.
pub fn unix_millis() -> u64 {
    realtime() / 1_000_000
}

/// Returns the real time since the Unix epoch, and when this machine booted by that clock, in ms.
///
/// Only a [`step`] changes the latter. Both come from one reading, so no step falls between them.
pub fn realtime_and_boot() -> (Duration, i64) {
    let (real, offset) = realtime_with_offset(ClockId::Boottime);
    (Duration::from_nanos(real), offset.cast_signed() / 1_000_000)
}

/// Returns by how many ms the real-time clock was set forward, or back if negative, given its
/// offset from a steady clock `before` and `after`, in ms. `None` means that it was not stepped.
pub fn step(before: i64, after: i64) -> Option<i64> {
    let step = after.saturating_sub(before);
    (step.unsigned_abs() >= MIN_STEP_MS).then_some(step)
}

/// Returns the real-time clock minus the monotonic clock, in nanoseconds (modulo 2^64).
///
/// The thread may be preempted between reading the two clocks, which would inflate round-trip times on a busy machine. So the clocks
/// are read up to three times, and the tightest reading counts.
pub fn offset() -> u64 {
    realtime_with_offset(ClockId::Monotonic).1
}

fn realtime_with_offset(clock: ClockId) -> (u64, u64) {
    let mut best = (u64::MAX, (0, 0));
    for _ in 0..3 {
        let before = read(clock);
        let real = realtime();
        let width = read(clock) - before;
        if width < best.0 {
            best = (width, (real, real.wrapping_sub(before + width / 2)));
        }
        if width < nanos(TIGHT) {
            break;
        }
    }
    best.1
}

/// Returns whether the real-time clock is synchronised (NTP, PTP), as adjtimex(2) reports.
pub fn is_synchronised() -> bool {
    if crate::simulation::os().is_some() {
        return true;
    }
    // SAFETY: it consists of integers, so any bytes are valid.
    let mut state: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: the call reads and writes only that value. Without a mode it does not change the clock.
    let answer = unsafe { libc::adjtimex(&raw mut state) };
    answer != -1 && state.status & libc::STA_UNSYNC == 0
}

fn read(clock: ClockId) -> u64 {
    if let Some(os) = crate::simulation::os() {
        return match clock {
            ClockId::Realtime => os.realtime(),
            _ => os.monotonic().0,
        };
    }
    let time = clock_gettime(clock);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leap_second_is_a_step_and_a_slow_reading_is_none() {
        assert_eq!(step(5_000, 4_001), Some(-999));
        assert_eq!(step(-400, 599), Some(999));
        assert_eq!(step(5_000, 5_500), None);
        assert_eq!(step(5_000, 4_500), None);
        // The earlier offset can come from a damaged file.
        assert_eq!(step(i64::MIN, 1), Some(i64::MAX));
    }

    #[test]
    fn real_time_is_the_boot_plus_the_uptime() {
        let uptime = || (boot_time().0 / 1_000_000).cast_signed();
        let before = uptime();
        let (real, boot) = realtime_and_boot();
        let after = uptime();
        // Each value is rounded down to ms.
        assert!((before..=after + 1).contains(&(real.as_millis() as i64 - boot)));
    }

    #[test]
    fn offset_converts_between_clocks() {
        let before = realtime();
        let between = monotonic().0.wrapping_add(offset());
        let after = realtime();
        // A slewed clock moves by at most 500 ppm, far less than 1 ms.
        assert!(before < between + 1_000_000 && between < after + 1_000_000);
    }
}
