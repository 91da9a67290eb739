//! The promises to load balancers, for every small group.

use State::{Critical, Dead, Overloaded, Pending, Unknown, Up, Zombie};

use super::{pool::*, *};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Condition {
    Is(State),
    /// It was a zombie, and is up again.
    Flapping,
    CutOff,
    Restarting,
}

use Condition::{CutOff, Flapping, Is, Restarting};

/// A condition, and whether the host is in a window.
type Host = (Condition, bool);

fn all_hosts() -> Vec<Host> {
    let states = [Up, Overloaded, Critical, Dead, Zombie, Unknown, Pending].map(Is);
    let conditions = states.into_iter().chain([Flapping, CutOff, Restarting]);
    let hosts = conditions.flat_map(|condition| [(condition, false), (condition, true)]);
    hosts.collect()
}

/// Returns one host for each rank.
fn distinct_hosts() -> Vec<Host> {
    let conditions = [Is(Up), Is(Critical), Is(Dead), Is(Zombie), Flapping, CutOff, Restarting];
    let hosts = conditions.map(|condition| (condition, false)).into_iter();
    hosts.chain([(Is(Up), true), (Is(Dead), true)]).collect()
}

/// Returns each choice of `size` hosts once, whatever their order.
fn groups(size: usize, hosts: &[Host]) -> Vec<Vec<Host>> {
    if size == 0 {
        return vec![Vec::new()];
    }
    let beginning_with = |first: usize| {
        let rests = groups(size - 1, &hosts[first..]).into_iter();
        rests.map(move |rest| [vec![hosts[first]], rest].concat())
    };
    (0..hosts.len()).flat_map(beginning_with).collect()
}

/// Returns for each host whether it is drained. With `windows_first`, the windows precede the
/// failures.
fn play(group: &[Host], at_most: u8, windows_first: bool) -> Vec<bool> {
    let mut rule = balancer_with_windows();
    rule.limits.at_most = at_most;
    let mut pool = Pool::sized(group.len() as u32, rule);
    let hosts = || (0..).zip(group.iter().copied());
    let pass_time = |pool: &mut Pool| {
        for _ in 0..2 {
            pool.now = pool.now + 20_000 * MS;
            pool.actor.poll(pool.now);
        }
    };
    for state in [[Zombie, Dead], [Up, Up]] {
        for (host, _) in hosts().filter(|(_, host)| host.0 == Flapping) {
            pool.set_flapping(host);
            pool.set(host, state);
        }
        pass_time(&mut pool);
    }
    for opens_windows in [windows_first, !windows_first] {
        for (host, (condition, in_window)) in hosts() {
            match condition {
                _ if opens_windows && in_window => pool.set_window(host, true),
                _ if opens_windows => {}
                Is(state @ (Dead | Zombie)) => pool.set(host, [state, Dead]),
                Is(Critical) => pool.miss_pings(host),
                Is(Overloaded) => pool.set(host, [Overloaded, Up]),
                Is(state) => pool.set(host, [state; 2]),
                Flapping => {}
                CutOff => pool.cut_off(host),
                Restarting => pool.set(host, [Critical; 2]),
            }
        }
        pass_time(&mut pool);
    }
    let drained = pool.active(0);
    let hosts = hosts().map(|(host, _)| drained.contains(&host.to_string()));
    hosts.collect()
}

/// Returns the first promise that is broken.
fn broken_promise(group: &[Host], at_most: u8, drained: &[bool]) -> Option<&'static str> {
    let any = |is_out: bool, holds: &dyn Fn(Host) -> bool| {
        let mut hosts = group.iter().zip(drained);
        hosts.any(|(&host, &is_drained)| is_drained == is_out && holds(host))
    };
    let exists = |holds: &dyn Fn(Host) -> bool| group.iter().copied().any(holds);
    // All hosts were up at first, and keep that rank without a verdict.
    let is_up = |host: Host| matches!(host.0, Is(Up | Overloaded | Pending) | Flapping);
    let may_be_up = |host: Host| is_up(host) || matches!(host.0, Is(Critical | Unknown));
    let has_failed = |host: Host| matches!(host.0, Is(Dead | Zombie));
    let is_exempt = |host: Host| host.1 && (has_failed(host) || host.0 == Restarting);
    let is_dead = |host: Host| matches!(host.0, Is(Dead) | CutOff);
    let takes_place =
        |&(&host, &is_out): &(&Host, &bool)| is_out && !is_exempt(host) && !is_dead(host);
    let is_half_up = 2 * group.iter().filter(|&&host| is_up(host)).count() >= group.len();
    let places = ActionLimits { at_most, per_minute: 60 }.limit(group.len());
    let promises = if at_most == 100 {
        let matches = |host: Host| host.1 || has_failed(host) || host.0 == Restarting;
        vec![(any(false, &matches), "every matching host is out")]
    } else {
        vec![
            (!drained.contains(&false), "one host stays in service"),
            (group.iter().zip(drained).filter(takes_place).count() > places, "at_most holds"),
            (
                is_half_up && any(false, &|host| host.0 == Is(Dead)),
                "a dead host is out while half are up",
            ),
            (exists(&is_up) && !any(false, &is_up), "a host that is up stays in service"),
            (
                !exists(&may_be_up) && any(true, &|host| !is_exempt(host) && host.0 != Is(Dead)),
                "only dead hosts are drained while no host is up",
            ),
            (
                !exists(&|host| !is_dead(host)) && any(true, &|host| !host.1),
                "no host is drained if all are dead",
            ),
            (
                !exists(&|host| !host.1) && any(true, &may_be_up),
                "no working host is drained while all are in a window",
            ),
            (
                any(true, &is_up) && any(false, &has_failed),
                "no failed host serves in place of a working one",
            ),
            (
                exists(&|host| !is_exempt(host)) && any(false, &is_exempt),
                "a host that is down in a window is out",
            ),
        ]
    };
    let is_innocent = |host: Host| !host.1 && may_be_up(host) && host.0 != Flapping;
    let innocent = (any(true, &is_innocent), "only matching hosts are out");
    let mut promises = promises.into_iter().chain([innocent]);
    promises.find_map(|(is_broken, promise)| is_broken.then_some(promise))
}

fn check(size: usize, hosts: &[Host]) {
    for group in groups(size, hosts) {
        let has_window = group.iter().any(|host| host.1);
        for at_most in [30, 50, 100] {
            for windows_first in [true, false].into_iter().take(1 + usize::from(has_window)) {
                let drained = play(&group, at_most, windows_first);
                assert_eq!(
                    broken_promise(&group, at_most, &drained),
                    None,
                    "{group:?} at {at_most}%, windows first: {windows_first}, drained: {drained:?}"
                );
            }
        }
    }
}

#[test]
fn promises_hold_in_groups_of_two_and_three() {
    check(2, &all_hosts());
    check(3, &all_hosts());
}

#[test]
fn promises_hold_in_groups_of_four_and_five() {
    check(4, &distinct_hosts());
    check(5, &distinct_hosts());
}
