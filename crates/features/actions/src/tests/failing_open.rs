//! Faults and windows that affect a whole group, and so must not drain an arbitrary part of it.

use State::{Critical, Dead, Overloaded, Up, Zombie};

use super::{pool::*, *};

fn with(at_most: u8, states: &[ReportedState]) -> Pool {
    let mut rule = balancer();
    rule.limits.at_most = at_most;
    rule.states = states.to_vec();
    Pool::new(rule)
}

fn half() -> Pool {
    with(50, &[Dead.into(), Zombie.into(), ReportedState::Maintenance])
}

/// The rule of the guide, which leaves dead hosts to HAProxy.
fn guide() -> Pool {
    with(34, &[Zombie.into(), ReportedState::Maintenance])
}

fn answers(pool: &Pool) -> Vec<String> {
    (0..SIZE).map(|host| pool.answer(host)).collect()
}

#[test]
fn all_hosts_return_when_the_last_one_falls_silent() {
    let faults: [fn(&Pool, u32); 3] = [
        |pool, host| pool.set(host, [Dead, Dead]),
        |pool, host| pool.set(host, [Critical, Critical]),
        |pool, host| pool.cut_off(host),
    ];
    for (first, rest) in [(0, 0), (1, 1), (0, 2)] {
        let mut pool = half();
        (0..3).for_each(|host| faults[first](&pool, host));
        assert_eq!(pool.active(20), ["0", "1", "2"]);
        (3..SIZE).for_each(|host| faults[rest](&pool, host));
        assert_eq!(pool.active(20), NOTHING);
        assert_eq!(answers(&pool), ["up 100%"; 6]);
        let notes = pool.actor.runner.limit_notes().concat();
        assert!(notes.contains("so failed hosts stay in service"), "{notes}");
        pool.set(5, [Up, Up]);
        assert_eq!(pool.active(1), ["0", "1", "2"]);
    }
}

#[test]
fn drained_zombie_returns_when_all_are_dead_even_if_the_rule_ignores_dead_hosts() {
    let mut pool = guide();
    pool.set(0, [Zombie, Dead]);
    assert_eq!(pool.active(1), ["0"]);
    (0..SIZE).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.active(5), NOTHING);
    assert_eq!(answers(&pool), ["up 100%"; 6]);
}

#[test]
fn dead_host_stays_out_while_the_others_are_zombies_or_restart() {
    for others in [[Zombie, Dead], [Critical, Critical]] {
        let mut pool = half();
        pool.set(0, [Dead, Dead]);
        (1..SIZE).for_each(|host| pool.set(host, others));
        assert_eq!(pool.active(20), ["0"]);
        assert_eq!([pool.answer(0), pool.answer(1)], ["down #dead", "up 100%"]);
    }
}

#[test]
fn host_that_is_down_in_a_window_stays_out_when_the_others_die() {
    let mut pool = half();
    pool.set_window(4, true);
    (0..SIZE).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.active(1), ["4"]);
}

#[test]
fn window_for_a_whole_group_drains_only_failed_hosts_and_warns_of_no_limit() {
    for mut pool in [half(), guide()] {
        pool.set_window(0, true);
        assert_eq!(pool.active(1), ["0"]);
        (1..SIZE).for_each(|host| pool.set_window(host, true));
        assert_eq!(pool.active(1), NOTHING);
        assert_eq!(answers(&pool), ["up 100%"; 6]);
        assert_eq!(pool.actor.runner.limit_notes(), NOTHING);
        pool.set(3, [Zombie, Dead]);
        assert_eq!(pool.active(1), ["3"]);
        pool.set(3, [Up, Up]);
        assert_eq!(pool.active(1), NOTHING);
    }
}

#[test]
fn window_for_a_whole_group_returns_an_overloaded_host() {
    let mut pool = with(50, &[Overloaded.into()]);
    pool.set(0, [Overloaded, Up]);
    (1..SIZE).for_each(|host| pool.set_window(host, true));
    assert_eq!(pool.active(1), ["0"]);
    pool.set_window(0, true);
    assert_eq!(pool.active(1), NOTHING);
    assert_eq!(pool.answer(0), "up 50%");
}

#[test]
fn rule_without_a_limit_drains_a_whole_group() {
    let mut pool = with(100, &[Dead.into(), ReportedState::Maintenance]);
    (0..SIZE).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.active(1).len(), 6);
    assert_eq!(answers(&pool), ["down #dead"; 6]);
    (0..SIZE).for_each(|host| pool.set_window(host, true));
    (0..SIZE).for_each(|host| pool.set(host, [Up, Up]));
    assert_eq!(pool.active(1).len(), 6);
}

#[test]
fn flapping_host_returns_for_a_dead_host_that_the_rule_ignores() {
    let mut pool = guide();
    pool.set_flapping(0);
    pool.set(0, [Zombie, Dead]);
    pool.starts(1);
    pool.set(0, [Up, Up]);
    assert_eq!(pool.active(1), ["0"]);
    pool.set(1, [Dead, Dead]);
    assert_eq!(pool.active(1), NOTHING);
}

#[test]
fn window_drains_a_working_host_only_while_the_dead_hosts_leave_a_slot() {
    let mut pool = guide();
    pool.set(0, [Dead, Dead]);
    pool.set_window(2, true);
    assert_eq!(pool.active(1), ["2"]);
    pool.set(1, [Dead, Dead]);
    assert_eq!(pool.active(1), NOTHING);
    assert_eq!(pool.answer(2), "up 100%");
    let notes = pool.actor.runner.limit_notes().concat();
    assert!(notes.contains("at_most of 34% is reached"), "{notes}");

    pool.set(3, [Zombie, Dead]);
    assert_eq!(pool.active(1), ["3"], "a zombie still gets a slot");
    pool.set(3, [Up, Up]);
    pool.set_window(1, true);
    assert_eq!(pool.active(1), ["1", "2"], "a host that is down in a window takes none");
}

#[test]
fn planned_reboots_block_no_window() {
    let mut pool = guide();
    pool.set(0, [Critical, Critical]);
    pool.set(1, [Critical, Critical]);
    pool.starts(20);
    pool.set_window(2, true);
    assert_eq!(pool.active(1), ["2"]);
}

#[test]
fn last_host_that_may_serve_returns_although_it_misses_pings() {
    let mut pool = guide();
    pool.set_window(0, true);
    assert_eq!(pool.active(1), ["0"]);
    pool.miss_pings(0);
    (1..SIZE).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.active(1), NOTHING);
    assert_eq!(pool.answer(0), "up 100%");
}

#[test]
fn haproxy_gets_a_critical_host_back_for_a_zombie_but_not_a_dead_one() {
    for (state, drained, expected) in
        [(Critical, &["1"][..], "up 100%"), (Dead, &["0", "1"], "down #dead")]
    {
        let mut pool = with(30, &[state.into(), Zombie.into()]);
        pool.miss_pings(0);
        if state == Dead {
            pool.set(0, [Dead, Dead]);
        }
        assert_eq!(pool.active(1), ["0"]);
        pool.set(1, [Zombie, Dead]);
        assert_eq!(pool.active(1), drained);
        assert_eq!(pool.answer(0), expected);
    }
}
