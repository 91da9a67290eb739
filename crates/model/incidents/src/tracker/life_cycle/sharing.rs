//! Exchanges the status of members with monitors whose lists may differ.

use foldhash::HashMap;

use super::ledger::Ledger;
use crate::{
    HostCondition, IncidentKind, SharedMembers, SharedOutages,
    shared::MAX_SHARED,
    tracker::{
        clocks::known::KnownHosts,
        values::{Member, OpenIncident, Status, Step},
    },
};

/// How the members of one incident are doing on other monitors.
#[derive(Default)]
pub struct PeerStatus {
    by_key: HashMap<u64, Status>,
    /// The status of the members that did not fit into a message.
    rest: Option<Status>,
}

impl PeerStatus {
    pub fn new(step: &Step<'_>, id: &str) -> Self {
        let mut status = Self::default();
        for members in step.view.members_elsewhere(id) {
            status.by_key.extend(
                members
                    .affected
                    .iter()
                    .map(|&(key, _)| (key, Status::Failing)),
            );
            for &key in &members.well {
                status.by_key.entry(key).or_insert(Status::Well);
            }
            if members.affected.len() >= MAX_SHARED {
                status.rest = Some(Status::Unclear);
            } else if members.is_truncated {
                status.rest.get_or_insert(Status::Well);
            }
        }
        status
    }

    /// A host that `left_down` here may have left everywhere, so only its key proves a recovery.
    pub fn of(&self, member: &Member, left_down: bool) -> Option<Status> {
        let rest = self.rest.filter(|&rest| rest != Status::Well || !left_down);
        self.by_key.get(&member.key).copied().or(rest)
    }
}

pub fn share(known: KnownHosts<'_>, ledger: &mut Ledger) -> SharedOutages {
    let outages = ledger
        .open
        .iter_mut()
        .filter(|open| open.headline().is_outage_of_hosts());
    let members = outages.map(|open| {
        let members = open
            .shared
            .take()
            .unwrap_or_else(|| members_to_share(known, open).into());
        (
            open.headline().id.clone(),
            open.shared.insert(members).clone(),
        )
    });
    let down = known.clocks.iter().filter(|(_, own)| match &own.condition {
        HostCondition::Symptom(own) => own.kind.is_outage() && own.kind != IncidentKind::Unwatched,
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
    let affected = open.hosts().filter(|(_, own)| own.is_affected);
    let affected: Vec<_> = affected
        .map(|(host, own)| (own.key, known.address(host)))
        .take(MAX_SHARED)
        .collect();
    let well = open.hosts().filter(|&(host, own)| {
        !own.is_affected
            && !known.is_elastic(host)
            && *known.clocks.condition(host) != HostCondition::Maintenance
    });
    let well: Vec<_> = well
        .map(|(_, own)| own.key)
        .take(MAX_SHARED - affected.len())
        .collect();
    SharedMembers {
        is_truncated: affected.len() + well.len() == MAX_SHARED,
        affected,
        well,
        groups: open.incident.groups.clone(),
        values: open.incident.values.clone(),
    }
}
