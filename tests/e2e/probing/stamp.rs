//! STAMP (RFC 8762), towards reflectors as routers have them, and towards heartprobe's own.

use std::{
    net::{SocketAddr, UdpSocket},
    time::{Duration, SystemTime},
};

use heartprobe_tests::{
    config::fleet,
    daemon::{Daemon, State, heartprobe},
    net::{Namespace, Net, WIRE},
    process::Process,
    require_root,
    worker::{NAP, Worker},
};

const HOSTS: [&str; 2] = ["198.19.0.1", "2001:db8:1::1"];

/// Answers at port 862 until the result is dropped.
fn router(namespace: &Namespace, host: &str) -> Worker {
    let socket = namespace.enter(|| UdpSocket::bind((host, 862)));
    let socket = socket.expect("the port is free");
    socket.set_read_timeout(Some(NAP)).expect("it is not zero");
    Worker::repeat(move || {
        let mut ping = [0; 100];
        if let Ok((44, from)) = socket.recv_from(&mut ping) {
            let _ = socket.send_to(&answer(&ping[..44]), from);
        }
    })
}

/// Returns the answer of a stateless reflector (RFC 8762 §4.3.1).
fn answer(ping: &[u8]) -> Vec<u8> {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let seconds = now.as_secs() as u32 + 2_208_988_800;
    let fraction = ((u64::from(now.subsec_nanos()) << 32) / 1_000_000_000) as u32;
    let time = [seconds.to_be_bytes(), fraction.to_be_bytes()].concat();
    let estimate = [0x80, 1, 0, 0];
    let ttl = [0, 0, 64, 0, 0, 0];
    [&ping[..4], &time, &estimate, &time, &ping[..14], &ttl].concat()
}

#[test]
fn routers_are_pinged_by_stamp() {
    require_root!();
    let net = Net::new();
    let mut reflectors = HOSTS.map(|host| Some(router(&net.fleet, host)));
    let config = fleet(&HOSTS).replace("late_after:", "probe: stamp, late_after:");
    let daemon = Daemon::run(&net.monitor, &config);
    for target in ["198.19.0.1:862", "[2001:db8:1::1]:862"] {
        daemon.until_state(target, State::Up);
        let scrape = daemon.holds(target, State::Up, 4);
        let offset = [("target", target)];
        let offset = scrape.metric("heartprobe_target_clock_offset_seconds", &offset);
        assert!(offset.is_some_and(|offset| offset.abs() < 0.2), "{offset:?}");
    }
    for fate in ["duplicate", "stale", "forged", "malformed"] {
        assert_eq!(daemon.scrape().fate(fate), 0, "{fate}");
    }
    let arguments = ["ping", "--stamp", "--count", "2", "--interval", "200ms"];
    let mut ping = heartprobe();
    let mut ping = Process::start(&net.monitor, ping.args(arguments).args(HOSTS));
    let code = ping.exit(Duration::from_secs(10)).code();
    assert_eq!(code, Some(0), "{}{}", ping.stdout(), ping.stderr());
    reflectors[0] = None;
    daemon.until_state("198.19.0.1:862", State::Dead);
}

#[test]
fn reflector_answers_stamp_through_sockets_and_in_the_kernel() {
    require_root!();
    let net = Net::new();
    // No socket has the last two addresses: there the kernel answers, or nobody.
    let targets = [HOSTS[0], HOSTS[1], "198.19.0.2", "2001:db8:1::2"];
    let mut command = heartprobe();
    command.args(["reflect", "--stamp", "--xdp", WIRE]);
    for host in ["198.19.0.1:4862", "[2001:db8:1::1]:4862"] {
        command.args(["--listen", host]);
    }
    let reflector = Process::start(&net.fleet, &mut command);
    let config = fleet(&targets).replace("late_after:", "probe: stamp, late_after:");
    let daemon = Daemon::run(&net.monitor, &config);
    for target in targets {
        let target = SocketAddr::new(target.parse().expect("an address"), 862).to_string();
        daemon.until_state(&target, State::Up);
        daemon.holds(&target, State::Up, 4);
    }
    for fate in ["duplicate", "stale", "forged", "malformed"] {
        assert_eq!(daemon.scrape().fate(fate), 0, "{fate}");
    }
    drop(reflector);
    daemon.until_state("198.19.0.1:862", State::Dead);
}

#[test]
fn router_without_a_reflector_is_a_zombie() {
    require_root!();
    let net = Net::new();
    net.reject_pings(true);
    let config = fleet(&[HOSTS[0]]).replace("late_after:", "probe: stamp, late_after:");
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state("198.19.0.1:862", State::Zombie);
    assert_eq!(daemon.scrape().changes_to("dead"), 0, "{}", daemon.log());
}
