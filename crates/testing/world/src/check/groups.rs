//! Rule 5: a group pages when too few of its hosts work.

use std::collections::BTreeMap;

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
    let needless = alerts.iter().filter_map(|alert| check_min_up_page(truth, alert));
    let lost = (0..GROUPS.len()).filter_map(|group| check_last_hosts(truth, alerts, group));
    missed.chain(lost).chain(needless).chain(check_sharing(truth, alerts)).collect()
}

fn check_shortage(truth: &Truth<'_>, alerts: &[Alert<'_>], group: usize) -> Option<Violation> {
    let hosts = IN_GROUP[group];
    let settings = truth.scenario.settings;
    let min_up = settings.min_up_of(group);
    let needed = min_up.unwrap_or(1);
    // For how long too few hosts have worked, and too few even with those that have an allowance.
    let mut short = 0;
    let mut hopeless = 0;
    let mut overdue = 0;
    let mut has_worked = false;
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
        hopeless = if has_lists && is_short(dead) { hopeless + 1 } else { 0 };
        let after = min_up.map_or(GROUP_WAIT, |_| settings.incident_after.unwrap_or(0));
        let is_due = hopeless > after + DETECTION || short > after.max(GROUP_WAIT) + DETECTION;
        let covers = |alert: &Alert<'_>| {
            alert.is_page()
                && alert.is_open(now)
                && alert.hosts & hosts != 0
                && (min_up.is_none()
                    || alert.is_about_a_group()
                    || alert.notice.kind != "loss" && spare_hosts(truth, alert) & hosts == 0)
        };
        overdue = if is_due && !alerts.iter().any(covers) { overdue + 1 } else { 0 };
        if overdue > DELIVERY {
            let name = GROUPS[group];
            let time = clock_time(short);
            let text =
                format!("group {name} has lacked working hosts for {time}, and has no open page");
            return Some(Promise::OutagePages.broken(now, text));
        }
    }
    None
}

/// The death of the last hosts of an elastic group pages at once, even if it has paged for having
/// too few.
fn check_last_hosts(truth: &Truth<'_>, alerts: &[Alert<'_>], group: usize) -> Option<Violation> {
    truth.scenario.settings.min_up_of(group).filter(|&min| min > 0)?;
    let hosts = IN_GROUP[group];
    let mut overdue = 0;
    let renamed = truth.scenario.hosts_with(Fault::RenameGroup);
    for (now, facts) in (0..).zip(&truth.seconds) {
        let dead = facts.dead & facts.accountable() & !(facts.relisted | facts.moved | renamed);
        let covers = |alert: &Alert<'_>| {
            alert.is_page()
                && alert.is_open(now)
                && alert.hosts & hosts != 0
                && !alert.leaves_some_working()
        };
        let is_owed = facts.has_sound_majority && dead & hosts == hosts;
        overdue = if is_owed && !alerts.iter().any(covers) { overdue + 1 } else { 0 };
        if overdue > DETECTION + DELIVERY {
            let text = format!("all of group {} is dead, and no page says so", GROUPS[group]);
            return Some(Promise::EmergencyPages.broken(now, text));
        }
    }
    None
}

/// Returns how many hosts of a group certainly worked when an alert was written.
fn working(truth: &Truth<'_>, alert: &Alert<'_>, group: usize) -> u32 {
    let missing = |facts: &Facts| facts.maybe_failing() | !facts.listed_everywhere | facts.moved;
    (IN_GROUP[group] & !truth.believed(alert.written, DETECTION, missing)).count_ones()
}

/// Returns the hosts that cannot justify an alert, because `min_up` excuses them.
pub fn spare_hosts(truth: &Truth<'_>, alert: &Alert<'_>) -> Set {
    let is_spare = |&group: &usize| match truth.scenario.settings.min_up_of(group) {
        None => false,
        Some(0) => true,
        Some(_) if alert.notice.kind == "loss" => false,
        Some(min) if matches!(&*alert.notice.rule, "min_up" | "still_down") => {
            working(truth, alert, group) >= min
        }
        Some(_) => working(truth, alert, group) > 0,
    };
    (0..GROUPS.len()).filter(is_spare).map(|group| IN_GROUP[group]).sum()
}

/// A page for groups names none that has its `min_up`.
fn check_min_up_page(truth: &Truth<'_>, alert: &Alert<'_>) -> Option<Violation> {
    (alert.notice.rule == "min_up" && spare_hosts(truth, alert) & alert.scope != 0).then(|| {
        alert.breaks(Promise::NoFalsePage, alert.written, "names a group that has enough hosts")
    })
}

/// More than three groups of one owner that are due together, and in the same way, share a page.
fn check_sharing(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Option<Violation> {
    let mut seen = BTreeMap::<_, u32>::new();
    let mut pages =
        alerts.iter().filter(|alert| alert.is_about_a_group() && alert.notice.total == 0);
    let fourth = pages.find(|alert| {
        let notice = alert.notice;
        let owner = notice.labels.get("team").filter(|_| truth.scenario.settings.owners);
        let way = (alert.leaves_some_working(), notice.summary.contains("left healthy"));
        let count = seen.entry((alert.written, owner, way)).or_default();
        *count += 1;
        truth.is_calm(DETECTION..=alert.written) && *count > 3
    })?;
    Some(fourth.breaks(Promise::FewPages, fourth.written, "should share the page of another group"))
}
