//! Holds the sampler's downtime against the reports' timeline, in virtual time.

use std::{sync::Arc, time::UNIX_EPOCH};

use heartprobe_fleet::{Class, Fleet, Name, Origin, Target, TargetId};
use heartprobe_live::{
    maintenance::HostList, parent_windows::CutBoard, snapshot::Live, verdicts::Verdict,
};
use heartprobe_rows::table::Table;
use heartprobe_time::{Moment, time_set::TimeSet};
use heartprobe_verdicts::{
    availability::{HistoryCoverage, LapseKind, StateChange, StateTimeline},
    cause::Cause,
    verdict::State,
};
use probe_common::index::{ClassIndex, TargetIndex};

use super::sampler::Sampler;
use crate::Series;

const SWITCH: TargetIndex = TargetIndex(0);
const HOST: TargetIndex = TargetIndex(1);
const START: u64 = 60_000;

fn id(name: &str) -> TargetId {
    TargetId { group: "web".into(), target: name.into() }
}

fn fleet() -> Arc<Fleet> {
    let target = |name: &str, class| Target {
        name: Name::Given(name.into()),
        class: ClassIndex(class),
        origin: Origin::Listed,
        ..Target::default()
    };
    let targets = vec![Some(target("switch", 0)), Some(target("host", 1))];
    let mut fleet = Fleet::of_group("web", targets);
    fleet.classes.push(Class { parents: [id("switch")].into(), ..Class::default() });
    Arc::new(fleet)
}

/// One host behind a switch. Times are in ms, except for arguments and results.
struct Trial {
    live: Live,
    sampler: Sampler,
    timeline: StateTimeline,
    state: Option<State>,
    now: u64,
    window_start: u64,
    /// The seconds that the written minutes have as up and as down.
    written: [f64; 2],
}

impl Trial {
    /// Starts with a minute in which the host is up.
    fn new() -> Self {
        let live = Live::new(Table::in_memory(2).unwrap().into(), 2, 1);
        live.fleet.store(fleet());
        let trial = Self {
            live,
            sampler: Sampler::new(Arc::default(), usize::MAX),
            timeline: StateTimeline::default(),
            state: Some(State::Up),
            now: START,
            window_start: u64::MAX,
            written: [0.0; 2],
        };
        trial.set(SWITCH, State::Up, &Cause::Answers);
        trial.up(60)
    }

    fn set(&self, host: TargetIndex, state: State, cause: &Cause) {
        let verdict = Verdict::new(state, cause, Moment(self.now * 1_000_000));
        self.live.published.verdicts.set(host, verdict);
    }

    fn record(&mut self, to: Option<State>) {
        let from = std::mem::replace(&mut self.state, to);
        let change = StateChange { at: self.now, from, to, cause: 0 };
        self.timeline.change(change, &[]);
    }

    fn wait(mut self, seconds: u64) -> Self {
        let key = Series::host(&id("host")).key();
        for _ in 0..seconds {
            self.now += 1_000;
            if self.now.is_multiple_of(5_000) {
                let cuts = self.live.extensions.board::<CutBoard>();
                cuts.update(&self.live.overview(), Moment(self.now * 1_000_000));
                self.sampler.sample(&self.live, self.now);
            }
            if self.now.is_multiple_of(60_000)
                && let Some((_, minute)) =
                    self.sampler.take(1.0).iter().find(|entry| entry.0 == key)
            {
                self.written[0] += 60.0 * minute.observed * (1.0 - minute.down);
                self.written[1] += 60.0 * minute.observed * minute.down;
            }
        }
        self
    }

    fn then(mut self, state: State, cause: &Cause, seconds: u64) -> Self {
        self.set(HOST, state, cause);
        let is_cut_off = matches!(cause, Cause::Behind(_));
        self.record(Some(if is_cut_off { State::Dead } else { state }));
        match cause {
            Cause::RestartAnnounced => self.timeline.begin_lapse(LapseKind::Restart),
            Cause::PingsUnsent => self.timeline.begin_lapse(LapseKind::Unreachable),
            _ => {}
        }
        self.wait(seconds)
    }

    fn up(self, seconds: u64) -> Self {
        self.then(State::Up, &Cause::Answers, seconds)
    }

    fn down(self, seconds: u64) -> Self {
        self.then(State::Critical, &Cause::Missed(2), 10).then(
            State::Dead,
            &Cause::Missed(4),
            seconds - 10,
        )
    }

    fn restarting(self, seconds: u64) -> Self {
        self.then(State::Critical, &Cause::RestartAnnounced, seconds)
    }

    fn unreachable(self, seconds: u64) -> Self {
        self.then(State::Unknown, &Cause::PingsUnsent, seconds)
    }

    fn window(mut self, name: &str) -> Self {
        self.window_start = self.now;
        self.add_window(name, false)
    }

    fn add_window(self, name: &str, until_up: bool) -> Self {
        let list = HostList {
            were_silent: false,
            hosts: name.into(),
            keys: std::iter::once(id(name).key()).collect(),
            until_up,
            service: None,
        };
        let windows = list.into_windows("a", "", UNIX_EPOCH, None);
        assert!(self.live.maintenance.add_all(windows));
        self
    }

    /// Returns the seconds up and down, in the report and in the graph.
    fn seconds(mut self) -> [[u64; 2]; 2] {
        assert!(self.now.is_multiple_of(60_000));
        self.timeline.end(self.state.unwrap(), self.now, &[]);
        let since = |start: u64| -> TimeSet {
            (start < self.now).then_some(start..self.now).into_iter().collect()
        };
        let coverage = HistoryCoverage { observed: since(START), ..HistoryCoverage::default() };
        let window = since(self.window_start);
        let sum = self.timeline.count(&(START..self.now), &coverage, &window, u64::MAX);
        [[sum.up / 1_000, sum.down / 1_000], self.written.map(|seconds| seconds.round() as u64)]
    }
}

#[test]
fn short_outages_count_alike() {
    let trial = Trial::new().wait(2).down(17).up(34).down(21).up(46);
    assert_eq!(trial.seconds(), [[142, 38]; 2]);
}

#[test]
fn lapses_within_the_allowance_are_no_downtime() {
    let trial = Trial::new().restarting(400).up(300).restarting(20).up(60);
    assert_eq!(trial.seconds(), [[420, 0]; 2], "a planned restart is not uptime either");
    assert_eq!(Trial::new().unreachable(60).up(60).seconds(), [[120, 0]; 2]);
}

#[test]
fn window_of_a_host_or_its_parent_is_neither_up_nor_down() {
    let trial = Trial::new().down(30).window("host").wait(90);
    assert_eq!(trial.seconds(), [[60, 30]; 2]);
    for (trial, down) in [(Trial::new(), 120), (Trial::new().window("switch"), 0)] {
        trial.set(SWITCH, State::Dead, &Cause::Missed(4));
        let trial = trial.then(State::Unknown, &Cause::Behind("switch".into()), 120);
        assert_eq!(trial.seconds(), [[60, down]; 2]);
    }
}

#[test]
fn silenced_outage_is_downtime() {
    let trial = Trial::new().down(30).add_window("host", true).wait(90);
    assert_eq!(trial.seconds(), [[60, 120]; 2]);
}

#[test]
fn pings_are_counted_exactly_and_zombies_are_reachable() {
    let minute = |state, cause: &Cause| {
        let mut trial = Trial::new();
        trial.set(HOST, state, cause);
        for second in 1..=60 {
            trial.now += 1_000;
            let states = &trial.live.observed.target_states;
            // The switch loses every fourth ping.
            let is_lost = second % 4 == 0;
            states.record_loss(SWITCH, is_lost.into(), !is_lost, Class::default().loss);
            if state == State::Zombie {
                states.record_loss(HOST, 0, true, Class::default().loss);
            }
            if second % 5 == 0 {
                trial.sampler.sample(&trial.live, trial.now);
            }
        }
        let [(key, counts)] = trial.sampler.counts(1.0)[..] else {
            panic!("only the group has counts");
        };
        assert_eq!(key, Series::group("web").key());
        let summaries = trial.sampler.take(1.0);
        let (_, summary) = summaries.iter().find(|series| series.0 == key).unwrap();
        assert_eq!(summary.loss, Some(counts.lost as f64 / counts.sent as f64));
        (counts.sent, counts.lost, counts.unreachable, summary.down)
    };
    let failure = Cause::FailureReported("app".into());
    assert_eq!(minute(State::Zombie, &failure), (120, 15, 0.0, 0.5));
    assert_eq!(minute(State::Dead, &Cause::Missed(4)), (60, 15, 0.5, 0.5));
}
