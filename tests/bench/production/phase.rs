//! What the monitor did and used during one minute.

use std::{collections::BTreeMap, time::Instant};

use heartprobe_rig::{metrics, metrics::Counts, usage};
use heartprobe_tests::daemon::Daemon;
use heartprobe_verdicts::verdict::State;

use super::{PHASE, hosts::Hosts, setup::Setup};
use crate::{
    aims::{Aims, at_most, none},
    cost,
    table::{self, bound, digits, megabytes, percent, time},
};

/// Threads that use fewer cores are not listed.
const MIN_LISTED: f64 = 0.002;

/// The monitor's counters at one moment.
pub struct Reading {
    at: Instant,
    pub counts: Counts,
    cpu: f64,
    /// How long the monitor took to serve this scrape, s.
    served: f64,
    /// CPU time by the name of the thread. Threads that end in between, such as those of requests, are missing.
    threads: BTreeMap<String, f64>,
    /// Healthy hosts that are neither `up` nor `pending`.
    pub false_verdicts: usize,
}

/// The difference between two readings.
pub struct Phase {
    pub counts: Counts,
    /// Cores that the monitor used.
    cores: f64,
    false_verdicts: usize,
    /// The longest scrape as Prometheus timed it, s, and its samples.
    pub scrape: [f64; 2],
    /// The last scrape without Prometheus' own work, s.
    served: f64,
    threads: BTreeMap<String, f64>,
    memory: u64,
    peak_memory: u64,
}

impl Reading {
    pub fn take(daemon: &Daemon<'_>, hosts: &Hosts) -> Self {
        let (at, cpu) = (Instant::now(), cost::cpu_time(daemon.id()));
        let threads = threads(daemon);
        let (text, mut counts, mut false_verdicts) = (daemon.metrics(), Counts::now(), 0);
        let served = at.elapsed().as_secs_f64();
        let read = metrics::read_some(text.as_bytes(), &["state"], |sample| {
            if sample.name == "heartprobe_target_state" && sample.value as u8 > State::Up as u8 {
                false_verdicts +=
                    usize::from(hosts.is_healthy(sample.label("target")?.parse().ok()?));
            }
            counts.add(sample)
        });
        read.expect("its metrics are valid");
        Self {
            at,
            counts,
            cpu: cpu.expect("the monitor runs"),
            served,
            threads,
            false_verdicts,
        }
    }
}

impl Phase {
    pub fn between([before, after]: [&Reading; 2], setup: &Setup<'_>) -> Self {
        let max = |series| {
            let query = format!("max_over_time({series}[{}s])", PHASE.as_secs());
            let value = setup.prometheus.query(&query).pop();
            value
                .and_then(|value| value.parse().ok())
                .unwrap_or(f64::NAN)
        };
        let scrape = ["scrape_duration_seconds", "scrape_samples_scraped"].map(max);
        let seconds = (after.at - before.at).as_secs_f64();
        let used = |(name, cpu): (&String, &f64)| {
            let used = cpu - before.threads.get(name).unwrap_or(&0.0);
            (name.clone(), used / seconds)
        };
        Self {
            counts: after.counts.since(&before.counts),
            cores: (after.cpu - before.cpu) / seconds,
            false_verdicts: after.false_verdicts,
            scrape,
            served: after.served,
            threads: after.threads.iter().map(used).collect(),
            memory: usage::memory(setup.daemon.id(), "VmRSS:"),
            peak_memory: usage::memory(setup.daemon.id(), "VmHWM:"),
        }
    }

    /// Prints its figures and aims. `bare` is the bare loop's CPU time per ping, s.
    pub fn print(&self, name: &str, bare: f64) {
        let per_ping = self.cores / self.counts.rate();
        let mut table = table::new(&["", name]);
        let mut row = |name: &str, cell: String| {
            table.add_row([name, &cell]);
        };
        row("pings a second", digits(self.counts.rate()));
        row("CPU, of one core", percent(self.cores));
        for (thread, &cores) in self
            .threads
            .iter()
            .filter(|(_, cores)| **cores >= MIN_LISTED)
        {
            row(&format!("of that, thread {thread}"), percent(cores));
        }
        row("CPU time per ping", time(per_ping));
        row(
            "lag, 99th percentile",
            bound(self.counts.lag.quantile(0.99)),
        );
        row("a scrape, as the monitor serves it", time(self.served));
        row(
            "longest scrape, as Prometheus times it",
            time(self.scrape[0]),
        );
        row("samples in a scrape", digits(self.scrape[1]));
        row("peak memory so far", megabytes(self.peak_memory as f64));
        row("unsent pings", self.counts.unsent.to_string());
        let outside = self.cores / self.threads["prober"] - 1.0;
        let aims = Aims(vec![
            at_most(
                "CPU per ping, relative to the bare loop",
                per_ping / bare,
                1.6,
                digits,
            ),
            at_most(
                "CPU outside the probers, relative to theirs",
                outside,
                0.15,
                percent,
            ),
            at_most("resident memory", self.memory as f64, 500e6, megabytes),
            none("false verdict at the end", self.false_verdicts),
        ]);
        println!("{table}\n\n{aims}");
    }
}

/// Returns the CPU time by the name of the thread, without its number, s.
fn threads(daemon: &Daemon<'_>) -> BTreeMap<String, f64> {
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
