//! Hosts on which nothing is installed, pinged by ICMP.

use std::{
    collections::HashSet,
    net::{Ipv4Addr, SocketAddr},
    process::Command,
    time::Duration,
};

use heartprobe_tests::{
    config::{after, fleet},
    daemon::{Daemon, State, heartprobe, heartprobe_as_nobody},
    icmp::{EchoHosts, IcmpMessage},
    net::Net,
    process::Process,
    require_root,
    service::Service,
};
use socket2::{Domain, Protocol, Socket, Type};

const HOST: &str = "198.19.0.1";
const HOST_V6: &str = "2001:db8:1::1";

/// The sysctl that lets all users ping.
const GROUPS: &str = "net/ipv4/ping_group_range";

/// As [`fleet`], pinged by ICMP.
fn pinged(targets: &[&str]) -> String {
    fleet(targets).replace("late_after:", "probe: icmp, late_after:")
}

#[test]
fn hosts_without_a_reflector_are_up() {
    require_root!();
    for (program, groups, xdp) in [
        (heartprobe(), "1 0", "auto"),
        (heartprobe(), "0 2147483647", "generic"),
        (heartprobe_as_nobody(), "0 2147483647", "off"),
    ] {
        let net = Net::new();
        net.monitor.sysctl(GROUPS, groups);
        let config = format!("xdp: {xdp}\n{}", pinged(&[HOST, HOST_V6]));
        let daemon = Daemon::run_by(program, &net.monitor, &config);
        for host in [HOST, HOST_V6] {
            daemon.until_state(host, State::Up);
            let scrape = daemon.holds(host, State::Up, 4);
            let rtt = scrape.metric("heartprobe_target_rtt_seconds", &[("target", host)]);
            assert!(rtt.is_some_and(|rtt| rtt > 0.0 && rtt < 0.2), "{rtt:?}");
        }
        let scrape = daemon.scrape();
        for fate in ["duplicate", "stale", "forged", "malformed"] {
            assert_eq!(scrape.fate(fate), 0, "{fate}\n{}", daemon.log());
        }

        net.fleet.sysctl("net/ipv4/icmp_echo_ignore_all", "1");
        net.fleet.sysctl("net/ipv6/icmp/echo_ignore_all", "1");
        for host in [HOST, HOST_V6] {
            daemon.until_state(host, State::Dead);
        }
        net.fleet.sysctl("net/ipv4/icmp_echo_ignore_all", "0");
        net.fleet.sysctl("net/ipv6/icmp/echo_ignore_all", "0");
        for host in [HOST, HOST_V6] {
            daemon.until_state(host, State::Up);
        }
    }
}

#[test]
fn padded_reply_counts_and_a_short_one_is_explained() {
    require_root!();
    let net = Net::new();
    let resized = |length: usize| {
        move |request: &IcmpMessage| vec![request.reply().changed(|bytes| bytes.resize(length, 0))]
    };
    let hosts = EchoHosts::start(&net.fleet, resized(200));
    let daemon = Daemon::run(&net.monitor, &pinged(&[HOST]));
    daemon.until_state(HOST, State::Up);
    daemon.holds(HOST, State::Up, 4);
    hosts.now(resized(40));
    daemon.until_state(HOST, State::Dead);
    daemon.until_logged("have 32 bytes, and need 64");
}

#[test]
fn missing_icmp_permission_is_logged_once() {
    require_root!();
    let net = Net::new();
    net.monitor.sysctl(GROUPS, "1 0");
    let program = heartprobe_as_nobody();
    let daemon = Daemon::run_by(program, &net.monitor, &pinged(&[HOST]));
    daemon.until_state(HOST, State::Unknown);
    daemon.until("ten pings are not sent", after(10), |scrape| {
        scrape.count("heartprobe_pings_unsent_total", &[]) >= Some(10)
    });
    let said = daemon.logged_once("ping_group_range");
    assert!(said.contains("CAP_NET_RAW"), "{said:?}");
}

#[test]
fn host_that_outlives_its_service_is_a_zombie() {
    require_root!();
    let net = Net::new();
    let config = pinged(&[HOST]).replace("probe:", "session_timeout: 1s, services: [web], probe:");
    let service = Service::of(HOST, "web").start(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_service(HOST, "web", State::Up, after(4));
    daemon.until_state(HOST, State::Up);
    service.stop();
    daemon.until_state(HOST, State::Zombie);
}

/// Beside right replies the host stays up; in place of them it is dead. Each wrong reply is counted.
fn changes_nothing(wrong: fn(IcmpMessage) -> IcmpMessage, fate: &str) {
    for groups in ["1 0", "0 2147483647"] {
        let net = Net::new();
        net.monitor.sysctl(GROUPS, groups);
        let hosts = EchoHosts::start(&net.fleet, |request| vec![request.reply()]);
        let daemon = Daemon::run(&net.monitor, &pinged(&[HOST]));
        daemon.until_state(HOST, State::Up);
        hosts.now(move |request| vec![wrong(request.reply()), request.reply()]);
        daemon.until(&format!("three {fate} replies"), after(5), |scrape| {
            assert_eq!(scrape.state(HOST), Some(State::Up));
            scrape.fate(fate) >= 3
        });
        hosts.now(move |request| vec![wrong(request.reply())]);
        let dead = daemon.until_state(HOST, State::Dead);
        assert_eq!(dead.changes_to("up"), 1, "{}", daemon.log());
    }
}

#[test]
fn reply_from_another_address_is_forged() {
    require_root!();
    changes_nothing(
        |reply| IcmpMessage { source: Ipv4Addr::new(198, 19, 0, 66), ..reply },
        "forged",
    );
}

#[test]
fn reply_with_a_flipped_bit_is_forged() {
    require_root!();
    changes_nothing(|reply| reply.changed(|bytes| bytes[8 + 12] ^= 1), "forged");
}

#[test]
fn truncated_reply_is_malformed() {
    require_root!();
    let short = |reply: IcmpMessage| reply.changed(|bytes| bytes.truncate(8 + 63));
    changes_nothing(short, "malformed");
}

#[test]
fn replayed_reply_does_not_count() {
    require_root!();
    let net = Net::new();
    let hosts = EchoHosts::start(&net.fleet, |request| vec![request.reply()]);
    let daemon = Daemon::run(&net.monitor, &pinged(&[HOST]));
    daemon.until_state(HOST, State::Up);
    let recorded = hosts.requests(after(1), |requests| !requests.is_empty())[0].reply();
    hosts.now(move |_| vec![recorded.clone()]);
    let scrape = daemon.until_state(HOST, State::Dead);
    let replayed = scrape.fate("duplicate") + scrape.fate("stale");
    assert!(replayed >= 3, "{replayed}\n{}", daemon.log());
}

#[test]
fn router_that_prohibits_pings_is_named_in_the_reason() {
    require_root!();
    for groups in ["1 0", "0 2147483647"] {
        let net = Net::new();
        net.reject_pings(true);
        net.monitor.sysctl(GROUPS, groups);
        net.fleet.sysctl("net/ipv4/ip_forward", "1");
        net.fleet.ip("route add prohibit 198.18.32.0/24");
        net.monitor.ip("route add 198.18.32.0/24 via 198.18.0.2");
        let daemon = Daemon::run(&net.monitor, &pinged(&["198.18.32.1"]));
        daemon.until_state("198.18.32.1", State::Dead);
        let said = daemon.until_logged("critical -> dead");
        assert!(said.contains("ICMP error from 198.18.0.2: prohibited"), "{said}");
    }
}

#[test]
fn replies_to_another_program_are_ignored() {
    require_root!();
    let net = Net::new();
    net.monitor.sysctl(GROUPS, "1 0");
    let hosts = EchoHosts::start(&net.fleet, |request| vec![request.reply()]);
    let daemon = Daemon::run(&net.monitor, &pinged(&[HOST]));
    daemon.until_state(HOST, State::Up);
    let ours = hosts.requests(after(1), |requests| !requests.is_empty())[0].identifier();
    let pinger = net
        .monitor
        .enter(|| Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4)))
        .expect("root may open a raw socket");
    let to = SocketAddr::from((Ipv4Addr::new(198, 19, 0, 1), 0)).into();
    let ping = |identifier: u16| {
        let [a, b] = identifier.to_be_bytes();
        // Nobody there looks at its checksum.
        pinger.send_to(&[8, 0, 0, 0, a, b, 0, 1], &to)
    };
    for _ in 0..3 {
        // The filter keeps others' replies from the monitor, and those with its identifiers are counted.
        ping(ours ^ 0x8000).expect("there is a route");
        ping(ours).expect("there is a route");
    }
    daemon.until("three malformed replies", after(4), |scrape| scrape.fate("malformed") == 3);
    let scrape = daemon.holds(HOST, State::Up, 4);
    assert_eq!(scrape.fate("malformed"), 3, "{}", daemon.log());
}

#[test]
fn silent_host_is_pinged_with_other_identifiers() {
    require_root!();
    let net = Net::new();
    let hosts = EchoHosts::start(&net.fleet, |_| Vec::new());
    let daemon = Daemon::run(&net.monitor, &pinged(&[HOST]));
    daemon.until_state(HOST, State::Dead);
    hosts.requests(after(4), |requests| {
        let identifiers = requests.iter().map(IcmpMessage::identifier);
        identifiers.collect::<HashSet<_>>().len() >= 3
    });
}

#[test]
fn ping_command_supports_icmp() {
    require_root!();
    let net = Net::new();
    let ping = |mut program: Command, hosts: &[&str]| {
        let arguments = ["ping", "--icmp", "--count", "2", "--interval", "200ms"];
        let mut process = Process::start(&net.monitor, program.args(arguments).args(hosts));
        let code = process.exit(Duration::from_secs(10)).code();
        (code, process.stdout() + &process.stderr())
    };
    net.monitor.sysctl(GROUPS, "1 0");
    let (code, said) = ping(heartprobe_as_nobody(), &[HOST]);
    assert!(code == Some(1) && said.contains("CAP_NET_RAW"), "{said}");
    for groups in ["1 0", "0 2147483647"] {
        net.monitor.sysctl(GROUPS, groups);
        let (code, said) = ping(heartprobe(), &[HOST, HOST_V6]);
        assert_eq!(code, Some(0), "{said}");
        assert_eq!(said.matches("2 pings, 2 pongs, 0% lost").count(), 2, "{said}");
    }
    let (code, said) = ping(heartprobe(), &[HOST, "198.18.64.9"]);
    assert!(code == Some(1) && said.contains("100% lost"), "{said}");
}
