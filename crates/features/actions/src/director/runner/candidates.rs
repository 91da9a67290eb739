//! Finds the targets and services that a rule with `trigger: verdicts` may act on.

use heartprobe_fleet::{Fleet, Service, ServiceId};
use heartprobe_live::{
    events::Subject, maintenance::MaintenanceWindows, overview::Overview,
    parent_windows::ParentWindows,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::{ServiceIndex, TargetIndex};

use crate::{
    ActionRule, Coverage, ReportedState,
    decision::{
        announcements::RuleVerdicts,
        observation::Observation,
        selection::{Candidate, Downtime},
    },
};

/// A subject in a state that the rule acts on. It has no name, so that a poll can find and compare
/// those of a dead site cheaply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Match {
    index: SubjectIndex,
    reason: ReportedState,
    since: Moment,
    /// Whether its own window or that of a parent covers it.
    in_maintenance: bool,
    /// The reason by the published verdict. `None`: only an announced restart makes it match.
    published_reason: Option<ReportedState>,
    /// See [`ActionRule::has_evidence`].
    pub has_evidence: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SubjectIndex {
    Target(TargetIndex),
    Service(ServiceIndex),
}

impl SubjectIndex {
    fn subject(self, fleet: &Fleet) -> Option<Subject> {
        Some(match self {
            Self::Target(index) => Subject::Target(fleet.id_of(fleet.target(index)?)),
            Self::Service(index) => {
                let service = fleet.service(index)?;
                Subject::Service(ServiceId {
                    target: fleet.id_of(fleet.host_of(service)?),
                    service: service.name.clone(),
                })
            }
        })
    }
}

/// The fleet as one rule sees it in one poll.
pub struct RuleView<'a> {
    pub rule: &'a ActionRule,
    pub coverage: &'a Coverage,
    pub overview: &'a Overview<'a>,
    pub observation: &'a Observation,
    pub now: Moment,
}

impl RuleView<'_> {
    const fn verdicts(&self) -> RuleVerdicts<'_> {
        RuleVerdicts {
            rule: self.rule,
            overview: self.overview,
            now: self.now,
        }
    }

    /// Returns the indexes of all hosts that may not be up for this rule, in no order.
    fn unwell_hosts(&self) -> Vec<TargetIndex> {
        let mut hosts = self.overview.other_than_up();
        if self.rule.action.policy().steers {
            let services = self.overview.services_other_than_up();
            hosts.extend(services.map(|(_, service)| service.target));
        }
        hosts
    }

    pub fn matches(&self) -> impl Iterator<Item = Match> {
        let targets = (!self.coverage.targets.is_empty()).then(|| self.matching_targets());
        targets
            .into_iter()
            .flatten()
            .chain(self.matching_services())
    }

    fn matching_targets(&self) -> impl Iterator<Item = Match> {
        let (rule, overview) = (self.rule, self.overview);
        let lossy = if rule.states.contains(&ReportedState::Lossy) {
            overview.lossy_targets()
        } else {
            Vec::new()
        };
        // No rule acts on the state `up`.
        let mut targets = self.unwell_hosts();
        targets.extend(&lossy);
        if rule.states.contains(&ReportedState::Maintenance) {
            targets.extend(overview.maintenance.keys());
        }
        targets.sort();
        targets.dedup();
        let mut covered = self.coverage.targets.iter().peekable();
        targets.retain(|index| {
            while covered.next_if(|&next| next < index).is_some() {}
            covered.peek() == Some(&index)
        });
        let parents = ParentWindows::of(overview);
        targets.into_iter().filter_map(move |index| {
            let published = overview.verdict(index);
            let verdict = self.verdicts().derive_host(index, published);
            let (state, is_lossy) = (verdict.state(), lossy.binary_search(&index).is_ok());
            let in_maintenance = overview.maintenance.contains_key(&index);
            Some(Match {
                index: SubjectIndex::Target(index),
                reason: rule.reason(state, is_lossy, in_maintenance)?,
                since: verdict.since(),
                in_maintenance: in_maintenance || parents.cover(overview, index),
                published_reason: rule.reason(published.state(), is_lossy, in_maintenance),
                has_evidence: rule.has_evidence(self.observation, (index, None), state, self.now),
            })
        })
    }

    fn matching_services(&self) -> impl Iterator<Item = Match> {
        let (overview, fleet) = (self.overview, &self.overview.fleet);
        let windows = overview.own.live.maintenance.current();
        let parents = ParentWindows::of(overview);
        self.coverage.services.iter().filter_map(move |&index| {
            let (published, service) = (overview.service_verdict(index), fleet.service(index)?);
            let verdict = self.verdicts().derive_service(index, published);
            let (state, target) = (verdict.state(), service.target);
            let in_maintenance = self.is_service_in_maintenance(service, state, &windows);
            Some(Match {
                index: SubjectIndex::Service(index),
                reason: self.rule.reason(state, false, in_maintenance)?,
                since: verdict.since(),
                in_maintenance: in_maintenance || parents.cover(overview, target),
                published_reason: self.rule.reason(published.state(), false, in_maintenance),
                has_evidence: self.rule.has_evidence(
                    self.observation,
                    (target, Some(service)),
                    state,
                    self.now,
                ),
            })
        })
    }

    fn is_service_in_maintenance(
        &self,
        service: &Service,
        state: State,
        windows: &MaintenanceWindows,
    ) -> bool {
        let fleet = &self.overview.fleet;
        // A known dead service stays so when something else fails on its host.
        let mut own = windows
            .iter()
            .filter(|window| window.service() == Some(&service.name));
        self.overview.maintenance.contains_key(&service.target)
            || state == State::Dead
                && own.any(|window| {
                    let host = fleet.host_of(service);
                    host.is_some_and(|host| window.lists(fleet.key_of(host)))
                })
    }

    /// Returns the covered subjects that are down and in maintenance.
    pub fn down_in_maintenance(&self) -> Vec<SubjectIndex> {
        let (overview, coverage, verdicts) = (self.overview, self.coverage, self.verdicts());
        let windows = overview.own.live.maintenance.current();
        if windows.is_empty() {
            return Vec::new();
        }
        let is_down = |host| match verdicts.of_host(host).state() {
            State::Dead | State::Zombie => true,
            // A zombie that is switched off passes through this state.
            State::Critical => verdicts.has_dead_service(host),
            _ => false,
        };
        let hosts = self.unwell_hosts().into_iter().filter(|host| {
            overview.maintenance.contains_key(host)
                && coverage.targets.binary_search(host).is_ok()
                && is_down(*host)
        });
        let services = overview
            .services_other_than_up()
            .filter(|(index, service)| {
                coverage.services.binary_search(index).is_ok()
                    && verdicts.of_service(*index).state() == State::Dead
                    && self.is_service_in_maintenance(service, State::Dead, &windows)
            });
        let services = services.map(|(index, _)| SubjectIndex::Service(index));
        hosts.map(SubjectIndex::Target).chain(services).collect()
    }

    /// Names the subjects that maintenance or an announced restart concerns.
    pub fn downtime(&self, down: &[SubjectIndex], matches: &[Match]) -> Downtime {
        let subject = |index: &SubjectIndex| index.subject(&self.overview.fleet);
        let acts_on_windows = self.rule.states.contains(&ReportedState::Maintenance);
        let matching = matches
            .iter()
            .filter(|own| acts_on_windows && own.in_maintenance);
        let restarting = matches
            .iter()
            .filter(|own| own.published_reason.is_none() && !own.in_maintenance);
        let working = matches.iter().filter(|own| {
            use ReportedState::{Lossy, Maintenance, Verdict};
            matches!(
                own.published_reason,
                Some(Maintenance | Lossy | Verdict(State::Overloaded))
            )
        });
        Downtime {
            down: down.iter().filter_map(subject).collect(),
            matching: matching.filter_map(|own| subject(&own.index)).collect(),
            restarting: restarting.filter_map(|own| subject(&own.index)).collect(),
            working: working.filter_map(|own| subject(&own.index)).collect(),
        }
    }

    pub fn candidate(&self, found: &Match) -> Option<Candidate> {
        // The selection remembers when it first saw a condition.
        let since = if found.reason == ReportedState::Lossy {
            self.now
        } else {
            found.since
        };
        Some(Candidate {
            subject: found.index.subject(&self.overview.fleet)?,
            since: (!self.rule.waits(found.in_maintenance)).then_some(since),
            is_up: false,
        })
    }

    /// An active subject that no longer matches stays a candidate while it is not up, flaps, or
    /// may be in an unread list.
    pub fn lingering(&self, subject: &Subject) -> Option<Candidate> {
        let (fleet, group) = (&self.overview.fleet, &subject.target().group);
        let candidate = |is_up| Candidate {
            subject: subject.clone(),
            since: None,
            is_up,
        };
        let Some(known) = self.overview.find(subject) else {
            return fleet.is_incomplete(group).then(|| candidate(false));
        };
        // A target that is no longer judged would never be seen to recover.
        let is_covered = self.rule.scope.contains(fleet, known.target) && fleet.judges(known.index);
        let (verdicts, host) = (self.verdicts(), known.index);
        // After a reboot, a host answers pings before its services can take traffic.
        let awaits_services = self.rule.action.policy().steers
            && matches!(subject, Subject::Target(_))
            && (verdicts.has_dead_service(host) || verdicts.has_restarting_service(host));
        let is_up = known.verdict.state().is_up() && !awaits_services;
        let recovery = self
            .coverage
            .groups
            .get(group)
            .map_or(0, |group| group.recovery);
        (is_covered && (known.is_flapping && self.rule.outlasts_flapping() || !is_up))
            .then(|| candidate(is_up && self.now.since(known.verdict.since()) >= recovery))
    }
}
