//! Six hosts with a service each, through restarts, windows and crashes.

use State::{Critical, Dead, Up, Zombie};
use heartprobe_fleet::Probe;

use super::{pool::*, *};

#[test]
fn restarting_host_leaves_after_its_session_and_returns_with_its_service() {
    let mut of_service = balancer();
    of_service.scope.services = vec!["app".into()];
    for (rule, expected) in [(balancer(), &["2"][..]), (of_service, &["2"]), (command(&[]), &[])] {
        for host in [Critical, Up] {
            let mut pool = Pool::new(rule.clone());
            pool.set(2, [host, Critical]);
            assert_eq!(pool.active(14), NOTHING);
            assert_eq!(pool.active(1), expected);
            pool.set(2, [Up, Critical]);
            assert_eq!(pool.active(30), expected);
            pool.set(2, [Up, Up]);
            assert_eq!(pool.active(1), NOTHING);
        }
    }
}

#[test]
fn restarting_host_that_misses_icmp_leaves_at_its_last_ping() {
    let mut pool = Pool::probed_by(Probe::Icmp, balancer());
    pool.set(2, [Critical, Critical]);
    assert_eq!(pool.active(4), NOTHING);
    assert_eq!(pool.active(1), ["2"]);
    pool.set(2, [Up, Critical]);
    assert_eq!(pool.active(1), ["2"], "its service is not back");
}

#[test]
fn restarting_host_gives_its_place_to_a_failed_one() {
    let rule = balancer();
    for (restarting, failed) in [(Critical, Dead), (Up, Zombie)] {
        let mut pool = Pool::new(rule.clone());
        pool.set(0, [restarting, Critical]);
        assert_eq!(pool.active(20), ["0"]);
        pool.set(1, [failed, Dead]);
        assert_eq!(pool.active(1), ["1"]);
        assert_eq!(pool.active(60), ["1"]);
        assert_eq!(pool.answer(0), "up 100%");
    }
}

#[test]
fn restarting_host_gives_its_place_to_a_window_unless_that_empties_the_group() {
    for (size, expected) in [(4, "1"), (2, "0")] {
        let mut pool = Pool::sized(size, balancer_with_windows());
        pool.set(0, [Critical, Critical]);
        assert_eq!(pool.active(20), ["0"]);
        pool.set_window(1, true);
        assert_eq!(pool.active(1), [expected]);
    }
}

#[test]
fn places_go_to_zombies_then_to_dead_hosts_then_to_working_ones() {
    let mut rule = balancer();
    rule.states.push(State::Overloaded.into());
    let mut pool = Pool::new(rule);
    let failures = [[State::Overloaded, Up], [Dead, Dead], [Zombie, Dead]];
    for ((host, states), drained) in (0..).zip(failures).zip([&["0"][..], &["1"], &["1", "2"]]) {
        pool.set(host, states);
        assert_eq!(pool.active(1), drained);
    }
    for host in [2, 1] {
        pool.set(host, [Up, Up]);
        assert_eq!(pool.active(1), [(host - 1).to_string()]);
    }
}

#[test]
fn last_working_host_serves_again_before_its_window_ends() {
    let mut rule = balancer_with_windows();
    rule.limits.at_most = 99;
    let mut pool = Pool::new(rule);
    let dead = ["0", "1", "2", "3", "4"];
    (0..5).for_each(|host| pool.set(host, [Dead, Dead]));
    pool.set_window(5, true);
    assert_eq!(pool.active(1), dead);
    pool.set(5, [Zombie, Dead]);
    assert_eq!(pool.active(1), ["0", "1", "2", "3", "5"]);
    pool.set(5, [Up, Up]);
    assert_eq!(pool.active(1), dead);
    assert_eq!(pool.active(600), dead);
}

#[test]
fn restarted_host_frees_its_place_at_once() {
    let mut pool = Pool::new(balancer());
    pool.set(0, [Critical, Critical]);
    assert_eq!(pool.active(20), ["0"]);
    pool.set(0, [Up, Up]);
    assert_eq!(pool.active(1), NOTHING);
    pool.set(1, [Dead, Dead]);
    assert_eq!(pool.active(1), ["1"]);
}

#[test]
fn overdue_service_neither_drains_its_host_nor_keeps_it_out() {
    // With `Pending`, only other monitors hear the service.
    for opinion in [Critical, State::Pending] {
        let mut pool = Pool::new(balancer_with_windows());
        pool.set(2, [Up, Critical]);
        pool.hear(2, opinion, 0);
        assert_eq!(pool.active(600), NOTHING);
        pool.set(2, [Critical, Critical]);
        assert_eq!(pool.active(3), NOTHING, "two lost pings");
        pool.set(2, [Up, Critical]);
        pool.set_window(2, true);
        assert_eq!(pool.active(1), ["2"]);
        pool.set_window(2, false);
        assert_eq!(pool.active(1), NOTHING);
    }
}

#[test]
fn known_dead_host_uses_none_of_the_limit() {
    for rule in [balancer(), balancer_with_windows(), command(&[])] {
        let mut pool = Pool::new(rule);
        pool.set(0, [Dead, Dead]);
        assert_eq!(pool.active(1), ["0"]);
        // With fewer deaths, the hosts of a load balancer would need no place.
        (1..=SIZE / 2).for_each(|host| pool.set(host, [Dead, Dead]));
        assert_eq!(pool.active(1), ["0"]);
        pool.set_window(0, true);
        assert_eq!(pool.active(1), ["0", "1"]);
    }
}

#[test]
fn leader_and_follower_say_what_the_limit_holds_back() {
    for leads in [true, false] {
        let mut pool = Pool::new(ActionRule { wait: Duration::from_secs(5), ..command(&[]) });
        pool.actor.runner.leads = leads;
        (0..3).for_each(|host| pool.set(host, [Dead, Dead]));
        pool.starts(5);
        let note = "action act is held back for 2 hosts of web: its limit at_most of 30% is reached (1 and 2)";
        assert_eq!(pool.actor.runner.limit_notes(), [note]);
        (0..3).for_each(|host| pool.set(host, [Up, Up]));
        pool.starts(1);
        assert_eq!(pool.actor.runner.limit_notes(), NOTHING);
    }
}

#[test]
fn deploy_by_windows_drains_each_host() {
    let mut pool = Pool::new(balancer_with_windows());
    for host in 0..SIZE {
        pool.set_window(host, true);
        assert_eq!(pool.active(1), [host.to_string()]);
        pool.set(host, [Zombie, Dead]);
        pool.starts(3);
        // The deploy sees the application work before its agent does.
        pool.set_window(host, false);
        assert_eq!(pool.active(1), [host.to_string()]);
        pool.set(host, [Up, Up]);
    }
}

#[test]
fn window_for_a_whole_group_empties_no_balancer() {
    let mut pool = Pool::new(balancer_with_windows());
    (0..SIZE).for_each(|host| pool.set_window(host, true));
    assert_eq!(pool.active(1), NOTHING);
    for host in 0..SIZE {
        pool.set(host, [Zombie, Dead]);
        assert!(pool.active(1).len() < SIZE as usize);
    }
}

#[test]
fn windows_during_a_shared_failure_never_drain_all_servers_of_haproxy() {
    let mut pool = Pool::new(balancer_with_windows());
    (0..SIZE).for_each(|host| pool.set(host, [Zombie, Dead]));
    for (host, is_open) in (1..SIZE).flat_map(|host| [(host, true), (host, false)]) {
        pool.set_window(host, is_open);
        pool.starts(1);
        for server in 0..SIZE {
            let weight = if is_open && server == host { 0 } else { 100 };
            assert_eq!(pool.answer(server), format!("up {weight}%"));
        }
    }
    let note = "action act is held back for 6 hosts of web: no host there is up, so zombies stay in service (0, 1, 2 and 3 more)";
    assert_eq!(pool.actor.runner.limit_notes(), [note]);
    (0..SIZE).for_each(|host| pool.set(host, [Dead, Dead]));
    pool.starts(1);
    assert!((0..SIZE).all(|host| pool.answer(host) == "up 100%"));
}

#[test]
fn zombie_gets_its_full_weight_only_from_a_fresh_verdict() {
    let mut pool = Pool::new(balancer());
    pool.restart();
    (1..SIZE).for_each(|host| pool.set(host, [Up, Up]));
    for states in [[Up, State::Pending], [Zombie, Dead]] {
        pool.set(0, states);
        pool.starts(1);
        assert_eq!(pool.answer(0), "");
    }
    pool.set(1, [Zombie, Dead]);
    pool.starts(20);
    assert_eq!([pool.answer(0), pool.answer(1)], ["up 0%", "up 100%"]);
}

#[test]
fn host_that_recovers_in_its_window_puts_no_dead_host_back() {
    let mut pool = Pool::new(balancer_with_windows());
    pool.set_window(0, true);
    (0..2).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.active(1), ["0", "1"]);
    pool.set(0, [Up, Up]);
    assert_eq!(pool.active(1), ["1"]);
}

#[test]
fn command_without_end_starts_again_when_a_flapping_host_stays_down() {
    for (end, again) in [(&[][..], &["0"][..]), (&["undo"], &[])] {
        let mut pool = Pool::new(command(end));
        pool.actor.live.published.flapping.set(RowIndex(0), true);
        pool.set(0, [Zombie, Dead]);
        assert_eq!(pool.starts(1), ["0"], "the outage that makes it flap");
        for _ in 0..2 {
            pool.set(0, [Up, Up]);
            assert_eq!(pool.starts(45), NOTHING);
            pool.set(0, [Zombie, Dead]);
            assert_eq!(pool.starts(59), NOTHING);
            assert_eq!(pool.starts(1), again);
            assert_eq!(pool.starts(300), NOTHING);
        }
    }
}

#[test]
fn per_minute_counts_drains_for_each_group_and_commands_for_the_whole_rule() {
    for (mut rule, expected) in [(balancer(), &["switch-5", "0"][..]), (command(&[]), &["0"])] {
        rule.scope = Scope::default();
        rule.limits = ActionLimits { at_most: 50, per_minute: 1 };
        let is_balancer = rule.action.policy().steers;
        let mut pool = Pool::new(rule);
        (0..SIZE).for_each(|host| pool.set_switch(host, Up));
        pool.set(0, [Dead, Dead]);
        pool.set(1, [Dead, Dead]);
        assert_eq!(pool.active(5), ["0"]);
        pool.set_switch(5, Dead);
        assert_eq!(pool.active(5), expected);
        assert_eq!(pool.active(55).len(), 2 + usize::from(is_balancer));
    }
}

#[test]
fn drain_that_per_minute_has_deferred_waits_for_fresh_evidence() {
    let mut rule = balancer();
    rule.limits = ActionLimits { at_most: 50, per_minute: 1 };
    let mut pool = Pool::new(rule);
    pool.set(0, [Zombie, Dead]);
    pool.set(1, [Zombie, Dead]);
    assert_eq!(pool.active(58), ["0"]);
    pool.actor.observation.interrupt(pool.now);
    assert_eq!(pool.active(10), ["0"]);
    assert_eq!(pool.active(30), ["0", "1"]);
}

#[test]
fn window_frees_the_slot_of_a_host_that_has_long_been_drained() {
    let mut pool = Pool::new(balancer());
    pool.set(0, [Zombie, Dead]);
    pool.set(1, [Zombie, Dead]);
    assert_eq!(pool.active(30), ["0"]);
    assert_eq!(pool.answer(1), "up 100%");
    pool.set_window(0, true);
    assert_eq!(pool.active(1), ["0", "1"]);
    assert_eq!(pool.answer(1), "up 0%");
}
