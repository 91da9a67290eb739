//! Exchanges the status of members with monitors whose lists may differ.

use foldhash::HashMap;
use heartprobe_fleet::Group;

use super::ledger::Ledger;
use crate::{
    HostCondition, IncidentKind, SharedMembers, SharedOutages,
    shared::MAX_SHARED,
    tracker::{
        clocks::known::KnownHosts,
        values::{OpenIncident, Reading, Row, SEVERAL_GROUPS, Step},
    },
};

/// How the members of one incident are doing on other monitors.
#[derive(Default)]
pub struct PeerReadings {
    by_key: HashMap<u64, Reading>,
    /// The reading of the members that did not fit into a message.
    rest: Option<Reading>,
}

impl PeerReadings {
    pub fn new(step: &Step<'_>, id: &str) -> Self {
        let mut readings = Self::default();
        for members in step.view.members_elsewhere(id) {
            readings.by_key.extend(members.affected.iter().map(|&(key, _)| (key, Reading::Fails)));
            for &key in &members.well {
                readings.by_key.entry(key).or_insert(Reading::Works);
            }
            if members.affected.len() >= MAX_SHARED {
                readings.rest = Some(Reading::Hidden);
            } else if members.is_truncated {
                readings.rest.get_or_insert(Reading::Works);
            }
        }
        readings
    }

    /// A host that `left_down` here may have left everywhere, so only its key proves a recovery.
    pub fn of(&self, key: u64, left_down: bool) -> Option<Reading> {
        let rest = self.rest.filter(|&rest| rest != Reading::Works || !left_down);
        self.by_key.get(&key).copied().or(rest)
    }
}

pub fn share(known: KnownHosts<'_>, ledger: &mut Ledger) -> SharedOutages {
    let outages = ledger
        .open
        .iter_mut()
        .filter(|open| open.headline().is_outage_of_hosts() || open.has_several_groups());
    let members = outages.map(|open| {
        let members = open.shared.take().unwrap_or_else(|| members_to_share(known, open).into());
        (open.headline().id.clone(), open.shared.insert(members).clone())
    });
    let down = known.clocks.iter().filter(|(_, state)| match &state.condition {
        HostCondition::Symptom(symptom) => {
            symptom.kind.is_outage() && symptom.kind != IncidentKind::Unwatched
        }
        _ => false,
    });
    SharedOutages {
        members: members.collect(),
        down: down
            .filter(|&(host, _)| !known.is_elastic(host) && !known.clocks.has_never_answered(host))
            .filter_map(|(host, _)| known.address(host))
            .take(MAX_SHARED)
            .collect(),
    }
}

fn members_to_share(known: KnownHosts<'_>, open: &OpenIncident) -> SharedMembers {
    let affected = open.hosts().filter(|(_, member)| member.is_affected);
    let affected: Vec<_> =
        affected.map(|(host, member)| (member.key, known.address(host))).take(MAX_SHARED).collect();
    let well = open.hosts().filter(|&(host, member)| {
        !member.is_affected
            && (!known.is_elastic(host) || known.clocks.symptom(host).is_none())
            && *known.clocks.condition(host) != HostCondition::Maintenance
    });
    let well: Vec<_> =
        well.map(|(_, member)| member.key).take(MAX_SHARED - affected.len()).collect();
    let mut groups = open.incident.groups.clone();
    if open.has_several_groups() {
        groups.retain(|name| open.row(Group::key(name)).is_some_and(Row::is_affected));
        // An empty set would say that the names did not fit.
        groups.insert(SEVERAL_GROUPS.to_owned());
    }
    SharedMembers {
        is_truncated: affected.len() + well.len() == MAX_SHARED,
        affected,
        well,
        groups,
        values: open.incident.values.clone(),
    }
}
