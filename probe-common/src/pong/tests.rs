extern crate std;

use proptest::prelude::*;

use super::*;
use crate::{index::ClassIndex, siphash::Key};

const CLASS: ProbePolicy = ProbePolicy {
    timeout_ns: 1_000_000,
    late_after_ns: 250_000,
    group: 0,
    probe: ProbeKind::Heartprobe,
};
const SOURCE: (Address, u16) = (Address::from_v4([192, 0, 2, 1]), 4862);

fn settings() -> Settings {
    let keys = [Key::from_bytes([1; 16]), Key::from_bytes([2; 16])];
    Settings { keys, epoch: 9, rows: 4, ..Settings::default() }
}

fn row() -> Row {
    let row = Row::default();
    row.assign(Some(SOURCE), ClassIndex(0));
    row
}

fn pong(seq: u32, time: u64) -> Message {
    Message { kind: Kind::Pong, ..Message::ping(3, seq, 9, time) }
}

fn apply(row: &Row, message: Message, now: u64) -> Fate {
    let packet = message.encode(&settings().keys[0]);
    match Pong::verify(&packet, ProbeKind::Heartprobe, &settings()) {
        Ok(pong) => pong.apply(row, &CLASS, SOURCE, now).0,
        Err(fate) => fate,
    }
}

#[test]
fn pongs_are_judged_by_their_fate() {
    let row = row();
    let seq = row.open();
    assert_eq!(apply(&row, pong(seq, 100), 250_100), Fate::Ok);
    assert_eq!(apply(&row, pong(seq, 100), 250_100), Fate::Duplicate);
    let seq = row.open();
    assert_eq!(apply(&row, pong(seq, 100), 250_101), Fate::Late);
    let seq = row.open();
    assert_eq!(apply(&row, pong(seq, 100), 1_000_101), Fate::Stale);
    assert_eq!(apply(&row, pong(seq + 1, 100), 200), Fate::Stale, "of a ping never sent");
    assert_eq!(apply(&row, Message { epoch: 8, ..pong(seq, 100) }, 200), Fate::Stale);
    assert_eq!(apply(&row, Message { target: 4, ..pong(seq, 100) }, 200), Fate::Stale);
    assert_eq!(apply(&row, Message { kind: Kind::Ping, ..pong(seq, 100) }, 200), Fate::Malformed);
    assert_eq!(apply(&row, pong(seq, 100), 200), Fate::Ok, "none of these spoiled the ping");
}

#[test]
fn source_must_be_the_pinged_address() {
    let row = row();
    let packet = pong(row.open(), 0).encode(&settings().keys[0]);
    let pong = Pong::verify(&packet, ProbeKind::Heartprobe, &settings()).unwrap();
    let elsewhere = (Address::from_v4([192, 0, 2, 2]), 4862);
    assert_eq!(pong.apply(&row, &CLASS, elsewhere, 1), (Fate::Forged, None));
    assert_eq!(pong.apply(&row, &CLASS, (SOURCE.0, 4863), 1), (Fate::Forged, None));
    assert_eq!(pong.apply(&row, &CLASS, SOURCE, 1), (Fate::Ok, Some(1)));
}

#[test]
fn pong_of_a_removed_target_is_stale() {
    let row = row();
    let seq = row.open();
    row.clear();
    assert_eq!(apply(&row, pong(seq, 100), 200), Fate::Stale);
}

#[test]
fn current_and_previous_key_are_accepted() {
    let settings = settings();
    let message = pong(1, 0);
    for key in settings.keys {
        assert!(Pong::verify(&message.encode(&key), ProbeKind::Heartprobe, &settings).is_ok());
    }
    let third = message.encode(&Key::from_bytes([3; 16]));
    assert_eq!(Pong::verify(&third, ProbeKind::Heartprobe, &settings).unwrap_err(), Fate::Forged);
}

#[test]
fn round_trip_time_is_never_negative() {
    let row = row();
    let packet = pong(row.open(), 500).encode(&settings().keys[0]);
    let pong = Pong::verify(&packet, ProbeKind::Heartprobe, &settings()).unwrap();
    assert_eq!(pong.apply(&row, &CLASS, SOURCE, 499), (Fate::Ok, Some(0)));
}

proptest! {
    /// Whatever arrives, a ping counts as answered only by a pong that is right in every respect.
    #[test]
    fn only_a_valid_pong_answers_a_ping(
        epoch in 8..11u32, target in 2..5u32, back in 0..3u32, delay in 0..2_000_000u64,
        flipped in proptest::option::of(0..512usize), elsewhere: bool,
    ) {
        let row = row();
        for _ in 0..2 { row.open(); }
        let seq = row.sent() + 1 - back;
        let message = Message { epoch, target, ..pong(seq, 1_000) };
        let mut bytes = message.encode(&settings().keys[0]).to_bytes();
        if let Some(bit) = flipped { bytes[bit / 8] ^= 1 << (bit % 8); }
        let source = if elsewhere { (SOURCE.0, 1) } else { SOURCE };
        let packet = Packet::from_bytes(&bytes).unwrap();
        let fate = match Pong::verify(&packet, ProbeKind::Heartprobe, &settings()) {
            Ok(pong) => pong.apply(&row, &CLASS, source, 1_000 + delay).0,
            Err(fate) => fate,
        };
        let right = epoch == 9 && target < 4 && back > 0 && delay <= 1_000_000
            && flipped.is_none() && !elsewhere;
        prop_assert_eq!(matches!(fate, Fate::Ok | Fate::Late), right);
        prop_assert_eq!(row.received() == 1, right);
    }
}

#[test]
fn pong_from_the_address_before_a_move_is_stale() {
    let row = row();
    let [answered, in_flight] = [row.open(), row.open()];
    assert_eq!(apply(&row, pong(answered, 100), 200), Fate::Ok);
    row.abandon_pings();
    row.set_address(Some((Address::from_v4([192, 0, 2, 2]), 4862)));
    assert_eq!(apply(&row, pong(in_flight, 100), 200), Fate::Stale);
    assert!(row.is_open(answered) && !row.is_open(in_flight));
    assert_eq!(row.answer(answered), crate::row::PingAnswer::Good);
    for _ in 0..2 * crate::row::WINDOW {
        let later = row.open();
        assert!(row.is_open(later));
        assert_eq!(apply(&row, pong(later, 100), 200), Fate::Forged);
    }
}

#[test]
fn other_hosts_count_only_until_the_name_has_matched() {
    let [db, web] = ["db-1", "web-9"].map(crate::host::short_identity);
    let row = row();
    let check = HostCheck::default();
    check.set_expected(db);
    let answer = |host, now| {
        let keys = settings().keys;
        let mut reflector = crate::maps::Reflector { keys, ..Default::default() };
        reflector.set_host(host);
        let ping = Message::ping(3, row.open(), 9, 100).encode(&keys[0]);
        let packet = reflector.answer(&ping, 0, 0).unwrap();
        assert_eq!(packet.to_bytes()[52..56], host.to_be_bytes());
        let pong = Pong::verify(&packet, ProbeKind::Heartprobe, &settings()).unwrap();
        let (fate, _) = pong.apply_checked(&row, &check, &CLASS, SOURCE, now);
        (fate, check.is_replaced())
    };
    assert_eq!(answer(0, 200), (Fate::Ok, false));
    assert_eq!(answer(web, 200), (Fate::Ok, false), "a virtual address");
    assert_eq!(answer(db, 200), (Fate::Ok, false));
    assert_eq!(answer(web, u64::MAX), (Fate::Stale, false), "a replay");
    assert_eq!(answer(web, 200), (Fate::Forged, true));
    assert_eq!(answer(0, 200), (Fate::Ok, false), "an older agent");
    assert_eq!(answer(web, 200), (Fate::Forged, true));
    assert_eq!(answer(db, 200), (Fate::Ok, false));
    assert_eq!(row.received(), 5);

    check.refuse_only(None);
    assert_eq!(answer(web, 200), (Fate::Ok, false), "a new name");
    assert_eq!(check.other_name(), Some(web));
    check.refuse_only(Some(web));
    assert_eq!(answer(web, 200), (Fate::Forged, true));
    assert_eq!(answer(web + 1, 200), (Fate::Ok, false));
    assert_eq!(answer(db, 200), (Fate::Ok, false));
    assert_eq!(check.other_name(), None);
}

#[test]
fn overdue_reply_explains_one_missed_ping_unless_it_is_a_copy() {
    let row = row();
    let check = HostCheck::default();
    let answer = |seq, now| {
        let packet = pong(seq, 100).encode(&settings().keys[0]);
        let pong = Pong::verify(&packet, ProbeKind::Heartprobe, &settings()).unwrap();
        pong.apply_checked(&row, &check, &CLASS, SOURCE, now).0
    };
    let answered = row.open();
    assert_eq!(answer(answered, 200), Fate::Ok);
    assert_eq!(answer(answered, u64::MAX), Fate::Stale);
    assert!(!check.has_overdue_replies());
    assert_eq!(answer(row.open(), u64::MAX), Fate::Stale);
    check.record_miss();
    assert!(check.has_overdue_replies());
    check.record_miss();
    assert!(!check.has_overdue_replies());
}
