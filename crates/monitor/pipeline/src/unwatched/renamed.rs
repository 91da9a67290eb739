//! Finds hosts that answer under a new name. Each may also be an unlisted host that hides a death.

use std::time::Duration;

use heartprobe_cluster::faults::{FaultSource, Faults};
use heartprobe_live::{
    maintenance::window_of_host,
    snapshot::{Live, Snapshot},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

/// A search reads all targets.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);

/// How many hosts the ticket names.
const EXAMPLES: usize = 3;

#[derive(Debug, Default)]
pub(super) struct RenamedHosts {
    next_search: Moment,
}

impl RenamedHosts {
    /// Reports the hosts as a fault, because the leader may not observe them itself.
    pub(super) fn report(&mut self, live: &Live, now: Moment) {
        if now >= self.next_search {
            self.next_search = now + SEARCH_INTERVAL;
            let faults = live.extensions.board::<Faults>();
            faults.set(FaultSource::Renamed, describe(&live.snapshot()));
        }
    }
}

fn find(snapshot: &Snapshot<'_>) -> Vec<TargetIndex> {
    let fleet = &snapshot.fleet;
    let observed = &snapshot.live.observed;
    let checks = observed.table.hosts();
    let sessions = &observed.sessions;
    let targets = (0..fleet.targets.len() as u32).map(TargetIndex);
    let by_pongs = targets
        .filter(|&target| checks[target].other_name().is_some() && fleet.target(target).is_some());
    let by_beats = fleet.services().filter(|&(number, service)| {
        sessions.is_named(number)
            && sessions.row(observed.table.rows(), number).identity() != service.identity
    });
    let mut hosts: Vec<_> = by_pongs.chain(by_beats.map(|(_, service)| service.target)).collect();
    hosts.retain(|&host| {
        !checks[host].is_replaced()
            && snapshot.verdict(host).state() != State::Dead
            && window_of_host(&snapshot.maintenance, host).is_none()
    });
    hosts.sort_unstable();
    hosts.dedup();
    hosts
}

fn describe(snapshot: &Snapshot<'_>) -> Option<String> {
    let fleet = &snapshot.fleet;
    let hosts = find(snapshot);
    let subject = match hosts.len() {
        0 => return None,
        1 => "1 host answers under a new name".to_owned(),
        count => format!("{count} hosts answer under new names"),
    };
    let examples = hosts.iter().filter_map(|&host| fleet.target(host));
    let examples = examples.map(|host| format!("{}/{}", fleet.group_of(host).name, host.label()));
    let examples = examples.take(EXAMPLES).collect::<Vec<_>>().join(", ");
    let more = if hosts.len() > EXAMPLES { " and others" } else { "" };
    Some(format!(
        "{subject}: {examples}{more}; correct the target's name, or its address if that was reused"
    ))
}
