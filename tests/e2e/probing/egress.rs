//! A group's address family, source address, interface and DSCP.

use heartprobe_tests::{
    config::{after, raw_engine},
    daemon::{Daemon, State},
    dns::Dns,
    metrics::Scrape,
    net::Net,
    peer::Host,
    require_root,
    server::Server,
};

const DEFAULTS: &str = "defaults: {interval: 250ms, timeout: 200ms, late_after: 200ms}\ngroups:\n";

const PROBES: [&str; 4] = ["heartprobe", "icmp", "tcp, port: 80", "http"];

/// Returns a group for each kind of probe, with these keys and the label `way`.
fn groups(way: &str, keys: &str) -> String {
    let group = |(number, probe)| {
        format!("  - {{name: {way}-{number}, labels: {{way: {way}}}, probe: {probe}, {keys}}}\n")
    };
    PROBES.into_iter().enumerate().map(group).collect()
}

/// Waits until the targets of all probes with this label are in this state.
#[track_caller]
fn until_all(daemon: &Daemon<'_>, way: &str, state: State) {
    daemon.until(&format!("{way} is {state:?}"), after(12), |scrape: &Scrape| {
        let labels = [("way", way)];
        let states = scrape.all("heartprobe_target_state", &labels);
        states.filter(|sample| State::of(sample.value as u64) == Some(state)).count()
            == PROBES.len()
    });
}

#[test]
fn one_name_is_watched_by_both_families_with_their_own_source_and_dscp() {
    require_root!("nft");
    let net = Net::new();
    let _hosts = ["198.19.0.1", "2001:db8:1::1"].map(|host| Host::start(&net.fleet, host));
    let _server = Server::start(&net.fleet, "[::]:80", None);
    net.monitor.ip("addr add 198.18.0.9/24 dev hp0");
    net.monitor.ip("addr add 2001:db8::9/64 dev hp0 nodad preferred_lft 0");
    let dns = Dns::start(&net.monitor);
    dns.write("hosts", "198.19.0.1 a.example\n2001:db8:1::1 a.example\n");
    let rules = [
        "add table inet f",
        "add chain inet f c { type filter hook input priority 0; }",
        "add rule inet f c ip daddr 198.19.0.1 ip saddr 198.18.0.9 ip dscp 46 accept",
        "add rule inet f c ip6 daddr 2001:db8:1::1 ip6 saddr 2001:db8::9 ip6 dscp 10 accept",
        "add rule inet f c ip daddr 198.19.0.1 drop",
        "add rule inet f c ip6 daddr 2001:db8:1::1 drop",
    ];
    net.fleet.run("nft", &[&rules.join("; ")]);
    let config = [
        format!("engine: {}\ndscp: 10\n{DEFAULTS}", raw_engine()),
        groups("four", "source_address: 198.18.0.9, dscp: 46, targets: [a.example]"),
        groups("six", "address_family: ipv6, source_address: '2001:db8::9', targets: [a.example]"),
        groups("marked", "dscp: 10, source_address: '2001:db8::9', targets: [a.example]"),
        groups("usual", "targets: [a.example]"),
        groups("foreign", "source_address: 198.18.0.77, targets: [a.example]"),
    ];
    let daemon = Daemon::run_by(dns.heartprobe(), &net.monitor, &config.concat());
    for way in ["four", "six", "marked"] {
        until_all(&daemon, way, State::Up);
    }
    until_all(&daemon, "usual", State::Dead);
    until_all(&daemon, "foreign", State::Unknown);
}

#[test]
fn one_host_is_watched_over_two_uplinks() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, "198.19.0.1");
    let _server = Server::start(&net.fleet, "198.19.0.1:80", None);
    let plug = || {
        net.monitor.ip(&format!("link add up2 type veth peer name up2 netns {}", net.fleet.name()));
        for (side, host) in [(&net.monitor, 1), (&net.fleet, 2)] {
            side.ip(&format!("addr add 198.18.2.{host}/24 dev up2"));
            side.ip("link set up2 up");
        }
        for interface in ["all", "up2"] {
            net.monitor.sysctl(&format!("net/ipv4/conf/{interface}/rp_filter"), "0");
        }
        net.monitor.ip("route add 198.19.0.0/16 via 198.18.2.2 metric 200");
    };
    let config = [
        DEFAULTS.to_owned(),
        groups("first", "targets: [198.19.0.1]"),
        groups("second", "source_interface: up2, targets: [198.19.0.1]"),
    ];
    let daemon = Daemon::run(&net.monitor, &config.concat());
    until_all(&daemon, "second", State::Unknown);
    daemon.until_logged("cannot use source_interface up2");
    plug();
    until_all(&daemon, "second", State::Up);

    // The monitor's own link is down.
    net.fleet.ip("link set up2 down");
    until_all(&daemon, "second", State::Unknown);
    assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
    net.monitor.ip("link del up2");
    plug();
    until_all(&daemon, "second", State::Up);

    // The provider has an outage.
    net.fleet.ip("route add blackhole 198.18.2.1/32");
    until_all(&daemon, "second", State::Dead);
    until_all(&daemon, "first", State::Up);
}
