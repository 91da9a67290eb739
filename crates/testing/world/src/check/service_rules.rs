//! The two rules of `docs/guides/services.md` act on the hosts that lack postgres, and on no
//! others.

use super::{
    DETECTION, MINUTE, Promise, Violation,
    claims::Restarter,
    details::{MAX_DRAINED, restarts},
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{DATABASES, POSTGRES, Set, describe},
    play::Record,
    scenario::Seconds,
};

/// A file is written at most every two seconds, and an announced restart begins with three beats.
const DEADLINE: Seconds = DETECTION + 15;
/// The `for` of the rule `revive`.
const RESTART_WAIT: Seconds = MINUTE;

pub fn check(truth: &Truth<'_>, record: &Record) -> Vec<Violation> {
    let drains = (0..).zip(&record.drained);
    let mut found: Vec<_> =
        drains.filter_map(|(now, &drained)| check_drained(truth, now, drained)).collect();
    for (now, host) in restarts(record, Restarter::ServiceRule) {
        let has_failed = |time| {
            let lacking = |facts: &Facts| facts.stopped[POSTGRES] | facts.maybe_down;
            truth.ever(before(time, DETECTION), lacking) & host != 0
        };
        if truth.blurred(now..=now) & host == 0 && !before(now, RESTART_WAIT).all(has_failed) {
            let text = format!("postgres on {} is restarted, but worked", describe(host));
            found.push(Promise::NoFalseRestart.broken(now, text));
        }
    }
    found
}

fn check_drained(truth: &Truth<'_>, now: Seconds, drained: Set) -> Option<Violation> {
    let period = || before(now, DEADLINE);
    if !truth.is_calm(before(now, DEADLINE + DETECTION))
        || truth.blurred(period()) & *DATABASES != 0
    {
        return None;
    }
    let lacking = |facts: &Facts| facts.stopped[POSTGRES] | facts.maybe_down;
    let failed =
        truth.always(period(), |facts| facts.stopped[POSTGRES] & facts.known & !facts.maybe_down);
    let rivals = *DATABASES & truth.ever(before(now, DEADLINE + DETECTION), lacking);
    // A drained host that flaps stays out for a while.
    let healthy = !truth.ever(0..=now, lacking);
    // Sessions last longer after lost pings, and a host without a verdict keeps its slot.
    let has_deaths =
        truth.ever(before(now, 5 * MINUTE), |facts| facts.maybe_down) & *DATABASES != 0;
    let (promise, hosts, text) = if drained & healthy != 0 {
        (Promise::NoFalseDrain, drained & healthy, "is drained, but postgres works there")
    } else if failed == *DATABASES && !has_deaths {
        (Promise::NoFalseDrain, drained, "is drained, although postgres works nowhere")
    } else if drained.count_ones() > MAX_DRAINED && truth.scenario.settings.monitors == 1 {
        (Promise::NoFalseDrain, drained, "is drained, which exceeds at_most")
    } else if rivals.count_ones() <= MAX_DRAINED && !has_deaths {
        (Promise::FailureDrains, failed & !drained, "lacks postgres, and is not drained")
    } else {
        return None;
    };
    (hosts != 0).then(|| promise.broken(now, format!("{} {text}", describe(hosts))))
}
