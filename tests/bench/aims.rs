//! What was aimed at, beside what was reached.

use std::fmt;

use crate::{
    cost::Baseline,
    fleet::Engine,
    rate::Inside,
    table::{self, bound, digits},
};

/// One aim: in words, what was measured in words, and whether that reaches it.
pub type Aim = (String, String, bool);

/// Returns the aim that a figure does not exceed `limit`.
pub fn at_most(what: &str, measured: f64, limit: f64, format: fn(f64) -> String) -> Aim {
    (format!("{what}: at most {}", format(limit)), format(measured), measured <= limit)
}

/// Returns the aim that something never happens.
pub fn none(what: &str, count: usize) -> Aim {
    (format!("no {what}"), count.to_string(), count == 0)
}

/// A table of aims; nothing where there are none.
pub struct Aims(pub Vec<Aim>);

/// The bound of a bucket, s: a lag below it is below 2 ms.
const LAG: f64 = 0.002;

impl Aims {
    /// Those that these runs can tell of.
    pub fn of(runs: &[Inside], baseline: Baseline) -> Self {
        let fastest = Engine::fastest();
        let runs = runs.iter().filter(|run| run.line.name == fastest.name());
        Self(runs.flat_map(|run| of_run(run, baseline)).collect())
    }
}

fn of_run(run: &Inside, baseline: Baseline) -> Vec<Aim> {
    let cores = run.line.cores(baseline);
    let of = match run.line.machine_cores(baseline) {
        Some(_) => "machine",
        None => "program alone",
    };
    let share = format!("{} %, {of}", digits(cores * 100.0));
    let late = run.counts.lag.fraction_above(LAG);
    let lag = (
        "lag behind schedule under 2 ms at p99".into(),
        format!("{} targets: p99 {}", run.line.targets, bound(run.counts.lag.quantile(0.99))),
        late <= 0.01,
    );
    match (run.line.targets, run.interval.as_secs()) {
        (1_000_000.., seconds) => vec![
            (
                format!("a million at {seconds} s for 60 s: nothing lost, all sent"),
                format!("{} lost, {} unsent", run.counts.missed, run.counts.unsent),
                run.counts.missed + run.counts.unsent == 0,
            ),
            (
                "a million: no false verdict".into(),
                run.counts.changes().to_string(),
                run.counts.changes() == 0,
            ),
            ("a million under one core, kernel and all".into(), share, cores < 1.0),
            lag,
        ],
        (100_000, 1) => vec![lag],
        _ => vec![],
    }
}

impl fmt::Display for Aims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return Ok(());
        }
        let mut table = table::new(&["aim", "measured", ""]);
        for (aim, measured, met) in &self.0 {
            let verdict = if *met { "met" } else { "not met" };
            table.add_row([aim, measured.as_str(), verdict]);
        }
        writeln!(f, "{table}")
    }
}
