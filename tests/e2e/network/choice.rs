//! Which engine sends: the choice by itself, the one that is asked for, and the threads that pump.

use std::{fs, thread, time::Duration};

use heartprobe_tests::{
    bpf::xdp_mode,
    cgroup::Cgroup,
    config::{after, fleet},
    daemon::{Daemon, State, heartprobe, heartprobe_as_nobody},
    metrics::Scrape,
    net::{Net, WIRE},
    peer::Host,
    process::Process,
    require_live_frames, require_root,
};

const HOST: &str = "198.19.0.1";

/// Until an interface that could not send is asked again.
const AGAIN: Duration = Duration::from_secs(5);

/// The deadline of what takes long on an emulated machine that a crowd keeps busy.
const UNDER_LOAD: Duration = Duration::from_secs(30);

/// Whether the fleet's end of the wire takes frames from XDP, as a card's driver does or does not.
fn set_driver(net: &Net, takes: bool) {
    let gro = if takes { "on" } else { "off" };
    net.fleet.run("ethtool", &["-K", WIRE, "gro", gro]);
}

fn transmits(scrape: &Scrape, by: &str) -> bool {
    scrape.engine("transmit") == Some(by)
}

/// Returns a fleet of one host that answers, with one prober. In an emulator, more would take both CPUs for a crowd, and starve
/// scrapes and reloads, which have a lower priority.
fn without_crowd() -> String {
    format!("probers: 1\n{}", fleet(&[HOST]))
}

/// Returns the same with a silent crowd that is asked for at least so many pings a second.
fn with_crowd(rate: u32) -> String {
    let targets = (rate / 100 + 2).next_power_of_two();
    let length = 32 - targets.ilog2();
    // Retries would only add load to an emulator that is already behind.
    let timing = "interval: 10ms, timeout: 10ms, late_after: 9ms, retries: off";
    let crowd = format!("{timing}, targets: [198.18.64.0/{length}]");
    format!("{}  - {{name: crowd, {crowd}}}\n", without_crowd())
}

fn until_engines(daemon: &Daemon<'_>, expected: [&str; 4]) {
    let labels = ["transmit", "transmit_reason", "receive", "receive_reason"];
    daemon.until(&format!("{expected:?}"), UNDER_LOAD, |scrape| {
        labels.map(|label| scrape.engine(label)) == expected.map(Some)
    });
}

#[test]
fn engines_follow_the_rate_of_pings() {
    require_root!();
    let net = Net::new();
    // Live frames do not work on this wire, whatever the kernel.
    set_driver(&net, false);
    let _host = Host::start(&net.fleet, HOST);
    let daemon = Daemon::run(&net.monitor, &without_crowd());
    until_engines(&daemon, ["socket", "low-rate", "tc", "low-rate"]);
    daemon.until_logged("sockets: enough for this rate; replies are timed by eBPF (TC)");
    daemon.reload(&with_crowd(20_000));
    until_engines(&daemon, ["af-xdp", "high-rate", "tc", "low-rate"]);
    daemon.until_logged("pings are sent through AF_XDP: the rate of pings is high");
    daemon.reload(&with_crowd(200_000));
    until_engines(&daemon, ["af-xdp", "high-rate", "xdp-native", "high-rate"]);
    daemon.logged_once("closing the AF_XDP sockets to attach native XDP");
    // Detaching XDP would reset the NIC again.
    daemon.reload(&without_crowd());
    until_engines(&daemon, ["socket", "low-rate", "xdp-native", "high-rate"]);
    daemon.until_state(HOST, State::Up);
}

#[test]
fn highest_rates_use_live_frames_while_the_driver_takes_them() {
    require_root!("ethtool");
    require_live_frames!();
    let net = Net::new();
    let daemon = Daemon::run(&net.monitor, &with_crowd(200_000));
    for (takes, engine) in [(true, "kernel"), (false, "af-xdp"), (true, "kernel")] {
        set_driver(&net, takes);
        until_engines(&daemon, [engine, "high-rate", "xdp-native", "high-rate"]);
    }
}

#[test]
fn kernel_engine_leaves_an_interface_to_the_sockets_while_it_fails() {
    require_root!("ethtool");
    require_live_frames!();
    let net = Net::new();
    let (_host, daemon) = Host::watched(&net, HOST, &format!("engine: kernel\n{}", fleet(&[HOST])));
    for (takes, engine) in [(false, "socket"), (true, "kernel")] {
        set_driver(&net, takes);
        daemon.until(engine, AGAIN + after(1), |scrape| transmits(scrape, engine));
        daemon.holds(HOST, State::Up, 3);
    }
    // The rest of the reason differs before Linux 6.3.
    daemon.until_logged("pings are sent through sockets: its driver");
    let changes = daemon.scrape().changes();
    assert_eq!(changes, 1, "up, and nothing else: {}", daemon.log());
}

#[test]
fn required_engine_waits_for_a_link_that_is_down() {
    require_root!();
    let net = Net::new();
    net.fleet.ip(&format!("link set {WIRE} down"));
    let daemon = Daemon::run(&net.monitor, &format!("engine: af-xdp\n{}", fleet(&[HOST])));
    net.fleet.ip(&format!("link set {WIRE} up"));
    daemon.until("AF_XDP sends", AGAIN, |scrape| transmits(scrape, "af-xdp"));
}

#[test]
fn af_xdp_that_is_not_available_is_a_fatal_error() {
    require_root!();
    let net = Net::new();
    let config = format!("engine: af-xdp\n{}", fleet(&[HOST]));
    let _first = Daemon::run(&net.monitor, &config);
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("second.yml"), &config).unwrap();
    let mut second = heartprobe();
    second.current_dir(folder.path()).arg("run");
    second.args([
        "--config.file=second.yml",
        "--storage.path=.",
        "--web.listen-address=127.0.0.1:9863",
    ]);
    let mut second = Process::start(&net.monitor, &mut second);
    assert_eq!(second.exit(UNDER_LOAD).code(), Some(1));
    let why = format!("engine: af-xdp: {WIRE}: other AF_XDP sockets hold all of its queues");
    assert!(second.stderr().contains(&why), "{}", second.stderr());
}

#[test]
fn kernel_engine_sends_icmp() {
    require_root!();
    require_live_frames!();
    let net = Net::new();
    let hosts = [HOST, "2001:db8:1::1"];
    let config = fleet(&hosts).replace("late_after:", "probe: icmp, late_after:");
    let daemon = Daemon::run(&net.monitor, &format!("engine: kernel\n{config}"));
    for host in hosts {
        daemon.until_state(host, State::Up);
        daemon.holds(host, State::Up, 8);
    }
    let scrape = daemon.scrape();
    assert!(transmits(&scrape, "kernel"), "{}", daemon.log());
    assert_eq!(scrape.changes(), 2, "{}", daemon.log());
    net.fleet.sysctl("net/ipv4/icmp_echo_ignore_all", "1");
    daemon.until_state(HOST, State::Dead);
}

/// The daemon does not start with this configuration, and says why.
fn is_refused(mut daemon: Daemon<'_>, why: &str) {
    // An emulated machine verifies eBPF programs for some seconds.
    assert_eq!(daemon.exit(UNDER_LOAD).code(), Some(1), "{}", daemon.log());
    daemon.logged_once(why);
}

#[test]
fn unavailable_engine_is_a_fatal_error() {
    require_root!("ethtool");
    require_live_frames!();
    let net = Net::new();
    let config = format!("engine: kernel\n{}", fleet(&[HOST]));
    let daemon = Daemon::run(&net.monitor, &config);
    assert!(transmits(&daemon.scrape(), "kernel"), "{}", daemon.log());
    drop(daemon);

    set_driver(&net, false);
    let why = format!("engine: kernel: {WIRE}: its driver");
    is_refused(Daemon::try_run(&net.monitor, &config), &why);
    let on_loopback = format!("engine: kernel\n{}", fleet(&["127.0.0.1"]));
    let why = "engine: kernel: lo: it is not an Ethernet interface";
    is_refused(Daemon::try_run(&net.monitor, &on_loopback), why);
    let as_nobody = Daemon::try_run_by(heartprobe_as_nobody(), &net.monitor, &config);
    is_refused(as_nobody, "engine: kernel: eBPF needs root");
}

#[test]
fn missing_cpu_is_a_fatal_error() {
    require_root!();
    let net = Net::new();
    let config = format!("pumps: [0, 8000]\n{}", fleet(&[HOST]));
    let daemon = Daemon::try_run(&net.monitor, &config);
    is_refused(daemon, "pumps: cannot bind a prober to CPU 8000");
}

#[test]
fn unlisted_interface_is_named() {
    require_root!();
    let net = Net::new();
    let config = format!("interfaces: [eht0]\n{}", fleet(&[HOST]));
    let daemon = Daemon::run(&net.monitor, &config);
    let why = "replies are timed by sockets: `interfaces` does not list it";
    daemon.until("the log names it", after(1), |_| !daemon.lines_with(why).is_empty());
}

#[test]
fn probers_share_the_fleet() {
    require_root!("ethtool");
    require_live_frames!();
    let net = Net::new();
    let cpus = thread::available_parallelism().map_or(1, usize::from);
    let pumps: Vec<String> = (0..cpus.min(2)).map(|cpu| cpu.to_string()).collect();
    let hosts = ["198.19.0.1", "2001:db8:1::1"];
    let _hosts = hosts.map(|host| Host::start(&net.fleet, host));
    // At a rate that an emulator keeps up with. Otherwise the probers take both of its CPUs.
    let crowd = "  - {name: crowd, interval: 2s, retries: off, targets: [198.18.64.0/22]}\n";
    let config = format!("engine: kernel\npumps: [{}]\n{}{crowd}", pumps.join(", "), fleet(&hosts));
    let daemon = Daemon::run(&net.monitor, &config);
    for host in hosts {
        daemon.until_state(host, State::Up);
    }
    let in_crowd = [("group", "crowd")];
    let scrape = daemon.until("all of the crowd is dead", UNDER_LOAD, |scrape| {
        let dead = [("group", "crowd"), ("state", "dead")];
        scrape.metric("heartprobe_targets", &dead) == Some(1022.0)
    });
    assert!(scrape.sum("heartprobe_target_pings_total", &in_crowd) >= 3 * 1022);
    let threads = daemon.threads();
    for name in ["prober", "prober-1"].into_iter().take(pumps.len()) {
        assert!(threads.iter().any(|thread| thread == name), "{name} among {threads:?}");
    }
}

#[test]
fn dead_prober_stops_the_daemon() {
    require_root!("ethtool");
    require_live_frames!();
    if thread::available_parallelism().map_or(1, usize::from) < 2 {
        eprintln!("skipped: one CPU alone cannot be taken away");
        return;
    }
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let set = Cgroup::with_first_cpu();
    let config = format!("engine: kernel\npumps: [1]\n{}", fleet(&[HOST]));
    let mut daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state(HOST, State::Up);
    fs::write(set.processes(), daemon.id().to_string()).unwrap();
    assert_eq!(daemon.exit(after(2)).code(), Some(1), "{}", daemon.log());
    let why = "the prober failed: CPU 1 is no longer allowed";
    daemon.logged_once(why);
}

#[test]
fn native_xdp_that_receives_nothing_gives_way_to_tc_for_good() {
    require_root!();
    let net = Net::new();
    // Replies come in fragments, which XDP passes on as it does frames without linear bytes.
    net.fleet.ip(&format!("route add 198.18.0.1 dev {WIRE} mtu lock 68"));
    let hosts: Vec<_> = (1..=8).map(|host| format!("198.19.0.{host}")).collect();
    let _hosts: Vec<_> = hosts.iter().map(|host| Host::start(&net.fleet, host)).collect();
    let with_hosts = |config: String| config.replace(HOST, &hosts.join("\", \""));
    let daemon = Daemon::run(&net.monitor, &with_hosts(with_crowd(200_000)));
    daemon.until_logged_times("timed by eBPF (native XDP)", 1, UNDER_LOAD);
    daemon.reload(&with_hosts(without_crowd()));
    daemon.until_logged_times("leaving native XDP for TC", 1, UNDER_LOAD);
    daemon.until_state(HOST, State::Up);
    daemon.reload(&with_hosts(with_crowd(200_000)));
    until_engines(&daemon, ["af-xdp", "high-rate", "tc", "unavailable"]);
    assert_eq!(xdp_mode(&net.monitor), None);
}
