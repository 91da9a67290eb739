//! Finds the targets in planned work, which is what reports and graphs count as maintenance.
//!
//! A window that lasts until its hosts are up only silences an outage. It changes no figure.

use std::sync::Arc;

use heartprobe_fleet::{Fleet, TargetSearch};
use probe_common::index::TargetIndex;

use super::{Maintenance, TargetsInMaintenance};

/// The targets in timed windows.
#[derive(Debug, Default)]
pub struct PlannedWork {
    targets: Arc<TargetsInMaintenance>,
    /// The targets in any window at that time. It is replaced when the fleet or a window changes.
    in_any_window: Arc<TargetsInMaintenance>,
}

impl PlannedWork {
    /// Returns the targets that are in a timed window now, whether or not they are silenced too.
    pub fn targets(
        &mut self,
        maintenance: &Maintenance,
        fleet: &Arc<Fleet>,
    ) -> Arc<TargetsInMaintenance> {
        let all = maintenance.targets(fleet);
        if !Arc::ptr_eq(&all, &self.in_any_window) {
            let has_silence = all.values().any(|window| window.is_until_up());
            self.targets = if has_silence { find(maintenance, fleet).into() } else { all.clone() };
            self.in_any_window = all;
        }
        self.targets.clone()
    }
}

fn find(maintenance: &Maintenance, fleet: &Fleet) -> TargetsInMaintenance {
    let mut search = TargetSearch::new(fleet);
    let mut targets = TargetsInMaintenance::new();
    for window in maintenance.current().iter().filter(|window| !window.is_until_up()) {
        let covered = window.targets(&mut search);
        targets.extend(covered.iter().map(|target| (TargetIndex(target), window.clone())));
    }
    targets
}
