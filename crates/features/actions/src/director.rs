//! Drives the rules: a thread that polls the verdicts several times a second, and delivers orders in tasks.
//!
//! It reads the current state, so it misses no lasting change, however late it runs. Events only supply the previous state.

mod dispatch;
mod evidence;
mod leftovers;
mod readers;
pub mod runner;
pub mod watchdog;

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    time::Duration,
};

use heartprobe_live::{
    events::{Event, Subject},
    leadership::Leadership,
    overview::Overview,
    snapshot::Live,
};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::{clock, supervisor};
use heartprobe_time::{BootTime, Moment};
use heartprobe_verdicts::verdict::State;
use tokio::{
    runtime::Handle,
    sync::{
        broadcast::{Receiver, error::TryRecvError},
        watch,
    },
};

use crate::{
    Action, ActionRule, ActionRules, ActionStorage, DeliveryError, Trigger, Webhook,
    decision::{
        observation::Observation,
        parent_returns::ParentReturns,
        permission::{Fitness, Mandate, Permission},
    },
    director::runner::{Origins, Role, RuleRunner, Server, VerdictWatch},
    kinds::{haproxy::ServerStates, kind::ServerContext},
    metrics::{ActionMetrics, SuspendReason},
    orders::{
        pace::Pace,
        shared_orders::{AdminState, ReceiverId, SharedOrders},
        storage,
    },
};

/// How often verdicts are polled.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How often rules are evaluated while no verdict changes, and how often orders are saved.
const RULE_INTERVAL: Duration = Duration::from_millis(500);

/// If this thread did not run for longer, the whole monitor may have been suspended, and its verdicts may be stale.
const PAUSE: Duration = Duration::from_secs(2);

/// How long rules for incidents wait after a gap, so that the other monitors can report what has happened meanwhile.
const CATCH_UP: Duration = Duration::from_secs(3);

/// How long a cluster must be without a leader until a stand-in reports incidents. An election is over sooner.
const STAND_IN_DELAY: Duration = Duration::from_secs(10);

/// What actions need.
pub struct ActionOptions {
    /// The verdicts.
    pub live: Arc<Live>,
    /// Whether the monitor can judge.
    pub metrics: Arc<MonitorMetrics>,
    /// Whether this monitor is the one that acts.
    pub leadership: watch::Receiver<Leadership>,
    /// The folder where the monitor keeps its state.
    pub folder: PathBuf,
}

/// A message or command that was carried out, or has failed.
pub struct FinishedDelivery {
    /// The number of the runner that sent it.
    runner: u64,
    /// The targets, services or incidents of its orders.
    subjects: Vec<Subject>,
    /// The state that an operator has set in HAProxy, or why it failed.
    result: Result<AdminState, DeliveryError>,
    /// The last line of a command with `show_output`.
    last_line: Option<String>,
}

/// All rules at work.
pub struct Director {
    options: ActionOptions,
    metrics: Arc<ActionMetrics>,
    storage: ActionStorage,
    runtime: Handle,
    notices: mpsc::Sender<FinishedDelivery>,
    runners: Vec<RuleRunner>,
    /// The rate limit of each receiver of webhooks.
    paces: HashMap<ReceiverId, Pace>,
    /// The servers that are acted on, by the socket of their HAProxy.
    servers: HashMap<Box<str>, Arc<ServerStates>>,
    /// The orders of rules that serve queries or write files. Each monitor evaluates these rules itself.
    own_orders: Arc<SharedOrders>,
    /// The orders that the monitors of a cluster exchange.
    shared_orders: Arc<SharedOrders>,
    /// The number of the newest runner.
    last_runner_number: u64,
    events: Receiver<Arc<Event>>,
    origins: Origins,
    /// For rules that steer, and for those that [notify](ActionRule::notifies). Lateness interrupts only the first.
    observations: [Observation; 2],
    parent_returns: ParentReturns,
    /// When the observations last followed the dead hosts.
    followed_dead: Moment,
    /// The monitor's fitness at the last poll.
    fitness: Fitness,
    /// Since when this monitor has been the stand-in of a cluster without a leader.
    leaderless: Option<Moment>,
    /// When this thread ran last, also if the machine slept since.
    last_run: BootTime,
    /// When this monitor has caught up with its cluster after the last gap.
    caught_up: Moment,
    /// Whether all actions were held at the last poll.
    is_held: bool,
    /// The sequence number of the newest event at the last evaluation, and the time of that evaluation.
    last_poll: (u64, Moment),
    /// When orders were written to disk last.
    saved: Moment,
}

impl Director {
    /// Creates a director without rules. `notices` lead to the one who calls [`Director::run`].
    pub fn new(
        options: ActionOptions,
        runtime: Handle,
        notices: mpsc::Sender<FinishedDelivery>,
    ) -> Self {
        let boards = &options.live.extensions;
        let observations = [(); 2].map(|()| Observation::new(boards.board(), boards.board()));
        Self {
            metrics: Arc::new(ActionMetrics::new(&options.metrics)),
            storage: ActionStorage::open(&options.folder, options.live.maintenance.clone()),
            events: options.live.whole_events().subscribe(),
            shared_orders: options.live.extensions.board(),
            options,
            runtime,
            notices,
            runners: Vec::new(),
            paces: HashMap::new(),
            servers: HashMap::new(),
            own_orders: Arc::default(),
            last_runner_number: 0,
            origins: HashMap::new(),
            observations,
            parent_returns: ParentReturns::default(),
            followed_dead: Moment(0),
            fitness: Fitness::Blind,
            leaderless: None,
            last_run: clock::boot_time(),
            caught_up: Moment(0),
            is_held: false,
            last_poll: (0, Moment(0)),
            saved: Moment(0),
        }
    }

    /// Follows `rules`, and then those from the `inbox`, until that closes.
    pub fn run(
        mut self,
        rules: &ActionRules,
        inbox: &mpsc::Receiver<ActionRules>,
        notices: &mpsc::Receiver<FinishedDelivery>,
    ) {
        // The verdicts may be those of the last run.
        for observation in &mut self.observations {
            observation.interrupt(clock::monotonic());
        }
        let mut rules = rules.clone();
        self.storage.remove_finished_rules(&rules);
        let mut knew_past = self.knows_past();
        self.set_rules(&self.safe_rules(&rules));
        loop {
            if let Ok(finished) = supervisor::receive(notices, CHECK_INTERVAL) {
                self.finish(&finished);
            }
            match inbox.try_recv() {
                Ok(reloaded) => {
                    rules = reloaded;
                    self.set_rules(&self.safe_rules(&rules));
                }
                Err(mpsc::TryRecvError::Empty) => {}
                Err(mpsc::TryRecvError::Disconnected) => break,
            }
            let merge = |storage: &ActionStorage| {
                for runner in self.runners.iter_mut().filter(|runner| !runner.is_retired) {
                    runner.add_stored(storage.read_orders(&runner.rule.name));
                    save(runner, storage);
                }
            };
            if self.storage.finish_reading(merge) {
                self.storage.remove_finished_rules(&rules);
            }
            if !knew_past && self.knows_past() {
                knew_past = true;
                self.set_rules(&rules);
            }
            self.poll(clock::monotonic());
        }
        for finished in notices.try_iter() {
            self.finish(&finished);
        }
        self.save();
    }

    /// Returns whether the disk has returned the orders, the hold and the maintenance windows.
    fn knows_past(&self) -> bool {
        self.storage.is_read() && !self.options.live.maintenance.is_unread()
    }

    /// Returns the rules that may run. Until the past is known, a failover could run twice, or hit
    /// a host in maintenance. Rules on incidents run anyway, to hide no outage.
    fn safe_rules(&self, rules: &ActionRules) -> ActionRules {
        let is_safe =
            |rule: &&Arc<ActionRule>| self.knows_past() || rule.trigger != Trigger::Verdicts;
        rules.iter().filter(is_safe).cloned().collect()
    }

    /// Switches to new rules. The active actions of removed or changed rules are ended.
    fn set_rules(&mut self, rules: &ActionRules) {
        let now = clock::monotonic();
        let is_kept = |runner: &RuleRunner| rules.iter().any(|rule| runner.may_follow(rule));
        let is_written = |path: &Path| {
            let mut rules = rules.iter().filter(|rule| !rule.dry_run);
            rules.any(|rule| matches!(&rule.action, Action::File(file) if file.path == path))
        };
        let overview = self.options.live.overview();
        let mut successors = HashMap::new();
        let mut dropped = Vec::new();
        self.runners.retain_mut(|runner| {
            if !runner.is_retired && is_kept(runner) {
                return true;
            }
            // If no rule writes the file any more, its server keeps running to write a last version with all targets.
            if !matches!(&runner.rule.action, Action::File(file) if !is_written(&file.path))
                && let Role::Balancer(_, server) = &mut runner.role
            {
                server.stop();
            }
            if runner.is_retired {
                return true;
            }
            self.metrics.remove(&runner.rule.name);
            if let Some(next) = rules.iter().find(|rule| rule.name == runner.rule.name)
                && let Some(verdicts) = runner.role.verdicts_mut()
            {
                successors.insert(&next.name, verdicts.successor(&runner.rule, next));
            }
            // A later rule of this name starts without them.
            self.storage.write_orders(runner.rule.name.clone(), &[]);
            if runner.leads {
                runner.retire(&overview, now);
                save(runner, &self.storage);
            } else {
                dropped.push(runner.rule.clone());
            }
            runner.leads
        });
        drop(overview);
        for rule in rules.iter() {
            let mut runners = self.runners.iter_mut();
            match runners.find(|runner| !runner.is_retired && runner.may_follow(rule)) {
                Some(runner) => runner.follow(rule.clone(), now),
                None => self.add(rule, successors.remove(&rule.name)),
            }
        }
        self.forget(&dropped);
        self.paces.retain(|receiver, pace| {
            pace.revive();
            let mut webhooks = self.runners.iter().filter_map(webhook);
            webhooks.any(|webhook| webhook.receiver() == *receiver)
        });
        self.last_poll = (0, Moment(0));
    }

    /// Adds the saved orders of a rule to the known orders, and returns those.
    fn restore_orders(&self, rule: &ActionRule) -> Arc<SharedOrders> {
        let known = if rule.action.takes_orders() { &self.shared_orders } else { &self.own_orders };
        for orders in self.storage.read_orders(&rule.name) {
            known.merge(orders);
        }
        known.clone()
    }

    /// Starts a rule, with what it did before a restart of the monitor. `watch` comes from the rule
    /// that it replaces.
    fn add(&mut self, rule: &Arc<ActionRule>, watch: Option<VerdictWatch>) {
        let known = self.restore_orders(rule);
        let earlier = self.runners.iter_mut();
        // This one waits until they have ended what they did.
        earlier
            .filter(|runner| runner.rule.name == rule.name)
            .for_each(|runner| runner.orders.hurry());
        self.metrics.add(&rule.name);
        self.last_runner_number += 1;
        let mut runner = RuleRunner::new(self.last_runner_number, rule.clone(), known);
        if let Some(watch) = watch
            && let Some(verdicts) = runner.role.verdicts_mut()
        {
            *verdicts = watch;
        }
        let restored = runner.restore_targets(clock::monotonic());
        if let Role::Balancer(_, server) = &mut runner.role
            && !rule.dry_run
        {
            let context = ServerContext {
                rule: rule.clone(),
                live: self.options.live.clone(),
                restored: restored.into(),
                targets: server.targets.clone(),
                metrics: self.metrics.clone(),
                failure: server.failure.clone(),
            };
            if let Some(task) = rule.action.kind().server(context) {
                server.start(task, &self.runtime);
            }
        }
        self.runners.push(runner);
    }

    /// Polls the verdicts, and starts the orders that are due at `now`.
    fn poll(&mut self, now: Moment) {
        self.follow_events();
        let live = self.options.live.clone();
        let before = std::mem::replace(&mut self.last_run, clock::boot_time());
        let (is_fit, reasons) = self.options.metrics.fitness.get();
        let fitness = Fitness::new(is_fit, &reasons);
        // Monitors that become fit together each lead until they hear of the others.
        let has_recovered = is_fit && self.fitness != fitness;
        if std::mem::replace(&mut self.fitness, fitness) != fitness {
            self.last_poll = (0, Moment(0));
        }
        let is_ready = live.observed.probers.is_ready();
        let is_interrupted = !is_ready || self.last_run.since(before) > PAUSE;
        // A minority may have lost its path to the hosts together with the one to its peers.
        let is_interrupted = is_interrupted || !self.shared_orders.are_current(now);
        let [steering, notifying] = &mut self.observations;
        if is_interrupted || !is_fit {
            steering.interrupt(now);
        }
        if is_interrupted || fitness == Fitness::Blind {
            notifying.interrupt(now);
        }
        self.follow_dead(&live, now);
        let stands_in = self.options.leadership.borrow().stands_in;
        self.leaderless = stands_in.then(|| self.leaderless.unwrap_or(now));
        if self.shared_orders.are_shared() && (is_interrupted || has_recovered) {
            self.caught_up = now + CATCH_UP.as_nanos() as u64;
        }
        // Until the first fleet is probed, nobody knows who is covered.
        if !is_ready || live.whole_fleet().groups.is_empty() {
            return;
        }
        let sequence = live.whole_events().sequence();
        let overview = live.overview();
        self.follow_parents(&overview, now);
        let is_held = self.storage.is_held();
        self.follow_hold(is_held);
        self.report_paging();
        self.metrics.suspend(|reason| match reason {
            SuspendReason::Held => is_held,
            SuspendReason::Unfit => !is_fit,
        });
        if sequence != self.last_poll.0
            || Duration::from_nanos(now - self.last_poll.1) >= RULE_INTERVAL
        {
            self.last_poll = (sequence, now);
            self.evaluate(&live, &overview, now);
        }
        // The monitor may have been paused while the rules waited for the disk.
        if clock::boot_time().since(self.last_run) > PAUSE {
            for observation in &mut self.observations {
                observation.interrupt(now);
            }
        }
        self.start_orders(&overview, now);
        let is_led_elsewhere = self.options.leadership.borrow().is_elsewhere();
        let mut dropped = Vec::new();
        self.runners.retain(|runner| {
            let is_ending = runner.orders.waiting().next().is_some() && !is_led_elsewhere;
            let is_served = runner.role.server().is_some_and(Server::is_running);
            if !runner.is_retired || is_ending || is_served {
                return true;
            }
            storage::warn_of_unended(&runner.orders.left());
            self.storage.write_orders(runner.file(), &[]);
            dropped.push(runner.rule.clone());
            false
        });
        self.forget(&dropped);
        if Duration::from_nanos(now - self.saved) >= RULE_INTERVAL {
            self.saved = now;
            self.save();
        }
    }

    /// Has each rule decide at `now`.
    fn evaluate(&mut self, live: &Live, overview: &Overview<'_>, now: Moment) {
        let mandate = self.mandate();
        let is_cut_off = mandate == Mandate::CutOff;
        let mut has_new_start = false;
        for runner in &mut self.runners {
            let rule = runner.rule.clone();
            let permission = Permission::new(
                rule.is_stopped_by(self.is_held),
                self.fitness.allows(&rule),
                mandate.term(&rule.trigger),
            );
            if permission == Permission::Nothing {
                runner.pause();
                continue;
            }
            if runner.is_retired {
                if let Some(server) = runner.role.server() {
                    server.release();
                }
                continue;
            }
            // A rule that serves queries answers on every monitor, leader or not.
            runner.leads = permission == Permission::Act || runner.serves();
            runner.set_cut_off(is_cut_off);
            let dropped = match &rule.trigger {
                Trigger::Verdicts => {
                    let observation = &self.observations[usize::from(rule.notifies())];
                    runner.poll(overview, &self.origins, observation, now)
                }
                Trigger::Incidents(_) => {
                    runner.poll_incidents(live, now < self.caught_up && !is_cut_off, now)
                }
            };
            self.metrics.count(&rule.name, "dropped", dropped);
            self.metrics.show(&rule.name, runner.figures(overview));
            if runner.orders.take_new_start() {
                // After a kill, the monitor must remember which hosts it has drained.
                save(runner, &self.storage);
                has_new_start |= !runner.serves();
            }
        }
        self.publish_effects();
        // After a kill, the monitor could not end an action that it does not remember.
        if has_new_start {
            self.save();
            self.storage.flush();
        }
    }

    /// Notes and logs when an operator holds the actions, and when they go on.
    fn follow_hold(&mut self, is_held: bool) {
        if std::mem::replace(&mut self.is_held, is_held) == is_held {
            return;
        }
        self.last_poll = (0, Moment(0));
        if is_held {
            tracing::warn!(
                "all actions are held, except pagers; continue with: heartprobe actions resume"
            );
        } else {
            tracing::info!("actions go on");
        }
    }

    /// Notes the states that targets were in before.
    fn follow_events(&mut self) {
        loop {
            match self.events.try_recv() {
                Ok(event) if event.to.is_none_or(State::is_up) => {
                    self.origins.remove(&event.subject);
                }
                // It is in the same state, for a reason that is known better.
                Ok(event) if event.from == event.to => {}
                Ok(event) => {
                    if let Some(from) = event.from {
                        self.origins.insert(event.subject.clone(), from);
                    }
                }
                // Orders then report the previous state as unknown.
                Err(TryRecvError::Lagged(_)) => self.origins.clear(),
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }

    /// Returns on what grounds this monitor may send anything right now.
    fn mandate(&self) -> Mandate {
        let term = self.options.leadership.borrow().term(clock::boot_time());
        let now = clock::monotonic();
        let stands_in = self.leaderless.is_some_and(|since| now >= since + STAND_IN_DELAY);
        Mandate::new(term, stands_in, self.shared_orders.are_current(now))
    }

    /// Returns this monitor's place among those that send what the leader has not delivered.
    fn backup_place(&self, now: Moment) -> Option<u32> {
        let is_follower = self.mandate() == Mandate::None && self.shared_orders.are_current(now);
        is_follower.then(|| self.options.leadership.borrow().backup_place)
    }

    /// Has changed orders written to disk.
    fn save(&mut self) {
        for runner in &mut self.runners {
            save(runner, &self.storage);
        }
    }
}

/// Returns the webhook that a rule sends requests to, if any.
fn webhook(runner: &RuleRunner) -> Option<&Webhook> {
    runner.rule.action.webhook().filter(|_| !runner.rule.dry_run)
}

/// Has the orders of a rule written, if they have changed.
fn save(runner: &mut RuleRunner, storage: &ActionStorage) {
    if let Some(orders) = runner.save() {
        storage.write_orders(runner.file(), &orders);
    }
}
