//! Unauthenticated STAMP (RFC 8762). Routers with a STAMP or TWAMP Light reflector answer it.
//!
//! A reflector echoes the sender's sequence number and timestamp. The monitor uses these fields to
//! identify and authenticate its ping:
//!
//! | field | bits | content |
//! | --- | --- | --- |
//! | sequence number | 20 | the monitor's number for the target |
//! | | 12 | the ping's sequence number, its low bits |
//! | timestamp | 32 | when it was sent, ns of the monotonic clock, the low bits |
//! | | 32 | the low bits of the tag that the same ping has as a [`Packet`] |

mod reflector;

pub use self::reflector::SHORTEST_REQUEST;
pub use crate::sizes::{STAMP, STAMP_DATAGRAM};
use crate::{
    checksum::Sum,
    maps::{Fate, Settings},
    row::Row,
    siphash::Key,
    wire::{HEALTH_UNKNOWN, Kind, Message, Packet},
};

/// The shortest answer that returns sequence number and timestamp, bytes. Reflectors of TWAMP Light
/// send 38, 41 or more.
pub const SHORTEST_ANSWER: usize = 36;

/// The UDP port of reflectors.
pub const STAMP_PORT: u16 = 862;

/// The mask of the sequence number's bits that a STAMP packet carries.
pub const STAMP_SEQ: u32 = (1 << 12) - 1;

/// The weakest valid error estimate: unsynchronised, with the largest error (RFC 4656 §4.1.2).
const ERROR_ESTIMATE: u32 = 0x3fff;

/// The seconds from the NTP epoch (1900) to the Unix epoch.
const EPOCH: u64 = 2_208_988_800;

const SECOND: u64 = 1_000_000_000;

/// How far TAI, in which PTP counts, has been ahead of UTC since 2017, s.
const TAI_OFFSET: u64 = 37;

/// A packet's 44 bytes, as words in memory order. Requests and replies start with the sequence
/// number and the transmit timestamp. A reply has the receive timestamp in words 4 and 5, and the
/// echoed fields from word 6 on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StampPacket(pub [u32; STAMP / 4]);

impl StampPacket {
    /// Reads a packet from its bytes.
    #[inline(always)]
    pub fn from_bytes(bytes: &[u8; STAMP]) -> Self {
        let mut words = [0; STAMP / 4];
        let (chunks, _) = bytes.as_chunks::<4>();
        for (to, chunk) in words.iter_mut().zip(chunks) {
            *to = u32::from_ne_bytes(*chunk);
        }
        Self(words)
    }

    /// Reads the start of a reply. The monitor ignores the remaining bytes.
    #[inline(always)]
    pub fn from_answer(bytes: &[u8; SHORTEST_ANSWER]) -> Self {
        let mut words = [0; STAMP / 4];
        let (chunks, _) = bytes.as_chunks::<4>();
        for (to, chunk) in words.iter_mut().zip(chunks) {
            *to = u32::from_ne_bytes(*chunk);
        }
        Self(words)
    }

    /// Returns the bytes to put on the wire.
    pub fn to_bytes(&self) -> [u8; STAMP] {
        let mut bytes = [0; STAMP];
        let (chunks, _) = bytes.as_chunks_mut::<4>();
        for (to, word) in chunks.iter_mut().zip(self.0) {
            *to = word.to_ne_bytes();
        }
        bytes
    }

    /// Returns the sum of its words, for a checksum.
    #[inline(always)]
    pub fn sum(&self) -> Sum {
        let words = self.0.into_iter();
        words.fold(Sum::default(), |sum, word| sum.with(word as u64))
    }

    /// Returns a signed ping as a session-sender sends it.
    #[inline(always)]
    pub fn ping(packet: &Packet) -> Self {
        let [slot, time, tag] = [1, 3, 7].map(|word| u64::from_be(packet.0[word]));
        let target = (slot >> 32) as u32;
        let seq = slot as u32;
        let mut words = [0; STAMP / 4];
        words[0] = (target << 12 | seq & STAMP_SEQ).to_be();
        words[1] = (time as u32).to_be();
        words[2] = (tag as u32).to_be();
        words[3] = (ERROR_ESTIMATE << 16).to_be();
        Self(words)
    }

    /// Returns the target number that a reply echoes. It is not yet authenticated.
    #[inline(always)]
    pub const fn target(&self) -> u32 {
        u32::from_be(self.0[6]) >> 12
    }

    /// Returns the pong that an answer stands for. `row` is the row of [`StampPacket::target`],
    /// `now` the monotonic time (ns) at which it was received.
    #[inline(always)]
    pub fn pong(&self, row: &Row, settings: &Settings, now: u64) -> Result<Message, Fate> {
        let word = |at: usize| u32::from_be(self.0[at]);
        // Expand the truncated sequence number and timestamp to the latest values that match.
        let sent = row.sent();
        let seq = sent.wrapping_sub(sent.wrapping_sub(word(6)) & STAMP_SEQ);
        let time = now.wrapping_sub((now as u32).wrapping_sub(word(7)) as u64);
        let ping = Message::ping(self.target(), seq, settings.epoch, time);
        let is_signed = |key: &Key| Self::ping(&ping.encode(key)).0[2] == self.0[8];
        let [first, second] = &settings.keys;
        if !is_signed(first) && !is_signed(second) {
            return Err(Fate::Forged);
        }
        // The Z bit of the reflector's error estimate gives the format of its times (RFC 8186).
        let is_ptp = word(3) & 1 << 30 != 0;
        Ok(Message {
            kind: Kind::Pong,
            health: HEALTH_UNKNOWN,
            received: unix(word(4), word(5), is_ptp),
            sent: unix(word(1), word(2), is_ptp),
            ..ping
        })
    }
}

/// Converts an NTP or PTP timestamp to ns since the Unix epoch; 0 if it is earlier.
#[inline(always)]
const fn unix(seconds: u32, fraction: u32, is_ptp: bool) -> u64 {
    let seconds = seconds as u64;
    let fraction = fraction as u64;
    let (epoch, nanos) =
        if is_ptp { (TAI_OFFSET, fraction) } else { (EPOCH, (fraction * SECOND) >> 32) };
    match seconds.checked_sub(epoch) {
        Some(seconds) => seconds * SECOND + nanos,
        None => 0,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{address::Address, index::ClassIndex, maps::ProbeKind, pong::Pong};

    fn settings() -> Settings {
        Settings {
            keys: [Key::from_bytes([1; 16]), Key::from_bytes([2; 16])],
            epoch: 77,
            rows: 3,
            ..Settings::default()
        }
    }

    proptest! {
        #[test]
        fn answer_has_target_ping_and_time(
            pings in 1..10_000_u32, ago in 0..64_u32, sent in 0..u64::MAX / 2, took: u32, bit in 0..64_usize, clock in 0..2_000_000_000 * SECOND
        ) {
            let row = Row::default();
            row.assign(Some((Address::from_v4([192, 0, 2, 1]), STAMP_PORT)), ClassIndex(0));
            for _ in 0..pings { row.open(); }
            let seq = pings.saturating_sub(ago).max(1);
            let settings = settings();
            let now = sent + u64::from(took);
            let ping = Message::ping(1, seq, 77, sent);
            let packet = StampPacket::ping(&ping.encode(&settings.keys[1]));
            let mut answer = packet.answer(clock, clock + 7, 64).unwrap();
            prop_assert_eq!(answer.target(), 1);
            let expected = Message { kind: Kind::Pong, received: clock, sent: clock + 7, ..ping };
            prop_assert_eq!(answer.pong(&row, &settings, now), Ok(expected));
            // 64 bytes are also the length of a message of heartprobe.
            let rows = [Row::default(), row];
            let mut padded = [0; 200];
            padded[..STAMP].copy_from_slice(&answer.to_bytes());
            let read = |length: usize| Pong::read(&padded[..length], ProbeKind::Heartprobe, &rows, &settings, now);
            for length in [36, 38, 41, 44, 64, 200] {
                prop_assert_eq!(read(length).map(|pong| *pong.message()), Ok(expected), "{}", length);
            }
            prop_assert_eq!(read(35).err(), Some(Fate::Malformed));
            let [_, row] = rows;
            answer.0[7 + bit / 32] ^= 1 << (bit % 32);
            prop_assert_eq!(answer.pong(&row, &settings, now), Err(Fate::Forged));
        }
    }

    #[test]
    fn ptp_and_ntp_times_are_read() {
        assert_eq!(unix(42, 6, true), 5 * SECOND + 6, "PTP counts in TAI");
        assert_eq!(unix(0, 0, true), 0);
        assert_eq!(unix(EPOCH as u32 + 5, 1 << 31, false), 5 * SECOND + SECOND / 2);
        assert_eq!(unix(5, 6, false), 0, "before 1970");
    }
}
