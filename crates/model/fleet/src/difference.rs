//! The difference between two fleets, so that a reload touches only the targets that change.

use probe_common::index::{ServiceIndex, TargetIndex};

use super::Fleet;

/// One target or service that changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FleetChange {
    /// The target is new.
    Add(TargetIndex),
    /// The target stays, but its address, its class or one of its services changes.
    Change(TargetIndex),
    /// The target is removed.
    Remove(TargetIndex),
    /// A service is added, changed or removed. It belongs to the target of the nearest preceding step of another kind.
    Service(ServiceIndex),
}

/// Returns the steps from `old` to `new`, ordered by target number. A target's services follow it directly, because both must change
/// together. A number that both fleets use means the same target or service.
pub fn difference(old: &Fleet, new: &Fleet) -> Vec<FleetChange> {
    let place = |fleet: &Fleet, target| fleet.target(target).map(|t| (t.address, t.class));
    let mut services: Vec<(TargetIndex, ServiceIndex)> = changed_services(old, new).collect();
    services.sort_unstable();
    let hosts = services.iter().map(|&(host, _)| host);
    let mut targets: Vec<_> = new.unequal_targets(old).chain(hosts).collect();
    targets.sort();
    targets.dedup();
    let mut services = services.into_iter().peekable();
    let mut steps = Vec::new();
    for target in targets {
        let is_its = |&(of, _): &(TargetIndex, ServiceIndex)| of == target;
        let before = place(old, target);
        let after = place(new, target);
        match (before, after) {
            (None, Some(_)) => steps.push(FleetChange::Add(target)),
            (Some(_), None) => steps.push(FleetChange::Remove(target)),
            _ if before != after || services.peek().is_some_and(is_its) => {
                steps.push(FleetChange::Change(target));
            }
            _ => {}
        }
        while let Some((_, service)) = services.next_if(is_its) {
            steps.push(FleetChange::Service(service));
        }
    }
    steps
}

/// Returns the services that change, each with its target.
fn changed_services<'a>(
    old: &'a Fleet,
    new: &'a Fleet,
) -> impl Iterator<Item = (TargetIndex, ServiceIndex)> + 'a {
    // Beats can be matched by their source address, so a host's new address also changes its services.
    let service = |fleet: &'a Fleet, index| {
        let service = fleet.service(index)?;
        let host = fleet.host_of(service)?;
        Some((service, host.address, host.class, fleet.beat_sources(service)))
    };
    let services = old.services.len().max(new.services.len()) as u32;
    let services = (0..services).map(ServiceIndex);
    services.filter_map(move |index| {
        let before = service(old, index);
        let after = service(new, index);
        let (known, ..) = after.as_ref().or(before.as_ref())?;
        (before != after).then_some((known.target, index))
    })
}

#[cfg(test)]
mod tests {
    use probe_common::index::ClassIndex;
    use proptest::prelude::*;

    use super::*;
    use crate::Target;

    /// Creates a fleet from the last byte of each address and its class; `None`: no target.
    fn fleet(targets: &[(u8, Option<u16>)]) -> Fleet {
        let target = |&(host, class): &(u8, Option<u16>)| {
            class.map(|class| Target {
                address: Some(([192, 0, 2, host], 4862).into()),
                class: ClassIndex(class),
                ..Target::default()
            })
        };
        Fleet { targets: targets.iter().map(target).collect(), ..Fleet::default() }
    }

    proptest! {
        #[test]
        fn steps_lead_from_one_fleet_to_the_next(
            old in proptest::collection::vec((0..3_u8, proptest::option::of(0..2_u16)), 0..40),
            new in proptest::collection::vec((0..3_u8, proptest::option::of(0..2_u16)), 0..40),
        ) {
            let old = fleet(&old);
            let new = fleet(&new);
            let mut targets: Vec<_> = old.targets.iter().cloned().collect();
            targets.resize(targets.len().max(new.targets.len()), None);
            for step in difference(&old, &new) {
                let (FleetChange::Add(target) | FleetChange::Change(target) | FleetChange::Remove(target)) = step else {
                    unreachable!("nobody has services");
                };
                let at = &mut targets[target.get()];
                let was = std::mem::replace(at, new.target(target).cloned());
                prop_assert_eq!(matches!(step, FleetChange::Add(_)), was.is_none());
                prop_assert_eq!(matches!(step, FleetChange::Remove(_)), at.is_none());
                prop_assert_ne!(&was, at);
            }
            targets.truncate(new.targets.len());
            prop_assert_eq!(new.targets, targets.into());
        }
    }
}
