//! Virtual time.

use std::cell::Cell;

use heartprobe_os::clock::Clock;
use heartprobe_time::{BootTime, Moment};

/// The time that each reading of the clock takes, ns.
const READ_TIME: u64 = 50;

/// The monitor's clocks.
#[derive(Debug, Default)]
pub struct VirtualClock {
    now: Cell<u64>,
    suspended: Cell<u64>,
    /// In how many reads at the clock the monitor is to stand still, and for how long (ns).
    stall: Cell<Option<(u32, u64)>>,
}

impl VirtualClock {
    pub fn now(&self) -> u64 {
        self.now.get()
    }

    /// Advances to `moment` (ns), unless it is later already.
    pub fn reach(&self, moment: u64) {
        self.now.set(self.now.get().max(moment));
    }

    pub fn stall(&self, reads: u32, length: u64) {
        self.stall.set(Some((reads, length)));
    }

    pub fn suspend(&self, length: u64) {
        self.suspended.set(self.suspended.get() + length);
    }
}

impl Clock for VirtualClock {
    fn monotonic(&self) -> Moment {
        let stalled = match self.stall.get() {
            None => 0,
            Some((0, length)) => {
                self.stall.set(None);
                length
            }
            Some((reads, length)) => {
                self.stall.set(Some((reads - 1, length)));
                0
            }
        };
        self.now.set(self.now.get() + READ_TIME + stalled);
        Moment(self.now.get())
    }

    fn boot_time(&self) -> BootTime {
        BootTime(self.now.get() + self.suspended.get())
    }
}
