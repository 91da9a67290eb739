//! Rules 3 and 5: half of a failure domain pages at once, and so does the last host of a group.

use super::{
    DELIVERY, DETECTION, Promise, Violation,
    truth::{Truth, before},
};
use crate::fleet::{ALL, IN_GROUP, IN_RACK, REMOTE, SWITCHES, Set, describe};

/// `unannounced` has for each second the hosts that are down beyond their allowance, without a page.
pub fn check(truth: &Truth<'_>, unannounced: &[Set]) -> Vec<Violation> {
    let sites = [ALL & !*REMOTE, *REMOTE];
    let behind_parents = IN_RACK.map(|rack| rack & !*SWITCHES);
    let groups_in_sites = sites
        .map(|site| IN_GROUP.map(|group| group & site))
        .concat();
    let domains = [
        &IN_GROUP[..],
        &*IN_RACK,
        &sites,
        &behind_parents,
        &groups_in_sites,
        &[ALL],
    ]
    .concat();
    domains
        .into_iter()
        .filter_map(|domain| check_domain(truth, unannounced, domain))
        .collect()
}

fn check_domain(truth: &Truth<'_>, unannounced: &[Set], domain: Set) -> Option<Violation> {
    let is_group = IN_GROUP.contains(&domain);
    let min_hosts = if is_group { 2 } else { 3 };
    // A domain that dies as a whole owes a page for each host, even if a first one leaves few.
    let first = truth
        .seconds
        .iter()
        .position(|facts| facts.maybe_down & domain != 0)?;
    let (mut is_lost, mut overdue) = (domain.count_ones() >= min_hosts, 0);
    for (now, facts) in (0..).zip(&truth.seconds).skip(first) {
        let members = domain & !facts.moved & !truth.scenario.settings.elastic();
        is_lost &= members & facts.dead & facts.accountable() == domain;
        let waiting = members & unannounced[now as usize];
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
                    >= (working & !facts.in_maintenance)
                        .count_ones()
                        .max(min_hosts)
        };
        overdue = if waiting != 0 && is_emergency() {
            overdue + 1
        } else {
            0
        };
        if overdue > DELIVERY {
            let text = format!(
                "half of a domain is down, and has no page: {}",
                describe(waiting)
            );
            return Some(Promise::EmergencyPages.broken(now, text));
        }
    }
    None
}
