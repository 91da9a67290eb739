//! The minute in which a silent host must not be restarted yet.

use super::{
    DETECTION, MINUTE,
    truth::{Truth, before},
};
use crate::{
    fleet::{SWITCHES, Set, with_children},
    scenario::{Event, Seconds},
};

/// Returns the hosts whose silence the monitors must still doubt at `now`.
pub fn unsettled(truth: &Truth<'_>, now: Seconds) -> Set {
    let recent = before(now, MINUTE - 1).filter(|&time| time > DETECTION);
    recent.fold(0, |all, time| {
        all | behind_returned_switch(truth, time, now) | without_monitor(truth, time, now)
    })
}

/// Returns the hosts whose dead switch has answered since `time`.
fn behind_returned_switch(truth: &Truth<'_>, time: Seconds, now: Seconds) -> Set {
    // A monitor that restarts forgets the return, which is a known fault.
    if !truth.is_calm(time - DETECTION..=now) {
        return 0;
    }
    let switches = *SWITCHES
        & truth.always(before(time - 1, DETECTION), |facts| facts.dead)
        & truth.always(time..=now, |facts| !facts.maybe_down)
        & truth.always(time - DETECTION..=now, |facts| facts.listed_everywhere & !facts.relisted);
    with_children(switches) & !switches
}

/// Returns the hosts that were reached until one monitor ended at `time`, if nothing else happened.
fn without_monitor(truth: &Truth<'_>, time: Seconds, now: Seconds) -> Set {
    let scenario = truth.scenario;
    let earlier = before(time - 1, DETECTION);
    let changes = |event: &&Event| {
        (time - DETECTION..now).any(|at| event.is_active(at) != event.is_active(now))
    };
    match scenario.events.iter().filter(changes).collect::<Vec<_>>()[..] {
        [event]
            if event.fault.ends_process()
                && event.start == time
                && event.monitors.is_power_of_two()
                && truth.is_calm(earlier.clone()) =>
        {
            truth.always(earlier, |facts| !facts.maybe_dead)
        }
        _ => 0,
    }
}
