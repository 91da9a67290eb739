//! Keeps the reason of an incident's failed checks or probe up to date. A later reason is only in
//! the sentence, so it changes no label and decides nothing.

use std::{cmp::Reverse, time::Duration};

use heartprobe_verdicts::{
    agent_note::REPEAT_INTERVAL, cause::CauseKind, check_failure::FailedCheck,
};
use probe_common::index::TargetIndex;

use super::{figures::note_crash_loop, ledger::Ledger};
use crate::{
    IncidentKind, Pattern, ServiceFault,
    tracker::{
        clocks::Clocks,
        values::{Clock, OpenIncident, ServiceClock, Step, Times, class_of},
    },
};

/// How often the reasons are read. No verdict reports a new one.
const INTERVAL: Duration = Duration::from_secs(2);

/// How many hosts stand for all.
const SAMPLE: usize = 100;

/// How long a reason stays while services are dead without one. At a recovery, the reason is
/// withdrawn just before the verdict, and the incident must keep it.
const GRACE: Duration = Duration::from_secs(4);

pub fn update(step: &Step<'_>, ledger: &mut Ledger, clocks: &Clocks) {
    let Times { clock, watching, .. } = ledger.times();
    for open in &mut ledger.open {
        follow_probe(step, open);
    }
    if step.view.fleet().services.is_empty() {
        return;
    }
    for open in &mut ledger.open {
        let headline = open.headline();
        let may_have_checks = match headline.kind {
            IncidentKind::Down | IncidentKind::Zombie | IncidentKind::Service => true,
            IncidentKind::Flapping => open.incident.crash_loop.is_some(),
            _ => false,
        };
        if may_have_checks && headline.pattern == Pattern::Outage && open.checks_due <= clock {
            open.checks_due = clock + INTERVAL;
            if open.headline().is_single() {
                let host: Vec<_> = open.affected().collect();
                note_crash_loop(step, open, &host);
            }
            read(step, open, clocks, clock, watching);
        }
        remember(open);
    }
}

/// Notes why the probe of an incident's only host fails now. A refused port can turn into an error
/// status without a change of the verdict.
fn follow_probe(step: &Step<'_>, open: &mut OpenIncident) {
    let is_of_probe = |kind| matches!(kind, CauseKind::PortClosed | CauseKind::Failed);
    let facts = &open.headline().facts;
    if !open.headline().is_single() || !facts.kind.is_some_and(is_of_probe) {
        return;
    }
    let cause = open.affected().next().and_then(|host| step.view.cause(host));
    let Some(cause) = cause.filter(|cause| is_of_probe(cause.kind())) else {
        return;
    };
    let is_first = open.headline().lasting_cause().starts_with(&cause.words());
    let later = (!is_first).then(|| cause.to_string());
    if later != open.incident.later_cause {
        open.edit().later_cause = later;
    }
}

/// Keeps the first reason, and that of most hosts. The closing message counts all hosts, so it must
/// not have the reason of the last one.
fn remember(open: &mut OpenIncident) {
    if !open.is_changed {
        return;
    }
    if open.recovered.is_none() {
        open.check_of_most.clone_from(&open.incident.check);
        if open.incident.first_check.is_none() && open.incident.repeats == 0 && !open.has_ebbed {
            open.edit().first_check = open.check_of_most.clone();
        }
    } else if open.incident.check != open.check_of_most && open.count() == 0 {
        open.edit().check = open.check_of_most.clone();
    }
}

/// Returns the known reasons for the services of a member that its incident is about; `None` if
/// the host has no dead service.
fn of_member(
    step: &Step<'_>,
    open: &OpenIncident,
    clocks: &Clocks,
    host: TargetIndex,
) -> Option<Vec<FailedCheck>> {
    // Only a host without pings can be down because of a check.
    let is_pinged = class_of(step.view.fleet(), host).is_some_and(|class| class.pinged);
    if open.headline().kind == IncidentKind::Down && is_pinged {
        return None;
    }
    let is_flapping = open.headline().kind == IncidentKind::Flapping;
    let named: Vec<_> = match &open.incident.crash_loop {
        Some(crashes) if is_flapping => vec![&*crashes.service],
        _ => open.services_of(host).collect(),
    };
    let has_page = |name: &str| {
        let service = clocks.get(host).and_then(|state| state.services.get(name));
        service.is_some_and(ServiceClock::is_covered)
    };
    let mut checks = step.view.failed_checks(host)?;
    if let Some(service) = &open.headline().service {
        checks.retain(|check| *check.service == **service);
    } else if named.iter().all(|&name| name == ServiceFault::PROBE) {
        checks.retain(|check| !has_page(&check.service));
    } else {
        checks.retain(|check| named.contains(&&*check.service));
    }
    Some(checks)
}

fn read(step: &Step<'_>, open: &mut OpenIncident, clocks: &Clocks, clock: Clock, watching: Clock) {
    let sample = open.affected().step_by(open.members().count() / SAMPLE + 1);
    let found: Vec<_> = sample.filter_map(|host| of_member(step, open, clocks, host)).collect();
    let has_dead = !found.is_empty();
    let without_reason = found.iter().filter(|checks| checks.is_empty()).count();
    let check = most_common(found.concat(), without_reason);
    let is_unexplained = has_dead && check.is_none();
    let since = open.unexplained_since.unwrap_or(clock);
    open.unexplained_since = is_unexplained.then_some(since);
    let is_news = match (&check, &open.incident.check) {
        // Each new text is a new series in Prometheus, and a line may have a timestamp.
        (Some(new), Some(old)) => {
            !is_alike(new, old) || new.failure.output.is_empty() != old.failure.output.is_empty()
        }
        // A monitor that has just started has yet to hear the reasons again.
        (None, Some(_)) => is_unexplained && clock >= since.max(watching + REPEAT_INTERVAL) + GRACE,
        (new, None) => new.is_some(),
    };
    if is_news {
        open.edit().check = check;
    }
}

fn is_alike(one: &FailedCheck, other: &FailedCheck) -> bool {
    one.service == other.service && one.failure.reason() == other.failure.reason()
}

/// Returns the most common reason, with its most common output; `None` if more hosts are
/// `without_reason`. The order of hosts does not matter, because the monitors of a cluster number
/// them differently.
fn most_common(mut checks: Vec<FailedCheck>, without_reason: usize) -> Option<FailedCheck> {
    checks.sort_unstable();
    let alike = checks
        .chunk_by(is_alike)
        .filter(|alike| alike.len() >= without_reason)
        .min_by_key(|alike| Reverse(alike.len()))?;
    let equal = alike.chunk_by(FailedCheck::eq);
    Some(equal.max_by_key(|equal| equal.len())?[0].clone())
}
