//! Chains of parents, whose pings are judged in any order.

use std::time::Duration;

use heartprobe_fleet::{Class, Fleet, Name, Target, TargetId, UnknownServices, difference};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_rows::{Observed, table::Table};
use heartprobe_verdicts::{cause::Cause, verdict::Outcome};
use probe_common::ports::Ports;
use proptest::prelude::*;

use super::*;
use crate::{Prober, ProberShare, Report};

/// All times are in ms.
const TIMEOUT: u64 = 1_000;

/// Targets of which each is the parent of the next one.
struct Chain {
    prober: Prober,
    intervals: Vec<u64>,
    /// When the next ping of each target is sent.
    next: Vec<u64>,
    /// Which targets are off.
    off: Vec<bool>,
    /// Every opinion so far: target, state and cause.
    opinions: Vec<(usize, State, Cause)>,
}

impl Chain {
    /// Creates a chain of targets with these intervals and first pings.
    fn new(times: &[(u64, u64)]) -> Self {
        let class = |(level, &(interval, _)): (usize, &(u64, u64))| Class {
            interval: Duration::from_millis(interval),
            parents: level.checked_sub(1).map(id).into_iter().collect(),
            ..Class::default()
        };
        let target = |level: usize| Target {
            name: Name::Given(level.to_string().into()),
            address: Some(([192, 0, 2, level as u8], 4862).into()),
            class: ClassIndex(level as u16),
            ..Target::default()
        };
        let desired = Fleet {
            classes: times.iter().enumerate().map(class).collect(),
            ..Fleet::of_group("g", (0..times.len()).map(target).map(Some).collect())
        };
        let table = Arc::new(Table::in_memory(times.len() as u32).unwrap());
        let mut prober = Prober::new(
            Arc::new(Observed::new(table, times.len(), 1)),
            Arc::new(MonitorMetrics::new()),
            Ports::default(),
            UnknownServices::default(),
            ProberShare { prober: 0, of: 1 },
            Moment(0),
        );
        let fleet = Arc::new(desired.succeed(&Fleet::default(), &[]));
        let steps = difference(&Fleet::default(), &fleet);
        prober.set_fleet(fleet, steps);
        prober.change(Moment(0));
        Self {
            prober,
            intervals: times.iter().map(|&(interval, _)| interval).collect(),
            next: times.iter().map(|&(interval, at)| at % interval).collect(),
            off: vec![false; times.len()],
            opinions: Vec::new(),
        }
    }

    /// Judges all pings that are sent before this time. All have the same timeout, so they are judged in the order they are sent.
    fn run(&mut self, until: u64) {
        while let Some((at, level)) = self.next.iter().copied().zip(0..).min()
            && at < until
        {
            self.next[level] += self.intervals[level];
            let target = self.prober.context.fleet.find(&id(level)).unwrap();
            let class = self.prober.context.observed.table.rows()[target].class();
            let now = Moment((at + TIMEOUT) * 1_000_000);
            let outcome = if self.off[..=level].contains(&true) {
                self.prober.judge_silence(target, class, now)
            } else {
                Some(Outcome::Good)
            };
            if let Some(outcome) = outcome {
                self.prober.judge(target, class, outcome, now);
            }
            for report in self.prober.take_reports() {
                if let Report::Opinion { state, cause, .. } = report {
                    self.opinions.push((level, state, cause));
                }
            }
        }
    }

    fn states(&self) -> Vec<State> {
        let state = |level| {
            let target = self.prober.context.fleet.find(&id(level)).unwrap();
            self.prober.context.observed.target_states.opinion(target).state
        };
        (0..self.off.len()).map(state).collect()
    }
}

fn id(level: usize) -> TargetId {
    TargetId { group: "g".into(), target: level.to_string().into() }
}

/// Returns up to ten targets with the times of their pings, and the one that dies.
fn chains(
    intervals: impl Strategy<Value = u64>,
) -> impl Strategy<Value = (Vec<(u64, u64)>, usize)> {
    let times = prop::collection::vec((intervals, 0..60_000_u64), 1..=10);
    times.prop_flat_map(|times| {
        let levels = times.len();
        (Just(times), 0..levels)
    })
}

/// Returns the states of a chain: `above` up to the dead one, and unknown below it.
fn expected(levels: usize, dead: usize, above: State) -> Vec<State> {
    let state = |level: usize| match level.cmp(&dead) {
        std::cmp::Ordering::Less => above,
        std::cmp::Ordering::Equal => State::Dead,
        std::cmp::Ordering::Greater => State::Unknown,
    };
    (0..levels).map(state).collect()
}

proptest! {
    #[test]
    fn only_the_failed_host_is_dead_in_the_end((times, dead) in chains(1_000..60_000_u64)) {
        let mut chain = Chain::new(&times);
        let long = 20 * 60_000;
        chain.run(long);
        prop_assert_eq!(chain.states(), vec![State::Up; times.len()]);

        chain.off[dead] = true;
        chain.run(long + 3 * times[dead].0);
        prop_assert_eq!(chain.states()[dead], State::Dead, "dead with its third missed ping");
        chain.run(2 * long);
        prop_assert_eq!(chain.states(), expected(times.len(), dead, State::Up));

        // Who was dead before the first one stays so.
        chain.off[0] = true;
        chain.run(3 * long);
        let mut states = expected(times.len(), dead, State::Unknown);
        states[0] = State::Dead;
        prop_assert_eq!(chain.states(), states);

        chain.off[0] = dead == 0;
        chain.run(4 * long);
        prop_assert_eq!(chain.states(), expected(times.len(), dead, State::Up));
        chain.off[dead] = false;
        chain.run(5 * long);
        prop_assert_eq!(chain.states(), vec![State::Up; times.len()]);
    }

    #[test]
    fn hosts_behind_it_are_never_dead_with_equal_intervals((times, dead) in chains(Just(5_000))) {
        let mut chain = Chain::new(&times);
        chain.run(60_000);
        chain.off[dead] = true;
        chain.run(180_000);
        prop_assert_eq!(chain.states(), expected(times.len(), dead, State::Up));
        let behind = Cause::Behind(dead.to_string().into());
        for (level, state, cause) in &chain.opinions {
            prop_assert!(*state != State::Dead || *level == dead, "{level} is dead");
            prop_assert!(*state != State::Unknown || *cause == behind, "{level}: {cause}");
        }
    }
}

#[test]
fn host_is_not_up_after_two_misses_if_its_parent_dies_between_them() {
    let mut chain = Chain::new(&[(1_000, 0), (3_000, 1_500)]);
    chain.run(10_000);
    chain.off[0] = true;
    chain.run(13_000);
    assert_eq!(chain.states(), [State::Dead, State::Up]);
    chain.run(14_000);
    assert_eq!(chain.states(), [State::Dead, State::Critical]);
    chain.run(20_000);
    assert_eq!(chain.states(), [State::Dead, State::Unknown]);
}
