//! Tells the earlier stages which faults of hosts have a page. Only the rows record that.

use foldhash::HashMap;
use probe_common::index::TargetIndex;

use super::members;
use crate::{
    Headline, Pattern,
    tracker::{
        clocks::Clocks,
        values::{Cover, Debt, FaultId, OpenIncident, Reading, Row, State},
    },
};

/// Returns what the open incidents say about these sorted hosts. Rows that are owed leave their
/// incident if another one covers their fault.
pub fn update(
    open: &mut [OpenIncident],
    clocks: &mut Clocks,
    hosts: &[TargetIndex],
) -> HashMap<TargetIndex, Cover> {
    for &host in hosts {
        if let Some(services) = clocks.services_mut(host) {
            services.uncover();
        }
    }
    for open in open.iter() {
        note_services(open, clocks, hosts);
    }

    let mut explained = HashMap::default();
    let mut owed = Vec::new();
    for (at, open) in open.iter().enumerate() {
        for (host, id, row) in open.among(hosts) {
            if explains(open.headline(), clocks, host, id, row) {
                explained.insert(host, at);
            } else if row.state.is_owed() && !row.is_hidden() {
                owed.push((at, host, id.clone(), row.state));
            }
        }
    }
    let mut covers: HashMap<_, _> = explained
        .iter()
        .map(|(&host, &at)| (host, Cover::Explained(open[at].headline().pattern)))
        .collect();
    for (at, host, id, state) in owed {
        // The page of a host says nothing about a service that had failed before.
        let is_covered = |other: &OpenIncident| other.rows.get(&id).is_some_and(is_covered);
        let successor = match id.service() {
            Some(_) => open.iter().rposition(is_covered),
            None => explained.get(&host).copied(),
        };
        if let Some(successor) = successor {
            let successor = open[successor].incident.clone();
            members::hand_over(&mut open[at], &id, &successor.headline);
        } else if state == State::Owed(Debt::StillDown) {
            covers.entry(host).or_insert(Cover::StillDown);
        } else if state == State::Owed(Debt::LastingRelapse) {
            covers.entry(host).or_insert(Cover::Lapsed);
        }
    }
    covers
}

/// Marks the services of these sorted hosts that an incident covers.
pub fn note_services(open: &OpenIncident, clocks: &mut Clocks, hosts: &[TargetIndex]) {
    if !open.headline().kind.is_of_services() {
        return;
    }
    for (host, id, row) in open.among(hosts) {
        if is_covered(row)
            && let Some(name) = id.service()
            && let Some(services) = clocks.services_mut(host)
        {
            services.cover(name);
        }
    }
}

const fn is_covered(row: &Row) -> bool {
    row.state.is_covered()
}

/// Returns whether a row accounts for the present symptom of its host.
pub fn explains(
    headline: &Headline,
    clocks: &Clocks,
    host: TargetIndex,
    id: &FaultId,
    row: &Row,
) -> bool {
    match row.reading {
        None | Some(Reading::Fails | Reading::Starting) => {
            is_covered(row)
                && (id.service().is_none() || clocks.owed_services(host).next().is_none())
        }
        // A milder symptom may be what is left of the fault, until its row goes.
        Some(Reading::Works | Reading::Unproven) => {
            let kind = clocks.symptom(host).map(|symptom| symptom.kind);
            headline.pattern == Pattern::Outage
                && kind.is_some_and(|kind| !kind.is_outage() && headline.kind < kind)
        }
        Some(_) => false,
    }
}
