//! A running rule: it joins the rule's decisions with its queue of orders.

mod absences;
mod backup;
mod balancer;
mod commands;
mod journal;
mod sightings;
mod verdicts;
mod view;
mod writer;

use std::{collections::HashMap, mem::discriminant, sync::Arc};

use arc_swap::ArcSwapOption;
use heartprobe_fleet::Fleet;
use heartprobe_incidents::{Finding, IncidentScope, Severity};
use heartprobe_live::{events::Subject, leadership::Term, overview::Overview, snapshot::Live};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use tokio::task::{AbortHandle, JoinHandle};

pub use self::verdicts::VerdictWatch;
use self::{backup::Backup, journal::Journal, writer::OrderWriter};
use crate::{
    ActionEvent, ActionPhase, ActionRule, MessageFormat, Orders, Trigger,
    decision::{
        announcements::RuleVerdicts,
        notices::{Notices, add_output, add_tried, incident_event},
        observation::Observation,
    },
    kinds::rule_targets::{LatestRuleTargets, RuleTargets},
    orders::{
        OrderFate,
        delivery::FailureKind,
        may_start,
        shared_orders::{ReceiverId, SharedOrders, TargetOrders},
    },
};

/// How many messages about one incident can wait.
const QUEUED_NOTICES: usize = 8;

/// The maximum number of concurrent messages or commands of one rule.
const MAX_CONCURRENT: usize = 8;

/// The states that targets were in before their last change, as far as they are known.
pub type Origins = HashMap<Subject, State>;

/// A running rule.
pub struct RuleRunner {
    /// Distinguishes it from earlier rules of the same name.
    pub number: u64,
    /// Whether the rule was removed, and only ends its actions.
    pub is_retired: bool,
    /// The task that serves [`RuleRunner::rule_targets`], for an action that takes no orders.
    pub server: Option<AbortOnDrop>,
    /// Why that task cannot do its work at the moment.
    pub server_failure: Arc<ArcSwapOption<String>>,
    /// The rule.
    pub rule: Arc<ActionRule>,
    /// Its orders.
    pub orders: Orders,
    /// How many messages or commands are under way.
    running: usize,
    journal: Journal,
    /// The targets that it acts on.
    pub rule_targets: Arc<LatestRuleTargets>,
    /// Whether this monitor carries out its orders.
    pub leads: bool,
    /// What it sends in place of the leader.
    pub backup: Backup,
    /// Whether it may report nothing but the loss of the quorum.
    pub is_cut_off: bool,
    /// The last error, which is logged only once.
    pub last_error: Option<String>,
    /// Why the last message reached nobody.
    pub undelivered: Option<String>,
    /// The host of the last delivery.
    pub last_host: Arc<str>,
    /// What its command printed last, with `show_output`.
    pub last_line: Option<String>,
    pub verdicts: VerdictWatch,
    notices: Notices,
    /// The fleet with which its orders agree, see [`OrderWriter::renew`].
    renewed: Arc<Fleet>,
}

/// A task that ends when this is dropped.
pub struct AbortOnDrop(AbortHandle);

impl From<JoinHandle<()>> for AbortOnDrop {
    fn from(task: JoinHandle<()>) -> Self {
        Self(task.abort_handle())
    }
}

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl RuleRunner {
    /// Starts a rule, which continues from the `shared` orders.
    pub fn new(number: u64, rule: Arc<ActionRule>, shared: Arc<SharedOrders>) -> Self {
        let policy = rule.action.policy();
        let mut runner = Self {
            number,
            is_retired: false,
            server: None,
            server_failure: Arc::default(),
            orders: match rule.trigger {
                Trigger::Verdicts => Orders::new(policy.queue_depth, policy.delivers_all),
                Trigger::Incidents(_) => Orders::new(QUEUED_NOTICES, true),
            },
            running: 0,
            rule: rule.clone(),
            journal: Journal::new(shared),
            rule_targets: Arc::default(),
            leads: false,
            backup: Backup::default(),
            is_cut_off: false,
            last_error: None,
            undelivered: None,
            last_host: Arc::default(),
            last_line: None,
            verdicts: VerdictWatch::new(&rule),
            notices: Notices::default(),
            renewed: Arc::default(),
        };
        runner.follow(rule, Moment(0));
        runner
    }

    /// Continues at `now` with the rule of a new configuration, see [`Self::may_follow`].
    pub fn follow(&mut self, rule: Arc<ActionRule>, now: Moment) {
        if self.rule != rule {
            self.undelivered = None;
        }
        self.rule = rule;
        self.verdicts.reconsider();
        if let Some(webhook) = self.rule.action.webhook() {
            let repeats_ends = self.refreshes_alerts();
            // What a dry run has logged is still owed after a restart without it.
            let receiver = if self.rule.dry_run { ReceiverId::DRY_RUN } else { webhook.receiver() };
            self.orders.configure(receiver, repeats_ends, now);
        }
    }

    /// Returns whether its receiver keeps alerts only in memory, and so depends on repetitions.
    fn refreshes_alerts(&self) -> bool {
        !self.rule.dry_run && self.rule.action.format() == Some(&MessageFormat::Alertmanager)
    }

    /// Returns the targets that were out before a restart, or under the rule that this one replaces.
    pub fn restore_targets(&mut self, now: Moment) -> RuleTargets {
        if self.rule.action.takes_orders() {
            return RuleTargets::default();
        }
        self.take_over(now);
        let last = self.verdicts.targets().unwrap_or_default();
        RuleTargets {
            active: self.verdicts.active().clone(),
            unheard: last.unheard.clone(),
            ..RuleTargets::default()
        }
    }

    /// Suspends the rule.
    pub fn pause(&mut self) {
        self.verdicts.pause();
        self.rule_targets.store(None);
    }

    /// Returns whether it can continue with another rule in place of its own: one that does the same. A server keeps its rule.
    pub fn may_follow(&self, rule: &ActionRule) -> bool {
        let own = &self.rule;
        let does_same = own.name == rule.name
            && own.action.begins_as(&rule.action)
            && discriminant(&own.trigger) == discriminant(&rule.trigger)
            && own.dry_run == rule.dry_run;
        does_same && (self.server.is_none() || **own == *rule)
    }

    /// Notifies its server, which outlives the rule, that all actions have ended.
    pub fn release(&self) {
        if self.rule_targets.load().is_none() {
            let released = RuleTargets { is_removed: true, ..RuleTargets::default() };
            self.rule_targets.store(Some(Arc::new(released)));
        }
    }

    /// Returns whether its server still has something to do for a rule that was removed.
    pub fn is_served(&self) -> bool {
        let server = self.server.as_ref();
        server.is_some_and(|AbortOnDrop(task)| !task.is_finished())
    }

    /// Ends all actions, because the rule was removed.
    pub fn retire(&mut self, overview: &Overview<'_>, now: Moment) {
        self.is_retired = true;
        self.rule_targets.store(None);
        self.journal.forget(&self.rule, now);
        let started: Vec<_> =
            self.orders.started().filter_map(|event| event.incident.clone()).collect();
        let mut writer = OrderWriter::new(&self.rule, &mut self.orders, now);
        for mut notice in started {
            // Without an end, the incident would stay open at the receiver. The message must not read like a recovery.
            notice.report.summary.insert_str(0, "no longer reported by this rule: ");
            writer.add(incident_event(&self.rule.name, ActionPhase::End, notice.report, false));
        }
        self.verdicts.record_end(&self.rule, overview);
        for subject in std::mem::replace(&mut self.verdicts, VerdictWatch::new(&self.rule)).active()
        {
            if !subject.target().group.is_empty() {
                writer.order(overview, subject, ActionPhase::End, None);
            }
        }
        self.share(now);
    }

    /// Returns how many targets it acts on, how many of these wait for it, and how many each limit skips.
    pub fn figures(&self, overview: &Overview<'_>) -> [usize; 5] {
        if self.rule.trigger != Trigger::Verdicts {
            return [self.orders.started().count(), self.orders.waiting().count(), 0, 0, 0];
        }
        let [share, rate, none_up] = self.verdicts.skipped();
        // Waiting for the end of a maintenance, or for a flapping host to settle, needs no attention.
        let waiting = self.orders.waiting().filter(|subject| {
            let newest = self.orders.newest(subject);
            newest.is_some_and(|order| order.action == ActionPhase::End)
                || overview.find(subject).is_some_and(|known| self.rule.may_begin(&known))
        });
        [self.verdicts.active().len(), waiting.count(), share, rate, none_up]
    }

    /// Returns a sentence for each of its limits that holds an action back.
    pub fn limit_notes(&self) -> &[String] {
        &self.verdicts.limit_notes
    }

    /// Says why a rule on verdicts cannot act at the moment. A pager that fails is a fault of the
    /// monitor instead.
    pub fn failure_note(&self) -> Option<String> {
        let name = &self.rule.name;
        if let Some(error) = self.server_failure.load_full() {
            return Some(format!("action {name} is failing: {error}"));
        }
        let is_retried = self.leads && self.orders.waiting().next().is_some();
        let host = &self.last_host;
        let error = self.undelivered.as_ref()?;
        let line = self.last_line.as_ref().map(|line| format!(" ({line})"));
        let line = line.unwrap_or_default();
        (is_retried && self.rule.trigger == Trigger::Verdicts)
            .then(|| format!("action {name} is failing for {host}: {error}{line}"))
    }

    /// Decides at `now` which targets to act on. Returns how many orders were dropped because too many wait.
    pub fn poll(
        &mut self,
        overview: &Overview<'_>,
        origins: &Origins,
        observation: &Observation,
        now: Moment,
    ) -> usize {
        self.take_over(now);
        let rule = &*self.rule;
        let verdicts = &mut self.verdicts;
        let wait = self.leads.then(|| self.journal.wait(rule));
        let seen = RuleVerdicts { rule, overview, now };
        let Some(decision) = verdicts.decide(seen, &self.orders, wait, observation) else {
            return 0;
        };
        let mut writer = OrderWriter::new(rule, &mut self.orders, now);
        for subject in &decision.ended {
            writer.order(overview, subject, ActionPhase::End, None);
        }
        for subject in &decision.started {
            let from = origins.get(subject).copied();
            writer.order(overview, subject, ActionPhase::Start, from);
        }
        let active = verdicts.active();
        if !Arc::ptr_eq(&self.renewed, &overview.fleet) {
            self.renewed = overview.fleet.clone();
            for subject in active {
                writer.renew(overview, subject);
            }
        }
        if rule.action.policy().follows_states {
            for subject in active {
                writer.follow(overview, subject);
            }
        }
        self.rule_targets.store(verdicts.targets());
        let dropped = writer.dropped;
        self.share(now);
        dropped
    }

    /// Decides at `now` which incidents to report, unless the monitor `is_catching_up` with its cluster. Returns how many messages
    /// were dropped because too many wait.
    pub fn poll_incidents(
        &mut self,
        severities: &[Severity],
        live: &Live,
        is_catching_up: bool,
        now: Moment,
    ) -> usize {
        self.take_over(now);
        if is_catching_up {
            self.notices.interrupt(now);
            return 0;
        }
        let board = &live.incidents;
        let incidents = live.incidents.current();
        let handovers = &mut self.notices.handovers;
        let fleet = live.whole_fleet();
        handovers.follow(&self.rule, severities, &incidents, &self.orders, &fleet, now);
        self.journal.show_continued(&self.rule, handovers.continued());
        let mut due = self.notices.due(&self.rule, severities, &incidents, &self.orders, now);
        // The tracker may lack an incident's hosts, or may not have taken in its end yet.
        due.retain(|event| match event.action {
            ActionPhase::Start => {
                !self.journal.is_final(event) && !board.has_ended_elsewhere(&event.target)
            }
            ActionPhase::End => event.is_final() || !board.is_open_elsewhere(&event.target),
        });
        due.retain(|event| !self.is_cut_off || is_about_quorum(event));
        if !self.leads {
            due = self.backup.take(due, &self.orders, |id| board.first_heard(id), now);
        }
        let mut dropped = 0;
        for mut event in due {
            add_tried(&mut event, live);
            if self.rule.sends_output {
                add_output(&mut event, live);
            }
            let subject = event.subject();
            if event.action == ActionPhase::End && event.to == State::Up.into() {
                self.orders
                    .cancel_starts(&subject, |orders| self.rule.recovery_cancels_start(orders));
            }
            let mut writer = OrderWriter::new(&self.rule, &mut self.orders, now);
            writer.add(event);
            dropped += writer.dropped;
            if !self.leads || self.is_cut_off {
                // Or else the leader would send it too.
                self.journal.withhold(&mut self.orders, &subject);
            }
        }
        self.share(now);
        dropped
    }

    fn take_over(&mut self, now: Moment) {
        let adopt = |subject, since| self.verdicts.take_over(subject, since, now);
        self.journal.pull(&self.rule, &mut self.orders, now, adopt);
        if self.orders.take_rescued() {
            self.undelivered = None;
        }
    }

    /// Adopts the latest orders about incidents, of which one may have ended on another monitor since the last look.
    fn take_over_notices(&mut self, now: Moment) {
        if self.rule.trigger != Trigger::Verdicts && !self.is_retired {
            self.take_over(now);
        }
    }

    fn share(&mut self, now: Moment) {
        self.journal.push(&self.rule, &mut self.orders, self.is_retired, now);
    }

    /// Adds the orders of the last run, which the disk has returned after the rule's start.
    pub fn add_stored(&mut self, stored: Vec<TargetOrders>) {
        self.journal.add_stored(stored);
    }

    /// Returns the orders as they are kept over a restart, if they have changed since the last call.
    pub fn save(&mut self) -> Option<Vec<TargetOrders>> {
        self.journal.save(&self.rule, &self.orders, self.is_retired)
    }

    /// Returns the name of the file for them. That of a removed rule has a dot, which the name of a rule cannot have.
    pub fn file(&self) -> Arc<str> {
        let name = &self.rule.name;
        if self.is_retired { format!("{name}.{}", self.number).into() } else { name.clone() }
    }

    /// Returns the orders of up to `most` messages or commands at `now`, in this monitor's `term` as the leader. No action starts on a
    /// subject while a retired rule `is_ending` its own.
    pub fn start(
        &mut self,
        term: Option<Term>,
        most: usize,
        overview: &Overview<'_>,
        observation: &Observation,
        is_ending: impl Fn(&Subject) -> bool,
        now: Moment,
    ) -> Vec<Vec<ActionEvent>> {
        // The rule must have been evaluated once since this monitor became the leader.
        let leads = self.leads || self.is_retired;
        let Some(term) = term.filter(|_| leads || self.backup.place.is_some()) else {
            return Vec::new();
        };
        self.take_over_notices(now);
        let wait = self.journal.wait(&self.rule);
        let rule = &*self.rule;
        let verdicts = &self.verdicts;
        let still_holds = |event: &ActionEvent| {
            !is_ending(&event.subject())
                && (event.incident.is_some()
                    || verdicts.still_holds(rule, wait, event, overview, observation, now))
        };
        let room = most.min(MAX_CONCURRENT - self.running);
        let may_start = |orders: &TargetOrders| {
            let is_needless = self.notices.is_recovering(&orders.newest.target)
                && orders.newest.action == ActionPhase::Start
                && rule.recovery_cancels_start(orders);
            (!self.is_cut_off || is_about_quorum(&orders.newest))
                && !is_needless
                && (leads || self.backup.may_send(orders, now))
                && may_start(orders, still_holds)
        };
        let format = rule.action.format();
        let messages = self.orders.start_messages(room, may_start, format, now);
        self.hand_out(messages, term)
    }

    /// Returns up to `most` messages that only repeat open alerts, for a leader whose actions are suspended. Alertmanager would
    /// otherwise lose an alert at its restart, and resolve it after a day.
    pub fn refresh(&mut self, term: Term, most: usize, now: Moment) -> Vec<Vec<ActionEvent>> {
        if !self.refreshes_alerts()
            || self.is_retired
            || self.is_cut_off
            || self.backup.place.is_some()
        {
            return Vec::new();
        }
        self.take_over(now);
        let is_firing = |orders: &TargetOrders| {
            orders.newest.action == ActionPhase::Start
                && orders.accepted_by != Some(ReceiverId::NOBODY)
        };
        let room = most.min(MAX_CONCURRENT - self.running);
        let format = self.rule.action.format();
        let messages = self.orders.start_messages(room, is_firing, format, now);
        self.hand_out(messages, term)
    }

    fn hand_out(
        &mut self,
        mut messages: Vec<Vec<ActionEvent>>,
        term: Term,
    ) -> Vec<Vec<ActionEvent>> {
        self.running += messages.len();
        for event in messages.iter_mut().flatten() {
            event.token = term.token;
        }
        messages
    }

    /// Notes how the message or command for some subjects ended, see [`Orders::finish`].
    pub fn finish(
        &mut self,
        subjects: &[Subject],
        result: Result<(), FailureKind>,
        jitter: f64,
        now: Moment,
    ) -> Vec<OrderFate> {
        self.take_over_notices(now);
        self.running -= 1;
        let result = result.map_err(|kind| self.backup.classify(kind));
        let repeat = self.rule.repeat.filter(|_| !self.rule.dry_run);
        self.orders.count_message(result);
        let finish = |subject| self.orders.finish(subject, result, repeat, jitter, now);
        let fates = subjects.iter().map(finish).collect();
        self.share(now);
        fates
    }
}

fn is_about_quorum(event: &ActionEvent) -> bool {
    let quorum = IncidentScope::Unwatched(Finding::QUORUM.to_owned()).to_string();
    event.incident.as_ref().is_some_and(|notice| notice.report.scope == quorum)
}

#[cfg(test)]
mod tests;
