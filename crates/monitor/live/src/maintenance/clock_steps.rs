//! Keeps the remaining time of maintenance when the wall clock is set.
//!
//! A window that was added for two hours lasts two hours of elapsed time. A window with a start time, and each occurrence of a
//! recurring one, means a time of day, and follows the wall clock.

use std::{
    sync::{Arc, PoisonError},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use heartprobe_os::clock;
use heartprobe_time::unix_millis;

use super::{LAST_SECOND, Maintenance, MaintenanceWindow};

/// How far ahead a window from another monitor may begin, ms. A cluster does not correct smaller
/// differences between its clocks.
const MAX_PEER_LEAD: i64 = 2_000;

impl Maintenance {
    /// Returns the time by the wall clock. If the clock was set since the last call, it first moves the windows.
    pub(super) fn now(&self) -> SystemTime {
        let offset = self.clock_offset.lock();
        let mut known = offset.unwrap_or_else(PoisonError::into_inner);
        // The boot time includes suspend, during which maintenance runs out, too.
        let (now, offset) = clock::realtime_and_boot();
        let now = UNIX_EPOCH + now;
        if let Some(step) = clock::step(*known.get_or_insert(offset), offset) {
            *known = Some(offset);
            self.follow_step(step, now);
        }
        now
    }

    /// Moves the windows after the clock was set forward by `step` ms, or back if that is negative, and now shows `now`.
    fn follow_step(&self, step: i64, now: SystemTime) {
        // A window from the future was saved by a clock that was right, and this step may be the correction.
        let moves = |window: &MaintenanceWindow| {
            window.is_immediate() && millis(window.since) <= millis(now) - step + MAX_PEER_LEAD
        };
        let has_moved = self.windows.send_if_modified(|windows| {
            if !windows.iter().any(|window| moves(window)) {
                return false;
            }
            let after_step = windows.iter().map(|window| {
                let mut window = window.clone();
                if moves(&window) {
                    let window = Arc::make_mut(&mut window);
                    window.since = moved(window.since, step);
                    if window.until != MaintenanceWindow::never() {
                        window.until = moved(window.until, step);
                    }
                }
                window
            });
            *windows = after_step.collect();
            true
        });
        if has_moved {
            let direction = if step < 0 { "back" } else { "forward" };
            tracing::info!(
                "the clock was set {direction} by {} s; maintenance without a start time keeps its remaining time",
                (step.abs() + 500) / 1_000
            );
        }
    }
}

fn millis(time: SystemTime) -> i64 {
    unix_millis(time).cast_signed()
}

fn moved(time: SystemTime, step: i64) -> SystemTime {
    let time = (millis(time) + step).max(0) as u64;
    UNIX_EPOCH + Duration::from_millis(time.min(LAST_SECOND * 1_000))
}
