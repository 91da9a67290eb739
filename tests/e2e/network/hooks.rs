//! Where eBPF receives: at TC ingress, which disturbs nothing, or by XDP, which may reset the NIC.

use std::time::Duration;

use heartprobe_tests::{
    bpf::{xdp_mode, xdp_program},
    config::{after, fleet},
    daemon::{Daemon, State, heartprobe},
    junk::{Flood, Junk, PING_PORT},
    net::{Net, WIRE},
    peer::Host,
    process::{Process, poll},
    require_root,
    tunnel::Tunnel,
};

const HOST: &str = "198.19.0.1";

/// Drops every pong that reaches the monitor's network stack, so that only eBPF can receive it.
fn block_sockets(net: &Net) {
    let rule = "table inet t { chain c { type filter hook prerouting priority 0; udp sport 4862 drop; }; }";
    net.monitor.run("nft", &[rule]);
}

#[test]
fn tc_is_the_default_and_leaves_xdp_and_gro_alone() {
    require_root!("nft");
    let net = Net::new();
    net.monitor.run("ethtool", &["-K", WIRE, "gro", "on"]);
    let features = || net.monitor.run("ethtool", &["-k", WIRE]);
    let before = features();
    block_sockets(&net);
    let _host = Host::start(&net.fleet, HOST);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let scrape = daemon.until_state(HOST, State::Up);
    assert_eq!(scrape.engine("receive"), Some("tc"));
    assert_eq!((xdp_mode(&net.monitor), features()), (None, before));

    let _other = Process::start(&net.monitor, heartprobe().args(["reflect", "--xdp", WIRE]));
    poll(after(20), || xdp_mode(&net.monitor)).expect("another XDP program can be attached");
    daemon.holds(HOST, State::Up, 4);
}

#[test]
fn tc_receives_in_a_tunnel() {
    require_root!("nft");
    let net = Net::new();
    let _tunnel = Tunnel::start(&net);
    block_sockets(&net);
    let hosts = [HOST, "2001:db8:1::1"];
    let _hosts = hosts.map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &fleet(&hosts));
    for host in hosts {
        let scrape = daemon.until_state(host, State::Up);
        let engine = [("interface", Tunnel::NAME), ("receive", "tc")];
        assert_eq!(scrape.metric("heartprobe_engine_info", &engine), Some(1.0));
    }
}

#[test]
fn native_xdp_works_with_jumbo_frames() {
    require_root!();
    let net = Net::new();
    for side in [&net.monitor, &net.fleet] {
        side.ip(&format!("link set {WIRE} mtu 9000"));
    }
    let native = ["reflect", "--xdp", WIRE, "--xdp-mode", "native"];
    let _reflector = Process::start(&net.fleet, heartprobe().args(native));
    let daemon = Daemon::run(&net.monitor, &format!("xdp: native\n{}", fleet(&[HOST])));
    let scrape = daemon.until_state(HOST, State::Up);
    assert_eq!(scrape.engine("receive"), Some("xdp-native"));
    poll(after(20), || xdp_mode(&net.fleet)).expect("the reflector has XDP, too");
}

#[test]
fn driver_without_xdp_stays_at_tc_and_the_log_says_why() {
    require_root!();
    let net = Net::new();
    net.monitor.ip("link add bridge type bridge");
    net.monitor.ip("link set bridge up");
    net.monitor.ip("route replace 198.18.64.0/18 dev bridge");
    let crowd = "interval: 10ms, timeout: 10ms, late_after: 9ms, targets: [198.18.64.0/21]";
    let daemon = Daemon::run(&net.monitor, &format!("groups: [{{name: crowd, {crowd}}}]"));
    let engine = [("receive", "tc"), ("receive_reason", "unavailable")];
    daemon.until("it receives at TC", after(4), |scrape| {
        scrape.metric("heartprobe_engine_info", &engine) == Some(1.0)
    });
    daemon.until_logged("its driver has no XDP");
}

#[test]
fn flood_calls_for_native_xdp() {
    require_root!();
    let net = Net::new();
    let config = format!("source_port: {PING_PORT}\n{}", fleet(&[HOST]));
    let (_host, daemon) = Host::watched(&net, HOST, &config);
    let flood = Flood::start(&net, &[Junk::ForgedPongs]);
    let scrape = daemon.until("native XDP", Duration::from_mins(1), |scrape| {
        scrape.engine("receive") == Some("xdp-native")
    });
    drop(flood);
    assert_eq!(scrape.engine("receive_reason"), Some("flood"));
    assert_eq!(scrape.changes_to("dead"), 0, "{}", daemon.log());
}

/// Many drivers drop the carrier when XDP is attached or detached, and systemd-networkd then removes the addresses.
#[test]
fn xdp_stays_attached_without_carrier_and_routes() {
    require_root!();
    let net = Net::new();
    let (_host, daemon) = Host::watched(&net, HOST, &format!("xdp: native\n{}", fleet(&[HOST])));
    let program = xdp_program(&net.monitor).expect("XDP is attached");

    net.fleet.ip(&format!("link set {WIRE} down"));
    net.monitor.ip(&format!("addr flush dev {WIRE}"));
    daemon.until("the wire is unused", after(4), |scrape| scrape.engine("receive").is_none());
    assert_eq!(xdp_program(&net.monitor), Some(program));
    net.fleet.ip(&format!("link set {WIRE} up"));
    daemon.until_logged("no longer used");
    assert_eq!(xdp_program(&net.monitor), Some(program));

    net.monitor.ip(&format!("addr add 198.18.0.1/24 dev {WIRE}"));
    net.route();
    daemon.until_state(HOST, State::Up);
    assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
}
