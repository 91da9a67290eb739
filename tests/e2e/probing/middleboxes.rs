//! Policers, stateful firewalls and filters on the way to the hosts, and routes that name no link.

use std::time::Duration;

use heartprobe_tests::{
    config::fleet,
    daemon::{Daemon, State, reflect},
    metrics::Scrape,
    net::{Net, WIRE},
    process::eventually,
    require_root,
};

/// On a busy machine.
const WITHIN: Duration = Duration::from_secs(90);

/// Gives the fleet's side these sets, and these rules for all that arrives from the monitor.
fn filter(net: &Net, sets: &str, rules: &str) {
    let chain =
        format!("type filter hook prerouting priority 0; iifname != {WIRE} accept; {rules};");
    net.fleet.run("nft", &[&format!("table inet box {{ {sets} chain in {{ {chain} }}; }}")]);
}

fn pings(scrape: &Scrape) -> u64 {
    scrape.sum("heartprobe_target_pings_total", &[])
}

#[test]
fn policer_is_an_incident_of_loss_and_no_death() {
    require_root!("nft");
    let net = Net::new();
    let _reflector = reflect(&net.fleet);
    let config = "defaults: {interval: 2s}\ngroups:\n\
        - {name: agents, targets: [198.19.0.0/25, '2001:db8:1::100/121']}\n\
        - {name: devices, probe: icmp, targets: [198.19.1.0/25]}";
    let daemon = Daemon::run(&net.monitor, config);
    daemon.until("all are up", WITHIN, |scrape| scrape.targets("up") >= 379);
    // The hosts need 190 pings a second.
    filter(&net, "", "meta l4proto { udp, icmp } limit rate over 135/second burst 50 packets drop");
    let before = daemon.scrape();
    let has_loss = || daemon.json("incidents")["incidents"][0]["kind"] == "loss";
    assert!(eventually(WITHIN, has_loss), "{}", daemon.log());
    let after = daemon.until("20 pings for each host", WITHIN, |scrape| {
        pings(scrape) > pings(&before) + 20 * 379
    });
    assert_eq!(after.changes_to("dead"), 0, "{}", daemon.log());
    let retries = after.sum("heartprobe_retries_total", &[]);
    assert!((1..=(pings(&after) - pings(&before)) / 3).contains(&retries), "{retries}");
}

#[test]
fn silent_host_takes_few_flows_of_a_firewall() {
    require_root!("nft");
    let net = Net::new();
    filter(
        &net,
        "set flows { type nf_proto . inet_service; flags dynamic; };",
        "udp dport 4862 add @flows { meta nfproto . udp sport }",
    );
    let hosts = ["198.18.64.1", "2001:db8:2::1"];
    let daemon = Daemon::run(&net.monitor, &fleet(&hosts));
    daemon.until("30 pings are missed", WITHIN, |scrape| {
        hosts.iter().all(|host| scrape.missed(host) > Some(30))
    });
    let flows = net.fleet.run("nft", &["list set inet box flows"]);
    for family in ["ipv4 . ", "ipv6 . "] {
        assert!((3..=5).contains(&flows.matches(family).count()), "{flows}");
    }
}

#[test]
fn filter_for_ip_id_0_drops_no_ping_and_no_pong() {
    require_root!("nft");
    let net = Net::new();
    let _reflector = reflect(&net.fleet);
    filter(&net, "", "ip id 0 drop");
    let replies =
        "table ip back { chain out { type filter hook output priority 0; ip id 0 drop; }; }";
    net.fleet.run("nft", &[replies]);
    for engine in ["socket".to_owned(), heartprobe_tests::config::raw_engine()] {
        let icmp = "  - {name: devices, probe: icmp, targets: [198.19.0.2]}";
        let daemon = Daemon::run(
            &net.monitor,
            &format!("engine: {engine}\n{}{icmp}", fleet(&["198.19.0.1"])),
        );
        for host in ["198.19.0.1", "198.19.0.2"] {
            daemon.until_state(host, State::Up);
            daemon.holds(host, State::Up, 8);
        }
        // Sockets would stand in for raw frames after three misses of each host.
        let missed = daemon.scrape().sum("heartprobe_pings_missed_total", &[]);
        assert!(missed < 3, "{engine}: {missed}");
    }
}

#[test]
fn replies_prove_a_link_that_no_route_names() {
    require_root!();
    let net = Net::new();
    let reflector = reflect(&net.fleet);
    net.monitor.sysctl("net/ipv4/nexthop_compat_mode", "0");
    for (id, gateway, prefix) in
        [(4, "198.18.0.2", "198.19.0.0/16"), (6, "2001:db8::2", "2001:db8:1::/48")]
    {
        net.monitor.ip(&format!("nexthop add id {id} via {gateway} dev {WIRE}"));
        net.monitor.ip(&format!("route replace {prefix} nhid {id}"));
    }
    // The second prober has only dead hosts.
    let hosts =
        fleet(&["198.19.0.1", "2001:db8:1::1"]) + "  - {name: unused, targets: [198.18.64.0/25]}";
    net.monitor.ip("route replace 198.18.64.0/18 nhid 4");
    let daemon = Daemon::run(&net.monitor, &format!("engine: auto\nprobers: 2\n{hosts}"));
    let until = |state: &str, fit| {
        daemon.until(&format!("{state}, and fit is {fit}"), WITHIN, |scrape| {
            scrape.sum("heartprobe_targets", &[("group", "test"), ("state", state)]) == 2
                && scrape.count("heartprobe_monitor_fit", &[]) == Some(fit)
        });
    };
    until("up", 1);
    drop(reflector);
    until("dead", 1);
    let _reflector = reflect(&net.fleet);
    until("up", 1);
    daemon.configure(&format!(
        "engine: auto\nprobers: 2\n{}",
        fleet(&["198.19.0.1", "2001:db8:1::1"])
    ));
    daemon.reload_and_wait();
    net.fleet.ip(&format!("link set {WIRE} down"));
    until("unknown", 0);
}
