//! With `beats_from: target`, one host cannot speak for the services of another.

use std::{thread, time::Duration};

use heartprobe_tests::{
    cluster::{Cluster, configure, folder_with_key, until_heard},
    daemon::{Daemon, State, reflect},
    dns::Dns,
    net::Net,
    require_root,
    service::Service,
};

use crate::hosts::jobs::{curl, listening, path_of, write_secrets};

const WITHIN: Duration = Duration::from_secs(30);
const HOST: &str = "db.example.org";

fn group(beats_from: &str, session: &str, target: &str) -> String {
    format!(
        "defaults: {{beats_from: {beats_from}, session_timeout: {session}}}\n\
         groups: [{{name: db, pings: off, services: [sql], targets: [{target}]}}]\n"
    )
}

#[test]
fn heartbeats_count_only_from_the_address_of_their_host() {
    require_root!("unshare");
    let net = Net::new();
    let dns = Dns::start(&net.monitor);
    let daemon = Daemon::run_by(dns.heartprobe(), &net.monitor, &group("target", "3s", HOST));
    daemon.until_service(HOST, "sql", State::Unknown, WITHIN);
    dns.set(HOST, "198.19.0.1");
    let service = || Service::of(HOST, "sql");
    let own = service().from("198.19.0.1").start(&net.fleet);
    let refused = daemon.until_service(HOST, "sql", State::Up, WITHIN).beats("forged");

    // eBPF would count the first of these, which continues the open session.
    let other = service().from("198.19.0.2").by_hand().start(&net.fleet);
    other.send(&own.withhold());
    other.send(&own.withhold().with_failure());
    let scrape =
        daemon.until("both are refused", WITHIN, |scrape| scrape.beats("forged") == refused + 2);
    assert_eq!(scrape.changes_to("dead"), 0, "{}", daemon.log());
    daemon.until_logged("beats_from: target requires");
    assert_eq!(daemon.lines_with("invalid signature"), [""; 0]);

    daemon.configure(&group("any", "1h", HOST));
    daemon.reload_and_wait();
    own.stop();
    other.send(&own.withhold().with_failure());
    daemon.until_service(HOST, "sql", State::Dead, WITHIN);
}

#[test]
fn heartbeats_by_http_reach_every_monitor() {
    require_root!();
    let cluster = Cluster::new(2);
    let host = "198.19.0.1";
    let rest = group("target", "1h", host) + "url_secret_file: url-secret\n";
    let folders = [0, 1].map(|number| (number, folder_with_key('1')));
    let first = folders[0].1.path().to_owned();
    let monitors = folders.map(|(number, folder)| {
        write_secrets(folder.path());
        let config = configure(number, &cluster.addresses(), &rest);
        Daemon::run_by_in(listening(), folder, cluster.namespace(number), &config)
    });
    for monitor in &monitors {
        until_heard(monitor, 1);
    }
    let path = path_of(cluster.namespace(0), &first, "sql");
    for monitor in &monitors {
        monitor.until("the heartbeat counts", WITHIN, |scrape| {
            // Relays need the address from the gossip, which can come after the first votes.
            assert_eq!(curl(cluster.namespace(0), &path), 200);
            // A URL takes two requests a second.
            thread::sleep(Duration::from_millis(500));
            scrape.beats("ok") > 0
        });
    }
}

#[test]
fn every_address_of_a_name_counts() {
    require_root!("unshare");
    let net = Net::new();
    let dns = Dns::start(&net.monitor);
    let records = format!("198.19.0.1 {HOST}\n2001:db8:1::1 {HOST}\n");
    dns.write("hosts", &records);
    let config = group("target", "1h", HOST).replace("[sql]", "[sql, web, cron]");
    let daemon = Daemon::run_by(dns.heartprobe(), &net.monitor, &config);
    let _senders = [
        Service::of(HOST, "sql").from("2001:db8:1::1"),
        Service::of("db", "web").from("2001:db8:1::1"),
        Service::of(HOST, "cron").from("198.19.0.2"),
    ]
    .map(|service| service.start(&net.fleet));
    daemon.until_service(HOST, "sql", State::Up, WITHIN);
    let scrape = daemon.until_service(HOST, "web", State::Up, WITHIN);
    assert_ne!(scrape.service_state(HOST, "cron"), Some(State::Up));
    dns.write("hosts", &format!("{records}198.19.0.2 {HOST}\n"));
    daemon.until_service(HOST, "cron", State::Up, WITHIN);
}

#[test]
fn host_with_a_short_name_is_found_by_its_other_address_family() {
    require_root!("unshare");
    let net = Net::new();
    let _reflector = reflect(&net.fleet);
    let dns = Dns::start(&net.monitor);
    dns.write("hosts", &format!("198.19.0.1 {HOST}\n2001:db8:1::1 {HOST}\n"));
    let config = format!(
        "services: {{auto: true}}\ngroups: [{{name: db, services: [agent], targets: [{HOST}]}}]"
    );
    let daemon = Daemon::run_by(dns.heartprobe(), &net.monitor, &config);
    daemon.until_targets(1, "up", WITHIN);
    let start = |name| Service::of("db", name).from("2001:db8:1::1").start(&net.fleet);
    let _agent = start("agent");
    daemon.until_service(HOST, "agent", State::Up, WITHIN);
    let _unlisted = start("cron");
    daemon.until("the same host has the adopted service", WITHIN, |scrape| {
        scrape.sum("heartprobe_services", &[("group", "db"), ("state", "up")]) == 2
    });
}
