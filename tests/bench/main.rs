//! `cargo xtask bench`: what heartprobe costs, beside its peers in the same run.
//!
//! Absolute figures on a shared machine mean little; each table holds what it is to be compared with.

mod against;
mod aims;
mod archive;
mod bare;
mod cost;
mod fleet;
mod line;
mod peers;
mod plot;
mod probes;
mod production;
mod rate;
mod reliability;
mod requests;
mod round_trips;
mod rtt;
mod shapes;
mod start;
mod table;

use std::{env, fs, path::PathBuf, process::ExitCode, time::Duration};

use heartprobe_tests::privilege;

use crate::{cost::Baseline, fleet::Engine};

/// What to measure.
struct Plan {
    sizes: Vec<u32>,
    window: Duration,
    /// The selected parts; empty: all.
    only: Vec<String>,
    /// The selected tables of the part `shapes`; empty: all.
    shapes: Vec<String>,
    plot: Option<PathBuf>,
    /// Another build of the daemon, to be compared with this one.
    against: Option<PathBuf>,
    /// The only engine with which two daemons are compared; `None`: all.
    engine: Option<Engine>,
    /// How often each side of a comparison is measured; `None`: the default of the part.
    rounds: Option<usize>,
    /// How many scrapes are timed in each round.
    scrapes: usize,
    /// Between two pings of a target, when two daemons are compared.
    interval: Duration,
    /// Whether faults are made, in place of measuring what things cost.
    reliability: bool,
    is_quick: bool,
    /// Whether `production` and `heartbeats` run without Prometheus, Alertmanager and the browser.
    is_alone: bool,
}

const USAGE: &str = "usage: bench [--quick] [--targets N[,N…]] [--only PART[,PART…]] [--rounds N] [--plot FILE.svg]
       bench [--quick] [--targets N[,N…]] --against PROGRAM [--engine kernel|af-xdp|socket|socket-tc|sockets-alone] [--rounds N] [--interval SECONDS]
       bench [--targets N] --only shapes [--shapes NAME[,NAME…]]
       bench [--targets N] [--rounds N] --alone    (production without Prometheus, Alertmanager and the browser)
       bench [--targets N] --only answers [--against PROGRAM]
       bench --reliability
parts: rate, peers, production (which includes heartbeats, labels and routes), heartbeats, labels, routes, answers, shapes, archive, start, rtt, requests, probes";

impl Plan {
    fn from_arguments(mut arguments: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut plan = Self {
            sizes: vec![],
            window: Duration::from_secs(15),
            only: vec![],
            shapes: vec![],
            plot: None,
            against: None,
            engine: None,
            rounds: None,
            scrapes: 3,
            interval: Duration::from_secs(1),
            reliability: false,
            is_quick: false,
            is_alone: false,
        };
        let mut most = fleet::MOST;
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--quick" => {
                    plan.window = Duration::from_secs(3);
                    plan.scrapes = 1;
                    plan.is_quick = true;
                    most = 100_000;
                }
                "--targets" => {
                    let sizes = arguments.next().ok_or(USAGE)?;
                    let sizes: Result<_, _> = sizes.split(',').map(str::parse).collect();
                    plan.sizes = sizes.map_err(|_| USAGE)?;
                }
                "--only" => {
                    plan.only = parts(&arguments.next().ok_or(USAGE)?)?;
                }
                "--shapes" => plan.shapes = shapes::select(&arguments.next().ok_or(USAGE)?)?,
                "--alone" => plan.is_alone = true,
                "--reliability" => plan.reliability = true,
                "--plot" => plan.plot = Some(arguments.next().ok_or(USAGE)?.into()),
                "--against" => plan.against = Some(arguments.next().ok_or(USAGE)?.into()),
                "--engine" => {
                    let engine = arguments.next().and_then(|word| Engine::named(&word));
                    plan.engine = Some(engine.ok_or(USAGE)?);
                }
                "--rounds" => plan.rounds = Some(number(arguments.next())?.max(1) as usize),
                "--interval" => {
                    plan.interval = Duration::from_secs(number(arguments.next())?.max(1));
                }
                _ => return Err(USAGE.into()),
            }
        }
        if plan.is_alone && plan.only.is_empty() {
            plan.only.push("production".into());
        }
        if plan.plot.is_some() && !plan.has("rate") && !plan.has("peers") {
            return Err("--plot draws the parts rate and peers: add them to --only".into());
        }
        if plan.sizes.is_empty() {
            plan.sizes = match plan.against {
                Some(_) => vec![1_000, 100_000, fleet::MOST],
                None => vec![1_000, 10_000, 100_000, fleet::MOST],
            };
            plan.sizes.retain(|&size| size <= most);
        }
        if plan.sizes.iter().all(|size| (1..=fleet::MOST).contains(size)) {
            Ok(plan)
        } else {
            Err(format!("--targets takes 1 to {}", fleet::MOST))
        }
    }

    /// Returns whether it has time for the largest fleets.
    fn is_full(&self) -> bool {
        !self.only.is_empty() || self.sizes.iter().any(|&size| size > 100_000)
    }

    /// Returns the largest of its sizes up to `most`, or `most` if all are larger.
    fn largest(&self, most: u32) -> u32 {
        let sizes = self.sizes.iter().copied().filter(|&size| size <= most);
        sizes.max().unwrap_or(most)
    }

    /// Returns the selected engines that this machine has.
    fn engines(&self) -> impl Iterator<Item = Engine> {
        let is_selected = |engine: &Engine| self.engine.is_none_or(|only| only == *engine);
        Engine::of_this_machine().filter(is_selected)
    }

    fn has(&self, part: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|only| only == part)
    }
}

/// Returns the number that an option has as its value.
fn number(value: Option<String>) -> Result<u64, String> {
    let number = value.and_then(|value| value.parse().ok());
    number.ok_or_else(|| USAGE.into())
}

/// Prints what is being measured.
fn progress(what: &str, targets: u32) {
    eprintln!("measuring {what}: {targets} targets");
}

/// The name of a part, whether it needs the time of a full run, and its measurement.
type Part = (&'static str, bool, fn(&Plan));

/// The parts that add nothing to the plot, in the order in which they run.
const PARTS: [Part; 11] = [
    ("production", true, production::run),
    ("heartbeats", true, production::heartbeats::run),
    ("labels", true, production::labels::run),
    ("routes", false, production::routes::run),
    ("answers", true, production::answers::run),
    ("shapes", true, shapes::run),
    ("archive", true, archive::run),
    ("start", true, start::run),
    ("rtt", false, rtt::run),
    ("requests", true, requests::run),
    ("probes", true, probes::run),
];

/// Returns the parts that the value of `--only` selects.
fn parts(names: &str) -> Result<Vec<String>, String> {
    let mut parts = Vec::new();
    for name in names.split(',') {
        if !["rate", "peers"].contains(&name) && PARTS.iter().all(|part| part.0 != name) {
            return Err(format!("error: there is no part {name}\n{USAGE}"));
        }
        if name == "production" {
            parts.extend(["heartbeats", "labels", "routes"].map(Into::into));
        }
        parts.push(name.into());
    }
    Ok(parts)
}

fn main() -> ExitCode {
    let plan = match Plan::from_arguments(std::env::args().skip(1)) {
        Ok(plan) => plan,
        Err(usage) => {
            eprintln!("{usage}");
            return ExitCode::from(2);
        }
    };
    if env::var_os("HEARTPROBE_BIN").is_none() {
        eprintln!(
            "error: without HEARTPROBE_BIN a debug build would be measured; run: cargo xtask bench"
        );
        return ExitCode::FAILURE;
    }
    if let Err(missing) = privilege::check(&["ethtool", "ip", "fping"]) {
        eprintln!("error: the bench needs network namespaces and eBPF: {missing}");
        return ExitCode::FAILURE;
    }
    if plan.reliability {
        println!("{}\n", cost::machine());
        if let Err(error) = reliability::run() {
            eprintln!("error: {error}");
            return ExitCode::FAILURE;
        }
        return ExitCode::SUCCESS;
    }
    if let Some(other) = &plan.against {
        println!("{}\n", cost::machine());
        if plan.only == ["answers"] {
            production::answers::run(&plan);
        } else {
            against::run(&plan, other);
        }
        return ExitCode::SUCCESS;
    }
    let baseline = Baseline::measure(plan.window / 3);
    println!("{}\n", cost::machine());
    if !baseline.is_quiet() {
        println!(
            "The machine is {:.0} % of a core busy with other work: its own figures, and those of an idle machine, mean nothing.\n",
            baseline.cores * 100.0
        );
    }
    let mut lines = Vec::new();
    if plan.has("rate") {
        lines.extend(rate::run(&plan, baseline));
    }
    if plan.has("peers") {
        lines.extend(peers::run(&plan, baseline));
    }
    if let Some(path) = &plan.plot
        && let Err(error) = fs::write(path, plot::draw(&lines, baseline))
    {
        eprintln!("error: {}: {error}", path.display());
        return ExitCode::FAILURE;
    }
    for (name, needs_full, measure) in PARTS {
        if plan.has(name) && (!needs_full || plan.is_full()) {
            measure(&plan);
        }
    }
    ExitCode::SUCCESS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(arguments: &str) -> Result<Plan, String> {
        Plan::from_arguments(arguments.split(' ').map(Into::into))
    }

    #[test]
    fn only_selects_several_parts() {
        let selected = plan("--only rate,peers").unwrap();
        let parts = ["rate", "peers", "rtt"].map(|part| selected.has(part));
        assert_eq!(parts, [true, true, false]);
        assert!(plan("--only rate,pears").is_err());
    }

    #[test]
    fn plot_without_its_parts_is_refused() {
        assert!(plan("--only rtt --plot a.svg").is_err());
        assert!(plan("--only rate --plot a.svg").is_ok());
        assert!(plan("--plot a.svg").is_ok());
    }
}
