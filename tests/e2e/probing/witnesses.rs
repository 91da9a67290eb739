//! Hosts that are asked to ping another one, which the monitor misses.

use std::{
    net::{SocketAddr, UdpSocket},
    num::NonZeroU16,
    time::{Duration, SystemTime},
};

use heartprobe_tests::{
    behaviour::{Behaviour, answer, signed_lie, silent},
    cluster::{ALIVE, Cluster, configure, until_all_up},
    config::{SLACK, after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    metrics::Scrape,
    net::{Net, WIRE},
    peer::Host,
    process::Process,
    require_root,
};
use probe_common::{
    siphash::Key,
    wire::{LEN, Message, Packet},
    witness::{WitnessRequest, WitnessResult, read_report},
};

const HOST: &str = "198.19.0.1";
const WITNESSES: [&str; 3] = ["198.19.0.2", "198.19.0.3", "198.19.0.4"];
const MONITOR: &str = "198.18.0.1";

/// Answers all but these monitors: their ways to the host are broken, others' ways are not.
fn answer_all_but(monitors: &'static [&str]) -> Behaviour {
    let mut answer = answer();
    Box::new(move |ping| {
        if monitors.contains(&&*ping.from.ip().to_string()) {
            return Vec::new();
        }
        answer(ping)
    })
}

/// Returns one reflector that has the addresses of all witnesses.
fn start_witnesses(net: &Net, options: &[&str]) -> Process {
    let mut reflect = heartprobe();
    reflect.arg("reflect").args(options);
    for witness in WITNESSES {
        reflect.arg("--listen").arg(format!("{witness}:4862"));
    }
    Process::start(&net.fleet, &mut reflect)
}

fn requests(scrape: &Scrape, result: &str) -> u64 {
    let requests = scrape.count("heartprobe_witness_requests_total", &[("result", result)]);
    requests.expect("it is there from the start")
}

/// Runs a monitor of the host and of these witnesses until all of them are up.
fn run<'a>(net: &'a Net, witnesses: &[&str]) -> Daemon<'a> {
    let targets = [&[HOST], witnesses].concat();
    let daemon = Daemon::run(&net.monitor, &fleet(&targets));
    for target in targets {
        daemon.until_state(target, State::Up);
    }
    daemon
}

fn a_host_that_others_reach_is_critical_until_it_dies(net: &Net, witnesses: &[&str]) {
    let host = Host::start(&net.fleet, HOST);
    let daemon = run(net, witnesses);
    let well = daemon.scrape();
    assert_eq!(requests(&well, "reached"), 0, "nobody is asked as long as all is well");

    host.now(answer_all_but(&[MONITOR]));
    daemon.until_state(HOST, State::Critical);
    let line = daemon.until_logged("up -> critical: this monitor cannot reach the host, but 198.1");
    assert!(line.contains(" can\""), "{line}");
    daemon.holds(HOST, State::Critical, 12);
    let found = daemon.get("/api/v1/targets/test/198.19.0.1").expect("it answers");
    assert!(found.body.contains("cannot reach the host, but 198.1"), "{}", found.body);

    host.now(silent());
    let dead = daemon
        .until("it is dead in time", after(3), |scrape| scrape.state(HOST) == Some(State::Dead));
    assert!(requests(&dead, "reached") >= 3 && requests(&dead, "silent") >= 1);

    // It is back for others alone.
    host.now(answer_all_but(&[MONITOR]));
    daemon
        .until("others reach it", after(12), |scrape| scrape.state(HOST) == Some(State::Critical));
    host.now(answer());
    daemon.until_state(HOST, State::Up);
    assert_eq!(daemon.scrape().changes_to("dead"), 1, "{}", daemon.log());
}

#[test]
fn host_reached_by_witnesses_is_critical_with_sockets() {
    require_root!();
    let net = Net::new();
    let _witnesses = start_witnesses(&net, &[]);
    a_host_that_others_reach_is_critical_until_it_dies(&net, &WITNESSES);
}

/// The kernel answers the pings to the witness, and leaves requests to its reflector.
#[test]
fn host_reached_by_witnesses_is_critical_with_xdp() {
    require_root!();
    let net = Net::new();
    let witness = net.add_monitor(1);
    let mut reflect = heartprobe();
    reflect.args(["reflect", "--xdp", WIRE]);
    let _witness = Process::start(&witness, &mut reflect);
    a_host_that_others_reach_is_critical_until_it_dies(&net, &["198.18.1.1"]);
}

#[test]
fn host_in_two_groups_is_one_witness() {
    require_root!();
    let net = Net::new();
    let _witnesses = start_witnesses(&net, &[]);
    let host = Host::start(&net.fleet, HOST);
    let witness = WITNESSES[0];
    let again = format!("  - {{name: again, targets: [{witness}]}}\n");
    let config = fleet(&[HOST, witness]) + &again;
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_targets(3, "up", after(4));
    host.now(answer_all_but(&[MONITOR]));
    let line = daemon.until_logged("up -> critical: this monitor cannot reach the host, but ");
    let once = format!("but {witness} can");
    assert!(line.contains(&once), "{line}");
}

#[test]
fn cluster_reports_no_host_dead_that_witnesses_reach() {
    require_root!();
    let cluster = Cluster::new(3);
    let host = Host::start(&cluster.net.fleet, HOST);
    let _witnesses = start_witnesses(&cluster.net, &[]);
    // Only the first one asks others. It tells the other two.
    let without_witnesses =
        fleet(&[HOST, ALIVE]).replace("defaults: {", "defaults: {witnesses: off, ");
    let alone = |number| {
        let config = configure(number, &cluster.addresses(), &without_witnesses);
        cluster.start_by(heartprobe(), number, &config)
    };
    let monitors = [cluster.start(0), alone(1), alone(2)];
    until_all_up(&monitors);
    host.now(answer_all_but(&[MONITOR, "198.18.1.1", "198.18.2.1"]));
    for monitor in &monitors {
        monitor.until_state(HOST, State::Critical);
    }
    for monitor in &monitors {
        monitor.holds(HOST, State::Critical, 8);
    }
    assert_eq!(requests(&monitors[1].scrape(), "reached"), 0);
    monitors[1].until_logged("up -> critical");
    host.now(silent());
    for monitor in &monitors {
        monitor.until_state(HOST, State::Dead);
    }
}

#[test]
fn old_reflectors_delay_no_verdict() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let old = WITNESSES.map(|witness| Host::start(&net.fleet, witness));
    for host in &old {
        host.now(signed_lie(|pong| {
            pong.received = unix_time();
            pong.sent = unix_time();
            pong.boot = 7;
        }));
    }
    let daemon = run(&net, &WITNESSES);
    host.now(silent());
    daemon.until("it is dead in time", after(3), |scrape| scrape.state(HOST) == Some(State::Dead));
    let within = Duration::from_secs(10) + SLACK;
    let scrape = daemon
        .until("all have been given up", within, |scrape| requests(scrape, "unanswered") >= 3);
    assert_eq!(requests(&scrape, "reached"), 0);
    // Nobody is asked again.
    let asked = requests(&scrape, "unanswered");
    let scrape = daemon.holds(HOST, State::Dead, 4);
    assert!(requests(&scrape, "unanswered") <= asked + 3);
}

fn unix_time() -> u64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("it is past 1970");
    now.as_nanos() as u64
}

/// Somebody in the monitor's namespace who sends requests to the first witness.
struct Sender(UdpSocket);

impl Sender {
    fn new(net: &Net) -> Self {
        let socket = net.monitor.enter(|| UdpSocket::bind("0.0.0.0:0")).expect("a free port");
        let timeout = socket.set_read_timeout(Some(SLACK * 2));
        timeout.expect("it is a valid timeout");
        Self(socket)
    }

    fn send(&self, packet: &Packet) {
        let to = (WITNESSES[0], 4862);
        self.0.send_to(&packet.to_bytes(), to).expect("the witness is there");
    }

    fn receive(&self) -> Message {
        let mut bytes = [0; 2 * LEN];
        let (length, from) = self.0.recv_from(&mut bytes).expect("an answer comes");
        assert_eq!(from, SocketAddr::new(WITNESSES[0].parse().expect("an address"), 4862));
        let packet = Packet::from_bytes(&bytes[..length]).expect("a message");
        packet.message().expect("a message")
    }
}

#[test]
fn forged_old_and_replayed_requests_are_ignored() {
    require_root!();
    let net = Net::new();
    let key = Key::from_bytes([7; 16]);
    let folder = folder();
    let file = folder.path().join("key");
    std::fs::write(&file, "07".repeat(16)).expect("the folder is ours");
    let host = Host::with_key(&net.fleet, HOST, key);
    let file = file.to_str().expect("it is UTF-8");
    let _witnesses = start_witnesses(&net, &["--key", file]);
    let [monitor, stranger] = [(); 2].map(|()| Sender::new(&net));

    // Its boot and its clock are in its pongs.
    let ping = Message::ping(1, 1, 1, 1).encode(&key);
    let pong = loop {
        monitor.send(&ping);
        let timeout = monitor.0.set_read_timeout(Some(Duration::from_millis(50)));
        timeout.expect("it is a valid timeout");
        let mut bytes = [0; LEN];
        if monitor.0.recv(&mut bytes).is_ok() {
            let packet = Packet::from_bytes(&bytes).expect("a message");
            break packet.message().expect("a message");
        }
    };
    let timeout = monitor.0.set_read_timeout(Some(SLACK * 2));
    timeout.expect("it is a valid timeout");
    let request = |number| WitnessRequest {
        number,
        time: unix_time(),
        boot: pong.boot,
        address: HOST.parse::<std::net::IpAddr>().expect("an address").into(),
        port: NonZeroU16::new(4862).expect("not 0"),
        timeout: 1_000,
    };

    let first = request(1).message(1).encode(&key);
    monitor.send(&first);
    assert_eq!(read_report(&monitor.receive()), Some((1, WitnessResult::Reached)));
    assert_eq!(host.pings(), 1);

    let old = WitnessRequest { time: unix_time() - 60_000_000_000, ..request(2) };
    let elsewhere = WitnessRequest { boot: pong.boot ^ 1, ..request(3) };
    for wrong in [
        first,
        request(4).message(1).encode(&Key::from_bytes([8; 16])),
        old.message(1).encode(&key),
        elsewhere.message(1).encode(&key),
    ] {
        stranger.send(&wrong);
    }
    // What comes next would come after the answers to those.
    stranger.send(&request(5).message(1).encode(&key));
    assert_eq!(read_report(&stranger.receive()), Some((5, WitnessResult::Reached)));
    assert_eq!(host.pings(), 2);
}
