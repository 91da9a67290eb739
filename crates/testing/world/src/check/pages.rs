//! Each page has a reason, comes once, and ends honestly.

use super::{
    DELIVERY, DETECTION, Promise, Violation,
    alerts::Alert,
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{SERVICES, SWITCHES, Set, describe, with_children},
    scenario::{Fault, Seconds},
};

pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Vec<Violation> {
    let mut found = Vec::new();
    for (index, alert) in alerts.iter().enumerate() {
        let mut report = |promise: Promise, at, text: &str| {
            found.push(promise.broken(at, format!("[{}] {text}", alert.starts[0].body.target)));
        };
        if alert.is_page() && alert.scope != 0 && accused(truth, alert) == 0 {
            report(
                Promise::NoFalsePage,
                alert.written,
                "pages, but its hosts work or are excused",
            );
        }
        if alert.is_page()
            && alerts[..index]
                .iter()
                .any(|earlier| repeats(truth, earlier, alert))
        {
            report(
                Promise::FewPages,
                alert.written,
                "repeats a page, and nothing new has failed",
            );
        }
        let again = alert.starts[1..].iter().find(|message| message.is_page());
        if let Some(again) = again.filter(|own| truth.is_calm(alert.written..=own.received)) {
            report(
                Promise::FewPages,
                again.received,
                "is sent twice by sound monitors",
            );
        }
        if let Some(end) = alert.end.filter(|end| end.is_recovery()) {
            let down = left_behind(truth, alerts, alert, end.written());
            if down != 0 {
                let text = format!(
                    "is called recovered, but these are down: {}",
                    describe(down)
                );
                report(Promise::TrueRecovery, end.received, &text);
            }
        }
    }
    found.extend(check_total(truth, alerts));
    found
}

/// Returns the hosts that may have the symptom of an alert.
pub fn may_have_symptom(alert: &Alert<'_>, facts: &Facts) -> Set {
    match &*alert.notice.kind {
        _ if alert.is_about_a_group() => {
            facts.maybe_unwell() | !facts.listed_everywhere | moved(alert, facts)
        }
        "down" => facts.maybe_down,
        _ => facts.maybe_unwell(),
    }
}

/// Returns the hosts that are missing from the alert's group because they are in another.
fn moved(alert: &Alert<'_>, facts: &Facts) -> Set {
    if alert.notice.scope.contains(crate::fleet::SPARE) {
        !facts.moved
    } else {
        facts.moved
    }
}

/// Returns the hosts that can justify a page.
fn accused(truth: &Truth<'_>, alert: &Alert<'_>) -> Set {
    let suspects = truth.believed(alert.written, alert.evidence_window(truth), |own| {
        may_have_symptom(alert, own)
    });
    // A window can get lost with its monitor, and it selects hosts by name.
    let events = truth.scenario.events.iter();
    let may_lose_window =
        |fault: Fault| fault.is_of_monitors() || matches!(fault, Fault::Rename | Fault::Unlist);
    let is_reliable = !events.map(|event| event.fault).any(may_lose_window);
    // A switch's window does not cover a host that has died by itself.
    let deaths = truth
        .scenario
        .events
        .iter()
        .filter(|event| matches!(event.fault, Fault::PowerOff | Fault::Shutdown));
    let alone = deaths.fold(0, |all, event| {
        all | event.hosts & !with_children(event.hosts & *SWITCHES)
    });
    let excused = truth.always(before(alert.written, DETECTION), |own| {
        let absent = if alert.is_about_a_group() {
            moved(alert, own)
        } else {
            0
        };
        (own.in_maintenance | own.excused & !alone) & !own.maybe_unwatched & !absent
    });
    // The hosts of an elastic group page only as a group.
    let elastic = if alert.notice.rule == "min_up" {
        0
    } else {
        truth.scenario.settings.elastic() & !truth.ever(0..=alert.written, |own| own.moved)
    };
    alert.hosts & suspects & !elastic & if is_reliable { !excused } else { Set::MAX }
}

/// Returns whether a page says the same as an `earlier` one, although no host has changed.
fn repeats(truth: &Truth<'_>, earlier: &Alert<'_>, alert: &Alert<'_>) -> bool {
    let (old, new) = (earlier.notice, alert.notice);
    let is_same = earlier.is_page()
        && (&old.kind, earlier.scope, earlier.hosts) == (&new.kind, alert.scope, alert.hosts)
        && earlier.is_about_a_group() == alert.is_about_a_group()
        && (!alert.is_about_a_group() || old.scope == new.scope)
        && SERVICES
            .iter()
            .all(|own| earlier.is_about_service(own) == alert.is_about_service(own));
    if !is_same || alert.scope == 0 {
        return false;
    }
    // A host of a shared scope that failed just before the first page may have missed it.
    let margin = if alert.scope.count_ones() > 1 {
        DETECTION + DELIVERY
    } else {
        0
    };
    let period = earlier.written.saturating_sub(margin)..=alert.written;
    let first = truth.at(earlier.written);
    let condition = |own: &Facts| {
        let unlisted = if own.is_disturbed { 0 } else { !own.watched };
        let hosts = [
            own.down,
            own.maybe_down,
            own.excused,
            own.known,
            unlisted,
            own.readdressed & own.maybe_dead,
            if alert.is_about_a_group() {
                own.moved
            } else {
                0
            },
        ];
        (
            hosts.map(|set| set & alert.hosts),
            own.stopped.map(|set| set & alert.hosts),
        )
    };
    // Hosts that fail in one second are one outage, so a single change within the margin is none.
    let conditions: Vec<_> = truth.during(period.clone()).map(condition).collect();
    let changes = conditions
        .windows(2)
        .filter(|pair| pair[0] != pair[1])
        .count();
    let was_well = truth.at(*period.start()).maybe_unwell() & alert.hosts == 0;
    // Hosts that have announced a restart, or cannot be judged, are due at other times.
    let staggered =
        (first.restarting | first.maybe_down & !first.dead | first.maybe_down & !first.known)
            & alert.hosts;
    changes <= usize::from(was_well)
        && (staggered == 0 || margin == 0)
        && !truth.during(period).any(|own| own.has_amnesia)
        // Monitors that do not hear each other can open the same incident twice.
        && (old.url.split('/').nth(2) == new.url.split('/').nth(2) || truth.is_calm(before(earlier.written, DELIVERY)))
}

/// Returns the hosts that were down from before an alert until its `end`, and have no other alert.
fn left_behind(truth: &Truth<'_>, alerts: &[Alert<'_>], alert: &Alert<'_>, end: Seconds) -> Set {
    let failing = |facts: &Facts| match &*alert.notice.kind {
        "down" => facts.dead,
        "unwatched" => facts.down & !facts.dead & !facts.restarting,
        _ => {
            let services = SERVICES.iter().zip(facts.stopped);
            let named = services.filter(|(name, _)| alert.is_about_service(name));
            named.fold(0, |all, (_, stopped)| all | stopped)
        }
    };
    // The only host of an alert is certainly in it.
    let counted = match alert.hosts.count_ones() {
        1 => alert.hosts,
        _ => truth.always(before(alert.written, DETECTION), |own| {
            // A host that is down cannot show that its service has stopped.
            let hidden = if alert.is_about_hosts() { 0 } else { own.down };
            failing(own) & own.watched & own.known & !own.excused & !own.relisted & !hidden
        }),
    };
    let others = alerts.iter().filter(|other| {
        let has_ended = other
            .end
            .is_some_and(|own| own.written() + u32::from(!own.is_recovery()) <= end);
        let is_as_bad = other.is_about_hosts() || !alert.is_about_hosts();
        other.is_page() && is_as_bad && other.written <= end + 1 && !has_ended
    });
    let elsewhere = others.fold(0, |all, other| all | other.hosts);
    let is_about_outage = alert.is_page() && !alert.is_about_a_group();
    let down = truth.always(alert.written..=end, failing);
    if is_about_outage {
        alert.hosts & counted & down & !elsewhere & !truth.scenario.settings.elastic()
    } else {
        0
    }
}

/// Each occurrence of a fault may page each team for each rack once.
fn check_total(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Option<Violation> {
    let settings = truth.scenario.settings;
    let teams = if settings.owners { 3 } else { 1 };
    let allowed = truth.scenario.events.iter().map(|event| {
        let hosts = crate::fleet::with_children(event.hosts).count_ones();
        event.times
            * if hosts == 0 {
                4 * teams + settings.monitors as u32
            } else {
                (hosts + 1).min(4 * teams)
            }
    });
    let allowed = allowed.sum::<u32>() as usize;
    let excess = alerts.iter().filter(|alert| alert.is_page()).nth(allowed)?;
    Some(Promise::FewPages.broken(
        excess.written,
        format!("these faults justify only {allowed} pages"),
    ))
}
