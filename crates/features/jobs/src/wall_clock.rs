//! The wall clock of jobs. Recorded times move with its steps, so that every report keeps its age.
//!
//! A `cron` job stays due at its time of day. A time that the step has skipped is not due. A fixed
//! time that comes again, after a step back of up to three hours, is not due a second time.
//!
//! This also holds for a step while the monitor is stopped, unless the machine reboots. After a
//! reboot, a clock that has jumped forward looks like an outage.
//!
//! If only the sender's clock is set back, its reports look like replays. `heartprobe beat` then
//! repeats them with the monitor's time.

use heartprobe_os::clock;

/// A clock that shows an earlier time (2001) has not been set yet, as after a boot without a battery.
pub(crate) const SET: u64 = 1_000_000_000_000;

/// A reading of the wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WallClock {
    /// The time.
    pub now: u64,
    /// When the machine booted, by this clock. Only a step changes it.
    pub boot: i64,
}

impl WallClock {
    /// Reads the clock of this machine.
    pub(crate) fn read() -> Self {
        let (now, boot) = clock::realtime_and_boot();
        Self { now: now.as_millis() as u64, boot }
    }

    /// Returns by how many ms the clock was stepped since it showed this boot time.
    pub(crate) fn step_since(self, boot: i64) -> Option<i64> {
        // Recorded times do not fit before an unset clock, so they wait until it is set.
        clock::step(boot, self.boot).filter(|&step| step > 0 || self.now >= SET)
    }

    /// Returns the boot time by the clock of an earlier boot, which has shown `latest`. That clock was ahead if `latest` is in the future.
    pub(crate) fn boot_after(self, latest: u64) -> i64 {
        self.boot.saturating_add_unsigned(latest.saturating_sub(self.now))
    }
}
