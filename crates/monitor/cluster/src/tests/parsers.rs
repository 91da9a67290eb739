//! Whatever arrives, the parsers of a cluster read or refuse it.

use std::net::SocketAddr;

use heartprobe_time::Moment;
use probe_common::siphash::Key;
use proptest::prelude::*;

use crate::{datagram::DatagramCipher, gossip::Gossip, members::MemberStatus};

const KEYS: [Key; 2] = [Key::from_bytes([1; 16]), Key::from_bytes([2; 16])];
/// A second, ns.
const SECOND: u64 = 1_000_000_000;

/// Changes to a message: bytes at these places, and where it ends.
fn changes() -> impl Strategy<Value = (Vec<(prop::sample::Index, u8)>, prop::sample::Index)> {
    let change = (any::<prop::sample::Index>(), any::<u8>());
    (prop::collection::vec(change, 0..4), any::<prop::sample::Index>())
}

/// Two monitors that know each other, and where they are.
fn acquainted() -> ([Gossip; 2], [SocketAddr; 2]) {
    let addresses = [1, 2].map(|host| SocketAddr::from(([192, 0, 2, host], 4864)));
    let mut monitors = [(1, 2), (2, 1)].map(|(own, other)| Gossip::new(own, &[other], 7, own));
    monitors[0].set_configured(2, vec![addresses[1]]);
    monitors[1].set_configured(1, vec![addresses[0]]);
    for now in (1..40).map(|step| Moment(step * SECOND / 10)) {
        for from in [0, 1] {
            monitors[from].turn(now);
            for (_, message) in monitors[from].take_messages() {
                let _ = monitors[1 - from].receive(&message, addresses[from], now);
            }
        }
    }
    (monitors, addresses)
}

proptest! {
    #[test]
    fn any_status_is_read_or_refused(bytes: Vec<u8>) {
        let mut status = MemberStatus::default();
        if status.update(&[&[0xff], &bytes[..]].concat()) {
            let mut again = MemberStatus::default();
            prop_assert!(again.update(&status.encode()));
            // What this version writes never asks for the carrier.
            prop_assert_eq!(again, MemberStatus { reads_plain_topics: true, ..status });
        }
    }

    #[test]
    fn modified_datagram_is_dropped(message: Vec<u8>, at: prop::sample::Index, change in 1..=u8::MAX) {
        let [current, previous] = KEYS;
        let cipher = DatagramCipher::new(&[current, previous]);
        let mut datagram = DatagramCipher::new(&[previous, current]).seal(&message).unwrap();
        prop_assert_eq!(cipher.open(&datagram), Some(message));
        let at = at.index(datagram.len());
        prop_assert_eq!(cipher.open(&datagram[..at]), None);
        datagram[at] ^= change;
        prop_assert_eq!(cipher.open(&datagram), None);
    }

    /// A monitor with the key may have another version, or an error.
    #[test]
    fn gossip_continues_after_any_message(all in prop::collection::vec(changes(), 1..20)) {
        let ([mut first, mut second], [from, _]) = acquainted();
        let mut now = Moment(4 * SECOND);
        for (changes, end) in all {
            now = now + SECOND / 4;
            first.turn(now);
            for (_, mut message) in first.take_messages() {
                for (at, byte) in &changes {
                    let at = at.index(message.len());
                    message[at] = *byte;
                }
                message.truncate(1 + end.index(2 * message.len()));
                let _ = second.receive(&message, from, now);
            }
            prop_assert!(second.turn(now) > now);
            second.take_messages();
        }
    }
}
