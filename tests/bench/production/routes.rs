//! A small fleet on a router: many routes that cover none of the targets, and one change a second.

use std::{
    fmt::Write as _,
    fs,
    net::Ipv4Addr,
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::daemon::{Daemon, folder};

use super::{INTERVAL, WITHIN};
use crate::{
    Plan,
    aims::Aims,
    cost,
    fleet::{self, Engine, Fleet},
    progress,
    table::percent,
};

const TARGETS: u32 = 14;
const ROUTES: u32 = 200_000;
const FIRST_ROUTE: Ipv4Addr = Ipv4Addr::new(172, 16, 0, 0);

fn add_route(number: u32) -> String {
    let address = Ipv4Addr::from_bits(FIRST_ROUTE.to_bits() + number);
    format!("route add {address}/32 via 198.18.0.2")
}

/// Measures and prints the monitor's CPU use.
pub fn run(plan: &Plan) {
    progress("changing routes", TARGETS);
    let fleet = Fleet::of(Engine::SocketTc);
    let files = folder();
    let mut batch = String::new();
    let namespace = &fleet.net.monitor;
    let file = files.path().join("routes");
    for number in 0..ROUTES {
        let _ = writeln!(batch, "{}", add_route(number));
    }
    fs::write(&file, batch).expect("the folder is ours");
    namespace.ip(&format!("-batch {}", file.display()));
    let daemon = Daemon::run(namespace, &fleet::groups(TARGETS));
    thread::sleep(INTERVAL);
    daemon.until_targets(TARGETS.into(), "up", WITHIN);

    let cpu = || cost::cpu_time(daemon.id()).expect("the monitor runs");
    let start = Instant::now();
    let before = cpu();
    for second in 0..plan.window.as_secs() as u32 {
        namespace.ip(&add_route(ROUTES + second));
        thread::sleep(Duration::from_secs(1));
    }
    let cores = (cpu() - before) / start.elapsed().as_secs_f64();
    let aim = format!("{TARGETS} targets, {ROUTES} routes, a change a second: under 1 % of a core");
    println!("{}", Aims(vec![(aim, percent(cores), cores < 0.01)]));
}
