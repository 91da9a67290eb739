//! Finds hosts whose heartbeats cannot be told from those of another host with the same name.

use std::{collections::BTreeSet, time::Duration};

use heartprobe_cluster::faults::Faults;
use heartprobe_fleet::Claim;
use heartprobe_live::{
    maintenance::window_of_host,
    snapshot::{Live, Snapshot},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

/// A search reads all services.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Namesakes {
    next_search: Moment,
}

impl Namesakes {
    /// Reports the hosts as a fault, because the leader may not observe them itself.
    pub(super) fn report(&mut self, live: &Live, now: Moment) {
        if now >= self.next_search {
            self.next_search = now + SEARCH_INTERVAL;
            let faults = live.extensions.board::<Faults>();
            faults.set_namesakes(describe(&live.snapshot(), now));
        }
    }
}

fn describe(snapshot: &Snapshot<'_>, now: Moment) -> Option<String> {
    let fleet = &snapshot.fleet;
    let sessions = &snapshot.live.observed.sessions;
    if fleet.shared_names().is_empty() {
        return None;
    }
    let undecided = fleet.services().filter(|&(number, service)| {
        let Some((claim, _)) = fleet.beat_sources(service).namesake else {
            return false;
        };
        let lacks_address = fleet.host_of(service).is_some_and(|host| host.address.is_none());
        let is_unheard = claim != Claim::Sole
            && sessions.state(number) == State::Unknown
            && (lacks_address || !sessions.is_heard(number));
        (is_unheard || sessions.is_ambiguous(number, now))
            && window_of_host(&snapshot.maintenance, service.target).is_none()
    });
    let hosts = undecided.filter_map(|(_, service)| Some(fleet.id_of(fleet.host_of(service)?)));
    let hosts: BTreeSet<_> = hosts.collect();
    let first = hosts.first()?;
    let more = match hosts.len() - 1 {
        0 => String::new(),
        more => format!(" (and {more} more)"),
    };
    Some(format!(
        "{}/{}{more} shares its name with another target, and the source address does not show \
         which heartbeats are its own; give each host its own name, or list a single host only \
         at the address it sends from. Until then its page may stay open",
        first.group, first.target
    ))
}
