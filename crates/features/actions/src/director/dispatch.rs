//! Hands the orders that are due to tasks, as fast as their receivers allow, and takes in the results.

use std::{collections::HashSet, sync::Arc};

use heartprobe_cluster::faults::{FaultSource, Faults};
use heartprobe_live::{events::Subject, overview::Overview};
use heartprobe_os::{clock, random};
use heartprobe_time::Moment;

use super::{Director, FinishedDelivery, webhook};
use crate::{
    Action, ActionEvent, DeliveryContext, DeliveryError, MessageFormat, Trigger, Webhook,
    board::ActionBoard,
    decision::permission::Mandate,
    director::runner::RuleRunner,
    history::recorder::RuleRecorder,
    orders::{
        OrderFate,
        delivery::{Failure, FailureKind},
        shared_orders::AdminState,
    },
};

/// Why an order is dropped without a request.
const GONE: &str =
    "the receiver answered 410 Gone, and gets nothing for an hour; check webhook.url and reload";

impl Director {
    /// Has the orders carried out that are due, if this monitor may.
    pub(super) fn start_orders(&mut self, overview: &Overview<'_>, now: Moment) {
        let mandate = self.mandate();
        let place = self.backup_place(now);
        for runner in &mut self.runners {
            runner.set_backup_place(place);
        }
        if mandate == Mandate::None && place.is_none() {
            return;
        }
        let retired = self.runners.iter().filter(|runner| runner.is_retired);
        let ending = retired.flat_map(|runner| {
            let subjects = runner.orders.waiting();
            subjects.map(|subject| (runner.rule.name.clone(), subject.clone()))
        });
        let ending: HashSet<(Arc<str>, Subject)> = ending.collect();
        // Several rules can share the rate limit of one receiver.
        let mut turns: Vec<usize> = (0..self.runners.len()).collect();
        turns.sort_by_cached_key(|&turn| {
            let runner = &self.runners[turn];
            webhook(runner).and_then(|_| runner.orders.urgency(now))
        });
        for turn in turns {
            let runner = &mut self.runners[turn];
            let is_cut_off = mandate == Mandate::CutOff;
            runner.set_cut_off(is_cut_off);
            let trigger = &runner.rule.trigger;
            let notifies = runner.rule.notifies();
            let is_catching_up =
                *trigger != Trigger::Verdicts && now < self.caught_up && !is_cut_off;
            let may_send = self.fitness.allows(&runner.rule)
                && !is_catching_up
                && !runner.rule.is_stopped_by(self.is_held);
            let mandate = if runner.is_backup() { Mandate::StandIn } else { mandate };
            if !may_send {
                continue;
            }
            let Some(term) = mandate.term(trigger) else {
                continue;
            };
            let name = runner.rule.name.clone();
            let is_ending = |subject: &Subject| {
                !ending.is_empty() && ending.contains(&(name.clone(), subject.clone()))
            };
            let quota = runner.rule.action.format().and_then(MessageFormat::quota);
            let pace = webhook(runner).map(|hook| self.paces.entry(hook.receiver()).or_default());
            let is_gone =
                !runner.rule.is_pager() && pace.as_ref().is_some_and(|pace| pace.is_gone(now));
            let pace = pace.filter(|_| !is_gone);
            let most = match &pace {
                // The pause of a former receiver must not hold up the rule that replaces this one.
                Some(pace) if runner.orders.is_hurried() => pace.tokens(quota, now),
                Some(pace) => pace.tokens(quota, now).min(pace.allowance(now)),
                None => usize::MAX,
            };
            let observation = &self.observations[usize::from(notifies)];
            let messages = runner.start(term, most, overview, observation, is_ending, now);
            if let Some(pace) = pace {
                for _ in &messages {
                    pace.start(quota, now);
                }
            }
            for events in messages {
                self.spawn(turn, events, is_gone);
            }
        }
    }

    /// Has a task carry out one message or command of the runner at `index`.
    fn spawn(&mut self, index: usize, events: Vec<ActionEvent>, is_gone: bool) {
        let runner = &self.runners[index];
        let notices = self.notices.clone();
        let number = runner.number;
        let rule = runner.rule.clone();
        let subjects: Vec<_> = events.iter().map(ActionEvent::subject).collect();
        let context = match &rule.action {
            Action::Haproxy(haproxy) => DeliveryContext {
                servers: self.servers.entry(haproxy.socket.clone()).or_default().clone(),
                inherited: runner.orders.inherited(&subjects[0]),
                ..DeliveryContext::default()
            },
            _ => DeliveryContext::default(),
        };
        let board = ActionBoard::of(&self.options.live);
        let delivery = self.runtime.spawn(async move {
            let recorder = RuleRecorder::new(&board.log, &rule);
            for event in &events {
                recorder.attempt(event);
            }
            let result = match &rule.action {
                _ if rule.dry_run => Ok(AdminState::Ready),
                _ if is_gone => Err(DeliveryError::refused(GONE)),
                Action::Webhook(webhook) => webhook.send(&events).await.map(|_| AdminState::Ready),
                // Only webhooks join orders.
                action => action.carry_out(&events[0], &context).await,
            };
            let error = why_undelivered(&result);
            for event in &events {
                let last_line = context.last_line.get().map(String::as_str);
                recorder.result_with_output(&event.subject(), event.action, error, last_line);
            }
            (result, context.last_line.into_inner())
        });
        self.runtime.spawn(async move {
            // A delivery that panics must not keep its place among the concurrent ones.
            let (result, last_line) =
                delivery.await.unwrap_or_else(|panic| (Err(DeliveryError::transient(panic)), None));
            // The director may have ended meanwhile.
            let _ = notices.send(FinishedDelivery { runner: number, subjects, result, last_line });
        });
    }

    /// Publishes whether the rules that page cannot deliver.
    pub(super) fn report_paging(&mut self) {
        let is_led_elsewhere = self.options.leadership.borrow().is_elsewhere();
        let mut fault = None;
        for runner in
            self.runners.iter_mut().filter(|runner| !runner.is_retired && runner.rule.pages())
        {
            if is_led_elsewhere {
                runner.forget_lost();
            } else if let Some(error) = runner.undelivered() {
                fault = Some(format!("action {} cannot notify: {error}", runner.rule.name));
            }
        }
        let faults = self.options.live.extensions.board::<Faults>();
        faults.set(FaultSource::Notifications, fault);
    }

    /// Notes how a message or command ended.
    pub(super) fn finish(&mut self, finished: &FinishedDelivery) {
        let subjects = &finished.subjects;
        let result = &finished.result;
        let mut runners = self.runners.iter_mut();
        let Some(runner) = runners.find(|runner| runner.number == finished.runner) else {
            return;
        };
        let jitter = random::bytes::<1>().map_or(0.5, |[byte]| f64::from(byte) / 255.0);
        let now = clock::monotonic();
        let outcome = result.as_ref().map(drop).map_err(|error| error.kind);
        if let Ok(state) = result {
            for subject in subjects {
                runner.orders.set_operator_state(subject, *state);
            }
        }
        let receiver = webhook(runner).map(Webhook::receiver);
        if let Some(pace) = receiver.and_then(|receiver| self.paces.get_mut(&receiver)) {
            pace.finish(outcome, now);
        }
        let failure = |error: &DeliveryError| Failure {
            kind: error.kind,
            error: error.without_quote().to_owned(),
            last_line: finished.last_line.clone().filter(|line| !line.is_empty()),
        };
        let fates =
            runner.finish(subjects, result.as_ref().map(drop).map_err(failure), jitter, now);
        for (subject, fate) in subjects.iter().zip(fates) {
            self.metrics.count(&runner.rule.name, fate.name(), 1);
            let error = result.as_ref().err().map(ToString::to_string);
            log(runner, subject, fate, error);
        }
        if receiver.is_some() && why_undelivered(result).is_none() {
            let others = self.runners.iter_mut().filter(|other| other.number != finished.runner);
            for other in others.filter(|other| webhook(other).map(Webhook::receiver) == receiver) {
                other.orders.wake(now);
            }
        }
    }
}

/// Logs a delivery by a follower, and the failure of an order unless it repeats the last one.
fn log(runner: &mut RuleRunner, subject: &Subject, fate: OrderFate, error: Option<String>) {
    let name = &runner.rule.name;
    if error.is_none() && runner.is_backup() {
        let incident = &subject.target().target;
        tracing::warn!(rule = %name, "action {name}: reported incident {incident} in place of the leader");
    }
    match (fate, error) {
        (OrderFate::Refused, Some(error)) => {
            // A rule with `repeat` has the same order refused repeatedly.
            let error = format!("{subject}: refused, not tried again: {error}");
            if runner.rule.repeat.is_none() || runner.last_error.as_ref() != Some(&error) {
                tracing::error!(rule = %name, %subject, "action {name}: {error}");
            }
            runner.last_error = Some(error);
        }
        (OrderFate::GivenUp, Some(error)) => {
            tracing::error!(rule = %name, %subject, "action {name}: {subject}: given up: {error}");
        }
        (OrderFate::Dropped, Some(error)) => {
            tracing::warn!(rule = %name, %subject,
                "action {name}: {subject}: {error}; not tried again, since the target has changed"
            );
        }
        (_, Some(error)) if runner.last_error.as_ref() != Some(&error) => {
            tracing::warn!(rule = %name, %subject, "action {name}: {subject}: {error}; trying again");
            runner.last_error = Some(error);
        }
        (_, Some(_)) => {}
        (_, None) => runner.last_error = None,
    }
}

/// Returns why a delivery reached nobody; `None` if it reached at least one receiver.
fn why_undelivered(result: &Result<AdminState, DeliveryError>) -> Option<&str> {
    let error = result.as_ref().err()?;
    (error.kind != FailureKind::Partial).then(|| error.without_quote())
}
