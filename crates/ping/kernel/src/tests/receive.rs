use probe_common::{
    index::ClassIndex,
    maps::{Fate, Fates, ProbeKind},
    pages::PAGE_GROUPS,
    row::{PingAnswer, Row},
    stamp::StampPacket,
    wire::Message,
};

use super::*;

/// A monitor with one IPv4 and one IPv6 target, of which a pong after 1 s is late and after 4 s is stale.
struct PongReceiver {
    kernel: Kernel,
    table: Arc<Table>,
}

impl PongReceiver {
    fn new() -> Self {
        let mut kernel = Kernel::load(sizes(3, 2, 1)).unwrap();
        kernel.set_settings(&settings(2)).unwrap();
        let class = class(1, ProbeKind::default());
        kernel.set_classes(&[ProbePolicy::default(), class]).unwrap();
        let table = kernel.table();
        for (row, (_, host)) in table.rows().iter().zip(ends()) {
            row.assign(Some((host.ip().into(), host.port())), ClassIndex(1));
        }
        Self { kernel, table }
    }

    fn row(&self, target: usize) -> &Row {
        &self.table.rows()[target]
    }

    fn fates(&self) -> Fates {
        self.kernel.counters().fates().fates
    }

    fn run(&self, frame: &[u8]) -> u32 {
        let (action, out) = run(self.kernel.receive(), frame).unwrap();
        assert_eq!(out, frame, "it writes nothing");
        action
    }
}

/// `TC_ACT_UNSPEC` and `TC_ACT_SHOT`.
const TC_NEXT: u32 = u32::MAX;
const TC_DROP: u32 = 2;

#[test]
#[ignore = "needs root"]
fn tc_receives_pongs_only_while_its_lease_lasts() {
    let mut monitor = PongReceiver::new();
    for (until, expected) in [(0, TC_DROP), (now(), TC_NEXT), (u64::MAX, TC_DROP)] {
        monitor.kernel.lease.set(0, &until, 0).unwrap();
        for (target, (own, host)) in ends().into_iter().enumerate() {
            let seq = monitor.row(target).open();
            let frame = TestFrame::new(host, own, &pong(target, seq, 0).encode(&keys()[0]));
            let program = monitor.kernel.programs.as_mut().unwrap().receive_tc();
            let program = program.unwrap().fd().unwrap().as_fd();
            assert_eq!(run(program, &frame.bytes()).unwrap().0, expected);
            let is_answered = monitor.row(target).answer(seq) != PingAnswer::None;
            assert_eq!(is_answered, expected == TC_DROP);
        }
    }
}

/// Returns a pong of ping `seq`, sent `ago` ns ago.
fn pong(target: usize, seq: u32, ago: u64) -> Message {
    let ping = Message::ping(target as u32, seq, EPOCH, now() - ago);
    ping.pong(0x0102_0304, 99, 5, 6)
}

/// Returns every valid form of a frame, including those with IP options.
fn all_shapes(frame: &TestFrame) -> Vec<TestFrame> {
    [shapes(frame), with_options(frame)].concat()
}

/// Returns the frame that brings a message to the monitor.
fn frame(message: &Message) -> TestFrame {
    let (monitor, host) = ends()[message.target as usize % 2];
    TestFrame::new(host, monitor, &message.encode(&keys()[0]))
}

#[test]
#[ignore = "needs root"]
fn pongs_in_any_frame_are_consumed() {
    let monitor = PongReceiver::new();
    let mut expected = Fates::default();
    for target in 0..2 {
        let row = monitor.row(target);
        let count = all_shapes(&frame(&pong(target, 1, 0))).len();
        for shape in 0..count {
            let seq = row.open();
            let any = frame(&pong(target, seq, 0));
            let frame = all_shapes(&any).swap_remove(shape);
            assert_eq!(monitor.run(&frame.bytes()), XDP_DROP, "{frame:?}");
            assert_eq!(row.answer(seq), PingAnswer::Good, "{frame:?}");
            assert_eq!(row.pong().0, seq);
            assert!(row.pong().1 > 0);
            expected[Fate::Ok as usize] += 1;
        }
        assert_eq!(row.received(), count as u32);
        assert_eq!((row.health(), row.boot()), (0x0102_0304, 99));
        // It came at 5 and left again at 6.
        let told = monitor.table.clocks()[target].get().unwrap();
        assert_eq!((told.seq, told.delay), (row.sent(), row.pong().1 - 1));
    }
    assert_eq!(monitor.fates(), expected);
}

#[test]
#[ignore = "needs root"]
fn only_echo_replies_to_this_monitor_are_consumed() {
    let mut monitor = PongReceiver::new();
    let reply = |target, seq| {
        let ping = Message::ping(target as u32, seq, EPOCH, now());
        frame(&ping).echo(true)
    };
    let class = class(1, ProbeKind::Icmp);
    monitor.kernel.set_classes(&[class, class]).unwrap();
    for target in 0..2 {
        let row = monitor.row(target);
        let any = reply(target, 1);
        for shape in 0..all_shapes(&any).len() {
            let any = reply(target, row.open());
            let frame = all_shapes(&any).swap_remove(shape);
            assert_eq!(monitor.run(&frame.bytes()), XDP_DROP, "{frame:?}");
            assert_eq!(row.answer(row.sent()), PingAnswer::Good, "{frame:?}");
        }
        let before = (row.received(), monitor.fates());
        let right = reply(target, row.open());
        let mut strangers = unknown(&right);
        strangers.extend(malformed(&right));
        let request = frame(&right.packet().message().unwrap()).echo(false);
        strangers.extend([
            ("a request", request.bytes()),
            ("a wrong tag", changed(&right, |frame| frame.payload[20] ^= 1)),
            ("another code", {
                let mut bytes = right.bytes();
                let code = bytes.len() - 64 - 8 + 1;
                bytes[code] = 1;
                bytes
            }),
            ("another identifier", changed(&right, |frame| frame.destination.set_port(1))),
        ]);
        for (what, bytes) in strangers {
            assert_eq!(monitor.run(&bytes), XDP_PASS, "{what}: {bytes:02x?}");
        }
        let others = changed(&right, |frame| frame.payload[20] ^= 1);
        assert_eq!(flood(monitor.kernel.receive(), &others), XDP_PASS);
        assert_eq!((row.received(), monitor.fates()), before);
        // What answers pings of another kind is forged.
        let pong = frame(&pong(target, row.sent(), 0));
        assert_limited(monitor.kernel.receive(), &pong.bytes(), Fate::Forged as usize, || {
            monitor.fates()
        });
        assert_eq!(row.answer(row.sent()), PingAnswer::None);
    }
}

#[test]
#[ignore = "needs root"]
fn stamp_answers_are_received_with_their_times() {
    let mut monitor = PongReceiver::new();
    let class = class(1, ProbeKind::Stamp);
    monitor.kernel.set_classes(&[class, class]).unwrap();
    let wall = 1_790_000_000_000_000_000;
    let answer = |target: usize, seq, key: &Key, ago| {
        let ping = Message::ping(target as u32, seq, EPOCH, now() - ago).encode(key);
        let answer = StampPacket::ping(&ping).answer(wall, wall + 5, 64);
        frame(&pong(target, seq, ago)).stamp(&answer.unwrap())
    };
    for target in 0..2 {
        let row = monitor.row(target);
        let key = keys()[target];
        let any = answer(target, 1, &key, 0);
        for shape in 0..all_shapes(&any).len() {
            let any = answer(target, row.open(), &key, 0);
            let frame = all_shapes(&any).swap_remove(shape);
            assert_eq!(monitor.run(&frame.bytes()), XDP_DROP, "{frame:?}");
            assert_eq!(row.answer(row.sent()), PingAnswer::Good, "{frame:?}");
        }
        let told = monitor.table.clocks()[target].get().unwrap();
        assert_eq!((told.seq, told.delay), (row.sent(), row.pong().1 - 5));

        // As reflectors of TWAMP Light answer.
        for length in [36, 38, 41, 64, 100] {
            let whole = answer(target, row.open(), &key, 0);
            let frame = changed(&whole, |frame| frame.payload.resize(length, 0));
            assert_eq!(monitor.run(&frame), XDP_DROP, "{length} bytes");
            assert_eq!(row.answer(row.sent()), PingAnswer::Good, "{length} bytes");
        }

        let again = answer(target, row.sent(), &key, 0);
        let late = answer(target, row.open(), &key, 2_500_000_000);
        let before = monitor.fates();
        for frame in [again, late] {
            assert_eq!(monitor.run(&frame.bytes()), XDP_DROP);
        }
        let after = monitor.fates();
        for fate in [Fate::Duplicate, Fate::Late] {
            assert_eq!(after[fate as usize], before[fate as usize] + 1, "{fate:?}");
        }
        let right = answer(target, row.open(), &key, 0);
        let stranger = Key::from_bytes([3; 16]);
        for forged in [
            answer(target, row.sent(), &stranger, 0).bytes(),
            answer(2, 1, &key, 0).bytes(),
            changed(&right, |frame| frame.source.set_port(1)),
            frame(&pong(target, row.sent(), 0)).bytes(),
        ] {
            let program = monitor.kernel.receive();
            assert_limited(program, &forged, Fate::Forged as usize, || monitor.fates());
        }
        assert_eq!(row.answer(row.sent()), PingAnswer::None);
    }
}

#[test]
#[ignore = "needs root"]
fn clock_is_known_only_from_pongs_with_times() {
    let monitor = PongReceiver::new();
    for target in 0..2 {
        let row = monitor.row(target);
        let clock = &monitor.table.clocks()[target];
        let first = row.open();
        let second = row.open();
        let told = |received, sent, seq| Message { received, sent, ..pong(target, seq, 1_000_000) };
        let wall = 1_790_000_000_000_000_000;
        for (seq, times, expected) in [
            (second, (wall, wall + 400_000), Some(second)),
            (first, (wall, wall), Some(second)),
            (row.open(), (0, 0), Some(second)),
            (row.open(), (wall, 0), Some(second)),
            (row.open(), (wall, wall - 1), Some(second)),
        ] {
            let message = told(times.0, times.1, seq);
            assert_eq!(monitor.run(&frame(&message).bytes()), XDP_DROP);
            assert_eq!(row.answer(seq), PingAnswer::Good);
            assert_eq!(clock.get().map(|told| told.seq), expected, "{times:?}");
        }
        let told = clock.get().unwrap();
        assert!(told.delay >= 600_000, "without what it was held");
        assert!(wall - told.there <= now());
    }
}

#[test]
#[ignore = "needs root"]
fn signed_pongs_are_consumed_and_counted_by_fate() {
    let monitor = PongReceiver::new();
    for target in 0..2 {
        let row = monitor.row(target);
        let seq = row.open();
        let good = frame(&pong(target, seq, 0));
        let late = frame(&pong(target, row.open(), 2_500_000_000));
        let overdue = frame(&pong(target, row.open(), 4_100_000_000));
        let unsent = frame(&pong(target, row.sent() + 1, 0));
        for (frame, fate) in [
            (&unsent, Fate::Stale),
            (&good, Fate::Ok),
            (&good, Fate::Duplicate),
            (&late, Fate::Late),
            (&late, Fate::Duplicate),
        ] {
            let mut expected = monitor.fates();
            expected[fate as usize] += 1;
            assert_eq!(monitor.run(&frame.bytes()), XDP_DROP, "{fate:?} {frame:?}");
            assert_eq!(monitor.fates(), expected, "{fate:?} {frame:?}");
        }
        // The sockets time and count an overdue reply.
        assert_eq!(monitor.run(&overdue.bytes()), XDP_PASS);
        assert!(monitor.table.hosts()[target].has_overdue_replies());
        assert_eq!(row.answer(seq), PingAnswer::Good);
        assert_eq!(row.answer(seq + 1), PingAnswer::Late);
        assert_eq!(row.answer(seq + 2), PingAnswer::None);
        assert_eq!(row.received(), 2);
    }
    let rtt = monitor.kernel.counters().received().rtt;
    assert_eq!(rtt[0], Histogram::default());
    assert_eq!(rtt[1].buckets.iter().sum::<u64>(), 4);
    let above_1_s = &rtt[1].buckets[16..];
    assert_eq!(above_1_s.iter().sum::<u64>(), 2, "the late ones");
    assert!(rtt[1].sum_ns >= 5_000_000_000);
}

#[test]
#[ignore = "needs root"]
fn pong_of_another_host_does_not_count() {
    let monitor = PongReceiver::new();
    let row = monitor.row(1);
    let check = &monitor.table.hosts()[1];
    check.set_expected(7);
    for (session, counts) in [(8, true), (7, true), (8, false), (0, true), (7, true)] {
        let message = Message { session, ..pong(1, row.open(), 0) };
        monitor.run(&frame(&message).bytes());
        assert_eq!(row.answer(message.seq) != PingAnswer::None, counts);
        assert_eq!(check.is_replaced(), !counts);
    }
    check.refuse_only(Some(8));
    for (session, counts) in [(9, true), (8, false)] {
        let message = Message { session, ..pong(1, row.open(), 0) };
        monitor.run(&frame(&message).bytes());
        assert_eq!(row.answer(message.seq) != PingAnswer::None, counts);
        assert_eq!(check.other_name(), Some(session));
    }
}

#[test]
#[ignore = "needs root"]
fn previous_key_is_accepted() {
    let monitor = PongReceiver::new();
    let message = pong(0, monitor.row(0).open(), 0);
    let (to, from) = ends()[0];
    let frame = TestFrame::new(from, to, &message.encode(&keys()[1]));
    assert_eq!(monitor.run(&frame.bytes()), XDP_DROP);
    assert_eq!(monitor.fates()[Fate::Ok as usize], 1);
}

/// Whole datagrams to the target's port of this monitor that are not pongs of it.
fn wrong(target: usize, seq: u32) -> Vec<(Fate, Vec<u8>)> {
    let message = pong(target, seq, 0);
    let good = frame(&message);
    let from = |source| {
        let mut frame = good.clone();
        frame.source = source;
        frame.bytes()
    };
    let mut flipped = good.clone();
    flipped.payload[20] ^= 1;
    let other_key = message.encode(&Key::from_bytes([3; 16]));
    let other = |change: &dyn Fn(&mut Message)| {
        let mut message = message;
        change(&mut message);
        let packet = message.encode(&keys()[0]);
        TestFrame::new(good.source, good.destination, &packet).bytes()
    };
    let mut wrong = vec![
        (Fate::Forged, flipped.bytes()),
        (Fate::Forged, TestFrame::new(good.source, good.destination, &other_key).bytes()),
        (Fate::Forged, from((ends()[target].0.ip(), good.source.port()).into())),
        (Fate::Forged, from((good.source.ip(), 1).into())),
        (Fate::Malformed, other(&|message| message.kind = Kind::Ping)),
        (Fate::Malformed, other(&|message| message.kind = Kind::Beat)),
        (Fate::Stale, other(&|message| message.epoch = 1)),
        (Fate::Stale, other(&|message| message.target = 2)),
    ];
    let malformed = malformed(&good).into_iter();
    wrong.extend(malformed.map(|(_, bytes)| (Fate::Malformed, bytes)));
    wrong
}

#[test]
#[ignore = "needs root"]
fn flood_is_dropped_and_counted_except_for_a_few() {
    let monitor = PongReceiver::new();
    for target in 0..2 {
        let row = monitor.row(target);
        let seq = row.open();
        for (fate, bytes) in wrong(target, seq) {
            assert_limited(monitor.kernel.receive(), &bytes, fate as usize, || monitor.fates());
        }
        // It hides no pong.
        assert_eq!(row.received(), 0);
        let right = frame(&pong(target, seq, 0));
        assert_eq!(monitor.run(&right.bytes()), XDP_DROP);
        assert_eq!(row.answer(seq), PingAnswer::Good);
    }
}

#[test]
#[ignore = "needs root"]
fn forwarded_packets_to_the_same_port_number_pass() {
    let mut monitor = PongReceiver::new();
    let elsewhere = ["198.18.9.1/32", "fd00::9/128"].map(|network| network.parse().unwrap());
    monitor.kernel.set_addresses(elsewhere.into_iter()).unwrap();
    for target in 0..2 {
        let for_another_monitor = frame(&Message { epoch: 1, ..pong(target, 1, 0) });
        let mut frames = malformed(&for_another_monitor);
        frames.push(("another monitor's pong", for_another_monitor.bytes()));
        for (what, bytes) in frames {
            assert_eq!(flood(monitor.kernel.receive(), &bytes), XDP_PASS, "{what}");
        }
    }
    assert_eq!(monitor.fates(), Fates::default());
}

#[test]
#[ignore = "needs root"]
fn foreign_packets_pass_uncounted() {
    let monitor = PongReceiver::new();
    for target in 0..2 {
        let right = frame(&pong(target, monitor.row(target).open(), 0));
        let mut strangers = unknown(&right);
        // A port of the other family does not belong to this one.
        let first = FIRST_PORTS[target];
        let others = [first - 1, first + ports::PORTS, FIRST_PORTS[1 - target]];
        for port in [0].into_iter().chain(others) {
            let mut frame = right.clone();
            frame.destination.set_port(port);
            strangers.push(("another port", frame.bytes()));
            frame.payload.clear();
            let action = flood(monitor.kernel.receive(), &frame.bytes());
            assert_eq!(action, XDP_PASS, "{port}");
        }
        for (what, bytes) in strangers {
            assert_eq!(monitor.run(&bytes), XDP_PASS, "{what}: {bytes:02x?}");
        }
        assert_eq!(monitor.row(target).received(), 0);
        assert_eq!(monitor.fates(), Fates::default());
    }
}

#[test]
#[ignore = "needs root"]
fn pongs_of_groups_without_a_histogram_pass() {
    let mut monitor = PongReceiver::new();
    let mut set_group = |group| {
        let class = class(group, ProbeKind::default());
        monitor.kernel.set_classes(&[class, class]).unwrap();
        let seq = monitor.row(0).open();
        let action = monitor.run(&frame(&pong(0, seq, 0)).bytes());
        (action, monitor.row(0).received())
    };
    assert_eq!(set_group(1), (XDP_DROP, 1));
    assert_eq!(set_group(PAGE_GROUPS), (XDP_PASS, 1));
    let count = |monitor: &PongReceiver| {
        let received = monitor.kernel.counters().received();
        received.rtt.iter().flat_map(|group| group.buckets).sum::<u64>()
    };
    assert_eq!(count(&monitor), 1);
    monitor.kernel.counters().forget_group(1);
    monitor.kernel.counters().forget_group(PAGE_GROUPS);
    assert_eq!(count(&monitor), 0);
}

#[test]
#[ignore = "needs root"]
fn everything_passes_without_settings() {
    let kernel = Kernel::load(sizes(1, 1, 1)).unwrap();
    let frame = frame(&pong(0, 1, 0)).bytes();
    let (action, _) = run(kernel.receive(), &frame).unwrap();
    assert_eq!(action, XDP_PASS);
    assert_eq!(kernel.counters().fates().fates, Fates::default());
}
