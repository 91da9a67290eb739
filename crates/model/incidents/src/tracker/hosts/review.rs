//! Reviews an open incident of hosts: how its members are doing, and which of them need another incident.

use std::time::Duration;

use heartprobe_fleet::Group;
use probe_common::index::TargetIndex;

use super::{Hosts, has, peers::PeerStatus, troubles::Past, waiting::Topic};
use crate::{
    Headline, HostCondition, Incident, IncidentKind, Measurement, Pattern, Rule, Severity,
    search::{Question, search},
    tracker::{
        Clock, Step,
        open::{Claim, Member, OpenIncident, Status, Subject},
        thresholds::{
            BACKOFF_QUIET, FLAP_DECAY, LOSS_FACTOR, MAX_GATHER, MAX_NAMES, MAX_SUCCESSORS,
            MAX_TRACED, MEASURED_PER_SECOND, TRACE_TIME,
        },
    },
};

/// Hosts whose incident has reported that they went down repeatedly. The milder symptoms that this
/// causes need no incident.
#[derive(Debug)]
pub(super) struct Flap {
    /// In ascending order.
    pub hosts: Vec<TargetIndex>,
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
    /// Returns the members whose need for an incident may have changed. The conditions and
    /// settings of all but the sorted `changed` hosts must be those of the last review.
    pub(super) fn review_incident(
        &mut self,
        step: &Step<'_>,
        open: &mut OpenIncident,
        changed: &[TargetIndex],
        clock: Clock,
    ) -> Vec<TargetIndex> {
        let (incident, now) = (open.incident.clone(), (clock, step.time));
        let (headline, has_flapped) = (&incident.headline, has_flapped(open));
        if headline.pattern == Pattern::Restarts {
            let end = open.wave.last_arrival.unwrap_or(clock) + BACKOFF_QUIET;
            let status = if clock < end {
                Status::Unclear
            } else {
                Status::Well
            };
            open.refresh(now, Duration::ZERO, |_, _| status);
            open.review_at(end);
            return Vec::new();
        }
        if headline.kind == IncidentKind::Zombie {
            self.troubles.review_services(open, clock);
        }
        let services = std::mem::take(&mut open.services);
        let mut elsewhere = None;
        let mut touched = open.refresh(now, step.settings.resolve_after, |subject, member| {
            let Subject::Host(host) = subject else {
                let peers = elsewhere.get_or_insert_with(|| PeerStatus::new(step, &headline.id));
                return peers
                    .of(member, self.inventory.debts.0.contains_key(&member.key))
                    .unwrap_or_else(|| self.status_of_removed(step, &incident, member));
            };
            let named = services
                .get(&member.key)
                .map_or(headline.service.as_slice(), Vec::as_slice);
            let status = || {
                self.status_of_services(headline, host, named)
                    .unwrap_or_else(|| self.status(headline, has_flapped, host, member))
            };
            // This saves looking up each host of a dead site. The simulations verify the shortcut.
            if member.was_failing && !has(changed, host) {
                #[cfg(test)]
                assert_eq!(status(), Status::Failing, "{host:?}");
                return Status::Failing;
            }
            status()
        });
        open.services = services;
        if elsewhere.is_some() {
            open.review_at(clock + MAX_GATHER);
        }
        if headline.pattern != Pattern::Outage {
            return touched;
        }
        self.count_repeats(open, now);
        // Members leave an outage only after most have recovered, and listing them is costly.
        if headline.kind == IncidentKind::Down && open.recovered.is_none()
            || headline.kind == IncidentKind::Unwatched
        {
            return touched;
        }
        let topic = Some(Topic::of(headline));
        let mut failing: Vec<_> = open.affected().collect();
        failing.retain(|&host| {
            self.troubles.symptom(host).is_some()
                && Topic::of_condition(self.troubles.condition(host)) == topic
        });
        let claim = if headline.kind.is_outage() {
            Claim::StillDown
        } else {
            Claim::Leaving
        };
        for host in outgrown(step, open, failing, clock) {
            (open.members.entry(Subject::Host(host))).and_modify(|member| member.claim = claim);
            touched.push(host);
        }
        if matches!(
            headline.kind,
            IncidentKind::Loss | IncidentKind::Mtu | IncidentKind::Slow
        ) {
            measure(step, open);
            let pause = (open.members.len() as u64 / MEASURED_PER_SECOND).clamp(1, 5);
            open.review_at(clock + Duration::from_secs(pause));
        }
        touched
    }

    /// A removed host keeps its page open while its group has no working host, or rule 3 counts it.
    fn status_of_removed(&self, step: &Step<'_>, incident: &Incident, member: &Member) -> Status {
        let (headline, debt) = (&incident.headline, self.inventory.debts.0.get(&member.key));
        let Some(debt) = debt.filter(|_| member.is_affected) else {
            return if member.is_affected && !self.fleet.unread.is_empty() {
                Status::Unclear
            } else {
                Status::Withdrawn
            };
        };
        let group = incident
            .groups
            .iter()
            .find(|name| Group::key(name) == debt.group);
        let mut labels = debt
            .removed
            .as_ref()
            .map_or(&headline.labels, |own| &own.labels)
            .clone();
        labels.extend(group.map(|name| ("group".to_owned(), name.clone())));
        let is_page = headline.kind.is_outage() && headline.pattern == Pattern::Outage;
        if step.view.excuses(member.key, &labels) {
            Status::Withdrawn
        } else if debt.removed.is_some()
            || is_page && group.is_some_and(|name| self.has_none_up(name))
        {
            Status::Failing
        } else if debt.left.is_none() || group.is_some_and(|name| self.fleet.is_incomplete(name)) {
            Status::Unclear
        } else {
            Status::Withdrawn
        }
    }

    /// Returns the status of a host that answers, by the services that an incident has `named`.
    fn status_of_services(
        &self,
        headline: &Headline,
        host: TargetIndex,
        named: &[String],
    ) -> Option<Status> {
        let trouble = self
            .troubles
            .get(host)
            .filter(|_| !named.is_empty() && !self.is_elastic(host))?;
        let kind = self
            .troubles
            .symptom(host)
            .map(|own| own.kind)
            .filter(|kind| kind.is_of_services());
        match (trouble.services.status(named)?, kind) {
            (Status::Failing, Some(kind))
                if kind >= headline.kind && !self.reaches(headline, host) =>
            {
                Some(Status::Unannounced)
            }
            (status, Some(_)) | (status @ Status::Withdrawn, _) => Some(status),
            _ => None,
        }
    }

    /// Translates the condition of a host for one incident.
    fn status(
        &self,
        headline: &Headline,
        has_flapped: bool,
        host: TargetIndex,
        member: &Member,
    ) -> Status {
        let (kind, is_ticket) = (headline.kind, headline.pattern == Pattern::NeverAnswered);
        let condition = match self.inventory.unjudged(host) {
            Some(_) => &HostCondition::Unknown,
            None => self.troubles.condition(host),
        };
        let unclear = if member.is_affected || !kind.is_outage() {
            Status::Unclear
        } else {
            Status::Well
        };
        let Some(topic) = Topic::of_condition(condition) else {
            let is_out = self
                .troubles
                .get(host)
                .is_some_and(super::troubles::Trouble::is_out);
            return match condition {
                HostCondition::Maintenance => Status::Withdrawn,
                // A host that was renamed or listed again keeps its state until its next verdict.
                HostCondition::Unknown if is_out && kind.is_outage() && !is_ticket => {
                    Status::Failing
                }
                HostCondition::Unknown => unclear,
                HostCondition::Improving if !kind.is_outage() => unclear,
                _ => Status::Well,
            };
        };
        match topic.kind {
            _ if self.is_elastic(host) => Status::Withdrawn,
            _ if is_ticket && self.troubles.history(host).past == Past::Answered => Status::Well,
            IncidentKind::Unwatched if !kind.is_silence() => unclear,
            IncidentKind::Unwatched if self.reaches(headline, host) => Status::Failing,
            // The monitor can probe the host again, so a death needs a page of its own.
            IncidentKind::Down if kind == IncidentKind::Unwatched => match condition {
                HostCondition::Symptom(_) if member.is_affected => Status::Unannounced,
                _ => unclear,
            },
            own if kind == IncidentKind::Unwatched && own != kind => Status::Well,
            // Something worse hides whether it has recovered.
            own if own < kind && !matches!(condition, HostCondition::Suspect(_)) => unclear,
            own if own == kind && !topic.matches(headline) => Status::Well,
            own if own.is_outage() && !self.reaches(headline, host) => Status::Unannounced,
            own if own == kind || own == IncidentKind::Zombie && member.is_zombie => {
                Status::Failing
            }
            IncidentKind::Flapping if has_flapped => Status::Well,
            _ if matches!(condition, HostCondition::Suspect(_)) => Status::Well,
            // A host that boots is a zombie until its services have started.
            own => Status::Milder {
                is_affected: own.is_outage(),
            },
        }
    }

    /// Counts how often most members went down again.
    fn count_repeats(&mut self, open: &mut OpenIncident, (clock, time): (Clock, u64)) {
        let (failing, peak) = (open.count() + open.incident.withdrawn, open.incident.peak);
        if !open.headline().kind.is_outage() || peak == 0 {
            return;
        }
        if 4 * failing < peak {
            open.has_ebbed = true;
        } else if 2 * failing > peak && std::mem::take(&mut open.has_ebbed) {
            let incident = open.edit();
            (incident.repeats, incident.repeated) = (incident.repeats + 1, time);
            if has_flapped(open) {
                let hosts: Vec<_> = open.hosts().map(|(host, _)| host).collect();
                self.flaps.retain(|flap| flap.hosts != hosts);
                self.flaps.push(Flap { hosts, last: clock });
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
    // Its page has named the hosts or has blamed no scope, so another one would add nothing.
    let is_final = match headline.rule {
        Rule::StillDown => headline.count as usize <= MAX_NAMES,
        rule => matches!(rule, Rule::Backoff | Rule::NoneUp),
    };
    if stragglers.is_empty() || peak <= 2 || is_final || headline.is_single() {
        return false;
    }
    let question = Question {
        bad: stragglers,
        explained: &[],
        topology: &step.settings.topology,
        is_plain: false,
        prefers_wider: true,
        most: MAX_SUCCESSORS + 1,
    };
    let (findings, singles) = search(&step.view.domains(), &question);
    // Scattered hosts get one incident together, which names them.
    singles.len() <= (peak / 10).clamp(1, MAX_NAMES)
        && findings.len() + singles.len().min(1) <= MAX_SUCCESSORS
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
        let path = (open.affected().take(MAX_TRACED))
            .find_map(|host| Some(step.view.cause(host)?.path_end()?.to_string()));
        if path.is_some() {
            open.edit().evidence.path = path;
        }
    }
}
