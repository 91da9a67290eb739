//! Plans the transition from the current fleet to the desired one. A plan covers all of the change, or is refused.
//!
//! Targets that stay keep their number, and so their row, counters, verdict and slot.
//!
//! A free number rests until the next fleet, so that a late pong meets no other target. That fleet
//! is applied when the prober has completed the one before. Then nothing uses the number any more,
//! be it a target's, a service's, a group's or a class's, and a fleet that changes for months needs
//! no more numbers than one that does not.

use std::sync::Arc;

use probe_common::index::ClassIndex;

use super::{
    Adopted, Fleet, FleetChange,
    capacity::{Capacity, Refusal},
    difference,
};

/// A fleet that can be probed as soon as all probers have completed the one before.
#[derive(Debug)]
pub struct Stage {
    /// The fleet.
    pub fleet: Arc<Fleet>,
    /// What changes with it.
    pub changes: Vec<FleetChange>,
}

impl Stage {
    /// Creates the stage from one fleet to the next.
    pub fn new(old: &Fleet, new: Fleet) -> Self {
        let changes = difference(old, &new);
        new.inherit_index(old);
        // The prober and the daemon's loop must not wait for the indexes that are created here.
        new.create_index();
        new.parents(ClassIndex::default());
        new.shared_addresses();
        new.shared_names();
        new.host_spellings();
        new.unwatched_services();
        let fleet = Arc::new(new);
        Self { fleet, changes }
    }

    /// Returns whether anything is different from the fleet before, also among the targets that only other monitors observe.
    pub fn differs_from(&self, old: &Fleet) -> bool {
        let part = |fleet: &Fleet| fleet.part.as_ref().map(Arc::as_ptr);
        !self.changes.is_empty() || part(&self.fleet) != part(old)
    }
}

/// Plans the transition from `current` to `desired`, which has no numbers yet, and adds the `adopted` services. A freed number stays
/// unused for one stage, so that a late pong cannot be credited to another target. If too few other numbers are free, a first stage
/// only removes targets.
///
/// # Errors
/// If the fleet is too large.
pub fn plan(
    current: &Fleet,
    desired: Fleet,
    adopted: &[Adopted],
    capacity: Capacity,
) -> Result<Vec<Stage>, Refusal> {
    let fleet = desired.succeed(current, adopted);
    if capacity.check(&fleet).is_ok() {
        return Ok(vec![Stage::new(current, fleet)]);
    }
    let kept = current.without_removed(&fleet);
    let fleet = fleet.into_unnumbered().succeed(&kept, adopted);
    capacity.check(&fleet)?;
    let last = Stage::new(&kept, fleet);
    Ok(vec![Stage::new(current, kept), last])
}

#[cfg(test)]
mod tests;
