//! Whether the messages justify what is told.

use heartprobe_fleet::Class;
use heartprobe_verdicts::verdict::State;

use super::{RECHECK, SLACK, ServiceTruth};
use crate::tests::simulation::{
    hosts::{SentPing, SimulatedHost, TrueOutcome},
    scenario::SECOND,
};

/// Returns whether the messages justify that a target is told to be `to` at `now` (ns), if the prober looked at them at `before`
/// last.
pub fn is_target_justified(
    [from, to]: [State; 2],
    class: &Class,
    host: &SimulatedHost,
    services: &[ServiceTruth],
    [before, now]: [u64; 2],
) -> bool {
    let timeout = class.timeout.as_nanos() as u64;
    let limits = class.services.first().map(|service| service.policy.limits(0));
    let is_silent = |service: &ServiceTruth, longer: u64| {
        let is_over = now >= service.quiet_until + longer;
        let silent = now.saturating_sub(service.heard);
        is_over && limits.is_some_and(|limits| silent >= limits.timeout + longer)
    };
    // It may have ended by the settings before these, or its next beat still waits in a socket.
    let has_ended = |service: &ServiceTruth| {
        service.is_held_dead || is_silent(service, 0) || service.may_have_failed(now)
    };
    let is_known_dead = |service: &ServiceTruth| {
        // Its silence may be counted from the end of an outage of the monitor's own.
        let is_counted = limits.is_some_and(|limits| {
            service.heard + limits.timeout <= host.hidden_since
                || now >= host.hidden_until + limits.timeout + RECHECK
        });
        is_silent(service, RECHECK + service.switch)
            && is_counted
            && service.excused == 0
            && !service.announces
    };
    match to {
        // Its services have not beaten since they were configured.
        State::Pending => !class.pinged,
        State::Up | State::Overloaded if from == State::Zombie => {
            !services.iter().any(is_known_dead)
        }
        // An outage of the monitor's own does not end `dead`.
        State::Unknown if from == State::Dead && class.pinged && class.parents.is_empty() => false,
        State::Unknown => {
            now <= host.hidden_until + timeout + SLACK + limits.map_or(0, |l| l.timeout)
        }
        State::Zombie => services.iter().any(|service| {
            let is_outlived = !class.pinged || has_answered_since(host, service.heard);
            service.may_have_failed(now) || has_ended(service) && is_outlived
        }),
        // A reload has turned its pings off, so beats alone decide, and a session has not ended yet.
        State::Critical if from == State::Dead && !class.pinged => {
            services.iter().any(|service| !service.is_held_dead)
        }
        // A beat came after the first of the pings that were missed.
        State::Critical if from == State::Dead => {
            let since = first_missed(host, now).saturating_sub(timeout);
            let is_reached = host.reached[1] >= before;
            is_reached || services.iter().any(|service| service.heard >= since)
        }
        // It was alive when a witness was asked that reached it.
        State::Dead if class.pinged && since_reached(host, now) < class.policy.dead_after => false,
        State::Dead if !class.pinged => services.iter().all(has_ended),
        _ if !class.pinged => true,
        State::Up | State::Overloaded | State::Critical | State::Dead => {
            let mut newer: Option<SentPing> = None;
            let pings = host.pings().map(|mut ping| {
                // The newest pong tells of the load, also while the ping before its own is judged.
                let is_loaded = newer.is_some_and(|newer| {
                    newer.outcome == TrueOutcome::Loaded && newer.end - timeout < ping.end + SLACK
                });
                newer = Some(ping);
                if is_loaded && ping.outcome == TrueOutcome::Good {
                    ping.outcome = TrueOutcome::Loaded;
                }
                ping
            });
            let judged: Vec<SentPing> = pings.skip_while(|ping| ping.end > now).collect();
            if [from, to] == [State::Critical, State::Dead] && is_still_dead(class, &judged) {
                // It was critical for its beats alone.
                return true;
            }
            // Of several that are judged in one turn each may be the reason.
            let is_new = |at: &usize| *at == 0 || judged[at - 1].end + SLACK > before;
            (0..judged.len()).take_while(is_new).any(|at| {
                is_reason(to, class, &judged[at..])
                    || to == State::Overloaded && ends_death_late(class, &judged[at..])
            })
        }
    }
}

/// Returns whether a host may have answered a ping that was sent after that (ns).
fn has_answered_since(host: &SimulatedHost, since: u64) -> bool {
    let mut pings = host.pings().take_while(|ping| ping.at > since);
    host.answered > since || pings.any(|ping| ping.outcome != TrueOutcome::Lost)
}

/// Returns how many pings of a host have ended that were sent after the monitor asked a witness that reached it.
fn since_reached(host: &SimulatedHost, now: u64) -> u32 {
    let [asked, _] = host.reached;
    if asked == 0 {
        return u32::MAX;
    }
    let judged = host.pings().filter(|ping| ping.end <= now);
    judged.take_while(|ping| ping.at > asked).count() as u32
}

/// Returns when the timeout of the first of the pings ended that a host missed last, ns; 0: before all that are known.
fn first_missed(host: &SimulatedHost, now: u64) -> u64 {
    let is_missed = |ping: &SentPing| matches!(ping.outcome, TrueOutcome::Lost | TrueOutcome::Any);
    let judged = host.pings().filter(|ping| ping.end <= now);
    let mut pings = judged.skip_while(|ping| !is_missed(ping)).peekable();
    let mut first = 0;
    while let Some(ping) = pings.next_if(is_missed) {
        first = ping.end;
    }
    if pings.peek().is_some() { first } else { 0 }
}

/// Returns whether pings, the newest first, made a target dead and none after them made it up again.
fn is_still_dead(class: &Class, pings: &[SentPing]) -> bool {
    let is_up = |pings: &[SentPing]| {
        let last = pings.get(..class.policy.up_after.into());
        let is_good =
            |ping: &SentPing| matches!(ping.outcome, TrueOutcome::Good | TrueOutcome::Loaded);
        last.is_some_and(|last| last.iter().all(is_good))
    };
    let mut moments = (0..pings.len()).map(|at| &pings[at..]);
    let last = moments.find(|pings| is_up(pings) || is_reason(State::Dead, class, pings));
    // Else it may have been so before the first of them.
    last.is_none_or(|pings| is_reason(State::Dead, class, pings))
}

/// Returns whether the last of these pings, the newest first, were all answered by a host that was dead before, but not in time.
fn ends_death_late(class: &Class, pings: &[SentPing]) -> bool {
    let count = class.policy.critical_after.max(class.policy.up_after);
    let Some((last, before)) = pings.split_at_checked(count.into()) else {
        return false;
    };
    let are_answered = last.iter().all(|ping| ping.outcome != TrueOutcome::Lost);
    let is_late = |ping: &SentPing| matches!(ping.outcome, TrueOutcome::Late | TrueOutcome::Any);
    are_answered && last.iter().any(is_late) && is_still_dead(class, before)
}

/// Returns whether pings, the newest first, are a reason for this state.
fn is_reason(to: State, class: &Class, pings: &[SentPing]) -> bool {
    use TrueOutcome::{Any, Good, Late, Loaded, Lost};
    let policy = class.policy;
    let are = |count: u32, skipped: &[TrueOutcome], allowed: &[TrueOutcome]| {
        let told = pings.iter().map(|ping| ping.outcome);
        let mut told = told.filter(|outcome| !skipped.contains(outcome));
        (0..count).all(|_| told.next().is_some_and(|outcome| allowed.contains(&outcome)))
    };
    match to {
        State::Up => {
            are(policy.up_after.into(), &[Any], &[Good, Loaded])
                || are(policy.up_after.into(), &[], &[Any, Good, Loaded])
        }
        State::Overloaded => are(policy.critical_after.into(), &[Lost], &[Late, Loaded, Any]),
        State::Critical => are(policy.critical_after.into(), &[], &[Lost, Any]),
        _ => are(policy.dead_after, &[], &[Lost, Any]),
    }
}

/// Returns whether the beats justify that a service is told to be `to` at `now` (ns).
pub fn is_service_justified(
    to: State,
    class: &Class,
    host: &SimulatedHost,
    beating: ServiceTruth,
    now: u64,
) -> bool {
    let Some(service) = class.services.first() else {
        return true;
    };
    let limits = service.policy.limits(0);
    let silent = now.saturating_sub(beating.heard);
    match to {
        // After a stall, each of the beats that waited is judged by the time at which it came.
        State::Up => silent < limits.overdue + RECHECK || now <= host.hidden_until,
        State::Critical => silent >= limits.overdue || beating.announces,
        State::Dead if beating.may_have_failed(now) => true,
        State::Dead => {
            // Silence that a link of the monitor's own caused is nobody's.
            let [from, until] = host.cut_off;
            let was_silent = beating.heard + limits.timeout <= from + RECHECK;
            // Nor does a short one matter to a long session whose next beat was not due yet.
            let is_early = limits.timeout >= 3_600 * SECOND
                && until - from <= 300 * SECOND
                && until + limits.timeout < beating.heard + 2 * limits.interval;
            let is_over = now >= beating.quiet_until;
            let is_counted = was_silent || is_early || now >= until + limits.timeout;
            is_over && silent >= limits.timeout && is_counted
        }
        State::Unknown => now <= host.hidden_until + limits.timeout + SECOND,
        _ => false,
    }
}
