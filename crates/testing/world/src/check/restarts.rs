//! The restarter gets the hosts that are dead and no others, each outage once, within its limit.

use super::{
    DELIVERY, DETECTION, MINUTE, Promise, Violation,
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{ALL, HOSTS, IN_GROUP, SWITCHES, Set, members, widen, with_children, with_label},
    messages::Message,
    scenario::{Fault, Seconds},
};

/// A host that was unlisted for longer is a new one when it returns.
const REST: Seconds = 5 * MINUTE;

/// The default of `at_most`.
const AT_MOST_PERCENT: u32 = 30;

pub fn check(truth: &Truth<'_>, messages: &[Message]) -> Vec<Violation> {
    let mut found = Vec::from_iter(check_coverage(truth, messages));
    let mut restarts: Vec<(Set, Seconds)> = Vec::new();
    for order in messages.iter().filter(|own| own.body.incident.is_none()) {
        let (name, now) = (&order.body.target, order.received);
        let host = with_label("target", name);
        let mut report = |promise: Promise, text: &str| {
            found.push(promise.broken(now, format!("{name} {text}")));
        };
        let last = restarts
            .iter()
            .rev()
            .find(|own| own.0 == host)
            .map(|own| own.1);
        let is_same_outage = last.is_some_and(|last| {
            truth.always(last.saturating_sub(DETECTION / 2)..=now, |own| own.down) & host != 0
        });
        if order.is_recovery() && is_same_outage {
            report(
                Promise::TrueRecovery,
                "is called up, but has not answered since its restart",
            );
        }
        if !order.is_start() {
            continue;
        }
        if truth.ever(before(now, DETECTION), |own| own.maybe_dead) & host == 0 {
            report(Promise::NoFalseRestart, "is restarted, but was reachable");
        }
        if is_same_outage && last.is_some_and(|last| !may_repeat(truth, host, last, now)) {
            report(Promise::OneRestart, "is restarted again in the same outage");
        }
        restarts.push((host, now));
    }
    found
}

fn may_repeat(truth: &Truth<'_>, host: Set, last: Seconds, now: Seconds) -> bool {
    let unlisted = truth
        .during(last..=now)
        .filter(|own| own.listed_everywhere & host == 0);
    let is_forgotten = |own: &Facts| own.has_amnesia || own.unrecognised & host != 0;
    // An attempt in flight is repeated after a kill, and by a new leader.
    !truth.is_calm(last..=last + 1)
        || truth.during(last..=now).any(is_forgotten)
        // A host that was once taken for another has two records, and may return to the older one.
|| truth.ever(0..=last, |own| own.unrecognised) & truth.ever(last..=now, |own| own.relisted) & host != 0
|| unlisted.count() as Seconds + DETECTION >= REST
}

/// Compares in each second the hosts that the action holds with those that are dead.
fn check_coverage(truth: &Truth<'_>, messages: &[Message]) -> Option<Violation> {
    let mut orders = messages
        .iter()
        .filter(|own| own.body.incident.is_none())
        .peekable();
    let regrouped = [
        Fault::MoveToGroup,
        Fault::RenameGroup,
        Fault::Rename,
        Fault::Unlist,
    ];
    let regrouped = regrouped
        .iter()
        .fold(0, |all, &own| all | truth.scenario.hosts_with(own));
    let steady = ALL & !widen(regrouped, &*IN_GROUP);
    let (mut held, mut ever_down) = (0, 0);
    // By monitor, the hosts that it restarted while the others may not have heard of it.
    let (mut unshared, mut sender) = ([0; 5], 0);
    for (now, facts) in (0..)
        .zip(&truth.seconds)
        .take_while(|(_, own)| !own.has_amnesia)
    {
        while let Some(order) = orders.next_if(|own| own.received <= now) {
            let host = with_label("target", &order.body.target);
            unshared = unshared.map(|own: Set| own & !host);
            if order.is_start() {
                if truth.is_calm(before(now, DELIVERY)) {
                    unshared = [0; 5];
                }
                sender = order.monitor;
                unshared[sender] |= if facts.has_sound_majority { 0 } else { host };
            }
            held = if order.is_start() {
                held | host
            } else {
                held & !host
            };
        }
        ever_down |= facts.maybe_down;
        // A rule waits for fresh pings after any gap, and a host behind a dead switch is not dead.
        let owed = truth.always(before(now, 2 * DETECTION + DELIVERY), |own| {
            let hidden = with_children(own.maybe_down & *SWITCHES) & !*SWITCHES;
            own.dead & own.watched & own.listed_everywhere & !own.excused & !own.relisted & !hidden
        });
        let unknown = unshared.iter().fold(0, |all, own| all | own) & !unshared[sender];
        for group in IN_GROUP.iter().filter(|&group| group & steady != 0) {
            let limit = (group.count_ones() * AT_MOST_PERCENT / 100).max(1);
            if (held & !unknown & group).count_ones() > limit {
                let text = format!("more than {limit} hosts of a group are restarted");
                return Some(Promise::RestartLimit.broken(now, text));
            }
            if let Some(host) = members(owed & group & !held).next()
                && (ever_down & group).count_ones() <= limit
            {
                let text = format!("{} is dead, and is not restarted", HOSTS[host].name);
                return Some(Promise::DeathRestarts.broken(now, text));
            }
        }
    }
    None
}
