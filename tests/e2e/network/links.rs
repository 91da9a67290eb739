//! A fault of one of the monitor's links hides nothing behind another, and kills nothing.

use std::{path::Path, thread, time::Duration};

use heartprobe_tests::{
    behaviour::silent,
    bpf::xdp_mode,
    config::{after, fleet},
    daemon::{Daemon, State},
    junk::{Flood, Junk, PING_PORT},
    metrics::Scrape,
    net::{Net, WIRE},
    packet::Frames,
    peer::Host,
    require_root,
    server::Server,
    service::Service,
    worker::Worker,
};
use rustix::process::Signal;

const HOST: &str = "198.19.0.1";
const OTHER: &str = "198.19.2.1";

/// Adds the link `wan2`, on which the monitor is 198.18.2.1 and the fleet's router 198.18.2.2.
fn plug_second_link(net: &Net) {
    let fleet = net.fleet.name();
    net.monitor.ip(&format!("link add wan2 type veth peer name wan2 netns {fleet}"));
    for (side, host) in [(&net.monitor, 1), (&net.fleet, 2)] {
        side.ip(&format!("addr add 198.18.2.{host}/24 dev wan2"));
        side.ip("link set wan2 up");
    }
    for interface in ["all", "wan2"] {
        net.monitor.sysctl(&format!("net/ipv4/conf/{interface}/rp_filter"), "0");
    }
}

fn timing(daemon: &Daemon<'_>) -> String {
    daemon.json("summary")["timing"].to_string()
}

#[test]
fn second_uplink_stays_watched_when_the_first_loses_its_carrier() {
    require_root!();
    let ways = [("from 198.18.2.1", "source_address: 198.18.2.1,"), ("to 198.19.2.0/24", "")];
    for (selector, keys) in ways {
        let net = Net::new();
        plug_second_link(&net);
        net.monitor.ip("route add 198.19.0.0/16 via 198.18.2.2 table 2");
        net.monitor.ip(&format!("rule add {selector} lookup 2"));
        let [_first, second] = [HOST, OTHER].map(|host| Host::start(&net.fleet, host));
        let config = format!("{}  - {{name: second, {keys} targets: [{OTHER}]}}\n", fleet(&[HOST]));
        let daemon = Daemon::run(&net.monitor, &config);
        daemon.until_state(HOST, State::Up);
        daemon.until_state(OTHER, State::Up);
        assert!(timing(&daemon).contains("by sockets on wan2"), "{}", daemon.log());

        // The host dies first, so that no reply can prove its link.
        second.now(silent());
        net.fleet.ip(&format!("link set {WIRE} down"));
        daemon.until_state(OTHER, State::Dead);
        let scrape = daemon.until_state(HOST, State::Unknown);
        assert_eq!(scrape.changes_to("dead"), 1, "{}", daemon.log());
        let link_down = [("reason", "link-down")];
        let mut unfit = scrape.all("heartprobe_monitor_unfit", &link_down);
        assert!(unfit.any(|sample| sample.value == 0.0), "{}", daemon.log());
    }
}

#[test]
fn bridge_hides_the_hosts_behind_its_failed_uplink_but_no_guest() {
    require_root!();
    let net = Net::new();
    let monitor = &net.monitor;
    let guests = ["198.18.0.11", "198.18.0.12", "198.18.0.13"];
    monitor.ip(&format!("addr flush dev {WIRE}"));
    monitor.ip("link add br0 up type bridge");
    monitor.ip(&format!("link set {WIRE} master br0"));
    monitor.ip("addr add 198.18.0.1/24 dev br0");
    monitor.ip("route add 198.19.0.0/16 via 198.18.0.2");
    let machines = [0, 1, 2].map(|number| {
        let machine = monitor.attach(&format!("guest{number}"));
        monitor.ip(&format!("link set guest{number} master br0"));
        machine.ip(&format!("addr add {}/24 dev {WIRE}", guests[number]));
        machine
    });
    let targets = [HOST, guests[0], guests[1], guests[2]];
    let config = fleet(&targets).replace("late_after:", "probe: icmp, late_after:");
    net.reject_pings(true);
    let daemon = Daemon::run(monitor, &config);
    for target in targets {
        daemon.until_state(target, State::Up);
    }
    daemon.holds(HOST, State::Up, 40);

    machines[0].ip(&format!("link set {WIRE} down"));
    daemon.until_state(guests[0], State::Dead);
    net.fleet.ip(&format!("link set {WIRE} down"));
    daemon.until_state(HOST, State::Unknown);
    daemon.holds(HOST, State::Unknown, 12);
    machines[1].ip(&format!("link set {WIRE} down"));
    daemon.until_state(guests[1], State::Dead);
    net.fleet.ip(&format!("link set {WIRE} up"));
    let scrape = daemon.until_state(HOST, State::Up);
    assert_eq!(scrape.changes_to("dead"), 2, "{}", daemon.log());
}

#[test]
fn unused_interface_whose_index_has_the_same_low_bits_hides_no_death() {
    require_root!();
    let net = Net::new();
    let (host, daemon) = Host::watched(&net, HOST, &fleet(&[HOST]));
    let wire = net.monitor.ip(&format!("-oneline link show dev {WIRE}"));
    let index: u32 = wire.split_once(':').unwrap().0.parse().unwrap();
    net.monitor.ip(&format!("link add idle0 index {} type bridge", index + 65_536));
    daemon.holds(HOST, State::Up, 4);
    net.monitor.ip("link del idle0");
    daemon.holds(HOST, State::Up, 4);
    host.now(silent());
    let scrape = daemon.until_state(HOST, State::Dead);
    assert_eq!(scrape.changes_to("unknown"), 0, "{}", daemon.log());
}

#[test]
fn interface_that_is_recreated_three_times_kills_no_service() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let services = "session_timeout: 2s, services: [web], late_after:";
    let _sender = Service::of(HOST, "web").start(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]).replace("late_after:", services));
    for _ in 0..3 {
        daemon.until_service(HOST, "web", State::Up, after(20));
        // By then, eBPF receives the heartbeats.
        daemon.until_state(HOST, State::Up);
        daemon.holds(HOST, State::Up, 12);
        net.unplug();
        daemon.until_service(HOST, "web", State::Unknown, after(12));
        let errors = |scrape: &Scrape| scrape.sum("heartprobe_send_errors_total", &[]);
        let before = errors(&daemon.scrape());
        let scrape =
            daemon.until("a session has passed", after(10), |scrape| errors(scrape) >= before + 8);
        assert_eq!(scrape.service_state(HOST, "web"), Some(State::Unknown), "{}", daemon.log());
        net.plug();
    }
}

#[test]
fn wider_route_that_takes_over_from_a_removed_link_kills_no_host() {
    require_root!();
    let net = Net::new();
    plug_second_link(&net);
    // The route leads to the test's own fleet, which drops all that comes by it.
    net.monitor.ip("route add 198.18.0.0/15 via 198.18.2.2");
    net.fleet.ip("route add blackhole 198.18.2.1/32");
    let target = "198.19.0.1:80";
    let _server = Server::start(&net.fleet, target, None);
    let config = fleet(&[HOST]).replace("late_after:", "probe: tcp, port: 80, late_after:");
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state(target, State::Up);
    net.unplug();
    daemon.until_state(target, State::Unknown);
    let scrape = daemon.holds(target, State::Unknown, 12);
    assert_eq!(scrape.changes_to("dead"), 0, "{}", daemon.log());
}

#[test]
fn frames_of_an_unknown_protocol_excuse_no_missed_ping() {
    require_root!();
    for (gro, xdp) in [("off", "off"), ("on", "tc"), ("off", "native")] {
        let net = Net::new();
        net.monitor.run("ethtool", &["-K", WIRE, "gro", gro]);
        let (host, daemon) = Host::watched(&net, HOST, &format!("xdp: {xdp}\n{}", fleet(&[HOST])));
        daemon.until("the hook is in use", after(40), |scrape| {
            xdp == "off" || scrape.engine("receive").is_some_and(|hook| hook.ends_with(xdp))
        });
        let frames = Frames::open(&net.fleet);
        let stray = [&[0xff; 6][..], &[2, 0, 0, 0, 0, 9], &[0x88, 0xe1], &[0; 46]].concat();
        let _router = Worker::repeat(move || {
            frames.send_all(&vec![stray.clone(); 20]);
            thread::sleep(Duration::from_millis(10));
        });
        daemon.holds(HOST, State::Up, 12);
        host.now(silent());
        let scrape = daemon.until_state(HOST, State::Dead);
        assert_eq!(scrape.changes_to("unknown"), 0, "{}", daemon.log());
        assert!(daemon.lines_with("loses frames").is_empty(), "{}", daemon.log());
    }
}

#[test]
fn replies_from_the_monitors_own_address_do_not_end_native_xdp() {
    require_root!();
    let net = Net::new();
    plug_second_link(&net);
    net.monitor.ip("route add 198.19.2.0/24 via 198.18.2.2");
    let own = "198.18.0.1";
    let _reflector = Host::start(&net.monitor, own);
    let timing = "interval: 20ms, timeout: 20ms, late_after: 19ms";
    let config = format!(
        "source_port: {PING_PORT}\n{}  - {{name: own, {timing}, targets: [{own}]}}\n",
        fleet(&[HOST, OTHER])
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let flood = Flood::start(&net, &[Junk::ForgedPongs]);
    let scrape =
        daemon.until("native XDP", Duration::from_mins(1), |_| xdp_mode(&net.monitor).is_some());
    drop(flood);
    // The monitor decides after three checks, two seconds apart, and 100 replies.
    let enough = scrape.pongs(own).unwrap() + 600;
    daemon.until("enough replies", Duration::from_mins(1), |scrape| {
        scrape.pongs(own) >= Some(enough)
    });
    assert!(xdp_mode(&net.monitor).is_some(), "{}", daemon.log());
}

#[test]
fn timing_is_reported_if_all_groups_have_a_source_interface() {
    require_root!();
    let net = Net::new();
    let keys = format!("source_interface: {WIRE}, late_after:");
    let (_host, daemon) = Host::watched(&net, HOST, &fleet(&[HOST]).replace("late_after:", &keys));
    daemon.until_logged("replies are timed by sockets: only `source_interface`");
    let scrape =
        daemon.until("the engine is known", after(4), |scrape| scrape.engine("receive").is_some());
    assert_eq!(scrape.engine("receive"), Some("socket"));
    assert!(timing(&daemon).contains("timed by sockets on hp0"), "{}", timing(&daemon));
}

#[test]
fn switch_port_that_does_not_forward_yet_kills_no_host() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    daemon.until_state(HOST, State::Up);
    // The kernel also keeps its neighbours if the carrier returns before it has looked.
    let eviction = "net/ipv4/conf/all/arp_evict_nocarrier";
    if Path::new("/proc/sys").join(eviction).exists() {
        net.monitor.sysctl(eviction, "0");
    }
    net.fleet.ip(&format!("link set {WIRE} down"));
    drop(host);
    net.fleet.ip(&format!("link set {WIRE} arp off up"));
    daemon.until_state(HOST, State::Unknown);
    thread::sleep(Duration::from_secs(5));
    assert_eq!(daemon.lines_with("-> dead"), [""; 0]);

    let daemon = daemon.restart(Signal::TERM);
    thread::sleep(Duration::from_secs(3));
    assert_eq!(daemon.scrape().state(HOST), Some(State::Pending));

    // The gateway's answer shows that the silence is the host's own.
    net.fleet.ip(&format!("link set {WIRE} arp on"));
    daemon.until("it is dead", Duration::from_secs(30), |scrape| {
        scrape.state(HOST) == Some(State::Dead)
    });
}
