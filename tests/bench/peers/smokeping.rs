//! `smokeping_prober`: a program that pings by itself, and serves histograms.

use std::{fmt::Write as _, thread, time::Duration};

use heartprobe_tests::{http, metrics::Scrape};

use super::exporter::Exporter;
use crate::{
    fleet::{Fleet, addresses},
    line::Line,
};

pub const PROGRAM: &str = "prometheus-smokeping-prober";

/// It starts with one host after the other, 10 ms apart.
const START: Duration = Duration::from_millis(10);

/// Has it ping so many targets once a second.
pub fn start(fleet: &Fleet, targets: u32) -> Result<Exporter, String> {
    let mut config =
        "targets:\n- interval: 1s\n  network: ip4\n  protocol: icmp\n  hosts:\n".to_owned();
    for host in addresses(targets) {
        let _ = writeln!(config, "  - {host}");
    }
    let exporter = Exporter::start(fleet, PROGRAM, &config, 9374)?;
    thread::sleep(START * targets + Duration::from_secs(1));
    Ok(exporter)
}

/// Returns what so many targets cost it.
pub fn measure(fleet: &Fleet, targets: u32, window: Duration) -> Result<Line, String> {
    let exporter = start(fleet, targets)?;
    Ok(exporter.watch("smokeping_prober", targets, window, || {
        let answer = http::get(&fleet.net.monitor, exporter.at, "/metrics");
        let scrape = Scrape::parse(&answer.map(|answer| answer.body).unwrap_or_default());
        let all = |name: &str| scrape.sum(name, &[]) as f64;
        (
            all("smokeping_requests_total"),
            all("smokeping_response_duration_seconds_count"),
        )
    }))
}
