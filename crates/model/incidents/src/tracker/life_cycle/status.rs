//! Says whether a member still fails, has recovered, or needs another incident.

use std::time::Duration;

use heartprobe_fleet::Group;
use heartprobe_verdicts::host::AGENT;
use probe_common::index::TargetIndex;

use crate::{
    Headline, HostCondition, Incident, IncidentKind, Pattern, Symptom,
    tracker::{
        clocks::{host::HostState, known::KnownHosts},
        due::{elastic, groups::Groups},
        thresholds::STARTING,
        values::{Clock, Member, MemberId, Past, Status, Step, Topic},
    },
};

/// Translates the condition of a host for one incident.
pub fn of_host(
    known: KnownHosts<'_>,
    headline: &Headline,
    has_flapped: bool,
    host: TargetIndex,
    member: &Member,
) -> Status {
    let kind = headline.kind;
    let is_ticket = headline.pattern == Pattern::NeverAnswered;
    let condition = match known.inventory.unjudged(host) {
        Some(_) => &HostCondition::Unknown,
        None => known.clocks.condition(host),
    };
    let unclear =
        if member.is_affected || !kind.is_outage() { Status::Unclear } else { Status::Well };
    let Some(topic) = Topic::of_condition(condition) else {
        let is_out = known.clocks.get(host).is_some_and(HostState::is_out);
        return match condition {
            HostCondition::Maintenance => Status::Withdrawn,
            // A host that was renamed or listed again keeps its state until its next verdict.
            HostCondition::Unknown if is_out && kind.is_outage() && !is_ticket => Status::Failing,
            HostCondition::Unknown => unclear,
            HostCondition::Improving if !kind.is_outage() => unclear,
            _ => Status::Well,
        };
    };
    match topic.kind {
        _ if is_ticket && known.clocks.history(host).past == Past::Answered => Status::Well,
        // Its service may have failed again.
        IncidentKind::Unwatched if !kind.is_silence() => Status::Unclear,
        IncidentKind::Unwatched if known.reaches(headline, host) => Status::Failing,
        // A tunnel that comes up and passes nothing is still the same outage.
        IncidentKind::Down
            if headline.scope.unwatched_cause() == Some(Symptom::UNREACHABLE)
                && !is_ticket
                && member.is_affected
                && known.reaches(headline, host) =>
        {
            Status::Failing
        }
        // The monitor can probe the host again, so a death needs a page of its own.
        IncidentKind::Down if kind == IncidentKind::Unwatched => match condition {
            HostCondition::Symptom(_) if member.is_affected => Status::Unannounced,
            _ => unclear,
        },
        current if kind == IncidentKind::Unwatched && current != kind => Status::Well,
        // The host is back, and the services that it lacks have their own incidents.
        current
            if kind == IncidentKind::Down
                && current.is_of_services()
                && known.clocks.get(host).is_some_and(HostState::has_only_paged_services) =>
        {
            Status::Well
        }
        // Something worse hides whether it has recovered.
        current if current < kind && !matches!(condition, HostCondition::Suspect(_)) => unclear,
        current if current == kind && !topic.matches(headline) => Status::Well,
        current if current.is_outage() && !known.reaches(headline, host) => Status::Unannounced,
        current if current == kind || current == IncidentKind::Zombie && member.is_zombie => {
            Status::Failing
        }
        IncidentKind::Flapping if has_flapped => Status::Well,
        _ if matches!(condition, HostCondition::Suspect(_)) => Status::Well,
        // A host that boots is a zombie until its services have started.
        current => Status::LessSevere { is_affected: current.is_outage() },
    }
}

/// Returns the status of a host whose symptom `min_up` excuses.
pub fn of_spare(
    known: KnownHosts<'_>,
    groups: &Groups,
    headline: &Headline,
    host: TargetIndex,
) -> Option<Status> {
    if !known.is_elastic(host) {
        return None;
    }
    let fleet = known.fleet;
    let kind = Topic::of_condition(known.clocks.condition(host))?.kind;
    if headline.pattern != Pattern::Outage || !elastic::heeds(fleet, host, headline.kind) {
        return Some(Status::Withdrawn);
    }
    if !elastic::heeds(fleet, host, kind) {
        return Some(Status::Well);
    }
    let is_out = kind.is_outage() && known.clocks.symptom(host).is_some();
    (is_out && !groups.elastic.needs(fleet, host)).then_some(Status::Withdrawn)
}

/// Returns the status of a host that answers, by the services that an incident has `named`.
pub fn of_services(
    known: KnownHosts<'_>,
    step: &Step<'_>,
    headline: &Headline,
    host: TargetIndex,
    named: &[String],
) -> Option<Status> {
    if named.is_empty() {
        return None;
    }
    let state = known.clocks.get(host)?;
    let is_named = |service: &str| named.iter().any(|name| name == service);
    let is_agent_back = is_named(AGENT) && !state.services.is_dead(AGENT);
    // Without the service `agent`, blocked heartbeats show in the death of all services.
    let is_heard_again = || {
        let names = || known.fleet.services_of(host).map(|(_, service)| &*service.name);
        !is_named(AGENT) && names().all(is_named) && names().any(|name| state.services.works(name))
    };
    let kind =
        known.clocks.symptom(host).map(|symptom| symptom.kind).filter(|kind| kind.is_of_services());
    match (state.services.status(named)?, kind) {
        (Status::Failing, Some(kind))
            if kind >= headline.kind && !known.reaches_with(headline, host, kind) =>
        {
            Some(Status::Unannounced)
        }
        // While no heartbeat arrived, nobody could know that a service had failed by itself. Unless
        // a returned agent reports that, the service may only be the last to recover.
        (Status::Failing, Some(_))
            if state.lacks_only_services() && (is_agent_back || is_heard_again()) =>
        {
            let has_reason = step.view.failed_checks(host).is_some_and(|checks| !checks.is_empty());
            Some(if is_agent_back && has_reason {
                Status::Unannounced
            } else {
                Status::LessSevere { is_affected: true }
            })
        }
        (status, Some(_)) | (status @ Status::Withdrawn, _) => Some(status),
        _ => None,
    }
}

/// Returns whether a `status` would end an outage although the host, or a service that the incident
/// has `named`, is in doubt. `unknown` is never a recovery.
pub fn is_unproven_recovery(
    status: Status,
    step: &Step<'_>,
    headline: &Headline,
    host: TargetIndex,
    named: &[String],
) -> bool {
    let mut subjects = named.iter().map(|name| Some(&**name)).chain([None]);
    matches!(status, Status::Well | Status::LessSevere { is_affected: false })
        && (headline.kind == IncidentKind::Down || headline.kind.is_of_services())
        && subjects.any(|service| step.view.is_in_doubt(host, service))
}

/// Returns [`Status::Starting`] for a host that counts as well, but has not been seen to work yet.
/// Services that were unknown behind a dead parent may start minutes after their host.
pub fn unless_starting(
    status: Status,
    known: KnownHosts<'_>,
    step: &Step<'_>,
    headline: &Headline,
    host: TargetIndex,
    member: &Member,
    clock: Clock,
) -> Status {
    let is_in_doubt = || {
        let mut services = known.fleet.services_of(host);
        *known.clocks.condition(host) == HostCondition::Unknown
            || services.any(|(_, service)| step.view.is_in_doubt(host, Some(&service.name)))
    };
    let is_starting = status == Status::Well
        && !member.is_released
        && headline.kind.is_silence()
        && member.well_since.is_none_or(|since| clock < since + STARTING)
        && is_in_doubt();
    if is_starting { Status::Starting } else { status }
}

/// Returns the age of the verdict by which a failing member has the symptom of its incident.
pub fn verdict_age(
    known: KnownHosts<'_>,
    step: &Step<'_>,
    headline: &Headline,
    subject: MemberId,
) -> Option<Duration> {
    let MemberId::Host(host) = subject else {
        return Some(Duration::ZERO);
    };
    let symptom = known.clocks.symptom(host)?;
    let is_unknown = symptom.kind == IncidentKind::Unwatched && symptom.kind != headline.kind;
    (!is_unknown).then(|| step.age_of(symptom.since))
}

/// A removed host keeps its page open while its group lacks working hosts, or rule 3 counts it.
pub fn of_removed(
    known: KnownHosts<'_>,
    groups: &Groups,
    step: &Step<'_>,
    incident: &Incident,
    member: &Member,
    clock: Clock,
) -> Status {
    let headline = &incident.headline;
    let record = known.inventory.records.0.get(&member.key);
    let Some(record) = record.filter(|_| member.is_affected) else {
        return if member.is_affected && !known.fleet.unread.is_empty() {
            Status::Unclear
        } else {
            Status::Withdrawn
        };
    };
    let short = groups.short.get(&record.group).map(|shortage| &*shortage.group.name);
    let mut named = incident.groups.iter().map(String::as_str);
    let group = short.or_else(|| named.find(|name| Group::key(name) == record.group));
    let mut labels =
        record.removed.as_ref().map_or(&headline.labels, |removed| &removed.labels).clone();
    labels.extend(group.map(|name| ("group".to_owned(), name.to_owned())));
    let is_page = headline.kind.is_outage() && headline.pattern == Pattern::Outage;
    // A group whose services have paged becomes short only when it is counted after the removal.
    let has_just_left = record.left == Some(clock) && record.services.fail_without_probe();
    if step.view.excuses(member.key, &labels) {
        Status::Withdrawn
    } else if record.removed.is_some() || is_page && group.is_some_and(|name| groups.is_short(name))
    {
        Status::Failing
    } else if record.left.is_none()
        || has_just_left
        || group.is_some_and(|name| known.fleet.is_incomplete(name))
    {
        Status::Unclear
    } else {
        Status::Withdrawn
    }
}
