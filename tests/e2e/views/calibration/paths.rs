//! Compares the panels of loss that the delay line cannot reach: the mesh and the broken path.

use heartprobe_tests::{
    behaviour::{Behaviour, answer},
    daemon::{Daemon, folder},
    grafana::{self, list},
    net::Net,
    peer::Host,
    process::eventually,
    prometheus::Prometheus,
    require_root,
    sites::{Sites, site, write_key},
};

use super::{LOSS, WITHIN};

const HOST: &str = "198.19.0.1";

/// Hosts with one dead path of four. The second one also gets confirming pings.
const WITH_DEAD_PATH: [&str; 2] = ["198.19.0.2", "198.19.0.3"];

/// It holds about 100 pings. Its edges shift a loss of one in four by at most 0.75 of a ping, which
/// is less than one point.
const LOSS_WINDOW: &str = "20s";

/// A path remembers 31 pings, so half of them is 1.6 points from 50 %.
const MAX_PATH_ERROR: f64 = 0.02;

/// Returns the first query of a panel, for all groups.
fn query(dashboard: &str, title: &str, step: &str) -> String {
    let file = grafana::file(&format!("dashboards/heartprobe/{dashboard}.json"));
    let panel = list(&file["panels"]).find(|panel| panel["title"] == title);
    grafana::expression(&panel.unwrap()["targets"][0], step).replace(r#"group="$group", "#, "")
}

/// Waits until a query has exactly one line with loss, and that line shows the truth.
fn until_shown(prometheus: &Prometheus<'_>, query: &str, truth: f64, max_error: f64) {
    let shown = || prometheus.query(&format!("({query}) > {max_error}"));
    let is_true = || match &shown()[..] {
        [loss] => (loss.parse::<f64>().unwrap() - truth).abs() <= max_error,
        _ => false,
    };
    assert!(eventually(WITHIN, is_true), "{query}: shows {:?}, truth {truth}", shown());
}

/// Drops every `nth` ping on one path of four.
fn lose_on_one_path(nth: u32) -> Behaviour {
    let mut answer = answer();
    let mut count = 0_u32;
    Box::new(move |ping| {
        let is_on_path = ping.from.port() % 4 == 2;
        count += u32::from(is_on_path);
        if is_on_path && count.is_multiple_of(nth) { Vec::new() } else { answer(ping) }
    })
}

#[test]
fn broken_path_shows_its_true_loss() {
    require_root!("prometheus");
    let net = Net::new();
    let [plain, confirmed] = WITH_DEAD_PATH;
    let _hosts = [(HOST, 2), (plain, 1), (confirmed, 1)].map(|(address, nth)| {
        let host = Host::start(&net.fleet, address);
        host.now(lose_on_one_path(nth));
        host
    });
    let config = format!(
        "source_ports: 4\ndefaults: {{interval: 200ms, timeout: 200ms}}\n\
         groups: [{{name: web, targets: [{HOST}, {plain}]}}, \
         {{name: fast, targets: [{confirmed}], late_after: 50ms, confirm_interval: 50ms}}]"
    );
    let _daemon = Daemon::run(&net.monitor, &config);
    let prometheus = Prometheus::start(&net.monitor, "");
    let path_loss = query("target", "Broken path", "5s").replace("$target", HOST);
    until_shown(&prometheus, &path_loss, 0.5, MAX_PATH_ERROR);

    // With a full window, a false figure cannot pass the truth by chance.
    let earlier = format!("heartprobe_target_scheduled_pings_total offset {LOSS_WINDOW}");
    assert!(eventually(WITHIN, || !prometheus.query(&earlier).is_empty()));
    for host in WITH_DEAD_PATH {
        let loss = query("target", "Loss and late pongs", LOSS_WINDOW).replace("$target", host);
        until_shown(&prometheus, &loss, 0.25, LOSS.absolute);
    }
}

#[test]
fn mesh_shows_the_true_loss_between_sites() {
    require_root!("nft", "prometheus");
    let net = Net::new();
    let sites = Sites::start(&net, |_| "");
    // Only the backbone has this interface, so each ping meets the rule once.
    sites.drop_packets(&[format!(
        "iifname ams ip daddr {} udp dport 4862 numgen inc mod 5 == 0",
        site("lon")
    )]);
    let files = folder();
    write_key(files.path());
    let config =
        format!("defaults: {{interval: 1s}}\nmesh: {{interval: 200ms}}\n{}", Sites::config());
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    // By then the windows are full, so a false figure cannot pass the truth on its way up.
    daemon.until("the path is lossy", WITHIN, |scrape| {
        scrape.all("heartprobe_mesh_path_loss_ratio", &[]).next().is_some()
    });
    let prometheus = Prometheus::start(&net.monitor, "");
    for title in ["Loss between sites", "Loss", "Paths in trouble"] {
        until_shown(&prometheus, &query("mesh", title, "5s"), 0.2, LOSS.absolute);
    }
}
