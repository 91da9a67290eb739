use std::net::{IpAddr, Ipv4Addr};

use probe_common::{
    address::Address,
    simulation::{Reply, stride},
};
use proptest::prelude::*;

use super::*;
use crate::backlog::{Backlog, Progress};

const SECOND: u64 = 1_000_000_000;
const START: u64 = 1000 * SECOND;

fn rules() -> JudgeRules {
    JudgeRules {
        interval: SECOND,
        timeout: SECOND,
        late_after: SECOND / 4,
        delay: SECOND / 2,
        policy: Policy::default(),
        retries: 0,
    }
}

fn fleet(seed: u64) -> Simulation {
    Simulation {
        first: Address::from(IpAddr::V4(Ipv4Addr::new(198, 18, 0, 0))),
        seed,
        begin: START,
        flap: rules().shortest_phase(),
        outage: [START + 20 * SECOND, START + 30 * SECOND],
        hosts: 100,
        faulty: [10; 5],
        loss_ppm: 400_000,
        stride: stride(seed, 100),
    }
}

/// Returns what a perfect monitor says at `now` about a host that is pinged `slot` ns after the start and then once each
/// `interval`, and how many pings it has sent.
fn ideal(fleet: &Simulation, number: u32, slot: u64, interval: u64, now: u64) -> (State, u32) {
    let mut ping_state = PingState::default().after(Outcome::Good, Policy::default());
    let mut pings = 0;
    for seq in 1.. {
        let sent = START + slot + u64::from(seq - 1) * interval;
        if sent > now {
            break;
        }
        pings = seq;
        if sent + rules().timeout <= now {
            let outcome = match fleet.reply(number, seq, sent) {
                Reply::AtOnce => Outcome::Good,
                Reply::Later => Outcome::Late,
                Reply::None => Outcome::Missed,
            };
            ping_state = ping_state.after(outcome, Policy::default());
        }
    }
    (ping_state.state, pings)
}

/// Checks that monitor at regular intervals for a minute, with a delay of `lag`.
fn watch(fleet: &Simulation, step: u64, lag: u64, tell: impl FnMut(u32, State) -> State) -> Judge {
    watch_stretched(fleet, step, lag, 1, tell)
}

/// Does the same on a machine so slow that each interval takes `stretch` times as long.
fn watch_stretched(
    fleet: &Simulation,
    step: u64,
    lag: u64,
    stretch: u64,
    mut tell: impl FnMut(u32, State) -> State,
) -> Judge {
    let mut judge = Judge::new(rules());
    let mut backlog = Backlog::new(rules().warm_up());
    let interval = stretch * rules().interval;
    let settled = START + SECOND + rules().warm_up();
    for now in (START..START + 60 * SECOND).step_by(step as usize) {
        if now >= settled {
            judge.settled = Some(settled);
        }
        let mut scrape = Scrape { between: [now, now], ..Scrape::default() };
        for number in 0..fleet.hosts {
            let slot = u64::from(number) * interval / u64::from(fleet.hosts);
            let (state, pings) = ideal(fleet, number, slot, interval, now.saturating_sub(lag));
            scrape.states.push(tell(number, state));
            scrape.pings.push(pings);
        }
        let slowness = backlog.note(Progress { at: now, scheduled: now / stretch, too_late: 0 });
        judge.look(fleet, &scrape, slowness);
    }
    judge
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]
    #[test]
    fn correct_monitor_has_no_errors(seed: u64, step in SECOND / 3..2 * SECOND, lag in 0..GRACE) {
        let judge = watch(&fleet(seed), step, lag, |_, state| state);
        prop_assert_eq!(&judge.wrong, &BTreeMap::new());
        prop_assert!(judge.unknown.is_empty() && judge.late.is_empty());
        let Detections { deaths, critical, dead } = judge.detections;
        // The outage, and most of the flapping hosts.
        prop_assert!(deaths >= 15 && critical.len() >= 15 && dead.len() >= 15);
        let latest = rules().bound(State::Dead) + step + lag;
        prop_assert!(dead.iter().all(|&after| after <= latest), "{:?}", dead);
        // Ten more flap, and may die only seconds before the end.
        prop_assert!(deaths as usize - dead.len() <= 10);
    }
}

#[test]
fn missed_death_is_reported() {
    let fleet = fleet(1);
    let blind = watch(&fleet, SECOND, 0, |_, _| State::Up);
    for role in
        [HostRole::Dead, HostRole::Outage, HostRole::Flapping, HostRole::Late, HostRole::Lossy]
    {
        // A short silence is over before its verdict is too old to be late.
        let lasts = matches!(role, HostRole::Dead | HostRole::Late);
        let verdicts = if lasts { &blind.wrong } else { &blind.late };
        let found = verdicts.values().filter(|wrong| wrong.role == role).count();
        let least = if role == HostRole::Lossy { 2 } else { 10 };
        assert!(found >= least, "{role:?}: {found}");
    }
    assert!(
        blind.wrong.values().all(|wrong| wrong.held == State::Up && wrong.role != HostRole::Well)
    );
}

#[test]
fn false_death_is_reported() {
    let fleet = fleet(1);
    for held in [State::Critical, State::Dead, State::Overloaded, State::Pending] {
        let judge = watch(&fleet, SECOND, 0, |number, state| {
            if fleet.role(number) == HostRole::Well { held } else { state }
        });
        assert_eq!(judge.wrong.len(), 50, "{held:?}");
        assert!(judge.wrong.values().all(|wrong| wrong.answered && wrong.held == held));
    }
}

#[test]
fn unknown_host_is_no_false_verdict() {
    let judge = watch(
        &fleet(1),
        SECOND,
        0,
        |number, state| {
            if number == 7 { State::Unknown } else { state }
        },
    );
    assert!(judge.wrong.is_empty());
    assert_eq!(judge.unknown.keys().collect::<Vec<_>>(), [&7]);
}

#[test]
fn verdicts_of_a_delayed_publisher_are_late_until_it_counts_as_stalled() {
    let is_outage = |verdict: &WrongVerdict| verdict.role == HostRole::Outage;
    let judge = watch(&fleet(1), SECOND, 3 * SECOND, |_, state| state);
    assert_eq!(judge.wrong, BTreeMap::new());
    assert!(judge.late.values().any(is_outage));
    let judge = watch(&fleet(1), SECOND, 15 * SECOND, |_, state| state);
    assert!(judge.wrong.values().any(is_outage));
}

#[test]
fn relapse_of_a_monitor_that_had_caught_up_is_false() {
    let fleet = fleet(1);
    let mut scrapes = 0;
    let judge = watch(&fleet, SECOND, 0, |number, state| {
        scrapes += u32::from(number == 0);
        let relapses = scrapes == 37 && fleet.role(number) == HostRole::Outage;
        if relapses { State::Dead } else { state }
    });
    assert_eq!((judge.wrong.len(), judge.late.len()), (10, 0));
}

#[test]
fn verdicts_of_a_slow_machine_are_late_and_not_false() {
    for stretch in [2, 3, 8] {
        let judge = watch_stretched(&fleet(1), SECOND, 0, stretch, |_, state| state);
        assert_eq!(judge.wrong, BTreeMap::new(), "{stretch}");
        let is_outage = |late: &WrongVerdict| late.role == HostRole::Outage;
        assert!(judge.late.values().any(is_outage), "{stretch}");
    }
}

#[test]
fn slow_machine_excuses_no_false_verdict() {
    let fleet = fleet(1);
    // The hosts of the outage are reported dead before it begins, too.
    for (role, held, hosts) in [
        (HostRole::Well, State::Dead, 50),
        (HostRole::Outage, State::Dead, 10),
        (HostRole::Late, State::Critical, 10),
        (HostRole::Dead, State::Up, 10),
    ] {
        let tell = |number, state| {
            if fleet.role(number) == role { held } else { state }
        };
        let judge = watch_stretched(&fleet, SECOND, 0, 2, tell);
        assert_eq!(judge.wrong.len(), hosts, "{role:?}");
    }
}

/// Returns the false verdicts in one scrape, which has all hosts of a role in a state and ignores the others.
fn false_verdicts(role: HostRole, held: State, between: [u64; 2], slowness: Slowness) -> usize {
    let fleet = fleet(1);
    let mut judge = Judge::new(rules());
    judge.settled = Some(START);
    let state = |number| {
        if fleet.role(number) == role { held } else { State::Unknown }
    };
    let scrape = Scrape {
        between: between.map(|second| START + second * SECOND),
        states: (0..fleet.hosts).map(state).collect(),
        pings: vec![0; fleet.hosts as usize],
        ..Scrape::default()
    };
    judge.look(&fleet, &scrape, slowness);
    judge.wrong.len()
}

#[test]
fn verdict_may_stem_from_any_moment_of_a_slow_scrape() {
    let dead =
        |between| false_verdicts(HostRole::Outage, State::Dead, between, Slowness::default());
    assert_eq!([[15, 45], [10, 19], [35, 45]].map(dead), [0, 10, 10]);
}

#[test]
fn late_hosts_may_be_critical_if_the_simulator_missed_their_timeouts() {
    let critical = |has_missed_timeouts| {
        let slowness = Slowness { delay: 0, has_missed_timeouts };
        false_verdicts(HostRole::Late, State::Critical, [20, 20], slowness)
    };
    assert_eq!([true, false].map(critical), [0, 10]);
}

/// Checks a host that answers, and whose service sends its last heartbeat at second 20. `tell`
/// returns the verdicts on the host and on the service at each second.
fn watch_service(restart: Option<u64>, tell: impl Fn(u64) -> [State; 2]) -> Judge {
    watch_service_with_start(restart.map(|second| [second; 2]), tell)
}

/// Works like [`watch_service`], but the restart lasts from one second to another.
fn watch_service_with_start(start: Option<[u64; 2]>, tell: impl Fn(u64) -> [State; 2]) -> Judge {
    let fleet = Simulation { hosts: 1, faulty: [0; 5], ..fleet(1) };
    let mut judge = Judge::new(rules());
    judge.settled = Some(START);
    judge.services.per_host = 1;
    judge.services.log = heartprobe_rig::agents::BeatLog::new(0..1).into();
    for second in 0..70 {
        let now = START + second * SECOND;
        if second <= 20 && second % 5 == 0 {
            judge.services.log.record(0, now);
        }
        if let Some([killed, ready]) = start {
            if (killed..ready).contains(&second) {
                continue;
            }
            if second == ready {
                judge.services.killed_at = Some(START + killed * SECOND);
                judge.restart(now);
            }
        }
        let [host, service] = tell(second);
        let scrape = Scrape {
            between: [now, now],
            states: vec![host],
            service_states: vec![service],
            pings: vec![0],
            ..Scrape::default()
        };
        judge.look(&fleet, &scrape, Slowness::default());
    }
    judge
}

/// Returns the right verdicts for [`watch_service`].
fn zombie_in_time(second: u64) -> [State; 2] {
    match second {
        ..30 => [State::Up, State::Up],
        30..35 => [State::Up, State::Critical],
        _ => [State::Zombie, State::Dead],
    }
}

/// Returns the numbers of false, late and missing verdicts.
fn errors(judge: &Judge) -> [usize; 3] {
    [judge.wrong.len(), judge.late.len(), judge.unknown.len()]
}

#[test]
fn zombie_must_appear_when_its_session_ends() {
    for (at, expected) in
        [(10, [1, 0, 0]), (34, [1, 0, 0]), (35, [0, 0, 0]), (38, [0, 1, 0]), (u64::MAX, [1, 1, 0])]
    {
        let judge = watch_service(None, |second| {
            let host = if second < at { State::Up } else { State::Zombie };
            [host, zombie_in_time(second)[1]]
        });
        assert_eq!(errors(&judge), expected, "{at}");
        let found = judge.zombies.get(&0).copied();
        assert_eq!(found, at.checked_mul(SECOND));
    }
}

#[test]
fn wrong_state_of_a_service_is_reported() {
    for (at, held, expected) in [
        (12, State::Critical, [1, 0, 0]),
        (12, State::Unknown, [0, 0, 1]),
        (33, State::Dead, [1, 0, 0]),
        (33, State::Up, [1, 0, 0]),
        (50, State::Critical, [1, 0, 0]),
    ] {
        let judge = watch_service(None, |second| {
            let [host, service] = zombie_in_time(second);
            [host, if second == at { held } else { service }]
        });
        assert_eq!(errors(&judge), expected, "{held:?} at {at}");
    }
}

#[test]
fn restart_allows_one_more_session_and_no_false_zombie() {
    let unknown_until = |end| {
        errors(&watch_service(Some(28), |second| match second {
            28.. if second < end => [State::Up, State::Unknown],
            _ => zombie_in_time(second),
        }))
    };
    assert_eq!([43, 70].map(unknown_until), [[0, 0, 0], [1, 1, 1]]);
    let judge = watch_service(Some(6), |second| match second {
        7 => [State::Zombie, State::Dead],
        _ => zombie_in_time(second),
    });
    assert_eq!(errors(&judge), [1, 0, 0]);
}

#[test]
fn verdict_that_a_slow_start_delays_is_late() {
    for held in [State::Up, State::Unknown] {
        let late_after_start_until = |ready: u64| {
            let judge = watch_service_with_start(Some([28, ready]), |second| match second {
                28.. if second < ready + 15 => [State::Up, held],
                _ => zombie_in_time(second),
            });
            errors(&judge)
        };
        assert_eq!([33, 47].map(late_after_start_until), [[0, 0, 0], [0, 1, 0]]);
    }
}

#[test]
fn run_goes_on_until_a_missing_zombie_is_late() {
    let plan = ServicePlan { per_host: 1, zombies: 1 };
    let mut judge = watch_service(None, |_| [State::Up; 2]);
    // The last heartbeat has left at second 20.
    let settled = START + 20 * SECOND;
    judge.settled = Some(settled);
    let mut looks = (0..).map(|tenth| settled + tenth * SECOND / 10);
    let end = looks.find(|&now| !judge.awaits_zombies(plan, now)).unwrap();
    assert!(judge.services.is_silent_for(0, SESSION, end));
    assert!(!watch_service(None, zombie_in_time).awaits_zombies(plan, START));
}
