//! A running rule: it joins the rule's decisions with its queue of orders. What decides depends on
//! the rule's [`Role`].

mod absences;
mod backup;
mod balancer;
mod commands;
mod incidents;
mod journal;
mod server;
mod sightings;
mod verdicts;
mod view;
mod writer;

use std::{collections::HashMap, mem::discriminant, sync::Arc};

use heartprobe_live::{events::Subject, leadership::Term, overview::Overview, snapshot::Live};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use self::{incidents::IncidentWatch, journal::Journal, writer::OrderWriter};
pub use self::{
    server::{AbortOnDrop, Server},
    verdicts::VerdictWatch,
};
use crate::{
    ActionEvent, ActionPhase, ActionRule, MessageFormat, Orders, Trigger,
    decision::{announcements::RuleVerdicts, notices::incident_event, observation::Observation},
    kinds::rule_targets::RuleTargets,
    orders::{
        OrderFate,
        delivery::{Failure, FailureKind},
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
    /// The rule.
    pub rule: Arc<ActionRule>,
    /// Its orders.
    pub orders: Orders,
    /// How many messages or commands are under way.
    running: usize,
    journal: Journal,
    pub role: Role,
    /// Whether this monitor carries out its orders.
    pub leads: bool,
    /// The last error, which is logged only once.
    pub last_error: Option<String>,
}

/// What a rule is for, with the state that only this role needs.
pub enum Role {
    /// A pager, or a command for the incidents of certain hosts.
    Incidents(Box<IncidentWatch>),
    /// A command or a webhook on verdicts.
    Command(VerdictWatch),
    /// A rule for a load balancer.
    Balancer(VerdictWatch, Server),
}

impl Role {
    fn of(rule: &ActionRule) -> Self {
        if rule.trigger != Trigger::Verdicts {
            Self::Incidents(Box::default())
        } else if rule.action.policy().steers {
            Self::Balancer(VerdictWatch::new(rule), Server::default())
        } else {
            Self::Command(VerdictWatch::new(rule))
        }
    }

    pub const fn verdicts(&self) -> Option<&VerdictWatch> {
        match self {
            Self::Incidents(_) => None,
            Self::Command(verdicts) | Self::Balancer(verdicts, _) => Some(verdicts),
        }
    }

    pub const fn verdicts_mut(&mut self) -> Option<&mut VerdictWatch> {
        match self {
            Self::Incidents(_) => None,
            Self::Command(verdicts) | Self::Balancer(verdicts, _) => Some(verdicts),
        }
    }

    pub const fn server(&self) -> Option<&Server> {
        match self {
            Self::Balancer(_, server) => Some(server),
            Self::Incidents(_) | Self::Command(_) => None,
        }
    }
}

impl RuleRunner {
    /// Starts a rule, which continues from the `shared` orders.
    pub fn new(number: u64, rule: Arc<ActionRule>, shared: Arc<SharedOrders>) -> Self {
        let policy = rule.action.policy();
        let mut runner = Self {
            number,
            is_retired: false,
            orders: match rule.trigger {
                Trigger::Verdicts => Orders::new(policy.queue_depth, policy.delivers_all),
                Trigger::Incidents(_) => Orders::new(QUEUED_NOTICES, true),
            },
            running: 0,
            rule: rule.clone(),
            journal: Journal::new(shared),
            role: Role::of(&rule),
            leads: false,
            last_error: None,
        };
        runner.follow(rule, Moment(0));
        runner
    }

    /// Continues at `now` with the rule of a new configuration, see [`Self::may_follow`].
    pub fn follow(&mut self, rule: Arc<ActionRule>, now: Moment) {
        if self.rule != rule {
            self.forget_lost();
        }
        self.rule = rule;
        if let Some(verdicts) = self.role.verdicts_mut() {
            verdicts.reconsider();
        }
        let webhook = self.rule.action.webhook();
        if webhook.is_some() || self.rule.is_pager() {
            let receiver = match webhook {
                // What a dry run has logged is still owed after a restart without it.
                _ if self.rule.dry_run => ReceiverId::DRY_RUN,
                Some(webhook) => webhook.receiver(),
                None => ReceiverId::COMMAND,
            };
            self.orders.configure(receiver, self.refreshes_alerts(), now);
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
        let Some(verdicts) = self.role.verdicts() else {
            return RuleTargets::default();
        };
        let last = verdicts.targets().unwrap_or_default();
        RuleTargets {
            active: verdicts.active().clone(),
            unheard: last.unheard.clone(),
            ..RuleTargets::default()
        }
    }

    /// Suspends the rule.
    pub fn pause(&mut self) {
        if let Some(verdicts) = self.role.verdicts_mut() {
            verdicts.pause();
        }
        if let Some(server) = self.role.server() {
            server.targets.store(None);
        }
    }

    /// Returns whether it answers queries or writes a file, which it does on every monitor.
    pub fn serves(&self) -> bool {
        self.role.server().is_some_and(Server::is_started)
    }

    /// Sets this monitor's place among the followers that step in for the leader, if it has one.
    pub fn set_backup_place(&mut self, place: Option<u32>) {
        let may_step_in = self.rule.may_repeat() && !self.is_retired;
        if let Role::Incidents(watch) = &mut self.role {
            watch.backup.place = if may_step_in { place } else { None };
            self.leads &= watch.backup.place.is_none();
        }
    }

    /// Returns whether this monitor only sends what the leader has not delivered.
    pub fn is_backup(&self) -> bool {
        matches!(&self.role, Role::Incidents(watch) if watch.backup.place.is_some())
    }

    /// Notes whether this monitor hears too few others to know what they have sent.
    pub fn set_cut_off(&mut self, is_cut_off: bool) {
        if let Role::Incidents(watch) = &mut self.role {
            watch.is_cut_off = is_cut_off;
        }
    }

    /// Returns whether it can continue with another rule in place of its own: one that does the same. A server keeps its rule.
    pub fn may_follow(&self, rule: &ActionRule) -> bool {
        let own = &self.rule;
        let does_same = own.name == rule.name
            && own.action.begins_as(&rule.action)
            && discriminant(&own.trigger) == discriminant(&rule.trigger)
            && own.dry_run == rule.dry_run;
        does_same && (!self.serves() || **own == *rule)
    }

    /// Ends all actions, because the rule was removed.
    pub fn retire(&mut self, overview: &Overview<'_>, now: Moment) {
        self.is_retired = true;
        if let Some(server) = self.role.server() {
            server.targets.store(None);
        }
        self.journal.forget(&self.rule, now);
        let started: Vec<_> =
            self.orders.started().filter_map(|event| event.incident.clone()).collect();
        let mut writer = OrderWriter::new(&self.rule, &mut self.orders, now);
        for mut notice in started {
            // Without an end, the incident would stay open at the receiver. The message must not read like a recovery.
            notice.report.summary.insert_str(0, "no longer reported by this rule: ");
            writer.add(incident_event(&self.rule.name, ActionPhase::End, notice.report, false));
        }
        if let Some(verdicts) = self.role.verdicts_mut() {
            verdicts.record_end(&self.rule, overview);
            let last = std::mem::replace(verdicts, VerdictWatch::new(&self.rule));
            for subject in last.active() {
                if !subject.target().group.is_empty() {
                    writer.order(overview, subject, ActionPhase::End, None);
                }
            }
        }
        self.share(now);
    }

    /// Returns how many targets it acts on, how many of these wait for it, and how many each limit skips.
    pub fn figures(&self, overview: &Overview<'_>) -> [usize; 5] {
        let Some(verdicts) = self.role.verdicts() else {
            return [self.orders.started().count(), self.orders.waiting().count(), 0, 0, 0];
        };
        let [share, rate, none_up] = verdicts.skipped();
        // Waiting for the end of a maintenance, or for a flapping host to settle, needs no attention.
        let waiting = self.orders.waiting().filter(|subject| {
            let newest = self.orders.newest(subject);
            newest.is_some_and(|order| order.action == ActionPhase::End)
                || overview
                    .find(subject)
                    .is_some_and(|known| self.rule.may_begin(overview, subject, &known))
        });
        [verdicts.active().len(), waiting.count(), share, rate, none_up]
    }

    /// Returns a sentence for each of its limits that holds an action back.
    pub fn limit_notes(&self) -> &[String] {
        self.role.verdicts().map_or(&[], |verdicts| &verdicts.limit_notes)
    }

    /// Says why a rule on verdicts cannot act at the moment. A pager that fails is a fault of the
    /// monitor instead.
    pub fn failure_note(&self) -> Option<String> {
        let name = &self.rule.name;
        if let Some(error) = self.role.server().and_then(|server| server.failure.load_full()) {
            return Some(format!("action {name} is failing: {error}"));
        }
        if !self.leads || self.rule.trigger != Trigger::Verdicts {
            return None;
        }
        let mut failures = self.orders.failures();
        let (order, Failure { error, last_line, .. }) = failures.next()?;
        let host = &order.target;
        let line = last_line.as_ref().map_or_default(|line| format!(" ({line})"));
        let others = match failures.count() {
            0 => String::new(),
            count => format!(", and for {count} more"),
        };
        Some(format!("action {name} is failing for {host}: {error}{line}{others}"))
    }

    /// Says why a rule on incidents cannot notify at the moment.
    pub fn undelivered(&self) -> Option<&str> {
        match &self.role {
            Role::Incidents(watch) => watch.undelivered(&self.orders),
            Role::Command(_) | Role::Balancer(..) => None,
        }
    }

    /// Forgets that a message was dropped, because that says nothing about the next one any more.
    pub fn forget_lost(&mut self) {
        if let Role::Incidents(watch) = &mut self.role {
            watch.lost = None;
        }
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
        let Some(verdicts) = self.role.verdicts_mut() else {
            return 0;
        };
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
        let is_new_fleet = verdicts.renew(&overview.fleet);
        let active = verdicts.active();
        if is_new_fleet {
            for subject in active {
                writer.renew(overview, subject);
            }
        }
        if rule.action.policy().follows_states {
            for subject in active {
                writer.follow(overview, subject);
            }
        }
        if let Role::Balancer(verdicts, server) = &self.role {
            server.targets.store(verdicts.targets());
        }
        let dropped = writer.dropped;
        self.share(now);
        dropped
    }

    /// Decides at `now` which incidents to report, unless the monitor `is_catching_up` with its cluster. Returns how many messages
    /// were dropped because too many wait.
    pub fn poll_incidents(&mut self, live: &Live, is_catching_up: bool, now: Moment) -> usize {
        self.take_over(now);
        let Role::Incidents(watch) = &mut self.role else {
            return 0;
        };
        if is_catching_up {
            watch.notices.interrupt(now);
            return 0;
        }
        let journal = &mut self.journal;
        let dropped = watch.queue(&self.rule, &mut self.orders, journal, live, self.leads, now);
        self.share(now);
        dropped
    }

    fn take_over(&mut self, now: Moment) {
        let adopt = |subject, since| {
            if let Some(verdicts) = self.role.verdicts_mut() {
                verdicts.take_over(subject, since, now);
            }
        };
        self.journal.pull(&self.rule, &mut self.orders, now, adopt);
        if self.orders.take_rescued() {
            self.forget_lost();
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
        term: Term,
        most: usize,
        overview: &Overview<'_>,
        observation: &Observation,
        is_ending: impl Fn(&Subject) -> bool,
        now: Moment,
    ) -> Vec<Vec<ActionEvent>> {
        // The rule must have been evaluated once since this monitor became the leader.
        let leads = self.leads || self.is_retired;
        if !leads && !self.is_backup() {
            return Vec::new();
        }
        self.take_over_notices(now);
        let wait = self.journal.wait(&self.rule);
        let rule = &*self.rule;
        let role = &self.role;
        let still_holds = |event: &ActionEvent| {
            let holds = |verdicts: &VerdictWatch| {
                verdicts.still_holds(rule, wait, event, overview, observation, now)
            };
            !is_ending(&event.subject())
                && (event.incident.is_some() || role.verdicts().is_some_and(holds))
        };
        let may_start = |orders: &TargetOrders| {
            let may_send = match role {
                Role::Incidents(watch) => watch.may_send(rule, orders, leads, now),
                Role::Command(_) | Role::Balancer(..) => true,
            };
            may_send && may_start(orders, still_holds)
        };
        let room = most.min(MAX_CONCURRENT - self.running);
        let format = rule.action.format();
        let mut messages = self.orders.start_messages(room, may_start, format, now);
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
        result: Result<(), Failure>,
        jitter: f64,
        now: Moment,
    ) -> Vec<OrderFate> {
        self.take_over_notices(now);
        self.running -= 1;
        let mut outcome = result.as_ref().map(drop).map_err(|failure| failure.kind);
        let failure = result.err().filter(|failure| failure.kind != FailureKind::Partial);
        if let Role::Incidents(watch) = &self.role {
            outcome = outcome.map_err(|kind| watch.backup.classify(kind));
        }
        let repeat = if self.rule.dry_run { None } else { self.rule.repeat };
        self.orders.count_message(outcome);
        let mut fates = Vec::new();
        for subject in subjects {
            let is_evidence = self.orders.newest(subject).is_some_and(incidents::is_evidence);
            self.orders.set_failure(subject, failure.as_ref());
            let fate = self.orders.finish(subject, outcome, repeat, jitter, now);
            if let Role::Incidents(watch) = &mut self.role
                && let Some(failure) = &failure
                && fate != OrderFate::Failed
                && is_evidence
            {
                watch.lost = Some(failure.error.clone());
            }
            fates.push(fate);
        }
        if failure.is_none() {
            self.forget_lost();
            // Other commands keep their backoff: one host's restart says nothing about another's.
            if self.rule.is_pager() || self.rule.action.webhook().is_some() {
                self.orders.wake(now);
            }
        }
        self.share(now);
        fates
    }
}

#[cfg(test)]
mod tests;
