//! The AF_XDP engine, and the checks that keep raw frames from killing a host. `hops.rs` has its next hops.

use heartprobe_tests::{
    behaviour::silent,
    config::{after, fleet, raw_engine},
    daemon::{Daemon, State, heartprobe, heartprobe_with_capabilities},
    net::{Net, WIRE},
    peer::Host,
    process::Process,
    raw::Responder,
    require_root,
};

const HOSTS: [&str; 2] = ["198.19.0.1", "2001:db8:1::1"];

/// Returns how many UDP datagrams and echo requests the sockets of a namespace have sent.
fn sent_by_sockets(net: &Net) -> u64 {
    let counters = ["UdpOutDatagrams", "Udp6OutDatagrams", "IcmpOutEchos", "Icmp6OutEchos"];
    let shown = net.monitor.run("nstat", &[&["-asz"], &counters[..]].concat());
    let count = |line: &str| line.split_whitespace().nth(1)?.parse::<u64>().ok();
    let counts: Vec<_> = shown.lines().filter_map(count).collect();
    assert_eq!(counts.len(), counters.len(), "{shown}");
    counts.iter().sum()
}

#[test]
fn every_kind_of_probe_is_sent_with_the_capabilities_of_the_unit() {
    require_root!("setpriv", "nstat");
    let net = Net::new();
    let _reflector = Process::start(&net.fleet, heartprobe().args(["reflect", "--stamp"]));
    for probe in ["heartprobe", "icmp", "stamp"] {
        let config = fleet(&HOSTS).replace("defaults: {", &format!("defaults: {{probe: {probe}, "));
        let config = format!("engine: af-xdp\n{config}");
        let daemon = Daemon::run_by(heartprobe_with_capabilities(), &net.monitor, &config);
        let hosts =
            if probe == "stamp" { ["198.19.0.1:862", "[2001:db8:1::1]:862"] } else { HOSTS };
        for host in hosts {
            daemon.until_state(host, State::Up);
        }
        let before = sent_by_sockets(&net);
        let scrape = hosts.map(|host| daemon.holds(host, State::Up, 4));
        assert_eq!(scrape[1].engine("transmit"), Some("af-xdp"));
        // A pong that a busy machine delays is followed by a check.
        assert!(sent_by_sockets(&net) - before < 4, "{probe}\n{}", daemon.log());
    }
}

#[test]
fn probers_have_queues_of_their_own_or_share_one() {
    require_root!();
    for queues in [1, 2] {
        let net = Net::new();
        net.unplug();
        net.plug_with_queues(queues);
        let wire = Responder::watch(&net.fleet);
        let config = format!("engine: af-xdp\nprobers: 2\n{}", fleet(&["198.18.64.0/25"]));
        let daemon = Daemon::run(&net.monitor, &config);
        daemon.until("raw frames to all", after(8), |_| {
            let pings = wire.pings(0, after(0)).into_iter();
            let raw = pings.filter(|ping| !ping.unfinished_checksum);
            let targets: std::collections::HashSet<_> =
                raw.map(|ping| ping.message.target).collect();
            targets.len() == 126
        });
    }
}

#[test]
fn frames_that_the_driver_drops_are_unsent() {
    require_root!();
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &format!("engine: af-xdp\n{}", fleet(&HOSTS[..1])));
    daemon.until_state(HOSTS[0], State::Up);
    // The link stays up, but a veth drops what is too long for its other end.
    net.fleet.ip(&format!("link set {WIRE} mtu 68"));
    let scrape = daemon.until_state(HOSTS[0], State::Unknown);
    assert!(scrape.sum("heartprobe_pings_unsent_total", &[]) > 0);
    daemon.until_logged("its driver drops frames; these pings count as unsent");
    let pings = daemon.scrape().pings(HOSTS[0]);
    let unsent = scrape.sum("heartprobe_pings_unsent_total", &[]);
    let scrape = daemon.until("four more are unsent", after(6), |scrape| {
        scrape.sum("heartprobe_pings_unsent_total", &[]) >= unsent + 4
    });
    assert_eq!(scrape.pings(HOSTS[0]), pings);
    net.fleet.ip(&format!("link set {WIRE} mtu 1500"));
    let scrape = daemon.until_state(HOSTS[0], State::Up);
    assert_eq!(scrape.changes_to("dead"), 0, "{}", daemon.log());
}

/// Makes the fleet require a mark that pings get only from the monitor's netfilter.
fn drop_raw_frames(net: &Net) {
    let table = |hook, rule| {
        format!(
            "table ip t {{ chain c {{ type filter hook {hook} priority 0; udp dport 4862 {rule}; }}; }}"
        )
    };
    net.monitor.run("nft", &[&table("output", "ip dscp set 46")]);
    net.fleet.run("nft", &[&table("input", "ip dscp != 46 drop")]);
}

#[test]
fn host_that_needs_a_rule_of_the_firewall_stays_up() {
    require_root!("nft");
    let net = Net::new();
    let host = Host::start(&net.fleet, HOSTS[0]);
    let config = format!("engine: {}\n{}", raw_engine(), fleet(&HOSTS[..1]));
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state(HOSTS[0], State::Up);
    drop_raw_frames(&net);
    daemon.holds(HOSTS[0], State::Up, 12);
    daemon.logged_once("answered the pings from sockets between them");
    // The last raw frames have yet to time out.
    let switched = daemon.holds(HOSTS[0], State::Up, 4);
    let missed = switched.sum("heartprobe_pings_missed_total", &[]);
    let scrape = daemon.holds(HOSTS[0], State::Up, 8);
    assert!(scrape.sum("heartprobe_pings_missed_total", &[]) < missed + 2);
    host.now(silent());
    daemon.until_state(HOSTS[0], State::Dead);
}

#[test]
fn host_that_needs_the_firewall_and_has_a_dead_path_stays_up() {
    require_root!("nft");
    for paths in [2, 4] {
        let net = Net::new();
        let _host = Host::start(&net.fleet, HOSTS[0]);
        let dead_path = format!(
            "table ip p {{ chain c {{ type filter hook input priority 0; \
             udp dport 4862 udp sport & {} == 1 drop; }}; }}",
            paths - 1
        );
        net.fleet.run("nft", &[&dead_path]);
        let engine = raw_engine();
        let fleet = fleet(&HOSTS[..1]);
        let config = format!("engine: {engine}\nsource_ports: {paths}\n{fleet}");
        let daemon = Daemon::run(&net.monitor, &config);
        daemon.until_state(HOSTS[0], State::Up);
        drop_raw_frames(&net);
        daemon.until_logged_times("answered the pings from sockets", 1, after(120));
        assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
    }
}
