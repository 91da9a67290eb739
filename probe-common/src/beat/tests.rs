use super::*;
use crate::row::Row;

const WHO: [u64; 2] = [11, 22];

fn beat(seq: u32, epoch: u32) -> Message {
    Message::beat(WHO[0], WHO[1], seq, epoch, 1_000)
}

fn keys() -> [Key; 2] {
    [1, 2].map(|byte| Key::from_bytes([byte; 16]))
}

#[test]
fn current_and_previous_key_are_accepted() {
    let keys = keys();
    for key in keys {
        let beat = Beat::verify(&beat(1, 9).encode(&key), &keys).unwrap();
        assert_eq!(beat.identity(), WHO);
    }
    let stranger = beat(1, 9).encode(&Key::from_bytes([3; 16]));
    assert_eq!(Beat::verify(&stranger, &keys).unwrap_err(), BeatFate::Forged);
}

#[test]
fn beat_requires_an_epoch() {
    let keys = keys();
    for kind in [Kind::Ping, Kind::Pong, Kind::Ack] {
        let packet = Message { kind, ..beat(1, 9) }.encode(&keys[0]);
        assert_eq!(Beat::verify(&packet, &keys).unwrap_err(), BeatFate::Malformed);
    }
    let packet = beat(1, 0).encode(&keys[0]);
    assert_eq!(Beat::verify(&packet, &keys).unwrap_err(), BeatFate::Malformed);
}

#[test]
fn receiver_accepts_only_the_open_session() {
    let keys = keys();
    let verified = |message: Message| Beat::verify(&message.encode(&keys[0]), &keys).unwrap();
    let row = Row::default();
    row.assign_service(WHO);
    assert_eq!(verified(beat(1, 9)).apply(&row, 5), Err(NoSession));
    row.open_session(&beat(1, 9), 5);
    assert_eq!(verified(beat(1, 9)).apply(&row, 6), Ok(BeatFate::Duplicate));
    assert_eq!(verified(beat(2, 9)).apply(&row, 7), Ok(BeatFate::Ok));
    assert_eq!(verified(beat(3, 8)).apply(&row, 8), Err(NoSession));
    assert_eq!((row.newest_beat().at, row.newest_beat().seq, row.received()), (7, 2, 2));

    let shorter = Message { session: 3_000, ..beat(4, 9) };
    assert_eq!(verified(shorter).apply(&row, 8), Err(NoSession));
    row.resume_session(&shorter, 8);
    assert_eq!(
        verified(beat(3, 9)).apply(&row, 9),
        Ok(BeatFate::Duplicate),
        "one from before that, overtaken by it"
    );
    assert_eq!(row.newest_beat().session, 3_000);

    row.assign_service([11, 23]);
    assert_eq!(verified(beat(3, 9)).apply(&row, 9), Ok(BeatFate::Stranger));
    assert_eq!(row.received(), 0);
}

#[test]
fn fate_numbers_match_their_order() {
    for (i, fate) in BeatFate::ALL.into_iter().enumerate() {
        assert_eq!(fate as usize, i);
    }
}
