//! The messages survive a round trip, and nothing else is accepted.

use probe_common::siphash::Key;
use proptest::prelude::*;

use crate::wire::{self, Arrival, Assignment, Body, Header, PeerReport, Report, WireError};

const KEYS: [Key; 2] = [Key::from_bytes([7; 16]); 2];

fn samples() -> [Body; 3] {
    let peer = PeerReport {
        peer: 9,
        sent: 10,
        lost: 3,
        streak: 2,
        has_answered: true,
        has_bad_port: true,
        silence: 31,
        delay: 250,
    };
    let peers = ["192.0.2.1:4862", "[2001:db8::1]:7"].map(|address| (5, address.parse().unwrap()));
    [
        Body::Invitation,
        Body::Report(Report {
            flags: Report::RENEW,
            peers: vec![peer; wire::MOST_ENTRIES],
            arrivals: vec![Arrival { zone: 4, sent: 10, lost: 1 }; wire::MOST_ENTRIES],
        }),
        Body::Assignment(Assignment {
            interval: 1_000,
            zone: 3,
            peers: peers.repeat(wire::MOST_ENTRIES / 2),
        }),
    ]
}

const HEADER: Header = Header { monitor: 1, host: 2, issued: 3, turn: 4, cookie: 5, time: 6 };

#[test]
fn messages_survive_and_every_byte_is_signed() {
    for body in samples() {
        let bytes = wire::encode(&HEADER, &body, &KEYS[0]);
        assert!(bytes.len() <= wire::LONGEST);
        assert_eq!(wire::decode(&bytes, &KEYS), Ok((HEADER, body, KEYS[0])));
        assert_eq!(wire::decode(&bytes, &Default::default()), Err(WireError::Forged));
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(
                wire::decode(&changed, &KEYS).is_err()
                    && wire::decode(&bytes[..at], &KEYS).is_err()
            );
        }
    }
}

#[test]
fn impossible_counts_are_malformed() {
    for (sent, lost, is_valid) in [(1, 1, true), (0, 0, false), (3, 4, false), (11, 0, false)] {
        let report =
            Report { arrivals: vec![Arrival { zone: 4, sent, lost }], ..Report::default() };
        let bytes = wire::encode(&HEADER, &Body::Report(report), &KEYS[0]);
        let error = wire::decode(&bytes, &KEYS).err();
        assert_eq!(error, (!is_valid).then_some(WireError::Malformed), "{lost} of {sent}");
    }
}

#[test]
fn hosts_of_a_report_are_found_without_decoding_it() {
    let bytes = wire::encode(&HEADER, &samples()[1], &KEYS[0]);
    let hosts = |bytes| wire::hosts_of_report(bytes).collect::<Vec<_>>();
    assert_eq!(hosts(&bytes), [&[2][..], &[9; wire::MOST_ENTRIES]].concat());
    assert_eq!((hosts(&bytes[..57]), hosts(&[])), (vec![2, 9], vec![]));
}

#[test]
fn header_is_as_documented() {
    let bytes = wire::encode(&HEADER, &Body::Invitation, &KEYS[0]);
    let words = [0x4842_5431, 0x0800_0000, 1, 2, 3, 4, 0, 5, 0, 6_u32];
    assert_eq!((&bytes[..40], bytes.len()), (&words.map(u32::to_be_bytes).concat()[..], 48));
}

proptest! {
    #[test]
    fn signed_noise_is_rejected_or_consistent(sample in 0..3_usize, changes in prop::collection::vec((4..1_000_usize, any::<u8>()), 1..8)) {
        let mut bytes = wire::encode(&HEADER, &samples()[sample], &KEYS[0]);
        bytes.truncate(bytes.len() - 8);
        for (at, byte) in changes {
            let length = bytes.len();
            bytes[at % length] = byte;
        }
        bytes.extend(probe_common::siphash::siphash24_bytes(&KEYS[0], &bytes).to_be_bytes());
        if let Ok((_, Body::Report(report), _)) = wire::decode(&bytes, &KEYS) {
            prop_assert!(report.peers.iter().all(|peer| peer.lost <= peer.sent && peer.sent <= 10));
        }
    }
}
