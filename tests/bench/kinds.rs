//! What each kind of probe costs, in the simulated fleet: one program answers them all.

use probe_common::maps::ProbeKind;

use crate::{
    Plan,
    aims::Aims,
    progress,
    simulation::{HEALTHY, Summary, simulate},
    table::{self, digits},
};

/// How often each is measured, in turn. What else the machine does only ever adds, so the least counts.
const ROUNDS: usize = 3;

/// The largest fleet for this comparison.
const TARGETS: u32 = 100_000;

/// What an echo request may cost of what a signed ping costs.
const MOST: f64 = 1.1;

/// Measures the kinds and prints table and aims.
pub fn run(plan: &Plan) {
    let targets = plan.sizes.iter().copied().max().unwrap_or(1).min(TARGETS);
    let mut best: [Option<Summary>; ProbeKind::WORDS.len()] = Default::default();
    for _ in 0..ROUNDS {
        for ((kind, _), best) in ProbeKind::WORDS.into_iter().zip(&mut best) {
            progress(kind, targets);
            match measure(plan, kind, targets) {
                Ok(cost) if best.is_none_or(|best| cost.own < best.own) => *best = Some(cost),
                Ok(_) => {}
                Err(error) => return println!("Kinds of probes: not measured: {error}\n"),
            }
        }
    }
    let costs: Vec<_> = best.into_iter().flatten().collect();
    let mut table = table::new(&[
        "probe",
        "targets",
        "pings/s",
        "lost",
        "own µs/ping",
        "machine µs/ping",
        "ratio",
    ]);
    let mut aims = Vec::new();
    for ((kind, _), cost) in ProbeKind::WORDS.into_iter().zip(&costs) {
        let ratio = cost.own / costs[0].own;
        table.add_row([
            kind.into(),
            targets.to_string(),
            format!("{:.0}", cost.rate),
            digits(cost.lost),
            digits(cost.own),
            digits(cost.machine),
            format!("{ratio:.2}"),
        ]);
        if kind == "icmp" {
            let aim =
                format!("{kind}: at most {MOST} times what a signed ping costs, nothing lost");
            let is_met = ratio <= MOST && cost.lost == 0.0;
            aims.push((aim, format!("{ratio:.2}, {:.0} lost", cost.lost), is_met));
        }
    }
    println!("Kinds of probes\n\n{table}\n");
    println!(
        "The least of {ROUNDS} runs each, made in turn.\n\n{}",
        Aims(aims)
    );
}

fn measure(plan: &Plan, kind: &str, targets: u32) -> Result<Summary, String> {
    let arguments = format!(
        "{HEALTHY} --interval=1s --targets={targets} --for={}s --probe={kind}",
        plan.window.as_secs()
    );
    let report = simulate(&arguments, &[])?;
    Summary::read(&report).ok_or_else(|| "no report".into())
}
