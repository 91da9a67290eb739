//! Targets that are reached through others: one cut cable is one death.

use heartprobe_tests::{
    behaviour::{answer, silent},
    config::{after, fleet},
    daemon::{Daemon, State, reflect},
    net::{Net, WIRE},
    peer::Host,
    require_root,
    service::Service,
};

const SWITCHES: [&str; 2] = ["198.19.0.1", "198.19.0.2"];
const HOSTS: [&str; 2] = ["198.19.0.3", "198.19.0.4"];

/// Both hosts behind these switches, and the switches in a group of their own.
fn behind(parents: &str) -> String {
    let hosts =
        fleet(&HOSTS).replace("name: test", &format!("name: test\n    parents: [{parents}]"));
    format!("{hosts}  - {{name: core, targets: [{}]}}\n", SWITCHES.join(", "))
}

#[test]
fn hosts_behind_a_dead_switch_are_unknown_until_it_recovers() {
    require_root!();
    let net = Net::new();
    let all = [SWITCHES, HOSTS].concat();
    let peers: Vec<_> = all.iter().map(|host| Host::start(&net.fleet, host)).collect();
    let config = behind("core/198.19.0.1")
        .replace("name: test", "name: test\n    session_timeout: 1s\n    services: [web]");
    // On a busy machine, the daemon takes longer to get ready than a session lasts.
    let services = HOSTS.map(|host| Service::of(host, "web").start(&net.fleet));
    let daemon = Daemon::run(&net.monitor, &config);
    for host in HOSTS {
        daemon.until_service(host, "web", State::Up, after(4));
    }
    for host in &all {
        daemon.until_state(host, State::Up);
    }
    for peer in [&peers[0], &peers[2], &peers[3]] {
        peer.now(silent());
    }
    for service in &services {
        service.stop();
    }
    daemon.until_state(SWITCHES[0], State::Dead);
    for host in HOSTS {
        daemon.until_state(host, State::Unknown);
        daemon.until_logged(&format!(
            "{host}: critical -> unknown: behind 198.19.0.1, which is dead"
        ));
        daemon.until_logged(&format!(
            "{host} web: critical -> unknown: behind 198.19.0.1, which is dead"
        ));
    }
    let scrape = daemon.holds(HOSTS[0], State::Unknown, 8);
    assert_eq!(scrape.changes_to("dead"), 1, "{}", daemon.log());
    // No service did.
    daemon.logged_once("-> dead");

    // One of them comes back with the switch, the other does not.
    peers[0].now(answer());
    peers[2].now(answer());
    services[0].resume();
    daemon.until_state(HOSTS[0], State::Up);
    daemon.until_state(HOSTS[1], State::Dead);
    daemon.until_service(HOSTS[1], "web", State::Dead, after(8));
}

#[test]
fn one_of_two_switches_is_enough() {
    require_root!();
    let net = Net::new();
    let _switch = Host::start(&net.fleet, SWITCHES[1]);
    let daemon = Daemon::run(&net.monitor, &behind("core/198.19.0.1, core/198.19.0.2"));
    daemon.until_state(SWITCHES[0], State::Dead);
    for host in HOSTS {
        daemon.until_state(host, State::Dead);
    }
}

#[test]
fn gateway_is_suspected_if_all_hosts_behind_it_are_silent() {
    require_root!();
    let net = Net::new();
    net.fleet.ip(&format!("addr add 198.18.0.3/24 dev {WIRE}"));
    net.monitor.ip("route add 198.19.1.0/24 via 198.18.0.3");
    let _hosts = reflect(&net.fleet);
    // Half of each group is behind each gateway.
    let config = "\
defaults: {interval: 1s, timeout: 500ms}
groups:
  - {name: web, targets: [198.19.0.0/28, 198.19.1.0/28]}
  - {name: db, mass_failure: hold, targets: [198.19.0.64/28, 198.19.1.64/28]}
";
    let daemon = Daemon::run(&net.monitor, config);
    let up = [("state", "up")];
    daemon.until("all are up", after(12), |scrape| scrape.sum("heartprobe_targets", &up) == 56);
    net.fleet.ip("route add blackhole 198.19.1.0/24 table local");
    let suspect = [("scope", "gateway"), ("name", "198.18.0.3 (hp0)")];
    let scrape = daemon.until("the gateway is the suspect", after(24), |scrape| {
        scrape.sum("heartprobe_mass_failure", &suspect) == 28
    });
    assert_eq!(scrape.all("heartprobe_mass_failure", &[]).count(), 2);
    for fallen in [("web", "dead"), ("db", "unknown")] {
        let of_group = [("group", fallen.0), ("state", fallen.1)];
        daemon.until(&format!("{fallen:?}"), after(12), |scrape| {
            scrape.sum("heartprobe_targets", &of_group) == 14
        });
    }
    daemon.until_logged("hosts through gateway 198.18.0.3 (hp0) do not answer");

    net.fleet.ip("route del blackhole 198.19.1.0/24 table local");
    daemon.until("it answers again", after(12), |scrape| {
        scrape.all("heartprobe_mass_failure", &[]).count() == 0
            && scrape.sum("heartprobe_targets", &up) == 56
    });
    assert_eq!(daemon.lines_with("198.19.1.65: unknown -> dead").len(), 0);
}
