//! A rule at work: it looks at verdicts, decides whom to act on, and keeps the orders for that.

use std::{
    collections::{BTreeSet, HashMap},
    mem::discriminant,
    sync::Arc,
    time::SystemTime,
};

use arc_swap::ArcSwapOption;
use heartprobe_core::{
    fleet::{Fleet, ServiceId},
    time::Moment,
    verdict::State,
};
use heartprobe_incidents::Severity;
use heartprobe_state::{
    events::Subject,
    incidents::Incidents,
    leadership::Term,
    orders::SharedOrders,
    overview::{Overview, SubjectReading},
};
use tokio::task::{AbortHandle, JoinHandle};

use super::{
    ActionEvent, ActionPhase, ActionRule, Coverage, Orders, ReportedState, Selection, Trigger,
    delivery::FailureKind,
    notices::{Notices, incident_event},
    observation::Observation,
    orders::OrderFate,
    selection::{Candidate, Decision},
};

/// How many messages about one incident can wait.
const QUEUED_NOTICES: usize = 8;

/// Orders of one rule that are carried out side by side.
const SIDE_BY_SIDE: usize = 8;

/// The states that targets were in before their last change, as far as they are known.
pub type Origins = HashMap<Subject, State>;

/// Whom a rule acts on.
#[derive(Debug, Default)]
pub struct RuleTargets {
    /// The targets or services.
    pub active: BTreeSet<Subject>,
    /// The groups in which it acts on as many as it may, and leaves others as they are.
    pub full: BTreeSet<Arc<str>>,
    /// Whether it was removed: it never acts on anybody again.
    pub is_removed: bool,
}

/// The same for those who ask; `None` while the rule may not act.
pub type LatestRuleTargets = ArcSwapOption<RuleTargets>;

/// A rule at work.
pub struct RuleRunner {
    /// Tells it from others that had a rule of the same name.
    pub number: u64,
    /// Whether its rule was removed: it only ends what it does.
    pub is_retired: bool,
    /// What answers those who ask, if this is an action that is asked for.
    pub server: Option<AbortOnDrop>,
    /// The rule.
    pub rule: Arc<ActionRule>,
    /// Its orders.
    pub orders: Orders,
    /// How many of them are being carried out.
    running: usize,
    /// What is known of them after a restart and, in a cluster, to the other monitors.
    known: Arc<SharedOrders>,
    /// The last change of it that has been looked at.
    seen: u64,
    /// Whether the orders differ from those that were written to disk.
    is_changed: bool,
    /// Whom it acts on, for those who ask.
    pub rule_targets: Arc<LatestRuleTargets>,
    /// Whether this monitor carries out its orders.
    pub leads: bool,
    /// Why it failed last, so that it is not told again and again.
    pub last_error: Option<String>,
    selection: Selection,
    notices: Notices,
    fleet: Arc<Fleet>,
    /// The fleet with which its orders agree, see [`RuleRunner::renew`].
    renewed: Arc<Fleet>,
    coverage: Coverage,
    /// The groups in which it acts on as many as it may.
    full: BTreeSet<Arc<str>>,
    /// How many it leaves alone because of `at_most` and `per_minute`.
    left_alone: [usize; 2],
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
    /// Continues a rule where it is `known` to be.
    pub fn new(number: u64, rule: Arc<ActionRule>, known: Arc<SharedOrders>) -> Self {
        let policy = rule.action.policy();
        Self {
            number,
            is_retired: false,
            server: None,
            selection: Selection::default(),
            notices: Notices::default(),
            orders: match rule.trigger {
                Trigger::Verdicts => Orders::new(policy.queue_depth, policy.delivers_all),
                Trigger::Incidents(_) => Orders::new(QUEUED_NOTICES, true),
            },
            running: 0,
            rule,
            known,
            seen: 0,
            is_changed: false,
            rule_targets: Arc::default(),
            leads: false,
            last_error: None,
            fleet: Arc::default(),
            renewed: Arc::default(),
            coverage: Coverage::default(),
            full: BTreeSet::new(),
            left_alone: [0; 2],
        }
    }

    /// Stops to act while nobody may.
    pub fn pause(&mut self) {
        self.selection.pause();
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

    /// Lets its server, which outlives the rule, know that nobody is acted on any more.
    pub fn release(&self) {
        if self.rule_targets.load().is_none() {
            let released = RuleTargets {
                is_removed: true,
                ..RuleTargets::default()
            };
            self.rule_targets.store(Some(Arc::new(released)));
        }
    }

    /// Returns whether its server still has something to do for a rule that was removed.
    pub fn is_served(&self) -> bool {
        let server = self.server.as_ref();
        server.is_some_and(|AbortOnDrop(task)| !task.is_finished())
    }

    /// Ends all that it does: its rule was removed.
    pub fn retire(&mut self, overview: &Overview<'_>, now: Moment) {
        self.is_retired = true;
        self.rule_targets.store(None);
        self.known.forget(&self.rule.name, now);
        let started: Vec<_> = self
            .orders
            .started()
            .filter_map(|event| event.incident.clone())
            .collect();
        for mut notice in started {
            // Or it would stay open at the receiver. The message must not read like a recovery.
            notice
                .report
                .summary
                .insert_str(0, "no longer reported by this rule: ");
            self.add(
                incident_event(&self.rule.name, ActionPhase::End, notice.report, false),
                now,
            );
        }
        let active = std::mem::take(&mut self.selection).active().clone();
        for subject in active
            .iter()
            .filter(|subject| !subject.target().group.is_empty())
        {
            self.order(overview, subject, ActionPhase::End, None, now);
        }
        self.share(now);
    }

    /// Returns how many targets it acts on, how many of these wait for it, and how many it leaves alone because of each limit.
    pub fn figures(&self, overview: &Overview<'_>) -> [usize; 4] {
        if self.rule.trigger != Trigger::Verdicts {
            return [
                self.orders.started().count(),
                self.orders.waiting().count(),
                0,
                0,
            ];
        }
        let [share, rate] = self.left_alone;
        // Nobody has to look into what only waits for the end of a maintenance, or for a flapping host to settle.
        let waiting = self.orders.waiting().filter(|subject| {
            let newest = self.orders.newest(subject);
            newest.is_some_and(|order| order.action == ActionPhase::End)
                || overview
                    .find(subject)
                    .is_some_and(|known| self.rule.may_begin(&known))
        });
        [self.selection.active().len(), waiting.count(), share, rate]
    }

    /// Decides at `now` whom to act on. Returns how many orders were dropped because too many wait.
    pub fn look(
        &mut self,
        overview: &Overview<'_>,
        origins: &Origins,
        observation: &Observation,
        now: Moment,
    ) -> usize {
        if !Arc::ptr_eq(&self.fleet, &overview.fleet) {
            self.fleet = overview.fleet.clone();
            self.coverage = Coverage::of(&self.rule.scope, &self.fleet);
        }
        self.take_over(now);
        let candidates = self.candidates(overview, observation, now);
        if !self.leads {
            // It only notes for how long states last, to go on without a gap when it leads.
            self.selection.watch(&self.coverage.groups, candidates, now);
            self.full.clear();
            self.left_alone = [0; 2];
            return 0;
        }
        let wait = self.wait();
        let groups = &self.coverage.groups;
        let decision = self
            .selection
            .decide(self.rule.limits, wait, groups, candidates, now);
        self.warn_of_limit(&decision);
        let mut dropped = 0;
        for subject in &decision.ended {
            dropped += self.order(overview, subject, ActionPhase::End, None, now);
        }
        for subject in &decision.started {
            let from = origins.get(subject).copied();
            dropped += self.order(overview, subject, ActionPhase::Start, from, now);
        }
        if !Arc::ptr_eq(&self.renewed, &overview.fleet) {
            self.renewed = overview.fleet.clone();
            for subject in self.selection.active().clone() {
                dropped += self.renew(overview, &subject, now);
            }
        }
        if self.rule.action.policy().follows_states {
            for subject in self.selection.active().clone() {
                dropped += self.follow(overview, &subject, now);
            }
        }
        self.left_alone = [decision.beyond_share.values().sum(), decision.beyond_rate];
        let has_changed = !decision.started.is_empty() || !decision.ended.is_empty();
        let known = self.rule_targets.load();
        if has_changed || known.as_ref().is_none_or(|known| known.full != self.full) {
            let rule_targets = RuleTargets {
                active: self.selection.active().clone(),
                full: self.full.clone(),
                is_removed: false,
            };
            self.rule_targets.store(Some(Arc::new(rule_targets)));
        }
        self.share(now);
        dropped
    }

    /// Decides at `now` which incidents to report. Returns how many messages were dropped because too many wait.
    pub fn look_at_incidents(
        &mut self,
        severities: &[Severity],
        incidents: &Incidents,
        now: Moment,
    ) -> usize {
        self.take_over(now);
        let due = self
            .notices
            .due(&self.rule, severities, incidents, &self.orders, now);
        let due = if self.leads { due } else { Vec::new() };
        let dropped = due.into_iter().map(|event| self.add(event, now)).sum();
        self.share(now);
        dropped
    }

    /// Continues at `now` with what other monitors have done, or this one before its restart.
    fn take_over(&mut self, now: Moment) {
        let is_repeated = self.rule.repeat.is_some();
        for change in self.known.changes(&mut self.seen) {
            let newest = &change.orders.newest;
            if change.is_own || *newest.rule != *self.rule.name {
                continue;
            }
            let since = (newest.action == ActionPhase::Start).then(|| {
                let decided = humantime::parse_rfc3339(&newest.time).ok();
                let age =
                    decided.and_then(|decided| SystemTime::now().duration_since(decided).ok());
                now.saturating_sub(age.unwrap_or_default().as_nanos() as u64)
            });
            let subject = newest.subject();
            let orders = Arc::unwrap_or_clone(change.orders);
            if self.orders.take_over(orders, is_repeated, now) {
                self.selection.take_over(subject, since, now);
                self.is_changed = true;
            }
        }
    }

    /// Shares what has changed at `now`.
    fn share(&mut self, now: Moment) {
        for orders in self.orders.take_changes() {
            // A rule that was removed has nothing to tell: one of the same name may do something else.
            self.is_changed |= self.is_retired || self.known.record(orders, now);
        }
    }

    /// Returns the orders as they are to be kept over a restart, if they have changed since the last time.
    pub fn save(&mut self) -> Option<Vec<u8>> {
        if !std::mem::take(&mut self.is_changed) {
            return None;
        }
        let orders = if self.is_retired {
            self.orders.left()
        } else {
            self.known.of(&self.rule.name)
        };
        // Texts and numbers alone always have a JSON form.
        serde_json::to_vec(&orders).ok()
    }

    /// Returns the name of the file for them. That of a removed rule has a dot, which the name of a rule cannot have.
    pub fn file(&self) -> Arc<str> {
        let name = &self.rule.name;
        if self.is_retired {
            format!("{name}.{}", self.number).into()
        } else {
            name.clone()
        }
    }

    /// Returns for how long a state has to last until the rule acts, ns.
    fn wait(&self) -> u64 {
        let wait = self.rule.wait.max(self.known.least_wait());
        wait.as_nanos() as u64
    }

    /// Returns up to `most` orders to be carried out at `now`, in this monitor's `term` as the leader. Nothing begins for those with whom
    /// another rule `is_ending` what it did.
    pub fn start(
        &mut self,
        term: Option<Term>,
        most: usize,
        overview: &Overview<'_>,
        observation: &Observation,
        is_ending: impl Fn(&Subject) -> bool,
        now: Moment,
    ) -> Vec<ActionEvent> {
        // It has to look as the leader before.
        let Some(term) = term.filter(|_| self.leads || self.is_retired) else {
            return Vec::new();
        };
        let wait = self.wait();
        // An order may be older than the state of its target, a restart or an outage of the monitor.
        let still_holds = |event: &ActionEvent| {
            let subject = event.subject();
            if event.incident.is_some() {
                return !is_ending(&subject);
            }
            let known = overview.find(&subject);
            if is_ending(&subject) || !known.is_some_and(|known| self.rule.may_begin(&known)) {
                return false;
            }
            // A program may restart the host, which may live if the monitor cannot tell.
            if !self.rule.action.policy().follows_states
                && !self.selection.has_matched(&subject, wait, now)
            {
                return false;
            }
            let Some(index) = self.fleet.find(subject.target()) else {
                return true;
            };
            let mut services = self.fleet.services_of(index);
            let service =
                services.find(|(_, service)| event.service.as_deref() == Some(&service.name));
            let state = event.to.state().unwrap_or_default();
            observation.is_enough(index, service.map(|(_, service)| service), state, now)
        };
        let room = most.min(SIDE_BY_SIDE - self.running);
        let mut events = self.orders.start(room, still_holds, now);
        self.running += events.len();
        for event in &mut events {
            event.token = term.token;
        }
        events
    }

    /// Notes how an order ended, see [`Orders::finish`].
    pub fn finish(
        &mut self,
        subject: &Subject,
        result: Result<(), FailureKind>,
        jitter: f64,
        now: Moment,
    ) -> OrderFate {
        self.running -= 1;
        let repeat = self.rule.repeat.filter(|_| !self.rule.dry_run);
        let fate = self.orders.finish(subject, result, repeat, jitter, now);
        self.share(now);
        fate
    }

    /// Returns those that are in a state that the rule acts on, as far as they were observed for long enough, and those that it
    /// acts on already and that are not up, flap, or may be in an unread list.
    fn candidates(
        &self,
        overview: &Overview<'_>,
        observation: &Observation,
        now: Moment,
    ) -> Vec<Candidate> {
        let active = self.selection.active();
        let lossy = if self.rule.states.contains(&ReportedState::Lossy) {
            overview.lossy_targets()
        } else {
            Vec::new()
        };
        let targets = self.coverage.targets.iter().filter_map(|&index| {
            let verdict = overview.verdict(index);
            let in_maintenance = overview.maintenance.contains_key(&index);
            let reason = self.rule.reason(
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
                since: (!self.rule.waits(in_maintenance)).then_some(since),
                is_up: false,
            })
        });
        let services = self.coverage.services.iter().filter_map(|&index| {
            let verdict = overview.service_verdict(index);
            let service = self.fleet.service(index)?;
            let in_maintenance = overview.maintenance.contains_key(&service.target);
            self.rule.reason(verdict.state(), false, in_maintenance)?;
            let id = ServiceId {
                target: self.fleet.id_of(self.fleet.host_of(service)?),
                service: service.name.clone(),
            };
            let subject = Subject::Service(id);
            let target = service.target;
            let is_observed = observation.is_enough(target, Some(service), verdict.state(), now);
            (is_observed || active.contains(&subject)).then(|| Candidate {
                subject,
                since: (!self.rule.waits(in_maintenance)).then(|| verdict.since()),
                is_up: false,
            })
        });
        let mut candidates: Vec<_> = targets.chain(services).collect();
        for subject in active {
            // Of a target that is no longer judged, nobody will know that it is up.
            let is_covered = |known: &SubjectReading<'_>| {
                self.rule.scope.contains(&self.fleet, known.target)
                    && self.fleet.judges(known.index)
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
                let reason = self.rule.reason_for(known);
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

    /// Tells when the rule reaches the limit of a group, and when it no longer does.
    fn warn_of_limit(&mut self, decision: &Decision) {
        let (name, at_most) = (&self.rule.name, self.rule.limits.at_most);
        for (group, more) in &decision.beyond_share {
            if self.full.contains(group) {
                continue;
            }
            let covered = self.coverage.groups.get(group);
            if covered.is_some_and(|covered| covered.members == 1) {
                tracing::error!(
                    "action {name}: it never acts on the last target of a group, and {group} has only one: write at_most: 100% to act on it"
                );
            } else {
                tracing::error!(
                    "action {name}: at_most {at_most}% of group {group} is reached; {more} more are left as they are"
                );
            }
        }
        for group in &self.full {
            if !decision.beyond_share.contains_key(group) {
                tracing::info!("action {name}: group {group} is within at_most {at_most}% again");
            }
        }
        self.full = decision.beyond_share.keys().cloned().collect();
    }

    /// Ends what was done for a target whose labels or address have changed, and does it anew, if its receiver takes it for another
    /// one now.
    fn renew(&mut self, overview: &Overview<'_>, subject: &Subject, now: Moment) -> usize {
        let (Some(known), Some(before)) = (overview.find(subject), self.orders.newest(subject))
        else {
            return 0;
        };
        let renewed = before.clone().about(&overview.fleet, known.target);
        let waits = self.rule.waits(known.maintenance.is_some());
        if waits || !self.rule.action.tells_apart(before, &renewed) {
            return 0;
        }
        let dropped = self.order(overview, subject, ActionPhase::End, None, now);
        let new = ActionEvent::new(
            &self.rule.name,
            ActionPhase::Start,
            subject,
            SystemTime::now(),
        );
        let renewed = ActionEvent {
            id: new.id,
            time: new.time,
            ..renewed
        };
        dropped + self.add(renewed, now)
    }

    /// Adds another order if the state of a target that the rule acts on has changed.
    fn follow(&mut self, overview: &Overview<'_>, subject: &Subject, now: Moment) -> usize {
        let reason = overview.find(subject).and_then(|known| {
            let in_maintenance = known.maintenance.is_some();
            let reason = self.rule.reason_for(&known);
            reason.filter(|_| !self.rule.waits(in_maintenance))
        });
        let told = self.orders.newest(subject).map(|order| order.to);
        if reason.is_none() || told == reason {
            return 0;
        }
        let from = told.and_then(ReportedState::state);
        self.order(overview, subject, ActionPhase::Start, from, now)
    }

    /// Adds an order, with what is known of its target. Returns how many were dropped for it.
    fn order(
        &mut self,
        overview: &Overview<'_>,
        subject: &Subject,
        action: ActionPhase,
        from: Option<State>,
        now: Moment,
    ) -> usize {
        let mut event = ActionEvent::new(&self.rule.name, action, subject, SystemTime::now());
        if let Some(known) = overview.find(subject) {
            event = event.about(&overview.fleet, known.target);
            event.to = known.verdict.state().into();
            event.cause = known.cause.to_string();
            let reason = self
                .rule
                .reason_for(&known)
                .filter(|_| action == ActionPhase::Start);
            event.to = reason.unwrap_or(event.to);
            match (event.to, known.maintenance, known.loss) {
                (ReportedState::Maintenance, Some(window), _) => {
                    event.cause.clone_from(&window.reason);
                }
                (ReportedState::Lossy, _, Some(loss)) => {
                    event.cause = format!("loses {:.0} % of pings", 100.0 * loss);
                }
                _ => {}
            }
            let since = overview.time(known.verdict.since());
            event.since = humantime::format_rfc3339_millis(since).to_string();
        }
        if action == ActionPhase::End
            && let Some(start) = self.orders.newest(subject)
        {
            // Only with the values of its start it undoes that.
            event.address = start.address;
            event.labels.clone_from(&start.labels);
        }
        let told = || Some(self.orders.newest(subject)?.to);
        event.from = from.map(ReportedState::from).or_else(told);
        self.add(event, now)
    }

    /// Adds an order, and logs it. Returns how many were dropped for it.
    fn add(&mut self, event: ActionEvent, now: Moment) -> usize {
        let about = match event.incident {
            Some(_) => format!("incident {}: ", event.target),
            None => format!("{}: {}, ", event.subject(), event.to.name()),
        };
        tracing::info!(
            "action {}{}: {} {about}{}",
            event.rule,
            if self.rule.dry_run { " (dry run)" } else { "" },
            event.action.name(),
            event.cause
        );
        self.orders.add(event, now)
    }
}
