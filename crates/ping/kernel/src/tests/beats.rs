//! `receive` and beats.

use probe_common::{
    beat::{BeatFate, BeatFates},
    index::RowIndex,
    row::Row,
    wire::{Message, Packet},
};

use super::*;

const WHO: [u64; 2] = [11, 22];
const SENDER: u32 = 99;

/// A monitor that knows one service, whose row is the second.
struct BeatReceiver {
    kernel: Kernel,
    table: Arc<Table>,
}

impl BeatReceiver {
    fn new() -> Self {
        let mut kernel = Kernel::load(sizes(1, 1, 1)).unwrap();
        kernel.set_settings(&settings(1)).unwrap();
        kernel.pages().insert_service(WHO, RowIndex(1), TargetIndex(0)).unwrap();
        let table = kernel.table();
        table.rows()[1].assign_service(WHO);
        Self { kernel, table }
    }

    fn row(&self) -> &Row {
        &self.table.rows()[1]
    }

    fn run(&self, packet: &Packet) -> [u32; 2] {
        ends().map(|(monitor, host)| {
            let frame = TestFrame::new(host, (monitor.ip(), BEAT_PORT).into(), packet);
            run(self.kernel.receive(), &frame.bytes()).unwrap().0
        })
    }

    fn beats(&self) -> BeatFates {
        self.kernel.counters().fates().beats
    }
}

fn beat(seq: u32) -> Message {
    Message { health: 0x1234_1678, boot: 5, ..Message::beat(WHO[0], WHO[1], seq, SENDER, 1 << 40) }
}

#[test]
#[ignore = "needs root"]
fn beats_of_an_open_session_are_counted_once_and_consumed() {
    let monitor = BeatReceiver::new();
    let [current, previous] = keys();
    assert_eq!(
        monitor.run(&beat(1).encode(&current)),
        [XDP_PASS; 2],
        "who may begin is for the daemon to say"
    );
    let before = now();
    monitor.row().open_session(&beat(1), before);
    for (seq, key) in [(2, current), (3, previous)] {
        assert_eq!(monitor.run(&beat(seq).encode(&key)), [XDP_DROP; 2]);
    }
    let heard = monitor.row().newest_beat();
    assert!(heard.at > before && heard.at <= now());
    assert_eq!((heard.seq, heard.time), (3, 1 << 32));
    let row = monitor.row();
    assert_eq!((row.received(), row.health(), row.boot()), (3, 0x1234_1678, 5));
    // Each came by IPv4 and by IPv6.
    let mut expected = BeatFates::default();
    expected[BeatFate::Ok as usize] = 2;
    expected[BeatFate::Duplicate as usize] = 2;
    assert_eq!(monitor.beats(), expected);
}

#[test]
#[ignore = "needs root"]
fn flood_is_dropped_and_counted_except_for_a_few() {
    let monitor = BeatReceiver::new();
    monitor.row().open_session(&beat(100), 7);
    let forged = beat(101).encode(&Key::from_bytes([9; 16]));
    let pong = beat(101).pong(0, 0, 0, 0).encode(&keys()[0]);
    for (monitor_at, host) in ends() {
        let frame = |packet| TestFrame::new(host, (monitor_at.ip(), BEAT_PORT).into(), packet);
        let wrong = [
            (BeatFate::Forged, frame(&forged).bytes()),
            (BeatFate::Malformed, frame(&pong).bytes()),
        ];
        let malformed = malformed(&frame(&beat(101).encode(&keys()[0]))).into_iter();
        let malformed = malformed.map(|(_, bytes)| (BeatFate::Malformed, bytes));
        for (fate, bytes) in wrong.into_iter().chain(malformed) {
            assert_limited(monitor.kernel.receive(), &bytes, fate as usize, || monitor.beats());
        }
    }
    assert_eq!((monitor.row().newest_beat().at, monitor.row().received()), (7, 1));
}

#[test]
#[ignore = "needs root"]
fn stale_beats_are_dropped_and_change_nothing() {
    let monitor = BeatReceiver::new();
    monitor.row().open_session(&beat(100), 7);
    assert_eq!(monitor.run(&beat(36).encode(&keys()[0])), [XDP_DROP; 2]);
    let mut expected = BeatFates::default();
    expected[BeatFate::Stale as usize] = 2;
    assert_eq!(monitor.beats(), expected);
    assert_eq!((monitor.row().newest_beat().at, monitor.row().received()), (7, 1));
}

#[test]
#[ignore = "needs root"]
fn beats_for_the_daemon_pass() {
    let monitor = BeatReceiver::new();
    let key = keys()[0];
    monitor.row().open_session(&beat(1), 7);
    let restarted = Message { epoch: SENDER + 1, ..beat(1) };
    let stranger = Message { sent: 23, ..beat(2) };
    let pong = beat(2).pong(0, 0, 0, 0);
    let asking = beat(2).with_ack(true);
    let failed = beat(2).with_failure();
    for message in [asking, failed, restarted, stranger, pong] {
        assert_eq!(monitor.run(&message.encode(&key)), [XDP_PASS; 2], "{message:?}");
    }
    assert_eq!(monitor.beats(), BeatFates::default());
    assert_eq!(monitor.row().newest_beat().seq, 1);

    // A row given to another service meanwhile is not written.
    monitor.row().assign_service([11, 33]);
    assert_eq!(monitor.run(&beat(3).encode(&key)), [XDP_PASS; 2]);
    monitor.kernel.pages().remove_service(WHO);
    monitor.row().assign_service(WHO);
    monitor.row().open_session(&beat(1), 7);
    assert_eq!(monitor.run(&beat(3).encode(&key)), [XDP_PASS; 2]);
}

#[test]
#[ignore = "needs root"]
fn services_are_found_in_pages_that_are_added_later() {
    let services = probe_common::pages::DIRECTORY_BOUNDS[1] + 1;
    let (mut kernel, loader) = Kernel::create(MapSizes { services, ..sizes(1, 1, 1) }).unwrap();
    kernel.set_programs(loader.load().unwrap());
    kernel.set_addresses(everything()).unwrap();
    kernel.set_settings(&settings(1)).unwrap();
    let monitor = BeatReceiver { table: kernel.table(), kernel };
    let beat = |seq| Message::beat(WHO[0], WHO[1], seq, 7, u64::from(seq) << 30);
    // The identity moves from one part of the directory to another, in both directions.
    for service in [0, services - 1, 5_000] {
        let size = FleetSize { services: service + 1, ..FleetSize::default() };
        let pages = monitor.kernel.pages();
        let index = RowIndex(1 + service);
        pages.grow(size).unwrap();
        let row = &monitor.table.rows()[index];
        row.assign_service(WHO);
        row.open_session(&beat(1), 7);
        pages.insert_service(WHO, index, TargetIndex(0)).unwrap();
        let before = row.received();
        assert_eq!(monitor.run(&beat(2).encode(&keys()[0])), [XDP_DROP; 2]);
        assert_eq!(row.received(), before + 1, "service {service}");
    }
}

#[test]
#[ignore = "needs root"]
fn beats_and_junk_for_another_monitor_pass() {
    let mut monitor = BeatReceiver::new();
    let elsewhere = ["198.18.9.1/32", "fd00::9/128"].map(|network| network.parse().unwrap());
    monitor.kernel.set_addresses(elsewhere.into_iter()).unwrap();
    monitor.row().open_session(&beat(1), now());
    let packet = beat(2).encode(&keys()[0]);
    assert_eq!(monitor.run(&packet), [XDP_PASS; 2]);
    for (other, host) in ends() {
        let frame = TestFrame::new(host, (other.ip(), BEAT_PORT).into(), &packet);
        for (what, bytes) in malformed(&frame) {
            assert_eq!(flood(monitor.kernel.receive(), &bytes), XDP_PASS, "{what}");
        }
    }
    assert_eq!(monitor.beats(), BeatFates::default());

    let own = ends().map(|(address, _)| address.ip().into());
    monitor.kernel.set_addresses(own.into_iter()).unwrap();
    assert_eq!(monitor.run(&packet), [XDP_DROP; 2]);
}

#[test]
#[ignore = "needs root"]
fn beats_from_another_address_than_the_required_one_are_left_to_the_daemon() {
    let monitor = BeatReceiver::new();
    monitor.row().open_session(&beat(1), now());
    let [v4, v6] = ends().map(|(_, host)| host.ip());
    for (seq, required, actions, received) in [
        (2, Some([203, 0, 113, 9].into()), [XDP_PASS; 2], 1),
        (3, Some(v4), [XDP_DROP, XDP_PASS], 2),
        (4, Some(v6), [XDP_PASS, XDP_DROP], 3),
        (5, None, [XDP_DROP; 2], 4),
    ] {
        monitor.table.clocks()[1].set_beat_source(required.map(Into::into));
        assert_eq!(monitor.run(&beat(seq).encode(&keys()[0])), actions);
        assert_eq!(monitor.row().received(), received);
    }
}

#[test]
#[ignore = "needs root"]
fn merged_messages_pass_unless_they_are_forged() {
    let monitor = BeatReceiver::new();
    let program = monitor.kernel.receive();
    for (monitor_at, host) in ends() {
        let beats_at = (monitor_at.ip(), BEAT_PORT).into();
        let pair =
            |to, message: Message, key| merged(&TestFrame::new(host, to, &message.encode(key)));
        let keys = keys();
        let wrong_key = Key::from_bytes([9; 16]);
        let counts = || (monitor.kernel.counters().fates().fates, monitor.beats());
        let before = counts();
        let pong = Message::ping(0, 1, EPOCH, 1).pong(0, 0, 0, 0);
        for key in &keys {
            assert_eq!(flood(program, &pair(beats_at, beat(1), key)), XDP_PASS);
            assert_eq!(flood(program, &pair(monitor_at, pong, key)), XDP_PASS);
        }
        assert_eq!(counts(), before);
        let forged = pair(beats_at, beat(1), &wrong_key);
        assert_limited(program, &forged, BeatFate::Malformed as usize, || monitor.beats());
    }
}
