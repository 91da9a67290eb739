//! An agent cannot be turned against anybody, and neither side accepts a replay.

use heartprobe_incident_types::IncidentSettings;
use heartprobe_mesh_agent::{
    agent::{MeshAgent, Route},
    wire,
    wire::{Assignment, Body, Header, Report},
};
use heartprobe_time::Moment;
use probe_common::{siphash::Key, wire::Message};

use super::{
    KEYS, Shape,
    world::{SECOND, Sent, address, route},
};
use crate::{Mesh, MeshSettings, Received, Tick};

const START: Moment = Moment(100 * SECOND);

fn agent() -> MeshAgent {
    MeshAgent::new(Some(Key::from_bytes([1; 16])))
}

fn report(bytes: &[u8], key: Key) -> (Header, Report) {
    match wire::decode(bytes, &[key; 2]).unwrap() {
        (header, Body::Report(report), _) => (header, report),
        other => panic!("{other:?}"),
    }
}

/// Returns the assignment that answers the agent's hello.
fn offer(
    agent: &mut MeshAgent,
    route: Route,
    interval: u32,
    peers: std::ops::Range<u32>,
) -> (Header, Body) {
    let hello = agent.hear((Header::default(), Body::Invitation), route, START, |_| true).unwrap();
    assert_eq!(hello.len(), wire::encode(&Header::default(), &Body::Invitation, &route.key).len());
    let assignment =
        Assignment { interval, zone: 0, peers: peers.map(|peer| (peer, address(peer))).collect() };
    (report(&hello, route.key).0, Body::Assignment(assignment))
}

fn assigned(interval: u32, peers: u32) -> MeshAgent {
    let mut agent = agent();
    let assignment = offer(&mut agent, route(), interval, 0..peers);
    agent.hear(assignment, route(), START, |_| true);
    agent
}

/// Runs the rounds until so many seconds after the start.
fn run(agent: &mut MeshAgent, seconds: u64, is_answered: bool) -> Sent {
    let mut sent = Sent::default();
    while let Some(now) = agent.next_round().filter(|&now| now < START + seconds * SECOND) {
        let before = sent.pings.len();
        sent.now = now;
        agent.round(now, &KEYS, &mut sent);
        for ping in sent.pings[before..].iter().filter(|_| is_answered) {
            agent.hear_pong(
                &Message::ping(ping.number, ping.seq, 0, 0).pong(0, 0, 5_000, 55_000),
                ping.to,
                now + 250_000,
            );
        }
    }
    sent
}

#[test]
fn agent_stops_without_its_monitor() {
    let mut agent = assigned(1_000, 10);
    let sent = run(&mut agent, 3_600, true);
    assert_eq!((sent.pings.len(), agent.next_round(), agent.peers()), (2_400, None, 0));
    let reports: Vec<_> = sent.reports.iter().map(|bytes| report(bytes, KEYS[0]).1).collect();
    assert!(!reports[14].has(Report::RENEW) && reports[16].has(Report::RENEW));
    // Without the time for which the peer held the ping.
    assert!(reports[1].peers.iter().all(|peer| (peer.sent, peer.lost, peer.delay) == (10, 0, 200)));
}

#[test]
fn reports_show_the_true_loss_at_any_interval() {
    for interval in [100, 200, 500, 1_000] {
        let mut agent = assigned(interval, 4);
        let mut sent = Sent::default();
        while sent.reports.len() < 12 {
            let now = agent.next_round().unwrap();
            sent.now = now;
            agent.round(now, &KEYS, &mut sent);
            // The peers take turns, so each round loses exactly one of its four pings.
            for ping in sent.pings.drain(..) {
                if ping.seq % 4 != ping.number % 4 {
                    let pong = Message::ping(ping.number, ping.seq, 0, 0).pong(0, 0, 0, 0);
                    agent.hear_pong(&pong, ping.to, now + 250_000);
                }
            }
        }
        for bytes in &sent.reports[2..] {
            let peers = report(bytes, KEYS[0]).1.peers;
            let lost: u8 = peers.iter().map(|peer| peer.lost).sum();
            let all: u8 = peers.iter().map(|peer| peer.sent).sum();
            assert_eq!((lost, all), (10, 40), "every {interval} ms");
        }
    }
}

#[test]
fn rate_is_limited_whatever_monitors_say() {
    let mut agent = agent();
    for monitor in 0..5 {
        let route = Route { monitor: address(1_000 + monitor), ..route() };
        let assignment = offer(&mut agent, route, 0, monitor * 40..monitor * 40 + 40);
        agent.hear(assignment, route, START, |_| true);
    }
    assert!((600..=640 + 48).contains(&run(&mut agent, 10, true).pings.len()));
}

#[test]
fn peer_that_never_answers_gets_a_ninth_of_the_pings() {
    let mut agent = assigned(1_000, 1);
    assert_eq!(run(&mut agent, 10, false).pings.len(), 10);
    assert_eq!(run(&mut agent, 100, false).pings.len(), 10);
    assert!(run(&mut agent, 130, true).pings.len() > 20);
}

#[test]
fn assignment_must_be_fresh_new_and_for_this_agent() {
    let assignment = offer(&mut agent(), route(), 1_000, 0..3);
    let peers = |mut agent: MeshAgent, route, now| {
        agent.hear(assignment.clone(), route, now, |ip| ip != address(2).ip());
        agent.peers()
    };
    let elsewhere = Route { monitor: address(9), ..route() };
    assert_eq!(peers(agent(), route(), START + SECOND), 2);
    assert_eq!(peers(agent(), route(), START + 6 * SECOND), 0);
    assert_eq!(peers(agent(), elsewhere, START), 0);
    assert_eq!(peers(MeshAgent::new(Some(Key::from_bytes([2; 16]))), route(), START), 0);
    assert_eq!(peers(assigned(1_000, 7), route(), START + SECOND), 7);
}

#[test]
fn agent_without_a_key_refuses() {
    let route = Route { key: Key::default(), ..route() };
    let mut agent = agent();
    let hello = agent.hear((Header::default(), Body::Invitation), route, START, |_| true);
    assert!(report(&hello.unwrap(), route.key).1.has(Report::REFUSED));
    let assignment = offer(&mut agent, route, 1_000, 0..3);
    agent.hear(assignment, route, START, |_| true);
    assert_eq!(agent.next_round(), None);
}

#[test]
fn paused_agent_reports_no_loss() {
    let mut agent = assigned(1_000, 10);
    run(&mut agent, 4, true);
    run(&mut agent, 5, false);
    let mut sent = Sent::default();
    agent.round(START + 30 * SECOND, &KEYS, &mut sent);
    let (_, report) = report(&sent.reports[0], KEYS[0]);
    assert!(report.has(Report::INTERRUPTED) && report.peers.is_empty());
}

#[test]
fn monitor_accepts_a_report_once_and_only_from_its_host() {
    let mut mesh = Mesh::new(MeshSettings::default(), KEYS, 1, START);
    mesh.set_fleet(Shape::new(1, 1, 5).fleet(), &IncidentSettings::default());
    let mut agent = agent();
    let (_, invitation) = mesh.invite(1).remove(0);
    let mut tell = |bytes: &[u8]| {
        let (header, body, _) = wire::decode(bytes, &KEYS).unwrap();
        agent.hear((header, body), route(), START, |_| true)
    };
    let hello = tell(&invitation).unwrap();
    assert_eq!(mesh.receive(&hello, address(1), START), (Received::Forged, None));
    tell(&mesh.receive(&hello, address(0), START).1.unwrap());
    assert_eq!(mesh.receive(&hello, address(0), START), (Received::Stale, None));
    let reports = run(&mut agent, 26, true).reports;
    let fates = [(10, 0), (20, 0), (20, 1), (30, 0), (40, 1)].map(|(second, number)| {
        let now = START + second * SECOND;
        mesh.tick(&Tick { now, time: 0, unwell: &[], watched: &[] });
        mesh.receive(&reports[number], address(0), now).0
    });
    assert_eq!(fates.map(Received::name), ["ok", "stale", "ok", "stale", "stale"]);
    let mut next_run = Mesh::new(MeshSettings::default(), KEYS, 2, START);
    next_run.set_fleet(mesh.fleet().clone(), &IncidentSettings::default());
    assert_eq!(next_run.receive(&hello, address(0), START).0, Received::Stale);
}
