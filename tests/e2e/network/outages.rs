//! What is the network's fault, or the monitor's own: no host is reported dead for it, and one line says what is wrong.

use std::{fs, thread};

use heartprobe_tests::{
    behaviour::silent,
    bpf::{programs_on_wire, take_xdp_off, xdp_mode},
    config::{INTERVAL, SLACK, after, fleet},
    daemon::{Daemon, State, heartprobe},
    net::{Net, WIRE},
    peer::Host,
    process::poll,
    require_root,
    seccomp::{Instead, deny},
};
use rustix::process::Signal;

const HOST: &str = "198.19.0.1";

#[test]
fn removed_interface_causes_no_false_verdict() {
    require_root!();
    let net = Net::new();
    let _hosts = [HOST, "2001:db8:1::1"].map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST, "2001:db8:1::1"]));
    daemon.until_state(HOST, State::Up);
    daemon.until_state("2001:db8:1::1", State::Up);

    net.unplug();
    for host in [HOST, "2001:db8:1::1"] {
        daemon.until_state(host, State::Unknown);
        daemon.holds(host, State::Unknown, 0);
    }
    let gone = daemon.until("ten pings could not be sent", after(10), |scrape| {
        scrape.sum("heartprobe_send_errors_total", &[]) >= 10
    });
    assert_eq!(gone.changes_to("dead"), 0, "a ping that was not sent is not missed");
    daemon.logged_once("hp0: gone");

    net.plug();
    for host in [HOST, "2001:db8:1::1"] {
        daemon.until_state(host, State::Up);
    }
    poll(after(4), || (programs_on_wire(&net.monitor) == 2).then_some(()))
        .unwrap_or_else(|| panic!("eBPF is not attached again\n{}", daemon.log()));
    daemon.holds(HOST, State::Up, 3);
}

#[test]
fn link_outage_causes_no_false_verdict() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    // Its own end set down, or the far end, which leaves it without a carrier and with its routes.
    for side in [&net.monitor, &net.fleet] {
        let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
        daemon.until_state(HOST, State::Up);
        side.ip(&format!("link set {WIRE} down"));
        daemon.until_state(HOST, State::Unknown);
        daemon.until_logged("hp0: down");
        let scrape = daemon.holds(HOST, State::Unknown, 0);
        let wrong = scrape.changes_to("critical") + scrape.changes_to("dead");
        assert_eq!(wrong, 0, "{}", daemon.log());
        side.ip(&format!("link set {WIRE} up"));
        net.route();
        daemon.until_state(HOST, State::Up);
        daemon.logged_once("hp0: down");
    }
}

#[test]
fn monitor_is_fit_while_its_own_link_works() {
    require_root!();
    let net = Net::new();
    net.monitor.ip("link add unused type veth peer name nobody");
    let _host = Host::start(&net.fleet, HOST);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let until_fit = |fit: f64| {
        daemon.until(&format!("fit is {fit}"), after(4), |scrape| {
            scrape.metric("heartprobe_monitor_fit", &[]) == Some(fit)
        })
    };
    daemon.until_state(HOST, State::Up);
    until_fit(1.0);
    net.fleet.ip(&format!("link set {WIRE} down"));
    until_fit(0.0);
    net.fleet.ip(&format!("link set {WIRE} up"));
    until_fit(1.0);
    net.unplug();
    until_fit(0.0);
}

#[test]
fn stalled_monitor_reports_no_false_death() {
    require_root!();
    let net = Net::new();
    let _hosts = [HOST, "198.19.0.2"].map(|host| Host::start(&net.fleet, host));
    for xdp in ["auto", "off"] {
        let config = format!("xdp: {xdp}\n{}", fleet(&[HOST, "198.19.0.2"]));
        let daemon = Daemon::run(&net.monitor, &config);
        daemon.until_state(HOST, State::Up);
        let before = daemon.until_state("198.19.0.2", State::Up);
        for _ in 0..5 {
            daemon.signal(Signal::STOP);
            // The stall itself, of some intervals and timeouts; nothing is waited for here.
            thread::sleep(INTERVAL * 3);
            daemon.signal(Signal::CONT);
            let scrape = daemon.holds(HOST, State::Up, 2);
            assert_eq!(scrape.changes(), before.changes(), "{}", daemon.log());
        }
    }
}

#[test]
fn target_without_a_route_is_unknown_and_logged_once() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST, "203.0.113.1"]));
    daemon.until_state("203.0.113.1", State::Unknown);
    daemon.until_state(HOST, State::Up);
    daemon.holds(HOST, State::Up, 8);
    let scrape = daemon.holds("203.0.113.1", State::Unknown, 0);
    assert_eq!(scrape.pings("203.0.113.1"), Some(0), "none could be sent");
    assert_eq!(scrape.changes_to("dead"), 0);
    let said = daemon.logged_once("cannot send to 203.0.113.1");
    assert!(said.contains("route"), "{said:?}");
}

#[test]
fn ping_that_this_machine_refuses_is_unsent_and_not_rejected() {
    require_root!();
    let net = Net::new();
    let (_host, daemon) = Host::watched(&net, HOST, &format!("xdp: off\n{}", fleet(&[HOST])));
    net.monitor.ip(&format!("link set {WIRE} mtu 80"));
    daemon.until_state(HOST, State::Unknown);
    daemon.until_logged("MTU is below 92 bytes");
    let scrape = daemon.scrape();
    assert_eq!(scrape.sum("heartprobe_rejections_total", &[]), 0);
}

#[test]
fn host_that_rejects_pings_is_a_zombie_and_logged_once() {
    require_root!();
    let net = Net::new();
    net.reject_pings(true);
    let _host = Host::start(&net.fleet, HOST);
    // Addresses without a reflector: their kernel answers with an ICMP error.
    let closed = ["198.19.0.2", "2001:db8:1::2"];
    // From another address it would prove nothing.
    net.fleet.ip("addr add 2001:db8:1::2/128 dev lo");
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST, closed[0], closed[1]]));
    for target in closed {
        daemon.until_state(target, State::Zombie);
        daemon.holds(target, State::Zombie, 12);
        let why = format!(
            "{target}: critical -> zombie: the host is reachable, but nothing listens on the probed port"
        );
        daemon.until_logged(&why);
    }
    assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
    // One line for all of them: a firewall before a thousand hosts is one piece of news.
    let said = daemon.logged_once("are rejected");
    assert!(closed.iter().any(|target| said.contains(target)), "{said:?}");
    let scrape = daemon.holds(HOST, State::Up, 3);
    let rejections = scrape.sum("heartprobe_rejections_total", &[("reason", "port-unreachable")]);
    assert!(rejections >= 16, "{rejections}");
    let unsent = scrape.count("heartprobe_pings_unsent_total", &[]);
    assert_eq!(unsent, Some(0), "another host's rejection stops no ping");

    // Now one is switched off.
    net.fleet.ip("route add blackhole 198.19.0.2/32 table local");
    daemon.until("it is dead", SLACK * 4, |scrape| scrape.state(closed[0]) == Some(State::Dead));
}

/// Its kernel sends about one error a second, however many targets it is.
#[test]
fn host_that_rejects_pings_is_a_zombie_in_all_groups() {
    require_root!();
    let net = Net::new();
    net.reject_pings(true);
    let others = ["twin-1", "twin-2"];
    let groups = others.map(|name| {
        format!("  - {{name: {name}, targets: [{{name: {name}, address: {HOST}}}]}}\n")
    });
    let config = fleet(&[HOST]) + &groups.concat();
    let daemon = Daemon::run(&net.monitor, &config);
    for target in [HOST, others[0], others[1]] {
        daemon.until_state(target, State::Zombie);
    }
    daemon.holds(HOST, State::Zombie, 24);
    assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
}

#[test]
fn router_that_rejects_pings_is_named_in_the_reason() {
    require_root!();
    let net = Net::new();
    net.reject_pings(true);
    net.fleet.sysctl("net/ipv4/ip_forward", "1");
    net.fleet.ip("route add unreachable 198.18.32.0/24");
    net.monitor.ip("route add 198.18.32.0/24 via 198.18.0.2");
    let daemon = Daemon::run(&net.monitor, &fleet(&["198.18.32.1"]));
    daemon.until_state("198.18.32.1", State::Dead);
    let said = daemon.until_logged("critical -> dead");
    assert!(said.contains("ICMP error from 198.18.0.2: host unreachable"), "{said}");
}

#[test]
fn unreachable_neighbour_is_not_blamed_on_the_monitor() {
    require_root!();
    let net = Net::new();
    // On the wire's own network, where nobody has these addresses. The kernel asks for them three times, a second apart.
    let targets = ["198.18.0.9", "2001:db8::9"];
    // Without any reply by the wire, the monitor would wait for a minute.
    let _host = Host::start(&net.fleet, HOST);
    let patient =
        fleet(&[targets[0], targets[1], HOST]).replace("interval:", "dead_after: 20, interval:");
    let daemon = Daemon::run(&net.monitor, &patient);
    for target in targets {
        daemon.until("it is dead", after(20), |scrape| scrape.state(target) == Some(State::Dead));
        let said = daemon.until_logged(&format!("{target}: critical -> dead"));
        assert!(said.contains("does not answer ARP"), "{said}");
    }
}

#[test]
fn full_queue_is_logged_once_and_causes_no_false_verdict() {
    require_root!("tc");
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    // A thousand pings a second pass, and wait for each other no longer than 30 ms; six thousand are due.
    let qdisc = |arguments: &str| {
        let arguments = format!("qdisc {arguments} dev {WIRE} root");
        let limit = "tbf rate 800kbit burst 3kb limit 3kb";
        let limit = if arguments.contains("add") { limit } else { "" };
        let arguments = arguments.split(' ').chain(limit.split_whitespace());
        net.monitor.run("tc", &arguments.collect::<Vec<_>>());
    };
    qdisc("add");
    let flood = "\x20 - {name: flood, interval: 20ms, timeout: 20ms, late_after: 10ms, targets: [198.18.64.0/25]}\n";
    let config = format!("engine: socket\n{}{flood}", fleet(&[HOST]));
    let daemon = Daemon::run(&net.monitor, &config);
    let scrape = daemon.until("a hundred pings found no room", after(12), |scrape| {
        scrape.sum("heartprobe_send_errors_total", &[("errno", "ENOBUFS")]) >= 100
    });
    for state in ["critical", "dead"] {
        let of_host = [("group", "test"), ("state", state)];
        assert_eq!(scrape.sum("heartprobe_state_changes_total", &of_host), 0, "{}", daemon.log());
    }
    daemon.logged_once("queue is full");

    qdisc("del");
    let sent = scrape.pings(HOST);
    daemon.until("the host is pinged again and up", after(24), |scrape| {
        scrape.state(HOST) == Some(State::Up) && scrape.pings(HOST) >= sent.map(|pings| pings + 4)
    });
}

#[test]
fn sockets_are_used_without_netlink() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let mut program = heartprobe();
    let no_family = Instead::Fail(libc::EAFNOSUPPORT);
    deny(&mut program, libc::SYS_socket, libc::AF_NETLINK, no_family);
    let config = format!("engine: auto\n{}", fleet(&[HOST]));
    let daemon = Daemon::run_by(program, &net.monitor, &config);
    let scrape = daemon.until_state(HOST, State::Up);
    let engine = [("transmit", "socket"), ("receive", "socket")];
    assert_eq!(scrape.sum("heartprobe_engine_info", &engine), 1);
    assert_eq!(scrape.metric("heartprobe_monitor_fit", &[]), Some(1.0));
    daemon.logged_once("cannot watch links and routes");
    host.now(silent());
    daemon.until_state(HOST, State::Dead);
}

/// `BPF_PROG_LOAD` of `enum bpf_cmd` in linux/bpf.h.
const BPF_PROG_LOAD: libc::c_int = 5;

#[test]
fn failing_verifier_delays_nothing() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    for (instead, why) in [
        (Instead::Fail(libc::EACCES), "eBPF"),
        (Instead::Hang, "the kernel did not create the eBPF maps"),
    ] {
        let mut program = heartprobe();
        deny(&mut program, libc::SYS_bpf, BPF_PROG_LOAD, instead);
        let config = |targets| format!("engine: auto\n{}", fleet(targets));
        let mut daemon = Daemon::run_by(program, &net.monitor, &config(&[HOST]));
        daemon.until_state(HOST, State::Up);
        daemon.reload(&config(&[HOST, "198.19.0.2"]));
        daemon.until_state("198.19.0.2", State::Dead);
        let said = daemon.logged_once("replies are timed by sockets");
        assert!(said.contains(why), "{said:?}");
        daemon.signal(Signal::TERM);
        assert_eq!(daemon.exit(after(0)).code(), Some(0), "{}", daemon.log());
    }
}

#[test]
fn netlink_state_is_read_again_after_an_overflow() {
    require_root!();
    let net = Net::new();
    let (_host, daemon) = Host::watched(&net, HOST, &fleet(&[HOST]));
    daemon.signal(Signal::STOP);
    let changes = tempfile::NamedTempFile::new().expect("a file for ip");
    let change = |number: u32| {
        format!(
            "neigh replace 198.18.0.99 lladdr 02:00:00:00:{:02x}:{:02x} nud permanent dev {WIRE}\n",
            number >> 8 & 0xff,
            number & 0xff
        )
    };
    let lines: String = (0..40_000).map(change).collect();
    fs::write(changes.path(), lines).expect("the file is ours");
    net.monitor.ip(&format!("-batch {}", changes.path().display()));
    net.fleet.ip(&format!("link set {WIRE} down"));
    daemon.signal(Signal::CONT);
    daemon.until_state(HOST, State::Unknown);
    assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
}

#[test]
fn detached_xdp_program_is_attached_again() {
    require_root!();
    let net = Net::new();
    let (_host, daemon) = Host::watched(&net, HOST, &format!("xdp: native\n{}", fleet(&[HOST])));
    assert!(xdp_mode(&net.monitor).is_some());
    take_xdp_off(daemon.id());
    daemon.until_logged("detached heartprobe's eBPF programs");
    poll(after(4), || xdp_mode(&net.monitor))
        .unwrap_or_else(|| panic!("XDP is not attached again\n{}", daemon.log()));
    let scrape = daemon.holds(HOST, State::Up, 3);
    assert_eq!(scrape.changes_to("dead"), 0, "{}", daemon.log());
}
