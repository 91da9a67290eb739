//! Rate and cost of heartprobe's own engines, at every fleet size.

use std::{thread, time::Duration};

use heartprobe_rig::{metrics::Counts, usage::Cost};
use heartprobe_tests::{daemon::Daemon, memory::Memory};

use crate::{
    Plan,
    aims::Aims,
    cost::{self, Baseline},
    fleet::{Engine, Fleet},
    line::{self, Line, period},
    progress,
    table::{self, bound, digits, megabytes},
};

/// A million for this long, whatever the window.
const LONG: Duration = Duration::from_mins(1);
const MILLION: u32 = 1_000_000;

/// The longest pause between the first verdicts and a measurement.
const SETTLES: Duration = Duration::from_secs(5);

/// What the daemon tells of itself beside what a [`Line`] holds.
pub struct Inside {
    pub line: Line,
    pub interval: Duration,
    /// Its processor time.
    pub cost: Cost,
    /// What it counted in the window. No host changes, so every change of a verdict is false.
    pub counts: Counts,
    pub memory: Memory,
}

/// Measures every size and prints the tables and the aims.
pub fn run(plan: &Plan, baseline: Baseline) -> Vec<Line> {
    let second = Duration::from_secs(1);
    let mut runs: Vec<_> = plan.sizes.iter().map(|&size| (size, second)).collect();
    // As fleets of that size are pinged by default.
    if let Some(place) = plan.sizes.iter().position(|&size| size == 10_000) {
        runs.insert(place, (10_000, 5 * second));
    }
    let mut all = Vec::new();
    for engine in Engine::of_this_machine() {
        let fleet = Fleet::of(engine);
        for &(targets, interval) in &runs {
            // An engine that cannot ping so many each second gets two.
            let interval = match targets.div_ceil(engine.most()) {
                1 => interval,
                2 => 2 * interval,
                _ => continue,
            };
            let window = if targets < MILLION { plan.window } else { LONG };
            progress(engine.name(), targets);
            let daemon = fleet.monitor(targets, engine, interval, "groups");
            all.push(measure(&daemon, engine, targets, interval, window.max(interval)));
        }
    }
    let lines: Vec<_> = all.iter().map(|inside| inside.line.clone()).collect();
    println!("Rate and cost\n\n{}\n", line::table(&lines, baseline));
    println!(
        "Own is the processor time of the program. The machine's figure holds the fleet's answers too, and is without the {} % of a\n\
         core that the machine uses by itself (give or take {} %); - where that hides it.\n",
        digits(baseline.cores * 100.0),
        digits(baseline.noise * 50.0)
    );
    println!("What the daemon tells of these runs\n\n{}\n", details(&all));
    println!(
        "No host changes in a run, so any change of a verdict is false. Lag is that of each turn's oldest ping.\n"
    );
    println!("{}", Aims::of(&all, baseline));
    lines
}

fn details(all: &[Inside]) -> comfy_table::Table {
    let mut table = table::new(&[
        "",
        "targets",
        "each",
        "unsent",
        "false verdicts",
        "user µs/ping",
        "system µs/ping",
        "lag p50",
        "lag p99",
        "heap",
        "table",
    ]);
    for inside in all {
        let each = |seconds: f64| digits(seconds / inside.line.pings.max(1.0) * 1e6);
        table.add_row([
            inside.line.name.into(),
            inside.line.targets.to_string(),
            inside.line.each.clone(),
            inside.counts.unsent.to_string(),
            inside.counts.changes().to_string(),
            each(inside.cost.user),
            each(inside.cost.system),
            bound(inside.counts.lag.quantile(0.5)),
            bound(inside.counts.lag.quantile(0.99)),
            megabytes(inside.memory.own),
            megabytes(inside.memory.table),
        ]);
    }
    table
}

/// Measures a daemon that pings so many of the fleet, once all of them are up.
pub fn measure(
    daemon: &Daemon<'_>,
    engine: Engine,
    targets: u32,
    interval: Duration,
    window: Duration,
) -> Inside {
    warm_up(daemon, targets, interval);
    let exact = || cost::cpu_time(daemon.id()).unwrap_or_default();
    let before = daemon.counts();
    let used = exact();
    let cost = cost::over(window, &[daemon.id()]);
    let own = exact() - used;
    let counts = daemon.counts().since(&before);
    Inside {
        line: Line {
            name: engine.name(),
            targets,
            each: period(interval.as_secs_f64()),
            // The two scrapes are further apart than the window is long, by what it takes to read them.
            pings: counts.rate() * cost.seconds,
            lost: counts.missed as f64,
            own,
            machine: cost.machine,
            seconds: cost.seconds,
        },
        interval,
        cost,
        counts,
        memory: Memory::of(daemon.id()).unwrap_or_default(),
    }
}

/// Waits until every host is known to be up, and a little longer: a daemon's first pings wait for neighbours.
fn warm_up(daemon: &Daemon<'_>, targets: u32, interval: Duration) {
    // Not all can be up earlier, and to ask in vain takes long in an emulator.
    thread::sleep(interval);
    daemon.until("all are up", 3 * interval + Duration::from_secs(30), |scrape| {
        scrape.targets("up") >= u64::from(targets)
    });
    thread::sleep(interval.min(SETTLES));
}
