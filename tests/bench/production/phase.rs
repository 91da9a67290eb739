//! What the monitor did and used during one minute, and the table of such minutes.

use std::{collections::BTreeMap, time::Instant};

use comfy_table::Table;
use heartprobe_rig::{metrics, metrics::Counts, usage};
use heartprobe_tests::daemon::Daemon;
use heartprobe_verdicts::verdict::State;

use super::hosts::Hosts;
use crate::{
    cost,
    table::{self, bound, digits, megabytes, time},
};

/// The monitor's counters at one moment.
pub struct Reading {
    at: Instant,
    counts: Counts,
    cpu: f64,
    /// How long the monitor took to serve this scrape, s.
    served: f64,
    /// CPU time by the name of the thread. Threads that end in between, such as those of requests, are missing.
    threads: BTreeMap<String, f64>,
    /// Healthy hosts that are neither `up` nor `pending`.
    false_verdicts: usize,
}

/// The difference between two readings.
pub struct Phase {
    pub name: &'static str,
    pub counts: Counts,
    /// Cores that the monitor used.
    pub cores: f64,
    pub false_verdicts: usize,
    /// The longest scrape as Prometheus timed it, s, and its samples.
    pub scrape: [f64; 2],
    /// The last scrape without Prometheus' own work, s.
    served: f64,
    threads: BTreeMap<String, f64>,
    memory: u64,
}

impl Reading {
    pub fn take(daemon: &Daemon<'_>, hosts: &Hosts) -> Self {
        let (at, cpu) = (Instant::now(), cost::cpu_time(daemon.id()));
        let mut threads = BTreeMap::new();
        for (name, seconds) in usage::threads(daemon.id()) {
            let name = name.trim_end_matches(|last: char| last == '-' || last.is_ascii_digit());
            *threads.entry(name.to_owned()).or_default() += seconds;
        }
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
    pub fn between(
        name: &'static str,
        [before, after]: [&Reading; 2],
        scrape: [f64; 2],
        daemon: &Daemon<'_>,
    ) -> Self {
        let seconds = (after.at - before.at).as_secs_f64();
        let used = |(name, cpu): (&String, &f64)| {
            let used = cpu - before.threads.get(name).unwrap_or(&0.0);
            (name.clone(), used / seconds)
        };
        Self {
            name,
            counts: after.counts.since(&before.counts),
            cores: (after.cpu - before.cpu) / seconds,
            false_verdicts: after.false_verdicts,
            scrape,
            served: after.served,
            threads: after.threads.iter().map(used).collect(),
            memory: usage::memory(daemon.id(), "VmRSS:"),
        }
    }

    /// Returns the CPU time of the whole monitor for each ping, s.
    pub fn cpu_per_ping(&self) -> f64 {
        self.cores / self.counts.rate()
    }
}

/// Returns a table with a column for each phase.
pub fn table(phases: &[Phase]) -> Table {
    let percent = |cores: f64| format!("{} %", digits(cores * 100.0));
    let head: Vec<_> = [""]
        .into_iter()
        .chain(phases.iter().map(|phase| phase.name))
        .collect();
    let mut table = table::new(&head);
    let mut row = |name: &str, cell: &dyn Fn(&Phase) -> String| {
        table.add_row([name.to_owned()].into_iter().chain(phases.iter().map(cell)));
    };
    row("pings a second", &|phase| digits(phase.counts.rate()));
    row("CPU, of one core", &|phase| percent(phase.cores));
    for thread in ["prober", "publisher", "incidents"] {
        row(&format!("of that, thread {thread}"), &|phase| {
            percent(phase.threads.get(thread).copied().unwrap_or_default())
        });
    }
    row("CPU time per ping", &|phase| time(phase.cpu_per_ping()));
    row("resident memory", &|phase| megabytes(phase.memory as f64));
    row("lag, 99th percentile", &|phase| {
        bound(phase.counts.lag.quantile(0.99))
    });
    row("a scrape, as the monitor serves it", &|phase| {
        time(phase.served)
    });
    row("longest scrape, as Prometheus times it", &|phase| {
        time(phase.scrape[0])
    });
    row("samples in a scrape", &|phase| digits(phase.scrape[1]));
    row("unsent pings", &|phase| phase.counts.unsent.to_string());
    row("false verdicts at the end", &|phase| {
        phase.false_verdicts.to_string()
    });
    table
}
