use probe_common::{
    address::Address,
    maps::{ProbeKind, Reflector},
    simulation::{HostRole, Reply, Simulation, stride},
    stamp::{STAMP_PORT, StampPacket},
    wire::Message,
};

use super::*;
use crate::simulate::SimulateKernel;

/// As many hosts of each part as of any other.
const HOSTS: u32 = 60;

fn simulation(first: SocketAddr) -> Simulation {
    // Neither flapping nor the outage ends while this runs, however short the time since the boot.
    let now = now();
    let second = 1_000_000_000;
    Simulation {
        first: Address::from(first.ip()),
        seed: 5,
        begin: now,
        flap: 1000 * second,
        outage: [0, now + 1000 * second],
        hosts: HOSTS,
        faulty: [10; 5],
        loss_ppm: 400_000,
        stride: stride(5, HOSTS),
    }
}

/// Returns a ping of this kind, and what the host answers.
fn ping_and_answer(
    probe: ProbeKind,
    monitor: SocketAddr,
    host: IpAddr,
    number: u32,
    seq: u32,
) -> [TestFrame; 2] {
    let port = if probe == ProbeKind::Stamp { STAMP_PORT } else { 4862 };
    let host = SocketAddr::new(host, port);
    let message = Message::ping(number, seq, EPOCH, 1_234);
    let ping = message.encode(&keys()[1]);
    let [there, back] =
        [(monitor, host), (host, monitor)].map(|(from, to)| TestFrame::new(from, to, &ping));
    let [frame, mut answer] = match probe {
        ProbeKind::Heartprobe => {
            let pong = message.pong(0, 0, 0, 0).encode(&keys()[1]);
            [there, TestFrame::new(host, monitor, &pong)]
        }
        ProbeKind::Icmp => [there.echo(false), back.echo(true)],
        ProbeKind::Stamp => {
            let request = StampPacket::ping(&ping);
            let answer = request.answer(0, 0, there.ttl).unwrap();
            [there.stamp(&request), back.stamp(&answer)]
        }
    };
    answer.macs.reverse();
    answer.ttl = 64;
    [frame, answer]
}

#[test]
#[ignore = "needs root"]
fn each_host_answers_according_to_its_part() {
    let mut kernel = SimulateKernel::load().unwrap();
    let reflector = Reflector { stamp_port: NonZeroU16::new(STAMP_PORT), ..reflector() };
    kernel.set_reflector(&reflector).unwrap();
    let mut expected = [0; Reply::ALL.len()];
    let mut silent_roles = Vec::new();
    for (monitor, first) in ends() {
        let simulation = simulation(first);
        kernel.set(&simulation).unwrap();
        let pings = (0..HOSTS).flat_map(|number| (1..9).map(move |seq| (number, seq)));
        for ((number, seq), (_, probe)) in
            pings.flat_map(|ping| ProbeKind::WORDS.map(|probe| (ping, probe)))
        {
            let host = simulation.address(number).ip();
            let [frame, answer] = ping_and_answer(probe, monitor, host, number, seq);
            let (action, out) = run(kernel.program.as_fd(), &frame.bytes()).unwrap();
            let reply = simulation.reply(number, seq, now());
            expected[reply as usize] += 1;
            match reply {
                Reply::AtOnce => {
                    assert_eq!((action, out), (XDP_TX, answer.bytes()), "{probe:?} {number} {seq}");
                }
                Reply::Later => assert_eq!((action, out), (XDP_PASS, frame.bytes())),
                Reply::None => {
                    assert_eq!((action, out), (XDP_DROP, frame.bytes()));
                    silent_roles.push(simulation.role(number));
                }
            }
        }
    }
    assert_eq!(kernel.replies(), expected);
    for role in [HostRole::Dead, HostRole::Flapping, HostRole::Lossy, HostRole::Outage] {
        assert!(silent_roles.contains(&role), "{role:?}");
    }
}

#[test]
#[ignore = "needs root"]
fn packets_to_other_hosts_pass() {
    let mut kernel = SimulateKernel::load().unwrap();
    let ping = Message::ping(7, 42, EPOCH, 1_234).encode(&keys()[0]);
    let [(monitor, first), _] = ends();
    let passes = |kernel: &SimulateKernel, frame: &[u8]| {
        let (action, out) = run(kernel.program.as_fd(), frame).unwrap();
        assert_eq!((action, out.as_slice()), (XDP_PASS, frame));
    };
    let right = TestFrame::new(monitor, first, &ping);
    passes(&kernel, &right.bytes());

    kernel.set_reflector(&reflector()).unwrap();
    let well = Simulation { faulty: [0; 5], ..simulation(first) };
    kernel.set(&well).unwrap();
    let beyond = SocketAddr::new(well.address(HOSTS).ip(), 4862);
    passes(&kernel, &TestFrame::new(monitor, beyond, &ping).bytes());
    let another_port = SocketAddr::new(first.ip(), 4863);
    passes(&kernel, &TestFrame::new(monitor, another_port, &ping).bytes());
    for (_, stranger) in strangers(&right) {
        passes(&kernel, &stranger);
    }
    assert_eq!(kernel.replies(), [0; Reply::ALL.len()]);
}
