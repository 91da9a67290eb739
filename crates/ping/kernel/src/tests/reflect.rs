use probe_common::{
    maps::{Reflection, Reflector},
    stamp::{STAMP, StampPacket},
    wire::Message,
};

use super::*;
use crate::reflect::ReflectKernel;

struct ReflectingHost(ReflectKernel);

impl ReflectingHost {
    fn new(clock_offset_ns: u64) -> Self {
        let mut kernel = ReflectKernel::load().unwrap();
        kernel
            .set(&Reflector {
                keys: keys(),
                clock_offset_ns,
                health: 0x1111_2222,
                boot: 77,
                port: NonZeroU16::new(4862),
                stamp_port: NonZeroU16::new(862),
                reserved: [0; 2],
            })
            .unwrap();
        kernel.set_addresses(everything()).unwrap();
        Self(kernel)
    }

    fn run(&self, frame: &[u8]) -> (u32, Vec<u8>) {
        run(self.0.program.as_fd(), frame).unwrap()
    }
}

fn ping() -> Message {
    Message::ping(7, 42, EPOCH, 1_234)
}

/// Returns the frames that bring a ping to the host over IPv4 and IPv6.
fn frames(message: &Message, key: &Key) -> [TestFrame; 2] {
    ends().map(|(monitor, host)| TestFrame::new(monitor, host, &message.encode(key)))
}

#[test]
#[ignore = "needs root"]
fn pings_in_any_frame_are_answered() {
    let host = ReflectingHost::new(0);
    let mut answered = 0;
    for key in keys() {
        for right in frames(&ping(), &key) {
            for mut frame in shapes(&right) {
                // As a veth pair delivers it: not yet computed.
                frame.udp_checksum = 0xabcd;
                let (action, out) = host.run(&frame.bytes());
                assert_eq!(action, XDP_TX, "{frame:?}");
                let pong = ping().pong(0x1111_2222, 77, 0, 0);
                let mut expected = TestFrame {
                    macs: [frame.macs[1], frame.macs[0]],
                    vlan: frame.vlan.clone(),
                    ..TestFrame::new(frame.destination, frame.source, &pong.encode(&key))
                };
                expected.ttl = 64;
                assert_eq!(out, expected.bytes(), "{frame:?}");
                answered += 1;
            }
        }
    }
    assert_eq!(host.0.counts(), [answered, 0, 0, 0]);
}

#[test]
#[ignore = "needs root"]
fn pings_to_other_hosts_pass() {
    let mut host = ReflectingHost::new(0);
    let pings = frames(&ping(), &keys()[0]);
    let mut actions = |prefixes: [&str; 2]| {
        let prefixes = prefixes.map(|prefix| prefix.parse().unwrap());
        host.0.set_addresses(prefixes.into_iter()).unwrap();
        pings.each_ref().map(|ping| host.run(&ping.bytes()).0)
    };
    assert_eq!(actions(["198.18.0.2/32", "fd00::3/128"]), [XDP_TX, XDP_PASS]);
    assert_eq!(actions(["198.18.0.3/32", "fd00::/64"]), [XDP_PASS, XDP_TX]);
    assert_eq!(actions(["198.18.0.0/15", "fd01::/64"]), [XDP_TX, XDP_PASS]);

    let mut request = pings[1].clone();
    request.destination.set_port(862);
    request.payload = vec![0; 44];
    assert_eq!(host.run(&request.bytes()).0, XDP_PASS, "STAMP");
    request.destination.set_port(4862);
    let action = flood(host.0.program.as_fd(), &request.bytes());
    assert_eq!(action, XDP_PASS, "nor is another host's traffic limited");
}

#[test]
#[ignore = "needs root"]
fn flood_is_dropped_and_counted_except_for_a_few() {
    let host = ReflectingHost::new(0);
    let mut wrong = Vec::new();
    for frame in frames(&ping(), &Key::from_bytes([3; 16])) {
        wrong.push((Reflection::Forged, frame.bytes()));
    }
    // Requests to a witness, and pongs that answer one, are among those that pass.
    for kind in [Kind::Pong, Kind::Beat, Kind::Ack, Kind::WitnessRequest] {
        for frame in frames(&Message { kind, ..ping() }, &keys()[0]) {
            wrong.push((Reflection::Malformed, frame.bytes()));
        }
    }
    for right in frames(&ping(), &keys()[0]) {
        let malformed = malformed(&right).into_iter();
        wrong.extend(malformed.map(|(_, bytes)| (Reflection::Malformed, bytes)));
    }
    for (fate, bytes) in wrong {
        assert_limited(host.0.program.as_fd(), &bytes, fate as usize, || host.0.counts());
    }
}

#[test]
#[ignore = "needs root"]
fn foreign_packets_pass_unchanged() {
    let host = ReflectingHost::new(0);
    let mut strangers = Vec::new();
    for right in frames(&ping(), &keys()[0]) {
        strangers.extend(unknown(&right));
        let mut group = right.clone();
        group.macs[0] = [0xff; 6];
        strangers.push(("to all", group.bytes()));
        for port in [0, 4863] {
            let mut frame = right.clone();
            frame.destination.set_port(port);
            strangers.push(("another port", frame.bytes()));
            frame.payload.clear();
            let action = flood(host.0.program.as_fd(), &frame.bytes());
            assert_eq!(action, XDP_PASS, "{port}");
        }
        for frame in with_options(&right) {
            strangers.push(("options", frame.bytes()));
        }
    }
    for (what, bytes) in strangers {
        let (action, out) = host.run(&bytes);
        assert_eq!(action, XDP_PASS, "{what}: {bytes:02x?}");
        assert_eq!(out, bytes, "{what}");
    }
    assert_eq!(host.0.counts(), [0; Reflection::ALL.len()]);
}

/// Returns the frames that bring a request of STAMP to the host over IPv4 and IPv6.
fn stamp_frames(request: &StampPacket) -> [TestFrame; 2] {
    frames(&ping(), &keys()[0]).map(|mut frame| {
        frame.destination.set_port(862);
        frame.stamp(request)
    })
}

#[test]
#[ignore = "needs root"]
fn stamp_request_is_answered_in_every_frame_format() {
    let host = ReflectingHost::new(0);
    let mut bytes = [0; STAMP];
    bytes[..16].copy_from_slice(b"sequence & times");
    let request = StampPacket::from_bytes(&bytes);
    let mut answered = 0;
    for right in stamp_frames(&request) {
        for mut frame in shapes(&right) {
            // As a veth pair delivers it: not yet computed.
            frame.udp_checksum = 0xabcd;
            let (action, out) = host.run(&frame.bytes());
            assert_eq!(action, XDP_TX, "{frame:?}");
            let mut expected = TestFrame {
                macs: [frame.macs[1], frame.macs[0]],
                source: frame.destination,
                destination: frame.source,
                ..frame.clone()
            };
            expected.ttl = 64;
            let answer = request.answer(0, 0, frame.ttl).unwrap();
            assert_eq!(out, expected.stamp(&answer).bytes(), "{frame:?}");
            answered += 1;
        }
    }
    assert_eq!(host.0.counts(), [answered, 0, 0, 0]);
}

#[test]
#[ignore = "needs root"]
fn stamp_is_limited_by_source() {
    let host = ReflectingHost::new(0);
    let request = StampPacket::from_bytes(&[0; STAMP]);
    for right in stamp_frames(&request) {
        let [answered, .., limited] = host.0.counts();
        // It ends with a swapped frame: what one run has answered the next one gets, which is no request any more.
        let answer = request.answer(0, 0, 64).unwrap();
        let (action, _) = host.run(&right.clone().stamp(&answer).bytes());
        assert_eq!(action, XDP_DROP);
        let all = 5_000;
        for _ in 0..all {
            host.run(&right.bytes());
        }
        let [now_answered, .., now_limited] = host.0.counts();
        assert_eq!(now_answered - answered + now_limited - limited, all);
        assert!(now_answered - answered >= 100 && now_limited > limited);
        let mut other = right.clone();
        let ip = match right.source.ip() {
            IpAddr::V4(_) => "198.18.0.9",
            IpAddr::V6(_) => "fd01::9",
        };
        other.source.set_ip(ip.parse().unwrap());
        assert_eq!(host.run(&other.bytes()).0, XDP_TX, "another source");
    }
}

#[test]
#[ignore = "needs root"]
fn stamp_of_another_length_passes() {
    let host = ReflectingHost::new(0);
    for right in stamp_frames(&StampPacket::from_bytes(&[0; STAMP])) {
        let mut others = unknown(&right);
        for length in [0, 41, 43, 45, 64, 100] {
            let bytes = changed(&right, |frame| frame.payload.resize(length, 0));
            others.push(("another length", bytes));
        }
        others.push(("to all", changed(&right, |frame| frame.macs[0] = [0xff; 6])));
        others.extend(with_options(&right).iter().map(|frame| ("options", frame.bytes())));
        for (what, bytes) in others {
            assert_eq!(host.run(&bytes), (XDP_PASS, bytes), "{what}");
        }
    }
    assert_eq!(host.0.counts(), [0; Reflection::ALL.len()]);
}

#[test]
#[ignore = "needs root"]
fn pong_has_the_time_of_a_known_clock() {
    let offset = 1_700_000_000_000_000_000;
    let host = ReflectingHost::new(offset);
    let [frame, _] = frames(&ping(), &keys()[0]);
    let before = now();
    let (action, out) = host.run(&frame.bytes());
    let after = now();
    assert_eq!(action, XDP_TX);
    let packet = probe_common::wire::Packet::from_bytes(&out[out.len() - 64..]).unwrap();
    let pong = packet.message().unwrap();
    assert!((before..=after).contains(&(pong.received - offset)));
    assert_eq!(pong.sent, pong.received);
}

#[test]
#[ignore = "needs root"]
fn everything_passes_without_settings() {
    let kernel = ReflectKernel::load().unwrap();
    for frame in frames(&ping(), &Key::default()) {
        let (action, _) = run(kernel.program.as_fd(), &frame.bytes()).unwrap();
        assert_eq!(action, XDP_PASS);
    }
}

#[test]
#[ignore = "needs root"]
fn merged_pings_pass_unless_they_are_forged() {
    let host = ReflectingHost::new(0);
    let program = host.0.program.as_fd();
    for frame in frames(&ping(), &keys()[0]) {
        assert_eq!(flood(program, &merged(&frame)), XDP_PASS);
    }
    assert_eq!(host.0.counts(), [0; 4]);
    for frame in frames(&ping(), &Key::from_bytes([9; 16])) {
        let malformed = Reflection::Malformed as usize;
        assert_limited(program, &merged(&frame), malformed, || host.0.counts());
    }
}
