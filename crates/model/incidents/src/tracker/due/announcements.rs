//! An announcement excuses a host, and not its group.
//!
//! Once no host of a group works, or none with one of its services, the announced restarts there
//! lapse after their session timeout. The ordinary rules then page for the last hosts.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use probe_common::index::TargetIndex;

use super::{
    census::{DomainIndex, tally::HostTally},
    facts::Facts,
    headcount::{self, Headcount},
    standing::Standing,
};
use crate::tracker::values::{Clock, ServiceClock};

/// The restart of a service, or else that of its whole host.
pub type Restart = (TargetIndex, Option<Arc<str>>);

/// The restarts that take one service, or whole hosts, away from one group.
#[derive(Default)]
struct Loss {
    restarts: Vec<Restart>,
    tally: HostTally,
    /// How many of these hosts the tally counts as up.
    counted_as_up: u32,
    /// When the last session timeout has passed.
    due: Clock,
}

impl Loss {
    fn add(&mut self, restart: Restart, tally: HostTally, standing: Standing, due: Clock) {
        self.restarts.push(restart);
        self.tally = tally;
        self.counted_as_up += u32::from(standing == Standing::Up);
        self.due = self.due.max(due);
    }

    fn is_total(&self) -> bool {
        self.tally.listed() > 1
            && self.tally.count(&[Standing::Up, Standing::Gathering]) == self.counted_as_up
    }
}

/// Returns the restarts that have lapsed, and when the next ones will.
pub fn lapsed(facts: &Facts<'_>) -> (Vec<Restart>, Option<Clock>) {
    let mut losses = losses(facts);
    losses.retain(|_, loss| loss.is_total());
    let groups = losses.keys().map(|&(group, _)| group);
    let others = headcount::take(facts.known, facts.census, facts.step, facts.clock, groups);
    let may_work = |hosts: &Headcount| hosts.is_unsure || hosts.has_unwatched;
    losses.retain(|(group, _), _| !others.get(group).is_some_and(may_work));
    let (due, later): (Vec<_>, Vec<_>) =
        losses.into_values().partition(|loss| loss.due <= facts.now);
    let next = later.iter().map(|loss| loss.due).min();
    (due.into_iter().flat_map(|loss| loss.restarts).collect(), next)
}

fn losses<'a>(facts: &Facts<'a>) -> BTreeMap<(DomainIndex, Option<&'a str>), Loss> {
    let Facts { census, fleet, clocks, .. } = *facts;
    let mut losses = BTreeMap::<_, Loss>::new();
    let Some(services) = census.services() else {
        return losses;
    };
    for &host in &clocks.restarting {
        let Some((state, group)) = clocks.get(host).zip(census.group_of(host)) else {
            continue;
        };
        let timeouts = fleet.services_of(host).map(|(_, service)| service.policy.limits(0).timeout);
        let timeout = Duration::from_nanos(timeouts.max().unwrap_or(0));
        let of_host = state.restarting_since();
        if let Some(since) = of_host
            && census.standing(host) == Standing::Pending
        {
            let loss = losses.entry((group, None)).or_default();
            loss.add((host, None), census.tally(group, None), Standing::Pending, since + timeout);
        }
        for (entry, counted) in services.of_host(fleet, host) {
            let name = &counted.service;
            let of_service = state.services.get(name).and_then(ServiceClock::restarting_since);
            let (since, restart) = match (of_host, of_service, entry.standing) {
                (Some(since), _, Standing::Pending) => (since, None),
                (None, Some(since), Standing::Up) => (since, Some(name.clone())),
                _ => continue,
            };
            let loss = losses.entry((group, Some(&**name))).or_default();
            loss.add((host, restart), counted.tally, entry.standing, since + timeout);
        }
    }
    losses
}
