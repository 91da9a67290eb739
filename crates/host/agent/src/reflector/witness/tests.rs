use std::num::NonZeroU16;

use probe_common::{index::InterfaceIndex, witness::read_report};

use super::*;

const SECOND: u64 = 1_000_000_000;
/// Added to the monotonic clock gives the real-time one.
const OFFSET: u64 = 1_000_000 * SECOND;
const KEYS: [Key; 2] = [Key::from_bytes([1; 16]), Key::from_bytes([2; 16])];
const MONITOR: &str = "192.0.2.1:40000";
const TARGET: &str = "192.0.2.9:4862";

/// A witness with its clock.
struct Trial {
    witness: Witness,
    now: u64,
}

impl Trial {
    fn new() -> Self {
        Self {
            witness: Witness::new(PeerPinger::new(5, &crate::reflector::PeerPolicy::default())),
            now: 100 * SECOND,
        }
    }

    fn hear(
        &mut self,
        packet: &Packet,
        source: &str,
    ) -> Result<Option<WitnessMessage>, Reflection> {
        let reflector = Reflector { keys: KEYS, boot: 9, ..Reflector::default() };
        let datagram = ReceivedDatagram {
            length: 0,
            bytes: &[],
            source: source.parse().unwrap(),
            local: "192.0.2.2".parse().ok(),
            interface: InterfaceIndex::default(),
            ttl: None,
            received: Moment(self.now),
            received_realtime: self.now + OFFSET,
        };
        self.witness.hear(packet, &datagram, &reflector)
    }

    /// A request to ping this address, sent now.
    fn request(&self, number: u32, target: &str) -> WitnessRequest {
        let target: SocketAddr = target.parse().unwrap();
        WitnessRequest {
            number,
            time: self.now + OFFSET,
            boot: 9,
            address: target.ip().into(),
            port: NonZeroU16::new(target.port()).unwrap(),
            timeout: 1_000,
        }
    }

    /// The ping that a request leads to.
    fn ping(&mut self, number: u32, key: &Key) -> WitnessMessage {
        let request = self.request(number, TARGET).message(1).encode(key);
        let ping = self.hear(&request, MONITOR).unwrap().unwrap();
        assert_eq!((ping.to, ping.result), (TARGET.parse().unwrap(), None));
        assert!(ping.packet.signed_by(key));
        ping
    }
}

fn pong(ping: &WitnessMessage, key: &Key) -> Packet {
    let ping = ping.packet.message().unwrap();
    ping.pong(0, 0, 0, 0).encode(key)
}

fn result(message: Option<WitnessMessage>) -> Option<(u32, WitnessResult)> {
    let message = message?;
    let report = message.packet.message().unwrap();
    assert_eq!(message.to, MONITOR.parse().unwrap());
    assert_eq!(message.from, "192.0.2.2".parse().ok());
    let told = read_report(&report).unwrap();
    assert_eq!(message.result, Some(told.1));
    Some(told)
}

#[test]
fn report_says_whether_the_target_answered() {
    let mut trial = Trial::new();
    for (number, key) in (1..).zip(&KEYS) {
        let ping = trial.ping(number, key);
        trial.now += SECOND / 10;
        let pong = pong(&ping, key);
        let other = trial.hear(&pong, "192.0.2.8:4862");
        assert_eq!(other, Err(Reflection::Malformed), "another host");
        let report = trial.hear(&pong, TARGET).unwrap();
        assert!(report.as_ref().unwrap().packet.signed_by(key));
        assert_eq!(result(report), Some((number, WitnessResult::Reached)));
        assert_eq!(trial.hear(&pong, TARGET), Err(Reflection::Malformed), "again");
    }
    let ping = trial.ping(3, &KEYS[0]);
    assert!(trial.witness.next_end().unwrap().0 <= trial.now + SECOND);
    assert_eq!(trial.witness.end_next(Moment(trial.now + SECOND - 1)), None);
    let report = trial.witness.end_next(Moment(trial.now + SECOND));
    assert_eq!(result(report), Some((3, WitnessResult::Silent)));
    assert_eq!(trial.witness.end_next(Moment(trial.now + SECOND)), None);
    assert_eq!(trial.witness.next_end(), None);
    trial.now += SECOND + 1;
    let late = trial.hear(&pong(&ping, &KEYS[0]), TARGET);
    assert_eq!(late, Err(Reflection::Malformed));
}

#[test]
fn forged_and_replayed_requests_are_ignored() {
    let mut trial = Trial::new();
    let request = trial.request(1, TARGET);
    let stranger = request.message(1).encode(&Key::from_bytes([3; 16]));
    assert_eq!(trial.hear(&stranger, MONITOR), Err(Reflection::Forged));
    let elsewhere = WitnessRequest { boot: 8, ..request };
    let elsewhere = elsewhere.message(1).encode(&KEYS[0]);
    assert_eq!(trial.hear(&elsewhere, MONITOR), Ok(None));

    let packet = request.message(1).encode(&KEYS[0]);
    assert!(trial.hear(&packet, MONITOR).unwrap().is_some());
    // Until it is no longer valid it is remembered, whatever else comes.
    for _ in 0..=40 {
        assert_eq!(trial.hear(&packet, "203.0.113.1:53"), Ok(None));
        trial.now += SECOND / 10;
        while trial.witness.end_next(Moment(trial.now)).is_some() {}
        trial.ping(trial.now as u32, &KEYS[0]);
    }
    assert_eq!(trial.hear(&packet, MONITOR), Ok(None));
}

#[test]
fn only_unicast_addresses_are_pinged() {
    let mut trial = Trial::new();
    for address in [
        "127.0.0.1:53",
        "0.0.0.0:4862",
        "224.0.0.1:4862",
        "255.255.255.255:4862",
        "169.254.169.254:80",
        "[2001:db8::1]:4862",
    ] {
        let request = trial.request(1, address).message(1).encode(&KEYS[0]);
        let report = trial.hear(&request, MONITOR).unwrap();
        assert_eq!(result(report), Some((1, WitnessResult::Refused)), "{address}");
    }
    let request = trial.request(1, "127.0.0.1:4862").message(1);
    let own = trial.hear(&request.encode(&KEYS[0]), "127.0.0.1:40000").unwrap();
    assert_eq!(own.unwrap().result, None, "all on one host");
}

#[test]
fn requests_are_limited_per_monitor_and_in_total() {
    let mut trial = Trial::new();
    let served = |trial: &mut Trial, monitor: u8| {
        let packets = (0..2 * MAX_REQUESTS as u32)
            .map(|number| trial.request(number, TARGET).message(monitor.into()));
        let packets: Vec<_> = packets.collect();
        let source = format!("192.0.2.{monitor}:40000");
        let answers = packets.iter().map(|packet| trial.hear(&packet.encode(&KEYS[0]), &source));
        answers.filter(|answer| answer.as_ref().unwrap().as_ref().unwrap().result.is_none()).count()
    };
    for monitor in 1..=4 {
        assert_eq!(served(&mut trial, monitor), MAX_OF_ONE);
    }
    assert_eq!(served(&mut trial, 5), 0);
    trial.now += nanos(MEMORY);
    while trial.witness.end_next(Moment(trial.now)).is_some() {}
    assert_eq!(served(&mut trial, 5), MAX_OF_ONE);
}
