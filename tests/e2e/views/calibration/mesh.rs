//! Compares the mesh's panels of delay with the log of the delay line, which a real agent pings.

use std::{fmt::Write as _, fs, net::Ipv4Addr, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, heartprobe},
    delay_line::LoggedPing,
    grafana::{self, list},
    net::{Net, WIRE},
    process::{Process, poll},
    prometheus::Prometheus,
    require_root,
};

use super::{
    Comparison, DELAY, WITHIN, start_line,
    truth::{self, Bounds},
};

const AGENT: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 3);

/// The delays of the hosts from 198.18.64.1 on, µs.
const DELAYS: [u64; 4] = [300, 21_000, 46_000, 137_000];

/// An agent reports the median of this many pings.
const PINGS_PER_REPORT: usize = 10;

/// Each host is a site, which is named after its address.
fn config() -> String {
    let mut text = format!(
        "xdp: off\nengine: socket\nkeys: {{current: key}}\ntopology: [site]\n\
         defaults: {{interval: 1s}}\nmesh: {{interval: 200ms}}\ngroups:\n- name: web\n  targets:\n  \
         - {{address: '{AGENT}:4870', labels: {{site: agent}}}}\n"
    );
    for last in 1..=DELAYS.len() {
        let host = format!("198.18.64.{last}");
        writeln!(text, "  - {{address: {host}, labels: {{site: {host}}}}}").unwrap();
    }
    text
}

/// Returns the range of the medians that the agent can have reported for a host.
fn median(log: &[LoggedPing], host: Ipv4Addr) -> Option<Bounds> {
    let pings = log.iter().filter(|ping| ping.arrival.host == host);
    let rtts: Vec<_> = pings.filter_map(truth::rtt).collect();
    truth::union(rtts.windows(PINGS_PER_REPORT).map(|window| {
        [0, 1].map(|side| {
            let mut times: Vec<_> = window.iter().map(|rtt| rtt[side]).collect();
            times.sort_by(f64::total_cmp);
            times[PINGS_PER_REPORT / 2 - 1 + side]
        })
    }))
}

#[test]
fn mesh_shows_the_true_delay_between_sites() {
    require_root!("prometheus");
    let net = Net::new();
    let (line, files) = start_line(&net, |ping| {
        let last = usize::from(ping.host.octets()[3]);
        Some(Duration::from_micros(DELAYS[last - 1]))
    });
    net.monitor.ip(&format!("addr add {AGENT}/24 dev {WIRE}"));
    let agent_file = files.path().join("agent.yml");
    let agent_config = format!(
        "keys: {{current: key}}\nmonitors: [198.18.0.1]\nsocket: agent.sock\n\
         reflect: {{listen: ['{AGENT}:4870']}}\n"
    );
    fs::write(&agent_file, agent_config).unwrap();
    let _agent = Process::start(
        &net.monitor,
        heartprobe().args(["agent", "--config.file"]).arg(&agent_file),
    );
    let daemon = Daemon::run_in(files, &net.monitor, &config());
    let prometheus = Prometheus::start(&net.monitor, "");

    let dashboard = grafana::file("dashboards/heartprobe/mesh.json");
    let mut comparison = Comparison::default();
    for panel in list(&dashboard["panels"]) {
        let title = panel["title"].as_str().unwrap();
        let queries = list(&panel["targets"]).map(|target| grafana::expression(target, "5s"));
        for query in queries.filter(|query| query.contains("_rtt_")) {
            let complete =
                || prometheus.ask(&query).ok().filter(|cells| cells.len() == DELAYS.len());
            let cells = poll(WITHIN, complete)
                .unwrap_or_else(|| panic!("{title} lacks sites\n{}", daemon.log()));
            let mut log = line.log();
            log.retain(|ping| ping.source == AGENT);
            comparison.add_send_delay(&log);
            for cell in cells {
                assert_eq!(cell["metric"]["from"], "agent");
                let site = cell["metric"]["to"].as_str().unwrap();
                let shown = cell["value"][1].as_str().unwrap().parse().ok();
                comparison.add(title, site, shown, median(&log, site.parse().unwrap()), DELAY);
            }
        }
    }
    comparison.finish(2 * DELAYS.len());
}
