//! Recognises the targets that are one machine.

use std::{collections::BTreeMap, net::IpAddr};

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;

use crate::{IncidentKind, IncidentScope, tracker::values::Topic};

/// An address with a port, or else a target that stands alone.
pub type Machine = Result<(IpAddr, u16), TargetIndex>;

/// Dead targets with one address are one machine. Other symptoms also depend on the port.
pub fn key(fleet: &Fleet, topic: &Topic, host: TargetIndex) -> Machine {
    let target = fleet.target(host).ok_or(host)?;
    let address = target.address.ok_or(host)?;
    match topic.kind {
        IncidentKind::Down => Ok((address.ip(), 0)),
        // Virtual hosts and URLs behind one port fail separately.
        IncidentKind::Zombie if fleet.class_of(target).query.is_some() => Err(host),
        _ => Ok((address.ip(), address.port())),
    }
}

/// Returns the targets of each machine.
pub fn split(fleet: &Fleet, topic: &Topic, hosts: &[TargetIndex]) -> Vec<Vec<TargetIndex>> {
    let mut machines: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for &host in hosts {
        machines.entry(key(fleet, topic, host)).or_default().push(host);
    }
    let mut machines: Vec<_> = machines.into_values().collect();
    machines.sort_unstable();
    machines
}

pub fn is_one(fleet: &Fleet, topic: &Topic, hosts: &[TargetIndex]) -> bool {
    hosts.windows(2).all(|pair| key(fleet, topic, pair[0]) == key(fleet, topic, pair[1]))
}

/// Returns the same target of a machine on all monitors.
pub fn scope(fleet: &Fleet, hosts: &[TargetIndex]) -> IncidentScope {
    let targets = hosts.iter().filter_map(|&host| fleet.target(host));
    let first = targets.map(|target| fleet.id_of(target)).min();
    first.map_or(IncidentScope::Fleet, IncidentScope::Target)
}
