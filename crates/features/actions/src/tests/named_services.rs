//! Rules that name the services which count.

use State::{Critical, Dead, Up, Zombie};
use probe_common::index::ServiceIndex;

use super::{pool::*, *};

fn for_app(mut rule: ActionRule, states: &[State]) -> ActionRule {
    rule.scope.services = vec!["app".into()];
    rule.states = states.iter().map(|&state| state.into()).collect();
    rule
}

#[test]
fn side_service_neither_drains_nor_restarts_a_host() {
    for rule in [balancer(), command(&[])] {
        for states in [&[Dead, Zombie][..], &[Dead], &[Zombie]] {
            let mut pool = Pool::new(for_app(rule.clone(), states));
            for host in 0..SIZE {
                pool.set(host, [Zombie, Up]);
                pool.set_side_service(host, Dead);
            }
            assert_eq!(pool.active(90), NOTHING);
            pool.set(4, [Zombie, Dead]);
            assert_eq!(pool.active(1), ["4"], "the other hosts count as up");
            if !rule.action.takes_orders() {
                assert_eq!([pool.answer(3), pool.answer(4)], ["up 100%", "up 0%"]);
            }
            pool.set(4, [Zombie, Up]);
            assert_eq!(pool.active(1), NOTHING);
        }
    }
}

#[test]
fn restart_of_a_side_service_drains_no_host() {
    let mut pool = Pool::new(for_app(balancer(), &[Dead, Zombie]));
    pool.set_side_service(2, Critical);
    pool.hear(ROOM + 2, Critical, 300_000);
    assert_eq!(pool.active(60), NOTHING);
}

#[test]
fn only_the_state_dead_includes_the_service_of_a_dead_host() {
    for rule in [balancer(), command(&[])] {
        for (state, expected) in [(Dead, &["2"][..]), (Zombie, &[])] {
            let mut pool = Pool::new(for_app(rule.clone(), &[state]));
            pool.set(2, [Dead, Dead]);
            assert_eq!(pool.active(60), expected);
        }
    }
}

#[test]
fn only_the_flapping_of_a_named_service_keeps_its_host_out() {
    for (service, expected) in [(2, &["2"][..]), (ROOM + 2, &[])] {
        let mut pool = Pool::new(for_app(balancer(), &[Dead, Zombie]));
        let live = &pool.actor.live;
        let row = live.observed.sessions.row_index(ServiceIndex(service));
        live.published.flapping.set(row, true);
        pool.set_flapping(2);
        pool.set(2, [Zombie, Dead]);
        assert_eq!(pool.active(1), ["2"]);
        pool.set(2, [Up, Up]);
        assert_eq!(pool.active(1), expected);
    }
}

#[test]
fn service_of_a_host_that_returns_gets_its_time_to_start() {
    for mut rule in [balancer(), command(&[])] {
        rule.wait = Duration::from_mins(1);
        let mut pool = Pool::new(for_app(rule, &[Zombie]));
        pool.set(2, [Dead, Dead]);
        assert_eq!(pool.active(300), NOTHING);
        pool.set(2, [Zombie, Dead]);
        assert_eq!(pool.active(59), NOTHING);
        assert_eq!(pool.active(1), ["2"]);
    }
}

#[test]
fn downtime_of_a_side_service_does_not_count_towards_the_wait() {
    for mut rule in [balancer(), command(&[])] {
        rule.wait = Duration::from_mins(1);
        let mut pool = Pool::new(for_app(rule, &[Zombie]));
        pool.set(2, [Zombie, Up]);
        pool.set_side_service(2, Dead);
        assert_eq!(pool.active(300), NOTHING);
        // The verdict on the host keeps its time.
        let dead = Verdict::new(Dead, &Cause::NoResult, pool.now);
        let services = &pool.actor.live.published.service_verdicts;
        services.set(ServiceIndex(2), dead);
        assert_eq!(pool.active(59), NOTHING);
        assert_eq!(pool.active(1), ["2"]);
    }
}
