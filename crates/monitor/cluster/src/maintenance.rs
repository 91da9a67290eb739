//! How monitors tell each other what operators have told one of them: by messages of the byte 254 and JSON.
//!
//! Each message carries its sender's clock, so that a maintenance has the same remaining time on a monitor whose clock differs.
//! Windows spread through a cluster within two seconds.

use std::{
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use heartprobe_live::maintenance::{
    Hold, LAST_SECOND, Maintenance, MaintenanceWindow, MaintenanceWindows,
};
use heartprobe_time::unix_millis;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::json_message;

/// The first byte of such a message. No ballot begins with it.
pub const MAINTENANCE: u8 = 0xfe;

/// How often the clock is sent while there is no other news.
const CLOCK_INTERVAL: Duration = Duration::from_secs(5);

/// A smaller offset may be the delay of the message, and counts as none, ms.
const MIN_OFFSET: u64 = 2_000;

#[derive(Serialize, Deserialize)]
struct MaintenanceMessage {
    #[serde(flatten)]
    decision: OperatorDecision,
    /// The sender's time, ms since the Unix epoch.
    clock: i64,
}

/// What an operator has decided.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum OperatorDecision {
    Maintenance(MaintenanceWindow),
    Actions(Hold),
}

/// What another monitor has been told.
#[derive(Default)]
pub struct AnnouncedMaintenance {
    windows: MaintenanceWindows,
    hold: Hold,
    /// When the hold was sent last.
    sent: Option<SystemTime>,
}

impl AnnouncedMaintenance {
    /// Returns the messages with all that is new to it at `now`, and notes that it is told.
    pub fn news(&mut self, maintenance: &Maintenance, now: SystemTime) -> Vec<Vec<u8>> {
        let windows = maintenance.windows();
        let hold = maintenance.hold();
        let is_new = |window: &&Arc<MaintenanceWindow>| {
            !Arc::ptr_eq(&windows, &self.windows)
                && !self.windows.iter().any(|old| Arc::ptr_eq(old, window))
        };
        let new = windows.iter().filter(is_new);
        let mut news: Vec<_> =
            new.map(|window| OperatorDecision::Maintenance((**window).clone())).collect();
        // A repeated hold changes nothing, so it can carry the clock.
        let age = self.sent.and_then(|sent| now.duration_since(sent).ok());
        if hold != self.hold || age.is_none_or(|age| age >= CLOCK_INTERVAL) {
            news.push(OperatorDecision::Actions(hold));
            self.sent = Some(now);
        }
        self.windows = windows;
        self.hold = hold;
        let clock = millis(now);
        news.into_iter()
            .map(|decision| {
                json_message::encode(MAINTENANCE, &MaintenanceMessage { decision, clock })
            })
            .collect()
    }
}

/// Takes in the content of a message at `now`. Returns by how many seconds its sender's clock is ahead.
///
/// # Errors
/// If it is invalid.
pub fn hear(
    fields: &Value,
    maintenance: &Maintenance,
    now: SystemTime,
) -> Result<i64, serde_json::Error> {
    let MaintenanceMessage { decision, clock } = MaintenanceMessage::deserialize(fields)?;
    let offset = whole_seconds(clock.saturating_sub(millis(now)));
    match decision {
        OperatorDecision::Maintenance(mut window) => {
            // A window that recurs follows the calendar of each monitor.
            let shift = if window.repeat().is_none() { offset } else { 0 };
            let times = [&mut window.since, &mut window.until].into_iter();
            for time in times.filter(|time| **time != MaintenanceWindow::never()) {
                let local_seconds = (millis(*time) / 1000 - shift).max(0) as u64;
                *time = UNIX_EPOCH + Duration::from_secs(local_seconds.min(LAST_SECOND));
            }
            maintenance.add(window);
        }
        OperatorDecision::Actions(hold) => maintenance.set_hold(hold),
    }
    Ok(offset)
}

/// Returns by how many seconds the clock in a message is ahead of `now`.
///
/// # Errors
/// If it has none.
pub fn clock_offset(fields: &Value, now: SystemTime) -> Result<i64, serde_json::Error> {
    let clock = i64::deserialize(&fields["clock"])?;
    Ok(whole_seconds(clock.saturating_sub(millis(now))))
}

fn millis(time: SystemTime) -> i64 {
    unix_millis(time).cast_signed()
}

/// Rounds an offset in ms.
const fn whole_seconds(offset: i64) -> i64 {
    if offset.unsigned_abs() < MIN_OFFSET {
        return 0;
    }
    offset.saturating_add(500).div_euclid(1000)
}

#[cfg(test)]
mod tests;
