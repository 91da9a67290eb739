//! The silence of a whole group starts no command.

use State::{Dead, Pending, Up, Zombie};
use heartprobe_fleet::{ExpectedService, Probe, Service};
use heartprobe_live::mass_failures::PathBoard;
use heartprobe_net::network::testing::network;
use heartprobe_verdicts::session::SessionPolicy;

use super::{pool::*, *};

/// Returns a pool whose only service has this name, and whose classes are changed by `change`.
fn pool_with(service: &str, rule: ActionRule, change: impl Fn(&mut Class)) -> Pool {
    let mut fleet = fleet("web", SIZE, Probe::Heartprobe);
    let policy = SessionPolicy { timeout: 0, interval: 0, critical_after: 2 };
    for class in fleet.classes.iter_mut().filter(|class| class.group == 0) {
        class.services = [ExpectedService { name: service.into(), policy }].into();
        change(class);
    }
    let service = |host| Service::new(TargetIndex(host), service.into(), [host.into(), 0], policy);
    fleet.services = (0..SIZE).map(|host| Some(service(host))).collect();
    Pool::of(fleet, rule)
}

fn set_all(pool: &Pool, states: [State; 2]) {
    (0..SIZE).for_each(|host| pool.set(host, states));
}

#[test]
fn dead_group_gets_no_command_unless_the_rule_has_no_limit() {
    for is_pinged in [true, false] {
        for (at_most, expected) in [(30, 0), (99, 0), (100, 6)] {
            let mut rule = command(&[]);
            rule.limits.at_most = at_most;
            let mut pool = pool_with("app", rule, |class| class.pinged = is_pinged);
            set_all(&pool, [Dead, Dead]);
            assert_eq!(pool.starts(300).len(), expected, "{at_most}%");
            let notes = pool.actor.runner.limit_notes().concat();
            assert_eq!(notes.contains("no host there is up, so the rule waits"), expected == 0);
        }
    }
}

#[test]
fn silent_agents_start_no_command_but_silent_applications_do() {
    for (service, expected) in [("agent", 0), ("app", 1)] {
        let mut pool = pool_with(service, command(&[]), |_| {});
        set_all(&pool, [Zombie, Dead]);
        assert_eq!(pool.starts(300).len(), expected, "{service}");
    }
}

/// Returns a group whose first host is not pinged, or is on the monitor's loopback interface.
fn fleet_with_odd_host(size: u32, is_loopback: bool) -> Fleet {
    let mut fleet = fleet("web", size, Probe::Heartprobe);
    if is_loopback {
        fleet.targets[0].as_mut().unwrap().address = Some(([127, 0, 0, 1], 4862).into());
    } else {
        fleet.classes[0].pinged = false;
    }
    fleet
}

#[test]
fn neither_loopback_nor_an_unpinged_host_shows_that_pings_pass() {
    for is_loopback in [true, false] {
        for (dead, expected) in [(1..SIZE, 0), (2..SIZE, 1)] {
            let mut pool = Pool::of(fleet_with_odd_host(SIZE, is_loopback), command(&[]));
            dead.for_each(|host| pool.set(host, [Dead, Dead]));
            assert_eq!(pool.starts(30).len(), expected, "loopback: {is_loopback}");
        }
    }
}

#[test]
fn failed_command_is_not_retried_while_the_group_is_silent() {
    let mut pool = Pool::new(command(&[]));
    let attempts = |pool: &mut Pool| {
        pool.now = pool.now + Duration::from_secs(20);
        pool.actor.act(false, pool.now).len()
    };
    pool.set(0, [Dead, Dead]);
    assert_eq!([attempts(&mut pool), attempts(&mut pool)], [1, 1]);
    (1..SIZE).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!([attempts(&mut pool), attempts(&mut pool)], [0, 0]);
}

#[test]
fn host_that_the_rule_does_not_cover_shows_that_the_monitor_is_not_blind() {
    let mut rule = command(&[]);
    rule.scope.targets = ["0", "1"].into_iter().collect();
    let mut pool = Pool::new(rule);
    (0..5).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.starts(2), ["0"]);
}

#[test]
fn first_death_waits_until_the_other_hosts_could_have_missed_their_pings() {
    let confirm = |class: &mut Class| class.confirm_interval = Some(Duration::from_millis(500));
    for (others_follow, expected) in [(true, &[][..]), (false, &["0"])] {
        let mut pool = pool_with("app", command(&[]), confirm);
        let mut starts = Vec::new();
        // With confirmation, a host is dead before the last one has had its next ping.
        for host in 0..SIZE {
            if host == 0 || others_follow {
                pool.set(host, [Dead, Dead]);
            }
            starts.extend(pool.starts(1));
        }
        assert_eq!(starts, expected);
    }
}

#[test]
fn slow_host_delays_no_command_while_a_faster_one_answers() {
    let slow = |class: &mut Class| {
        if &*class.parents[0].target == "switch-5" {
            class.interval = Duration::from_mins(1);
        }
    };
    for (dead, delay) in [(1, 0), (5, 110)] {
        let mut pool = pool_with("app", command(&[]), slow);
        (0..dead).for_each(|host| pool.set(host, [Dead, Dead]));
        assert_eq!(pool.starts(delay), NOTHING);
        assert_eq!(pool.starts(5), ["0"]);
    }
}

#[test]
fn hosts_of_a_returning_group_get_a_minute_or_the_whole_of_for() {
    for (wait, delay) in [(0, 60), (300, 300)] {
        let rule = ActionRule { wait: Duration::from_secs(wait), ..command(&[]) };
        let mut pool = Pool::new(rule);
        set_all(&pool, [Dead, Dead]);
        assert_eq!(pool.starts(600), NOTHING);
        (1..SIZE).for_each(|host| pool.set(host, [Up, Up]));
        // Discovery may change the fleet at any time.
        pool.actor.live.fleet.store(fleet("web", SIZE, Probe::Heartprobe).into());
        assert_eq!(pool.starts(delay - 1), NOTHING);
        assert_eq!(pool.starts(1), ["0"]);
    }
}

#[test]
fn command_is_not_repeated_while_the_group_is_silent() {
    let rule = ActionRule { repeat: Some(Duration::from_secs(10)), ..command(&[]) };
    let mut pool = Pool::new(rule);
    pool.set(0, [Dead, Dead]);
    assert_eq!(pool.starts(15), ["0", "0"]);
    (1..SIZE).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.starts(100), NOTHING);
}

#[test]
fn pending_hosts_are_neither_silent_nor_well() {
    let mut pool = Pool::new(command(&[]));
    set_all(&pool, [Pending, Pending]);
    (0..2).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.starts(10), NOTHING);
    assert_eq!(pool.actor.runner.limit_notes().concat(), "");
    (2..SIZE).for_each(|host| pool.set(host, [Up, Up]));
    assert_eq!(pool.starts(1), ["0"]);
}

#[test]
fn new_host_does_not_end_the_silence_of_its_group() {
    let mut pool = Pool::new(command(&[]));
    set_all(&pool, [Dead, Dead]);
    assert_eq!(pool.starts(100), NOTHING);
    pool.set(5, [Pending, Pending]);
    assert_eq!(pool.starts(100), NOTHING);
    pool.set(5, [Up, Up]);
    assert_eq!(pool.starts(50), NOTHING);
}

#[test]
fn last_host_of_a_pair_fails_alone_if_the_other_died_long_before() {
    for (gap, expected) in [(20, &[][..]), (300, &["1"])] {
        let rule = ActionRule { wait: Duration::from_secs(600), ..command(&[]) };
        let mut pool = Pool::sized(2, rule);
        pool.set(1, [Dead, Dead]);
        assert_eq!(pool.starts(gap), NOTHING);
        pool.set(0, [Dead, Dead]);
        assert_eq!(pool.starts(900), expected);
    }
}

#[test]
fn host_in_a_window_is_no_part_of_a_silence() {
    let mut pool = Pool::sized(2, command(&[]));
    pool.set_window(0, true);
    (0..2).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.starts(30), ["1"]);
}

fn webhook() -> crate::ActionRule {
    rule(Action::Webhook(crate::Webhook {
        urls: Vec::new(),
        client: heartprobe_http::HttpClient::default(),
        secrets: Vec::new(),
        headers: Vec::new(),
        body: None,
        format: None,
        timeout: Duration::ZERO,
    }))
}

#[test]
fn webhook_acts_on_one_host_of_a_silent_group() {
    let mut rule = webhook();
    rule.limits.at_most = 90;
    let mut pool = Pool::new(rule);
    pool.set(0, [Dead, Dead]);
    assert_eq!(pool.starts(300), ["0"]);
    (1..SIZE).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.starts(300), ["1"]);
}

#[test]
fn webhook_starts_for_no_further_host_while_a_path_returns() {
    let mut pool = pool_behind_a_failed_gateway(webhook());
    assert_eq!(pool.starts(300), ["0"]);
    pool.set(0, [Up, Up]);
    assert_eq!(pool.starts(30), NOTHING);
}

/// Returns twelve hosts behind one gateway, of which eight have just died.
fn pool_behind_a_failed_gateway(mut rule: crate::ActionRule) -> Pool {
    rule.limits.at_most = 90;
    let pool = Pool::sized(12, rule);
    let board = pool.actor.live.extensions.board::<PathBoard>();
    // Their switches have higher addresses.
    board.network.store(network(&[("192.0.2.0/28", 2, Some("10.0.0.1"))]).into());
    (0..8).for_each(|host| pool.set(host, [Dead, Dead]));
    pool
}

#[test]
fn command_waits_for_a_mass_failure_of_the_gateway_and_a_minute_more() {
    let mut pool = pool_behind_a_failed_gateway(command(&[]));
    assert_eq!(pool.starts(300), NOTHING);
    assert!(pool.actor.runner.limit_notes().concat().contains("part of a mass failure"));
    (4..8).for_each(|host| pool.set(host, [Up, Up]));
    assert_eq!(pool.starts(300), NOTHING, "a third is above half the threshold");
    (1..4).for_each(|host| pool.set(host, [Up, Up]));
    assert_eq!(pool.starts(58), NOTHING);
    assert_eq!(pool.starts(3), ["0"]);
}

#[test]
fn lasting_mass_failure_holds_back_no_later_death() {
    let mut pool = pool_behind_a_failed_gateway(command(&[]));
    assert_eq!(pool.starts(300), NOTHING);
    pool.set(8, [Dead, Dead]);
    assert_eq!(pool.starts(5), ["8"]);
}
