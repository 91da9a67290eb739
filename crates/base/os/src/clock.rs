//! The clocks, and whether the real-time clock is synchronised.

use std::time::Duration;

use heartprobe_time::{BootTime, Moment, nanos};
use rustix::time::{ClockId, clock_gettime};

/// Two readings of a clock that are closer together than this were not interrupted.
const TIGHT: Duration = Duration::from_micros(1);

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

/// Returns when this machine booted by the real-time clock, ms since the Unix epoch. Only a step of that clock changes it.
pub fn boot_unix_millis() -> i64 {
    offset_from(ClockId::Boottime).cast_signed() / 1_000_000
}

/// Returns the real-time clock minus the monotonic clock, in nanoseconds (modulo 2^64).
///
/// The thread may be preempted between reading the two clocks, which would inflate round-trip times on a busy machine. So the clocks
/// are read up to three times, and the tightest reading counts.
pub fn offset() -> u64 {
    offset_from(ClockId::Monotonic)
}

fn offset_from(clock: ClockId) -> u64 {
    let mut best = (u64::MAX, 0);
    for _ in 0..3 {
        let before = read(clock);
        let real = realtime();
        let width = read(clock) - before;
        if width < best.0 {
            best = (width, real.wrapping_sub(before + width / 2));
        }
        if width < nanos(TIGHT) {
            break;
        }
    }
    best.1
}

/// Returns whether the real-time clock is synchronised (NTP, PTP), as adjtimex(2) reports.
pub fn is_synchronised() -> bool {
    // SAFETY: it consists of integers, so any bytes are valid.
    let mut state: libc::timex = unsafe { std::mem::zeroed() };
    // SAFETY: the call reads and writes only that value. Without a mode it does not change the clock.
    let answer = unsafe { libc::adjtimex(&raw mut state) };
    answer != -1 && state.status & libc::STA_UNSYNC == 0
}

fn read(clock: ClockId) -> u64 {
    let time = clock_gettime(clock);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_converts_between_clocks() {
        let before = realtime();
        let between = monotonic().0.wrapping_add(offset());
        let after = realtime();
        // A slewed clock moves by at most 500 ppm, far less than 1 ms.
        assert!(before < between + 1_000_000 && between < after + 1_000_000);
    }
}
