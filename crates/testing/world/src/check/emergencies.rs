//! Rules 3 and 5: half of a failure domain pages at once, and so does the last host of a group.
//! Both also hold for each service, among the hosts that have it.

use super::{
    DELIVERY, DETECTION, Promise, Violation,
    truth::{Truth, before},
};
use crate::fleet::{ALL, DATABASES, IN_GROUP, IN_RACK, REMOTE, SERVICES, SWITCHES, Set, describe};

/// What is down beyond its allowance in one second, without a page.
#[derive(Clone, Copy, Default)]
pub struct Unannounced {
    hosts: Set,
    services: [Set; SERVICES.len()],
}

impl Unannounced {
    pub const fn of(&mut self, service: Option<usize>) -> &mut Set {
        match service {
            Some(service) => &mut self.services[service],
            None => &mut self.hosts,
        }
    }
}

pub fn check(truth: &Truth<'_>, unannounced: &[Unannounced]) -> Vec<Violation> {
    let sites = [ALL & !*REMOTE, *REMOTE];
    let behind_parents = IN_RACK.map(|rack| rack & !*SWITCHES);
    let groups_in_sites = sites.map(|site| IN_GROUP.map(|group| group & site)).concat();
    let domains =
        [&IN_GROUP[..], &*IN_RACK, &sites, &behind_parents, &groups_in_sites, &[ALL]].concat();
    domains
        .into_iter()
        .filter_map(|domain| check_domain(truth, unannounced, domain))
        .chain((0..SERVICES.len()).filter_map(|service| check_service(truth, unannounced, service)))
        .collect()
}

fn check_domain(truth: &Truth<'_>, unannounced: &[Unannounced], domain: Set) -> Option<Violation> {
    let is_group = IN_GROUP.contains(&domain);
    let min_hosts = if is_group { 2 } else { 3 };
    // A domain that dies as a whole owes a page for each host, even if a first one leaves few.
    let first = truth.seconds.iter().position(|facts| facts.maybe_down & domain != 0)?;
    let mut is_lost = domain.count_ones() >= min_hosts;
    let mut overdue = 0;
    for (now, facts) in (0..).zip(&truth.seconds).skip(first) {
        let members = domain & !facts.moved & !truth.scenario.settings.elastic();
        is_lost &= members & facts.dead & facts.accountable() == domain;
        let waiting = members & unannounced[now as usize].hosts;
        let is_emergency = || {
            // Any other dead host has paged, is excused, or only adds to those that wait.
            let dead = truth.always(before(now, DETECTION), |facts| {
                facts.dead & facts.watched & !facts.relisted
            });
            let working = domain & facts.listed_anywhere & !dead & !waiting;
            let is_last =
                is_group && working == 0 && (members & facts.listed_everywhere).count_ones() > 1;
            is_lost
                || is_last
                || waiting.count_ones()
                    >= (working & !facts.in_maintenance).count_ones().max(min_hosts)
        };
        overdue = if waiting != 0 && is_emergency() { overdue + 1 } else { 0 };
        if overdue > DELIVERY {
            let text = format!("half of a domain is down, and has no page: {}", describe(waiting));
            return Some(Promise::EmergencyPages.broken(now, text));
        }
    }
    None
}

fn check_service(
    truth: &Truth<'_>,
    unannounced: &[Unannounced],
    service: usize,
) -> Option<Violation> {
    let mut overdue = 0;
    for (now, facts) in (0..).zip(&truth.seconds) {
        let waiting = unannounced[now as usize].services[service];
        let is_emergency = || {
            let failed = truth.always(before(now, DETECTION), |facts| {
                let stopped = facts.stopped[service] & !facts.maybe_down & !facts.maybe_unwatched;
                (facts.dead | stopped) & facts.known & facts.watched & !facts.relisted
            });
            let working = *DATABASES & facts.listed_anywhere & !failed & !waiting;
            let is_last = working == 0 && (*DATABASES & facts.listed_everywhere).count_ones() > 1;
            is_last || waiting.count_ones() >= (working & !facts.in_maintenance).count_ones().max(2)
        };
        overdue = if waiting != 0 && is_emergency() { overdue + 1 } else { 0 };
        if overdue > DELIVERY {
            let service = SERVICES[service];
            let hosts = describe(waiting);
            let text = format!("{service} is down on half of its hosts, and has no page: {hosts}");
            return Some(Promise::EmergencyPages.broken(now, text));
        }
    }
    None
}
