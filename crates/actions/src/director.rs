//! Drives the rules: a thread that looks at verdicts several times a second, and has orders carried out by tasks.
//!
//! It reads overviews, so it misses nothing that still holds, however late it is. Events only tell the states before.

use std::{
    collections::{HashMap, HashSet},
    path::Path,
    sync::{Arc, mpsc},
    time::Duration,
};

use heartprobe_core::{
    time::{BootTime, Moment},
    verdict::State,
};
use heartprobe_state::{
    events::{Event, Subject},
    leadership::Term,
    metrics::{ActionMetrics, SuspendReason},
    orders::{AdminState, SharedOrders, TargetOrders},
    overview::Overview,
};
use heartprobe_sys::{clock, random};
use hyper::Uri;
use tokio::{
    runtime::Handle,
    sync::broadcast::{Receiver, error::TryRecvError},
};

use super::{
    Action, ActionOptions, ActionRule, ActionRules, ActionStorage, DeliveryContext, DeliveryError,
    Trigger,
    haproxy::ServerStates,
    kind::ServerContext,
    observation::Observation,
    orders::OrderFate,
    pace::Pace,
    permission::Permission,
    runner::{Origins, RuleRunner},
    storage,
};

/// How often verdicts are looked at.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How often rules are looked at while no verdict changes, and how often orders are written to disk, ns.
const RULE_INTERVAL: u64 = 500_000_000;

/// After a longer pause of this thread the whole monitor may have been paused, and knows only how targets were before.
const PAUSE: Duration = Duration::from_secs(2);

/// Why an order is dropped without a request.
const GONE: &str =
    "the receiver answered 410 Gone, and gets nothing for an hour; check webhook.url and reload";

/// What the director is told.
pub enum DirectorMessage {
    /// These are the rules from now on.
    Rules(ActionRules),
    /// An order was carried out, or failed.
    Finished {
        /// The number of the runner that it is of.
        runner: u64,
        /// Whom it was about.
        subject: Subject,
        /// The state that an operator has set in HAProxy, or why it failed.
        result: Result<AdminState, DeliveryError>,
    },
    /// The monitor stops.
    End,
}

/// All rules at work.
pub struct Director {
    options: ActionOptions,
    metrics: Arc<ActionMetrics>,
    storage: ActionStorage,
    runtime: Handle,
    notices: mpsc::Sender<DirectorMessage>,
    runners: Vec<RuleRunner>,
    /// The rate limit of each webhook URL.
    paces: HashMap<Uri, Pace>,
    /// The servers that are acted on, by the socket of their HAProxy.
    servers: HashMap<Box<str>, Arc<ServerStates>>,
    /// The orders of rules that every monitor decides on for itself, because others ask it.
    own_orders: Arc<SharedOrders>,
    /// How many runners there have been.
    numbers: u64,
    events: Receiver<Arc<Event>>,
    origins: Origins,
    observation: Observation,
    /// When this thread ran last, also if the machine slept since.
    ran: BootTime,
    /// Whether an operator held all actions when that was looked at last.
    is_held: bool,
    /// The newest event when verdicts were looked at last, and when that was.
    looked: (u64, Moment),
    /// When orders were written to disk last.
    saved: Moment,
}

impl Director {
    /// Creates a director without rules. `notices` lead to the one who calls [`Director::run`].
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn new(
        options: ActionOptions,
        runtime: Handle,
        notices: mpsc::Sender<DirectorMessage>,
    ) -> std::io::Result<Self> {
        Ok(Self {
            metrics: Arc::new(ActionMetrics::new(&options.metrics)),
            storage: ActionStorage::open(&options.folder, options.live.maintenance.clone())?,
            events: options.live.whole_events().subscribe(),
            options,
            runtime,
            notices,
            runners: Vec::new(),
            paces: HashMap::new(),
            servers: HashMap::new(),
            own_orders: Arc::default(),
            numbers: 0,
            origins: HashMap::new(),
            observation: Observation::default(),
            ran: clock::boot_time(),
            is_held: false,
            looked: (0, Moment(0)),
            saved: Moment(0),
        })
    }

    /// Follows verdicts and notices until the end is told.
    pub fn run(mut self, rules: &ActionRules, inbox: &mpsc::Receiver<DirectorMessage>) {
        // The verdicts may be those of the last run.
        self.observation.interrupt(clock::monotonic());
        self.set_rules(rules);
        loop {
            match inbox.recv_timeout(CHECK_INTERVAL) {
                Ok(DirectorMessage::Rules(rules)) => self.set_rules(&rules),
                Ok(DirectorMessage::Finished {
                    runner,
                    subject,
                    result,
                }) => self.finish(runner, &subject, result),
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Ok(DirectorMessage::End) | Err(mpsc::RecvTimeoutError::Disconnected) => break,
            }
            self.look(clock::monotonic());
        }
        self.save();
        self.storage.close();
    }

    /// Follows these rules from now on. What a rule does that is gone, or does something else now, is ended.
    fn set_rules(&mut self, rules: &ActionRules) {
        let now = clock::monotonic();
        let is_kept = |runner: &RuleRunner| rules.iter().any(|rule| runner.may_follow(rule));
        let is_written = |path: &Path| {
            let mut rules = rules.iter().filter(|rule| !rule.dry_run);
            rules.any(|rule| matches!(&rule.action, Action::File(file) if file.path == path))
        };
        let overview = self.options.live.overview();
        self.runners.retain_mut(|runner| {
            if !runner.is_retired && is_kept(runner) {
                return true;
            }
            // A file that nobody writes any more must leave nobody out for good.
            if !matches!(&runner.rule.action, Action::File(file) if !is_written(&file.path)) {
                runner.server = None;
            }
            if runner.is_retired {
                return true;
            }
            self.metrics.remove(&runner.rule.name);
            // A later rule of this name starts without them.
            self.storage.write(runner.rule.name.clone(), Vec::new());
            if runner.leads {
                runner.retire(&overview, now);
                save(runner, &self.storage);
            }
            runner.leads
        });
        drop(overview);
        for rule in rules.iter() {
            let mut runners = self.runners.iter_mut();
            match runners.find(|runner| !runner.is_retired && runner.may_follow(rule)) {
                Some(runner) => runner.rule = rule.clone(),
                None => self.add(rule),
            }
        }
        self.paces.retain(|url, pace| {
            pace.revive();
            self.runners
                .iter()
                .any(|runner| webhook_url(runner) == Some(url))
        });
        self.looked = (0, Moment(0));
    }

    /// Starts a rule, with what it did before a restart of the monitor.
    fn add(&mut self, rule: &Arc<ActionRule>) {
        let known = if rule.action.takes_orders() {
            &self.options.live.orders
        } else {
            &self.own_orders
        };
        let before = self.storage.read(&rule.name);
        let before = before.map(|text| serde_json::from_slice::<Vec<TargetOrders>>(&text));
        match before.transpose() {
            Ok(orders) => {
                let orders = orders.into_iter().flatten();
                orders.for_each(|orders| known.merge(orders));
            }
            Err(error) => {
                tracing::warn!(
                    "action {}: cannot read what it did before: {error}; it starts without that",
                    rule.name
                );
            }
        }
        let earlier = self.runners.iter_mut();
        // This one waits until they have ended what they did.
        earlier
            .filter(|runner| runner.rule.name == rule.name)
            .for_each(|runner| runner.orders.hurry());
        self.metrics.add(&rule.name);
        self.numbers += 1;
        let mut runner = RuleRunner::new(self.numbers, rule.clone(), known.clone());
        let context = ServerContext {
            rule: rule.clone(),
            live: self.options.live.clone(),
            targets: runner.rule_targets.clone(),
            metrics: self.metrics.clone(),
        };
        let server = rule.action.kind().server(context).filter(|_| !rule.dry_run);
        runner.server = server.map(|server| self.runtime.spawn(server).into());
        self.runners.push(runner);
    }

    /// Looks at verdicts and starts what is due at `now`.
    fn look(&mut self, now: Moment) {
        self.follow_events();
        let live = self.options.live.clone();
        let before = std::mem::replace(&mut self.ran, clock::boot_time());
        let is_unfit = !self.options.metrics.fitness.is_fit();
        let is_ready = live.probers.is_ready();
        if is_unfit || !is_ready || self.ran.since(before) > PAUSE {
            self.observation.interrupt(now);
        }
        // Until the first fleet is probed, nobody knows who is covered.
        if !is_ready || live.whole_fleet().groups.is_empty() {
            return;
        }
        let is_held = self.storage.is_held();
        self.tell_of_hold(is_held);
        self.metrics.suspend(|reason| match reason {
            SuspendReason::Held => is_held,
            SuspendReason::Unfit => is_unfit,
        });
        let permission = Permission::new(is_held, !is_unfit, self.term());
        if permission == Permission::Nothing {
            self.runners.iter_mut().for_each(RuleRunner::pause);
            self.looked = (0, Moment(0));
            return;
        }
        let sequence = live.whole_events().sequence();
        let overview = live.overview();
        if sequence != self.looked.0 || now - self.looked.1 >= RULE_INTERVAL {
            self.looked = (sequence, now);
            self.observation.follow(&overview.fleet, now);
            for runner in &mut self.runners {
                if runner.is_retired {
                    runner.release();
                    continue;
                }
                // A rule that serves queries answers on every monitor, leader or not.
                runner.leads = permission == Permission::Act || runner.server.is_some();
                let dropped = match &runner.rule.clone().trigger {
                    Trigger::Verdicts => {
                        runner.look(&overview, &self.origins, &self.observation, now)
                    }
                    Trigger::Incidents(severities) => {
                        runner.look_at_incidents(severities, &live.incidents.current(), now)
                    }
                };
                let name = &runner.rule.name;
                self.metrics.count(name, "dropped", dropped);
                self.metrics.show(name, runner.figures(&overview));
            }
        }
        self.start_orders(&overview, now);
        let is_led_elsewhere = self.options.leadership.borrow().is_elsewhere();
        self.runners.retain(|runner| {
            let is_ending = runner.orders.waiting().next().is_some() && !is_led_elsewhere;
            if !runner.is_retired || is_ending || runner.is_served() {
                return true;
            }
            storage::warn_of_unended(&runner.orders.left());
            self.storage.write(runner.file(), Vec::new());
            false
        });
        if now - self.saved >= RULE_INTERVAL {
            self.saved = now;
            self.save();
        }
    }

    /// Logs when an operator holds all actions, and when they go on.
    fn tell_of_hold(&mut self, is_held: bool) {
        match (std::mem::replace(&mut self.is_held, is_held), is_held) {
            (false, true) => {
                tracing::warn!("all actions are held; continue with: heartprobe actions resume");
            }
            (true, false) => tracing::info!("actions go on"),
            _ => {}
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
                // The state before is then told as unknown.
                Err(TryRecvError::Lagged(_)) => self.origins.clear(),
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }

    /// Returns the term of this monitor, if it leads and knows what others have done.
    fn term(&self) -> Option<Term> {
        let term = self.options.leadership.borrow().term(clock::boot_time());
        let is_current = || self.options.live.orders.are_current(clock::monotonic());
        term.filter(|_| is_current())
    }

    /// Has the orders carried out that are due, if this monitor leads.
    fn start_orders(&mut self, overview: &Overview<'_>, now: Moment) {
        let term = self.term();
        let retired = self.runners.iter().filter(|runner| runner.is_retired);
        let ending = retired.flat_map(|runner| {
            let subjects = runner.orders.waiting();
            subjects.map(|subject| (runner.rule.name.clone(), subject.clone()))
        });
        let ending: HashSet<(Arc<str>, Subject)> = ending.collect();
        for runner in &mut self.runners {
            let name = runner.rule.name.clone();
            let is_ending = |subject: &Subject| {
                !ending.is_empty() && ending.contains(&(name.clone(), subject.clone()))
            };
            let pace = webhook_url(runner).map(|url| self.paces.entry(url.clone()).or_default());
            let is_gone = pace.as_ref().is_some_and(|pace| pace.is_gone(now));
            // The pause of a former receiver must not hold up the rule that replaces this one.
            let pace = pace.filter(|_| !is_gone && !runner.orders.is_hurried());
            let most = pace.as_ref().map_or(usize::MAX, |pace| pace.allowance(now));
            let events = runner.start(term, most, overview, &self.observation, is_ending, now);
            // What a monitor has forgotten, because it was killed, it would never end.
            if !events.is_empty() {
                save(runner, &self.storage);
                if let Some(pace) = pace {
                    pace.start(now);
                }
            }
            for event in events {
                let (notices, number, rule) =
                    (self.notices.clone(), runner.number, runner.rule.clone());
                let subject = event.subject();
                let context = match &rule.action {
                    Action::Haproxy(haproxy) => DeliveryContext {
                        servers: self
                            .servers
                            .entry(haproxy.socket.clone())
                            .or_default()
                            .clone(),
                        inherited: runner.orders.inherited(&subject),
                    },
                    _ => DeliveryContext::default(),
                };
                self.runtime.spawn(async move {
                    let result = if rule.dry_run {
                        Ok(AdminState::Ready)
                    } else if is_gone {
                        Err(DeliveryError::refused(GONE.to_owned()))
                    } else {
                        rule.action.carry_out(&event, &context).await
                    };
                    // The director may have ended meanwhile.
                    let _ = notices.send(DirectorMessage::Finished {
                        runner: number,
                        subject,
                        result,
                    });
                });
            }
        }
    }

    /// Notes how an order ended.
    fn finish(
        &mut self,
        number: u64,
        subject: &Subject,
        result: Result<AdminState, DeliveryError>,
    ) {
        let mut runners = self.runners.iter_mut();
        let Some(runner) = runners.find(|runner| runner.number == number) else {
            return;
        };
        let jitter = random::bytes::<1>().map_or(0.5, |[byte]| f64::from(byte) / 255.0);
        let now = clock::monotonic();
        let outcome = result.as_ref().map(drop).map_err(|error| error.kind);
        if let Ok(state) = result {
            runner.orders.set_operator_state(subject, state);
        }
        if let Some(pace) = webhook_url(runner).and_then(|url| self.paces.get_mut(url)) {
            pace.finish(outcome, now);
        }
        let fate = runner.finish(subject, outcome, jitter, now);
        let name = &runner.rule.name;
        self.metrics.count(name, fate.name(), 1);
        match (fate, result.map_err(|error| error.to_string())) {
            (OrderFate::Refused, Err(error)) => {
                // A rule with `repeat` has the same order refused repeatedly.
                let error = format!("{subject}: refused, not tried again: {error}");
                if runner.rule.repeat.is_none() || runner.last_error.as_ref() != Some(&error) {
                    tracing::error!("action {name}: {error}");
                }
                runner.last_error = Some(error);
            }
            (OrderFate::GivenUp, Err(error)) => {
                tracing::error!("action {name}: {subject}: given up: {error}");
            }
            (OrderFate::Dropped, Err(error)) => {
                tracing::warn!(
                    "action {name}: {subject}: {error}; not tried again, since the target has changed"
                );
            }
            (_, Err(error)) if runner.last_error.as_ref() != Some(&error) => {
                tracing::warn!("action {name}: {subject}: {error}; trying again");
                runner.last_error = Some(error);
            }
            (_, Err(_)) => {}
            (_, Ok(_)) => runner.last_error = None,
        }
    }

    /// Has changed orders written to disk.
    fn save(&mut self) {
        for runner in &mut self.runners {
            save(runner, &self.storage);
        }
    }
}

/// Returns the URL that a rule sends requests to, if any.
fn webhook_url(runner: &RuleRunner) -> Option<&Uri> {
    match &runner.rule.action {
        Action::Webhook(webhook) if !runner.rule.dry_run => Some(&webhook.url),
        _ => None,
    }
}

/// Has the orders of a rule written, if they have changed.
fn save(runner: &mut RuleRunner, storage: &ActionStorage) {
    if let Some(orders) = runner.save() {
        storage.write(runner.file(), orders);
    }
}
