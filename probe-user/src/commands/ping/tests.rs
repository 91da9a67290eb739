use std::{
    io::Write,
    net::{IpAddr, UdpSocket},
    sync::{Arc, Mutex},
    thread,
    time::Instant,
};

use clap::Parser;
use heartprobe_agent::reflector::{SocketReflector, listen};
use probe_common::{
    maps::{self, ProbeKind},
    wire::{LEN, Message, Packet},
};
use proptest::prelude::*;

use super::{pinger::after, *};

const KEY: Key = Key::from_bytes([7; 16]);

/// Longer than any wait in these tests.
const LONG: Duration = Duration::from_secs(4);

const SHORT: Duration = Duration::from_millis(20);

/// The output of a pinger, which can be read while it runs.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Output {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }

    fn wait_for(&self, line: &str) {
        let begin = Instant::now();
        while !self.text().contains(line) {
            let text = self.text();
            assert!(begin.elapsed().as_secs() < 5, "no {line:?} in\n{text}");
            thread::yield_now();
        }
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Debug, Parser)]
struct PrintedLine {
    #[command(flatten)]
    args: PingArgs,
}

fn line(words: &[&str]) -> Result<PingArgs, clap::Error> {
    PrintedLine::try_parse_from(["ping"].iter().chain(words)).map(|line| line.args)
}

fn check(args: &PingArgs) -> anyhow::Result<(Vec<PingedHost>, Key, Via)> {
    args.check(&args.chosen_probe()?)
}

#[test]
fn requests_get_the_monitors_timeout_if_the_interval_allows_it() {
    for (flags, seconds) in [("", 1), ("--http", 5), ("--http -t2s", 2), ("--http -i50ms", 3)] {
        let words: Vec<_> = flags.split_whitespace().chain(["192.0.2.1"]).collect();
        let args = line(&words).unwrap();
        let timeout = args.timeout(args.chosen_probe().unwrap().probe);
        assert_eq!(timeout, Duration::from_secs(seconds), "{flags}");
    }
}

fn pinger(to: &[SocketAddr], count: u32, timeout: Duration) -> Pinger<Output> {
    pinger_with(KEY, to, count, timeout)
}

fn pinger_with(key: Key, to: &[SocketAddr], count: u32, timeout: Duration) -> Pinger<Output> {
    let hosts = to.iter().map(|&to| PingedHost::new(to.to_string(), to)).collect();
    let pace = PingPace { count, interval: Duration::from_millis(1), timeout };
    Pinger::new(hosts, ProbeKind::Heartprobe, key, pace, false, Output::default()).unwrap()
}

fn said(pinger: &mut Pinger<Output>) -> String {
    pinger.summary().unwrap();
    pinger.out.text()
}

fn reflector(at: &str) -> (SocketReflector, SocketAddr) {
    let socket = listen(at.parse().unwrap()).unwrap();
    let at = socket.local_addr().unwrap();
    let identity = maps::Reflector { keys: [KEY; 2], ..maps::Reflector::default() };
    (SocketReflector::start(vec![socket], Vec::new(), identity).unwrap(), at)
}

/// A host that receives pings, and answers as the test says.
struct Actor {
    socket: UdpSocket,
}

impl Actor {
    fn new() -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let patience = Some(Duration::from_secs(5));
        socket.set_read_timeout(patience).unwrap();
        Self { socket }
    }

    fn address(&self) -> SocketAddr {
        self.socket.local_addr().unwrap()
    }

    fn hear(&self) -> (Message, SocketAddr) {
        let mut bytes = [0; LEN];
        let (_, from) = self.socket.recv_from(&mut bytes).unwrap();
        let ping = Packet::from_bytes(&bytes).unwrap();
        (ping.message().unwrap(), from)
    }
}

#[test]
fn each_host_answers_each_ping() {
    let (v4, at) = reflector("0.0.0.0:0");
    let (v6, at_v6) = reflector("[::1]:0");
    let second = SocketAddr::new("127.0.0.2".parse::<IpAddr>().unwrap(), at.port());
    let first = SocketAddr::new("127.0.0.1".parse::<IpAddr>().unwrap(), at.port());
    let mut pinger = pinger(&[first, second, at_v6], 3, LONG);
    let begin = Instant::now();
    pinger.run().unwrap();
    assert!(begin.elapsed() < LONG, "all is told once all has come");
    assert!(pinger.all_answered());
    let said = said(&mut pinger);
    for to in [first, second, at_v6] {
        for seq in 1..=3 {
            let pong = format!("64 bytes from {to}: seq={seq} rtt=");
            assert!(said.contains(&pong), "{said}");
        }
    }
    assert_eq!(said.matches("3 pings, 3 pongs, 0% lost\n").count(), 3);
    v4.stop().unwrap();
    v6.stop().unwrap();
}

#[test]
fn closed_port_is_reported_and_does_not_affect_other_hosts() {
    let (reflector, at) = reflector("127.0.0.1:0");
    let closed = Actor::new().address();
    let mut pinger = pinger(&[closed, at], 4, Duration::from_secs(1));
    pinger.run().unwrap();
    assert!(!pinger.all_answered());
    let said = said(&mut pinger);
    assert!(said.contains(&format!("from {closed}: port unreachable")), "{said}");
    assert!(said.contains(&format!("no answer from {closed}: seq=4")), "{said}");
    assert!(said.contains("4 pings, 0 pongs, 100% lost\n"), "{said}");
    assert!(said.contains("4 pings, 4 pongs, 0% lost\n"), "{said}");
    reflector.stop().unwrap();
}

#[test]
fn silence_without_a_key_is_explained() {
    let (reflector, at) = reflector("127.0.0.1:0");
    let said = |key, to: &[SocketAddr]| {
        let mut pinger = pinger_with(key, to, 1, Duration::from_millis(300));
        pinger.run().unwrap();
        said(&mut pinger)
    };
    let keyless = said(Key::default(), &[at]);
    assert!(keyless.contains("100% lost\nno --key: "), "{keyless}");
    let mute = Actor::new();
    for to in [&[at][..], &[mute.address()]] {
        assert!(!said(KEY, to).contains("--key"));
    }
    reflector.stop().unwrap();
}

#[test]
fn unsent_ping_is_not_lost() {
    // The kernel sends nothing to port 0.
    let nowhere = "127.0.0.1:0".parse().unwrap();
    let mut pinger = pinger(&[nowhere], 2, LONG);
    pinger.run().unwrap();
    assert!(!pinger.all_answered());
    let said = said(&mut pinger);
    assert!(said.contains("cannot send to 127.0.0.1:0: seq=2"), "{said}");
    assert!(said.contains("0 pings, 0 pongs, 2 could not be sent\n"), "{said}");
}

#[test]
fn invalid_pongs_are_reported_by_kind() {
    let host = Actor::new();
    let mut pinger = pinger(&[host.address()], 2, LONG);
    let pinging = thread::spawn(move || {
        pinger.run().unwrap();
        pinger
    });
    let (ping, from) = host.hear();
    let pong = ping.pong(0, 0, 0, 0);
    let good = pong.encode(&KEY).to_bytes();
    let forged = pong.encode(&Key::from_bytes([8; 16])).to_bytes();
    let stale = Message { epoch: pong.epoch.wrapping_add(1), ..pong };
    let stale = stale.encode(&KEY).to_bytes();
    let its_own = ping.encode(&KEY).to_bytes();
    // The right pong from the wrong host.
    let stranger = UdpSocket::bind("127.0.0.1:0").unwrap();
    stranger.send_to(&good, from).unwrap();
    for bytes in [&forged[..], &stale, &its_own, &good[..63], &good, &good] {
        host.socket.send_to(bytes, from).unwrap();
    }
    let (ping, from) = host.hear();
    let last = ping.pong(0, 0, 0, 0).encode(&KEY).to_bytes();
    host.socket.send_to(&last, from).unwrap();

    let mut pinger = pinging.join().unwrap();
    assert!(pinger.all_answered());
    let said = said(&mut pinger);
    let host = host.address();
    let stranger = stranger.local_addr().unwrap();
    for (line, times) in [
        (format!("from {stranger}: forged, ignored: seq=1 after "), 1),
        (format!("from {host}: forged, ignored\n"), 1),
        (format!("from {host}: stale, ignored\n"), 1),
        (format!("from {host}: malformed, ignored\n"), 2),
        (format!("64 bytes from {host}: seq=1 "), 1),
        (format!("from {host}: duplicate, ignored: seq=1 after "), 1),
        (format!("64 bytes from {host}: seq=2 "), 1),
        ("2 pings, 2 pongs, 0% lost, 5 duplicate, stale, forged or malformed\n".into(), 1),
    ] {
        assert_eq!(said.matches(&line).count(), times, "{line:?} in\n{said}");
    }
}

#[test]
fn pong_after_the_timeout_counts_once_as_late() {
    let host = Actor::new();
    let mut pinger = pinger(&[host.address()], 0, SHORT);
    let stopper = pinger.stopper();
    let output = pinger.out.clone();
    let pinging = thread::spawn(move || {
        pinger.run().unwrap();
        pinger
    });
    let (first, from) = host.hear();
    let at = host.address();
    output.wait_for(&format!("no answer from {at}: seq=1\n"));
    let late = first.pong(0, 0, 0, 0).encode(&KEY).to_bytes();
    host.socket.send_to(&late, from).unwrap();
    output.wait_for(&format!("late reply from {at}: seq=1 after "));
    host.socket.send_to(&late, from).unwrap();
    output.wait_for(&format!("from {at}: stale, ignored: seq=1 after "));
    stopper.stop();
    let mut pinger = pinging.join().unwrap();
    assert!(!pinger.all_answered());
    let said = said(&mut pinger);
    assert!(said.contains(", 1 late (after the timeout)"), "{said}");
}

#[test]
fn interrupt_waits_for_pings_in_flight() {
    let host = Actor::new();
    let mut pinger = pinger(&[host.address()], 0, LONG);
    let stopper = pinger.stopper();
    let pinging = thread::spawn(move || {
        pinger.run().unwrap();
        pinger
    });
    host.hear();
    stopper.stop();
    let mut pinger = pinging.join().unwrap();
    let said = said(&mut pinger);
    assert!(said.contains("still in flight\n"), "{said}");
    assert!(!said.contains("lost"), "{said}");
}

#[test]
fn closed_output_ends_the_command() {
    struct Gone;
    impl Write for Gone {
        fn write(&mut self, _: &[u8]) -> io::Result<usize> {
            Err(io::ErrorKind::BrokenPipe.into())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let (reflector, at) = reflector("127.0.0.1:0");
    let pace = PingPace { count: 0, interval: Duration::from_millis(1), timeout: LONG };
    let hosts = vec![PingedHost::new(at.to_string(), at)];
    let mut pinger = Pinger::new(hosts, ProbeKind::Heartprobe, KEY, pace, false, Gone).unwrap();
    let error = pinger.run().unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::BrokenPipe);
    reflector.stop().unwrap();
}

#[test]
fn hosts_are_shown_as_users_write_them() {
    let args = line(&["127.0.0.1", "127.0.0.1:99", "::1", "[::1]", "[::1]:99", "localhost:7"]);
    let (hosts, _, _) = check(&args.unwrap()).unwrap();
    let addresses: Vec<_> = hosts.iter().map(|host| host.address.to_string()).collect();
    assert_eq!(
        addresses[..5],
        ["127.0.0.1:4862", "127.0.0.1:99", "[::1]:4862", "[::1]:4862", "[::1]:99"]
    );
    assert!(hosts[5].address.ip().is_loopback() && hosts[5].address.port() == 7);
}

#[test]
fn errors_say_what_to_change() {
    for (words, told) in [
        (&["127.0.0.0/8"][..], "network"),
        (&["127.0.0.1:0"], "port"),
        (&["not a host"], "not a host"),
        (&["-4", "::1"], "no IPv4 address"),
        (&["-6", "127.0.0.1"], "no IPv6 address"),
        (&["::ffff:127.0.0.1"], "write 127.0.0.1"),
        (&["--key", "/nonexistent/key", "::1"], "/nonexistent/key"),
        (&["-i", "10ms", "-t", "1s", "::1"], "in flight"),
        (&["-t", "5s", "::1"], "at most 4s"),
        (&["--icmp", "[::1]:99"], "ICMP has none"),
        (&["--tls", "::1"], "has no port"),
        (&["--dns", "a b", "::1"], "--dns: invalid DNS name"),
        (&["--probe.config.file", "/nonexistent/smtp.yml", "::1"], "/nonexistent/smtp.yml"),
    ] {
        let error = check(&line(words).unwrap()).unwrap_err();
        assert!(format!("{error:#}").contains(told), "{words:?}: {error:#}");
    }
    for words in [
        &[][..],
        &["-t", "0s", "::1"],
        &["-i", "0s", "::1"],
        &["-i", "10", "::1"],
        &["-4", "-6", "::1"],
    ] {
        assert_eq!(line(words).unwrap_err().exit_code(), 2, "{words:?}");
    }
}

proptest! {
    /// Rounds stay in step, and after a stall of any length there is only one round.
    #[test]
    fn rounds_keep_their_interval(due: u64, interval in 1..u64::MAX, stall: u64) {
        let now = due.saturating_add(stall);
        let next = after(due, interval, now);
        if stall < interval {
            prop_assert_eq!(next, due.saturating_add(interval));
        } else {
            prop_assert_eq!(next, now.saturating_add(interval));
        }
    }
}
