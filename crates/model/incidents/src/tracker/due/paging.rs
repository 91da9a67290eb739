//! Tells readers for each host whether it has paged, or what it waits for.

use foldhash::HashMap;

use super::{Due, deadlines, standing::Standing};
use crate::{
    HostCondition, PagingIndex, Rule,
    paging::{Entry, Wait},
    tracker::{
        clocks::{host::HostState, known::KnownHosts},
        values::{Claim, Clock, OpenIncident},
    },
};

/// Returns the paging state of each host that is out of service. `time` is the `clock`
/// in ms since the Unix epoch.
pub fn index(
    known: KnownHosts<'_>,
    stage: &Due,
    open: &[OpenIncident],
    clock: Clock,
    time: u64,
) -> PagingIndex {
    let mut entries = HashMap::default();
    // Reading each host would miss the cache. Announced hosts are counted below, and a host
    // that is silent, booting, out of service or in maintenance never has the standing `Up`.
    let census = &stage.census;
    let mut others = known.clocks.hosts();
    others.retain(|&host| !matches!(census.standing(host), Standing::Announced | Standing::Up));
    for host in others {
        let Some(state) = known.clocks.get(host) else {
            continue;
        };
        if state.condition == HostCondition::Maintenance {
            entries.insert(host, Entry::Maintenance);
        } else if state.is_out() && stage.groups.elastic.excuses(known, host) {
            entries.insert(host, Entry::Elastic);
        } else if state.history.boot > clock {
            entries.insert(host, Entry::Booting);
        } else if state.condition == HostCondition::Silent
            && (!state.is_out() || state.has_only_paged_services())
        {
            entries.insert(host, Entry::Silent);
        }
    }
    for (&host, candidate) in &stage.waiting.hosts {
        if !entries.contains_key(&host)
            && let Some((due, rule)) = stage.deadlines.deadline(known, host)
        {
            let shared = candidate
                .shared
                .as_ref()
                .and_then(|_| deadlines::shared_deadline(known, host))
                .filter(|&shared| shared < due);
            let due = shared.unwrap_or(due).max(candidate.hold);
            let restart_end = known.clocks.get(host).and_then(HostState::restart_end);
            let wait = match rule {
                _ if due <= clock => Wait::Gathering,
                _ if due == candidate.hold || Some(due) == restart_end => Wait::Allowance,
                _ if shared.is_some() => Wait::Shared,
                Rule::Backoff => Wait::Backoff,
                _ => Wait::Deadline,
            };
            let due = time + due.saturating_sub(clock).as_millis() as u64;
            entries.insert(host, Entry::Waiting(wait, due, known.audience(host).severity));
        }
    }
    let is_outage = |open: &&OpenIncident| open.headline().kind.is_outage();
    let counted = open.iter().filter(is_outage).map(|open| {
        let hosts = open.hosts().filter(|&(host, member)| match member.claim {
            // A further service of the host may wait for its own page.
            Claim::Explains => member.is_affected && stage.waiting.get(host).is_none(),
            claim => member.is_affected && claim == Claim::StillDown,
        });
        (open.incident.clone(), hosts.map(|(host, _)| host).collect())
    });
    PagingIndex {
        counted: counted.collect(),

        fleet: known.inventory.fleet.clone(),
        entries,
        ..PagingIndex::of_moves(known.inventory.moves.clone())
    }
}
