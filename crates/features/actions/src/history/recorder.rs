//! Turns decisions, deliveries and the reports of agents into records.
//!
//! A drain is recorded when the rule decides, because most load balancers ask and get no order.
//! Commands and webhooks are recorded when an attempt begins.

use std::sync::Arc;

use heartprobe_live::{
    action_reports::{ActionMethod, ActionStep},
    agent_restarts::AgentRestart,
    events::Subject,
};
use heartprobe_os::clock;
use heartprobe_verdicts::agent_note::RestartPhase;
use imbl::{OrdSet, ordset::DiffItem};
use probe_common::siphash::identity;

use crate::{
    Action, ActionEvent, ActionPhase, ActionRule,
    board::{log::ActionLog, record::ActionRecord},
    kinds::rule_targets::RuleTargets,
};

/// How many characters of an error are kept.
const MAX_ERROR: usize = 200;

/// Returns the actions that end, and then those that start. A slot is thus never taken twice.
fn changes<'a>(
    before: &'a OrdSet<Subject>,
    now: &'a OrdSet<Subject>,
) -> Vec<(&'a Subject, ActionPhase)> {
    let changes = before.diff(now).map(|change| match change {
        DiffItem::Remove(subject) => (subject, ActionPhase::End),
        DiffItem::Add(subject) => (subject, ActionPhase::Start),
    });
    let mut changes: Vec<_> = changes.collect();
    changes.sort_by_key(|(_, phase)| *phase == ActionPhase::Start);
    changes
}

/// Records the steps of one rule. A dry run does nothing, and so leaves no record.
pub struct RuleRecorder<'a> {
    log: &'a ActionLog,
    rule: &'a ActionRule,
}

impl<'a> RuleRecorder<'a> {
    pub const fn new(log: &'a ActionLog, rule: &'a ActionRule) -> Self {
        Self { log, rule }
    }

    fn drains(&self) -> bool {
        self.rule.action.method() == ActionMethod::Drain
    }

    /// Returns whether repetitions only remind the receiver of what it knows, as those for HAProxy
    /// and Alertmanager do. They would flood the history.
    fn only_refreshes(&self) -> bool {
        self.drains() || self.rule.action.default_repeat().is_some()
    }

    /// Notes that other subjects are out of service than `before`.
    pub fn drained(&self, before: &OrdSet<Subject>, now: &OrdSet<Subject>) {
        for (subject, phase) in changes(before, now) {
            self.add(self.record(subject, step_of(phase)));
        }
    }

    /// Notes that an attempt to deliver an order begins.
    pub fn attempt(&self, event: &ActionEvent) {
        let is_start = event.action == ActionPhase::Start;
        let runs_nothing =
            matches!(&self.rule.action, Action::Command(command) if command.start.is_empty());
        if self.drains() || is_start && runs_nothing {
            return;
        }
        let subject = event.subject();
        // By this id, a new leader also knows that the order has been tried.
        let id = identity(&event.id);
        let known = self.log.of_target(subject.target());
        if known.iter().all(|record| record.id != id) {
            let record = self.record(&subject, step_of(event.action));
            self.add(ActionRecord { id, ..record });
        } else if is_start && !self.only_refreshes() {
            self.add(self.record(&subject, ActionStep::Repeated));
        }
    }

    /// Notes how an attempt has ended. A success needs a record only if the last one is a failure.
    pub fn result(&self, subject: &Subject, phase: ActionPhase, error: Option<&str>) {
        self.result_with_output(subject, phase, error, None);
    }

    /// Works like [`Self::result`]. A command with a `last_line` gets a record even if that line is
    /// empty, so that an earlier run's line does not pass for its own.
    pub fn result_with_output(
        &self,
        subject: &Subject,
        phase: ActionPhase,
        error: Option<&str>,
        last_line: Option<&str>,
    ) {
        let output = last_line.filter(|line| !line.is_empty()).map(Box::from);
        let success = self.record(subject, step_of(phase));
        let known = self.log.of_target(subject.target());
        let last = known.iter().rfind(|record| record.is_of_same_action(&success));
        let has_failed = last.is_some_and(|last| last.step == ActionStep::Failed);
        match error {
            Some(error) if !has_failed => self.add(ActionRecord {
                error: Some(error.chars().take(MAX_ERROR).collect()),
                output,
                ..self.record(subject, ActionStep::Failed)
            }),
            Some(_) => {}
            None => {
                if has_failed {
                    self.add(success);
                }
                if last_line.is_some() {
                    let finished = self.record(subject, ActionStep::Finished);
                    self.add(ActionRecord { output, ..finished });
                }
            }
        }
    }

    /// Notes the result of replacing a file that had the hosts `before`.
    pub fn file_written(&self, before: &RuleTargets, wanted: &RuleTargets, error: Option<&str>) {
        for (subject, phase) in changes(&before.active, &wanted.active) {
            self.result(subject, phase, error);
        }
    }

    fn record(&self, subject: &Subject, step: ActionStep) -> ActionRecord {
        let rule = &self.rule.name;
        let nanos = clock::realtime();
        ActionRecord {
            id: identity(&format!("{rule} {subject} {step:?} {nanos}")),
            time: nanos / 1_000_000,
            target: subject.target().clone(),
            service: match subject {
                Subject::Target(_) => None,
                Subject::Service(id) => Some(id.service.to_string()),
            },
            deciding_services: match subject {
                Subject::Target(_) => self.rule.scope.services.as_slice().into(),
                Subject::Service(_) => Arc::default(),
            },
            rule: rule.clone(),
            method: self.rule.action.method(),
            step,
            error: None,
            output: None,
        }
    }

    fn add(&self, record: ActionRecord) {
        if !self.rule.dry_run {
            self.log.add(record);
        }
    }
}

const fn step_of(phase: ActionPhase) -> ActionStep {
    match phase {
        ActionPhase::Start => ActionStep::Started,
        ActionPhase::End => ActionStep::Ended,
    }
}

/// Returns the record of an agent's report. Every monitor that hears the report gives it this id.
pub fn of_agent(restart: AgentRestart) -> ActionRecord {
    let (step, word) = match restart.step {
        RestartPhase::Started => (ActionStep::Started, "start"),
        RestartPhase::Succeeded => (ActionStep::Ended, "end"),
        RestartPhase::Failed => (ActionStep::Failed, "failure"),
    };
    let service = restart.service.service.to_string();
    ActionRecord {
        id: identity(&format!("{} {} {word}", restart.service, restart.number)),
        time: restart.time,
        target: restart.service.target,
        service: Some(service),
        deciding_services: Arc::default(),
        rule: "on_failure".into(),
        method: ActionMethod::AgentRestart,
        step,
        error: None,
        output: None,
    }
}
