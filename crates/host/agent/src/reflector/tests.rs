use std::{
    net::{IpAddr, UdpSocket},
    time::Duration,
};

use probe_common::{
    siphash::Key,
    wire::{Kind, LEN, Message},
};

use super::*;

const KEYS: [Key; 2] = [Key::from_bytes([1; 16]), Key::from_bytes([2; 16])];

fn start(address: &str) -> (SocketReflector, SocketAddr) {
    let socket = listen(address.parse().unwrap()).unwrap();
    let at = socket.local_addr().unwrap();
    let identity = maps::Reflector { keys: KEYS, boot: 5, health: 6, ..maps::Reflector::default() };
    (SocketReflector::start(vec![socket], Vec::new(), identity).unwrap(), at)
}

fn monitor() -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    socket
}

/// The pong to the next ping, and who sent it: what went before and was not answered would have come first.
fn pong(monitor: &UdpSocket, to: SocketAddr, seq: u32, key: &Key) -> (Message, SocketAddr) {
    let ping = Message::ping(3, seq, 9, 1234);
    monitor.send_to(&ping.encode(key).to_bytes(), to).unwrap();
    let mut bytes = [0; 2 * LEN];
    let (length, from) = monitor.recv_from(&mut bytes).unwrap();
    let packet = Packet::from_bytes(&bytes[..length]).unwrap();
    assert!(packet.signed_by(key));
    (packet.message().unwrap(), from)
}

#[test]
fn pong_comes_from_the_pinged_address() {
    let (reflector, at) = start("0.0.0.0:0");
    let monitor = monitor();
    for address in ["127.0.0.1", "127.0.0.2", "127.200.3.4"] {
        let to = SocketAddr::new(address.parse::<IpAddr>().unwrap(), at.port());
        let (message, from) = pong(&monitor, to, 7, &KEYS[0]);
        assert_eq!(from, to);
        assert_eq!((message.kind, message.target, message.seq), (Kind::Pong, 3, 7));
        assert_eq!((message.epoch, message.time), (9, 1234));
        assert_eq!((message.health, message.boot), (6, 5));
        assert!(message.received > 0 && message.received <= message.sent);
    }
    assert_eq!(reflector.shared.counts(), [3, 0, 0, 0]);
    reflector.stop().unwrap();
}

#[test]
fn only_valid_pings_are_answered() {
    let (reflector, at) = start("127.0.0.1:0");
    let monitor = monitor();
    let ping = Message::ping(3, 1, 9, 0);
    let stranger = ping.encode(&Key::from_bytes([3; 16])).to_bytes();
    let its_own = Message { kind: Kind::Pong, ..ping }.encode(&KEYS[0]).to_bytes();
    let truncated = &ping.encode(&KEYS[0]).to_bytes()[..63];
    for bytes in [&stranger[..], &its_own, truncated, b"", &[0; 65]] {
        monitor.send_to(bytes, at).unwrap();
    }
    assert_eq!(pong(&monitor, at, 2, &KEYS[1]).0.seq, 2, "and both keys are good");
    assert_eq!(reflector.shared.counts(), [1, 1, 4, 0]);
    reflector.stop().unwrap();
}

#[test]
fn stamp_answer_has_the_length_of_its_request() {
    let socket = listen("127.0.0.1:0".parse().unwrap()).unwrap();
    let at = socket.local_addr().unwrap();
    let identity = maps::Reflector::default();
    let reflector = SocketReflector::start(Vec::new(), vec![socket], identity).unwrap();
    let sender = monitor();
    let mut answer = [0; 2_000];
    for length in [41, 44, 64, 1_400] {
        // Too short: what was answered would come first.
        sender.send_to(&[1; 40], at).unwrap();
        let request: Vec<u8> = (0..length).map(|byte| byte as u8).collect();
        sender.send_to(&request, at).unwrap();
        let (count, _) = sender.recv_from(&mut answer).unwrap();
        assert_eq!(count, length);
        assert_eq!(answer[..4], request[..4], "the sequence number");
        assert_eq!(answer[24..38], request[..14], "what the sender wrote");
        assert_eq!(answer[40], 64, "the time to live");
        assert_eq!(answer[44.min(length)..length], request[44.min(length)..]);
    }
    let own = answer[..44].to_vec();
    sender.send_to(&own, at).unwrap();
    let limited = || reflector.shared.counts()[Reflection::Limited as usize];
    let end = clock::monotonic() + 5_000_000_000;
    while limited() == 0 {
        assert!(clock::monotonic() < end, "no limit within 5 s");
        sender.send_to(&[0; 44], at).unwrap();
    }
    let [answered, _, malformed, _] = reflector.shared.counts();
    assert_eq!(malformed, 5, "an answer is never answered");
    assert!(answered >= 100);
    reflector.stop().unwrap();
}

#[test]
fn reflector_stops_at_once() {
    let (reflector, _) = start("[::1]:0");
    let before = clock::monotonic();
    reflector.stop().unwrap();
    assert!(clock::monotonic() - before < 900_000_000, "within a turn of its loop");
}

#[test]
fn padded_ping_gets_a_pong_of_its_signed_length_only() {
    let (reflector, at) = start("127.0.0.1:0");
    let monitor = monitor();
    for (seq, signed, length, key) in [
        (1, 9_000, 1_000, KEYS[0]),
        (2, 0, 1_000, KEYS[0]),
        (3, 1_000, 1_000, Key::default()),
        (4, 8_000, 8_000, KEYS[1]),
    ] {
        let ping = Message { session: signed, ..Message::ping(3, seq, 9, 1234) };
        let mut bytes = ping.encode(&key).to_bytes().to_vec();
        bytes.resize(length, 0);
        monitor.send_to(&bytes, at).unwrap();
    }
    let mut bytes = vec![0; 10_000];
    let length = monitor.recv(&mut bytes).unwrap();
    let pong = Packet::from_bytes(&bytes[..LEN]).unwrap();
    assert!(pong.signed_by(&KEYS[1]));
    assert_eq!((pong.message().unwrap().seq, length), (4, 8_000));
    reflector.stop().unwrap();
}
