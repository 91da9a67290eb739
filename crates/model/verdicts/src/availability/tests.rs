use super::{
    State::{Critical, Dead, Pending, Unknown, Up, Zombie},
    *,
};

/// A target that is observed from the time 100 on.
#[derive(Clone)]
struct Trial {
    timeline: StateTimeline,
    gaps: Vec<Range<u64>>,
    now: u64,
}

impl Trial {
    fn with(changes: &[(State, State, u64)]) -> Self {
        let mut trial = Self {
            timeline: StateTimeline::default(),
            gaps: std::iter::once(0..100).collect(),
            now: 1_000,
        };
        for &(from, to, at) in changes {
            trial.change(Some(from), Some(to), at);
        }
        trial
    }

    fn change(&mut self, from: Option<State>, to: Option<State>, at: u64) {
        self.timeline.change(StateChange { at, from, to, cause: at as u32 }, &self.gaps);
    }

    fn count(&self, now: State, period: Range<u64>) -> Availability {
        let mut timeline = self.timeline.clone();
        timeline.end(now, self.now, &self.gaps);
        let unobserved: TimeSet = self.gaps.iter().cloned().collect();
        let observed = unobserved.gaps_within(0..self.now).collect();
        timeline.count(
            &period,
            &HistoryCoverage { observed, unobserved },
            &TimeSet::default(),
            u64::MAX,
        )
    }
}

#[test]
fn outage_lasts_from_critical_until_up() {
    let trial = Trial::with(&[
        (Up, Critical, 200),
        (Critical, Up, 210),
        (Up, Critical, 300),
        (Critical, Dead, 310),
        (Dead, Unknown, 350),
        (Unknown, Dead, 360),
        (Dead, Up, 400),
        (Up, Zombie, 900),
    ]);
    let counted = trial.count(Zombie, 0..1_000);
    let expected = Availability {
        up: 100 + 10 + 90 + 500,
        down: 50 + 40 + 100,
        maintenance: 0,
        unknown: 10,
        unobserved: 100,
        outages: 2,
        longest: 100,
        cause: Some(900),
    };
    assert_eq!(counted, expected);
    assert_eq!((counted.mean_outage(), counted.observed()), (Some(95), Some(0.9)));
}

#[test]
fn dead_target_is_down_until_it_is_up() {
    let trial = Trial::with(&[
        (Up, Critical, 200),
        (Critical, Dead, 210),
        (Dead, Critical, 300),
        (Critical, Up, 350),
        (Up, Critical, 400),
        (Critical, Up, 410),
    ]);
    let counted = |period| {
        let counted = trial.count(Up, period);
        (counted.up, counted.down, counted.outages)
    };
    assert_eq!(counted(0..1_000), (750, 150, 1));
    // Parts of the outage in which it was only critical.
    assert_eq!(counted(0..205), (100, 5, 1));
    assert_eq!(counted(320..1_000), (650, 30, 1));
}

#[test]
fn quiet_target_is_up_or_pending() {
    assert_eq!(Trial::with(&[]).count(Up, 0..1_000).up, 900);
    assert_eq!(Trial::with(&[]).count(Pending, 0..1_000).unknown, 900);
    assert_eq!(Trial::with(&[]).count(Up, 0..100).share(), None);
}

#[test]
fn outage_survives_a_restart_of_the_monitor() {
    let mut trial = Trial::with(&[(Up, Dead, 200)]);
    trial.gaps.push(300..400);
    // As the monitor knew it from its last run.
    trial.change(Some(Pending), Some(Dead), 200);
    trial.change(Some(Dead), Some(Up), 500);
    let counted = trial.count(Up, 0..1_000);
    assert_eq!((counted.up, counted.down, counted.outages), (600, 200, 1));
    // Nobody knows when this one began.
    trial.gaps.push(600..700);
    trial.change(Some(Pending), Some(Dead), 710);
    let counted = trial.count(Dead, 0..1_000);
    assert_eq!((counted.unknown, counted.outages), (10, 2));
}

#[test]
fn outage_survives_a_change_of_the_record_unless_the_target_had_time_to_answer() {
    for (pending, outages) in [(3_000, 1), (FIRST_VERDICT + 1, 2)] {
        let mut trial = Trial::with(&[(Up, Dead, 200)]);
        let copy = 400 + pending;
        trial.gaps.extend([300..400, copy..copy]);
        trial.change(Some(Pending), Some(Dead), copy + 10);
        trial.now = copy + 110;
        let counted = trial.count(Dead, 0..trial.now);
        assert_eq!((counted.down, counted.outages), (200, outages));
    }
}

/// Returns the outages, the downtime and the unknown time of a target that is discovered at 1 s. Times are in s.
fn after_discovery(changes: &[(State, Option<State>, u64)], now: u64) -> [u64; 3] {
    let mut trial = Trial::with(&[]);
    trial.change(None, Some(Pending), 1_000);
    trial.timeline.begin_boot();
    for &(from, to, at) in changes {
        trial.change(Some(from), to, at * 1_000);
    }
    trial.now = now * 1_000;
    let counted = trial.count(Up, 0..trial.now);
    [counted.outages, counted.down / 1_000, counted.unknown / 1_000]
}

#[test]
fn discovered_target_has_five_minutes_to_come_up() {
    let boot =
        [(Pending, Some(Critical), 11), (Critical, Some(Dead), 16), (Dead, Some(Zombie), 40)];
    let then = |rest: &[_], now| after_discovery(&[&boot, rest].concat(), now);
    assert_eq!(then(&[(Zombie, Some(Up), 301)], 900), [0, 0, 300]);
    assert_eq!(then(&[(Zombie, Some(Up), 302)], 900), [1, 291, 10]);
    assert_eq!(then(&[], 200), [0, 0, 199], "it still has time");
    assert_eq!(then(&[], 900), [1, 889, 10], "it never comes up");
    assert_eq!(then(&[(Zombie, None, 101)], 900), [0, 0, 100]);
}

#[test]
fn boot_ends_with_the_first_answer() {
    let outage = [(Up, Some(Dead), 100), (Dead, Some(Up), 130)];
    let boot = [(Pending, Some(Dead), 16), (Dead, Some(Up), 61)];
    assert_eq!(after_discovery(&[boot, outage].concat(), 900), [1, 30, 60]);
    // The first answer of a pending target is not recorded.
    assert_eq!(after_discovery(&outage, 900), [1, 30, 0]);
}

#[test]
fn time_before_configuration_does_not_count() {
    let mut trial = Trial::with(&[]);
    trial.change(None, Some(Pending), 400);
    trial.change(Some(Pending), Some(Dead), 420);
    trial.change(Some(Dead), None, 500);
    trial.gaps.extend([520..530, 560..570]);
    trial.change(None, Some(Pending), 600);
    let counted = trial.count(Up, 0..1_000);
    assert_eq!((counted.up, counted.down, counted.unknown, counted.unobserved), (400, 80, 20, 0));
}

#[test]
fn outage_goes_on_after_a_short_removal() {
    let dead = Some(State::Dead);
    let pending = Some(State::Pending);
    let mut timeline = StateTimeline::default();
    for (at, from, to) in
        [(10, Some(State::Up), dead), (20, dead, None), (23, None, pending), (25, pending, dead)]
    {
        timeline.change(StateChange { at, from, to, cause: 1 }, &[]);
        if from.is_none() {
            timeline.resume_outage(1);
        }
    }
    timeline.end(State::Dead, 40, &[]);
    let coverage = HistoryCoverage {
        observed: std::iter::once(0..40).collect(),
        ..HistoryCoverage::default()
    };
    let counted = timeline.count(&(0..40), &coverage, &TimeSet::default(), 40);
    assert_eq!((counted.outages, counted.down), (1, 25));
}

#[test]
fn unreachable_host_is_down_at_its_removal_once_its_lapses_count() {
    let gaps = [0..100, 125_000..126_000];
    let mut timeline = StateTimeline::default();
    for (from, to, at) in [(Up, Unknown, 10_000), (Unknown, Up, 50_000), (Up, Unknown, 100_000)] {
        let change = StateChange { at, from: Some(from), to: Some(to), cause: 1 };
        timeline.change(change, &gaps[..1]);
        if to == Unknown {
            timeline.begin_lapse(LapseKind::Unreachable);
        }
    }
    let since = |now| timeline.uncounted_since(now, &gaps[..1]);
    assert_eq!([120_000, 121_000].map(since), [None, Some(121_000)]);
    assert_eq!(timeline.uncounted_since(200_000, &gaps), None);
}

#[test]
fn pending_time_is_the_same_across_the_seam_of_two_copies() {
    let change = |at, from, to| StateChange { at, from: Some(from), to: Some(to), cause: 0 };
    let mut timeline = StateTimeline::default();
    let gaps = [0..1_000, 5_000..5_000];
    timeline.change(change(4_000, State::Up, State::Pending), &gaps[..1]);
    timeline.change(change(6_000, State::Pending, State::Dead), &gaps);
    timeline.end(State::Dead, 7_000, &gaps);
    assert_eq!(timeline.not_up().length_within(&(0..7_000)), 3_000);
}
