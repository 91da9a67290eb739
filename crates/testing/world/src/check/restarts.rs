//! The restarter gets the hosts that are dead and no others, each outage once, within its limit.

mod mass_failures;
mod silent_groups;

use self::silent_groups::may_be_silent;
use super::{
    DELIVERY, DETECTION, MINUTE, Promise, Violation,
    settling::unsettled,
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{HOSTS, IN_GROUP, Set, members, with_label},
    messages::Message,
    scenario::Seconds,
};

/// A host that was unlisted for longer is a new one when it returns.
const REST: Seconds = 5 * MINUTE;

/// The default of `at_most`.
const AT_MOST_PERCENT: u32 = 30;

/// `silenced` has by second the hosts that need no restart.
pub fn check(truth: &Truth<'_>, messages: &[Message], silenced: &[Set]) -> Vec<Violation> {
    let mut found = silent_groups::check(truth, messages);
    let in_mass_failure = mass_failures::by_second(truth);
    let spared: Vec<_> =
        silenced.iter().zip(in_mass_failure).map(|(one, other)| one | other).collect();
    for &group in &*IN_GROUP {
        let orders = messages.iter().filter(|message| message.body.incident.is_none());
        let orders = orders.map(|message| (with_label("target", &message.body.target), message));
        let orders: Vec<_> = orders.filter(|(host, _)| host & group != 0).collect();
        found.extend(check_limit(truth, group, &orders, silenced));
        found.extend(check_coverage(truth, group, &orders, &spared));
    }
    let mut restarts: Vec<(Set, Seconds)> = Vec::new();
    for order in messages.iter().filter(|message| message.body.incident.is_none()) {
        let name = &order.body.target;
        let now = order.received;
        let host = with_label("target", name);
        let mut report = |promise: Promise, text: &str| {
            found.push(promise.broken(now, format!("{name} {text}")));
        };
        let last = restarts.iter().rev().find(|restart| restart.0 == host).map(|restart| restart.1);
        let is_same_outage = last.is_some_and(|last| {
            truth.always(last.saturating_sub(DETECTION / 2)..=now, |facts| facts.down) & host != 0
        });
        if order.is_recovery() && is_same_outage {
            report(Promise::TrueRecovery, "is called up, but has not answered since its restart");
        }
        if !order.is_start() {
            continue;
        }
        if truth.ever(before(now, DETECTION), |facts| facts.maybe_dead) & host == 0 {
            report(Promise::NoFalseRestart, "is restarted, but was reachable");
        }
        if unsettled(truth, now) & host != 0 {
            report(Promise::NoFalseRestart, "is restarted on unsettled evidence");
        }
        if truth.at(now).in_maintenance & host != 0 {
            report(Promise::NoRestartInMaintenance, "is restarted during its maintenance");
        }
        if is_same_outage && last.is_some_and(|last| !may_repeat(truth, host, last, now)) {
            report(Promise::OneRestart, "is restarted again in the same outage");
        }
        restarts.push((host, now));
    }
    found
}

fn may_repeat(truth: &Truth<'_>, host: Set, last: Seconds, now: Seconds) -> bool {
    let unlisted = truth.during(last..=now).filter(|facts| facts.listed_everywhere & host == 0);
    let is_forgotten = |facts: &Facts| facts.has_amnesia || facts.unrecognised & host != 0;
    // A host that was once taken for another has two records, and may return to the older one.
    let has_two_records = truth.ever(0..=last, |facts| facts.unrecognised) & host != 0;
    // An attempt in flight is repeated after a kill, and by a new leader.
    !truth.is_calm(last..=last + 1)
        || truth.during(last..=now).any(is_forgotten)
        || has_two_records && truth.ever(last..=now, |facts| facts.relisted) & host != 0
        || unlisted.count() as Seconds + DETECTION >= REST
}

/// Returns on how many of these hosts a rule may act: at least one, but never the last.
pub fn limit(group: Set) -> u32 {
    let size = group.count_ones();
    (size * AT_MOST_PERCENT / 100).max(1).min(size.saturating_sub(1))
}

/// No start takes a group beyond `at_most`. Each of the `orders` comes with its host.
fn check_limit(
    truth: &Truth<'_>,
    group: Set,
    orders: &[(Set, &Message)],
    silenced: &[Set],
) -> Option<Violation> {
    let mut held: Vec<(Set, &Message)> = Vec::new();
    // Commands run side by side, so a start can overtake the end that has made room for it.
    for second in orders.chunk_by(|one, other| one.1.received == other.1.received) {
        for &(host, order) in second {
            held.retain(|entry| entry.0 != host);
            held.extend(order.is_start().then_some((host, order)));
        }
        let Some(&(host, order)) = second.iter().rfind(|(_, order)| order.is_start()) else {
            continue;
        };
        let now = order.received;
        let moved = truth.ever(before(now, DETECTION), |facts| facts.moved);
        let in_window = truth.ever(before(now, DETECTION), |facts| facts.in_any_window);
        let recent = before(now, DETECTION).filter_map(|second| silenced.get(second as usize));
        let excused = recent.fold(in_window, |all, hosts| all | hosts);
        let counted = held.iter().filter(|(host, start)| {
            // The others may not have heard of a restart by a monitor without a majority.
            let is_shared = start.monitor == order.monitor
                || truth.at(start.received).has_sound_majority
                || (start.received..=now).any(|time| truth.is_calm(before(time, DELIVERY)));
            is_shared
                && host & (moved | excused) == 0
                && !truth.during(start.received..=now).any(|facts| facts.has_amnesia)
        });
        if host & moved == 0 && counted.count() as u32 > limit(group) {
            let text = format!("more than {} hosts of a group are restarted", limit(group));
            return Some(Promise::RestartLimit.broken(now, text));
        }
    }
    None
}

/// A dead host is restarted while `at_most` leaves a place for it, and its group answers.
fn check_coverage(
    truth: &Truth<'_>,
    group: Set,
    orders: &[(Set, &Message)],
    spared: &[Set],
) -> Option<Violation> {
    let mut orders = orders.iter().peekable();
    let mut held = 0;
    let mut owed = Vec::new();
    for (now, facts) in (0..).zip(&truth.seconds) {
        while let Some((host, order)) = orders.next_if(|(_, order)| order.received <= now) {
            held = if order.is_start() { held | host } else { held & !host };
        }
        let listed = group & facts.listed_everywhere & !facts.moved;
        let dead =
            facts.dead & facts.watched & !facts.excused & !facts.relisted & !facts.maybe_hidden();
        // A host that is up, and is held only because it flaps, gives way to a dead one.
        let taken = held
            & truth.ever(before(now, DETECTION), |facts| {
                facts.maybe_unwell() | !facts.listed_everywhere
            });
        let exempt = facts.in_any_window & truth.ever(before(now, DETECTION), Facts::maybe_unwell);
        let has_place = taken.count_ones() < limit(listed & !exempt);
        let may_act = has_place && !may_be_silent(truth, group, now);
        owed.push(if may_act { listed & dead & !held & !spared[now as usize] } else { 0 });
        // A rule waits for fresh pings after any gap, and after the recovery of another host.
        let recent = owed.iter().rev().take((2 * DETECTION + DELIVERY + 1) as usize);
        if let Some(host) = members(recent.fold(group, |all, hosts| all & hosts)).next() {
            let text = format!("{} is dead, and is not restarted", HOSTS[host].name);
            return Some(Promise::DeathRestarts.broken(now, text));
        }
    }
    None
}
