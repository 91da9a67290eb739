//! Compares the panels of loss that the delay line cannot reach: the mesh and the broken path.

use heartprobe_tests::{
    behaviour::answer,
    daemon::{Daemon, folder},
    grafana::{self, list},
    net::Net,
    peer::Host,
    process::eventually,
    prometheus::Prometheus,
    require_root,
    sites::{Sites, site, write_key},
};

use super::WITHIN;

const HOST: &str = "198.19.0.1";

/// A path remembers 31 pings, so half of them is 1.6 points from 50 %.
const MAX_ERROR: f64 = 0.02;

/// Waits until a panel has exactly one line with loss, and that line shows the truth.
fn until_shown(prometheus: &Prometheus<'_>, dashboard: &str, title: &str, truth: f64) {
    let file = grafana::file(&format!("dashboards/heartprobe/{dashboard}.json"));
    let panel = list(&file["panels"]).find(|panel| panel["title"] == title);
    let query = grafana::expression(&panel.unwrap()["targets"][0], "5s")
        .replace("$group", "web")
        .replace("$target", HOST);
    let shown = || prometheus.query(&format!("({query}) > {MAX_ERROR}"));
    let is_true = || match &shown()[..] {
        [loss] => (loss.parse::<f64>().unwrap() - truth).abs() <= MAX_ERROR,
        _ => false,
    };
    assert!(
        eventually(WITHIN, is_true),
        "{title}: shows {:?}, truth {truth}",
        shown()
    );
}

#[test]
fn broken_path_shows_its_true_loss() {
    require_root!("prometheus");
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let (mut answer, mut is_lost) = (answer(), false);
    host.now(Box::new(move |ping| {
        let is_on_path = ping.from.port() % 4 == 2;
        is_lost ^= is_on_path;
        if is_on_path && is_lost {
            Vec::new()
        } else {
            answer(ping)
        }
    }));
    let config = format!(
        "source_ports: 4\ndefaults: {{interval: 200ms, timeout: 200ms}}\n\
         groups: [{{name: web, targets: [{HOST}]}}]"
    );
    let _daemon = Daemon::run(&net.monitor, &config);
    let prometheus = Prometheus::start(&net.monitor, "");
    until_shown(&prometheus, "target", "Broken path", 0.5);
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
    let config = format!(
        "defaults: {{interval: 1s}}\nmesh: {{interval: 200ms}}\n{}",
        Sites::config()
    );
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    // By then the windows are full, so a false figure cannot pass the truth on its way up.
    daemon.until("the path is lossy", WITHIN, |scrape| {
        scrape
            .all("heartprobe_mesh_path_loss_ratio", &[])
            .next()
            .is_some()
    });
    let prometheus = Prometheus::start(&net.monitor, "");
    for title in ["Loss between sites", "Loss", "Paths in trouble"] {
        until_shown(&prometheus, "mesh", title, 0.2);
    }
}
