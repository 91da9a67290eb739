//! Publishes the beginning and the end of maintenance as events: one for a window, however many hosts it has.

use std::{
    collections::HashSet,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_live::{
    maintenance::{MaintenanceWindow, MaintenanceWindows},
    snapshot::Live,
};
use heartprobe_verdicts::cause::Cause;

use super::general;

/// For so long after the start, windows arrive from the disk and from other monitors.
const CATCH_UP: Duration = Duration::from_secs(10);

pub(super) struct MaintenanceEvents {
    started: Instant,
    known: MaintenanceWindows,
}

impl MaintenanceEvents {
    pub fn new() -> Self {
        Self { started: Instant::now(), known: Arc::default() }
    }

    /// Publishes what has changed since the last call.
    pub fn publish(&mut self, live: &Live) {
        let current = live.maintenance.current();
        // The history records nothing before the monitor is ready.
        if Arc::ptr_eq(&current, &self.known) || !live.observed.probers.is_ready() {
            return;
        }
        let before = std::mem::replace(&mut self.known, current.clone());
        for window in only_in(&before, &current) {
            tracing::info!(
                window = window.id,
                "maintenance of {window} has ended: {}",
                window.note()
            );
            publish(live, window, Cause::MaintenanceEnds(window.note().into()));
        }
        let uptime = self.started.elapsed();
        for window in only_in(&current, &before) {
            let until = if window.is_until_up() {
                "each host is up".to_owned()
            } else {
                humantime::format_rfc3339_seconds(window.until).to_string()
            };
            tracing::info!(
                window = window.id,
                "maintenance of {window} until {until}: {}",
                window.note()
            );
            if uptime >= CATCH_UP || window.since.elapsed().unwrap_or_default() <= uptime {
                let end = window.until.duration_since(std::time::UNIX_EPOCH).ok();
                let end = end.filter(|_| !window.is_until_up());
                let end = end.map(|end| end.as_secs() * 1_000);
                let text = format!("until {until}: {}", window.note());
                publish(live, window, Cause::MaintenanceBegins((end, text).into()));
            }
        }
    }
}

/// Returns the windows that are among `these` and not among `others`. The parts of a list count as one.
fn only_in<'a>(
    these: &'a MaintenanceWindows,
    others: &'a MaintenanceWindows,
) -> impl Iterator<Item = &'a Arc<MaintenanceWindow>> {
    let mut seen: HashSet<_> = others.iter().map(|window| window.whole_id()).collect();
    these.iter().filter(move |window| seen.insert(window.whole_id()))
}

fn publish(live: &Live, window: &MaintenanceWindow, cause: Cause) {
    general::publish(live, &window.to_string(), cause);
}
