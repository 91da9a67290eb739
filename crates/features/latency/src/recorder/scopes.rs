//! Decides which groups and zones a host's delay and loss count in.
//!
//! A zone's figures describe its network. An HTTP or TLS probe also measures its server, so it
//! counts only in its group, and in zones that have nothing else. Downtime counts everywhere.

use std::collections::HashSet;

use heartprobe_fleet::{Class, Fleet, Target};

use crate::Series;

/// What the probes of a class measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Measure {
    Nothing,
    Network,
    Requests,
}

impl Measure {
    pub fn of(class: &Class) -> Self {
        if !class.pinged {
            Self::Nothing
        } else if class.probe.measures_server() {
            Self::Requests
        } else {
            Self::Network
        }
    }
}

/// Returns the zones in which one of these targets measures the network.
pub(super) fn pinged_zones(
    fleet: &Fleet,
    targets: &[&Target],
    topology: &[String],
) -> HashSet<Series> {
    targets
        .iter()
        .filter(|target| Measure::of(fleet.class_of(target)) == Measure::Network)
        .flat_map(|target| Series::zones(fleet, target, topology))
        .collect()
}

/// Returns the group and the zones of a target, the coarsest first, each with whether the target's
/// delay and loss count there.
pub(super) fn scopes_of(
    fleet: &Fleet,
    target: &Target,
    topology: &[String],
    pinged_zones: &HashSet<Series>,
) -> Vec<(Series, bool)> {
    let is_network = Measure::of(fleet.class_of(target)) == Measure::Network;
    let group = Series::group(&fleet.group_of(target).name);
    let mut scopes = vec![(group.clone(), true)];
    for zone in Series::zones(fleet, target, topology) {
        if zone != group {
            let is_measured = is_network || !pinged_zones.contains(&zone);
            scopes.push((zone, is_measured));
        }
    }
    scopes
}
