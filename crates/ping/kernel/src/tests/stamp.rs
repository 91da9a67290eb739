use probe_common::wire::Message;

use super::*;

/// `TCX_NEXT`: the next program has its turn.
const NEXT: u32 = u32::MAX;

fn kernel() -> Kernel {
    let mut kernel = Kernel::load(sizes(1, 1, 1)).unwrap();
    kernel.set_settings(&settings(1)).unwrap();
    kernel
}

fn ping() -> Message {
    Message::ping(7, 42, EPOCH, 1_234)
}

fn frames(message: &Message) -> [TestFrame; 2] {
    ends().map(|(monitor, host)| TestFrame::new(monitor, host, &message.encode(&keys()[0])))
}

fn stamped(kernel: &mut Kernel, frame: &TestFrame) -> Vec<u8> {
    let (verdict, out) = run(kernel.stamp(), &frame.bytes()).unwrap();
    assert_eq!(verdict, NEXT);
    out
}

#[test]
#[ignore = "needs root"]
fn pings_in_any_frame_get_time_tag_and_checksum() {
    let mut kernel = kernel();
    for right in frames(&ping()) {
        let request = right.clone().echo(false);
        let pings = [right, request].into_iter();
        for frame in pings.flat_map(|ping| [shapes(&ping), with_options(&ping)].concat()) {
            let before = now();
            let out = stamped(&mut kernel, &frame);
            let after = now();
            let mut expected = frame.clone();
            expected.payload = out[out.len() - 64..].to_vec();
            expected.udp_checksum = expected.right_checksum();
            assert_eq!(out, expected.bytes(), "{frame:?}");
            let packet = expected.packet();
            assert!(packet.signed_by(&keys()[0]));
            let message = packet.message().unwrap();
            assert!((before..=after).contains(&message.time));
            let time = message.time;
            assert_eq!(message, Message { time, ..ping() });
        }
    }
}

#[test]
#[ignore = "needs root"]
fn datagram_without_checksum_stays_without() {
    let mut kernel = kernel();
    let [mut frame, _] = frames(&ping());
    frame.udp_checksum = 0;
    let out = stamped(&mut kernel, &frame);
    assert_ne!(out, frame.bytes());
    frame.payload = out[out.len() - 64..].to_vec();
    assert_eq!(out, frame.bytes());
}

#[test]
#[ignore = "needs root"]
fn foreign_packets_leave_unchanged() {
    let mut kernel = kernel();
    for (right, other) in frames(&ping()).into_iter().zip([FIRST_PORTS[1], FIRST_PORTS[0]]) {
        let mut strangers = super::strangers(&right);
        for port in [0, 1, other] {
            let mut frame = right.clone();
            frame.source.set_port(port);
            strangers.push(("another port", frame.bytes()));
        }
        for message in [Message { epoch: 1, ..ping() }, Message { kind: Kind::Pong, ..ping() }] {
            let packet = message.encode(&keys()[0]);
            let frame = TestFrame::new(right.source, right.destination, &packet);
            strangers.push(("another message", frame.bytes()));
        }
        // Nothing leaves a host without a whole IP header, and the kernel runs no program over such a thing.
        strangers.retain(|(_, bytes)| bytes.len() >= 14 + 40);
        for (what, bytes) in strangers {
            let (verdict, out) = run(kernel.stamp(), &bytes).unwrap();
            assert_eq!((verdict, out), (NEXT, bytes), "{what}");
        }
    }
}
