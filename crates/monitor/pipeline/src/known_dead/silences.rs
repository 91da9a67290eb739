//! Ends the silence of an incident that has recovered, so that the hosts that stay down page.

use std::{
    collections::{BTreeMap, HashMap},
    time::SystemTime,
};

use heartprobe_live::{maintenance::MaintenanceWindow, snapshot::Live};
use heartprobe_time::Moment;

#[derive(Default)]
pub(super) struct Silences {
    /// Since when the outage of each silence has been recovered, by the silence's id.
    recovered: HashMap<String, Moment>,
}

impl Silences {
    /// Ends the silences whose outages have been recovered for `resolve_after`. Until then, the
    /// remaining hosts may be booting.
    pub(super) fn end_recovered(&mut self, live: &Live, now: Moment) {
        let before = std::mem::take(&mut self.recovered);
        let windows = live.maintenance.current();
        if windows.iter().all(|window| window.outage.is_none()) {
            return;
        }
        let mut wholes = BTreeMap::<&str, Vec<&MaintenanceWindow>>::new();
        for window in windows.iter() {
            wholes.entry(window.whole_id()).or_default().push(window);
        }
        let overview = live.overview();
        let resolve_after = live.incidents.settings.load().resolve_after;
        for (id, parts) in wholes {
            let Some(outage) = parts.iter().find_map(|part| part.outage.as_ref()) else {
                continue;
            };
            let lists: Vec<_> = parts.iter().filter_map(|part| part.list.as_deref()).collect();
            if !outage.has_recovered(&lists, &|key| overview.presence(key)) {
                continue;
            }
            let since = before.get(id).copied().unwrap_or(now);
            if now < since + resolve_after {
                self.recovered.insert(id.to_owned(), since);
                continue;
            }
            tracing::info!(
                window = id,
                "{} has recovered, so its silence ends, and what is still down will alert",
                parts[0]
            );
            for part in parts {
                live.maintenance.add(part.ended_at(SystemTime::now()));
            }
        }
    }
}
