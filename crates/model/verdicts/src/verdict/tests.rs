use proptest::prelude::*;

use super::{Outcome::*, *};

const POLICY: Policy = Policy {
    critical_after: 2,
    dead_after: 3,
    up_after: 1,
    overload: Overload { cpu: 9000, memory: u16::MAX },
};

fn run(outcomes: &[Outcome], policy: Policy) -> PingState {
    from(PingState::default(), outcomes, policy)
}

fn from(ping_state: PingState, outcomes: &[Outcome], policy: Policy) -> PingState {
    outcomes.iter().fold(ping_state, |ping_state, &outcome| ping_state.after(outcome, policy))
}

/// Each row: what happened, in order, and the verdict at the end.
#[test]
fn documented_table_holds() {
    let rows: &[(&[Outcome], State)] = &[
        (&[], State::Pending),
        (&[Good], State::Up),
        (&[Missed], State::Pending),
        (&[Late], State::Pending),
        (&[Unsent], State::Pending),
        (&[Missed, Missed], State::Critical),
        (&[Missed, Missed, Missed], State::Dead),
        (&[Late, Late], State::Overloaded),
        (&[Unsent, Unsent], State::Unknown),
        (&[Good, Missed], State::Up),
        (&[Good, Missed, Good, Missed, Good], State::Up),
        (&[Good, Missed, Missed], State::Critical),
        (&[Good, Missed, Unsent, Missed], State::Critical),
        (&[Good, Missed, Missed, Unsent, Missed], State::Dead),
        (&[Good, Missed, Missed, Good], State::Up),
        (&[Good, Late], State::Up),
        (&[Good, Late, Late], State::Overloaded),
        (&[Good, Late, Missed, Late], State::Overloaded),
        (&[Good, Late, Late, Missed], State::Overloaded),
        (&[Good, Late, Late, Missed, Missed], State::Critical),
        (&[Good, Late, Late, Good], State::Up),
        (&[Good, Late, Good, Late], State::Up),
        (&[Missed, Missed, Late], State::Critical),
        (&[Missed, Missed, Late, Late], State::Overloaded),
        (&[Missed, Missed, Missed, Late], State::Dead),
        (&[Missed, Missed, Missed, Late, Late], State::Overloaded),
        (&[Missed, Missed, Missed, Late, Missed, Late], State::Dead),
        (&[Late, Missed, Missed, Missed, Late], State::Dead),
        (&[Missed, Missed, Missed, Late, Late, Late], State::Overloaded),
        (&[Missed, Missed, Missed, Good], State::Up),
        (&[Missed, Missed, Unsent, Unsent], State::Unknown),
        (&[Missed, Missed, Unsent, Unsent, Missed], State::Unknown),
        (&[Missed, Missed, Unsent, Unsent, Missed, Missed], State::Critical),
        (&[Missed, Missed, Missed, Unsent, Unsent], State::Dead),
        (&[Missed, Missed, Missed, Unsent, Unsent, Good], State::Up),
        (&[Good, Unsent, Unsent, Late], State::Unknown),
        (&[Good, Unsent, Unsent, Late, Late], State::Overloaded),
        (&[Good, Unsent, Unsent, Good], State::Up),
        (&[Loaded], State::Up),
        (&[Loaded, Loaded], State::Up),
        (&[Loaded, Loaded, Loaded], State::Overloaded),
        (&[Good, Loaded, Good, Loaded], State::Up),
        (&[Good, Loaded, Late], State::Overloaded),
        (&[Good, Loaded, Loaded, Good], State::Up),
        (&[Good, Loaded, Missed, Loaded], State::Overloaded),
        (&[Missed, Missed, Loaded], State::Up),
        (&[Missed, Missed, Missed, Loaded], State::Up),
    ];
    for (outcomes, expected) in rows {
        assert_eq!(run(outcomes, POLICY).state, *expected, "{outcomes:?}");
    }
}

#[test]
fn recovery_requires_consecutive_good_pongs() {
    let policy = Policy { up_after: 3, ..POLICY };
    let dead = run(&[Missed; 3], policy);
    assert_eq!(from(dead, &[Good, Good], policy).state, State::Dead);
    assert_eq!(from(dead, &[Good, Good, Missed, Good, Good], policy).state, State::Dead);
    assert_eq!(from(dead, &[Good, Good, Good], policy).state, State::Up);
    // It answers, but never three times in time.
    let slow = from(dead, &[Good, Late], policy);
    assert_eq!(slow.state, State::Dead);
    assert_eq!(slow.after(Good, policy).state, State::Overloaded);
}

#[test]
fn unsent_ping_makes_no_host_dead() {
    // A witness reached it, or its services beat.
    let alive = PingState { state: State::Critical, ..run(&[Missed; 5], POLICY) };
    assert_eq!(from(alive, &[Unsent], POLICY).state, State::Critical);
    assert_eq!(from(alive, &[Unsent; 2], POLICY).state, State::Unknown);
    assert_eq!(from(alive, &[Unsent, Missed], POLICY).state, State::Dead);
}

#[test]
fn state_numbers_and_names_match_the_metric() {
    for (number, state) in State::ALL.into_iter().enumerate() {
        assert_eq!(state as usize, number);
    }
    assert_eq!(State::Dead.name(), "dead");
}

#[test]
fn overload_is_load_above_the_threshold() {
    let overload = Overload { cpu: 9000, memory: 9550 };
    let health = |cpu: u32, memory: u32| cpu << 16 | memory;
    assert!(!overload.shows(health(9000, 9550)));
    assert!(overload.shows(health(9001, 0)));
    assert!(overload.shows(health(0, 9551)));
    assert!(!overload.shows(u32::MAX), "not known is no load");
    assert!(overload.shows(health(0xffff, 10_000)));
    assert!(!Overload::default().shows(health(10_000, 10_000)));
}

/// Returns the state after each outcome, by the rules of `docs/reference/verdicts.md`: each time
/// they are applied to all that has happened.
fn replay(history: &[Outcome], policy: Policy) -> Vec<State> {
    let mut states = Vec::<State>::new();
    // After which outcomes the monitor could not tell: all before them is forgotten.
    let mut blind = 0;
    // After which outcomes a death began or ended: earlier slow ones no longer count.
    let mut fresh = 0;
    for end in 1..=history.len() {
        let before = |at: usize| at.checked_sub(1).map_or(State::Pending, |at| states[at]);
        let in_a_row = |is_meant: &dyn Fn(usize) -> bool, sent_only: bool| {
            let outcomes = (blind..end).rev();
            let outcomes = outcomes.filter(|&at| !sent_only || history[at] != Unsent);
            outcomes.take_while(|&at| is_meant(at)).count()
        };
        // A load counts only against a host that is up.
        let is_good =
            |at: usize| history[at] == Good || history[at] == Loaded && !before(at).is_up();
        let is_slow = |at: usize| !is_good(at) && matches!(history[at], Late | Loaded);
        let good = in_a_row(&is_good, true);
        let missed = in_a_row(&|at| history[at] == Missed, true);
        let since_good = (blind.max(fresh)..end).rev().take_while(|&at| !is_good(at));
        let slow = since_good.filter(|&at| is_slow(at)).count();
        // The last one that changed the verdict to dead was missed.
        let answered = in_a_row(&|at| history[at] != Missed, true);
        let unsent = in_a_row(&|at| history[at] == Unsent && before(at) != State::Dead, false);

        let is_dead = before(end - 1) == State::Dead;
        let critical_after = usize::from(policy.critical_after);
        let state = match history[end - 1] {
            Unsent if unsent >= critical_after => State::Unknown,
            Unsent => before(end - 1),
            _ if good >= usize::from(policy.up_after) => State::Up,
            _ if is_dead && answered >= critical_after.max(policy.up_after.into()) => {
                State::Overloaded
            }
            _ if is_dead || missed >= policy.dead_after as usize => State::Dead,
            _ if missed >= critical_after => State::Critical,
            Missed => before(end - 1),
            _ if slow >= critical_after => State::Overloaded,
            _ => before(end - 1),
        };
        states.push(state);
        if is_dead != (state == State::Dead) {
            fresh = end;
        }
        if history[end - 1] == Unsent && unsent >= critical_after {
            // The next ones in a row are as blind.
            blind = end - critical_after;
        }
    }
    states
}

fn outcome() -> impl Strategy<Value = Outcome> {
    prop_oneof![4 => Just(Good), 2 => Just(Loaded), 2 => Just(Late), 4 => Just(Missed), 1 => Just(Unsent)]
}

fn policy() -> impl Strategy<Value = Policy> {
    (2..6u8, 0..5u32, 1..5u8).prop_map(|(critical_after, more, up_after)| Policy {
        critical_after,
        dead_after: u32::from(critical_after) + more,
        up_after,
        ..POLICY
    })
}

proptest! {
    #[test]
    fn verdict_follows_from_the_whole_history(
        history in proptest::collection::vec(outcome(), 0..60), policy in policy(),
    ) {
        let expected = replay(&history, policy);
        let mut ping_state = PingState::default();
        for (at, (&outcome, &expected)) in history.iter().zip(&expected).enumerate() {
            ping_state = ping_state.after(outcome, policy);
            prop_assert_eq!(ping_state.state, expected, "after {:?}", &history[..=at]);
        }
    }

    #[test]
    fn one_bad_ping_changes_nothing(
        history in proptest::collection::vec(outcome(), 0..60), policy in policy(),
        single in prop_oneof![Just(Loaded), Just(Late), Just(Missed), Just(Unsent)],
    ) {
        // After good pongs that settled it, whatever went before.
        let settled = from(run(&history, policy), &vec![Good; policy.up_after.into()], policy);
        prop_assert_eq!(settled.state, State::Up);
        prop_assert_eq!(settled.after(single, policy).state, State::Up);
    }

    #[test]
    fn dead_requires_exactly_dead_after_missed_pings(
        history in proptest::collection::vec(outcome(), 0..60), policy in policy(),
    ) {
        let mut ping_state = run(&history, policy).after(Good, policy);
        let before = ping_state.state;
        for missed in 1..=policy.dead_after {
            ping_state = ping_state.after(Missed, policy);
            prop_assert_eq!(ping_state.missed, missed);
            prop_assert_eq!(ping_state.state == State::Dead, missed == policy.dead_after || before == State::Dead);
        }
    }

    #[test]
    fn single_late_pongs_end_no_death(between in proptest::collection::vec(1..5usize, 0..20), policy in policy()) {
        let mut ping_state = run(&vec![Missed; policy.dead_after as usize], policy);
        for missed in between {
            ping_state = from(ping_state.after(Late, policy), &vec![Missed; missed], policy);
            prop_assert_eq!(ping_state.state, State::Dead);
        }
    }

    #[test]
    fn host_that_answers_every_ping_is_not_dead(
        history in proptest::collection::vec(outcome(), 0..60),
        answers in proptest::collection::vec(prop_oneof![Just(Good), Just(Loaded), Just(Late)], 5..20),
        policy in policy(),
    ) {
        prop_assert_ne!(from(run(&history, policy), &answers, policy).state, State::Dead);
    }

    #[test]
    fn unsent_pings_are_never_missed(
        history in proptest::collection::vec(outcome(), 0..60), policy in policy(), unsent in 1..20usize,
    ) {
        let before = run(&history, policy);
        let after = from(before, &vec![Unsent; unsent], policy);
        prop_assert!(after.missed <= before.missed);
        prop_assert!(after.state == before.state || after.state == State::Unknown);
    }

    #[test]
    fn ping_state_round_trip(history in proptest::collection::vec(outcome(), 0..400), policy in policy()) {
        let ping_state = run(&history, policy);
        prop_assert_eq!(PingState::from_bits(ping_state.to_bits()), ping_state);
    }
}
