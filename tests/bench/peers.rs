//! The peers, from Debian's packages, beside heartprobe: what each takes to ping the same fleet by ICMP, which the fleet's own
//! kernel answers.

pub mod blackbox;
pub mod exporter;
pub mod fping;
mod masscan;
pub mod ping;
mod scanner;
pub mod smokeping;
mod zmap;

use std::{process::Command, time::Duration};

use heartprobe_tests::{daemon::Daemon, privilege};

use crate::{
    Plan,
    cost::Baseline,
    fleet::{Engine, Fleet, MOST},
    line::{self, Line},
    progress, rate,
};

/// One of them.
struct Peer {
    program: &'static str,
    /// How many targets it is given each second.
    sizes: &'static [u32],
    measure: fn(&Fleet, u32, Duration) -> Result<Line, String>,
}

/// A rate that no scanner reaches here, so that it sends as fast as it can.
const UNLIMITED: u32 = 1_000_000;

const PEERS: [Peer; 5] = [
    Peer { program: "fping", sizes: &[1_000, 10_000, 65_000], measure: fping::measure },
    Peer { program: "zmap", sizes: &[1_000, 10_000, 100_000, UNLIMITED], measure: zmap::measure },
    Peer {
        program: "masscan",
        sizes: &[1_000, 10_000, 100_000, UNLIMITED],
        measure: masscan::measure,
    },
    Peer { program: smokeping::PROGRAM, sizes: &[10, 100, 1_000], measure: smokeping::measure },
    Peer { program: blackbox::PROGRAM, sizes: &[10, 100, 1_000], measure: blackbox::measure },
];

/// How many targets heartprobe is given each second.
const OWN_SIZES: [u32; 3] = [1_000, 10_000, 100_000];

const NOTE: &str = "\
- The last line of heartprobe, zmap and masscan asks for more pings than they can send.
- zmap and masscan ask an address once, so they are given so many addresses a second in place of so many targets. Their
  figures end with the last ping: the time in which they wait for late answers is not in them.
- masscan does not always end when it is told to. It is killed then, and up to a hundred answers that it had not written down
  count as lost.
- fping numbers its pings with 16 bits and uses a number again after 10 s: it is given the shortest period that it can keep.
- prometheus-blackbox-exporter is asked by a loop over connections that stay open, as Prometheus would; what that takes is not in
  its own figures, but in the machine's.";

/// Measures all that are here and prints the table. Returns the peers' lines.
pub fn run(plan: &Plan, baseline: Baseline) -> Vec<Line> {
    let fleet = Fleet::without_reflector();
    let mut lines = Vec::new();
    let mut versions = Vec::new();
    let mut missing = Vec::new();
    let own = own(&fleet, plan);
    for peer in PEERS {
        if let Err(reason) = privilege::check(&[peer.program]) {
            missing.push(format!("{}: not measured: {reason}", peer.program));
            continue;
        }
        versions.push(format!("{} {}", peer.program, version(peer.program)));
        for &targets in peer.sizes {
            progress(peer.program, targets);
            match (peer.measure)(&fleet, targets, plan.window) {
                Ok(line) => lines.push(line),
                Err(reason) => missing
                    .push(format!("{}, {targets} targets: not measured: {reason}", peer.program)),
            }
        }
    }
    println!(
        "Peers: {}\n\n{}\n",
        versions.join(", "),
        line::table(&[own, lines.clone()].concat(), baseline)
    );
    for reason in missing {
        println!("- {reason}");
    }
    println!("{NOTE}\n");
    lines
}

/// Measures heartprobe, which pings them in the same way.
fn own(fleet: &Fleet, plan: &Plan) -> Vec<Line> {
    let mut lines = Vec::new();
    for engine in [Engine::fastest(), Engine::SocketTc, Engine::SocketsAlone] {
        let steady = OWN_SIZES.map(|targets| (targets, Duration::from_secs(1)));
        // More pings than two probers can send.
        let unlimited = ((3 * engine.most()).min(MOST), Duration::from_millis(300));
        for (targets, each) in steady.into_iter().chain([unlimited]) {
            progress(engine.name(), targets);
            let config = Fleet::config(targets, engine, each, "groups");
            let config = config.replace("timeout:", "probe: icmp, timeout:");
            let daemon = Daemon::run(&fleet.net.monitor, &config);
            lines.push(rate::measure(&daemon, engine, targets, each, plan.window).line);
        }
    }
    lines
}

/// Returns what a program said last, for a reason.
pub fn last_line(said: &str) -> String {
    let last = said.lines().rfind(|line| !line.trim().is_empty());
    last.unwrap_or("it says nothing").chars().take(200).collect()
}

/// Returns the first word with which it tells its version.
fn version(program: &str) -> String {
    let Ok(output) = Command::new(program).arg("--version").output() else {
        return String::new();
    };
    let said = [output.stdout, output.stderr].concat();
    let said = String::from_utf8_lossy(&said);
    let is_version =
        |word: &&str| word.contains('.') && word.starts_with(|c: char| c.is_ascii_digit());
    said.split_whitespace().find(is_version).unwrap_or_default().trim_end_matches(',').into()
}
