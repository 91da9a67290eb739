//! Keeps the verdicts of removed targets for a while. A dead host that a list drops for a moment
//! would otherwise be pending, and so back in service, until it has been judged again.

use std::{collections::HashMap, time::Duration};

use heartprobe_fleet::{FleetChange, Stage, TargetAddress, TargetId};
use heartprobe_live::snapshot::Live;
use heartprobe_os::clock;
use heartprobe_time::Moment;

use super::SavedTarget;

/// It covers one bad answer of a server that is asked each minute. Later on, an autoscaler may have
/// given the name and the address to a new host.
const KEPT: Duration = Duration::from_secs(90);

const MAX_TARGETS: usize = 100_000;

struct Removed {
    until: Moment,
    address: Option<TargetAddress>,
    verdicts: SavedTarget,
}

/// The targets that were down when they were removed.
#[derive(Default)]
pub struct RemovedVerdicts(HashMap<TargetId, Removed>);

impl RemovedVerdicts {
    /// Notes the targets that a stage removes, and restores those that it adds again. Call it
    /// before the stage is probed.
    pub fn follow(&mut self, live: &Live, stage: &Stage) {
        let now = clock::monotonic();
        self.0.retain(|_, removed| now < removed.until);
        let before = live.snapshot_for_verdicts();
        let fleet = &stage.fleet;
        for change in &stage.changes {
            match *change {
                FleetChange::Remove(index) if self.0.len() < MAX_TARGETS => {
                    // A target that only passes to another shard goes on being judged there.
                    if let Some(verdicts) = SavedTarget::of(&before, &live.observed, index)
                        && fleet.whole().find(&verdicts.id).is_none()
                    {
                        let address = before.fleet.target(index).and_then(|target| target.address);
                        let removed = Removed { until: now + KEPT, address, verdicts };
                        self.0.insert(removed.verdicts.id.clone(), removed);
                    }
                }
                FleetChange::Add(index) if !self.0.is_empty() => {
                    if let Some(target) = fleet.target(index)
                        && let Some(removed) = self.0.remove(&fleet.id_of(target))
                        && target.address.is_none_or(|address| removed.address == Some(address))
                        && fleet.judges(index)
                    {
                        // Nobody has watched it meanwhile, so the `for` of a rule begins again.
                        removed.verdicts.restore(live, fleet, index, |verdict| verdict.at(now));
                    }
                }
                _ => {}
            }
        }
    }
}
