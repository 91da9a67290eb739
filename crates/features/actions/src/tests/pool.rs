//! A group of hosts with services, and one rule, in virtual time.

use State::{Critical, Dead, Up, Zombie};
use heartprobe_fleet::{Probe, Service, TargetId};
use heartprobe_verdicts::session::{SessionDetails, SessionPolicy};
use probe_common::{
    index::{ClassIndex, ServiceIndex},
    wire::Message,
};

use super::*;
use crate::{decision::announcements::RuleVerdicts, kinds::rule_targets::RuleTargets};

pub const SIZE: u32 = 6;
/// The size of the largest pool.
pub const ROOM: u32 = 16;
pub const NOTHING: [&str; 0] = [];

pub struct Pool {
    pub actor: Actor,
    pub now: Moment,
}

pub fn rule(action: Action) -> ActionRule {
    ActionRule {
        states: vec![Dead.into(), Zombie.into()],
        scope: Scope { groups: vec!["web".into()], ..Scope::default() },
        ..ActionRule::sample("act", Trigger::Verdicts, action)
    }
}

pub fn balancer() -> ActionRule {
    rule(Action::AgentCheck(AgentCheck {
        listen: ([127, 0, 0, 1], 0).into(),
        overloaded_weight: 50,
    }))
}

pub fn balancer_with_windows() -> ActionRule {
    let mut rule = balancer();
    rule.states.push(ReportedState::Maintenance);
    rule
}

pub fn command(end: &[&str]) -> ActionRule {
    rule(Action::Command(ActionCommand {
        start: vec!["restart".into()],
        end: end.iter().map(ToString::to_string).collect(),
        timeout: Duration::ZERO,
        shows_output: false,
    }))
}

/// Returns a group of hosts that are called by their numbers. Each has the services `app` and
/// `logs`, and its own switch.
pub fn fleet(name: &str, size: u32, probe: Probe) -> Fleet {
    let switch = |host: u32| format!("switch-{host}");
    let class = |host| Class {
        probe,
        parents: [TargetId { group: "switches".into(), target: switch(host).into() }].into(),
        ..Class::default()
    };
    let target = |number: u32| {
        let host = number % ROOM;
        let is_switch = number >= ROOM;
        let name = if is_switch { switch(host) } else { host.to_string() };
        (host < size).then(|| Target {
            name: Name::Given(name.into()),
            class: ClassIndex(number.min(ROOM) as u16),
            address: Some(([192, 0, 2, number as u8], 4862).into()),
            ..Target::default()
        })
    };
    let service = |number: u32| {
        let host = number % ROOM;
        let name = ["app", "logs"][(number / ROOM) as usize];
        let policy = SessionPolicy { timeout: 0, interval: 0, critical_after: 2 };
        let identity = [host.into(), number.into()];
        (host < size).then(|| Service::new(TargetIndex(host), name.into(), identity, policy))
    };
    let switches = Class { group: 1, ..Class::default() };
    let group =
        |name: &str| Group { name: name.into(), ..fleet_of([None; HOSTS]).groups.remove(0) };
    Fleet {
        groups: vec![group(name), group("switches")],
        classes: (0..ROOM).map(class).chain([switches]).collect(),
        targets: (0..2 * ROOM).map(target).collect(),
        services: (0..2 * ROOM).map(service).collect(),
        ..Fleet::default()
    }
}

impl Pool {
    pub fn new(rule: ActionRule) -> Self {
        Self::probed_by(Probe::Heartprobe, rule)
    }

    pub fn probed_by(probe: Probe, rule: ActionRule) -> Self {
        Self::of(fleet("web", SIZE, probe), rule)
    }

    pub fn sized(size: u32, rule: ActionRule) -> Self {
        Self::of(fleet("web", size, Probe::Heartprobe), rule)
    }

    pub fn of(fleet: Fleet, rule: ActionRule) -> Self {
        let mut actor = Actor::new(&rule.into(), Vec::new());
        actor.runner.leads = true;
        actor.live = Live::new(Table::in_memory(4 * ROOM).unwrap().into(), 2 * ROOM as usize, 1);
        let pool = Self { actor, now: Moment(100_000 * MS) };
        for (_, service) in fleet.services().filter(|(index, _)| index.0 < ROOM) {
            pool.set(service.target.0, [Up, Up]);
            pool.set_side_service(service.target.0, Up);
        }
        pool.actor.live.fleet.store(fleet.into());
        pool
    }

    /// Continues with the saved orders alone, as after a kill that has lost all verdicts.
    pub fn restart(&mut self) {
        let orders = self.actor.runner.save();
        let shared = Arc::<SharedOrders>::default();
        orders.into_iter().flatten().for_each(|orders| shared.merge(orders));
        self.actor.runner = RuleRunner::new(1, self.actor.runner.rule.clone(), shared);
        self.actor.runner.leads = true;
        self.actor.observation.interrupt(self.now);
        (0..ROOM).for_each(|host| self.set(host, [State::Pending; 2]));
    }

    /// Replaces the rule as a reload does.
    pub fn replace_rule(&mut self, rule: ActionRule) {
        let last = &mut self.actor.runner;
        let verdicts = last.role.verdicts_mut().unwrap().successor(&last.rule, &rule);
        last.retire(&self.actor.live.overview(), self.now);
        self.actor.runner = RuleRunner::new(1, rule.into(), Arc::default());
        *self.actor.runner.role.verdicts_mut().unwrap() = verdicts;
        self.actor.runner.leads = true;
    }

    pub fn set_side_service(&self, host: u32, state: State) {
        let verdicts = &self.actor.live.published.service_verdicts;
        let verdict = Verdict::new(state, &Cause::NoResult, self.now);
        verdicts.set(ServiceIndex(ROOM + host), verdict);
    }

    /// Makes a host `critical` without an announcement.
    pub fn miss_pings(&self, host: u32) {
        let critical = Verdict::new(Critical, &Cause::Missed(2), self.now);
        let verdicts = &self.actor.live.published.verdicts;
        verdicts.set(TargetIndex(host), critical);
    }

    pub fn set_switch(&self, host: u32, state: State) {
        let verdict = Verdict::new(state, &Cause::Missed(3), self.now);
        self.actor.live.published.verdicts.set(TargetIndex(ROOM + host), verdict);
    }

    /// Lets the switch of a host die.
    pub fn cut_off(&self, host: u32) {
        self.set_switch(host, Dead);
        self.set(host, [State::Unknown; 2]);
    }

    pub fn set_flapping(&self, host: u32) {
        self.actor.live.published.flapping.set(RowIndex(host), true);
    }

    /// Sets the states of a host and its service. `Critical` stands for an announced restart.
    pub fn set(&self, host: u32, states: [State; 2]) {
        let [own, service] = states.map(|state| match state {
            Critical => Verdict::new(state, &Cause::RestartAnnounced, self.now),
            _ => Verdict::new(state, &Cause::NoResult, self.now),
        });
        let published = &self.actor.live.published;
        published.verdicts.set(TargetIndex(host), own);
        if published.service_verdicts.get(ServiceIndex(host)).state() != service.state() {
            published.service_verdicts.set(ServiceIndex(host), service);
            self.hear(host, service.state(), 300_000);
        }
    }

    /// Sets this monitor's own opinion of a service, after a beat that announces so many ms.
    pub fn hear(&self, host: u32, opinion: State, announced: u32) {
        let observed = &self.actor.live.observed;
        let index = ServiceIndex(host);
        let row = observed.sessions.row(observed.table.rows(), index);
        row.resume_session(&Message::beat(0, 0, 1, 1, 0), self.now.0);
        let mut details = SessionDetails::default();
        details.restart.announce(announced, 1, self.now);
        observed.sessions.remember(index, 1, &details.into());
        observed.sessions.set_state(index, opinion);
    }

    pub fn set_window(&self, host: u32, is_open: bool) {
        let since = SystemTime::now();
        let windows = &self.actor.live.maintenance;
        if !is_open {
            let open = windows.current();
            let mut open = open.iter().filter(|window| !window.ended);
            let window = open.find(|window| window.labels["target"] == host.to_string());
            assert!(windows.add(MaintenanceWindow {
                ended: true,
                ..MaintenanceWindow::clone(window.unwrap())
            }));
            return;
        }
        windows.add_all(vec![MaintenanceWindow {
            id: format!("{host}-{}", self.now.0),
            labels: [("target".into(), host.to_string())].into(),
            reason: "work".into(),
            since,
            until: since + Duration::from_hours(1),
            ended: false,
            plan: None,
            list: None,
            author: None,
        }]);
    }

    pub fn targets(&self) -> Arc<RuleTargets> {
        self.actor.runner.role.server().unwrap().targets.load_full().unwrap()
    }

    /// Returns what HAProxy is told about a host.
    pub fn answer(&self, host: u32) -> String {
        let verdicts = RuleVerdicts {
            rule: &self.actor.runner.rule,
            overview: &self.actor.live.overview(),
            now: self.now,
        };
        let Action::AgentCheck(check) = &verdicts.rule.action else { unreachable!() };
        let word = check.word_for(verdicts, TargetIndex(host), &self.targets());
        word.unwrap_or_default()
    }

    /// Lets time pass, and returns the hosts for which a command has started.
    pub fn starts(&mut self, seconds: u32) -> Vec<String> {
        let second = |_| {
            self.now = self.now + 1_000 * MS;
            self.actor.act(true, self.now)
        };
        let events = (0..seconds).flat_map(second);
        let starts = events.filter(|event| event.action == ActionPhase::Start);
        starts.map(|event| event.target).collect()
    }

    /// Lets time pass, and returns the hosts that the rule then acts on.
    pub fn active(&mut self, seconds: u32) -> Vec<String> {
        self.starts(seconds);
        let started = self.actor.runner.orders.started();
        started.map(|event| event.target.clone()).collect()
    }
}
