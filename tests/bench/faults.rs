//! What faults cost: `heartprobe simulate` with its default faults and without any, beside the bare loops.

use crate::{
    Plan,
    aims::{Aim, Aims},
    bare,
    fleet::{Engine, Fleet, MOST},
    progress,
    simulation::{HEALTHY, Summary, simulate},
    table::{self, digits, time},
};

/// How often the cost of a ping is measured, in turn. Other work on the machine only adds to it, so the least counts.
const ROUNDS: usize = 2;

/// The fleet of one prober.
const HOSTS: u32 = 500_000;

/// A run without faults, and one with them.
type Pair = [Summary; 2];

/// Prints the table and the aims.
pub fn run(plan: &Plan) {
    if let Err(error) = measure(plan) {
        println!("Faults: not measured: {error}\n");
    }
}

fn measure(plan: &Plan) -> Result<(), String> {
    let (one, all) = (plan.largest(MOST).min(HOSTS), plan.largest(MOST));
    let mut cost = pair(plan, one, "1")?;
    for _ in 1..ROUNDS {
        for (best, next) in cost.iter_mut().zip(pair(plan, one, "1")?) {
            if next.own < best.own {
                *best = next;
            }
        }
    }
    let bare = bare_loops(plan);
    let pace = pair(plan, all, "auto")?;

    let mut table = table::new(&[
        "hosts, every 2 s",
        "probers",
        "faults",
        "pace",
        "CPU time per ping",
        "false verdicts",
        "late verdicts",
        "stop",
    ]);
    for (hosts, probers, runs) in [(one, "1", cost), (all, "auto", pace)] {
        for (faults, run) in ["none", "2.2 %"].into_iter().zip(runs) {
            table.add_row([
                hosts.to_string(),
                probers.into(),
                faults.into(),
                format!("{} %", run.pace),
                time(run.own / 1e6),
                run.false_verdicts.to_string(),
                run.late_verdicts.to_string(),
                run.stop.map_or("never".into(), time),
            ]);
        }
    }
    println!(
        "Faults\n\n{table}\n\nA bare AF_XDP loop takes {} for a frame that is dropped, and {} for one that is answered and \
         received.\n\n{}",
        time(bare[0]),
        time(bare[1]),
        Aims(aims(cost, pace, bare[0]))
    );
    Ok(())
}

fn pair(plan: &Plan, hosts: u32, probers: &str) -> Result<Pair, String> {
    let run = |faults: &str| {
        progress("the cost of faults", hosts);
        let seconds = plan.window.as_secs();
        let report = simulate(
            &format!("{faults} --targets={hosts} --interval=2s --for={seconds}s"),
            &["engine: af-xdp", &format!("probers: {probers}")],
        )?;
        Summary::read(&report).ok_or_else(|| "no report".to_owned())
    };
    Ok([run(HEALTHY)?, run("")?])
}

/// Returns the CPU time of a frame that is dropped, and of one that is answered and received; s.
fn bare_loops(plan: &Plan) -> [f64; 2] {
    let window = plan.window / 3;
    let dropped = bare::af_xdp(&Fleet::without_reflector(), window);
    let answered = bare::af_xdp_with_receiver(&Fleet::of(Engine::AfXdp), window);
    [dropped, answered].map(|line| line.own / line.pings)
}

fn aims(cost: Pair, pace: Pair, bare: f64) -> Vec<Aim> {
    let at_most = |aim: &str, ratio: f64, most: f64| {
        (
            format!("{aim}: at most {most}"),
            digits(ratio),
            ratio <= most,
        )
    };
    let (kept, stop) = (pace[1].pace / pace[0].pace, pace[1].stop);
    let wrong: f64 = cost.iter().chain(&pace).map(|run| run.false_verdicts).sum();
    vec![
        at_most(
            "cost with faults, against none",
            cost[1].own / cost[0].own,
            1.15,
        ),
        at_most(
            "cost without faults, against the loop that only sends",
            cost[0].own / 1e6 / bare,
            2.0,
        ),
        (
            "pace with faults, against none: at least 0.85".into(),
            digits(kept),
            kept >= 0.85,
        ),
        (
            "the monitor stops within 5 s".into(),
            stop.map_or("never".into(), time),
            stop.is_some_and(|stop| stop <= 5.0),
        ),
        ("no false verdict".into(), wrong.to_string(), wrong == 0.0),
    ]
}
