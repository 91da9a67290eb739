//! Draws the demo's fleet for the documentation: the monitor's page, and panels of Grafana's dashboards with what a real
//! Prometheus has scraped. `cargo xtask pictures` runs it.

mod draw;
mod page;
mod smoke;

use std::{env, fs, path::Path, process::ExitCode, time::Duration};

use heartprobe_tests::{
    daemon::heartprobe,
    grafana::{self, list},
    net::Net,
    privilege,
    process::{Process, poll},
    prometheus::Prometheus,
};

use crate::draw::{Panel, Series};

/// What the pictures show: more than one cycle of the demo's faults.
const SHOWN: Duration = Duration::from_mins(2);

/// Until Prometheus has scraped that long.
const WITHIN: Duration = Duration::from_mins(4);

/// What the pictures are drawn with.
const PROGRAMS: [&str; 5] = ["chromedriver", "chromium", "ethtool", "ip", "prometheus"];

/// Panels of the fleet's dashboard.
const PANELS: [&str; 4] = [
    "Hosts that are not up",
    "Changes",
    "Round-trip times",
    "Pings missed",
];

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
    let prometheus = Prometheus::start(&net.monitor, "");
    let file = folder.join("fleet.svg");
    if let Err(error) = fs::write(&file, draw::panels(&panels(&prometheus))) {
        eprintln!("error: {}: {error}", file.display());
        return ExitCode::FAILURE;
    }
    // By now the hosts have a past that can be seen.
    page::draw(&net.monitor, folder);
    ExitCode::SUCCESS
}

/// Returns the panels with their data.
fn panels(prometheus: &Prometheus<'_>) -> Vec<Panel> {
    // Rates need some seconds more.
    let age = format!("up offset {}s", SHOWN.as_secs() + 10);
    eprintln!("watching the demo's fleet for {} s", SHOWN.as_secs() + 10);
    poll(WITHIN, || (prometheus.query(&age) == ["1"]).then_some(()))
        .expect("Prometheus scrapes the demo");

    let dashboard = grafana::file("dashboards/heartprobe/fleet.json");
    let panel = |title: &&str| {
        let mut panels = list(&dashboard["panels"]);
        let panel = panels
            .find(|panel| panel["title"] == *title)
            .unwrap_or_else(|| panic!("no panel {title}"));
        let series = list(&panel["targets"]).flat_map(|target| {
            let legend = target["legendFormat"].as_str().unwrap_or_default();
            let expression = grafana::expression(target, "5s");
            let results = prometheus.ask_since(SHOWN, &expression);
            let results = results.unwrap_or_else(|error| panic!("{expression}: {error}"));
            let series = results.iter().map(|result| Series::read(result, legend));
            series.collect::<Vec<_>>()
        });
        Panel::new(panel, series.collect())
    };
    PANELS.iter().map(panel).collect()
}
