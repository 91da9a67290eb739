//! Maintenance windows as older monitors of a cluster read them and pass them on.

use std::collections::BTreeMap;

use heartprobe_time::calendar::{self, TimeZone};

use super::MaintenanceWindow;

const PLANNED: &str = "__planned__";

/// Returns the labels of a window with a plan or a list of hosts. Older releases ignore both, and
/// no target has this label, so they silence no host.
pub(super) fn planned_labels() -> BTreeMap<String, String> {
    [(PLANNED.to_owned(), "needs a newer monitor".to_owned())].into()
}

/// Returns the name of a zone, or else its rule. Release 0.2.0 would refuse the whole window if a
/// rule were in the field for the name.
pub(super) fn zone_fields(zone: &TimeZone) -> (Option<String>, Option<String>) {
    let name = zone.iana_name().map(str::to_owned);
    let rule = calendar::zone_text(zone).filter(|_| name.is_none());
    (name, rule)
}

impl MaintenanceWindow {
    /// Returns whether an older monitor has passed it on without its plan or its list.
    pub(super) fn has_lost_its_hosts(&self) -> bool {
        self.hosts().is_none() && self.labels.contains_key(PLANNED)
    }
}
