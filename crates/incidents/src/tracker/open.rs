//! An open incident with its members.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use heartprobe_core::fleet::Fleet;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::Step;
use crate::{
    Headline, HostCondition, Incident, IncidentKind, IncidentScope, Measurement, Milestone,
    Severity,
    search::{Question, search},
    text::Locale,
};

/// How many members an incident names.
const NAMED: usize = 200;

/// How many milestones and references it keeps.
const MILESTONES: usize = 100;
pub(super) const REFERENCES: usize = 10;

/// Changes within this time are one milestone, ms.
const MILESTONE_STEP: u64 = 10_000;

/// Members that stay down get at most this many incidents of their own. If they need more, the incident stays open.
const MOST_SUCCESSORS: usize = 5;

/// For how long a trace of a member may still arrive, ms.
const TRACE_TIME: u64 = 180_000;

/// An open incident, for the next run. Members are stored by the keys of their targets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedIncident {
    incident: Incident,
    affected: Vec<u64>,
    recovering: Vec<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Member {
    /// Finds it in the next fleet.
    key: u64,
    /// When it last had the symptom or could not be seen to be well, by the tracker's clock.
    last_bad: u64,
    is_affected: bool,
    /// Whether it waits for another incident.
    is_leaving: bool,
}

#[derive(Debug)]
pub(super) struct OpenIncident {
    pub incident: Arc<Incident>,
    members: BTreeMap<TargetIndex, Member>,
    /// Members that the fleet lacks while a list of targets is unread.
    absent: Vec<Member>,
    /// When this monitor opened, adopted or restored it, by the tracker's clock.
    began: u64,
    /// Since when at most half as many members are affected as at its peak.
    recovered: Option<u64>,
    /// Whether it has become so much worse that its members move to a more urgent incident.
    is_outgrown: bool,
}

impl OpenIncident {
    pub fn new(headline: Headline, clock: u64) -> Self {
        Self {
            incident: Incident::new(headline).into(),
            members: BTreeMap::new(),
            absent: Vec::new(),
            began: clock,
            is_outgrown: false,
            recovered: None,
        }
    }

    pub fn restore(saved: SavedIncident) -> Self {
        let members = |keys: Vec<u64>, is_affected| {
            keys.into_iter().map(move |key| Member {
                key,
                last_bad: 0,
                is_affected,
                is_leaving: false,
            })
        };
        Self {
            incident: saved.incident.into(),
            members: BTreeMap::new(),
            absent: members(saved.affected, true)
                .chain(members(saved.recovering, false))
                .collect(),
            began: 0,
            is_outgrown: false,
            recovered: None,
        }
    }

    pub fn save(&self) -> SavedIncident {
        let keys = |is_affected: bool| {
            let members = self.members.values().chain(&self.absent);
            members
                .filter(|member| member.is_affected == is_affected)
                .map(|member| member.key)
                .collect()
        };
        SavedIncident {
            incident: Incident::clone(&self.incident),
            affected: keys(true),
            recovering: keys(false),
        }
    }

    pub fn headline(&self) -> &Headline {
        &self.incident.headline
    }

    pub fn edit(&mut self) -> &mut Incident {
        Arc::make_mut(&mut self.incident)
    }

    /// Returns the members that it explains.
    pub fn affected(&self) -> impl Iterator<Item = TargetIndex> {
        let members = self
            .members
            .iter()
            .filter(|(_, member)| member.is_affected && !member.is_leaving);
        members.map(|(&host, _)| host)
    }

    #[cfg(test)]
    pub fn members(&self) -> impl Iterator<Item = TargetIndex> {
        self.members.keys().copied()
    }

    pub fn affects(&self, host: TargetIndex) -> bool {
        self.members
            .get(&host)
            .is_some_and(|member| member.is_affected)
    }

    pub const fn age(&self, clock: u64) -> u64 {
        clock - self.began
    }

    /// Returns whether hosts can join it. After its scope has recovered, a new symptom there has another cause.
    pub const fn is_joinable(&self) -> bool {
        self.recovered.is_none() && !self.is_outgrown
    }

    pub fn is_over(&self) -> bool {
        self.members.is_empty() && self.absent.is_empty()
    }

    /// Finds its members in a new fleet. Those that are no longer configured leave.
    pub fn follow_fleet(&mut self, fleet: &Fleet) {
        let known = std::mem::take(&mut self.members)
            .into_iter()
            .map(|(host, member)| (Some(host), member));
        let absent = std::mem::take(&mut self.absent)
            .into_iter()
            .map(|member| (None, member));
        for (before, member) in known.chain(absent) {
            let has_key = |host: &TargetIndex| {
                fleet
                    .target(*host)
                    .is_some_and(|target| fleet.key_of(target) == member.key)
            };
            match before
                .filter(has_key)
                .or_else(|| fleet.find_key(member.key))
            {
                Some(host) => drop(self.members.insert(host, member)),
                None if before.is_none() && !fleet.unread.is_empty() => self.absent.push(member),
                None => self.withdraw(member.is_affected.into()),
            }
        }
    }

    /// Counts affected members that leave without having recovered.
    fn withdraw(&mut self, hosts: u32) {
        if hosts > 0 {
            let incident = self.edit();
            incident.withdrawn = (incident.withdrawn + hosts).min(incident.peak);
        }
    }

    pub fn add(&mut self, fleet: &Fleet, host: TargetIndex, clock: u64) {
        let Some(target) = fleet.target(host) else {
            return;
        };
        let member = Member {
            key: fleet.key_of(target),
            last_bad: clock,
            is_affected: true,
            is_leaving: false,
        };
        if self.members.insert(host, member).is_some() {
            return;
        }
        let incident = self.edit();
        let group = &*fleet.group_of(target).name;
        if !incident.groups.contains(group) {
            incident.groups.insert(group.to_owned());
        }
        for (name, value) in fleet.all_labels_of(target) {
            incident.values.insert(name, value);
        }
        if incident.members.len() < NAMED {
            let id = fleet.id_of(target);
            if !incident.members.contains(&id) {
                incident.members.push(id);
            }
        }
    }

    /// Lets go of the leaving members among `hosts`, which now belong to `successor`.
    pub fn hand_over(&mut self, hosts: &[TargetIndex], successor: &Headline) {
        let leaving = self.members.extract_if(.., |host, member| {
            member.is_leaving && hosts.binary_search(host).is_ok()
        });
        let (count, reference) = (leaving.count(), successor.reference());
        let known = &self.incident.successors;
        if count > 0 && known.len() < REFERENCES && !known.contains(&reference) {
            self.edit().successors.push(reference);
        }
    }

    /// Lets go of leaving members that have another incident already.
    pub fn drop_explained(&mut self, explained: &BTreeSet<TargetIndex>) {
        self.members
            .retain(|host, member| !member.is_leaving || !explained.contains(host));
    }

    /// Reads the condition of each member, and adds those whose symptom it explains to `explained`.
    pub fn refresh(&mut self, step: &Step<'_>, clock: u64, explained: &mut Vec<TargetIndex>) {
        let resolve_after = step.settings.resolve_after.as_millis() as u64;
        let Headline {
            kind,
            service,
            scope,
            ..
        } = &self.incident.headline;
        let (mut own, mut covered, mut withdrawn) = (Vec::new(), Vec::new(), 0);
        // A host that fails again after the recovery may have another cause. If the scope is the same, it comes back.
        let doubts_relapse = self.recovered.is_some()
            && !matches!(scope, IncidentScope::Target(_) | IncidentScope::Other);
        self.members.retain(|&host, member| {
            let is_expired = clock - member.last_bad >= resolve_after;
            member.is_leaving = false;
            let condition = step.view.condition(host);
            let is_own = match &condition {
                HostCondition::Symptom(symptom) => {
                    symptom.kind == *kind && symptom.service.as_deref() == service.as_deref()
                }
                HostCondition::Suspect(suspected) => suspected == kind,
                condition => *condition == HostCondition::Silent && *kind == IncidentKind::Down,
            };
            match condition {
                _ if is_own && doubts_relapse && !member.is_affected => {
                    (member.last_bad, member.is_leaving) = (clock, true);
                }
                _ if is_own => {
                    (member.last_bad, member.is_affected) = (clock, true);
                    if matches!(condition, HostCondition::Symptom(_)) {
                        &mut own
                    } else {
                        &mut covered
                    }
                    .push(host);
                }
                // A host that boots is a zombie until its services have started: that is no second outage.
                HostCondition::Symptom(symptom) if symptom.kind > *kind => {
                    member.is_affected = symptom.kind.default_severity() == Severity::Critical;
                    member.is_leaving = is_expired;
                    covered.extend((!is_expired).then_some(host));
                }
                // Something worse hides whether it has recovered.
                HostCondition::Symptom(symptom) if symptom.kind < *kind => member.last_bad = clock,
                HostCondition::Silent | HostCondition::Unknown => member.last_bad = clock,
                HostCondition::Symptom(_)
                | HostCondition::Suspect(_)
                | HostCondition::Well
                | HostCondition::Maintenance => {
                    withdrawn +=
                        u32::from(member.is_affected && condition == HostCondition::Maintenance);
                    member.is_affected = false;
                    return !is_expired;
                }
            }
            true
        });
        self.withdraw(withdrawn);
        let is_few = 2 * self.count() <= self.incident.peak;
        self.recovered = is_few.then(|| self.recovered.unwrap_or(clock));
        explained.append(&mut covered);
        self.is_outgrown = self.has_escalated(step, &own);
        if self.is_outgrown
            || self
                .recovered
                .is_some_and(|since| clock - since >= resolve_after)
                && self.has_other_causes(step, &own)
        {
            for host in own {
                self.members
                    .entry(host)
                    .and_modify(|member| member.is_leaving = true);
            }
        } else {
            explained.append(&mut own);
        }
    }

    /// Returns whether its loss has grown so much that it would be more urgent if it opened now. Its own severity cannot change.
    fn has_escalated(&self, step: &Step<'_>, members: &[TargetIndex]) -> bool {
        let headline = self.headline();
        let usual = self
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
    fn has_other_causes(&self, step: &Step<'_>, stragglers: &[TargetIndex]) -> bool {
        if stragglers.is_empty() {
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
        findings.len() + singles.len() <= MOST_SUCCESSORS
            && findings
                .iter()
                .all(|finding| 2 * finding.size <= self.incident.peak)
    }

    fn count(&self) -> u32 {
        self.members
            .values()
            .chain(&self.absent)
            .filter(|member| member.is_affected)
            .count() as u32
    }

    /// Brings what readers see up to date.
    pub fn update(&mut self, step: &Step<'_>, clock: u64, locale: &Locale) {
        let affected = self.count();
        if affected != self.incident.affected {
            let incident = self.edit();
            incident.affected = affected;
            incident.peak = incident.peak.max(affected);
            // They are back from maintenance.
            incident.withdrawn = incident.withdrawn.min(incident.peak - affected);
            incident.recovered = (affected == 0).then_some(step.time);
            add_milestone(
                &mut incident.timeline,
                Milestone {
                    time: step.time,
                    affected,
                },
            );
        }
        if self.headline().kind == IncidentKind::Down
            && self.incident.evidence.path.is_none()
            && self.age(clock) < TRACE_TIME
        {
            // Traces start in the order of deaths, so any member may have one.
            let path = self
                .affected()
                .take(10 * NAMED)
                .find_map(|host| Some(step.view.cause(host)?.path_end()?.to_string()));
            if path.is_some() {
                self.edit().evidence.path = path;
            }
        }
        if self.recovered.is_none()
            && matches!(
                self.headline().kind,
                IncidentKind::Loss | IncidentKind::Mtu | IncidentKind::Slow
            )
        {
            let members: Vec<_> = self
                .members
                .iter()
                .filter(|(_, member)| member.is_affected)
                .map(|(&host, _)| host)
                .collect();
            let (shown, scope) = (self.incident.measurement, &self.headline().scope);
            let is_news = |measured: &Measurement| {
                shown.is_none_or(|shown| {
                    measured.differs_from(shown) || measured.severity(scope) < shown.severity(scope)
                })
            };
            if let Some(measured) = step
                .view
                .measure(self.headline().kind, &members)
                .filter(is_news)
            {
                self.edit().measurement = Some(measured);
            }
        }
        let summary = locale.summary(&self.incident);
        if summary != self.incident.summary {
            self.edit().summary = summary;
        }
    }

    pub fn end(mut self, time: u64, locale: &Locale) -> Arc<Incident> {
        let incident = self.edit();
        incident.headline.ended = Some(time);
        incident.affected = 0;
        incident.recovered.get_or_insert(time);
        incident.summary = locale.summary(incident);
        self.incident
    }
}

/// Adds a milestone. Quick changes in one direction replace each other, and the first one always stays.
pub(super) fn add_milestone(timeline: &mut Vec<Milestone>, next: Milestone) {
    match &mut timeline[..] {
        [.., before, last]
            if next.time < last.time + MILESTONE_STEP
                && (before.affected < last.affected) == (last.affected < next.affected) =>
        {
            last.affected = next.affected;
        }
        _ => timeline.push(next),
    }
    if timeline.len() > MILESTONES {
        timeline.remove(1);
    }
}
