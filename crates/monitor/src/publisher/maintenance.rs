//! Publishes the beginning and the end of maintenance as events: one for a window, however many hosts it has.

use std::{
    collections::HashSet,
    sync::Arc,
    time::{Duration, SystemTime},
};

use heartprobe_core::{cause::Cause, fleet::TargetId};
use heartprobe_state::{
    events::{Event, Subject},
    maintenance::{MaintenanceWindow, MaintenanceWindows},
    snapshot::Live,
};
use heartprobe_sys::clock;

/// For so long after the start, windows arrive from the disk and from other monitors.
const CATCH_UP: Duration = Duration::from_secs(10);

pub(super) struct MaintenanceEvents {
    started: SystemTime,
    known: MaintenanceWindows,
}

impl MaintenanceEvents {
    pub fn new() -> Self {
        Self {
            started: SystemTime::now(),
            known: Arc::default(),
        }
    }

    /// Publishes what has changed since the last call.
    pub fn publish(&mut self, live: &Live) {
        let current = live.maintenance.current();
        // The history records nothing before the monitor is ready.
        if Arc::ptr_eq(&current, &self.known) || !live.probers.is_ready() {
            return;
        }
        let before = std::mem::replace(&mut self.known, current.clone());
        let [old, new] = [&before, &current].map(|windows| {
            windows
                .iter()
                .map(|window| &window.id)
                .collect::<HashSet<_>>()
        });
        for window in before.iter().filter(|window| !new.contains(&window.id)) {
            tracing::info!("maintenance of {window} has ended: {}", window.reason);
            publish(
                live,
                window,
                &format!("maintenance has ended: {}", window.reason),
            );
        }
        let is_catching_up = self.started.elapsed().is_ok_and(|age| age < CATCH_UP);
        for window in current.iter().filter(|window| !old.contains(&window.id)) {
            let until = humantime::format_rfc3339_seconds(window.until);
            tracing::info!("maintenance of {window} until {until}: {}", window.reason);
            if !is_catching_up || window.since >= self.started {
                publish(
                    live,
                    window,
                    &format!("maintenance begins, until {until}: {}", window.reason),
                );
            }
        }
    }
}

fn publish(live: &Live, window: &MaintenanceWindow, text: &str) {
    live.events.publish(Event {
        sequence: 0,
        at: clock::monotonic(),
        time: clock::realtime(),
        // No group has an empty name.
        subject: Subject::Target(TargetId {
            group: "".into(),
            target: window.to_string().into(),
        }),
        labels: Default::default(),
        from: None,
        to: None,
        cause: Cause::Maintenance(text.into()),
        is_flapping: false,
    });
}
