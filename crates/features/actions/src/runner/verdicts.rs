//! Decides which targets or services a rule with `trigger: verdicts` acts on.

use std::{collections::BTreeSet, sync::Arc};

use heartprobe_fleet::{Fleet, ServiceId};
use heartprobe_live::{
    events::Subject,
    overview::{Overview, SubjectReading},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use super::absences::Absences;
use crate::{
    Action, ActionEvent, ActionRule, Coverage, Orders, ReportedState, Selection,
    observation::Observation,
    selection::{Candidate, Decision},
};

/// What a rule has concluded from verdicts.
#[derive(Default)]
pub struct VerdictWatch {
    pub selection: Selection,
    fleet: Arc<Fleet>,
    coverage: Coverage,
    absences: Absences,
    /// The groups that have reached `at_most`.
    full: BTreeSet<Arc<str>>,
    /// How many subjects are skipped because of `at_most` and `per_minute`.
    skipped: [usize; 2],
}

impl VerdictWatch {
    pub const fn full(&self) -> &BTreeSet<Arc<str>> {
        &self.full
    }

    pub const fn skipped(&self) -> [usize; 2] {
        self.skipped
    }

    /// Decides which actions start and end. `wait` is for how long a state must last, ns; a monitor that does not lead passes `None`,
    /// and only times the states, to take over without a gap.
    pub fn decide(
        &mut self,
        rule: &ActionRule,
        orders: &Orders,
        wait: Option<u64>,
        overview: &Overview<'_>,
        observation: &Observation,
        now: Moment,
    ) -> Option<Decision> {
        if !Arc::ptr_eq(&self.fleet, &overview.fleet) {
            self.fleet = overview.fleet.clone();
            self.coverage = Coverage::of(&rule.scope, &self.fleet);
        }
        let mut candidates = self.candidates(rule, overview, observation, now);
        if matches!(rule.action, Action::Command(_)) {
            let held = self.absences.hold(
                (rule, orders),
                self.selection.active(),
                &mut candidates,
                overview,
                now,
            );
            self.selection.set_absent(held);
            self.selection.keep_down_subjects(rule.limits);
        }
        let groups = &self.coverage.groups;
        let Some(wait) = wait else {
            self.selection.watch(groups, candidates, now);
            self.full.clear();
            self.skipped = [0; 2];
            return None;
        };
        let decision = self
            .selection
            .decide(rule.limits, wait, groups, candidates, now);
        self.warn_of_limit(rule, &decision);
        self.skipped = [
            decision.over_at_most.values().sum(),
            decision.over_per_minute,
        ];
        Some(decision)
    }

    /// Returns whether an order may still start. It can be older than the state of its target, a restart or an outage of the monitor.
    pub fn still_holds(
        &self,
        rule: &ActionRule,
        wait: u64,
        event: &ActionEvent,
        overview: &Overview<'_>,
        observation: &Observation,
        now: Moment,
    ) -> bool {
        let subject = event.subject();
        let known = overview.find(&subject);
        if !known.is_some_and(|known| rule.may_begin(&known)) {
            return false;
        }
        // A command may restart the host, so it must not run while the monitor cannot tell that the host is down.
        if !rule.action.policy().follows_states && !self.selection.has_matched(&subject, wait, now)
        {
            return false;
        }
        let Some(index) = self.fleet.find(subject.target()) else {
            return true;
        };
        let mut services = self.fleet.services_of(index);
        let service = services.find(|(_, service)| event.service.as_deref() == Some(&service.name));
        let state = event.to.state().unwrap_or_default();
        observation.is_enough(index, service.map(|(_, service)| service), state, now)
    }

    /// Returns the subjects that match the rule and were observed for long enough. Active subjects also stay candidates while they
    /// are not up, flap, or may be in an unread list.
    fn candidates(
        &self,
        rule: &ActionRule,
        overview: &Overview<'_>,
        observation: &Observation,
        now: Moment,
    ) -> Vec<Candidate> {
        let active = self.selection.active();
        let lossy = if rule.states.contains(&ReportedState::Lossy) {
            overview.lossy_targets()
        } else {
            Vec::new()
        };
        let targets = self.coverage.targets.iter().filter_map(|&index| {
            let verdict = overview.verdict(index);
            let in_maintenance = overview.maintenance.contains_key(&index);
            let reason = rule.reason(
                verdict.state(),
                lossy.binary_search(&index).is_ok(),
                in_maintenance,
            )?;
            // The selection remembers when it first saw a condition.
            let since = if reason == ReportedState::Lossy {
                now
            } else {
                verdict.since()
            };
            let subject = Subject::Target(self.fleet.id_of(self.fleet.target(index)?));
            let is_observed = observation.is_enough(index, None, verdict.state(), now);
            (is_observed || active.contains(&subject)).then(|| Candidate {
                subject,
                since: (!rule.waits(in_maintenance)).then_some(since),
                is_up: false,
            })
        });
        let windows = overview.own.live.maintenance.current();
        let services = self.coverage.services.iter().filter_map(|&index| {
            let verdict = overview.service_verdict(index);
            let service = self.fleet.service(index)?;
            // A known dead service stays so when something else fails on its host.
            let mut own = windows
                .iter()
                .filter(|window| window.service() == Some(&service.name));
            let in_maintenance = overview.maintenance.contains_key(&service.target)
                || verdict.state() == State::Dead
                    && own.any(|window| {
                        self.fleet
                            .host_of(service)
                            .is_some_and(|host| window.lists(self.fleet.key_of(host)))
                    });
            rule.reason(verdict.state(), false, in_maintenance)?;
            let id = ServiceId {
                target: self.fleet.id_of(self.fleet.host_of(service)?),
                service: service.name.clone(),
            };
            let subject = Subject::Service(id);
            let target = service.target;
            let is_observed = observation.is_enough(target, Some(service), verdict.state(), now);
            (is_observed || active.contains(&subject)).then(|| Candidate {
                subject,
                since: (!rule.waits(in_maintenance)).then(|| verdict.since()),
                is_up: false,
            })
        });
        let mut candidates: Vec<_> = targets.chain(services).collect();
        for subject in active {
            // A target that is no longer judged would never be seen to recover.
            let is_covered = |known: &SubjectReading<'_>| {
                rule.scope.contains(&self.fleet, known.target) && self.fleet.judges(known.index)
            };
            let known = overview.find(subject);
            if known.is_none() && self.fleet.is_incomplete(&subject.target().group) {
                candidates.push(Candidate {
                    subject: subject.clone(),
                    since: None,
                    is_up: false,
                });
            }
            let known = known.filter(is_covered);
            let is_left = |known: &SubjectReading<'_>| {
                let reason = rule.reason_for(known);
                reason.is_none() && (known.is_flapping || !known.verdict.state().is_up())
            };
            if let Some(known) = known.filter(is_left) {
                let group = self.coverage.groups.get(&subject.target().group);
                let recovery = group.map_or(0, |group| group.recovery);
                let is_up = known.verdict.state().is_up();
                candidates.push(Candidate {
                    subject: subject.clone(),
                    since: None,
                    is_up: is_up && now.since(known.verdict.since()) >= recovery,
                });
            }
        }
        candidates
    }

    /// Logs when a group reaches `at_most`, and when it is within the limit again.
    fn warn_of_limit(&mut self, rule: &ActionRule, decision: &Decision) {
        let (name, at_most) = (&rule.name, rule.limits.at_most);
        for (group, more) in &decision.over_at_most {
            if self.full.contains(group) {
                continue;
            }
            let covered = self.coverage.groups.get(group);
            if covered.is_some_and(|covered| covered.members == 1) {
                tracing::error!(rule = %name, %group,
                    "action {name}: it never acts on the last target of a group, and {group} has only one: write at_most: 100% to act on it"
                );
            } else {
                tracing::error!(rule = %name, %group,
                    "action {name}: at_most {at_most}% of group {group} is reached; {more} more are left as they are"
                );
            }
        }
        for group in &self.full {
            if !decision.over_at_most.contains_key(group) {
                tracing::info!(rule = %name, %group, "action {name}: group {group} is within at_most {at_most}% again");
            }
        }
        self.full = decision.over_at_most.keys().cloned().collect();
    }
}
