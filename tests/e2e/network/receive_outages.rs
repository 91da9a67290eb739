//! What the monitor could not have heard is held against nobody, and junk hides nobody.

use std::{cell::Cell, fs, net::UdpSocket, process::Command, thread, time::Duration};

use heartprobe_tests::{
    behaviour::silent,
    config::{after, fleet},
    daemon::{Daemon, State, heartprobe},
    metrics::Scrape,
    net::{Net, WIRE},
    peer::Host,
    process::{Process, poll},
    require_root,
    service::Service,
};
use probe_common::wire::BEAT_PORT;
use rustix::process::Signal;

const HOST: &str = "198.19.0.1";
const DEAD: &str = "198.19.0.2";

#[test]
fn paused_monitor_ends_no_session() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let services = "session_timeout: 3s, services: [web], late_after:";
    let config = fleet(&[HOST]).replace("late_after:", services);
    let daemon = Daemon::run(&net.monitor, &config);
    let sender = Service::of(HOST, "web").start(&net.fleet);
    daemon.until_service(HOST, "web", State::Up, after(4));

    daemon.signal(Signal::STOP);
    sender.stop();
    // The pause itself, longer than a session; nothing is waited for here.
    thread::sleep(Duration::from_secs(4));
    daemon.signal(Signal::CONT);
    let scrape = daemon.until("it judges again", after(4), |scrape| {
        scrape.service_state(HOST, "web") != Some(State::Up)
    });
    assert_eq!(scrape.service_state(HOST, "web"), Some(State::Unknown), "{}", daemon.log());
    sender.resume();
    daemon.until_service(HOST, "web", State::Up, after(4));
    assert_eq!(daemon.scrape().changes_to("zombie"), 0);
}

#[test]
fn flapping_uplink_causes_no_false_verdict() {
    require_root!();
    let net = Net::new();
    let hosts: Vec<String> = (1..=20).map(|host| format!("198.19.0.{host}")).collect();
    let _hosts: Vec<_> = hosts.iter().map(|host| Host::start(&net.fleet, host)).collect();
    let targets: Vec<&str> = hosts.iter().map(String::as_str).collect();
    let daemon = Daemon::run(&net.monitor, &fleet(&targets));
    for host in &targets {
        daemon.until_state(host, State::Up);
    }
    for _ in 0..5 {
        for (state, millis) in [("down", 400), ("up", 600)] {
            net.fleet.ip(&format!("link set {WIRE} {state}"));
            thread::sleep(Duration::from_millis(millis));
        }
    }
    let mut scrape = daemon.scrape();
    for host in &targets {
        scrape = daemon.until_state(host, State::Up);
    }
    let wrong = scrape.changes_to("critical") + scrape.changes_to("dead");
    assert_eq!(wrong, 0, "{}", daemon.log());
}

/// Sends junk to one of the monitor's ports, more than its socket has room for: the daemon is stopped meanwhile.
fn flood(net: &Net, daemon: &Daemon<'_>, port: u16) {
    let socket = net.fleet.enter(|| UdpSocket::bind("198.18.0.2:0"));
    let socket = socket.expect("a socket");
    socket.connect(("198.18.0.1", port)).expect("a route");
    daemon.signal(Signal::STOP);
    for _ in 0..60_000 {
        // What finds no room is lost, as it may be.
        let _ = socket.send(b"x");
    }
    daemon.signal(Signal::CONT);
}

fn overflows(scrape: &Scrape) -> u64 {
    scrape.sum("heartprobe_receive_overflows_total", &[])
}

#[test]
fn flood_affects_no_verdict_with_xdp() {
    require_root!();
    let net = Net::new();
    let served = "198.19.0.3";
    let _hosts = [HOST, served].map(|host| Host::start(&net.fleet, host));
    let mortal = Host::start(&net.fleet, DEAD);
    let services = "{name: served, session_timeout: 2s, services: [web], targets: [198.19.0.3]}";
    let hosts = fleet(&[HOST, DEAD]);
    let config = format!("source_port: 40000\n{hosts}\x20 - {services}\n");
    let daemon = Daemon::run(&net.monitor, &config);
    let service = Service::of(served, "web").with_acks().start(&net.fleet);
    for host in [HOST, DEAD, served] {
        daemon.until_state(host, State::Up);
    }
    let before = daemon.until_service(served, "web", State::Up, after(4));

    mortal.now(silent());
    flood(&net, &daemon, 40_000);
    flood(&net, &daemon, BEAT_PORT);
    daemon.until_state(DEAD, State::Dead);
    let acks = service.acks();
    // For longer than a session.
    let scrape = daemon.holds(served, State::Up, 12);
    assert!(service.acks() > acks, "{}", daemon.log());
    assert_eq!(scrape.service_state(served, "web"), Some(State::Up));
    let changes = scrape.changes() - before.changes();
    assert_eq!(changes, 2, "critical and dead: {}", daemon.log());
    let junk = scrape.fate("malformed").min(scrape.beats("malformed"));
    assert!(junk > 50_000, "{junk}: dropped and counted");
    assert_eq!(overflows(&scrape), 0);
    // It may be behind schedule, as it was stopped.
    let unfit = [("reason", "receive-overflow")];
    assert_eq!(scrape.metric("heartprobe_monitor_unfit", &unfit), Some(0.0));
}

#[test]
fn monitor_without_xdp_reports_lost_pongs() {
    require_root!();
    let net = Net::new();
    let config = format!("xdp: off\nsource_port: 40000\n{}", fleet(&[HOST]));
    let (_host, daemon) = Host::watched(&net, HOST, &config);
    let overflowed = poll(after(8), || {
        flood(&net, &daemon, 40_000);
        (overflows(&daemon.scrape()) > 0).then_some(())
    });
    assert!(overflowed.is_some(), "no buffer ran over\n{}", daemon.log());
    daemon.until("it is unfit", after(4), |scrape| {
        scrape.metric("heartprobe_monitor_unfit", &[("reason", "receive-overflow")]) == Some(1.0)
            && scrape.metric("heartprobe_monitor_fit", &[]) == Some(0.0)
    });
    daemon.until_logged("pongs may have been lost");
    let scrape = daemon.until_state(HOST, State::Up);
    let wrong = scrape.changes_to("critical") + scrape.changes_to("dead");
    assert_eq!(wrong, 0, "{}", daemon.log());
}

/// Adds a second link, by which the fleet sends everything to the monitor, and returns its name.
fn return_link(net: &Net) -> &'static str {
    let back = "back";
    net.monitor
        .ip(&format!("link add {back} type veth peer name {back} netns {}", net.fleet.name()));
    for side in [&net.monitor, &net.fleet] {
        side.ip(&format!("link set {back} up"));
    }
    for interface in ["all", back] {
        let filter = format!("net/ipv4/conf/{interface}/rp_filter");
        net.monitor.sysctl(&filter, "0");
    }
    net.fleet.ip(&format!("route add 198.18.0.1/32 dev {back}"));
    back
}

/// Sets a link of the monitor down, waits until a target is unknown for it and the monitor unfit, and sets the link up again.
fn interrupt(daemon: &Daemon<'_>, net: &Net, link: &str, target: &str) {
    let failures = |scrape: Scrape| scrape.changes_to("critical") + scrape.changes_to("dead");
    // A new link can take a second to carry frames, so a service may have started late.
    let before = failures(daemon.until_state(target, State::Up));
    net.monitor.ip(&format!("link set {link} down"));
    let since = failures(daemon.until_state(target, State::Unknown));
    assert_eq!(since, before, "{}", daemon.log());
    daemon.until("it is unfit", after(4), |scrape| {
        scrape.metric("heartprobe_monitor_fit", &[]) == Some(0.0)
    });
    net.monitor.ip(&format!("link set {link} up"));
    daemon.until_state(target, State::Up);
    daemon.until("it is fit", after(4), |scrape| {
        scrape.metric("heartprobe_monitor_fit", &[]) == Some(1.0)
    });
}

#[test]
fn return_interface_of_pongs_may_fail() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let back = return_link(&net);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    daemon.until_state(HOST, State::Up);
    interrupt(&daemon, &net, back, HOST);
}

#[test]
fn interface_that_carries_only_beats_may_fail() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let back = return_link(&net);
    let pushed = "pings: off, session_timeout: 1s, services: [web], targets: [web-1]";
    let config = format!("groups: [{{name: pushed, {pushed}}}]\n");
    let _service = Service::of("web-1", "web").from(HOST).start(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state("web-1", State::Up);
    interrupt(&daemon, &net, back, "web-1");
}

/// Starts a daemon, and returns the file with this counter of its NIC. The wire has no NIC that could lose frames, so the test writes
/// it.
fn with_counter<'net>(net: &'net Net, counter: &str, config: &str) -> (Daemon<'net>, String) {
    let counters = format!("/sys/class/net/{WIRE}/statistics");
    let prepare = format!(
        "mount -t tmpfs none /sys/class/net && mkdir -p {counters} && echo 0 > {counters}/{counter} && exec \"$0\" \"$@\""
    );
    let mut program = Command::new("unshare");
    program.args(["--mount", "sh", "-c", &prepare]);
    program.arg(heartprobe().get_program());
    let daemon = Daemon::run_by(program, &net.monitor, config);
    let file = format!("/proc/{}/root{counters}/{counter}", daemon.id());
    (daemon, file)
}

/// Changes a counter at once, as the kernel does.
fn set_counter(file: &str, value: u32) {
    let new = format!("{file}.new");
    fs::write(&new, value.to_string()).expect("the folder is ours");
    fs::rename(new, file).expect("the folder is ours");
}

#[test]
fn pong_that_the_card_drops_is_not_missed_and_hides_no_death() {
    require_root!("unshare");
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    // With the pongs of a crowd, the card loses only a small part of its frames.
    let crowd = (1..=30).map(|host| Host::start(&net.fleet, &format!("198.19.1.{host}")));
    let _crowd: Vec<_> = crowd.collect();
    // The pings of a trace would count as lost frames, too.
    let config = format!(
        "trace: off\n{}  - {{name: slow, interval: 1s, timeout: 900ms, targets: [{HOST}]}}\n",
        fleet(&["198.19.1.0/27"])
    );
    let (daemon, file) = with_counter(&net, "rx_over_errors", &config);
    daemon.until_state(HOST, State::Up);
    let mut lost = 0;
    host.now(Box::new(move |_| {
        lost += 1;
        set_counter(&file, lost);
        Vec::new()
    }));
    let scrape =
        daemon.until("it is dead", after(24), |scrape| scrape.state(HOST) == Some(State::Dead));
    assert_eq!(scrape.sum("heartprobe_pings_unsent_total", &[]), 1);
    assert_eq!(scrape.changes_to("unknown"), 0, "{}", daemon.log());
}

#[test]
fn frames_lost_by_the_card_kill_nobody() {
    require_root!("unshare");
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let (daemon, file) = with_counter(&net, "rx_fifo_errors", &fleet(&[HOST]));
    daemon.until_state(HOST, State::Up);

    let lost = Cell::new(0);
    let lose = || {
        lost.set(lost.get() + 1);
        set_counter(&file, lost.get());
    };
    let unfit = [("reason", "receive-overflow")];
    daemon.until("it notices the losses", after(8), |scrape| {
        lose();
        scrape.metric("heartprobe_monitor_unfit", &unfit) == Some(1.0)
    });
    host.now(silent());
    let pings = daemon.scrape().pings(HOST).unwrap();
    let scrape = daemon.until("twelve more pings", after(14), |scrape| {
        lose();
        scrape.pings(HOST) >= Some(pings + 12)
    });
    assert_eq!(scrape.state(HOST), Some(State::Unknown));
    assert_eq!(scrape.changes_to("dead"), 0, "{}", daemon.log());
    daemon.until("no frames are lost any more", after(24), |scrape| {
        scrape.state(HOST) == Some(State::Dead)
    });
}

#[test]
fn overloaded_monitor_reads_all_pongs_that_it_asks_for() {
    require_root!();
    let net = Net::new();
    let reflect = ["reflect", "--xdp", WIRE, "--xdp-mode", "generic"];
    let reflector = Process::start(&net.fleet, heartprobe().args(reflect));
    let answers = || reflector.stderr().contains("the kernel answers").then_some(());
    assert!(poll(Duration::from_secs(20), answers).is_some());
    // Far more pings than one prober can send. Each interval adds its own to a turn.
    let daemon = Daemon::run(
        &net.monitor,
        "engine: socket\nxdp: off\nprobers: 1\nmetrics: {detail: groups}\ndefaults: {timeout: 50ms, late_after: 40ms}\n\
         groups:\n- {name: a, interval: 50ms, targets: [198.19.0.0/17]}\n- {name: b, interval: 60ms, targets: [198.19.128.0/17]}\n",
    );
    let scrape = daemon.until("many have answered", Duration::from_mins(1), |scrape| {
        scrape.fate("ok") + scrape.fate("late") > 200_000
    });
    assert_eq!(scrape.sum("heartprobe_receive_overflows_total", &[]), 0);
}

/// Linux reports the carrier of a veth whose ends have the same index at most once a second, for all such links together.
#[test]
fn late_report_of_a_lost_carrier_makes_nothing_dead() {
    require_root!();
    let net = Net::new();
    net.unplug();
    let fleet = net.fleet.name();
    for (name, index) in [(WIRE, 70), ("flap", 71)] {
        net.monitor.ip(&format!(
            "link add {name} index {index} type veth peer name {name} index {index} netns {fleet}"
        ));
        for side in [&net.monitor, &net.fleet] {
            side.ip(&format!("link set {name} up"));
        }
    }
    net.monitor.ip(&format!("addr add 198.18.0.1/24 dev {WIRE}"));
    net.fleet.ip(&format!("addr add 198.18.0.2/24 dev {WIRE}"));
    net.route();
    let pinged = "198.19.0.1";
    let pushed = "web-1";
    let _host = Host::start(&net.fleet, pinged);
    let config = format!(
        "groups:
- {{name: pinged, interval: 200ms, timeout: 190ms, late_after: 180ms, dead_after: 2, targets: [{pinged}]}}
- {{name: pushed, pings: off, session_timeout: 600ms, services: [web], targets: [{pushed}]}}"
    );
    let _service = Service::of(pushed, "web").from(pinged).start(&net.fleet);
    let daemon = Daemon::run(&net.monitor, &config);
    for _ in 0..3 {
        let until = |state| {
            let is_reached = |scrape: &Scrape| {
                [pinged, pushed].iter().all(|host| scrape.state(host) == Some(state))
            };
            daemon.until("both hosts have the state", Duration::from_secs(20), is_reached)
        };
        until(State::Up);
        // The first change is reported at once, and delays the second.
        net.fleet.ip("link set flap down");
        net.fleet.ip(&format!("link set {WIRE} down"));
        assert_eq!(until(State::Unknown).changes_to("dead"), 0, "{}", daemon.log());
        for name in ["flap", WIRE] {
            net.fleet.ip(&format!("link set {name} up"));
        }
    }
}
