//! Services of hosts that are reached through a switch.

use heartprobe_fleet::TargetId;
use heartprobe_os::clock;
use heartprobe_rows::targets::Opinion;
use heartprobe_verdicts::{
    cause::Cause,
    verdict::{Outcome, PingState, Policy},
};

use super::{
    reloads::{ReloadStage, ReloadWorld},
    *,
};
use crate::Report;

/// How the switch is, and what became of the last ping to it.
const WELL: (State, Outcome) = (State::Up, Outcome::Good);
const SILENT: (State, Outcome) = (State::Up, Outcome::Missed);
const DEAD: (State, Outcome) = (State::Dead, Outcome::Missed);

/// The host `x` behind the switch `y`, with a service that has sent one beat.
struct SwitchWorld {
    world: ReloadWorld,
    begin: Moment,
}

impl SwitchWorld {
    fn new(session_timeout: &str) -> Self {
        let mut world = ReloadWorld::new();
        let config = format!(
            "groups:\n- {{name: core, targets: [y]}}\n- {{name: a, parents: [core/y], session_timeout: {session_timeout}, services: [web], targets: [x]}}\n"
        );
        let stage = ReloadStage { config, names: [1, 2, 3], beats: true };
        let begin = clock::monotonic();
        world.reload(&stage, begin);
        world.beat(begin);
        let mut world = Self { world, begin };
        assert_eq!(world.after(0, WELL), State::Up);
        world
    }

    fn index(&self, group: &str, target: &str) -> TargetIndex {
        let id = TargetId { group: group.into(), target: target.into() };
        self.world.prober.context.fleet.find(&id).unwrap()
    }

    /// Returns the state of the service so many seconds after its beat, while the switch is like that.
    fn after(&mut self, seconds: u64, (state, outcome): (State, Outcome)) -> State {
        let switch = self.index("core", "y");
        let observed = self.world.prober.context.observed.clone();
        let ping_state = PingState::in_state(state).after(outcome, Policy::default());
        let opinion = Opinion { state, beats: None };
        observed.target_states.set(switch, ping_state, opinion);
        let now = self.begin + seconds * SECOND;
        self.world.prober.judge_sessions(now);
        observed.sessions.state(FIRST)
    }

    /// The host has answered a ping that was sent so many seconds after the beat.
    fn answer(&mut self, seconds: u64) {
        let host = self.index("a", "x");
        let hosts = &mut self.world.prober.heartbeats.hosts;
        hosts.get_mut(host).unwrap().answered = self.begin + seconds * SECOND;
    }
}

#[test]
fn service_behind_a_dead_switch_is_unknown_until_the_switch_recovers() {
    let mut world = SwitchWorld::new("15s");
    assert_eq!(world.after(10, SILENT), State::Critical);
    let waits = world.after(16, SILENT);
    assert_eq!(waits, State::Critical, "the switch may be dying");
    world.world.prober.take_reports();
    assert_eq!(world.after(17, DEAD), State::Unknown);
    let reports = world.world.prober.take_reports();
    let behind = |report: &Report| match report {
        Report::Opinion { service, cause, .. } => {
            *service == Some(FIRST) && *cause == Cause::Behind("y".into())
        }
        _ => false,
    };
    assert!(reports.iter().any(behind), "{reports:?}");
    assert_eq!(world.after(1_000, DEAD), State::Unknown);

    // From now on its silence counts again.
    let states = [1_001, 1_014, 1_016].map(|seconds| world.after(seconds, WELL));
    assert_eq!(states, [State::Unknown, State::Unknown, State::Dead]);
}

#[test]
fn service_that_fails_alone_is_dead_once_its_switch_is_known_to_be_up() {
    let mut world = SwitchWorld::new("15s");
    let states = [10, 15].map(|seconds| world.after(seconds, WELL));
    assert_eq!(states, [State::Critical, State::Dead]);

    // Nobody has pinged the switch yet when so short a session ends.
    let mut world = SwitchWorld::new("3s");
    let states = [3, 7, 8].map(|seconds| world.after(seconds, WELL));
    assert_eq!(states, [State::Critical, State::Critical, State::Dead]);
    let mut world = SwitchWorld::new("3s");
    assert_eq!(world.after(3, WELL), State::Critical);
    assert_eq!(world.after(7, DEAD), State::Unknown);
}

#[test]
fn service_overdue_on_an_answering_host_is_dead_in_any_case() {
    for (answered, state) in [(9, State::Unknown), (10, State::Dead)] {
        let mut world = SwitchWorld::new("15s");
        world.answer(answered);
        assert_eq!(world.after(15, DEAD), state, "answered after {answered} s");
    }
}

/// Behind NAT nothing is pinged: the beats of the gateway stop with those of the hosts.
#[test]
fn gateway_with_only_beats_is_one_death() {
    let mut world = ReloadWorld::new();
    let config = "groups:
- {name: core, pings: off, services: [web], targets: [y]}
- {name: a, pings: off, parents: [core/y], services: [web], targets: [x]}
";
    let stage = ReloadStage { config: config.to_owned(), names: [1, 2, 3], beats: true };
    let begin = clock::monotonic();
    world.reload(&stage, begin);
    world.seq = 1;
    // The host's last beat came almost an interval before that of the gateway.
    for (host, at) in [("x", 0), ("y", 49)] {
        let who = [host, "web"].map(identity);
        let at = begin + at * SECOND / 10;
        assert!(world.receive(who, [192, 0, 2, 9].into(), at).is_some());
        world.prober.judge_opened(at);
    }
    world.opinions();
    for tenth in 50..300 {
        world.prober.judge_sessions(begin + tenth * SECOND / 10);
    }
    let opinions = world.opinions();
    let deaths = opinions.iter().filter(|state| **state == State::Dead);
    assert_eq!(deaths.count(), 2, "the gateway and its service: {opinions:?}");
    assert!(opinions.contains(&State::Unknown), "{opinions:?}");
}

#[test]
fn late_poll_counts_no_silence_behind_a_dead_switch() {
    let mut world = SwitchWorld::new("15s");
    assert_eq!(world.after(17, DEAD), State::Unknown);
    let states = [40, 54, 55].map(|seconds| world.after(seconds, WELL));
    assert_eq!(states, [State::Unknown, State::Unknown, State::Dead]);
}
