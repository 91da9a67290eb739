use std::collections::{BTreeMap, BTreeSet};

use heartprobe_fleet::TargetId;
use proptest::prelude::*;

use super::*;

const SECOND: u64 = 1_000_000_000;

fn host(group: &str, number: usize) -> Subject {
    Subject::Target(TargetId { group: group.into(), target: format!("{number:03}").into() })
}

const MINUTE: Duration = Duration::from_mins(1);

fn candidate(number: usize, since: Option<Moment>, is_up: bool) -> (Subject, Candidate) {
    let candidate = Candidate { since, is_up, ..Candidate::default() };
    (host("web", number), candidate)
}

fn dead_since(since: u64, numbers: impl IntoIterator<Item = usize>) -> Candidates {
    let dead = |number| candidate(number, Some(Moment(since)), false);
    numbers.into_iter().map(dead).collect()
}

/// Returns a group with so many members, all of which are seen at once after an outage.
fn members(count: usize) -> HashMap<Arc<str>, GroupCoverage> {
    members_seen_within(0, count)
}

fn members_seen_within(recovery: u64, members: usize) -> HashMap<Arc<str>, GroupCoverage> {
    HashMap::from([("web".into(), GroupCoverage { members, recovery, is_incomplete: false })])
}

#[test]
fn limit_allows_one_target_but_never_the_last() {
    let limit = |at_most, members| {
        let limits = ActionLimits { at_most, per_minute: 60 };
        limits.limit(members)
    };
    assert_eq!([0, 1, 2, 3, 10, 11].map(|n| limit(30, n)), [0, 0, 1, 1, 3, 3]);
    assert_eq!([1, 2, 100].map(|n| limit(99, n)), [0, 1, 99]);
    assert_eq!([0, 1, 10].map(|n| limit(100, n)), [0, 1, 10], "no limit");
}

#[test]
fn limit_holds_when_most_of_a_rack_dies() {
    let mut selection = Selection::default();
    let mut decide =
        |dead, now| selection.decide(ActionLimits::default(), 0, &members(100), &dead, Moment(now));
    let decision = decide(dead_since(1, 0..60), SECOND);
    assert_eq!(decision.started.len(), 30);
    assert_eq!(decision.over_at_most, BTreeMap::from([("web".into(), 30)]));
    let later = decide(dead_since(1, 0..60), 300 * SECOND);
    assert!(later.started.is_empty() && later.ended.is_empty(), "{later:?}");
    // When one has recovered, there is room for another.
    let mut next = |now| {
        let next = decide(dead_since(1, 1..60), now * SECOND);
        (next.started.len(), next.ended.len())
    };
    assert_eq!([next(301), next(302)], [(0, 1), (1, 0)]);
}

#[test]
fn end_of_an_outage_starts_nothing() {
    let mut selection = Selection::default();
    let group = members_seen_within(16 * SECOND, 10);
    let mut decide = |dead, now| {
        let now = Moment(now * SECOND);
        let decision = selection.decide(ActionLimits::default(), 0, &group, &dead, now);
        (decision.started, decision.ended.len())
    };
    let hosts = |numbers: [usize; 3]| numbers.map(|number| host("web", number)).to_vec();
    assert_eq!(decide(dead_since(1, 0..10), 1), (hosts([0, 1, 2]), 0));
    // They answer again one after the other.
    for number in 0..3 {
        let dead = dead_since(1, number + 1..10);
        assert_eq!(decide(dead, 30 + number as u64), (Vec::new(), 1));
    }
    // One of them fails again: it has its own place. So has another one when all that live have been seen.
    let again = [dead_since(33, [2]), dead_since(1, 5..10)].concat();
    assert_eq!(decide(again.clone(), 33), (vec![host("web", 2)], 0));
    assert_eq!(decide(again.clone(), 45), (Vec::new(), 0));
    assert_eq!(decide(again.clone(), 46), (vec![host("web", 5)], 0));
    assert_eq!(decide(again, 47), (vec![host("web", 6)], 0));
}

#[test]
fn state_must_last_and_only_up_ends_it() {
    let mut selection = Selection::default();
    let wait = 10 * SECOND;
    let mut decide = |candidates, now| {
        let decision =
            selection.decide(ActionLimits::default(), wait, &members(10), &candidates, Moment(now));
        (decision.started.len(), decision.ended.len())
    };
    assert_eq!(decide(dead_since(SECOND, [1]), 10 * SECOND), (0, 0));
    // Its state is another one now, but also one that the rule acts on.
    assert_eq!(decide(dead_since(10 * SECOND, [1]), 11 * SECOND), (1, 0));
    let unknown = candidate(1, None, false);
    assert_eq!(decide(vec![unknown], 12 * SECOND), (0, 0));
    assert_eq!(decide(Vec::new(), 13 * SECOND), (0, 1));
}

#[test]
fn flapping_host_makes_room_for_a_dead_one() {
    let mut selection = Selection::default();
    let mut decide = |candidates, now| {
        let now = Moment(now * SECOND);
        selection.decide(ActionLimits::default(), 0, &members(4), &candidates, now)
    };
    assert_eq!(decide(dead_since(1, [1]), 1).started, [host("web", 1)]);
    let flapping = candidate(1, None, true);
    assert_eq!(decide(vec![flapping.clone()], 2), RuleDecision::default());
    let dead = dead_since(SECOND, [2]);
    let decision = decide([vec![flapping], dead].concat(), 3);
    assert_eq!(decision.started, [host("web", 2)]);
    assert_eq!(decision.ended, [host("web", 1)]);
    assert_eq!(decision.over_at_most, BTreeMap::new());
}

#[test]
fn delay_starts_again_after_maintenance() {
    let mut selection = Selection::default();
    let mut decide = |since: Option<u64>, now| {
        let dead = vec![candidate(1, since.map(Moment), false)];
        let decision = selection.decide(
            ActionLimits::default(),
            10 * SECOND,
            &members(10),
            &dead,
            Moment(now),
        );
        decision.started.len()
    };
    assert_eq!(decide(None, 20 * SECOND), 0, "it is in maintenance");
    assert_eq!(decide(Some(SECOND), 21 * SECOND), 0);
    assert_eq!(decide(Some(SECOND), 30 * SECOND), 0);
    assert_eq!(decide(Some(SECOND), 31 * SECOND), 1);
}

#[test]
fn rate_limit_defers_targets_to_the_next_minute() {
    let mut selection = Selection::default();
    let limits = ActionLimits { at_most: 100, per_minute: 5 };
    let mut decide = |now| {
        let dead = dead_since(0, 0..12);
        let decision = selection.decide(limits, 0, &members(12), &dead, Moment(now * SECOND));
        (decision.started.len(), decision.over_per_minute)
    };
    assert_eq!(decide(1), (5, 7));
    assert_eq!(decide(60), (0, 7));
    assert_eq!(decide(61), (5, 2));
    assert_eq!(decide(121), (2, 0));
}

#[test]
fn limits_count_what_other_monitors_do() {
    let mut selection = Selection::default();
    let now = Moment(100 * SECOND);
    for (number, since) in [(1, 10), (2, 70), (3, 80), (4, 90)] {
        selection.take_over(host("web", number), Some(Moment(since * SECOND)), now);
    }
    selection.take_over(host("web", 4), None, now);
    let limits = ActionLimits { at_most: 50, per_minute: 4 };
    let mut decide = |now| {
        let dead = dead_since(1, 1..9);
        let decision = selection.decide(limits, 0, &members(10), &dead, Moment(now * SECOND));
        let over_at_most = decision.over_at_most.values().sum::<usize>();
        (decision.started, over_at_most, decision.over_per_minute)
    };
    assert_eq!(decide(100), (vec![host("web", 4)], 0, 4));
    assert_eq!(decide(130), (vec![host("web", 5)], 3, 0));
}

proptest! {
    #[test]
    fn settled_selection_would_change_nothing(
        at_most in 1..=100_u8,
        per_minute in 1..6_u32,
        wait in 0..30_u64,
        recovery in 0..30_u64,
        history in proptest::collection::vec((1..90_u64, any::<[u8; 10]>()), 1..6),
    ) {
        let limits = ActionLimits { at_most, per_minute };
        let groups = members_seen_within(recovery * SECOND, 10);
        let [mut eager, mut lazy] = [Selection::default(), Selection::default()];
        let mut now = Moment(0);
        for (seconds, states) in history {
            let hosts = states.iter().enumerate().filter(|(_, state)| **state >= 64);
            let candidates = hosts.map(|(number, &state)| candidate(number, (state >= 128).then_some(now), state < 96));
            let candidates: Vec<_> = candidates.collect();
            let mut last = RuleDecision::default();
            for second in 0..seconds {
                now = now + SECOND;
                let decide = |selection: &mut Selection| {
                    selection.decide(limits, wait * SECOND, &groups, &candidates, now)
                };
                if second == 0 || !lazy.is_settled(now) {
                    last = decide(&mut lazy);
                }
                prop_assert_eq!(&last, &decide(&mut eager));
            }
        }
    }

    /// Whatever hosts do, however the fleet shrinks and grows, and whenever another monitor leads that knows what this one did,
    /// the limits hold.
    #[test]
    fn no_history_exceeds_the_limits(
        at_most in 1..100_u8,
        per_minute in 1..20_u32,
        wait in 0..5_u64,
        recovery in 0..60_u64,
        history in proptest::collection::vec((0..30_u64, 1..40_usize, any::<bool>(), proptest::collection::vec(0..4_u8, 40)), 1..60),
    ) {
        let limits = ActionLimits { at_most, per_minute };
        let [mut selection, mut follower] = [Selection::default(), Selection::default()];
        let mut starts: Vec<Moment> = Vec::new();
        let mut now = Moment(0);
        for (seconds, size, is_followed, states) in history {
            now = now + seconds * SECOND;
            if is_followed {
                std::mem::swap(&mut selection, &mut follower);
            }
            let hosts = states.iter().take(size).enumerate();
            let candidates = hosts.filter(|(_, state)| **state > 0).map(|(number, state)| candidate(number, (*state > 1).then_some(now.saturating_sub(u64::from(*state) * SECOND)), false));
            let candidates: Vec<_> = candidates.collect();
            let not_up: BTreeSet<_> = candidates.iter().map(|(subject, _)| subject.clone()).collect();
            let before = selection.active().clone();
            let decision = selection.decide(limits, wait * SECOND, &members_seen_within(recovery * SECOND, size), &candidates, now);
            let active = selection.active();
            prop_assert!(active.iter().all(|subject| not_up.contains(subject)), "a host that is up is left alone");
            starts.extend(decision.started.iter().map(|_| now));
            for subject in &decision.started {
                follower.take_over(subject.clone(), Some(now), now);
            }
            for subject in &decision.ended {
                follower.take_over(subject.clone(), None, now);
            }
            prop_assert!(active.len() < size, "never the last");
            prop_assert!(active.len() <= (size * usize::from(at_most) / 100).max(1));
            let recent = starts.iter().filter(|start| Duration::from_nanos(now - **start) < MINUTE).count();
            prop_assert!(recent <= per_minute as usize);
            let mut expected = before.relative_complement(decision.ended.into());
            expected.extend(decision.started);
            prop_assert_eq!(active, &expected, "every change is told");
            // A host is left out only if a limit is reached, and is counted then.
            let over_at_most = decision.over_at_most.values().sum::<usize>();
            let released = selection.records.values().filter(|record| record.released.is_some());
            prop_assert!(over_at_most == 0 || active.len() + released.count() >= limits.limit(size));
            prop_assert!(decision.over_per_minute == 0 || recent == per_minute as usize);
        }
    }
}
