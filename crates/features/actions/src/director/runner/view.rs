//! The fleet as a rule with `trigger: verdicts` sees it in one poll.

use std::{
    collections::HashSet,
    hash::{BuildHasher as _, Hash as _, Hasher as _},
};

use foldhash::quality::FixedState;
use heartprobe_fleet::{Fleet, Service, ServiceId};
use heartprobe_live::{
    events::Subject,
    maintenance::{MaintenanceWindows, window_of_host},
    verdicts::Verdict,
};
use heartprobe_verdicts::verdict::State;
use probe_common::index::{ServiceIndex, TargetIndex};

use crate::{
    ReportedState, RuleCoverage,
    decision::{announcements::RuleVerdicts, observation::Observation, silence::SharedSilence},
};

/// A subject without its name, so that a poll can find and compare those of a dead site cheaply.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SubjectIndex {
    Target(TargetIndex),
    Service(ServiceIndex),
}

impl SubjectIndex {
    pub fn find(subject: &Subject, fleet: &Fleet) -> Option<Self> {
        let host = fleet.find(subject.target())?;
        let Subject::Service(id) = subject else {
            return Some(Self::Target(host));
        };
        let mut services = fleet.services_of(host);
        let (index, _) = services.find(|(_, service)| service.name == id.service)?;
        Some(Self::Service(index))
    }

    pub fn subject(self, fleet: &Fleet) -> Option<Subject> {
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

/// What a rule knows of a subject.
#[derive(Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct RuleReading {
    pub index: SubjectIndex,
    pub host: TargetIndex,
    /// See [`RuleVerdicts`].
    pub verdict: Verdict,
    /// Whether only an announced restart gives it that verdict.
    pub is_restarting: bool,
    pub in_window: bool,
    /// Whether a silence holds the rule back. Load balancers do not notice silences.
    pub is_silenced: bool,
    /// Why it matches the rule.
    pub reason: Option<ReportedState>,
    /// Whether it matches, and the rule [has evidence](crate::ActionRule::has_evidence) for that.
    pub has_evidence: bool,
    /// Whether it would have, if no other host were silent.
    pub has_own_evidence: bool,
}

pub struct RuleView<'a> {
    pub verdicts: RuleVerdicts<'a>,
    pub coverage: &'a RuleCoverage,
    observation: &'a Observation,
    /// In ascending order. Empty unless the rule acts on loss.
    lossy: Vec<TargetIndex>,
    windows: MaintenanceWindows,
}

impl<'a> RuleView<'a> {
    pub fn new(
        verdicts: RuleVerdicts<'a>,
        coverage: &'a RuleCoverage,
        observation: &'a Observation,
    ) -> Self {
        let RuleVerdicts { rule, overview, .. } = verdicts;
        let acts_on_loss = rule.states.contains(&ReportedState::Lossy);
        Self {
            verdicts,
            coverage,
            observation,
            lossy: if acts_on_loss { overview.lossy_targets() } else { Vec::new() },
            windows: overview.own.live.maintenance.current(),
        }
    }

    pub fn covers(&self, index: SubjectIndex) -> bool {
        match index {
            SubjectIndex::Target(host) => self.coverage.targets.binary_search(&host).is_ok(),
            SubjectIndex::Service(index) => self.coverage.services.binary_search(&index).is_ok(),
        }
    }

    /// Returns the covered subjects that may match or may not be up, in ascending order.
    pub fn suspects(&self) -> Vec<SubjectIndex> {
        let RuleVerdicts { rule, overview, .. } = self.verdicts;
        // A window for a whole group also keeps its overloaded and lossy hosts in service.
        let acts_on_windows = rule.states.contains(&ReportedState::Maintenance)
            || rule.action.policy().steers
                && (rule.lists(State::Overloaded) || rule.states.contains(&ReportedState::Lossy));
        let in_windows = overview.maintenance.keys().copied();
        let in_windows = in_windows.take_while(|_| acts_on_windows);
        if rule.is_about_services() {
            let planned = in_windows.flat_map(|host| overview.fleet.services_of(host));
            let services = overview.services_other_than_up().chain(planned);
            let services = services.map(|(index, _)| index).collect();
            return among(services, &self.coverage.services, SubjectIndex::Service);
        }
        let mut hosts = overview.other_than_up();
        hosts.extend(self.lossy.iter().copied().chain(in_windows));
        if rule.action.policy().steers {
            let services = overview.services_other_than_up();
            hosts.extend(services.map(|(_, service)| service.target));
        }
        among(hosts, &self.coverage.targets, SubjectIndex::Target)
    }

    /// Returns the covered subjects that flap.
    pub fn flapping(&self) -> HashSet<SubjectIndex> {
        let RuleVerdicts { rule, overview, .. } = self.verdicts;
        let mut flapping: HashSet<_> = if rule.scope.services.is_empty() {
            let hosts = overview.flapping_targets().into_iter();
            hosts.map(SubjectIndex::Target).collect()
        } else {
            let services = overview.flapping_services().into_iter();
            let services = services.filter(|(_, service)| rule.scope.has_service(service));
            if rule.is_about_services() {
                services.map(|(index, _)| SubjectIndex::Service(index)).collect()
            } else {
                services.map(|(_, service)| SubjectIndex::Target(service.target)).collect()
            }
        };
        flapping.retain(|&index| self.covers(index));
        flapping
    }

    /// Returns a hash of the verdicts on a subject's host and its services, and of its window.
    pub fn digest(&self, index: SubjectIndex) -> Option<u64> {
        let overview = self.verdicts.overview;
        let (host, in_window) = match index {
            SubjectIndex::Target(host) => (host, self.is_host_in_window(host)),
            SubjectIndex::Service(index) => {
                let service = overview.fleet.service(index)?;
                (service.target, self.is_service_in_window(index, service))
            }
        };
        let mut hasher = FixedState::default().build_hasher();
        (overview.verdict(host), in_window).hash(&mut hasher);
        for &service in overview.fleet.services_by_target().get(host) {
            overview.service_verdict(service).hash(&mut hasher);
        }
        Some(hasher.finish())
    }

    pub fn read(&self, index: SubjectIndex) -> Option<RuleReading> {
        let verdicts = self.verdicts;
        let rule = self.verdicts.rule;
        let overview = self.verdicts.overview;
        let (host, service, [announced, verdict], in_window) = match index {
            SubjectIndex::Target(host) => {
                (host, None, verdicts.of_host(host), self.is_host_in_window(host))
            }
            SubjectIndex::Service(index) => {
                let service = overview.fleet.service(index)?;
                let in_window = self.is_service_in_window(index, service);
                (service.target, Some(service), verdicts.of_service(index), in_window)
            }
        };
        let is_lossy = service.is_none() && self.lossy.binary_search(&host).is_ok();
        let state = verdict.state();
        let subject = (host, service);
        let reason = rule.reason(state, is_lossy, in_window);
        let is_critical = announced.state() == State::Critical && rule.lists(State::Critical);
        let silence = &self.observation.silence;
        let may_be_first =
            rule.doubts(state) && silence.may_be_first(host, service, verdict, verdicts.now);
        let has_own_evidence = reason.is_some()
            && !may_be_first
            && rule.has_evidence(self.observation, subject, state, verdicts.now);
        Some(RuleReading {
            index,
            host,
            verdict,
            is_restarting: verdict != announced && !is_critical,
            in_window,
            is_silenced: rule.is_silenced(overview, host, service),
            reason,
            has_evidence: has_own_evidence
                && !rule.awaits_others(silence, host, state, verdicts.now),
            has_own_evidence,
        })
    }

    /// Returns the silence of a whole group or path for which the rule spares a matching subject.
    pub fn shared_silence(&self, reading: &RuleReading) -> Option<SharedSilence> {
        if !self.verdicts.rule.doubts(reading.verdict.state()) {
            return None;
        }
        self.observation.silence.shared_by(reading.host)
    }

    fn is_host_in_window(&self, host: TargetIndex) -> bool {
        let RuleVerdicts { rule, overview, .. } = self.verdicts;
        if rule.scope.services.is_empty() {
            return overview.maintenance.contains_key(&host);
        }
        let mut services = self.verdicts.services_of(host);
        window_of_host(&overview.maintenance, host).is_some()
            || services.any(|(index, service)| self.is_known_dead(index, service))
    }

    fn is_service_in_window(&self, index: ServiceIndex, service: &Service) -> bool {
        self.verdicts.overview.maintenance.contains_key(&service.target)
            || self.is_known_dead(index, service)
    }

    /// A known dead service stays so when something else fails on its host.
    fn is_known_dead(&self, index: ServiceIndex, service: &Service) -> bool {
        let overview = self.verdicts.overview;
        let fleet = &self.verdicts.overview.fleet;
        self.windows.iter().any(|window| {
            window.service() == Some(&service.name)
                && overview.service_verdict(index).state() == State::Dead
                && fleet.host_of(service).is_some_and(|host| window.lists(fleet.key_of(host)))
        })
    }
}

/// Returns the `indexes` that are `covered`, once each and in ascending order.
fn among<I: Copy + Ord>(
    mut indexes: Vec<I>,
    covered: &[I],
    subject: fn(I) -> SubjectIndex,
) -> Vec<SubjectIndex> {
    indexes.sort();
    indexes.dedup();
    let mut covered = covered.iter().peekable();
    indexes.retain(|index| {
        while covered.next_if(|&next| next < index).is_some() {}
        covered.peek() == Some(&index)
    });
    indexes.into_iter().map(subject).collect()
}
