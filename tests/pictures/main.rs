//! Takes screenshots of the monitor's page for the documentation. `cargo xtask pictures` runs it.

mod page;
mod smoke;

use std::{env, path::Path, process::ExitCode, thread, time::Duration};

use heartprobe_tests::{daemon::heartprobe, net::Net, privilege, process::Process};

/// The history that the pictures show: more than one cycle of the demo's faults.
const SHOWN: Duration = Duration::from_secs(160);

/// What the pictures are drawn with.
const PROGRAMS: [&str; 4] = ["chromedriver", "chromium", "ethtool", "ip"];

fn main() -> ExitCode {
    let Some(folder) = env::args().nth(1) else {
        eprintln!("usage: heartprobe-pictures FOLDER; run: cargo xtask pictures");
        return ExitCode::from(2);
    };
    if let Err(missing) = privilege::check(&PROGRAMS) {
        eprintln!("error: the pictures need network namespaces and some programs: {missing}");
        return ExitCode::FAILURE;
    }
    let folder = Path::new(&folder);
    smoke::draw(&folder.join("smoke.png"));
    let net = Net::new();
    let _fleet = Process::start(&net.monitor, heartprobe().arg("demo"));
    eprintln!("watching the demo's fleet for {} s", SHOWN.as_secs());
    thread::sleep(SHOWN);
    page::draw(&net.monitor, folder);
    ExitCode::SUCCESS
}
