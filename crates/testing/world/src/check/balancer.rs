//! Within the limit, no host that fails to serve stays in the load balancer beyond its detection
//! time. Neither an announced restart nor a window excuses that.

use super::{
    DETECTION, MINUTE, Promise, Violation,
    restarts::limit,
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{DATABASES, SERVICES, Set, describe},
    scenario::Seconds,
};

/// A file is written at most every two seconds, and a lone observer waits for three.
const DEADLINE: Seconds = DETECTION + 5;

/// These agents ask for no acks, so their sessions last longer after recently lost pings.
const LOSS_MEMORY: Seconds = 5 * MINUTE;
const SESSION_EXTENSION: Seconds = 50;

pub fn check(truth: &Truth<'_>, backends: &[Set]) -> Option<Violation> {
    (0..).zip(backends).find_map(|(now, serving)| {
        let late = serving & *DATABASES & truth.at(now).maybe_failing();
        let late = if late == 0 { 0 } else { late & due(truth, now) };
        (late != 0).then(|| {
            let text = format!("the balancer still has {}", describe(late));
            Promise::FailureDrains.broken(now, text)
        })
    })
}

/// Returns the hosts that every monitor must have taken out at `now`.
fn due(truth: &Truth<'_>, now: Seconds) -> Set {
    // A rule waits for fresh pings after any gap, and after the recovery of another host.
    let settling = || before(now, DEADLINE + DETECTION);
    if !truth.is_calm(settling()) {
        return 0;
    }
    let judged = truth.always(settling(), |facts| {
        let obscured =
            facts.maybe_hidden() | facts.maybe_unwatched | facts.disputed | facts.relisted;
        facts.listed_everywhere & !obscured & !facts.misnamed
    });
    // With shards, only the observers know when a service in an announced restart is overdue.
    let settings = truth.scenario.settings;
    let announced = settings.observers.map_or(0, |_| settings.announced_time());
    let stopped_for = |time| {
        let stopped = |service: usize| {
            truth.always(before(now, time + announced), |facts| {
                facts.stopped[service] & !facts.maybe_down
            })
        };
        (0..SERVICES.len()).fold(0, |all, service| all | stopped(service))
    };
    let lossy = truth.ever(before(now, LOSS_MEMORY), |facts| facts.maybe_down | facts.disputed);
    let off =
        truth.always(before(now, DEADLINE), |facts| facts.dead | facts.down & facts.restarting);
    let failed =
        judged & (off | stopped_for(DEADLINE) & !lossy | stopped_for(DEADLINE + SESSION_EXTENSION));

    let exempt = failed & truth.always(before(now, DEADLINE), |facts| facts.in_maintenance);
    let rivals = *DATABASES & truth.ever(settling(), Facts::maybe_unwell) & !exempt;
    let members = *DATABASES
        & truth.always(settling(), |facts| {
            facts.listed_everywhere & !(facts.excused & facts.maybe_unwell())
        });
    if members != 0 && rivals.count_ones() <= limit(members) { failed } else { 0 }
}

#[test]
fn balancer_that_drops_no_host_breaks_the_promise_within_the_limit() {
    for (fault, expected) in [
        ("shutdown db-1", Some(60 + DEADLINE)),
        ("power-off db-1+db-2+db-3", Some(60 + DEADLINE)),
        ("stop-postgres db-1", Some(60 + DEADLINE)),
        ("power-off db-1+db-2+db-3+db-4", None),
    ] {
        let scenario = format!("monitors=1\n01:00 {fault} for=02:00").parse().unwrap();
        let violation = check(&Truth::new(&scenario, 150), &[*DATABASES; 150]);
        assert_eq!(violation.map(|violation| violation.at), expected, "{fault}");
    }
}
