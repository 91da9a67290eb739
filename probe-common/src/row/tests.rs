extern crate std;

use std::{collections::HashSet, vec::Vec};

use proptest::prelude::*;

use super::*;

fn row() -> Row {
    let row = Row::default();
    row.assign(Some((Address::from_v4([192, 0, 2, 1]), 4862)), ClassIndex(3));
    row
}

#[test]
fn new_row_has_no_open_ping() {
    let row = row();
    assert!(!row.is_open(0) && !row.is_open(1) && !row.is_open(u32::MAX));
    assert_eq!(row.pong(), (0, 0));
    assert_eq!(row.address(), Some((Address::from_v4([192, 0, 2, 1]), 4862)));
    assert_eq!(row.class(), ClassIndex(3));
    row.clear();
    assert_eq!(row.address(), None);
}

#[test]
fn cancelled_ping_leaves_no_trace() {
    let row = row();
    let seq = row.open();
    row.cancel(seq);
    assert_eq!(row.sent(), 0);
    assert!(!row.is_open(seq));
    assert_eq!(row.open(), seq);
}

#[test]
fn late_duplicate_does_not_make_a_pong_late() {
    let row = row();
    let seq = row.open();
    assert!(row.record(seq, 1_000, false, 0, 0));
    assert!(!row.record(seq, 9_000, true, 0, 0));
    assert_eq!(row.answer(seq), PingAnswer::Good);
    assert_eq!(row.pong(), (seq, 1_000));
}

#[test]
fn reordered_pong_counts_but_is_not_the_newest() {
    let row = row();
    let first = row.open();
    let second = row.open();
    assert!(row.record(second, 2_000, false, 7, 8));
    assert!(row.record(first, 9_000, false, 1, 2));
    assert_eq!(row.pong(), (second, 2_000));
    assert_eq!((row.health(), row.boot()), (7, 8));
    assert_eq!(row.received(), 2);
}

#[test]
fn packed_fields_do_not_overlap() {
    let row = row();
    for (hop, round) in [(HOP, 1), (70_000, u8::MAX), (0, 2)] {
        let earlier_round = row.round();
        row.set_hop(HopIndex(hop));
        assert_eq!(row.round(), earlier_round);
        row.set_round(round);
        assert_eq!((row.hop(), row.round()), (HopIndex(hop), round));
    }
}

/// A ping of the model and what its row was told of it.
#[derive(Clone, Copy, Debug)]
enum RowEvent {
    Ping,
    /// The pong of the ping that is this many before the newest.
    Pong {
        back: u32,
        late: bool,
    },
}

proptest! {
    /// The windows tell loss, lateness and duplicates ping by ping, as a set of what came would.
    #[test]
    fn windows_agree_with_a_set(events in proptest::collection::vec(prop_oneof![
        2 => Just(RowEvent::Ping),
        3 => (0..80u32, any::<bool>()).prop_map(|(back, late)| RowEvent::Pong { back, late }),
    ], 1..400)) {
        let row = row();
        let mut good = HashSet::new();
        let mut late = HashSet::new();
        for event in events {
            match event {
                RowEvent::Ping => { row.open(); }
                RowEvent::Pong { back, late: is_late } => {
                    let seq = row.sent().wrapping_sub(back);
                    let open = back < row.sent() && back < WINDOW;
                    prop_assert_eq!(row.is_open(seq), open);
                    if open {
                        let is_new = !good.contains(&seq) && !late.contains(&seq);
                        prop_assert_eq!(row.record(seq, 1, is_late, 0, 0), is_new);
                        if is_new {
                            if is_late { late.insert(seq) } else { good.insert(seq) };
                        }
                    }
                }
            }
            let open: Vec<u32> = (row.sent().saturating_sub(WINDOW - 1).max(1)..=row.sent()).collect();
            for seq in open {
                let expected = if good.contains(&seq) {
                    PingAnswer::Good
                } else if late.contains(&seq) {
                    PingAnswer::Late
                } else {
                    PingAnswer::None
                };
                prop_assert_eq!(row.answer(seq), expected);
            }
        }
        prop_assert_eq!(row.received() as usize, good.len() + late.len());
    }
}
