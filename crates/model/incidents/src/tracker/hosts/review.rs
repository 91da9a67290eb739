//! Reviews an open incident of hosts: how its members are doing, and which of them need another incident.

use std::time::Duration;

use probe_common::index::TargetIndex;

use super::{Hosts, SIMULTANEOUS, class_of, draft::FEW, troubles::Troubles};
use crate::{
    Headline, HostCondition, IncidentKind, IncidentScope, Measurement, Pattern, Severity,
    search::{Question, search},
    tracker::{
        Clock, Step,
        open::{Claim, Member, OpenIncident, Status, Subject},
    },
};

/// Members that stay down get at most this many incidents of their own, since each pages. If they need more, the incident stays open.
const MOST_SUCCESSORS: usize = 2;

/// An incident that opens later than this after its first verdict consists of hosts that stayed down after an earlier incident.
const LONGEST_DETECTION: Duration = Duration::from_mins(1);

/// For how long a trace of a member may still arrive, and how many members are asked for one.
const TRACE_TIME: Duration = Duration::from_mins(3);
const TRACED: usize = 2_000;

/// A host counts as flapping for at most 20 minutes after its last outage.
const FLAP_DECAY: Duration = Duration::from_mins(25);

/// How often the loss or delay of an incident is measured while its members stay the same. That reads every member.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// A part of a lossy scope has its own cause if it loses this many times as much as the rest.
const LOSS_FACTOR: u32 = 3;

/// A scope whose incident has reported that it went down repeatedly. The milder symptoms that this causes need no incident.
#[derive(Debug)]
pub(super) struct Flap {
    pub scope: IncidentScope,
    last: Clock,
}

impl Flap {
    pub fn is_relevant(&self, clock: Clock) -> bool {
        clock < self.last + FLAP_DECAY
    }

    /// Returns until when it explains a milder symptom.
    pub fn explains_until(&self, kind: IncidentKind, step: &Step<'_>) -> Clock {
        match kind {
            IncidentKind::Flapping => self.last + FLAP_DECAY,
            _ => self.last + step.settings.resolve_after,
        }
    }
}

/// Returns whether an incident has said that its hosts flap. A single host that is down twice does not flap yet.
fn has_flapped(open: &OpenIncident) -> bool {
    let headline = open.headline();
    headline.pattern == Pattern::Outage && open.incident.repeats > headline.is_single().into()
}

impl Hosts {
    /// Returns the members whose need for an incident may have changed.
    pub(super) fn review_incident(
        &mut self,
        step: &Step<'_>,
        open: &mut OpenIncident,
        clock: Clock,
    ) -> Vec<TargetIndex> {
        let (incident, resolve_after) = (open.incident.clone(), step.settings.resolve_after);
        let headline = &incident.headline;
        let reading = Reading {
            headline,
            troubles: &self.troubles,
            // A host that fails again after the recovery may have another cause.
            doubts_relapse: headline.pattern != Pattern::Outage
                || open.recovered.is_some() && !headline.is_single(),
            has_flapped: has_flapped(open),
            is_mixed: open.wave.is_mixed,
        };
        let mut touched =
            open.refresh(
                (clock, step.time),
                resolve_after,
                |subject, member| match subject {
                    Subject::Host(host) if !self.newcomers.is_unjudged(host) => {
                        reading.status(host, member)
                    }
                    _ => Status::Unclear,
                },
            );
        let failing: Vec<_> = open
            .affected()
            .filter(|&host| reading.has_symptom(host))
            .collect();
        let leaving = match headline.pattern {
            Pattern::Restarts => self.overdue(open, failing, clock),
            Pattern::NeverAnswered | Pattern::Monitors => Vec::new(),
            Pattern::Outage => {
                self.count_repeats(open, (clock, step.time));
                outgrown(step, open, failing, clock)
            }
        };
        for &host in &leaving {
            if let Some(member) = open.members.get_mut(&Subject::Host(host)) {
                member.claim = Claim::Leaving;
            }
        }
        touched.extend(leaving);
        if matches!(
            headline.kind,
            IncidentKind::Loss | IncidentKind::Mtu | IncidentKind::Slow
        ) {
            measure(step, open);
            open.review_at(clock + MEASURE_INTERVAL);
        }
        touched
    }

    /// Counts how often most members went down again. They then belong to the incident again: the cause is the same.
    fn count_repeats(&mut self, open: &mut OpenIncident, (clock, time): (Clock, u64)) {
        let is_relapsed = |member: &Member| !member.is_affected && member.claim == Claim::Leaving;
        let is_failing = |(host, member): &(TargetIndex, &Member)| {
            member.is_affected
                || is_relapsed(member)
                    && self
                        .troubles
                        .symptom(*host)
                        .is_none_or(|own| own.kind.is_outage())
        };
        let (failing, peak) = (
            open.hosts().filter(is_failing).count() as u32,
            open.incident.peak,
        );
        if !open.headline().kind.is_outage() || peak == 0 {
            return;
        }
        if 4 * failing < peak {
            open.wave.has_ebbed = true;
        } else if 2 * failing > peak && std::mem::take(&mut open.wave.has_ebbed) {
            let incident = open.edit();
            (incident.repeats, incident.repeated) = (incident.repeats + 1, time);
            open.wave.last_arrival = Some(clock);
            if has_flapped(open) {
                let scope = open.headline().scope.clone();
                self.flaps.retain(|flap| flap.scope != scope);
                self.flaps.push(Flap { scope, last: clock });
            }
        }
        open.wave.is_relapsing = 2 * failing > peak;
    }

    /// Returns the hosts of a rolling restart that have not come back in time.
    fn overdue(
        &mut self,
        open: &mut OpenIncident,
        mut failing: Vec<TargetIndex>,
        clock: Clock,
    ) -> Vec<TargetIndex> {
        let fleet = &*self.fleet;
        let deadline = |host: TargetIndex| {
            let (target, trouble) = (fleet.target(host)?, self.troubles.get(host)?);
            let patience = self
                .routines
                .patience(&fleet.group_of(target).name, fleet.class_of(target));
            Some(if trouble.is_overdue {
                Clock::ZERO
            } else {
                trouble.out_since? + patience
            })
        };
        let first = failing.iter().filter_map(|&host| deadline(host)).min();
        // Hosts that went down together leave together, so that they are one incident.
        let is_leaving = |host: &mut TargetIndex| {
            let window = class_of(fleet, *host)
                .map_or(Duration::ZERO, |class| class.interval * SIMULTANEOUS);
            first.is_some_and(|first| first <= clock)
                && deadline(*host).is_some_and(|own| own <= clock + window)
        };
        let leaving: Vec<_> = failing.extract_if(.., is_leaving).collect();
        if let Some(next) = failing.into_iter().filter_map(deadline).min() {
            open.review_at(next);
        }
        for &host in &leaving {
            if let Some(trouble) = self.troubles.get_mut(host) {
                trouble.is_overdue = true;
            }
        }
        leaving
    }
}

/// Translates the conditions of hosts for one incident.
struct Reading<'a> {
    headline: &'a Headline,
    troubles: &'a Troubles,
    doubts_relapse: bool,
    has_flapped: bool,
    is_mixed: bool,
}

impl Reading<'_> {
    fn has_symptom(&self, host: TargetIndex) -> bool {
        let headline = self.headline;
        self.troubles.symptom(host).is_some_and(|own| {
            (own.kind, own.service.as_deref()) == (headline.kind, headline.service.as_deref())
                // A host that restarts passes through several symptoms.
                || headline.pattern == Pattern::Restarts && own.kind.is_outage()
                || self.is_mixed && own.kind == IncidentKind::Zombie
        })
    }

    fn status(&self, host: TargetIndex, member: &Member) -> Status {
        let (kind, condition) = (self.headline.kind, self.troubles.condition(host));
        let is_failing = match condition {
            HostCondition::Suspect(suspected) => *suspected == kind,
            HostCondition::Silent => kind == IncidentKind::Down,
            _ => self.has_symptom(host),
        };
        match condition {
            _ if is_failing && self.doubts_relapse && !member.is_affected => Status::Relapsed,
            _ if is_failing => Status::Failing,
            HostCondition::Symptom(own)
                if own.kind == IncidentKind::Flapping && self.has_flapped =>
            {
                Status::Well
            }
            // A host that boots is a zombie until its services have started: that is no second outage.
            HostCondition::Symptom(own) if own.kind > kind => Status::Milder {
                is_affected: own.kind.is_outage(),
            },
            // Something worse hides whether it has recovered.
            HostCondition::Symptom(own) if own.kind < kind => Status::Unclear,
            HostCondition::Silent | HostCondition::Unknown => Status::Unclear,
            HostCondition::Maintenance => Status::Withdrawn,
            HostCondition::Symptom(_) | HostCondition::Suspect(_) | HostCondition::Well => {
                Status::Well
            }
        }
    }
}

/// Returns the failing members that have a cause of their own, or need a more urgent incident.
fn outgrown(
    step: &Step<'_>,
    open: &mut OpenIncident,
    failing: Vec<TargetIndex>,
    clock: Clock,
) -> Vec<TargetIndex> {
    if has_escalated(step, open, &failing) {
        return failing;
    }
    match open
        .recovered
        .map(|since| since + step.settings.resolve_after)
    {
        Some(due) if due > clock => open.review_at(due),
        Some(_) if has_other_causes(step, open, &failing) => return failing,
        _ => {}
    }
    lossier_parts(step, open, &failing)
}

/// Returns whether its loss has grown so much that it would be more urgent if it opened now. Its own severity cannot change.
fn has_escalated(step: &Step<'_>, open: &OpenIncident, members: &[TargetIndex]) -> bool {
    let headline = open.headline();
    let usual = open
        .incident
        .measurement
        .and_then(|measured| measured.severity(&headline.scope));
    usual
        .filter(|&usual| usual > headline.severity)
        .is_some_and(|usual| {
            let severity = |&host| {
                step.settings
                    .severity(step.view.fleet(), host, headline.kind, usual)
            };
            members
                .iter()
                .map(severity)
                .any(|severity| severity > headline.severity)
        })
}

/// Returns whether a few narrower scopes explain the members that have not recovered.
fn has_other_causes(step: &Step<'_>, open: &OpenIncident, stragglers: &[TargetIndex]) -> bool {
    let (headline, peak) = (open.headline(), open.incident.peak as usize);
    let is_of_stragglers = headline.count as usize <= FEW
        && Duration::from_millis(headline.opened.saturating_sub(headline.since))
            > step.settings.resolve_after.max(LONGEST_DETECTION);
    // Its page has named the hosts, and another one would add nothing.
    if stragglers.is_empty()
        || peak <= 2
        || is_of_stragglers
        || headline.is_single() && open.incident.evidence.behind == 0
    {
        return false;
    }
    let question = Question {
        bad: stragglers,
        explained: &[],
        topology: &step.settings.topology,
        is_plain: false,
        prefers_wider: true,
        most: MOST_SUCCESSORS + 1,
    };
    let (findings, singles) = search(&step.view.domains(), &question);
    // Scattered hosts get one incident together, which names them.
    singles.len() <= (peak / 10).clamp(1, FEW)
        && findings.len() + singles.len().min(1) <= MOST_SUCCESSORS
        && findings
            .iter()
            .all(|finding| 2 * finding.size <= open.incident.peak)
}

/// Returns the members of a lossy scope that are in a part of it with critical loss, far above that of the rest.
fn lossier_parts(
    step: &Step<'_>,
    open: &OpenIncident,
    members: &[TargetIndex],
) -> Vec<TargetIndex> {
    let headline = open.headline();
    if headline.kind != IncidentKind::Loss || headline.is_single() {
        return Vec::new();
    }
    let loss = |hosts: &[TargetIndex]| match step.view.measure(IncidentKind::Loss, hosts)? {
        measured @ Measurement::Loss { permille, .. } => {
            Some((permille, measured.severity(&headline.scope)))
        }
        _ => None,
    };
    let mut leaving = Vec::new();
    for scope in step
        .view
        .lossy_scopes()
        .iter()
        .filter(|scope| scope.len() < members.len())
    {
        let (part, rest): (Vec<_>, Vec<_>) = members
            .iter()
            .partition(|host| scope.binary_search(host).is_ok());
        if 2 * part.len() > scope.len()
            && let Some((own, Some(Severity::Critical))) = loss(&part)
            && loss(&rest).is_some_and(|(rest, _)| own >= LOSS_FACTOR * rest)
        {
            leaving.extend(part);
        }
    }
    leaving
}

/// Updates the measurement of an incident, if it differs by more than noise.
fn measure(step: &Step<'_>, open: &mut OpenIncident) {
    if open.recovered.is_some() {
        return;
    }
    let members: Vec<_> = open.affected().collect();
    let (shown, headline) = (open.incident.measurement, open.headline());
    let is_news = |measured: &Measurement| {
        shown.is_none_or(|shown| {
            measured.differs_from(shown)
                || measured.severity(&headline.scope) < shown.severity(&headline.scope)
        })
    };
    if let Some(measured) = step.view.measure(headline.kind, &members).filter(is_news) {
        open.edit().measurement = Some(measured);
    }
}

/// Records where the path to a dead member ends. Traces start in the order of deaths, so any member may have one.
pub(super) fn note_trace(step: &Step<'_>, open: &mut OpenIncident, clock: Clock) {
    if clock < open.began + TRACE_TIME
        && open.headline().kind == IncidentKind::Down
        && open.incident.evidence.path.is_none()
    {
        let path = (open.affected().take(TRACED))
            .find_map(|host| Some(step.view.cause(host)?.path_end()?.to_string()));
        if path.is_some() {
            open.edit().evidence.path = path;
        }
    }
}
