//! What the history and a host's row say of a drain.

use State::{Dead, Up, Zombie};
use heartprobe_fleet::TargetId;
use heartprobe_live::action_reports::ActionStep::{self, Ended, Started};

use super::{pool::*, *};
use crate::board::ActionBoard;

fn host(number: u32) -> TargetId {
    TargetId { group: "web".into(), target: number.to_string().into() }
}

fn steps(pool: &Pool, number: u32) -> Vec<ActionStep> {
    let records = ActionBoard::of(&pool.actor.live).log.of_target(&host(number));
    records.iter().map(|record| record.step).collect()
}

fn effects(pool: &Pool, number: u32) -> Vec<String> {
    let board = ActionBoard::of(&pool.actor.live);
    let rule = &pool.actor.runner.role.verdicts().unwrap().effects;
    board.effects.store(Vec::from_iter(rule.clone()).into());
    let effects = board.effects_on(&host(number), |_| None).into_iter();
    effects.map(|effect| effect.text).collect()
}

#[test]
fn changed_rule_records_no_new_drain_for_a_host_that_stays_out() {
    let mut pool = Pool::new(balancer());
    pool.set(0, [Zombie, Dead]);
    pool.starts(1);
    pool.replace_rule(balancer_with_windows());
    pool.starts(1);
    assert_eq!(steps(&pool, 0), [Started]);
    pool.set(0, [Up, Up]);
    pool.starts(1);
    assert_eq!(steps(&pool, 0), [Started, Ended]);
}

#[test]
fn second_death_returns_no_host_to_dns() {
    let mut pool = Pool::new(rule(Action::Dns(crate::DnsZone {
        listen: ([127, 0, 0, 1], 0).into(),
        zone: "hosts.example.org.".parse().unwrap(),
        ttl: Duration::ZERO,
    })));
    pool.set(0, [Dead, Dead]);
    pool.starts(1);
    assert_eq!(effects(&pool, 0), ["drained"]);
    pool.set(1, [Dead, Dead]);
    pool.starts(1);
    assert_eq!(effects(&pool, 0), ["drained"]);
    assert_eq!(effects(&pool, 1), ["drained"]);
    assert_eq!([0, 1].map(|number| steps(&pool, number)), [[Started], [Started]]);
}

#[test]
fn drain_is_recorded_with_the_services_that_decide() {
    let mut rule = balancer();
    rule.scope.services = vec!["app".into()];
    let mut pool = Pool::new(rule);
    pool.set(0, [Zombie, Dead]);
    pool.starts(1);
    let records = ActionBoard::of(&pool.actor.live).log.of_target(&host(0));
    assert_eq!(*records[0].deciding_services, ["app".into()]);
}

#[test]
fn figures_tell_the_limit_from_a_group_without_a_host_that_is_up() {
    let mut pool = Pool::new(balancer());
    for (failed, expected) in [(0..2, [1, 0, 1, 0, 0]), (2..SIZE, [0, 0, 6, 0, 6])] {
        failed.for_each(|host| pool.set(host, [Zombie, Dead]));
        pool.starts(1);
        let figures = pool.actor.runner.figures(&pool.actor.live.overview());
        assert_eq!(figures, expected);
    }
}
