//! The transmit program under the real verifier: first frame by frame, then over a veth pair.

use std::{
    env, fs,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::mpsc::{self, TryRecvError},
    thread,
};

use heartprobe_net::namespace::Namespace;
use heartprobe_rows::table::Table;
use probe_common::{
    index::{ClassIndex, HopIndex, TargetIndex},
    maps::{Fate, Hop, ProbeKind, ProbePolicy},
    ping::{LONGEST_FRAME, PingFrame},
    row::PingAnswer,
    stamp::{STAMP, StampPacket},
    wire::Message,
};

use super::*;
use crate::{
    HopMap,
    link::index_of,
    reflect::ReflectKernel,
    tests::{
        EPOCH, FIRST_PORTS, PORTS, XDP_DROP, ends, everything,
        frames::{TestFrame, run_as_live},
        keys,
        network::inside,
        now, reflector, settings, sizes,
    },
};
use crate::{
    XdpMode,
    tests::network::{in_namespace, ip, is_up, wait_for},
};

const XDP_REDIRECT: u32 = 4;

/// The CPU that all pumps of these tests run on.
const CPU: u32 = 0;

/// An interface that frames are made for but not sent by.
const INTERFACE: InterfaceIndex = InterfaceIndex(77);

const MACS: [[u8; 6]; 2] = [[2, 0, 0, 0, 0, 2], [2, 0, 0, 0, 0, 1]];

/// A monitor's programs, for so many rows.
struct PingSender {
    kernel: Kernel,
    hops: HopMap,
    table: Arc<Table>,
}

impl PingSender {
    fn new(rows: u32) -> Self {
        let mut kernel = Kernel::load(sizes(rows, 1, 8)).unwrap();
        kernel.set_settings(&settings(rows)).unwrap();
        let table = kernel.table();
        let hops = kernel.take_hops().unwrap();
        let mut sender = Self { kernel, hops, table };
        sender.ping_by(ProbeKind::Heartprobe);
        sender
    }

    /// Sends pings of this kind from now on.
    fn ping_by(&mut self, probe: ProbeKind) {
        let class = ProbePolicy { timeout_ns: u32::MAX, late_after_ns: u32::MAX, group: 0, probe };
        self.kernel.set_classes(&[class]).unwrap();
    }

    /// Returns a bound transmitter for [`run_as_live`], and detaches the tracepoints.
    ///
    /// Such a run redirects nothing, so unlike a live frame, its ping is still pending afterwards.
    /// The tracepoints would take another test's failed redirect on this CPU for that ping's.
    fn untraced_transmitter(&mut self) -> Transmitter {
        let traced = self.kernel.transmitter(Some(CPU)).unwrap();
        traced.bind().unwrap();
        self.kernel.programs = None;
        Transmitter { _links: Arc::default(), ..traced }
    }

    /// Points a row to a target behind a hop.
    fn assign(&self, target: u32, address: SocketAddr, hop: u32) {
        let row = &self.table.rows()[target as usize];
        row.assign(Some((address.ip().into(), address.port())), ClassIndex(0));
        row.set_hop(HopIndex(hop));
    }
}

fn hop(source: IpAddr, interface: InterfaceIndex, vlan: u16) -> Hop {
    Hop {
        source: source.into(),
        macs: MACS,
        interface,
        vlan,
        ttl: 61,
        traffic_class: 0xb8,
        reserved: 0,
    }
}

#[test]
#[ignore = "needs root"]
fn ping_combines_row_hop_and_settings() {
    for (_, probe) in ProbeKind::WORDS {
        pings_are_right(PingSender::new(2), probe);
    }
}

fn pings_are_right(mut monitor: PingSender, probe: ProbeKind) {
    monitor.ping_by(probe);
    let transmitter = monitor.untraced_transmitter();
    for ((target, version), (source, host)) in (0..).zip([4, 6]).zip(ends()) {
        for (vlan, number) in [(0, 1), (7, 2)] {
            // Longer or shorter than the ping, or just as long: whatever frame the kernel has.
            for length in [60, 106, 110, 126, 130, 200] {
                let way = hop(source.ip(), INTERFACE, vlan);
                monitor.hops.set(HopIndex(number), &way).unwrap();
                monitor.assign(target, host, number);
                let due = [TargetIndex(target)];
                transmitter.batch().unwrap().fill(INTERFACE, &due);
                let before = now();
                let program = transmitter.program.as_fd();
                let (action, out) = run_as_live(program, LIVE_MARK, length).unwrap();
                let after = now();
                assert_eq!(action, XDP_REDIRECT);

                let outcomes: Vec<_> = transmitter.batch().unwrap().outcomes(&due).collect();
                assert_eq!(outcomes, [(due[0], SendResult::Left(1))]);
                assert_eq!(monitor.table.rows()[target as usize].sent(), 1);
                let message = &out[out.len() + 8 - usize::from(probe.datagram())..];
                let mut expected =
                    TestFrame::new(source, host, &Message::ping(0, 0, 0, 0).encode(&keys()[0]));
                expected.payload = message.into();
                expected.macs = MACS;
                expected.vlan = if vlan == 0 { vec![] } else { vec![0x8100] };
                expected.ttl = 61;
                expected.traffic_class = 0xb8;
                expected.identification = 0x4862;
                expected.udp_checksum = expected.right_checksum();
                if probe == ProbeKind::Icmp {
                    expected = expected.echo(false);
                }
                assert_eq!(out, expected.bytes(), "IPv{version}, VLAN {vlan}, {length}");

                let message = if let Ok(packet) = <&[u8; STAMP]>::try_from(message) {
                    let row = &monitor.table.rows()[target as usize];
                    let answer = StampPacket::from_bytes(packet).answer(0, 0, 64).unwrap();
                    let pong = answer.pong(row, &settings(2), after).unwrap();
                    Message::ping(pong.target, pong.seq, pong.epoch, pong.time)
                } else {
                    let packet = expected.packet();
                    assert!(packet.signed_by(&keys()[0]));
                    packet.message().unwrap()
                };
                assert!((before..=after).contains(&message.time));
                assert_eq!(message, Message::ping(target, 1, EPOCH, message.time));

                let row = &monitor.table.rows()[target as usize];
                let settings = settings(2);
                let way = monitor.kernel.hops().get(HopIndex(number)).unwrap();
                let ping = PingFrame::new(row, probe, &way, &settings).unwrap();
                let mut frame = [0xa5; LONGEST_FRAME];
                let length = ping.write(&mut frame, (due[0], 1), message.time);
                assert_eq!(frame[..length], out, "AF_XDP sends the same frame");
            }
        }
    }
}

#[test]
#[ignore = "needs root"]
fn pings_use_each_port_in_turn_and_other_ports_in_the_next_round() {
    let mut monitor = PingSender::new(1);
    let transmitter = monitor.untraced_transmitter();
    let [(source, host), _] = ends();
    let way = hop(source.ip(), INTERFACE, 0);
    monitor.hops.set(HopIndex(1), &way).unwrap();
    monitor.assign(0, host, 1);
    let row = &monitor.table.rows()[0];
    let mut ports = Vec::new();
    for seq in 1..=10 {
        if seq == 6 {
            row.set_round(PORTS.next_round(row.round()));
        }
        transmitter.batch().unwrap().fill(INTERFACE, &[TargetIndex(0)]);
        let (action, out) = run_as_live(transmitter.program.as_fd(), LIVE_MARK, FRAME).unwrap();
        assert_eq!(action, XDP_REDIRECT);
        let udp = out.len() - 64 - 8;
        let port = u16::from_be_bytes([out[udp], out[udp + 1]]);
        assert_eq!(Some(port), PORTS.port(0, row.round(), seq));
        ports.push(port - FIRST_PORTS[0]);
    }
    assert_eq!(ports, [1, 2, 3, 0, 1, 6, 7, 4, 5, 6]);
    assert_eq!(row.hop(), HopIndex(1));
}

#[test]
#[ignore = "needs root"]
fn unsupported_target_is_skipped() {
    let mut monitor = PingSender::new(2);
    let transmitter = monitor.untraced_transmitter();
    let [(v4, host), (v6, _)] = ends();
    for (number, way) in [
        (1, hop(v4.ip(), INTERFACE, 0)),
        (2, hop(v4.ip(), InterfaceIndex(INTERFACE.0 + 1), 0)),
        (3, hop(v6.ip(), INTERFACE, 0)),
        (4, Hop::default()),
    ] {
        monitor.hops.set(HopIndex(number), &way).unwrap();
    }
    let row = &monitor.table.rows()[1];
    let strangers: [(&str, u32, u32, &dyn Fn()); 8] = [
        ("no hop", 1, 0, &|| {}),
        ("another interface", 1, 2, &|| {}),
        ("another family", 1, 3, &|| {}),
        ("not resolved", 1, 4, &|| {}),
        ("no such hop", 1, 8, &|| {}),
        ("a row that is free", 1, 1, &|| row.clear()),
        ("a row of the other family", 1, 1, &|| {
            row.set_address(Some((v6.ip().into(), 4862)));
        }),
        ("no such row", 2, 1, &|| {}),
    ];
    let make = |target| {
        let due = [TargetIndex(target)];
        transmitter.batch().unwrap().fill(INTERFACE, &due);
        let program = transmitter.program.as_fd();
        let (action, _) = run_as_live(program, LIVE_MARK, FRAME).unwrap();
        let outcome = transmitter.batch().unwrap().outcomes(&due).next().unwrap().1;
        (action, outcome)
    };
    for (what, target, number, change) in strangers {
        monitor.assign(1, host, number);
        change();
        assert_eq!(make(target), (XDP_DROP, SendResult::Untouched), "{what}");
        assert_eq!(row.sent(), 0, "{what}");
    }
    monitor.assign(1, host, 1);
    assert_eq!(make(1), (XDP_REDIRECT, SendResult::Left(1)), "it was right but for that");
    let program = transmitter.program.as_fd();
    let (action, _) = run_as_live(program, LIVE_MARK, FRAME).unwrap();
    assert_eq!(action, XDP_DROP, "none is due any more");
}

/// The monitor in this namespace, and a reflector in another; a veth pair between them, each end with its program.
struct Pair {
    monitor: PingSender,
    transmitter: Transmitter,
    interface: InterfaceIndex,
    host: ReflectKernel,
    namespace: Namespace,
}

const MAC: [u8; 6] = [2, 0, 0, 0, 0, 1];

impl Pair {
    /// In the namespace of the calling thread.
    fn new(mut monitor: PingSender, mut host: ReflectKernel, cpu: Option<u32>) -> Self {
        let namespace = Namespace::new().unwrap();
        let name = namespace.path();
        ip(&format!(
            "link add probe0 address 02:00:00:00:00:01 type veth peer name probe1 address 02:00:00:00:00:02 netns {name}"
        ));
        ip("link set probe0 addrgenmode none up");
        host.set(&reflector()).unwrap();
        host.set_addresses(everything()).unwrap();
        let host = inside(&namespace, move || {
            ip("link set probe1 addrgenmode none up");
            host.attach("probe1", XdpMode::Native).unwrap();
            wait_for("probe1", || is_up("probe1"));
            host
        });
        monitor.kernel.attach("probe0", XdpMode::Native).unwrap();
        wait_for("probe0", || is_up("probe0"));
        let transmitter = monitor.kernel.transmitter(cpu).unwrap();
        transmitter.bind().unwrap();
        Self { transmitter, interface: index_of("probe0").unwrap(), monitor, host, namespace }
    }

    /// Runs `test` over such a pair with so many rows, in a namespace of its own. The pump is a CPU's, or free.
    fn with(rows: u32, cpu: Option<u32>, test: impl FnOnce(Self) + Send + 'static) {
        let monitor = PingSender::new(rows);
        let host = ReflectKernel::load().unwrap();
        in_namespace(move || {
            let pair = Self::new(monitor, host, cpu);
            match pair.transmitter.check_live_frames() {
                Ok(()) => test(pair),
                // CI goes on to run the test in an emulator, where a skip is a failure.
                Err(error) => {
                    let is_counted = env::var_os("HEARTPROBE_TEST_COUNTS_SKIPS").is_some();
                    let is_ci = env::var("CI").as_deref() == Ok("true");
                    assert!(is_counted || !is_ci, "{error}");
                    eprintln!("skipped: needs a kernel with live frames");
                }
            }
        });
    }

    /// One of many targets: IPv4 and IPv6, each now without VLAN, now in one.
    fn assign_fleet(&mut self, targets: u32) {
        let [(v4, _), (v6, _)] = ends();
        for (number, (source, vlan)) in (1..).zip([(v4, 0), (v6, 0), (v4, 7), (v6, 0x2fff)]) {
            let way = hop(source.ip(), self.interface, vlan);
            self.monitor.hops.set(HopIndex(number), &way).unwrap();
        }
        for target in 0..targets {
            let hop = 1 + target % 4;
            let ip: IpAddr = if hop % 2 == 1 {
                Ipv4Addr::from_bits(0xc612_0000 + target).into()
            } else {
                Ipv6Addr::from_bits(0xfd00 << 112 | u128::from(target)).into()
            };
            self.monitor.assign(target, (ip, 4862).into(), hop);
        }
    }

    fn send(
        &mut self,
        targets: &[TargetIndex],
    ) -> (Vec<Departure>, Vec<TargetIndex>, Result<(), TransmitError>) {
        let mut departures = Vec::new();
        let mut rest = Vec::new();
        let result = self.transmitter.send(self.interface, targets, &mut rest, |departure| {
            departures.push(departure);
        });
        (departures, rest, result)
    }

    fn pongs(&self) -> u64 {
        self.monitor.kernel.counters().fates().fates[Fate::Ok as usize]
    }
}

#[test]
#[ignore = "needs root"]
fn each_target_is_pinged_once() {
    const TARGETS: u32 = 5_000;
    Pair::with(TARGETS + 1, None, |mut pair| {
        pair.transmitter.test_interface(pair.interface, MAC).unwrap();
        pair.assign_fleet(TARGETS);
        let due = (0..TARGETS).map(|i| TargetIndex(i * 7 % TARGETS));
        let mut due: Vec<_> = due.collect();
        // One that has no next hop is amid the others.
        due.insert(1_234, TargetIndex(TARGETS));
        for round in 1..=3 {
            let mut left = Vec::new();
            let mut untouched = Vec::new();
            let mut due = due.clone();
            // Where this machine is busy the other end's queue may be full: what it dropped is told, and sent again.
            while !due.is_empty() {
                let (departures, rest, _) = pair.send(&due);
                untouched.extend(rest);
                due.clear();
                for Departure { target, seq, left: was_sent, .. } in departures {
                    assert_eq!(seq, round);
                    if was_sent {
                        left.push(target);
                    } else {
                        pair.monitor.table.rows()[target].cancel(seq);
                        due.push(target);
                    }
                }
            }
            assert_eq!(untouched, [TargetIndex(TARGETS)]);
            left.sort_unstable();
            assert!(left.into_iter().eq((0..TARGETS).map(TargetIndex)));
            wait_for("the pongs", || pair.pongs() == u64::from(TARGETS * round));
            let rows = pair.monitor.table.rows();
            for row in &rows[..TARGETS as usize] {
                assert_eq!((row.sent(), row.received()), (round, round));
                assert_eq!((row.pong().0, row.answer(round)), (round, PingAnswer::Good));
                assert!(row.pong().1 > 0);
            }
            assert_eq!(rows[TARGETS as usize].sent(), 0);
        }
        assert_eq!(pair.host.counts(), [u64::from(3 * TARGETS), 0, 0, 0]);
    });
}

#[test]
#[ignore = "needs root"]
fn migrated_thread_returns_to_its_cpu() {
    Pair::with(10, Some(CPU), |mut pair| {
        if threads::bind(CPU + 1).is_err() {
            eprintln!("skipped: this machine has one CPU");
            return;
        }
        pair.assign_fleet(10);
        let (departures, rest, result) = pair.send(&(0..10).map(TargetIndex).collect::<Vec<_>>());
        result.unwrap();
        assert_eq!((departures.len(), rest.len()), (10, 0));
        wait_for("the pongs", || pair.pongs() == 10);
    });
}

/// Before several runs of a program that is attached nowhere, the caller sleeps. If its CPU is then busy, it wakes on another.
#[test]
#[ignore = "needs root"]
fn unbound_thread_sends_however_often_it_is_moved() {
    Pair::with(10, None, |mut pair| {
        pair.assign_fleet(10);
        let due: Vec<_> = (0..10).map(TargetIndex).collect();
        ip("link del probe0");
        let cpus = threads::cpus().unwrap();
        let stat = fs::canonicalize("/proc/thread-self/stat").unwrap();
        let results = thread::scope(|scope| {
            let (_running, ended) = mpsc::channel::<()>();
            scope.spawn(move || {
                while ended.try_recv() == Err(TryRecvError::Empty) {
                    // `processor` of proc_pid_stat(5), counted from the end of the thread's name.
                    let stat = fs::read_to_string(&stat).unwrap();
                    let cpu = stat.rsplit(") ").next().unwrap().split(' ').nth(36);
                    threads::bind(cpu.unwrap().parse().unwrap()).unwrap();
                }
            });
            [(); 20].map(|()| pair.send(&due).2)
        });
        let reasons = results.map(|result| result.unwrap_err().to_string());
        assert_eq!(reasons, ["it is gone"; 20]);
        assert_eq!(threads::cpus().unwrap(), cpus);
    });
}

#[test]
#[ignore = "needs root"]
fn only_one_transmitter_uses_a_cpu() {
    let mut monitor = PingSender::new(1);
    let _first = monitor.kernel.transmitter(Some(CPU)).unwrap();
    for other in [Some(CPU), None] {
        let error = monitor.kernel.transmitter(other).unwrap_err();
        assert!(matches!(error, TransmitError::Taken), "{error}");
    }
    for missing in [100_000, u32::MAX] {
        let error = monitor.kernel.transmitter(Some(missing)).unwrap_err();
        assert!(matches!(error, TransmitError::Cpu { .. }), "{error}");
    }
}

#[test]
#[ignore = "needs root"]
fn interface_that_refuses_frames_gives_a_reason() {
    Pair::with(10, None, |mut pair| {
        pair.assign_fleet(10);
        let due: Vec<_> = (0..10).map(TargetIndex).collect();
        let reasons = |pair: &mut Pair| {
            let trial = pair.transmitter.test_interface(pair.interface, MAC).unwrap_err();
            let (departures, rest, result) = pair.send(&due);
            assert_eq!(result.unwrap_err().to_string(), trial.to_string());
            assert!(departures.iter().all(|departure| !departure.left));
            assert_eq!(departures.len() + rest.len(), due.len());
            for Departure { target, seq, .. } in departures {
                pair.monitor.table.rows()[target].cancel(seq);
            }
            assert!(pair.monitor.table.rows().iter().all(|row| row.sent() == 0));
            trial.to_string()
        };
        ip("link set probe0 mtu 80");
        assert_eq!(reasons(&mut pair), "its MTU is too small for a ping");
        ip("link set probe0 mtu 1500");
        ip("link set probe0 down");
        assert_eq!(reasons(&mut pair), "it is down");
        ip("link set probe0 up");
        pair.transmitter.test_interface(pair.interface, MAC).unwrap();
        // These are dropped by the driver; all others did not come so far.
        inside(&pair.namespace, || ip("link set probe1 down"));
        assert!(reasons(&mut pair).starts_with("its driver is not ready"));
        inside(&pair.namespace, || ip("link set probe1 up"));
        pair.transmitter.test_interface(pair.interface, MAC).unwrap();
        pair.host = ReflectKernel::load().unwrap();
        let none_there = reasons(&mut pair);
        ip("link del probe0");
        assert_eq!(reasons(&mut pair), "it is gone");
        let loopback = pair.transmitter.test_interface(InterfaceIndex(1), [0; 6]).unwrap_err();
        assert!(loopback.to_string().starts_with("its driver cannot send"));
        // Since Linux 6.3 a driver tells beforehand that it would not.
        let told = load::running() >= KernelVersion::new(6, 3, 0);
        assert_eq!(none_there == loopback.to_string(), told, "{none_there}");
    });
}
