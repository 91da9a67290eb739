//! What the monitor uses, and whether that grows.

use std::{fmt, fs, path::Path, time::Duration};

use heartprobe_tests::{
    daemon::Daemon,
    memory::{self, Memory},
};

use super::MIN_ROUND;

/// One measurement.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    round: f64,
    /// The time since the first round.
    time: Duration,
    /// The resident heap and stacks, bytes.
    pub heap: f64,
    series: f64,
    descriptors: f64,
    threads: f64,
    /// The files in the storage folder, and their size in bytes.
    files: f64,
    stored: f64,
    /// The bytes written to files since the start.
    written: f64,
    /// The same since the measurement before: per round, and per [`MIN_ROUND`] of time.
    written_per_round: f64,
    written_per_time: f64,
}

type Measure = fn(&Usage) -> f64;

/// By how much a figure may rise: once, because it varies, and further in each round.
struct Bound {
    name: &'static str,
    /// It has grown only if it has by each of these measures.
    measures: &'static [Measure],
    once: f64,
    per_round: f64,
}

/// Each round brings new names of every kind, so a leak adds at least 1 per round to a count. The
/// larger allowances are for what the monitor keeps for longer than the soak runs, such as removed
/// hosts and ended incidents. That is limited to 50,000 steps of actions, 1,000 ended incidents,
/// 1,000 finished orders and 100,000 removed hosts, and takes about 50 MB at these limits.
const BOUNDS: [Bound; 6] = [
    Bound::new("the heap", &[|usage| usage.heap], 6e6, 60e3),
    Bound::new("the series", &[|usage| usage.series], 500.0, 5.0),
    Bound::new("the descriptors", &[|usage| usage.descriptors], 0.0, 0.5),
    Bound::new("the threads", &[|usage| usage.threads], 0.0, 0.5),
    Bound::new("the files", &[|usage| usage.files], 0.0, 0.5),
    // A busy machine has longer rounds, with more saves in each and fewer in a second.
    Bound::new(
        "the writes",
        &[|usage| usage.written_per_round, |usage| usage.written_per_time],
        400e3,
        5e3,
    ),
];

impl Bound {
    const fn new(
        name: &'static str,
        measures: &'static [Measure],
        once: f64,
        per_round: f64,
    ) -> Self {
        Self { name, measures, once, per_round }
    }
}

impl Usage {
    pub const HEADER: &str =
        "round  heap MB  series  descriptors  threads  files  stored MB  written MB  kB a round";

    /// Measures a monitor with this storage folder.
    pub fn of(daemon: &Daemon<'_>, folder: &Path, round: usize) -> Self {
        let heap = Memory::of(daemon.id()).expect("the monitor runs").own;
        let descriptors = memory::descriptors(daemon.id());
        let threads = daemon.threads().len();
        let sizes = file_sizes(folder);
        let io = fs::read_to_string(format!("/proc/{}/io", daemon.id())).unwrap_or_default();
        let written = io.lines().find_map(|line| line.strip_prefix("write_bytes: "));
        let metrics = daemon.metrics();
        let series = metrics.lines().filter(|line| !line.starts_with('#'));
        Self {
            round: round as f64,
            heap,
            series: series.count() as f64,
            descriptors: descriptors as f64,
            threads: threads as f64,
            files: sizes.len() as f64,
            stored: sizes.iter().sum::<u64>() as f64,
            written: written
                .and_then(|text| text.parse().ok())
                .expect("/proc counts the written bytes"),
            ..Self::default()
        }
    }
}

/// Returns the size of each file in a folder and below.
fn file_sizes(folder: &Path) -> Vec<u64> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let sizes = entries.flat_map(|entry| match entry.metadata() {
        Ok(about) if about.is_dir() => file_sizes(&entry.path()),
        // The monitor may just have renamed it.
        about => about.iter().map(fs::Metadata::len).collect(),
    });
    sizes.collect()
}

impl fmt::Display for Usage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{:>5}  {:>7.1}  {:>6}  {:>11}  {:>7}  {:>5}  {:>9.1}  {:>10.1}  {:>10.0}",
            self.round,
            self.heap / 1e6,
            self.series,
            self.descriptors,
            self.threads,
            self.files,
            self.stored / 1e6,
            self.written / 1e6,
            self.written_per_round / 1e3,
        )
    }
}

/// The measurements of a run.
#[derive(Default)]
pub struct UsageHistory(Vec<Usage>);

impl UsageHistory {
    /// Adds a measurement at `time`, and returns it with its writes per round.
    pub fn add(&mut self, mut usage: Usage, time: Duration) -> Usage {
        let before = self.0.last().copied().unwrap_or_default();
        let written = usage.written - before.written;
        usage.time = time;
        usage.written_per_round = written / (usage.round - before.round);
        usage.written_per_time =
            written / time.saturating_sub(before.time).div_duration_f64(MIN_ROUND);
        self.0.push(usage);
        usage
    }

    /// Describes each figure that has grown. A figure varies with the moment of its measurement, so
    /// it has grown only if all of the last quarter lies above all of the second quarter.
    pub fn growth(&self) -> Vec<String> {
        let quarter = self.0.len() / 4;
        let early = &self.0[quarter..2 * quarter];
        let late = &self.0[self.0.len() - quarter..];
        let rounds = late[0].round - early[quarter - 1].round;
        let grown = BOUNDS.iter().filter_map(|bound| {
            let name = bound.name;
            let allowed = bound.once + bound.per_round * rounds;
            let rises = bound.measures.iter().map(|measure| {
                let highest = early.iter().map(measure).fold(f64::MIN, f64::max);
                late.iter().map(measure).fold(f64::MAX, f64::min) - highest
            });
            let rise = rises.fold(f64::MAX, f64::min);
            (rise > allowed)
                .then(|| format!("{name} rose by {rise:.0}, and {allowed:.0} is allowed"))
        });
        grown.collect()
    }
}

#[test]
fn leak_of_one_file_a_round_is_growth_and_a_single_peak_is_not() {
    let growth = |files: fn(u32) -> u32| {
        let mut history = UsageHistory::default();
        for round in (5..=60).step_by(5) {
            let usage =
                Usage { round: round.into(), files: files(round).into(), ..Usage::default() };
            history.add(usage, MIN_ROUND * round);
        }
        history.growth()
    };
    assert_eq!(growth(|round| 100 + round), ["the files rose by 20, and 10 is allowed"]);
    assert!(growth(|round| if round == 60 { 900 } else { 100 }).is_empty());
}
