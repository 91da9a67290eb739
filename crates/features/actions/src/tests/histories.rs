//! Short histories of windows, failures and lost verdicts.

use State::{Critical, Dead, Pending, Unknown, Up, Zombie};
use heartprobe_fleet::{Probe, TargetId, UnreadList};
use heartprobe_live::events::Subject;

use super::{pool::*, *};

fn webhook() -> ActionRule {
    rule(Action::Webhook(Webhook {
        client: heartprobe_http::HttpClient::default(),
        urls: vec!["https://example.org/".parse().unwrap()],
        secrets: Vec::new(),
        headers: Vec::new(),
        body: None,
        format: None,
        timeout: Duration::ZERO,
    }))
}

fn haproxy() -> ActionRule {
    rule(Action::Haproxy(Haproxy {
        socket: "/run/haproxy/admin.sock".into(),
        server: Template::parse("{{ group }}/{{ target }}").unwrap(),
    }))
}

/// A step of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Toggle(u32),
    ToggleWindow,
}

/// Returns the hosts that a rule acts on after each step. Only host 0 gets windows.
fn play(rule: &ActionRule, size: u32, steps: &[Step]) -> Vec<(Vec<String>, [bool; 3])> {
    let mut pool = Pool::sized(size, rule.clone());
    let mut is_dead = [false; 3];
    let mut in_window = false;
    let step = |step: &Step| {
        match *step {
            Step::Toggle(host) => {
                is_dead[host as usize] ^= true;
                pool.set(host, [if is_dead[host as usize] { Dead } else { Up }; 2]);
            }
            Step::ToggleWindow => {
                in_window ^= true;
                pool.set_window(0, in_window);
            }
        }
        // A recovered host keeps its place for a while.
        for _ in 0..2 {
            pool.now = pool.now + 20_000 * MS;
            pool.starts(1);
        }
        (pool.active(0), is_dead)
    };
    steps.iter().map(step).collect()
}

#[test]
fn window_neither_takes_nor_ends_the_action_of_another_host() {
    for (size, failing) in [(2, 2), (7, 3)] {
        let choices = (0..failing).map(Step::Toggle).chain([Step::ToggleWindow]);
        let choices: Vec<_> = choices.collect();
        for (rule, number) in [command(&["undo"]), webhook()]
            .iter()
            .flat_map(|rule| (0..choices.len().pow(5)).map(move |number| (rule, number)))
        {
            let choose = |position| choices[number / choices.len().pow(position) % choices.len()];
            let steps = [0, 1, 2, 3, 4].map(choose);
            let mut before = Vec::new();
            let mut in_window = false;
            let mut is_silent = false;
            for (step, (active, is_dead)) in steps.iter().zip(play(rule, size, &steps)) {
                in_window ^= *step == Step::ToggleWindow;
                let dead = (0..3).filter(|&host| is_dead[host]);
                for host in dead.clone().map(|host| host.to_string()) {
                    assert!(active.contains(&host) || !before.contains(&host), "{steps:?}");
                }
                // A silent group is owed no start. The minute after its return outlasts one step.
                let was_silent = is_silent;
                is_silent = dead.clone().count() == size as usize;
                let is_spared = is_silent || was_silent;
                let due = dead.filter(|&host| !is_spared && (host > 0 || !in_window));
                let served = due.clone().filter(|host| active.contains(&host.to_string()));
                let places = rule.limits.limit(size as usize);
                assert!(served.count() >= due.count().min(places), "{steps:?}: {active:?}");
                before = active;
            }
        }
    }
}

#[test]
fn drained_zombie_returns_only_when_its_service_is_heard() {
    let unheard =
        [[Pending, Pending], [Up, Pending], [Up, Unknown], [Up, Dead], [Unknown, Unknown]];
    for rule in [balancer(), haproxy(), command(&["undo"])] {
        for (first, second) in unheard.iter().flat_map(|first| unheard.map(|next| (*first, next))) {
            for is_killed in [false, true] {
                let mut pool = Pool::sized(4, rule.clone());
                pool.set(0, [Zombie, Dead]);
                assert_eq!(pool.active(1), ["0"]);
                if is_killed {
                    pool.restart();
                    assert_eq!(pool.active(1), ["0"]);
                    (1..4).for_each(|host| pool.set(host, [Up, Up]));
                }
                for states in [first, second] {
                    pool.set(0, states);
                    assert_eq!(pool.active(20), ["0"], "{first:?}, {second:?}, {is_killed}");
                }
                pool.set(0, [Up, Up]);
                assert_eq!(pool.active(1), NOTHING);
            }
        }
    }
}

#[test]
fn recovered_host_does_not_wait_for_a_service_that_had_no_part_in_its_failure() {
    for rule in [balancer(), haproxy(), command(&["undo"])] {
        for (failure, other) in [(Zombie, Pending), (Zombie, Unknown), (Dead, Pending)] {
            for is_declared_later in [false, true] {
                if is_declared_later && failure == Dead {
                    continue;
                }
                let mut pool = Pool::new(rule.clone());
                pool.set_side_service(0, if is_declared_later { Up } else { other });
                pool.set(0, [failure, Dead]);
                assert_eq!(pool.active(1), ["0"]);
                pool.set_side_service(0, other);
                pool.set(0, [Up, Pending]);
                assert_eq!(pool.active(1), ["0"], "its dead service is unheard");
                pool.set(0, [Up, Up]);
                assert_eq!(pool.active(1), NOTHING, "{failure:?}, {other:?}");
            }
        }
    }
}

#[test]
fn host_without_a_verdict_is_not_drained_when_a_place_becomes_free() {
    let mut pool = Pool::new(balancer());
    (0..2).for_each(|host| pool.set(host, [Zombie, Dead]));
    assert_eq!(pool.active(1), ["0"]);
    pool.set(1, [Unknown, Unknown]);
    pool.set(0, [Up, Up]);
    assert_eq!(pool.active(60), NOTHING);
}

#[test]
fn dead_hosts_need_no_place_while_half_of_the_group_is_up() {
    let mut pool = Pool::sized(6, balancer());
    for (host, drained) in (0..).zip([1, 2, 3, 3, 3, 0]) {
        pool.set(host, [Dead, Dead]);
        assert_eq!(pool.active(1), ["0", "1", "2"][..drained], "after the death of {host}");
    }
}

#[test]
fn restored_zombie_keeps_its_place_against_a_new_zombie() {
    let mut pool = Pool::new(balancer());
    pool.set(1, [Zombie, Dead]);
    assert_eq!(pool.active(1), ["1"]);
    pool.restart();
    (2..SIZE).for_each(|host| pool.set(host, [Up, Up]));
    pool.set(0, [Zombie, Dead]);
    assert_eq!(pool.active(60), ["1"]);
}

#[test]
fn new_leader_keeps_the_rank_of_a_zombie_without_a_verdict() {
    let mut rule = haproxy();
    rule.states.push(ReportedState::Maintenance);
    let mut leader = Pool::sized(4, rule.clone());
    leader.set(1, [Zombie, Dead]);
    assert_eq!(leader.active(1), ["1"]);

    let mut follower = Pool::sized(4, rule.clone());
    let shared = Arc::<SharedOrders>::default();
    follower.actor.runner = RuleRunner::new(0, rule.into(), shared.clone());
    follower.set(1, [Unknown, Unknown]);
    follower.set(2, [Dead, Dead]);
    follower.set_window(0, true);
    assert_eq!(follower.active(1), NOTHING);
    for orders in leader.actor.runner.save().unwrap() {
        shared.merge(orders);
    }
    assert_eq!(follower.active(1), ["1"]);
    follower.actor.runner.leads = true;
    assert_eq!(follower.active(60), ["1", "2"]);
    follower.set(1, [Up, Up]);
    assert_eq!(follower.active(60), ["2"]);
}

#[test]
fn hosts_of_an_unread_list_stay_drained() {
    let mut rule = balancer_with_windows();
    rule.limits.at_most = 50;
    let mut pool = Pool::new(rule);
    pool.set(3, [Zombie, Dead]);
    pool.set(4, [Dead, Dead]);
    pool.set(5, [Critical, Critical]);
    assert_eq!(pool.active(20), ["3", "4", "5"]);
    pool.restart();
    let unread = UnreadList { group: "web".into(), source: "web.json".into(), is_loading: true };
    pool.actor
        .live
        .fleet
        .store(Arc::new(Fleet { unread: [unread].into(), ..fleet("web", 1, Probe::Heartprobe) }));
    assert_eq!(pool.active(60), ["3", "4", "5"]);
    let without_one = fleet("web", 5, Probe::Heartprobe);
    pool.actor.live.fleet.store(without_one.into());
    assert_eq!(pool.active(1), ["3", "4"]);
}

#[test]
fn shared_failure_drains_no_host_and_leaves_none_out_for_flapping() {
    let mut rule = balancer();
    rule.limits.at_most = 50;
    let mut pool = Pool::new(rule);
    for outage in 1..=3 {
        for host in 0..SIZE {
            if outage == 3 {
                pool.set_flapping(host);
            }
            pool.set(host, [Zombie, Dead]);
            pool.starts(1);
        }
        assert_eq!(pool.active(1), NOTHING);
        for host in (0..SIZE).rev() {
            pool.set(host, [Up, Up]);
            pool.starts(1);
        }
        assert_eq!(pool.active(1), NOTHING);
    }
}

#[test]
fn flapping_host_stays_out_until_its_capacity_is_needed() {
    let needs: [fn(&Pool); 4] = [
        |pool| pool.set(1, [Zombie, Dead]),
        |pool| pool.set(1, [Dead, Dead]),
        |pool| pool.cut_off(1),
        |pool| (1..3).for_each(|host| pool.set_flapping(host)),
    ];
    for need in needs {
        let mut rule = balancer();
        rule.limits.at_most = 50;
        let mut pool = Pool::new(rule);
        pool.set_flapping(0);
        pool.set(0, [Zombie, Dead]);
        pool.starts(1);
        pool.set(0, [Up, Up]);
        assert_eq!(pool.active(60), ["0"]);
        need(&pool);
        assert!(!pool.active(1).contains(&"0".to_owned()));
    }
}

#[test]
fn later_window_does_not_take_the_place_of_an_earlier_one() {
    let mut pool = Pool::new(balancer_with_windows());
    for host in [5, 3, 0] {
        pool.set_window(host, true);
        assert_eq!(pool.active(1), ["5"]);
    }
    pool.set_window(5, false);
    assert_eq!(pool.active(1), ["3"]);
}

/// Returns the hosts that a file or DNS would leave out, among the first `size` of a group.
fn excluded(pool: &mut Pool, group: &str, size: u32) -> Vec<u32> {
    pool.starts(1);
    let subject = |host: u32| {
        Subject::Target(TargetId { group: group.into(), target: host.to_string().into() })
    };
    (0..size).filter(|&host| pool.targets().excludes(&subject(host))).collect()
}

#[test]
fn new_host_serves_only_after_its_services_are_heard() {
    let mut pool = Pool::sized(4, balancer());
    pool.set(0, [Zombie, Dead]);
    pool.starts(1);
    pool.actor.live.fleet.store(fleet("web", 5, Probe::Heartprobe).into());
    pool.set_side_service(4, Up);
    for states in [[Pending, Pending], [Up, Pending], [Zombie, Dead]] {
        pool.set(4, states);
        assert_eq!(excluded(&mut pool, "web", 5), [0, 4], "{states:?}");
        assert_eq!(pool.answer(4), "");
    }
    pool.set(4, [Up, Up]);
    assert_eq!(excluded(&mut pool, "web", 5), [0]);
}

#[test]
fn new_host_serves_if_no_other_is_up() {
    let mut pool = Pool::sized(2, balancer());
    pool.starts(1);
    pool.actor.live.fleet.store(fleet("web", 3, Probe::Heartprobe).into());
    assert_eq!(excluded(&mut pool, "web", 3), [2]);
    (0..2).for_each(|host| pool.set(host, [Zombie, Dead]));
    assert_eq!(excluded(&mut pool, "web", 3), [0; 0]);
}

#[test]
fn new_host_that_recovers_before_it_is_heard_does_not_replace_the_last_one() {
    let mut pool = Pool::sized(1, balancer_with_windows());
    pool.starts(1);
    let larger = fleet("web", 2, Probe::Heartprobe);
    pool.actor.live.fleet.store(larger.into());
    pool.set_side_service(1, Pending);
    for states in [[Up, Pending], [Zombie, Dead], [Up, Up]] {
        pool.set(1, states);
        assert_eq!(excluded(&mut pool, "web", 2), [1], "{states:?}");
    }
    pool.set_window(0, true);
    assert_eq!(excluded(&mut pool, "web", 2), [1]);
    pool.set_side_service(1, Up);
    assert_eq!(excluded(&mut pool, "web", 2), [0]);
}

#[test]
fn renamed_group_keeps_only_its_zombie_out() {
    for is_new_rule in [false, true] {
        let mut rule = balancer();
        rule.scope.groups.push("shop".into());
        let mut pool = Pool::sized(4, rule.clone());
        pool.set(1, [Zombie, Dead]);
        assert_eq!(excluded(&mut pool, "web", 4), [1]);
        if is_new_rule {
            pool.replace_rule(rule);
        }
        pool.actor.live.fleet.store(fleet("shop", 4, Probe::Heartprobe).into());
        for states in [[Pending, Pending], [Up, Pending]] {
            (0..4).for_each(|host| pool.set(host, states));
            assert_eq!(excluded(&mut pool, "shop", 4), [1]);
        }
    }
}

#[test]
fn changed_rule_keeps_its_zombie_out_unless_it_drops_that_state() {
    for (states, expected) in
        [(&[Dead, Zombie][..], &["1"][..]), (&[Zombie], &["1"]), (&[Dead], &[])]
    {
        let mut pool = Pool::new(balancer());
        pool.set(1, [Zombie, Dead]);
        assert_eq!(pool.active(1), ["1"]);
        pool.miss_pings(1);
        let mut rule = balancer();
        rule.limits.at_most = 50;
        rule.states = states.iter().map(|&state| state.into()).collect();
        pool.replace_rule(rule);
        assert_eq!(pool.active(1), expected);
        pool.set(1, [Up, Up]);
        assert_eq!(pool.active(1), NOTHING);
    }
}

#[test]
fn new_host_with_blocked_pings_serves_when_its_services_are_heard() {
    let mut pool = Pool::sized(2, balancer());
    pool.starts(1);
    let larger = fleet("web", 3, Probe::Heartprobe);
    pool.actor.live.fleet.store(larger.into());
    assert_eq!(excluded(&mut pool, "web", 3), [2]);
    pool.set(2, [Pending, Up]);
    pool.set_side_service(2, Up);
    pool.miss_pings(2);
    assert_eq!(excluded(&mut pool, "web", 3), [0; 0]);
}

#[test]
fn wait_begins_again_after_a_hold() {
    for mut rule in [balancer(), command(&[])] {
        rule.wait = Duration::from_secs(30);
        let mut pool = Pool::new(rule);
        pool.set(1, [Dead, Dead]);
        assert_eq!(pool.active(10), NOTHING);
        pool.actor.runner.pause();
        pool.now = pool.now + Duration::from_hours(1);
        pool.set(1, [Dead, Dead]);
        assert_eq!(pool.active(29), NOTHING);
        assert_eq!(pool.active(1), ["1"]);
    }
}
