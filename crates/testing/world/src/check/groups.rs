//! Rule 5: a group pages when too few of its hosts work.

use super::{
    DELIVERY, DETECTION, MINUTE, Promise, Violation,
    alerts::Alert,
    truth::{Facts, Truth},
};
use crate::{
    fleet::{GROUPS, IN_GROUP, Set},
    scenario::{Fault, Seconds, clock_time},
};

/// How long a group waits without a working host, or for hosts that are within their allowance.
const GROUP_WAIT: Seconds = 5 * MINUTE;

pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Vec<Violation> {
    let missed = (0..GROUPS.len()).filter_map(|group| check_shortage(truth, alerts, group));
    let needless = alerts
        .iter()
        .filter_map(|alert| check_min_up_page(truth, alert));
    missed.chain(needless).collect()
}

fn check_shortage(truth: &Truth<'_>, alerts: &[Alert<'_>], group: usize) -> Option<Violation> {
    let (hosts, settings) = (IN_GROUP[group], truth.scenario.settings);
    let min_up = settings.min_up.filter(|min| min.group == group);
    let needed = min_up.map_or(1, |min| min.hosts);
    // For how long too few hosts have worked, and too few even with those that have an allowance.
    let (mut short, mut hopeless) = (0, 0);
    let (mut overdue, mut has_worked) = (0, false);
    let renamed = truth.scenario.hosts_with(Fault::RenameGroup);
    for (now, facts) in (0..).zip(&truth.seconds) {
        has_worked = !facts.has_amnesia && (has_worked || hosts & facts.known & !facts.moved != 0);
        let is_short = |failed: Set| {
            let working = hosts & (facts.listed_anywhere & !failed | facts.excused | renamed);
            has_worked && facts.has_sound_majority && working.count_ones() < needed
        };
        short = if is_short(facts.down) { short + 1 } else { 0 };
        let dead = facts.dead & facts.known & facts.watched & !facts.relisted;
        let has_lists = facts.listed_everywhere != 0;
        hopeless = if has_lists && is_short(dead) {
            hopeless + 1
        } else {
            0
        };
        let after = min_up.map_or(GROUP_WAIT, |_| settings.incident_after.unwrap_or(0));
        let is_due = hopeless > after + DETECTION || short > after.max(GROUP_WAIT) + DETECTION;
        let covers = |alert: &Alert<'_>| {
            alert.is_page()
                && alert.is_open(now)
                && alert.hosts & hosts != 0
                && (min_up.is_none() || alert.is_about_a_group())
        };
        overdue = if is_due && !alerts.iter().any(covers) {
            overdue + 1
        } else {
            0
        };
        if overdue > DELIVERY {
            let (name, time) = (GROUPS[group], clock_time(short));
            let text =
                format!("group {name} has lacked working hosts for {time}, and has no open page");
            return Some(Promise::OutagePages.broken(now, text));
        }
    }
    None
}

/// An elastic group pages only below its `min_up`.
fn check_min_up_page(truth: &Truth<'_>, alert: &Alert<'_>) -> Option<Violation> {
    let min_up = truth
        .scenario
        .settings
        .min_up
        .filter(|_| alert.notice.rule == "min_up")?;
    let missing = |own: &Facts| own.maybe_failing() | !own.listed_everywhere | own.moved;
    let working =
        (IN_GROUP[min_up.group] & !truth.believed(alert.written, DETECTION, missing)).count_ones();
    (working >= min_up.hosts).then(|| {
        let text = format!(
            "group {} pages, but {working} hosts work",
            GROUPS[min_up.group]
        );
        Promise::NoFalsePage.broken(alert.written, text)
    })
}
