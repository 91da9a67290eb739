//! Tells readers for each host whether it has paged, or what it waits for.

use foldhash::HashMap;

use super::{Due, deadlines, standing::Standing};
use crate::{
    HostCondition, PagingIndex, Rule,
    paging::{Entry, Wait},
    tracker::{
        clocks::{host::HostState, known::KnownHosts},
        values::{Clock, Debt, OpenIncident, Row, State, sort},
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
    let waiting = |host, wait, due: Clock| {
        let due = time + due.saturating_sub(clock).as_millis() as u64;
        Entry::Waiting(wait, due, known.audience(host).severity)
    };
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
            && let Some((due, rule)) = stage.deadlines.deadline(known, &stage.waiting, host)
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
                Rule::Spreading => Wait::Spreading,
                _ => Wait::Deadline,
            };
            entries.insert(host, waiting(host, wait, due));
        }
    }
    let mut counted = Vec::new();
    for open in open.iter().filter(|open| open.headline().kind.is_outage()) {
        for (id, row) in &open.rows {
            if let Some((host, until)) = id.host().zip(row.state.excused_until())
                && !row.is_hidden()
                && let Some((due, _)) = stage.deadlines.deadline(known, &stage.waiting, host)
            {
                let entry = || waiting(host, Wait::Relapse, due.max(until));
                entries.entry(host).or_insert_with(entry);
            }
        }
        let has_paged = |row: &Row| {
            let is_told = matches!(row.state, State::Told | State::Starting { .. });
            is_told && row.is_affected() && !row.is_hidden()
        };
        // A further service of the host may wait for its own page.
        let waits = |host: &_| stage.waiting.hosts.contains_key(host) || entries.contains_key(host);
        let told = open.hosts_with(has_paged).filter(|host| !waits(host));
        let left_behind = open.hosts_with(|row| row.state == State::Owed(Debt::StillDown));
        let mut hosts: Vec<_> = told.chain(left_behind).collect();
        sort(&mut hosts);
        counted.push((open.incident.clone(), hosts));
    }
    PagingIndex {
        counted,
        fleet: known.inventory.fleet.clone(),
        entries,
        ..PagingIndex::of_moves(known.inventory.moves.clone())
    }
}
