use super::*;
use crate::verdict::Outcome;

const POLICY: Policy = Policy {
    critical_after: 2,
    dead_after: 3,
    up_after: 1,
    overload: crate::verdict::Overload { cpu: u16::MAX, memory: u16::MAX },
};

fn plan() -> ConfirmPolicy {
    ConfirmPolicy::new(250, 500, POLICY)
}

fn after(outcomes: &[Outcome]) -> PingState {
    outcomes.iter().fold(PingState::default(), |ping_state, &o| ping_state.after(o, POLICY))
}

#[test]
fn only_healthy_targets_are_suspected_early() {
    use Outcome::{Good, Late, Missed, Unsent};
    let suspected = |reason, outcomes: &[Outcome]| {
        let suspicion = plan().suspect(reason, after(outcomes), None, 7, 6);
        suspicion.is_some()
    };
    assert!(suspected(SuspicionReason::Silent, &[Good]));
    for outcomes in
        [&[][..], &[Good, Late], &[Good, Missed], &[Good, Unsent], &[Late, Late], &[Missed, Missed]]
    {
        assert!(!suspected(SuspicionReason::Silent, outcomes), "{outcomes:?}");
    }
    assert!(suspected(SuspicionReason::Missed, &[Good, Missed]));
    assert!(suspected(SuspicionReason::Missed, &[Late, Late, Missed]));
    assert!(suspected(SuspicionReason::Missed, &[Missed]));
    assert!(!suspected(SuspicionReason::Missed, &[Missed; 3]), "it is dead");
}

#[test]
fn answered_target_is_not_suspected() {
    let well = after(&[Outcome::Good]);
    let suspect =
        |known, seq, newest| plan().suspect(SuspicionReason::Silent, well, known, seq, newest);
    assert_eq!(suspect(None, 7, 7), None);
    assert_eq!(suspect(None, 7, 9), None);
    let first = suspect(None, 7, 6);
    assert_eq!(first.map(|first| first.seq), Some(7));
    assert_eq!(suspect(first, 8, 6), None, "it is already");
    let next = suspect(first, 9, 8);
    assert_eq!(next.map(|next| next.seq), Some(9), "that one is over");
}

#[test]
fn confirmation_stops_after_all_pings_or_an_answer() {
    let well = after(&[Outcome::Good]);
    let suspicion = plan().suspect(SuspicionReason::Silent, well, None, 7, 6).unwrap();
    let mut all = suspicion;
    let steps = [0; 4].map(|_| all.step(well, 6));
    assert_eq!(
        steps,
        [ConfirmAction::Ping, ConfirmAction::Ping, ConfirmAction::Wait, ConfirmAction::Wait]
    );
    assert_eq!(all.step(after(&[Outcome::Missed; 3]), 6), ConfirmAction::End, "dead");

    for newest in [7, 8] {
        let mut answered = suspicion;
        assert_eq!(answered.step(well, 6), ConfirmAction::Ping);
        assert_eq!(answered.step(well, newest), ConfirmAction::End);
    }
    let mut blind = suspicion;
    let unsent = after(&[Outcome::Good, Outcome::Unsent]);
    assert_eq!(blind.step(unsent, 6), ConfirmAction::End, "the monitor cannot tell");
}
