//! Whom pings go to first: gateways and neighbours, as the engines for raw frames follow them. Frames on the wire tell which engine
//! sent a ping: the checksum of one from a socket is left for the card to finish.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use heartprobe_tests::{
    config::{SLACK, after, fleet, raw_engine},
    daemon::{Daemon, State},
    net::{Net, WIRE},
    peer::Host,
    process::poll,
    raw::{Captured, Responder},
    require_root,
};

const HOSTS: [&str; 2] = ["198.19.0.1", "2001:db8:1::1"];
/// On the same link as the monitor.
const GATEWAYS: [&str; 2] = ["198.18.0.2", "2001:db8::2"];

const MAC: [u8; 6] = [2, 0, 0, 0, 0, 0x99];

/// Until an unannounced change is noticed: 5 s between two checks, and three requests a second apart without an answer.
const CHECKED: Duration = Duration::from_secs(5 + 3);

fn raw_fleet(targets: &[&str]) -> String {
    format!("engine: {}\n{}", raw_engine(), fleet(targets))
}

/// Returns whether a ping was sent as a raw frame.
fn is_raw(ping: &Captured) -> bool {
    !ping.unfinished_checksum
}

/// Waits until the last ping to each target has met a condition. They need not meet it at the same time: silent targets get every
/// third ping from a socket.
fn until(
    wire: &Responder,
    daemon: &Daemon<'_>,
    targets: &[&str],
    within: Duration,
    what: &str,
    is_so: impl Fn(&Captured) -> bool,
) {
    let last = |target: &str| {
        let target = target.parse().ok();
        let mut pings = wire.pings(0, Duration::ZERO).into_iter().rev();
        pings.find(|ping| Some(ping.datagram.destination.ip()) == target)
    };
    let mut pending = targets.to_vec();
    let all = || {
        pending.retain(|target| !last(target).is_some_and(|ping| is_so(&ping)));
        pending.is_empty().then_some(())
    };
    poll(within, all).unwrap_or_else(|| {
        let last: Vec<_> = pending.iter().map(|target| last(target)).collect();
        panic!("not within {within:?}: {what}\n{last:?}\n{}", daemon.log());
    });
}

#[test]
fn pings_use_sockets_until_the_neighbour_is_known() {
    require_root!();
    let net = Net::new();
    let targets = [HOSTS, GATEWAYS].concat();
    let _hosts: Vec<_> = targets.iter().map(|host| Host::start(&net.fleet, host)).collect();
    net.monitor.ip(&format!("neigh flush dev {WIRE}"));
    let wire = Responder::watch(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &raw_fleet(&targets));
    until(&wire, &daemon, &targets, after(8), "as raw frames", is_raw);
    for target in &targets {
        daemon.until_state(target, State::Up);
    }
    let pings = wire.pings(1, after(1));
    assert!(!is_raw(&pings[0]), "nobody was known at first");

    // Whom nobody answers for is left to the sockets, and the others are not.
    net.monitor.ip(&format!("neigh del {} dev {WIRE}", GATEWAYS[0]));
    net.fleet.ip(&format!("addr del 198.18.0.2/24 dev {WIRE}"));
    daemon.until_state(GATEWAYS[0], State::Dead);
    net.fleet.ip(&format!("addr add 198.18.0.2/24 dev {WIRE}"));
    until(&wire, &daemon, &targets, after(12), "all as raw frames again", is_raw);
}

/// The gateway gets another Ethernet address, and tells everybody or nobody.
fn a_new_address_is_followed(is_announced: bool) {
    let net = Net::new();
    let announce = if is_announced { "1" } else { "0" };
    net.fleet.sysctl(&format!("net/ipv4/conf/{WIRE}/arp_notify"), announce);
    net.fleet.sysctl(&format!("net/ipv6/conf/{WIRE}/ndisc_notify"), announce);
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let wire = Responder::watch(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &raw_fleet(&HOSTS));
    until(&wire, &daemon, &HOSTS, after(8), "as raw frames", is_raw);

    net.fleet.ip(&format!("link set {WIRE} address 02:00:00:00:00:99"));
    let within = if is_announced { after(1) } else { CHECKED + after(4) };
    until(&wire, &daemon, &HOSTS, within, "to the new address", |ping| {
        is_raw(ping) && ping.datagram.destination_mac == MAC
    });
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    if is_announced {
        assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
    }
}

#[test]
fn announced_change_of_a_gateway_address_is_followed() {
    require_root!();
    a_new_address_is_followed(true);
}

#[test]
fn unannounced_change_of_a_gateway_address_is_noticed() {
    require_root!();
    a_new_address_is_followed(false);
}

/// With sockets the kernel itself knows the neighbours, and would trust an old address for up to a minute.
#[test]
fn host_with_a_replaced_card_is_not_dead() {
    require_root!();
    let net = Net::new();
    for (family, announcement) in [("ipv4", "arp_notify"), ("ipv6", "ndisc_notify")] {
        net.fleet.sysctl(&format!("net/{family}/conf/{WIRE}/{announcement}"), "0");
    }
    let _hosts = GATEWAYS.map(|host| Host::start(&net.fleet, host));
    // Ten seconds until a host is dead.
    let patient = fleet(&GATEWAYS).replace("defaults: {", "defaults: {dead_after: 40, ");
    let daemon = Daemon::run(&net.monitor, &format!("engine: socket\n{patient}"));
    for host in GATEWAYS {
        daemon.until_state(host, State::Up);
    }
    net.fleet.ip(&format!("link set {WIRE} address 02:00:00:00:00:99"));
    for host in GATEWAYS {
        daemon.until_state(host, State::Critical);
    }
    daemon.until("both answer again", CHECKED + after(4), |scrape| {
        let is_up = |host: &&str| scrape.state(host) == Some(State::Up);
        GATEWAYS.iter().all(is_up)
    });
    assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
}

#[test]
fn better_route_is_used_while_it_exists() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOSTS[0]);
    let host = &HOSTS[..1];
    let wire = Responder::watch(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &raw_fleet(host));
    let until = |what: &str, is_so: fn(&Captured) -> bool| {
        until(&wire, &daemon, host, after(8), what, is_so);
    };
    until("as raw frames", is_raw);

    // A gateway that only the frames tell of.
    net.monitor.ip(&format!("neigh add 198.18.0.9 lladdr 02:00:00:00:00:99 dev {WIRE}"));
    net.monitor.ip(&format!("route add {}/32 via 198.18.0.9", HOSTS[0]));
    until("to the better gateway", |ping| is_raw(ping) && ping.datagram.destination_mac == MAC);
    net.monitor.ip(&format!("route del {}/32", HOSTS[0]));
    until("to the first again", |ping| is_raw(ping) && ping.datagram.destination_mac != MAC);
    daemon.until_state(HOSTS[0], State::Up);
}

#[test]
fn new_targets_follow_earlier_and_later_routes() {
    require_root!();
    let net = Net::new();
    let targets = ["198.19.0.1", "198.19.0.2", "198.19.0.3", "198.19.0.5"];
    let _hosts = targets.map(|host| Host::start(&net.fleet, host));
    let wire = Responder::watch(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &raw_fleet(&targets[..2]));
    let until = |target: usize, is_rerouted: bool| {
        let is_so =
            |ping: &Captured| is_raw(ping) && (ping.datagram.destination_mac == MAC) == is_rerouted;
        until(&wire, &daemon, &[targets[target]], after(8), "by its route", is_so);
    };
    net.monitor.ip(&format!("neigh add 198.18.0.9 lladdr 02:00:00:00:00:99 dev {WIRE}"));
    net.monitor.ip(&format!("nexthop add id 9 via 198.18.0.9 dev {WIRE}"));
    // The end of IPv6's duplicate address detection would have all routes read anyway.
    let is_settled = || net.monitor.ip("addr show tentative").is_empty().then_some(());
    poll(after(20), is_settled).expect("the addresses are unique");
    daemon.until_state(targets[0], State::Up);
    daemon.holds(targets[0], State::Up, 2);

    daemon.reload(&raw_fleet(&targets[..3]));
    until(2, false);
    net.monitor.ip(&format!("route add {} nhid 9", targets[2]));
    until(2, true);

    net.monitor.ip(&format!("route add {} nhid 9", targets[3]));
    daemon.reload(&raw_fleet(&targets));
    until(3, true);

    // The kernel removes the routes without a message about them.
    net.monitor.ip("nexthop del id 9");
    until(3, false);
}

/// Waits until a target gets no raw frames any more: a silent one would get them for two pings of three.
fn until_only_sockets(wire: &Responder, daemon: &Daemon<'_>, target: &str) -> Vec<Captured> {
    let last = || {
        let mut pings = wire.pings(0, Duration::ZERO);
        pings.retain(|ping| Some(ping.datagram.destination.ip()) == target.parse().ok());
        let last = pings.split_off(pings.len().checked_sub(4)?);
        (!last.iter().any(is_raw)).then_some(last)
    };
    poll(after(12), last).unwrap_or_else(|| panic!("raw frames to {target}\n{}", daemon.log()))
}

#[test]
fn targets_of_another_routing_table_use_sockets() {
    require_root!();
    let net = Net::new();
    let targets = ["198.19.0.1", "198.19.0.2", "198.19.0.3"];
    let _hosts = targets.map(|host| Host::start(&net.fleet, host));
    let wire = Responder::watch(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &raw_fleet(&targets));
    until(&wire, &daemon, &targets, after(8), "as raw frames", is_raw);

    // Neither the first nor the last target of their route in the main table.
    net.monitor.ip(&format!("neigh add 198.18.0.9 lladdr 02:00:00:00:00:99 dev {WIRE}"));
    net.monitor.ip("route add 198.19.0.2/32 via 198.18.0.9 table 52");
    net.monitor.ip("rule add lookup 52");
    let pings = until_only_sockets(&wire, &daemon, targets[1]);
    assert_eq!(pings[3].datagram.destination_mac, MAC);
    let others = [targets[0], targets[2]];
    until(&wire, &daemon, &others, after(8), "the others", is_raw);
    daemon.logged_once("policy routing or IPsec may send them another way");

    net.monitor.ip("rule del lookup 52");
    until(&wire, &daemon, &targets, after(8), "without the rule", is_raw);
}

#[test]
fn no_ping_bypasses_an_ipsec_policy() {
    require_root!();
    let net = Net::new();
    let protected = HOSTS;
    let plain = "198.19.0.2";
    let targets = [protected[0], protected[1], plain];
    let _hosts = targets.map(|host| Host::start(&net.fleet, host));
    // Without a key exchange, the kernel sends nothing for these policies.
    let policy = |change: &str, host: &str, rest: &str| {
        net.monitor.ip(&format!("xfrm policy {change} dst {host} dir out {rest}"));
    };
    policy("add", protected[0], "tmpl proto esp mode transport");
    policy("add", plain, "action allow");
    let wire = Responder::watch(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &raw_fleet(&targets));
    until(&wire, &daemon, &targets[1..], after(8), "as raw frames", is_raw);
    daemon.holds(plain, State::Up, 4);
    let is_protected = |ping: &Captured| ping.datagram.destination.ip().to_string() == protected[0];
    assert!(!wire.pings(0, Duration::ZERO).iter().any(is_protected));

    policy("add", protected[1], "action block");
    daemon.until_state(protected[1], State::Unknown);
    policy("delete", protected[0], "");
    until(&wire, &daemon, &targets[..1], after(8), "unprotected", is_raw);
}

#[test]
fn source_address_matches_the_choice_of_the_kernel() {
    require_root!();
    let net = Net::new();
    let wire = Responder::watch(&net.fleet);
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &raw_fleet(&HOSTS));
    until(&wire, &daemon, &HOSTS, after(8), "as raw frames", is_raw);

    net.monitor.ip("addr add 198.18.9.9/32 dev lo");
    net.monitor.ip("route change 198.19.0.0/16 via 198.18.0.2 src 198.18.9.9");
    net.fleet.ip("route add 198.18.9.9/32 via 198.18.0.1");
    net.monitor.ip("addr add 2001:db8::99/128 dev lo nodad");
    net.monitor.ip("-6 route change 2001:db8:1::/48 via 2001:db8::2 src 2001:db8::99");
    net.fleet.ip("-6 route add 2001:db8::99/128 via 2001:db8::1");
    let sources = ["198.18.9.9", "2001:db8::99"].map(|source| source.parse().ok());
    until(&wire, &daemon, &HOSTS, after(8), "from the new source", |ping| {
        is_raw(ping) && sources.contains(&Some(ping.datagram.source.ip()))
    });
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
}

#[test]
fn ipv4_route_may_have_an_ipv6_gateway() {
    require_root!();
    let net = Net::new();
    let host = &HOSTS[..1];
    let _host = Host::start(&net.fleet, host[0]);
    net.monitor.ip(&format!("route replace 198.19.0.0/16 via inet6 2001:db8::2 dev {WIRE}"));
    let wire = Responder::watch(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &raw_fleet(host));
    until(&wire, &daemon, host, after(8), "as raw frames", is_raw);
    daemon.until_state(host[0], State::Up);
}

#[test]
fn each_target_uses_one_path_of_a_multipath_route() {
    require_root!();
    let net = Net::new();
    let wire = Responder::watch(&net.fleet);
    net.monitor.ip(&format!("neigh add 198.18.0.9 lladdr 02:00:00:00:00:99 dev {WIRE}"));
    net.monitor.ip("route replace 198.19.0.0/16 nexthop via 198.18.0.2 nexthop via 198.18.0.9");
    let targets: Vec<_> = (1..=16).map(|host| format!("198.19.0.{host}")).collect();
    let targets: Vec<_> = targets.iter().map(String::as_str).collect();
    let daemon = Daemon::run(&net.monitor, &raw_fleet(&targets));
    until(&wire, &daemon, &targets, after(8), "as raw frames", is_raw);
    let start = wire.pings(1, after(1)).len();
    let pings = wire.pings(start + 16 * 4, after(8));
    let mut taken: HashMap<_, HashSet<_>> = HashMap::new();
    // The last pings of the sockets may still be on their way.
    for ping in pings[start..].iter().filter(|ping| is_raw(ping)) {
        let macs = taken.entry(ping.datagram.destination).or_default();
        macs.insert(ping.datagram.destination_mac == MAC);
    }
    assert!(taken.values().all(|macs| macs.len() == 1), "{taken:?}");
    let by_one = taken.values().filter(|macs| macs.contains(&true)).count();
    assert!((1..16).contains(&by_one), "{taken:?}");
}

#[test]
fn returned_interface_is_used_again() {
    require_root!();
    let net = Net::new();
    let host = HOSTS[0];
    let _host = Host::start(&net.fleet, host);
    let daemon = Daemon::run(&net.monitor, &raw_fleet(&[host]));
    let sent = |what| {
        let wire = Responder::watch(&net.fleet);
        // An interface that could not send is asked again each five seconds.
        let within = Duration::from_secs(5) + after(8);
        until(&wire, &daemon, &[host], within, what, is_raw);
    };
    sent("as raw frames");
    net.unplug();
    daemon.until_state(host, State::Unknown);
    net.plug();
    sent("by the new interface");
    for side in [&net.monitor, &net.fleet] {
        side.ip(&format!("link set {WIRE} down"));
        daemon.until_state(host, State::Unknown);
        side.ip(&format!("link set {WIRE} up"));
        net.route();
        daemon.until_state(host, State::Up);
        sent("by the interface that was down");
    }
    assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
}

#[test]
fn interface_with_a_small_mtu_is_left_to_the_sockets() {
    require_root!();
    let net = Net::new();
    let host = &HOSTS[..1];
    let _host = Host::start(&net.fleet, host[0]);
    let wire = Responder::watch(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &raw_fleet(host));
    until(&wire, &daemon, host, after(8), "as raw frames", is_raw);
    net.monitor.ip(&format!("link set {WIRE} mtu 91"));
    daemon.until_state(host[0], State::Unknown);
    daemon.until_logged("MTU is below 92 bytes");
    net.monitor.ip(&format!("link set {WIRE} mtu 92"));
    daemon.until_state(host[0], State::Up);
    assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
}

#[test]
fn both_engines_use_the_configured_dscp() {
    require_root!();
    for engine in [&raw_engine(), "socket"] {
        let net = Net::new();
        let wire = Responder::watch(&net.fleet);
        let config = |dscp| format!("engine: {engine}\ndscp: {dscp}\n{}", fleet(&HOSTS));
        let daemon = Daemon::run(&net.monitor, &config(46));
        for (dscp, traffic_class) in [(46, 0xb8), (10, 0x28)] {
            daemon.reload(&config(dscp));
            let within = after(8) + SLACK;
            until(&wire, &daemon, &HOSTS, within, engine, |ping| {
                is_raw(ping) == (engine != "socket") && ping.datagram.traffic_class == traffic_class
            });
        }
    }
}
