//! The silence of a whole group is no evidence against one of its hosts.

use std::ops::RangeInclusive;

use crate::{
    check::{
        DETECTION, MINUTE, Promise, Violation,
        truth::{Facts, Truth, before},
    },
    fleet::{AGENT, IN_GROUP, Set, has, members, widen, with_label},
    messages::Message,
    scenario::Seconds,
};

pub fn check(truth: &Truth<'_>, messages: &[Message]) -> Vec<Violation> {
    let orders = messages.iter().filter(|order| order.body.incident.is_none() && order.is_start());
    let violations = orders.filter_map(|order| {
        let name = &order.body.target;
        let when = excuse(truth, with_label("target", name), order.received)?;
        let text = format!("{name} is restarted {when}");
        Some(Promise::NoFalseRestart.broken(order.received, text))
    });
    violations.collect()
}

/// Returns why a host must not be restarted at `now`.
fn excuse(truth: &Truth<'_>, host: Set, now: Seconds) -> Option<&'static str> {
    let group = widen(host, &*IN_GROUP);
    let recent = || before(now, MINUTE + DETECTION);
    // Stale votes or lists can show a host of the group as up.
    let listed = truth.always(recent(), |facts| facts.listed_everywhere & !facts.moved);
    if !truth.is_calm(recent()) || group & !listed != 0 {
        return None;
    }
    // An earlier death is real, until the monitors have had the time to notice the others.
    let first = before(now, DETECTION).find(|&time| truth.at(time).maybe_dead & host != 0)?;
    let is_down = group & !truth.always(first..=now, |facts| facts.down) == 0;
    if is_down && have_two_died_together(truth, group, first..=now) {
        return Some("while its whole group is silent");
    }
    let was_dead = |time| {
        let dead =
            truth.always(before(time, DETECTION), |facts| facts.dead & !facts.maybe_hidden());
        group & !dead == 0 && have_two_died_together(truth, group, before(time, DETECTION))
    };
    before(now, MINUTE - 1).any(was_dead).then_some("within a minute after its group was silent")
}

/// Returns whether two hosts that are dead throughout a period, outside windows and not behind a
/// dead switch, died within a minute of each other.
fn have_two_died_together(truth: &Truth<'_>, group: Set, period: RangeInclusive<Seconds>) -> bool {
    let is_missing = |facts: &Facts| facts.dead & !facts.maybe_hidden();
    let in_window = truth.ever(period.clone(), |facts| facts.in_any_window);
    let hosts = group & truth.always(period.clone(), is_missing) & !in_window;
    let last_alive =
        |host| (0..*period.start()).rfind(|&time| !has(is_missing(truth.at(time)), host));
    let mut deaths: Vec<_> = members(hosts).map(|host| last_alive(host).unwrap_or(0)).collect();
    deaths.sort_unstable();
    deaths.array_windows().any(|[first, second]| second - first <= MINUTE)
}

/// Returns whether the monitors may have found a group silent, so that they owe it no restart.
pub fn may_be_silent(truth: &Truth<'_>, group: Set, now: Seconds) -> bool {
    let unheard = |facts: &Facts| {
        facts.maybe_down
            | facts.maybe_unwatched
            | facts.stopped[AGENT]
            | facts.misnamed
            | facts.moved
            | !facts.listed_everywhere
    };
    group & !truth.ever(before(now, DETECTION), unheard) == 0
}

#[test]
fn restart_is_excused_only_by_the_silence_of_the_whole_group() {
    let host = with_label("target", "cache-1");
    for (faults, now, is_excused) in [
        ("01:40 blackhole group=cache for=02:00", 111, true),
        ("01:40 blackhole group=cache,site=fra for=02:00", 111, false),
        ("01:40 power-off cache-1 for=09:00\n01:48 blackhole group=cache for=02:00", 111, false),
        ("01:40 power-off cache-1 for=09:00\n01:48 blackhole group=cache for=02:00", 130, true),
        ("01:40 power-off cache-1 for=09:00\n01:40 blackhole group=cache for=02:00", 270, true),
        ("01:40 power-off cache-1 for=09:00\n01:40 blackhole group=cache for=02:00", 290, false),
    ] {
        let scenario = format!("monitors=1\n{faults}").parse().unwrap();
        let excuse = excuse(&Truth::new(&scenario, 300), host, now);
        assert_eq!(excuse.is_some(), is_excused, "{faults} at {now}");
    }
}
