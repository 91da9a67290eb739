//! Acks from eBPF, at XDP and at TC ingress.

use heartprobe_time::Moment;
use probe_common::{
    beat::SOCKET_ACK_PERIOD,
    host::AckPermit,
    index::{ClassIndex, HopIndex, InterfaceIndex, RowIndex},
    maps::Hop,
    row::Row,
    wire::Message,
};

use super::*;

const WHO: [u64; 2] = [11, 22];
const HOUR: u64 = 3_600_000_000_000;
const PERMIT: AckPermit = AckPermit { interval: 1_200_000, timeout: 3_600_000 };

/// The gateway is not the router that delivers the beats.
const MACS: [[u8; 6]; 2] = [[2, 0, 0, 0, 0, 9], [2, 0, 0, 0, 0, 1]];

/// `TC_ACT_UNSPEC` and `TC_ACT_REDIRECT`.
const TC_NEXT: u32 = u32::MAX;
const TC_REDIRECT: u32 = 7;

/// A monitor with one host, and the next beat of its service.
struct Session {
    kernel: Kernel,
    hops: HopMap,
    lease: Option<AckLease>,
    hop: Hop,
    beat: Message,
    key: Key,
    frame: TestFrame,
    is_tc: bool,
}

fn beat(seq: u32) -> Message {
    Message {
        health: 0x1234_1678,
        boot: 5,
        ..Message::beat(WHO[0], WHO[1], seq, SOCKET_ACK_PERIOD, 1 << 40).with_details()
    }
}

impl Session {
    fn without_lease() -> Self {
        let mut kernel = Kernel::load(sizes(1, 1, 2)).unwrap();
        kernel.set_settings(&settings(1)).unwrap();
        kernel.pages().insert_service(WHO, RowIndex(1), TargetIndex(0)).unwrap();
        let [(own, host), _] = ends();
        Self {
            hops: kernel.take_hops().unwrap(),
            lease: kernel.take_ack_lease(),
            kernel,
            hop: Hop::default(),
            beat: beat(1),
            key: keys()[0],
            frame: TestFrame::new(host, own, &beat(1).encode(&keys()[0])),
            is_tc: false,
        }
    }

    fn new() -> Self {
        let mut session = Self::without_lease();
        session.renew(now() + HOUR);
        session
    }

    fn renew(&mut self, at: u64) {
        self.lease.as_mut().unwrap().renew(Moment(at));
    }

    fn row(&self, number: usize) -> &Row {
        &self.kernel.table.rows()[number]
    }

    fn permit(&self, permit: Option<AckPermit>) {
        self.kernel.table.hosts()[1].set_ack_permit(permit);
    }

    /// Runs `case` with a fresh session, at both hooks and in both address families.
    fn each(&mut self, mut case: impl FnMut(&mut Self)) {
        for ((own, host), is_tc) in
            ends().into_iter().flat_map(|ends| [(ends, false), (ends, true)])
        {
            self.beat = beat(11);
            self.key = keys()[0];
            self.is_tc = is_tc;
            let packet = self.beat.encode(&self.key);
            self.frame = TestFrame::new(host, (own.ip(), BEAT_PORT).into(), &packet);
            self.hop = Hop { macs: MACS, interface: InterfaceIndex(1), ..Hop::default() };
            self.row(0).assign(Some((host.ip().into(), 4862)), ClassIndex(0));
            self.row(0).set_hop(HopIndex(1));
            self.row(1).assign_service(WHO);
            self.row(1).open_session(&beat(10), now() - 2_000_000);
            self.kernel.table.hosts()[1].set_beat_key(Some(self.key.fingerprint()));
            self.permit(Some(PERMIT));
            case(self);
        }
    }

    /// Delivers the beat, and returns the frame of its ack. Without one, the socket must get the
    /// beat unchanged and uncounted.
    fn deliver(&mut self) -> Option<Vec<u8>> {
        self.hops.set(HopIndex(1), &self.hop).unwrap();
        self.frame.payload = self.beat.encode(&self.key).to_bytes().into();
        self.frame.udp_checksum = self.frame.right_checksum();
        let (program, [sent, passed]) = if self.is_tc {
            let program = self.kernel.programs.as_mut().unwrap().receive_tc();
            (program.unwrap().fd().unwrap().as_fd(), [TC_REDIRECT, TC_NEXT])
        } else {
            (self.kernel.receive(), [XDP_TX, XDP_PASS])
        };
        let (action, bytes) = run(program, &self.frame.bytes()).unwrap();
        assert_eq!(self.row(1).received(), 1 + u32::from(action == sent));
        if action != sent {
            assert_eq!((action, &bytes), (passed, &self.frame.bytes()));
        }
        (action == sent).then_some(bytes)
    }

    fn frame_of(&self, ack: Message) -> Vec<u8> {
        let own = self.frame.destination;
        let host = self.frame.source;
        let frame = TestFrame {
            macs: MACS,
            vlan: self.frame.vlan.clone(),
            ttl: 64,
            ..TestFrame::new(own, host, &ack.encode(&self.key))
        };
        frame.bytes()
    }
}

#[test]
#[ignore = "needs root"]
fn routine_beat_gets_the_bytes_that_the_socket_would_send() {
    let mut session = Session::new();
    let detailed = beat(11).ack_expecting(PERMIT.interval, PERMIT.timeout);
    session.each(|session| assert_eq!(session.deliver(), Some(session.frame_of(detailed))));
    session.each(|session| {
        session.beat = beat(11).with_ack(true);
        session.key = keys()[1];
        session.kernel.table.hosts()[1].set_beat_key(Some(session.key.fingerprint()));
        assert_eq!(session.deliver(), Some(session.frame_of(session.beat.ack())));
        assert_eq!(session.row(1).newest_beat().seq, 11);
    });
    session.each(|session| {
        session.hop.vlan = 7;
        let with_restored_tag = session.deliver();
        session.frame.vlan = vec![0x8100];
        assert_eq!(with_restored_tag, (!session.is_tc).then(|| session.frame_of(detailed)));
    });
    // At TC, a tag that is still in the frame is a second one.
    session.each(|session| {
        session.frame.vlan = vec![0x8100];
        session.hop.vlan = 7;
        assert_eq!(session.deliver(), (!session.is_tc).then(|| session.frame_of(detailed)));
    });
    assert_eq!(session.kernel.counters().fates().beats[BeatFate::Ok as usize], 12);
    assert_eq!([(); 2].map(|()| session.kernel.counters().take_acks()), [12, 0]);
}

#[test]
#[ignore = "needs root"]
fn every_other_beat_is_left_to_the_socket() {
    type Change = fn(&mut Session);
    let cases: [(&str, Change); _] = [
        ("forged", |session| session.key = Key::from_bytes([9; 16])),
        ("another key", |session| session.key = keys()[1]),
        ("a repeat", |session| session.beat.seq = 10),
        ("a replay", |session| session.beat.seq = 9),
        ("a query", |session| session.beat.seq = 0),
        ("the socket's turn", |session| {
            session.row(1).assign_service(WHO);
            session.row(1).open_session(&beat(SOCKET_ACK_PERIOD - 1), now());
            session.beat.seq = SOCKET_ACK_PERIOD;
        }),
        ("another sender", |session| session.beat.epoch += 1),
        ("another service", |session| session.beat.sent += 1),
        ("another timeout", |session| session.beat.session = 1_000),
        ("a failure", |session| {
            session.beat = session.beat.with_failure();
        }),
        ("a restart", |session| {
            session.beat = session.beat.with_restart(1);
        }),
        ("another flag", |session| session.beat.flags |= 16),
        ("an ack", |session| session.beat = session.beat.ack()),
        ("a closed session", |session| session.row(1).close_session()),
        ("a reused row", |session| {
            session.row(1).set_identity([1, 2]);
        }),
        ("no permit", |session| session.permit(None)),
        ("an expired session", |session| {
            session.permit(Some(AckPermit { timeout: 1, ..PERMIT }));
        }),
        ("another source", |session| {
            session.frame.source.set_ip(session.frame.destination.ip());
        }),
        ("no raw frames", |session| {
            session.row(0).set_hop(HopIndex(2));
        }),
        ("an unresolved neighbour", |session| {
            session.hop = Hop::default();
        }),
        ("another link", |session| session.frame.macs[0][5] = 3),
        ("another VLAN", |session| session.frame.vlan = vec![0x8100]),
        ("a gap", |session| session.beat.seq = 12),
    ];
    let mut session = Session::new();
    for (what, change) in cases {
        session.each(|session| {
            change(session);
            assert_eq!(session.deliver(), None, "{what}");
        });
    }
}

#[test]
#[ignore = "needs root"]
fn acks_need_a_running_lease() {
    let mut session = Session::without_lease();
    session.each(|session| assert_eq!(session.deliver(), None, "before the first turn"));
    session.renew(now() - 1_000_000_000);
    session.each(|session| assert_eq!(session.deliver(), None, "a second after the last turn"));
    session.renew(now() + HOUR);
    session.each(|session| assert!(session.deliver().is_some()));
    session.lease = None;
    session.each(|session| assert_eq!(session.deliver(), None, "after the stop"));
}
