//! Runs tests side by side. End-to-end tests mostly wait, but their daemons must get a CPU at once.
//! So more of them start only while the CPUs have time to spare, and unit tests use what is left.

use std::{
    collections::VecDeque,
    fs,
    ops::RangeInclusive,
    panic::resume_unwind,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use anyhow::Result;

use super::case::{Outcome, TestCase};

/// End-to-end tests that load a core by themselves, with a large fleet or a browser.
const HEAVY: &[&str] = &[
    "e2e views::accessibility::",
    "e2e views::proxied::",
    "e2e usage::demo::",
    "e2e network::kernel_tables::",
    "e2e hosts::mesh::",
    "e2e paging::notifications::contract::",
    "e2e paging::notifications::fleet_",
    "e2e paging::notifications::one_outage",
    "e2e views::figures::",
    "e2e views::page::",
    "e2e views::sites::",
    "e2e views::shop::",
    "e2e probing::probers::",
    "e2e monitor::reload::reload_of_a_large_fleet",
    "e2e cluster::shares::rolling_restart",
    "e2e usage::simulate::",
    "e2e network::simulation::",
    "_by_http_shows",
    // Unit tests that limit their own time, so they must not yield the CPU.
    "heartprobe_config tests::many_problems_are_found_fast",
    "heartprobe_config tests::million_targets_are_read_fast",
];

/// Heavy tests that expect exact incidents of a large fleet. If the simulated fleet waits for a
/// CPU, its hosts really are late, and the monitor says so.
const EXACT: &[&str] = &["e2e paging::notifications::", "e2e usage::demo::story"];

/// End-to-end tests that only compute.
const COMPUTING: &[&str] = &["e2e paging::alerts::", "e2e usage::documents::"];

/// The longest tests. They start in this order, so that none of them ends last.
const FIRST: &[&str] = &[
    "heartprobe_world ",
    "e2e paging::service_guide::",
    "e2e paging::silence::",
    "e2e cluster::half_broken::",
    "e2e paging::notifications::",
    "e2e releases::rolling_upgrade::",
    "e2e usage::getting_started::",
    "e2e paging::watchdog::",
    "e2e usage::demo::story",
    "e2e views::archive::",
    "e2e views::calibration::",
    "e2e views::latency::",
    "e2e probing::loss::",
    "e2e cluster::one_history::",
    "e2e releases::storage_",
    "e2e monitor::bad_disk::",
    "e2e views::reports::truth::",
    "e2e monitor::unread_lists::",
    "e2e monitor::slow_disk::",
    "e2e cluster::shares::",
    "e2e hosts::services::",
    "e2e paging::expiry::",
    "e2e probing::middleboxes::",
    "e2e views::api::",
    "e2e views::dashboards::",
];

/// How often the load is measured. Each measurement allows at most one additional test.
const TICK: Duration = Duration::from_millis(500);

/// The first tests are long, and idle for some seconds before they load the machine. So for this
/// long, the load is measured only every `SLOW_TICK`.
const WARM_UP: Duration = Duration::from_mins(1);
const SLOW_TICK: Duration = Duration::from_secs(3);

/// Additional tests start while less than this fraction of all CPU time is in use.
const MAX_LOAD: f64 = 0.6;

/// The nice value of tests that only compute.
const NICE: i32 = 7;

/// The nice value of the [`EXACT`] tests. Under systemd, the monitor has -10.
const PREFERRED: i32 = -5;

/// Tests that load the machine in the same way.
struct Lane {
    queue: VecDeque<TestCase>,
    running: usize,
    /// How many run at once: on a busy machine, and on an idle one.
    width: RangeInclusive<usize>,
    nice: i32,
}

impl Lane {
    fn new(width: RangeInclusive<usize>, nice: i32) -> Self {
        Self { queue: VecDeque::new(), running: 0, width, nice }
    }

    /// Returns a test that may start now. One beyond the minimum width uses up `has_spare_cpu`.
    fn next(&mut self, has_spare_cpu: &mut bool) -> Option<TestCase> {
        let is_additional = self.running >= *self.width.start();
        if self.running >= *self.width.end() || is_additional && !*has_spare_cpu {
            return None;
        }
        let case = self.queue.pop_front()?;
        *has_spare_cpu &= !is_additional;
        self.running += 1;
        Some(case)
    }
}

/// Adds each test to the queue of its lane.
fn enqueue([waiting, heavy, computing]: &mut [Lane; 3], mut cases: Vec<TestCase>) {
    let rank = |case: &TestCase| FIRST.iter().take_while(|name| !case.matches(&[name])).count();
    cases.sort_by_cached_key(rank);
    for mut case in cases {
        if case.matches(HEAVY) {
            heavy.queue.push_back(case);
        } else if case.is_e2e() && !case.matches(COMPUTING) {
            waiting.queue.push_back(case);
        } else {
            case.yields_cpu = true;
            computing.queue.push_back(case);
        }
    }
}

/// Changes the priority of the calling thread and its children. Linux leaves other threads alone.
/// Only root may raise it.
fn change_priority(nice: i32) {
    let _ = rustix::process::nice(nice);
}

/// Runs these tests, and those that `build_more` builds meanwhile. Reports each one when it ends,
/// with the number of tests that are known by then. Fails if the build does.
pub fn run(
    cases: Vec<TestCase>,
    build_more: impl FnOnce() -> Result<Vec<TestCase>> + Send,
    mut report: impl FnMut(&TestCase, Outcome, Duration, usize),
) -> Result<()> {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let mut lanes = [
        Lane::new(3..=(7 * cores).min(16), 0),
        Lane::new(1..=2, 0),
        // The compiler has this lane until it is done.
        Lane::new(0..=0, NICE),
    ];
    let mut known = cases.len();
    enqueue(&mut lanes, cases);
    let (sender, ended) = mpsc::channel();
    let began = Instant::now();
    let mut measured_at = began;
    let mut times = CpuTimes::now();
    thread::scope(|scope| {
        let mut result = Ok(());
        let mut build = Some(scope.spawn(|| {
            change_priority(NICE);
            build_more()
        }));
        while build.is_some() || lanes.iter().any(|lane| lane.running + lane.queue.len() > 0) {
            if let Some(build) = build.take_if(|build| build.is_finished()) {
                let more = build.join().unwrap_or_else(|panic| resume_unwind(panic));
                let more = more.unwrap_or_else(|error| {
                    result = Err(error);
                    Vec::new()
                });
                known += more.len();
                enqueue(&mut lanes, more);
                let [.., computing] = &mut lanes;
                computing.width = cores..=cores;
            }
            let mut has_spare_cpu = false;
            let tick = if began.elapsed() < WARM_UP { SLOW_TICK } else { TICK };
            if measured_at.elapsed() >= tick {
                let now = CpuTimes::now();
                has_spare_cpu = now.load_since(&times) < MAX_LOAD;
                measured_at = Instant::now();
                times = now;
            }
            for (index, lane) in lanes.iter_mut().enumerate() {
                while let Some(case) = lane.next(&mut has_spare_cpu) {
                    let sender = &sender;
                    let is_exact = case.matches(HEAVY) && case.matches(EXACT);
                    let nice = if is_exact { PREFERRED } else { lane.nice };
                    scope.spawn(move || {
                        change_priority(nice);
                        let started = Instant::now();
                        let outcome = case
                            .run()
                            .unwrap_or_else(|error| Outcome::Failed(format!("{error:#}")));
                        let _ = sender.send((index, case, outcome, started.elapsed()));
                    });
                }
            }
            if let Ok((index, case, outcome, time)) = ended.recv_timeout(TICK) {
                lanes[index].running -= 1;
                report(&case, outcome, time, known);
            }
        }
        result
    })
}

/// The time of all CPUs since boot, in ticks.
#[derive(Default)]
struct CpuTimes {
    total: f64,
    /// Idle, or used by processes of low priority.
    spare: f64,
}

impl CpuTimes {
    fn now() -> Self {
        Self::parse(&fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    fn parse(stat: &str) -> Self {
        let fields = stat.split_whitespace().skip(1).take(8);
        let ticks: Vec<f64> = fields.map_while(|field| field.parse().ok()).collect();
        let [_user, nice, _system, idle, iowait, ..] = ticks[..] else {
            return Self::default();
        };
        Self { total: ticks.iter().sum(), spare: nice + idle + iowait }
    }

    fn load_since(&self, earlier: &Self) -> f64 {
        1.0 - (self.spare - earlier.spare) / (self.total - earlier.total).max(1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_excludes_processes_of_low_priority() {
        let before = CpuTimes::parse("cpu  100 100 100 100 0 0 0 0 0 0\ncpu0 1");
        let after = CpuTimes::parse("cpu  115 150 105 125 0 0 5 0 0 0\ncpu0 2");
        assert!((after.load_since(&before) - 0.25).abs() < 1e-9);
        let unknown = CpuTimes::parse("");
        assert!(unknown.load_since(&unknown) > MAX_LOAD);
    }
}
