//! Two builds that do the same work in turn: what counts is the ratio.

use std::{
    io,
    path::Path,
    process::Command,
    time::{Duration, Instant},
};

use heartprobe_rig::monitor;
use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe, heartprobe_at},
    process::poll,
};

use crate::{
    Plan,
    fleet::{Engine, Fleet},
    progress, rate,
    table::{self, median, megabytes, time},
};

/// The series of a target take more than this in a scrape.
const MIN_BYTES: usize = 300;

/// A ratio above this one is too much, beyond the noise.
const MAX_RATIO: f64 = 1.05;

/// How often each build is measured by default.
const ROUNDS: usize = 5;

type Written = fn(f64) -> String;

/// What is measured of a build, and how it is written.
const FIGURES: [(&str, Written); 4] =
    [("CPU time a ping", time), ("mean lag", time), ("scrape", time), ("memory", megabytes)];

/// A daemon that is compared with another one.
struct Candidate<'a> {
    name: &'a str,
    program: &'a dyn Fn() -> Command,
}

impl Candidate<'_> {
    /// Returns whether it knows an engine, which an old build may not.
    fn has(&self, engine: Engine) -> bool {
        let file = tempfile::NamedTempFile::new().expect("room for a file");
        let config = Fleet::config(1, engine, Duration::from_secs(1), "groups");
        std::fs::write(file.path(), config).expect("room for a file");
        let mut check = (self.program)();
        check.args(["check-config", "--config.file"]).arg(file.path());
        let has = check.output().is_ok_and(|output| output.status.success());
        if !has {
            println!("Left out, because {} does not have it: {}\n", self.name, engine.name());
        }
        has
    }

    /// Starts it with this configuration.
    fn run<'net>(&self, fleet: &'net Fleet, config: &str) -> Daemon<'net> {
        let help = (self.program)().args(["run", "--help"]).output();
        let help = help.expect("the program runs").stdout;
        let has_storage = String::from_utf8_lossy(&help).contains("--storage.path");
        let program = (self.program)();
        let folder = folder();
        Daemon::run_measured(program, has_storage, folder, &fleet.net.monitor, config)
    }
}

/// Compares this build with another one.
pub fn run(plan: &Plan, other: &Path) {
    let other = Candidate { name: "other", program: &|| heartprobe_at(other) };
    let this = Candidate { name: "this", program: &heartprobe };
    println!("This build beside another one\n");
    compare(plan, [other, this]);
}

/// Measures and prints.
fn compare(plan: &Plan, [one, two]: [Candidate<'_>; 2]) {
    let ratio = format!("{} / {}", two.name, one.name);
    let mut table = table::new(&["", "targets", "", one.name, two.name, &ratio, "noise"]);
    let mut slower = Vec::new();
    for engine in plan.engines().filter(|&engine| one.has(engine)) {
        let fleet = Fleet::of(engine);
        for &targets in &plan.sizes {
            if f64::from(targets) / plan.interval.as_secs_f64() > f64::from(engine.most()) {
                let engine = engine.name();
                println!("Left out, unless --interval is longer: {engine}, {targets} targets\n");
                continue;
            }
            progress(engine.name(), targets);
            let mut ones = Vec::new();
            let mut twos = Vec::new();
            for _ in 0..plan.rounds.unwrap_or(ROUNDS) {
                ones.push(measure(plan, &fleet, &one, engine, targets));
                twos.push(measure(plan, &fleet, &two, engine, targets));
            }
            for (at, (figure, written)) in FIGURES.into_iter().enumerate() {
                let of = |runs: &[[f64; 4]]| runs.iter().map(|run| run[at]).collect::<Vec<_>>();
                let (first, first_noise) = least(of(&ones));
                let (second, second_noise) = least(of(&twos));
                let ratio = second / first;
                let noise = first_noise.zip(second_noise);
                let noise = noise.map(|(first, second)| first.max(second));
                // A whole run takes long, above all in an emulator.
                eprintln!("{figure}: {} / {}", written(second), written(first));
                if ratio > MAX_RATIO + noise.unwrap_or(0.0) {
                    slower.push(format!("{}, {targets} targets: {figure}", engine.name()));
                }
                table.add_row([
                    engine.name().into(),
                    targets.to_string(),
                    figure.into(),
                    written(first),
                    written(second),
                    format!("{ratio:.2}"),
                    noise.map_or("-".into(), |noise| format!("{:.0} %", noise * 100.0)),
                ]);
            }
        }
    }
    println!("{table}\n");
    println!(
        "The least of {} runs each, made in turn, with a ping each {} s. Noise: by how much the two best runs of one monitor differ.\n\
         Lag is that of each turn's oldest ping; a scrape has series for every target; memory is the process's own and that of its BPF\n\
         maps.",
        plan.rounds.unwrap_or(ROUNDS),
        plan.interval.as_secs()
    );
    match slower.as_slice() {
        [] => println!("Nothing takes more than {MAX_RATIO} times as much, beyond the noise."),
        slower => println!(
            "More than {MAX_RATIO} times as much, beyond the noise:\n* {}",
            slower.join("\n* ")
        ),
    }
}

/// Returns one run, in the order of [`FIGURES`].
fn measure(
    plan: &Plan,
    fleet: &Fleet,
    candidate: &Candidate<'_>,
    engine: Engine,
    targets: u32,
) -> [f64; 4] {
    let interval = plan.interval;
    let config = |detail| Fleet::config(targets, engine, interval, detail);
    let daemon = candidate.run(fleet, &config("groups"));
    let inside = rate::measure(&daemon, engine, targets, interval, plan.window);
    daemon.configure(&config("all"));
    daemon.reload_and_wait();
    // Some builds answer a reload before their scrapes show it.
    let complete = || {
        let begin = Instant::now();
        let mut body = monitor::get(fleet.net.monitor.shared(), "/metrics").expect("it serves");
        let bytes = io::copy(&mut body, &mut io::sink()).expect("it serves") as usize;
        (bytes > MIN_BYTES * targets as usize).then(|| begin.elapsed().as_secs_f64())
    };
    let scrapes = (0..plan.scrapes).map(|_| {
        poll(Duration::from_mins(1), complete).expect("a scrape has series for every target")
    });
    [
        inside.line.own / inside.line.pings,
        inside.counts.lag.mean(),
        median(scrapes.collect()),
        inside.memory.own + inside.memory.maps,
    ]
}

/// Returns the least of several runs, and by how much (1 is all of it) the second one is above it, if there is one. What else
/// the machine does only ever adds.
fn least(mut runs: Vec<f64>) -> (f64, Option<f64>) {
    runs.sort_by(f64::total_cmp);
    let least = runs.first().copied().unwrap_or(f64::NAN);
    (least, runs.get(1).map(|second| second / least - 1.0))
}

#[cfg(test)]
mod tests {
    #[test]
    fn disturbed_runs_do_not_count() {
        let (least, noise) = super::least(vec![9.0, 2.5, 2.0, 3.0]);
        assert_eq!((least, noise), (2.0, Some(0.25)));
        assert_eq!(super::least(vec![9.0]), (9.0, None));
    }
}
