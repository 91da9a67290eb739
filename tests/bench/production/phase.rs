//! What the monitor did and used during one minute.

use std::{collections::BTreeMap, time::Instant};

use heartprobe_rig::{metrics, metrics::Counts, usage};
use heartprobe_tests::daemon::Daemon;
use heartprobe_verdicts::verdict::State;

use super::{PHASE, hosts::Hosts, setup::Setup};
use crate::{
    aims::{Aims, none},
    cost,
    table::{self, bound, digits, megabytes, percent, time},
};

/// Threads that use fewer cores are not listed.
const MIN_LISTED: f64 = 0.002;

/// The monitor's CPU time at one moment.
struct CpuTime {
    at: Instant,
    total: f64,
    /// By the name of the thread. Threads that have ended, such as those of requests, are missing.
    threads: BTreeMap<String, f64>,
}

impl CpuTime {
    fn now(daemon: &Daemon<'_>) -> Self {
        Self {
            at: Instant::now(),
            total: cost::cpu_time(daemon.id()).expect("the monitor runs"),
            threads: threads(daemon),
        }
    }
}

/// The monitor's counters at one moment.
pub struct Reading {
    pub counts: Counts,
    /// Before and after the benchmark's own scrape, which belongs to no phase.
    cpu: [CpuTime; 2],
    /// Healthy hosts that are neither `up` nor `pending`.
    pub false_verdicts: usize,
}

/// The difference between two readings.
pub struct Phase {
    pub counts: Counts,
    /// Cores that the monitor used.
    cores: f64,
    false_verdicts: usize,
    /// For alerts and for details: the longest scrape as Prometheus timed it, s, and its samples.
    pub scrapes: [[f64; 2]; 2],
    /// The last scrape without Prometheus' own work, s.
    served: f64,
    threads: BTreeMap<String, f64>,
    pub memory: u64,
    peak_memory: u64,
}

impl Reading {
    pub fn take(daemon: &Daemon<'_>, hosts: &Hosts) -> Self {
        let before = CpuTime::now(daemon);
        let text = daemon.metrics();
        let mut counts = Counts::now();
        let mut false_verdicts = 0;
        let cpu = [before, CpuTime::now(daemon)];
        let read = metrics::read_some(text.as_bytes(), &["state"], |sample| {
            if sample.name == "heartprobe_target_state" && sample.value as u8 > State::Up as u8 {
                false_verdicts +=
                    usize::from(hosts.is_healthy(sample.label("target")?.parse().ok()?));
            }
            counts.add(sample)
        });
        read.expect("its metrics are valid");
        Self { counts, cpu, false_verdicts }
    }
}

impl Phase {
    pub fn between([before, after]: [&Reading; 2], setup: &Setup<'_>) -> Self {
        let scrapes = ["heartprobe", "heartprobe-details"].map(|job| {
            ["scrape_duration_seconds", "scrape_samples_scraped"].map(|series| {
                setup.query(&format!("max_over_time({series}{{job='{job}'}}[{PHASE:?}])"))
            })
        });
        let [_, start] = &before.cpu;
        let [end, scraped] = &after.cpu;
        let seconds = (end.at - start.at).as_secs_f64();
        let used = |(name, cpu): (&String, &f64)| {
            let used = cpu - start.threads.get(name).unwrap_or(&0.0);
            (name.clone(), used / seconds)
        };
        Self {
            counts: after.counts.since(&before.counts),
            cores: (end.total - start.total) / seconds,
            false_verdicts: after.false_verdicts,
            scrapes,
            served: (scraped.at - end.at).as_secs_f64(),
            threads: end.threads.iter().map(used).collect(),
            memory: usage::memory(setup.daemon.id(), "VmRSS:"),
            peak_memory: usage::memory(setup.daemon.id(), "VmHWM:"),
        }
    }

    /// Returns the monitor's CPU time per ping, s.
    pub fn per_ping(&self) -> f64 {
        self.cores / self.counts.rate()
    }

    /// Returns the CPU time outside the probers, as a fraction of theirs.
    pub fn outside_probers(&self) -> f64 {
        self.cores / self.threads["prober"] - 1.0
    }

    /// Prints its figures, and these aims.
    pub fn print(&self, name: &str, mut aims: Aims) {
        let mut table = table::new(&["", name]);
        let mut row = |name: &str, cell: String| {
            table.add_row([name, &cell]);
        };
        row("pings a second", digits(self.counts.rate()));
        row("CPU, of one core", percent(self.cores));
        for (thread, &cores) in self.threads.iter().filter(|(_, cores)| **cores >= MIN_LISTED) {
            row(&format!("of that, thread {thread}"), percent(cores));
        }
        let ended = self.cores - self.threads.values().sum::<f64>();
        row("of that, scrapes, requests and saves", percent(ended));
        row("CPU time per ping", time(self.per_ping()));
        row("lag, 99th percentile", bound(self.counts.lag.quantile(0.99)));
        row("a scrape, as the monitor serves it", time(self.served));
        for (part, [longest, samples]) in ["alerts", "details"].into_iter().zip(self.scrapes) {
            if longest.is_nan() {
                continue;
            }
            row(&format!("longest scrape of {part}, as Prometheus times it"), time(longest));
            row(&format!("samples in a scrape of {part}"), digits(samples));
        }
        row("peak memory so far", megabytes(self.peak_memory as f64));
        row("unsent pings", self.counts.unsent.to_string());
        aims.0.push(none("false verdict at the end", self.false_verdicts));
        println!("{table}\n\n{aims}");
    }
}

/// Returns the CPU time by the name of the thread, without its number, s.
pub fn threads(daemon: &Daemon<'_>) -> BTreeMap<String, f64> {
    let mut threads = BTreeMap::new();
    for (name, seconds) in usage::threads(daemon.id()) {
        let name = name.trim_end_matches(|last: char| last == '-' || last.is_ascii_digit());
        *threads.entry(name.to_owned()).or_default() += seconds;
    }
    threads
}

/// Returns the CPU time of all threads but the probers, including threads that have ended, s.
pub fn cpu_outside_probers(daemon: &Daemon<'_>) -> f64 {
    cost::cpu_time(daemon.id()).expect("the monitor runs") - threads(daemon)["prober"]
}
