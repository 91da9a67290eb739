//! Decides which targets or services a rule with `trigger: verdicts` acts on.

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

use heartprobe_fleet::Fleet;
use heartprobe_incidents::text;
use heartprobe_live::{events::Subject, overview::Overview};
use heartprobe_time::{Moment, nanos};

use super::{
    absences::Absences,
    candidates::{Match, RuleView, SubjectIndex},
};
use crate::{
    Action, ActionEvent, ActionRule, Coverage, Orders, Selection,
    decision::{
        announcements::RuleVerdicts,
        observation::Observation,
        selection::{Candidate, Decision},
    },
};

/// What a decision was based on. It is not made again while all of this stays the same.
struct Inputs {
    wait: Option<u64>,
    matches: Vec<Match>,
    lingering: Vec<Candidate>,
    down_in_maintenance: Vec<SubjectIndex>,
}

impl Inputs {
    /// Reads the inputs, and returns them with all candidates.
    fn read(
        view: &RuleView<'_>,
        wait: Option<u64>,
        selection: &Selection,
    ) -> (Self, Vec<Candidate>) {
        let matches: Vec<_> = view.matches().collect();
        let mut unmatched: HashSet<_> = selection.active().iter().collect();
        let candidates = matches.iter().filter_map(|found| {
            let candidate = view.candidate(found)?;
            let is_active = unmatched.remove(&candidate.subject);
            (is_active || found.has_evidence).then_some(candidate)
        });
        let mut candidates: Vec<_> = candidates.collect();
        let lingering = unmatched
            .into_iter()
            .filter_map(|subject| view.lingering(subject));
        let lingering: Vec<_> = lingering.collect();
        candidates.extend_from_slice(&lingering);
        (
            Self {
                wait,
                matches,
                lingering,
                down_in_maintenance: view.down_in_maintenance(),
            },
            candidates,
        )
    }

    fn are_current(&self, view: &RuleView<'_>, wait: Option<u64>) -> bool {
        let is_same = |last: &Candidate| view.lingering(&last.subject).as_ref() == Some(last);
        self.wait == wait
            && view.matches().eq(self.matches.iter().copied())
            && self.lingering.iter().all(is_same)
            && self.down_in_maintenance == view.down_in_maintenance()
    }
}

/// What a rule has concluded from verdicts.
#[derive(Default)]
pub struct VerdictWatch {
    pub selection: Selection,
    fleet: Arc<Fleet>,
    coverage: Coverage,
    /// Those of the last decision; `None` if the rule has changed since.
    inputs: Option<Inputs>,
    absences: Absences,
    /// The groups that have reached `at_most`.
    full: BTreeSet<Arc<str>>,
    /// How many subjects are skipped because of `at_most` and `per_minute`.
    skipped: [usize; 2],
    /// The same for people. Followers have these too.
    pub limit_notes: Vec<String>,
}

impl VerdictWatch {
    pub const fn full(&self) -> &BTreeSet<Arc<str>> {
        &self.full
    }

    pub const fn skipped(&self) -> [usize; 2] {
        self.skipped
    }

    /// Has the next poll start afresh, because the rule has changed.
    pub fn reconsider(&mut self) {
        self.inputs = None;
    }

    /// Decides which actions start and end. `wait` is for how long a state must last, ns; a monitor that does not lead passes `None`,
    /// and only times the states, to take over without a gap. Returns `None` if there is nothing to
    /// decide.
    pub fn decide(
        &mut self,
        rule: &ActionRule,
        orders: &Orders,
        wait: Option<u64>,
        overview: &Overview<'_>,
        observation: &Observation,
        now: Moment,
    ) -> Option<Decision> {
        if self.inputs.is_none() || !Arc::ptr_eq(&self.fleet, &overview.fleet) {
            self.fleet = overview.fleet.clone();
            self.coverage = Coverage::of(&rule.scope, &self.fleet);
            self.inputs = None;
        }
        let view = RuleView {
            rule,
            coverage: &self.coverage,
            overview,
            observation,
            now,
        };
        if self.selection.is_settled(now)
            && self.absences.is_empty()
            && self
                .inputs
                .as_ref()
                .is_some_and(|last| last.are_current(&view, wait))
        {
            return None;
        }
        let (inputs, mut candidates) = Inputs::read(&view, wait, &self.selection);
        let downtime = view.downtime(&inputs.down_in_maintenance, &inputs.matches);
        self.selection.set_downtime(downtime);
        self.inputs = Some(inputs);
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
        let flaps = |subject: &Subject| overview.find(subject).is_some_and(|own| own.is_flapping);
        if !rule.outlasts_flapping() {
            let active = self.selection.active().iter().filter(|own| flaps(own));
            let active: Vec<_> = active.cloned().collect();
            self.selection.flapping.extend(active);
        }
        self.selection.flapping.retain(flaps);
        let groups = &self.coverage.groups;
        let Some(wait) = wait else {
            let expected =
                (self.selection).preview(rule.limits, nanos(rule.wait), groups, candidates, now);
            self.limit_notes = limit_notes(rule, &expected);
            self.full.clear();
            self.skipped = [0; 2];
            return None;
        };
        let decision = self
            .selection
            .decide(rule.limits, wait, groups, candidates, now);
        self.warn_of_limit(rule, &decision);
        self.limit_notes = limit_notes(rule, &decision);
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
        let known = RuleVerdicts {
            rule,
            overview,
            now,
        }
        .find(&subject);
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
        let service = service.map(|(_, service)| service);
        rule.has_evidence(observation, (index, service), state, now)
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

/// Returns a sentence for each limit that holds an action back.
fn limit_notes(rule: &ActionRule, decision: &Decision) -> Vec<String> {
    const MAX_GROUPS: usize = 3;
    let (limits, name) = (rule.limits, &rule.name);
    let noun = if rule.scope.services.is_empty() {
        "host"
    } else {
        "service"
    };
    let dry_run = if rule.dry_run { " (dry run)" } else { "" };
    let held_back = |count: usize| {
        let plural = if count == 1 { "" } else { "s" };
        let count = text::number(count as u32);
        format!("action {name}{dry_run} is held back for {count} {noun}{plural}")
    };
    let mut notes = Vec::new();
    if !decision.over_at_most.is_empty() {
        notes.push(format!(
            "{} of {}: its limit at_most of {}% is reached",
            held_back(decision.over_at_most.values().sum()),
            text::names(
                decision.over_at_most.keys().map(ToString::to_string),
                MAX_GROUPS
            ),
            limits.at_most
        ));
    }
    if decision.over_per_minute > 0 {
        notes.push(format!(
            "{}: its limit per_minute of {} is reached",
            held_back(decision.over_per_minute),
            limits.per_minute
        ));
    }
    notes
}
