//! The round-trip time as XDP takes it, beside the one that the sockets take, idle and busy.
//!
//! All see the same fleet over the same wire; what differs is where the pong's time is taken.

use std::{process::Command, thread, time::Duration};

use heartprobe_rig::{
    metrics,
    quantiles::{Histogram, quantile},
    usage::cores,
};
use heartprobe_tests::{http, privilege, process::Process};

use crate::{
    Plan,
    fleet::{Engine, Fleet},
    peers::{blackbox, fping, smokeping},
    table::{self, bound, time},
};

/// Small enough that an idle machine is idle.
const TARGETS: u32 = 1_000;

/// Until the first pings, which wait for the neighbour's address, are over.
const WARM_UP: Duration = Duration::from_secs(3);

/// Between two pings of a target.
const EACH: Duration = Duration::from_secs(1);

const SHARES: [f64; 4] = [0.5, 0.9, 0.99, 1.0];

/// A program, and how the cells of its row are measured.
type Peer = (
    &'static str,
    fn(&Fleet, Duration) -> Result<Vec<String>, String>,
);

const PEERS: [Peer; 3] = [
    ("fping", |fleet, window| {
        Ok(cells_of_times(&fping::round_trips(fleet, TARGETS, window)))
    }),
    (blackbox::PROGRAM, |fleet, window| {
        Ok(cells_of_times(&blackbox::run(fleet, TARGETS, window)?.1))
    }),
    (smokeping::PROGRAM, |fleet, window| {
        let exporter = smokeping::start(fleet, TARGETS)?;
        let scrape = || {
            http::get(&fleet.net.monitor, exporter.at, "/metrics")
                .expect("it serves")
                .body
        };
        Ok(cells_of_histogram(
            "smokeping_response_duration_seconds",
            window,
            scrape,
        ))
    }),
];

/// Measures all ways, idle and busy, and prints the table.
pub fn run(plan: &Plan) {
    let mut table = table::new(&["", "cores", "pongs", "mean", "p50", "p90", "p99", "max"]);
    for busy in [false, true] {
        let cores = if busy { "busy" } else { "idle" };
        let mut add = |name: &str, cells: Result<Vec<String>, String>| match cells {
            Ok(cells) => {
                table.add_row([name.into(), cores.into()].into_iter().chain(cells));
            }
            Err(reason) => println!("{name}: not measured: {reason}"),
        };
        for engine in Engine::of_this_machine() {
            add(engine.name(), Ok(heartprobe(engine, busy, plan.window)));
        }
        let fleet = Fleet::without_reflector();
        for (program, measure) in PEERS {
            let _work = work(&fleet, busy, plan.window);
            let installed = privilege::check(&[program]);
            add(
                program,
                installed.and_then(|()| measure(&fleet, plan.window)),
            );
        }
    }
    println!("Round-trip times: {TARGETS} targets once a second\n\n{table}\n");
    println!(
        "Means are exact. A percentile with < is the bound of a bucket in the program's histogram. Busy:\n\
         {} processes of ordinary priority that only count.\n",
        cores()
    );
}

fn heartprobe(engine: Engine, busy: bool, window: Duration) -> Vec<String> {
    let fleet = Fleet::of(engine);
    let daemon = fleet.monitor(TARGETS, engine, EACH, "groups");
    let _work = work(&fleet, busy, window);
    thread::sleep(WARM_UP);
    cells_of_histogram("heartprobe_rtt_seconds", window, || daemon.metrics())
}

fn cells_of_times(sorted: &[f64]) -> Vec<String> {
    let mean = sorted.iter().sum::<f64>() / sorted.len() as f64;
    let mut cells = vec![sorted.len().to_string(), time(mean)];
    cells.extend(SHARES.map(|share| quantile(sorted, share).map_or("-".into(), time)));
    cells
}

/// Describes what the histogram `name` observes during a `window`.
fn cells_of_histogram(name: &str, window: Duration, scrape: impl Fn() -> String) -> Vec<String> {
    let times = || {
        let (text, mut times) = (scrape(), Histogram::default());
        let read = metrics::read(text.as_bytes(), |sample| times.add(name, sample));
        read.expect("its metrics are valid");
        times
    };
    let before = times();
    thread::sleep(window);
    let times = times().since(&before);
    let mut cells = vec![times.count().to_string(), time(times.mean())];
    cells.extend(SHARES.map(|share| bound(times.quantile(share))));
    cells
}

/// Other work of ordinary priority on every core, if wanted; it ends when it is dropped. In the namespace, so that it ends
/// with the bench in any case.
fn work(fleet: &Fleet, wanted: bool, window: Duration) -> Vec<Process> {
    // smokeping_prober takes 11 s to start.
    let most = (5 * WARM_UP + 3 * window).as_secs();
    let count = if wanted { cores() } else { 0 };
    let start = |_| {
        let mut shell = Command::new("sh");
        shell
            .arg("-c")
            .arg(format!("ulimit -t {most}; while :; do :; done"));
        Process::start(&fleet.net.fleet, &mut shell)
    };
    (0..count).map(start).collect()
}
