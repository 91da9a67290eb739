//! `smokeping_prober`: a program that pings by itself, and serves histograms.

use std::{fmt::Write as _, thread, time::Duration};

use heartprobe_tests::{http, metrics::Scrape};

use super::exporter::Exporter;
use crate::{
    fleet::{Fleet, addresses},
    line::Line,
    round_trips::{Load, RoundTrips},
};

pub const PROGRAM: &str = "prometheus-smokeping-prober";

/// It starts with one host after the other, 10 ms apart.
const START: Duration = Duration::from_millis(10);

/// Starts it, and waits until it pings all hosts.
fn start(fleet: &Fleet, Load { hosts, interval }: Load) -> Result<Exporter, String> {
    let mut config =
        format!("targets:\n- interval: {interval:?}\n  network: ip4\n  protocol: icmp\n  hosts:\n");
    for host in addresses(hosts) {
        let _ = writeln!(config, "  - {host}");
    }
    let exporter = Exporter::start(fleet, PROGRAM, &config, 9374)?;
    thread::sleep(START * hosts + Duration::from_secs(1));
    Ok(exporter)
}

/// Has it ping for `window`.
pub fn round_trips(fleet: &Fleet, load: Load, window: Duration) -> Result<RoundTrips, String> {
    let exporter = start(fleet, load)?;
    // It counts no replies in its first second.
    thread::sleep(Duration::from_secs(1));
    let scrape = || {
        let answer = http::get(&fleet.net.monitor, exporter.at, "/metrics");
        answer.expect("it serves").body
    };
    let name = "smokeping_response_duration_seconds";
    let mut round_trips = RoundTrips::of_histogram(name, window, scrape, |scrape| {
        let replies = scrape.sum("smokeping_response_duration_seconds_count", &[]);
        scrape.sum("smokeping_requests_total", &[]).saturating_sub(replies)
    });
    // It has no counter of losses, and a ping may be in flight during the last scrape.
    round_trips.lost = round_trips.lost.saturating_sub(1);
    Ok(round_trips)
}

/// Returns what so many targets cost it.
pub fn measure(fleet: &Fleet, targets: u32, window: Duration) -> Result<Line, String> {
    let exporter = start(fleet, Load::each_second(targets))?;
    Ok(exporter.watch("smokeping_prober", targets, window, || {
        let answer = http::get(&fleet.net.monitor, exporter.at, "/metrics");
        let scrape = Scrape::parse(&answer.map_or_default(|answer| answer.body));
        let all = |name: &str| scrape.sum(name, &[]) as f64;
        (all("smokeping_requests_total"), all("smokeping_response_duration_seconds_count"))
    }))
}
