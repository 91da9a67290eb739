//! Requests to witnesses, and their reports. A witness is a host that pings a silent target on the
//! monitor's behalf. `docs/reference/wire.md` describes the fields.

use core::num::NonZeroU16;

use crate::{
    address::Address,
    wire::{HEALTH_UNKNOWN, Kind, Message},
};

/// The maximum difference between a request's time and the witness's clock, ns.
pub const TOLERANCE: u64 = 1_000_000_000;

/// The longest time that a witness waits for a pong, ms: the longest timeout of a ping.
pub const LONGEST_WAIT: u32 = 4_000;

/// A request to ping a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WitnessRequest {
    /// The request number, which the report echoes.
    pub number: u32,
    /// When it is sent, by the clock of the witness: ns since the Unix epoch.
    pub time: u64,
    /// The boot id hash from the witness's pongs. It binds the request to that host.
    pub boot: u32,
    /// The host to ping.
    pub address: Address,
    /// Its UDP port.
    pub port: NonZeroU16,
    /// How long to wait for the pong, ms.
    pub timeout: u32,
}

/// The result of a request. The discriminant is its number on the wire.
#[repr(u32)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WitnessResult {
    /// The host answered the witness.
    Reached = 1,
    /// It did not answer in time.
    Silent = 2,
    /// The witness has too many requests, or does not ping such an address.
    Refused = 3,
}

impl WitnessResult {
    /// Every result, in the order of their numbers.
    pub const ALL: [Self; 3] = [Self::Reached, Self::Silent, Self::Refused];

    /// Returns the value of the `result` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Reached => "reached",
            Self::Silent => "silent",
            Self::Refused => "refused",
        }
    }
}

impl WitnessRequest {
    /// Returns the message of a monitor with this epoch.
    pub const fn message(&self, epoch: u32) -> Message {
        let Address([upper, lower]) = self.address;
        Message {
            kind: Kind::WitnessRequest,
            flags: 0,
            key: 0,
            target: self.timeout,
            seq: self.number,
            epoch,
            health: HEALTH_UNKNOWN,
            time: self.time,
            received: u64::from_be(upper),
            sent: u64::from_be(lower),
            boot: self.boot,
            session: self.port.get() as u32,
        }
    }

    /// Parses a request; `None` if the message is not a valid request.
    pub fn read(message: &Message) -> Option<Self> {
        let address = Address([message.received.to_be(), message.sent.to_be()]);
        let port = u16::try_from(message.session).ok()?;
        (message.kind == Kind::WitnessRequest && !address.is_unspecified()).then_some(Self {
            number: message.seq,
            time: message.time,
            boot: message.boot,
            address,
            port: NonZeroU16::new(port)?,
            timeout: message.target.min(LONGEST_WAIT),
        })
    }

    /// Returns whether the request is for this boot and fresh at `now` (ns since the Unix epoch).
    /// Any other request is a replay.
    pub const fn is_valid(&self, boot: u32, now: u64) -> bool {
        boot != 0 && self.boot == boot && self.time.abs_diff(now) <= TOLERANCE
    }
}

/// Returns the report on a request.
#[must_use]
pub const fn report(request: &Message, result: WitnessResult) -> Message {
    Message { kind: Kind::WitnessReport, target: result as u32, ..*request }
}

/// Parses a report into the request number and the result; `None` if it is not a valid report.
pub fn read_report(message: &Message) -> Option<(u32, WitnessResult)> {
    let mut results = WitnessResult::ALL.into_iter();
    let result = results.find(|&result| result as u32 == message.target)?;
    (message.kind == Kind::WitnessReport).then_some((message.seq, result))
}

#[cfg(test)]
mod tests {
    use core::net::IpAddr;

    use proptest::prelude::*;

    use super::*;
    use crate::{siphash::Key, wire::Packet};

    fn request() -> WitnessRequest {
        WitnessRequest {
            number: 7,
            time: 5 * TOLERANCE,
            boot: 9,
            address: Address::from_v4([192, 0, 2, 1]),
            port: NonZeroU16::MAX,
            timeout: 250,
        }
    }

    #[test]
    fn request_is_valid_on_one_host_and_briefly() {
        let request = request();
        for (boot, now, is_valid) in [
            (9, 4 * TOLERANCE, true),
            (9, 6 * TOLERANCE, true),
            (9, 4 * TOLERANCE - 1, false),
            (9, 6 * TOLERANCE + 1, false),
            (8, 5 * TOLERANCE, false),
        ] {
            assert_eq!(request.is_valid(boot, now), is_valid, "{boot} {now}");
        }
        let unknown = WitnessRequest { boot: 0, ..request };
        assert!(!unknown.is_valid(0, request.time));
    }

    #[test]
    fn report_has_number_and_result() {
        let message = request().message(3);
        assert_eq!(read_report(&message), None);
        for result in WitnessResult::ALL {
            let report = report(&message, result);
            assert_eq!((report.epoch, report.time), (3, message.time));
            assert_eq!(read_report(&report), Some((7, result)));
            assert_eq!(WitnessRequest::read(&report), None);
        }
        let unknown = Message { kind: Kind::WitnessReport, target: 4, ..message };
        assert_eq!(read_report(&unknown), None);
    }

    proptest! {
        #[test]
        fn request_round_trip(
            ip: IpAddr, port in 1..=u16::MAX, number: u32, time: u64, boot: u32, timeout in 0..=LONGEST_WAIT,
        ) {
            prop_assume!(!ip.is_unspecified());
            let port = NonZeroU16::new(port).unwrap();
            let request = WitnessRequest { number, time, boot, address: ip.into(), port, timeout };
            let packet = request.message(1).encode(&Key::default());
            let message = packet.message().unwrap();
            prop_assert_eq!(WitnessRequest::read(&message), Some(request));
        }

        /// What is read of any message has a port, an address and a limited time.
        #[test]
        fn any_message_decodes_without_panic(words: [u64; 8], is_request: bool) {
            let mut packet = Packet(words);
            let head = u64::from(crate::wire::MAGIC) << 32 | if is_request { 6 } else { 7 } << 24;
            packet.0[0] = head.to_be();
            let message = packet.message().unwrap();
            if let Some(request) = WitnessRequest::read(&message) {
                prop_assert!(is_request && request.timeout <= LONGEST_WAIT && !request.address.is_unspecified());
            }
            prop_assert!(!is_request || read_report(&message).is_none());
        }
    }
}
