//! A stateless STAMP session-reflector.

use super::{EPOCH, ERROR_ESTIMATE, SECOND, STAMP, StampPacket};

/// The minimum length of a request. It equals an unpadded TWAMP Light reply (RFC 5357 §4.2.1), so
/// no reply has to be longer than its request.
pub const SHORTEST_REQUEST: usize = 41;

impl StampPacket {
    /// Returns the answer to this request (RFC 8762 §4.3.1) with its session identifier (RFC 8972
    /// §3); `None` if it is an answer itself, so that two reflectors cannot loop. `received` and
    /// `sent` in ns since the Unix epoch; `ttl` is what the request arrived with.
    #[inline(always)]
    pub fn answer(&self, received: u64, sent: u64, ttl: u8) -> Option<Self> {
        let [seq, seconds, fraction, estimate, received_seconds, .., returned, _, _, _, _] = self.0;
        if received_seconds != 0 && returned == seq {
            return None;
        }
        let session = u32::from_be(estimate) & 0xffff;
        let estimate = u32::from_be(estimate) & !0xffff;
        let [a, b] = ntp(sent);
        let [c, d] = ntp(received);
        let own = (ERROR_ESTIMATE << 16 | session).to_be();
        let ttl = ((ttl as u32) << 24).to_be();
        let answer: [u32; STAMP / 4] =
            [seq, a, b, own, c, d, seq, seconds, fraction, estimate.to_be(), ttl];
        Some(Self(answer))
    }
}

/// Converts ns since the Unix epoch to an NTP timestamp in network byte order.
#[inline(always)]
const fn ntp(unix: u64) -> [u32; 2] {
    let seconds = unix / SECOND + EPOCH;
    let nanos = unix % SECOND;
    // Round up, so that a receiver that truncates gets the original ns.
    let fraction = (nanos << 32).div_ceil(SECOND);
    [(seconds as u32).to_be(), (fraction as u32).to_be()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_matches_the_rfc() {
        let mut request = [0; STAMP];
        for (to, byte) in request.iter_mut().zip(1..=16) {
            *to = byte;
        }
        let request = StampPacket::from_bytes(&request);
        let answer = request.answer(SECOND / 2, 3 * SECOND, 61).unwrap();
        let expected = [
            1, 2, 3, 4, // sequence number
            0x83, 0xaa, 0x7e, 0x83, 0, 0, 0, 0, // sent
            0x3f, 0xff, 15, 16, // error estimate, session identifier
            0x83, 0xaa, 0x7e, 0x80, 0x80, 0, 0, 0, // received
            1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 0, 0, // returned
            61, 0, 0, 0, // time to live
        ];
        assert_eq!(answer.to_bytes(), expected);
        assert_eq!(answer.answer(0, 0, 64), None, "no loop");
    }
}
