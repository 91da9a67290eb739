//! A new configuration for a running daemon.

use std::{fs, time::Duration};

use heartprobe_tests::{
    behaviour::{silent, slow},
    config::{LATE, after, fleet},
    daemon::{Daemon, State, folder},
    http,
    metrics::Scrape,
    net::Net,
    peer::Host,
    require_root,
    service::{BEAT, Service},
};

const HOST: &str = "198.19.0.1";

/// Hosts of 198.18.64.0/18. Nobody answers for them: each one's death is counted once, however often the file is read.
const CROWD: u64 = 16_382;

#[test]
fn reload_changes_targets_and_keeps_the_others() {
    require_root!();
    let net = Net::new();
    let hosts = [HOST, "198.19.0.2", "198.19.0.3"];
    let _fleet = hosts.map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &fleet(&hosts[..2]));
    daemon.until("the first has had six pongs", after(7), |scrape| scrape.pongs(HOST) >= Some(6));
    let before = daemon.until_state("198.19.0.2", State::Up);

    daemon.reload(&fleet(&[HOST, "198.19.0.3"]));
    daemon.until_state("198.19.0.3", State::Up);
    let scrape = daemon.holds(HOST, State::Up, 3);
    assert_eq!(scrape.state("198.19.0.2"), None, "it is gone");
    assert!(scrape.pings(HOST) > before.pings(HOST), "its counters went on");
    assert_eq!(scrape.changes_to("up"), before.changes_to("up") + 1, "only the new one changed");
    assert_eq!(scrape.fate("forged"), 0);
}

#[test]
fn service_survives_renaming_its_group() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let config = |group: &str| {
        let services = "session_timeout: 1s, services: [web], late_after:";
        fleet(&[HOST])
            .replace("name: test", &format!("name: {group}"))
            .replace("late_after:", services)
    };
    let _service = Service::of(HOST, "web").start(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &config("a"));
    for group in ["a", "b", "a", "c"] {
        daemon.reload(&config(group));
        let labels = [("group", group), ("target", HOST), ("service", "web")];
        // More beats than a session has.
        let enough =
            |scrape: &Scrape| scrape.count("heartprobe_service_beats_total", &labels) >= Some(15);
        let scrape = daemon.until(group, BEAT * 15 + after(0), enough);
        assert_eq!(scrape.service_state(HOST, "web"), Some(State::Up));
        assert_eq!(scrape.state(HOST), Some(State::Up));
    }
    assert_eq!(daemon.scrape().changes_to("zombie"), 0);
}

#[test]
fn failed_reload_changes_nothing_and_names_the_error() {
    require_root!();
    let net = Net::new();
    let (host, daemon) = Host::watched(&net, HOST, &fleet(&[HOST]));
    daemon.reload("groups:\n  - name: test\n    targts: [198.19.0.9]\n");
    daemon.until_logged("heartprobe.yml:3:");
    daemon.holds(HOST, State::Up, 3);
    host.now(silent());
    daemon.until_state(HOST, State::Dead);
}

#[test]
fn reload_by_http_returns_the_result() {
    require_root!();
    let net = Net::new();
    let _hosts = [HOST, "198.19.0.2"].map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let reload = || http::post(&net.monitor, Daemon::web(), "/-/reload", "").unwrap();

    daemon.configure(&fleet(&[HOST, "198.19.0.2"]));
    assert_eq!(reload().status, 200);
    daemon.until_state("198.19.0.2", State::Up);

    daemon.configure("groups: [{name: test, targets: [300.1.1.1]}]");
    let refused = reload();
    assert_eq!(refused.status, 500);
    assert!(refused.body.contains("heartprobe.yml:1:"), "{}", refused.body);
    daemon.until_state("198.19.0.2", State::Up);
}

#[test]
fn scrape_after_a_reload_by_http_shows_the_new_fleet() {
    require_root!();
    let net = Net::new();
    // Readers get a large fleet later than a small one.
    let config = |group: &str| {
        format!(
            "metrics: {{detail: groups}}\n\
             groups: [{{name: crowd, interval: 1h, targets: [198.18.64.0/18, 198.19.0.0/16]}}, \
             {{name: {group}, targets: [{HOST}]}}]"
        )
    };
    let daemon = Daemon::run(&net.monitor, &config("a"));
    for group in ["b", "c", "d"] {
        daemon.configure(&config(group));
        let answer = http::post(&net.monitor, Daemon::web(), "/-/reload", "").unwrap();
        assert_eq!(answer.status, 200);
        let targets = daemon.scrape().sum("heartprobe_targets", &[("group", group)]);
        assert_eq!(targets, 1, "{group}");
    }
}

#[test]
fn reload_that_does_not_fit_changes_nothing() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let folder = folder();
    fs::write(folder.path().join("key"), "000102030405060708090a0b0c0d0e0f\n").unwrap();
    let daemon = Daemon::run_in(folder, &net.monitor, &format!("xdp: off\n{}", fleet(&[HOST])));
    daemon.until_state(HOST, State::Up);
    daemon.reload(&format!("xdp: off\nkeys: {{current: key}}\n{}", fleet(&[HOST, "10.0.0.0/11"])));
    daemon.until_logged("configuration unchanged");
    let scrape = daemon.holds(HOST, State::Up, 4);
    assert_eq!(scrape.missed(HOST), Some(0));
}

#[test]
fn reload_changes_the_policy_of_a_target() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    host.now(slow(LATE));
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    daemon.until_state(HOST, State::Overloaded);
    daemon.reload(&fleet(&[HOST]).replace("late_after: 80ms", "late_after: 190ms"));
    daemon.until_state(HOST, State::Up);
}

#[test]
fn reload_of_a_large_fleet_affects_only_what_changes() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let config = |late_after: &str, targets: &str| {
        format!(
            "metrics: {{detail: exceptions}}\n{}\
             \x20 - {{name: crowd, interval: 1s, timeout: 200ms, late_after: {late_after}, targets: [{targets}]}}\n",
            fleet(&[HOST])
        )
    };
    let in_crowd = |state| [("group", "crowd"), ("state", state)];
    let daemon = Daemon::run(&net.monitor, &config("50ms", "198.18.64.0/18"));
    // A reload is read at a low priority.
    let within = Duration::from_secs(30);
    daemon.until("all of the crowd is dead", within, |scrape| {
        scrape.count("heartprobe_targets", &in_crowd("dead")) == Some(CROWD)
    });
    let one = [("target", "198.18.100.7")];
    let pings = |scrape: &Scrape| scrape.count("heartprobe_target_pings_total", &one);
    let before = daemon.scrape();

    // One more, then all in another class, then a quarter less.
    for (late_after, targets, count) in [
        ("50ms", "198.18.64.0/18, 198.19.9.9", CROWD + 1),
        ("60ms", "198.18.64.0/18, 198.19.9.9", CROWD + 1),
        ("60ms", "198.18.64.0/19, 198.18.96.0/20", 8190 + 4094),
    ] {
        daemon.reload(&config(late_after, targets));
        let scrape = daemon.until("the new fleet is all dead", within, |scrape| {
            scrape.count("heartprobe_targets", &in_crowd("dead")) == Some(count)
        });
        assert!(pings(&scrape) >= pings(&before), "its counters went on");
    }
    let scrape = daemon.scrape();
    let up = [("group", "test"), ("state", "up")];
    assert_eq!(scrape.metric("heartprobe_targets", &up), Some(1.0));
    assert_eq!(scrape.state(HOST), None, "who is up has no series of its own");
    let deaths = scrape.sum("heartprobe_state_changes_total", &in_crowd("dead"));
    assert_eq!(deaths, CROWD + 1, "only the new one died");
    assert_eq!(scrape.sum("heartprobe_pings_unsent_total", &[]), 0);
}

#[test]
fn reload_changes_which_targets_have_series() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let dead = "198.18.64.1";
    let config = |metrics: &str| format!("{metrics}\n{}", fleet(&[HOST, dead]));
    let daemon = Daemon::run(&net.monitor, &config(""));
    daemon.until_state(HOST, State::Up);
    let before = daemon.until_state(dead, State::Dead);
    for (detail, up, down) in [
        ("groups", None, None),
        ("exceptions", None, Some(State::Dead)),
        ("all", Some(State::Up), Some(State::Dead)),
    ] {
        daemon.reload(&config(&format!("metrics: {{detail: {detail}}}")));
        let scrape = daemon.until(detail, after(0), |scrape| {
            (scrape.state(HOST), scrape.state(dead)) == (up, down)
        });
        for state in ["up", "dead"] {
            let labels = [("group", "test"), ("state", state)];
            assert_eq!(scrape.count("heartprobe_targets", &labels), Some(1));
        }
        // All of its series, or none.
        assert_eq!(scrape.pings(dead).is_some(), down.is_some());
        assert_eq!(scrape.changes(), before.changes());
    }
    assert!(daemon.scrape().pongs(HOST) >= before.pongs(HOST));
}
