//! Each page has a reason.

use super::{
    DETECTION, Promise, Violation,
    alerts::Alert,
    truth::{Truth, before, mostly_behind},
};
use crate::{
    fleet::{SWITCHES, Set, with_children},
    scenario::Fault,
};

pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Vec<Violation> {
    let pages = alerts.iter().filter(|alert| alert.is_page() && alert.scope != 0);
    pages
        .filter(|alert| accused(truth, alert) == 0)
        .map(|alert| {
            alert.breaks(
                Promise::NoFalsePage,
                alert.written,
                "pages, but its hosts work or are excused",
            )
        })
        .collect()
}

/// Returns the hosts that can justify a page.
fn accused(truth: &Truth<'_>, alert: &Alert<'_>) -> Set {
    // A switch's window does not cover a host that has died by itself.
    let deaths = truth
        .scenario
        .events
        .iter()
        .filter(|event| matches!(event.fault, Fault::PowerOff | Fault::Shutdown));
    let alone =
        deaths.fold(0, |all, event| all | event.hosts & !with_children(event.hosts & *SWITCHES));
    let excused = truth.always(before(alert.written, DETECTION), |facts| {
        let absent = if alert.is_about_a_group() {
            alert.moved(facts) | !facts.listed_everywhere
        } else {
            0
        };
        let cutting =
            (facts.dead | facts.restarting) & mostly_behind(facts.dead & facts.listed_everywhere);
        let behind = with_children(facts.in_maintenance & cutting) & !facts.maybe_unwatched;
        (facts.in_maintenance | behind & !alone) & !absent
    });
    let elastic = super::groups::spare_hosts(truth, alert)
        & !truth.ever(0..=alert.written, |facts| facts.moved);
    alert.suspects(truth) & !elastic & !excused
}
