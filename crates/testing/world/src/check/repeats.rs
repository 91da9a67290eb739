//! One outage pages once.

use super::{
    DELIVERY, DETECTION, Promise, Violation,
    alerts::Alert,
    truth::{Facts, Truth, before},
};
use crate::fleet::{ALL, SERVICES, Set};

pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Vec<Violation> {
    let mut found = Vec::from_iter(check_total(truth, alerts));
    for (index, alert) in alerts.iter().enumerate().filter(|(_, alert)| alert.is_page()) {
        let mut report = |at, text| found.push(alert.breaks(Promise::FewPages, at, text));
        let mut earlier: Vec<_> =
            alerts[..index].iter().filter(|other| must_know(truth, other, alert)).collect();
        // What is still down at the end of a silence pages again.
        let unsilenced = alerts.iter().filter(|other| {
            other.unsilenced.is_some_and(|end| other.written < end && end <= alert.written)
                && !alerts[..index].iter().any(|next| succeeds(next, other, alert))
        });
        let owed = unsilenced.fold(0, |all, other| all | other.hosts);
        earlier.retain(|other| other.hosts & owed == 0);
        if earlier.iter().any(|other| repeats(truth, other, alert)) {
            report(alert.written, "repeats a page, and nothing new has failed");
        } else if has_no_new_host(truth, &earlier, alert) {
            report(alert.written, "pages only for hosts whose earlier page still holds");
        }
        let again = alert.starts[1..].iter().find(|message| message.is_page());
        if let Some(again) = again.filter(|message| truth.is_calm(alert.written..=message.received))
        {
            report(again.received, "is sent twice by sound monitors");
        }
    }
    found
}

/// Returns whether `next` has already said after the end of a silence what an `alert` says.
fn succeeds(next: &Alert<'_>, silenced: &Alert<'_>, alert: &Alert<'_>) -> bool {
    silenced.unsilenced.is_some_and(|end| end <= next.written)
        && next.unsilenced.is_none()
        && (next.hosts, &next.notice.summary) == (alert.hosts, &alert.notice.summary)
}

/// Monitors that do not hear each other can open the same incident twice.
fn must_know(truth: &Truth<'_>, earlier: &Alert<'_>, alert: &Alert<'_>) -> bool {
    let [old, new] = [earlier, alert].map(|page| page.notice.url.split('/').nth(2));
    let have_met = || {
        (earlier.written + DELIVERY..=alert.written).any(|now| truth.is_calm(before(now, DELIVERY)))
    };
    old == new || truth.is_calm(before(earlier.written, DELIVERY)) || have_met()
}

/// Returns whether all hosts of a page have only relapsed or stayed down since `earlier` pages,
/// whatever their scopes. So the page of a group can repeat those of its hosts.
fn has_no_new_host(truth: &Truth<'_>, earlier: &[&Alert<'_>], alert: &Alert<'_>) -> bool {
    // Such an incident takes over from a larger one, which ends.
    if alert.notice.rule == "still_down" {
        return false;
    }
    let mut alike = earlier
        .iter()
        .copied()
        .filter(|other| other.written < alert.written && has_same_symptom(other, alert));
    let paged = alike.clone().fold(0, |all, other| {
        let others = alike.clone().filter(|third| !std::ptr::eq(*third, other));
        let elsewhere = others.fold(0, |all, third| all | third.hosts);
        all | other.unresolved(truth, alert.written) & covered(truth, other, alert, elsewhere)
    });
    // A page for hosts that have moved on says nothing about the group that they have left.
    let left = if alert.is_about_a_group() { alert.moved(truth.at(alert.written)) } else { 0 };
    let suspects = alert.suspects(truth);
    // A zombie pages again for each further service.
    let has_further_service = |other: &Alert<'_>| {
        let old = truth.at(other.written.saturating_sub(DETECTION / 2)).stopped;
        truth.during(other.written..=alert.written).any(|facts| {
            let stopped = facts.stopped.iter().zip(old);
            stopped.fold(facts.misnamed | facts.replaced, |all, (new, old)| all | new & !old)
                & suspects
                != 0
        })
    };
    let is_news = alert.notice.kind == "zombie" && alike.any(has_further_service);
    !is_news && suspects != 0 && suspects & (left | !paged) == 0
}

/// Returns the hosts that an `earlier` page certainly covers when another `alert` is written: all
/// in a relapse that is shorter than `resolve_after`, and otherwise those that have not worked
/// since. Hosts that may have paged `elsewhere` do not count towards a relapse.
fn covered(truth: &Truth<'_>, earlier: &Alert<'_>, alert: &Alert<'_>, elsewhere: Set) -> Set {
    let period = earlier.written..=alert.written;
    let later = truth.ever(period.clone(), |facts| earlier.may_have_symptom(facts));
    let peak = (earlier.suspects(truth) | earlier.hosts & later).count_ones();
    let failing = truth.always(before(alert.written, DETECTION / 2), |facts| {
        earlier.have_symptom(facts) & facts.accountable()
    });
    let stayed_down = truth.always(period, |facts| earlier.have_symptom(facts));
    let relapsed = failing & earlier.unresolved(truth, alert.written) & !elsewhere & !stayed_down;
    let is_relapse = earlier.scope.count_ones() < 2 || 2 * relapsed.count_ones() > peak;

    // A verdict outlasts its outage until the next ping.
    let start = alert.written.saturating_sub(truth.scenario.settings.resolve_after);
    let allowance = start..=alert.written.saturating_sub(DETECTION / 2).max(start);
    let lasting = truth.always(allowance, |facts| earlier.may_have_symptom(facts));
    let is_excused = is_relapse && lasting & earlier.hosts & !stayed_down == 0;
    // A host that has moved to another page is not part of the relapse.
    if is_excused { ALL & !elsewhere | stayed_down } else { stayed_down }
}

fn has_same_symptom(one: &Alert<'_>, other: &Alert<'_>) -> bool {
    one.notice.kind == other.notice.kind
        && SERVICES
            .iter()
            .all(|service| one.is_about_service(service) == other.is_about_service(service))
}

/// Returns whether a page says the same as an `earlier` one, although no host has changed.
fn repeats(truth: &Truth<'_>, earlier: &Alert<'_>, alert: &Alert<'_>) -> bool {
    let old = earlier.notice;
    let new = alert.notice;
    let is_same = earlier.is_page()
        && (earlier.scope, earlier.hosts) == (alert.scope, alert.hosts)
        && earlier.is_about_a_group() == alert.is_about_a_group()
        && (!alert.is_about_a_group() || old.scope == new.scope)
        && (!earlier.leaves_some_working() || alert.leaves_some_working())
        && has_same_symptom(earlier, alert);
    if !is_same || alert.scope == 0 {
        return false;
    }
    // A host of a shared scope that failed just before the first page may have missed it.
    let margin = if alert.scope.count_ones() > 1 { DETECTION + DELIVERY } else { 0 };
    let period = earlier.written.saturating_sub(margin)..=alert.written;
    let first = truth.at(earlier.written);
    let condition = |facts: &Facts| {
        let unlisted = if facts.is_disturbed { 0 } else { !facts.watched };
        let hosts = [
            facts.down,
            facts.maybe_down,
            facts.excused,
            facts.known,
            unlisted,
            facts.readdressed & facts.maybe_dead,
            if alert.is_about_a_group() { facts.moved } else { 0 },
        ];
        (hosts.map(|set| set & alert.hosts), facts.stopped.map(|set| set & alert.hosts))
    };
    // Hosts that fail in one second are one outage, so a single change within the margin is none.
    let conditions: Vec<_> = truth.during(period.clone()).map(condition).collect();
    let changes = conditions.windows(2).filter(|pair| pair[0] != pair[1]).count();
    let was_well = truth.at(*period.start()).maybe_unwell() & alert.hosts == 0;
    // Hosts that have announced a restart, or cannot be judged, are due at other times.
    let staggered =
        (first.restarting | first.maybe_down & !first.dead | first.maybe_down & !first.known)
            & alert.hosts;
    changes <= usize::from(was_well)
        && (staggered == 0 || margin == 0)
        && !truth.during(period).any(|facts| facts.has_amnesia)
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
    Some(
        Promise::FewPages
            .broken(excess.written, format!("these faults justify only {allowed} pages")),
    )
}
