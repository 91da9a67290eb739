//! Six hosts with a service each, through restarts, windows and crashes.

use State::{Critical, Dead, Up, Zombie};
use heartprobe_fleet::{Probe, Service};
use heartprobe_live::events::Subject;
use heartprobe_verdicts::session::{SessionMemory, SessionPolicy};
use probe_common::{index::ServiceIndex, wire::Message};

use super::*;

const SIZE: u32 = 6;
const NOTHING: [&str; 0] = [];

struct Pool {
    actor: Actor,
    now: Moment,
}

fn rule(action: Action) -> ActionRule {
    ActionRule {
        states: vec![Dead.into(), Zombie.into()],
        ..ActionRule::sample("act", Trigger::Verdicts, action)
    }
}

fn balancer() -> ActionRule {
    rule(Action::AgentCheck(AgentCheck {
        listen: ([127, 0, 0, 1], 0).into(),
        overloaded_weight: 50,
    }))
}

fn balancer_with_windows() -> ActionRule {
    let mut rule = balancer();
    rule.states.push(ReportedState::Maintenance);
    rule
}

fn command(end: &[&str]) -> ActionRule {
    rule(Action::Command(ActionCommand {
        start: vec!["restart".into()],
        end: end.iter().map(ToString::to_string).collect(),
        timeout: Duration::ZERO,
    }))
}

impl Pool {
    fn new(rule: ActionRule) -> Self {
        Self::probed_by(Probe::Heartprobe, rule)
    }

    fn probed_by(probe: Probe, rule: ActionRule) -> Self {
        let target = |host: u32| Target {
            name: Name::Given(host.to_string().into()),
            ..Target::default()
        };
        let service = |host| {
            Service::new(
                TargetIndex(host),
                "app".into(),
                [host.into(), 1],
                SessionPolicy {
                    timeout: 0,
                    interval: 0,
                    critical_after: 2,
                },
            )
        };
        let mut actor = Actor::new(&rule.into(), Vec::new());
        actor.runner.leads = true;
        actor.live = Live::new(Table::in_memory(2 * SIZE).unwrap().into(), SIZE as usize, 1);
        actor.live.fleet.store(Arc::new(Fleet {
            classes: vec![Class {
                probe,
                ..Class::default()
            }],
            targets: (0..SIZE).map(target).map(Some).collect(),
            services: (0..SIZE).map(service).map(Some).collect(),
            ..fleet_of([None; HOSTS])
        }));
        let pool = Self {
            actor,
            now: Moment(100_000 * MS),
        };
        (0..SIZE).for_each(|host| pool.set(host, [Up, Up]));
        pool
    }

    /// Sets the states of a host and its service. `Critical` stands for an announced restart.
    fn set(&self, host: u32, states: [State; 2]) {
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
    fn hear(&self, host: u32, opinion: State, announced: u32) {
        let (observed, index) = (&self.actor.live.observed, ServiceIndex(host));
        let row = observed.sessions.row(observed.table.rows(), index);
        row.resume_session(&Message::beat(0, 0, 1, 1, 0), self.now.0);
        let mut memory = SessionMemory {
            epoch: 1,
            ..SessionMemory::default()
        };
        memory.restart.announce(announced, 1, self.now);
        observed.sessions.remember(index, &memory.into());
        observed.sessions.set_state(index, opinion);
    }

    fn set_window(&self, host: u32, is_open: bool) {
        let (since, windows) = (SystemTime::now(), &self.actor.live.maintenance);
        if !is_open {
            let open = windows.current();
            let own = open.iter().find(|own| own.id == host.to_string()).unwrap();
            assert!(windows.add(MaintenanceWindow {
                ended: true,
                ..MaintenanceWindow::clone(own)
            }));
            return;
        }
        windows.add_all(vec![MaintenanceWindow {
            id: host.to_string(),
            labels: [("target".into(), host.to_string())].into(),
            reason: "work".into(),
            since,
            until: since + Duration::from_hours(1),
            ended: false,
            plan: None,
            list: None,
        }]);
    }

    /// Lets time pass, and returns the hosts for which a command has started.
    fn starts(&mut self, seconds: u32) -> Vec<String> {
        let second = |_| {
            self.now = self.now + 1_000 * MS;
            self.actor.act(true, self.now)
        };
        let events = (0..seconds).flat_map(second);
        let starts = events.filter(|event| event.action == ActionPhase::Start);
        starts.map(|event| event.target).collect()
    }

    /// Lets time pass, and returns the hosts that the rule then acts on.
    fn active(&mut self, seconds: u32) -> Vec<String> {
        self.starts(seconds);
        let started = self.actor.runner.orders.started();
        started.map(|event| event.target.clone()).collect()
    }
}

#[test]
fn restarting_host_leaves_after_its_session_and_returns_with_its_service() {
    let mut of_service = balancer();
    of_service.scope.services = vec!["app".into()];
    for (rule, expected) in [
        (balancer(), &["2"][..]),
        (of_service, &["2"]),
        (command(&[]), &[]),
    ] {
        for host in [Critical, Up] {
            let mut pool = Pool::new(rule.clone());
            pool.set(2, [host, Critical]);
            assert_eq!(pool.active(14), NOTHING);
            assert_eq!(pool.active(1), expected);
            pool.set(2, [Up, Critical]);
            assert_eq!(pool.active(30), expected);
            pool.set(2, [Up, Up]);
            assert_eq!(pool.active(1), NOTHING);
        }
    }
}

#[test]
fn restarting_host_that_misses_icmp_leaves_at_its_last_ping() {
    let mut pool = Pool::probed_by(Probe::Icmp, balancer());
    pool.set(2, [Critical, Critical]);
    assert_eq!(pool.active(4), NOTHING);
    assert_eq!(pool.active(1), ["2"]);
    pool.set(2, [Up, Critical]);
    assert_eq!(pool.active(1), ["2"], "its service is not back");
}

#[test]
fn restarting_host_gives_its_place_to_a_failed_one() {
    let rule = balancer();
    let Action::AgentCheck(check) = rule.action.clone() else {
        unreachable!()
    };
    for (restarting, failed) in [(Critical, Dead), (Up, Zombie)] {
        let mut pool = Pool::new(rule.clone());
        pool.set(0, [restarting, Critical]);
        assert_eq!(pool.active(20), ["0"]);
        pool.set(1, [failed, Dead]);
        assert_eq!(pool.active(1), ["1"]);
        assert_eq!(pool.active(60), ["1"]);
        let fleet = pool.actor.live.fleet.load();
        let server = Subject::Target(fleet.id_of(fleet.target(TargetIndex(0)).unwrap()));
        let targets = pool.actor.runner.rule_targets.load_full().unwrap();
        assert_eq!(check.word_for(&server, restarting, &targets), "up 100%");
    }
}

#[test]
fn restarting_host_keeps_its_place_from_a_working_one() {
    let mut rule = balancer_with_windows();
    rule.states.push(State::Overloaded.into());
    let mut pool = Pool::new(rule);
    pool.set(0, [Critical, Critical]);
    assert_eq!(pool.active(20), ["0"]);
    pool.set_window(1, true);
    assert_eq!(pool.active(1), ["0"], "a healthy host is in a window");
    pool.set(2, [State::Overloaded, Up]);
    assert_eq!(pool.active(1), ["0"], "a host is overloaded");
    pool.set(2, [State::Overloaded, Critical]);
    assert_eq!(pool.active(20), ["0"], "the overloaded host restarts too");
    pool.set(2, [Zombie, Dead]);
    assert_eq!(pool.active(1), ["2"]);
}

#[test]
fn without_restarts_the_longest_wait_gets_a_free_place() {
    let mut rule = balancer();
    rule.states.push(State::Overloaded.into());
    let mut pool = Pool::new(rule);
    for (host, state) in [(0, Dead), (1, State::Overloaded), (2, Dead)] {
        pool.set(host, [state, Up]);
        assert_eq!(pool.active(1), ["0"]);
    }
    pool.set(0, [Up, Up]);
    assert_eq!(pool.active(60), ["1"]);
}

#[test]
fn last_working_host_serves_again_before_its_window_ends() {
    let mut rule = balancer_with_windows();
    rule.limits.at_most = 99;
    let (mut pool, dead) = (Pool::new(rule), ["0", "1", "2", "3", "4"]);
    (0..5).for_each(|host| pool.set(host, [Dead, Dead]));
    pool.set_window(5, true);
    assert_eq!(pool.active(1), dead);
    pool.set(5, [Zombie, Dead]);
    assert_eq!(pool.active(1), ["0", "1", "2", "3", "5"]);
    pool.set(5, [Up, Up]);
    assert_eq!(pool.active(1), dead);
    assert_eq!(pool.active(600), dead);
}

#[test]
fn overloaded_host_stays_drained_during_a_restart() {
    let mut rule = balancer();
    rule.states.push(State::Overloaded.into());
    let mut pool = Pool::new(rule);
    pool.set(0, [State::Overloaded, Critical]);
    assert_eq!(pool.active(20), ["0"]);
    pool.set(1, [State::Overloaded, Up]);
    assert_eq!(pool.active(1), ["0"]);
}

#[test]
fn restarted_host_frees_its_place_at_once() {
    let mut pool = Pool::new(balancer());
    pool.set(0, [Critical, Critical]);
    assert_eq!(pool.active(20), ["0"]);
    pool.set(0, [Up, Up]);
    assert_eq!(pool.active(1), NOTHING);
    pool.set(1, [Dead, Dead]);
    assert_eq!(pool.active(1), ["1"]);
}

#[test]
fn overdue_service_neither_drains_its_host_nor_keeps_it_out() {
    // With `Pending`, only other monitors hear the service.
    for opinion in [Critical, State::Pending] {
        let mut pool = Pool::new(balancer_with_windows());
        pool.set(2, [Up, Critical]);
        pool.hear(2, opinion, 0);
        assert_eq!(pool.active(600), NOTHING);
        pool.set(2, [Critical, Critical]);
        assert_eq!(pool.active(3), NOTHING, "two lost pings");
        pool.set(2, [Up, Critical]);
        pool.set_window(2, true);
        assert_eq!(pool.active(1), ["2"]);
        pool.set_window(2, false);
        assert_eq!(pool.active(1), NOTHING);
    }
}

#[test]
fn known_dead_host_uses_none_of_the_limit() {
    for rule in [balancer(), balancer_with_windows(), command(&[])] {
        let mut pool = Pool::new(rule);
        pool.set(0, [Dead, Dead]);
        assert_eq!(pool.active(1), ["0"]);
        (1..3).for_each(|host| pool.set(host, [Dead, Dead]));
        assert_eq!(pool.active(1), ["0"]);
        pool.set_window(0, true);
        assert_eq!(pool.active(1), ["0", "1"]);
    }
}

#[test]
fn leader_and_follower_say_what_the_limit_holds_back() {
    for leads in [true, false] {
        let mut pool = Pool::new(ActionRule {
            wait: Duration::from_secs(5),
            ..command(&[])
        });
        pool.actor.runner.leads = leads;
        (0..3).for_each(|host| pool.set(host, [Dead, Dead]));
        pool.starts(5);
        let note =
            "action act is held back for 2 hosts of web: its limit at_most of 30% is reached";
        assert_eq!(pool.actor.runner.limit_notes(), [note]);
        (0..3).for_each(|host| pool.set(host, [Up, Up]));
        pool.starts(1);
        assert_eq!(pool.actor.runner.limit_notes(), NOTHING);
    }
}

#[test]
fn deploy_by_windows_drains_each_host() {
    let mut pool = Pool::new(balancer_with_windows());
    for host in 0..SIZE {
        pool.set_window(host, true);
        assert_eq!(pool.active(1), [host.to_string()]);
        pool.set(host, [Zombie, Dead]);
        pool.starts(3);
        // The deploy sees the application work before its agent does.
        pool.set_window(host, false);
        assert_eq!(pool.active(1), [host.to_string()]);
        pool.set(host, [Up, Up]);
    }
}

#[test]
fn window_for_a_whole_group_empties_no_balancer() {
    let mut pool = Pool::new(balancer_with_windows());
    (0..SIZE).for_each(|host| pool.set_window(host, true));
    assert_eq!(pool.active(1).len(), 1);
    for host in 0..SIZE {
        pool.set(host, [Zombie, Dead]);
        assert!(pool.active(1).len() < SIZE as usize);
    }
}

#[test]
fn windows_during_a_shared_failure_never_drain_all_servers_of_haproxy() {
    let rule = balancer_with_windows();
    let Action::AgentCheck(check) = rule.action.clone() else {
        unreachable!()
    };
    let (mut pool, mut serves) = (Pool::new(rule), [true; SIZE as usize]);
    (0..SIZE).for_each(|host| pool.set(host, [Zombie, Dead]));
    for (host, is_open) in (1..SIZE).flat_map(|host| [(host, true), (host, false)]) {
        pool.set_window(host, is_open);
        pool.starts(1);
        let (fleet, targets) = (
            pool.actor.live.fleet.load(),
            pool.actor.runner.rule_targets.load_full().unwrap(),
        );
        for ((_, target), serves) in fleet.iter().zip(&mut serves) {
            let word = check.word_for(&Subject::Target(fleet.id_of(target)), Zombie, &targets);
            let if_dead = check.word_for(&Subject::Target(fleet.id_of(target)), Dead, &targets);
            assert!(!if_dead.starts_with("up"), "{if_dead}");
            *serves = word == "up 100%" || word.is_empty() && *serves;
        }
        let drained = serves.iter().filter(|serves| !**serves).count();
        assert_eq!(drained, 1 + usize::from(is_open), "{host}: {serves:?}");
    }
}

#[test]
fn host_that_recovers_in_its_window_puts_no_dead_host_back() {
    let mut pool = Pool::new(balancer_with_windows());
    pool.set_window(0, true);
    (0..2).for_each(|host| pool.set(host, [Dead, Dead]));
    assert_eq!(pool.active(1), ["0", "1"]);
    pool.set(0, [Up, Up]);
    assert_eq!(pool.active(1), ["1"]);
}

#[test]
fn command_without_end_starts_again_when_a_flapping_host_stays_down() {
    for (end, again) in [(&[][..], &["0"][..]), (&["undo"], &[])] {
        let mut pool = Pool::new(command(end));
        pool.actor.live.published.flapping.set(RowIndex(0), true);
        pool.set(0, [Zombie, Dead]);
        assert_eq!(pool.starts(1), ["0"], "the outage that makes it flap");
        for _ in 0..2 {
            pool.set(0, [Up, Up]);
            assert_eq!(pool.starts(45), NOTHING);
            pool.set(0, [Zombie, Dead]);
            assert_eq!(pool.starts(59), NOTHING);
            assert_eq!(pool.starts(1), again);
            assert_eq!(pool.starts(300), NOTHING);
        }
    }
}
