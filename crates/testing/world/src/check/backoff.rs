//! Rule 2: three pages at a deadline within 30 minutes start the backoff of a group, which ends
//! when none of its hosts has died for ten minutes.

use super::{
    DETECTION, MINUTE,
    alerts::Alert,
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{IN_GROUP, Set},
    scenario::{Fault, Seconds},
};

const PAGES: usize = 3;
const PAGES_WITHIN: Seconds = 30 * MINUTE;
const QUIET: Seconds = 10 * MINUTE;

/// Returns for each second the hosts that may be in a backoff.
pub fn hosts(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Vec<Set> {
    let mut waiting = vec![0; truth.seconds.len()];
    let spare = truth.scenario.hosts_with(Fault::MoveToGroup);
    // Pages for unwatched hosts have a backoff of their own.
    for is_unwatched in [false, true] {
        let pages = alerts
            .iter()
            .filter(|alert| alert.is_page() && (alert.notice.kind == "unwatched") == is_unwatched);
        let pages = pages
            .filter(|alert| matches!(&*alert.notice.rule, "deadline" | "shared_cause" | "backoff"));
        let mut pages: Vec<_> = pages.map(|alert| (alert.written, alert.suspects(truth))).collect();
        pages.sort_unstable();
        for group in IN_GROUP.into_iter().chain([spare]) {
            let of_group = pages.iter().filter(|(_, hosts)| hosts & group != 0);
            let of_silent_hosts = of_group.clone().filter(|&&(time, hosts)| {
                let dead = truth
                    .always(before(time, DETECTION), |facts| facts.dead & !facts.maybe_hidden());
                hosts & group & !dead != 0
            });
            let of_silent_hosts: Vec<_> = of_silent_hosts.map(|&(time, _)| time).collect();
            let times: Vec<_> = of_group.map(|&(time, _)| time).collect();
            for run in times.windows(PAGES).filter(|run| run[PAGES - 1] <= run[0] + PAGES_WITHIN) {
                let start = run[PAGES - 1];
                for now in start..end(truth, group, start, &of_silent_hosts) {
                    waiting[now as usize] |=
                        if is_unwatched { group & truth.at(now).maybe_unwatched } else { group };
                }
            }
        }
    }
    waiting
}

/// Returns the latest end of a backoff. A silent host counts as dead from one of the `pages` on.
fn end(truth: &Truth<'_>, group: Set, start: Seconds, pages: &[Seconds]) -> Seconds {
    let mut last_death = start;
    let length = truth.seconds.len() as Seconds;
    let is_over = |&now: &Seconds| {
        if pages.contains(&now) || deaths(truth.at(now - 1), truth.at(now)) & group != 0 {
            last_death = now;
        }
        now > last_death + DETECTION + QUIET
    };
    (start..length).find(is_over).unwrap_or(length)
}

/// Returns the hosts that have failed between two seconds, or whose failure has begun to show.
fn deaths(old: &Facts, new: &Facts) -> Set {
    let symptoms = |facts: &Facts| {
        let shown = facts.watched
            & !facts.excused
            & !facts.restarting
            & !facts.relisted
            & !facts.maybe_hidden();
        [facts.maybe_down, facts.maybe_unwatched, facts.dead, facts.maybe_unwell() & shown]
            .into_iter()
            .chain(facts.stopped)
    };
    symptoms(old).zip(symptoms(new)).fold(0, |all, (old, new)| all | new & !old)
}
