//! Tells a stall of the monitor from a pause of the machine. Times are in seconds.
//!
//! Both are gaps between pings, and the truth excuses both. But a machine that pauses, or takes a
//! CPU away, also stops the test's own threads. So one thread on each CPU notes when it runs, and
//! only the part of a gap in which they all ran counts against the monitor.

use std::{
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use heartprobe_os::threads;
use heartprobe_tests::{
    daemon::Daemon,
    net::Net,
    process::eventually,
    require_root,
    worker::{NAP, Worker, locked},
};
use rustix::{
    process::Signal,
    thread::{CpuSet, sched_setaffinity},
};

use super::{
    Comparison, WITHIN, links, now, start_line,
    truth::{Bounds, Truth},
};

/// The longest sum of stalls in one run. It allows for one short pause that the test's threads
/// cannot see, such as a page fault of the monitor that waits for a busy disk.
pub const MAX_STALLED: f64 = 2.0;

/// A shorter delay is the ordinary time between two pings, or a wait for a busy CPU.
const MIN_DELAY: f64 = 0.25;

/// A thread on each CPU, with the times at which it ran.
pub struct CpuWatch(Vec<(Worker, Arc<Mutex<Vec<f64>>>)>);

impl CpuWatch {
    pub fn start() -> Self {
        let watch = |cpu| {
            let mut only = CpuSet::new();
            only.set(cpu as usize);
            let mut unpinned = Some(only);
            let times = Arc::new(Mutex::new(vec![now()]));
            let thread_times = times.clone();
            let worker = Worker::repeat(move || {
                if let Some(only) = unpinned.take() {
                    sched_setaffinity(None, &only).unwrap();
                }
                thread::sleep(NAP);
                locked(&thread_times).push(now());
            });
            (worker, times)
        };
        Self(threads::cpus().unwrap().into_iter().map(watch).collect())
    }

    /// Returns for how long the monitor sent no pings although the machine ran.
    pub fn stalled(&self, truth: &Truth) -> f64 {
        // The last entry covers a thread that has not run since a pause.
        let cpus = self.0.iter();
        let cpus = cpus.map(|(_, times)| [locked(times).as_slice(), &[now()]].concat());
        stalled(truth.pauses(), &cpus.collect::<Vec<_>>())
    }
}

/// Adds up the gaps between pings, each without the time that the worst CPU lost in it.
fn stalled(gaps: &[Bounds], cpus: &[Vec<f64>]) -> f64 {
    let stalls = gaps.iter().map(|&[start, end]| {
        let lost = cpus.iter().map(|times| {
            let pauses = times.array_windows();
            let pauses = pauses.filter(|[last, next]| next - last > MIN_DELAY);
            let overlaps = pauses.map(|[from, to]| to.clamp(start, end) - from.clamp(start, end));
            overlaps.sum::<f64>()
        });
        end - start - lost.fold(0.0, f64::max)
    });
    stalls.filter(|&stall| stall > MIN_DELAY).sum()
}

#[test]
fn pauses_of_any_cpu_are_no_stalls() {
    let times = |pauses: &[Bounds]| -> Vec<f64> {
        let runs = |time: &f64| !pauses.iter().any(|[from, to]| from < time && time < to);
        let ticks = (0..800).map(|tick| f64::from(tick) / 8.0);
        ticks.filter(runs).collect()
    };
    let gaps = [[10.0, 12.0], [20.0, 30.0]];
    for (pauses, expected) in [
        (&[][..], 12.0),
        (&[[40.0, 60.0]], 12.0),
        (&[[10.0, 12.0], [19.0, 23.0]], 7.0),
        (&[[10.125, 12.0], [20.0, 30.0]], 0.0),
    ] {
        let stalled = stalled(&gaps, &[times(&[]), times(pauses)]);
        assert!((stalled - expected).abs() < 1e-9, "{pauses:?}: {stalled}");
    }
}

#[test]
fn repeated_stalls_of_the_monitor_fail_the_calibration() {
    require_root!();
    let net = Net::new();
    let cpus = CpuWatch::start();
    let (line, files) = start_line(&net, links::play);
    let daemon = Daemon::run_in(files, &net.monitor, &links::config("off"));
    let await_pings = || {
        let count = line.log().len() + links::all_hosts().count();
        assert!(eventually(WITHIN, || line.log().len() > count));
    };
    await_pings();
    let mut comparison = Comparison::default();
    // Each stall is below the bound, and one that meets a pause of the machine does not count.
    let has_failed = eventually(WITHIN, || {
        daemon.signal(Signal::STOP);
        thread::sleep(Duration::from_millis(1_300));
        daemon.signal(Signal::CONT);
        await_pings();
        comparison.add_stalls(&cpus, &Truth::new(&line.log()));
        !comparison.errors.is_empty()
    });
    assert!(has_failed, "{} stalls were excused", comparison.count);
}
