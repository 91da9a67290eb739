//! When one rule starts and ends its action.

mod failing_open;
mod histories;
mod named_services;
pub mod pool;
mod recorded;
mod serving;
mod silent_groups;
mod small_groups;

use std::{
    sync::Arc,
    time::{Duration, SystemTime},
};

use heartprobe_fleet::{Class, Fleet, Group, Name, Target};
use heartprobe_live::{
    leadership::Term, maintenance::MaintenanceWindow, snapshot::Live, verdicts::Verdict,
};
use heartprobe_rows::table::Table;
use heartprobe_time::{BootTime, Moment};
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::{RowIndex, TargetIndex};

use crate::{
    decision::observation::Observation,
    director::runner::{Origins, RuleRunner},
    orders::shared_orders::{SharedOrders, TargetOrders},
    *,
};

const HOSTS: usize = 4;
const MS: u64 = 1_000_000;
/// How often hosts are pinged, ms.
const INTERVAL: u64 = 100;
/// How long a state has to last until the rule acts, ms.
const WAIT: u64 = 2_000;

/// The part of a monitor that acts.
pub struct Actor {
    live: Live,
    runner: RuleRunner,
    observation: Observation,
}

impl Actor {
    /// Starts with the orders that were on disk.
    fn new(rule: &Arc<ActionRule>, orders: Vec<TargetOrders>) -> Self {
        let table = Table::in_memory(HOSTS as u32).unwrap();
        let live = Live::new(table.into(), HOSTS, 1);

        for orders in orders {
            live.extensions.board::<SharedOrders>().merge(orders);
        }
        Self {
            runner: RuleRunner::new(0, rule.clone(), live.extensions.board::<SharedOrders>()),
            live,
            observation: Observation::default(),
        }
    }

    /// Takes over the verdicts of its monitor; `None`: the host is not configured.
    fn observe(&self, verdicts: [Option<State>; HOSTS], now: u64) {
        let fleet = self.live.fleet.load();
        if !fleet.targets.iter().map(Option::is_some).eq(verdicts.iter().map(Option::is_some)) {
            self.live.fleet.store(fleet_of(verdicts).into());
        }
        for (host, state) in (0..).map(TargetIndex).zip(verdicts) {
            let state = state.unwrap_or_default();
            if self.live.published.verdicts.get(host).state() != state {
                let verdict = Verdict::new(state, &Cause::Missed(3), Moment(now * MS));
                self.live.published.verdicts.set(host, verdict);
            }
        }
    }

    /// Has its rule look at the verdicts.
    fn poll(&mut self, now: Moment) {
        let overview = self.live.overview();
        self.observation.follow(&overview.fleet, now);
        self.observation.silence.follow(&overview, now);
        self.runner.poll(&overview, &Origins::new(), &self.observation, now);
    }

    /// Returns the orders to be carried out.
    fn start(&mut self, term: Term, now: Moment) -> Vec<ActionEvent> {
        let overview = self.live.overview();
        self.runner.start(term, usize::MAX, &overview, &self.observation, |_| false, now).concat()
    }

    /// Does at `now` what its director does, as the leader. Returns the orders that were carried out, or have failed.
    fn act(&mut self, succeeded: bool, now: Moment) -> Vec<ActionEvent> {
        let term = Term { token: None, until: BootTime(u64::MAX) };
        self.poll(now);
        let started = self.start(term, now);
        for event in &started {
            let result =
                succeeded.then_some(()).ok_or(crate::orders::delivery::FailureKind::Transient);
            self.runner.finish(&[event.subject()], result.map_err(Into::into), 1.0, now);
        }
        started
    }
}

/// Returns the hosts that have a verdict, in one group. They are called by their numbers.
fn fleet_of(verdicts: [Option<State>; HOSTS]) -> Fleet {
    let target = |(host, verdict): (usize, &Option<State>)| {
        verdict.map(|_| Target { name: Name::Given(host.to_string().into()), ..Target::default() })
    };
    Fleet {
        groups: vec![Group { name: "web".into(), labels: [].into(), gone: false, min_up: None }],
        classes: vec![Class {
            interval: Duration::from_millis(INTERVAL),
            timeout: Duration::from_millis(INTERVAL),
            ..Class::default()
        }],
        targets: verdicts.iter().enumerate().map(target).collect(),
        ..Fleet::default()
    }
}

fn restart_rule() -> Arc<ActionRule> {
    Arc::new(ActionRule {
        name: "restart".into(),
        trigger: crate::Trigger::Verdicts,
        scope: Scope::default(),
        states: vec![State::Dead.into()],
        wait: Duration::from_millis(WAIT),
        limits: ActionLimits { at_most: 50, per_minute: 60 },
        dry_run: false,
        sends_output: false,
        repeat: Some(Duration::from_secs(10)),
        action: Action::Command(ActionCommand {
            start: Vec::new(),
            end: Vec::new(),
            timeout: Duration::ZERO,
            shows_output: false,
        }),
    })
}

#[test]
fn changed_rule_applies_although_no_verdict_changes() {
    let rule = restart_rule();
    let mut actor = Actor::new(&rule, Vec::new());
    actor.runner.leads = true;
    let mut verdicts = [Some(State::Dead); HOSTS];
    verdicts[HOSTS - 1] = Some(State::Up);
    actor.observe(verdicts, 0);
    let mut now = Moment(WAIT * MS);
    for (at_most, group, expected) in [(25, "web", 1), (75, "web", 3), (75, "db", 0)] {
        let mut changed = ActionRule::clone(&rule);
        changed.limits.at_most = at_most;
        changed.scope.groups = vec![group.into()];
        actor.runner.follow(changed.into(), now);
        for _ in 0..3 {
            now = now + MS;
            actor.poll(now);
            assert_eq!(actor.runner.orders.started().count(), expected);
        }
    }
}

#[test]
fn flapping_host_returns_to_service_when_settled() {
    let rule = restart_rule();
    let mut actor = Actor::new(&rule, Vec::new());
    actor.runner.leads = true;
    let mut is_acted_on = |state, is_flapping, now| {
        let mut verdicts = [Some(State::Up); HOSTS];
        verdicts[0] = Some(state);
        actor.observe(verdicts, now);
        actor.live.published.flapping.set(RowIndex(0), is_flapping);
        let now = Moment(now * MS);
        actor.poll(now);
        !actor.runner.role.verdicts().unwrap().active().is_empty()
    };
    assert!(!is_acted_on(State::Up, true, 1), "it is up");
    assert!(!is_acted_on(State::Dead, true, 2));
    assert!(is_acted_on(State::Dead, true, 2 + WAIT));
    assert!(is_acted_on(State::Up, true, 2 * WAIT), "not for long");
    assert!(!is_acted_on(State::Up, false, 3 * WAIT));
}

#[test]
fn flapping_hosts_keep_their_places_when_an_outage_ends() {
    let rule = restart_rule();
    let mut actor = Actor::new(&rule, Vec::new());
    actor.runner.leads = true;
    let mut verdicts = [Some(State::Dead); HOSTS];
    verdicts[HOSTS - 1] = Some(State::Up);
    let mut active = |verdicts, now| {
        actor.observe(verdicts, now);
        actor.poll(Moment(now * MS));
        for host in (0..HOSTS as u32).map(RowIndex) {
            actor.live.published.flapping.set(host, true);
        }
        actor.runner.role.verdicts().unwrap().active().clone()
    };
    active(verdicts, 1);
    let first = active(verdicts, 1 + WAIT);
    assert_eq!(first.len(), rule.limits.limit(HOSTS));
    for subject in &first {
        let host: usize = subject.target().target.parse().unwrap();
        verdicts[host] = Some(State::Up);
    }
    assert_eq!(active(verdicts, 2 * WAIT), first);
    assert_ne!(active(verdicts, 3 * WAIT), first, "the others are dead");
}

#[test]
fn target_that_is_no_longer_judged_returns_to_service() {
    let rule = restart_rule();
    let mut actor = Actor::new(&rule, Vec::new());
    actor.runner.leads = true;
    let mut verdicts = [Some(State::Up); HOSTS];
    for (state, pinged, now, is_acted_on) in [
        (State::Dead, true, 1, false),
        (State::Dead, true, 1 + WAIT, true),
        (State::Pending, true, 2 * WAIT, true),
        (State::Pending, false, 3 * WAIT, false),
    ] {
        verdicts[0] = Some(state);
        actor.observe(verdicts, now);
        let mut fleet = fleet_of(verdicts);
        fleet.classes[0].pinged = pinged;
        actor.live.fleet.store(fleet.into());
        let now = Moment(now * MS);
        actor.poll(now);
        let active = actor.runner.role.verdicts().unwrap().active();
        assert_eq!(active.is_empty(), !is_acted_on, "{state:?} {pinged}");
    }
}

#[test]
fn no_action_begins_until_a_target_is_judged_again() {
    let rule = restart_rule();
    let mut verdicts = [Some(State::Up); HOSTS];
    verdicts[0] = Some(State::Dead);
    // Returns what is carried out now.
    let turn = |actor: &mut Actor, now: u64| -> Vec<ActionPhase> {
        let started = actor.act(false, Moment(now * MS)).into_iter();
        started.map(|event| event.action).collect()
    };
    let new = |orders, now| {
        let mut actor = Actor::new(&rule, orders);
        actor.runner.leads = true;
        actor.observe(verdicts, 1);
        actor.observation.interrupt(Moment(now * MS));
        actor
    };

    // It has been dead for long when the monitor starts, and then when the monitor could not judge.
    let mut actor = new(Vec::new(), 60_000);
    assert_eq!(turn(&mut actor, 60_100), []);
    actor.observation.interrupt(Moment(70_000 * MS));
    assert_eq!(turn(&mut actor, 70_100), []);

    // It gets another address.
    let mut fleet = fleet_of(verdicts);
    let host = fleet.targets[0].as_mut().unwrap();
    host.address = Some(([192, 0, 2, 1], 4862).into());
    actor.live.fleet.store(fleet.into());
    assert_eq!(turn(&mut actor, 80_000), []);
    assert_eq!(turn(&mut actor, 90_000), [ActionPhase::Start]);

    // The command has failed, and the monitor is started again.
    let orders = actor.live.extensions.board::<SharedOrders>().of(&rule.name);
    let mut actor = new(orders, 100_000);
    assert_eq!(turn(&mut actor, 100_100), []);
    verdicts[0] = Some(State::Up);
    actor.observe(verdicts, 100_200);
    assert_eq!(turn(&mut actor, 100_200), [ActionPhase::End]);
}

#[test]
fn nothing_is_done_again_to_a_host_that_answers_or_is_in_maintenance() {
    let haproxy = Action::Haproxy(Haproxy {
        socket: "/run/haproxy/admin.sock".into(),
        server: Template::parse("{{ group }}/{{ target }}").unwrap(),
    });
    let webhook = Action::Webhook(Webhook {
        client: heartprobe_http::HttpClient::default(),
        urls: vec!["https://example.org/".parse().unwrap()],
        secrets: Vec::new(),
        headers: Vec::new(),
        body: None,
        format: None,
        timeout: Duration::ZERO,
    });
    let rule = restart_rule();
    let actions = [rule.action.clone(), haproxy, webhook];
    let since = SystemTime::now();
    let maintenance = MaintenanceWindow {
        id: "a".to_owned(),
        labels: [("target".to_owned(), "0".to_owned())].into(),
        reason: "a new disk".to_owned(),
        since,
        until: since + Duration::from_hours(1),
        ended: false,
        plan: None,
        list: None,
        author: None,
    };
    // What has succeeded is repeated, what has failed is tried again.
    for succeeded in [true, false] {
        let mut actors = actions.clone().map(|action| {
            let rule = ActionRule { action, ..ActionRule::clone(&rule) };
            let mut actor = Actor::new(&rule.into(), Vec::new());
            actor.runner.leads = true;
            actor.live.published.flapping.set(RowIndex(0), true);
            actor
        });
        // The command is run, HAProxy is told, the webhook is sent.
        for (now, state, maintenance_ended, expected) in [
            (20, State::Dead, None, [false; 3]),
            (30, State::Dead, None, [true; 3]),
            (50, State::Dead, None, [true; 3]),
            (70, State::Up, None, [false; 3]),
            // It may live.
            (90, State::Unknown, None, [false, true, true]),
            (110, State::Dead, None, [false, true, true]),
            (130, State::Dead, None, [true; 3]),
            (150, State::Dead, Some(false), [false, true, false]),
            // The rule's `for` starts again.
            (170, State::Dead, Some(true), [false, true, true]),
            (190, State::Dead, None, [true; 3]),
        ] {
            let mut verdicts = [Some(State::Up); HOSTS];
            verdicts[0] = Some(state);
            let acted = actors.each_mut().map(|actor| {
                if let Some(ended) = maintenance_ended {
                    let window = MaintenanceWindow { ended, ..maintenance.clone() };
                    assert!(actor.live.maintenance.add(window));
                }
                actor.observe(verdicts, now * 1_000);
                let orders = actor.act(succeeded, Moment(now * 1_000 * MS));
                if orders.is_empty() && (state == State::Up || maintenance_ended == Some(false)) {
                    let [_, waiting, ..] = actor.runner.figures(&actor.live.overview());
                    assert_eq!(waiting, 0, "nobody has to look into it");
                }
                !orders.is_empty()
            });
            assert_eq!(acted, expected, "{now} s, succeeded: {succeeded}");
        }
    }
}

#[test]
fn changed_label_ends_what_was_done_and_begins_anew() {
    let haproxy = Haproxy {
        socket: "/run/haproxy/admin.sock".into(),
        server: Template::parse("{{ labels.backend }}/{{ target }}").unwrap(),
    };
    let rule = ActionRule {
        action: Action::Haproxy(haproxy.clone()),
        ..ActionRule::clone(&restart_rule())
    };
    let mut actor = Actor::new(&rule.into(), Vec::new());
    actor.runner.leads = true;
    let mut told = |backend: &str, state, now: u64| -> Vec<String> {
        let mut verdicts = [Some(State::Up); HOSTS];
        verdicts[0] = Some(state);
        actor.observe(verdicts, now);
        let mut fleet = fleet_of(verdicts);
        fleet.groups[0].labels = [("backend".into(), backend.into())].into();
        actor.live.fleet.store(fleet.into());
        let mut told = Vec::new();
        while let [event] = &*actor.act(true, Moment(now * MS)) {
            told.push(haproxy.command(event).unwrap());
        }
        told
    };
    assert!(told("b1", State::Dead, 20_000).is_empty(), "not for long");
    assert_eq!(told("b1", State::Dead, 23_000), ["set server b1/0 state maint"]);
    assert_eq!(
        told("b2", State::Dead, 24_000),
        ["set server b1/0 state ready", "set server b2/0 state maint"]
    );
    assert_eq!(told("b3", State::Up, 25_000), ["set server b2/0 state ready"]);
}
