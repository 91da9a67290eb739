//! The demo's fleet: hosts in sites and racks, on loopback addresses in this process. They become slow, lose pings, die and come
//! back. Some have services, which hang at times.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_fleet::{Class, ExpectedService, Fleet, Group, Name, Target, TargetId};
use heartprobe_os::{clock, random};
use heartprobe_verdicts::session::SessionPolicy;
use probe_common::{
    index::ClassIndex,
    maps::Reflector,
    wire::{self, Message},
};
use tokio::net::UdpSocket;

use super::{
    mesh::DemoAgent,
    network::{KEYS, SLOW, address},
    script::{self, HostBehaviour, RACKS, behaviour},
};

/// The groups of the fleet: name, number of hosts, and their service.
const GROUPS: [(&str, u32, Option<&str>); 4] = [
    ("web", 160, None),
    ("db", 60, Some("postgres")),
    ("edge", 100, None),
    (SWITCHES, RACKS, None),
];

/// The group with the parent of each rack.
const SWITCHES: &str = "switch";

/// Time between two beats of a service, and its session timeout.
const BEAT: Duration = Duration::from_millis(500);
const SESSION: Duration = Duration::from_secs(2);

const INTERVAL: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_millis(300);
const LATE_AFTER: Duration = Duration::from_millis(100);

/// Starts a task for each host, and returns their fleet.
///
/// # Errors
/// If there are no sockets on loopback addresses.
pub async fn start() -> io::Result<Fleet> {
    let mut fleet = Fleet::default();
    let begin = Instant::now();
    let port = free_port().await?;
    for rack in 0..RACKS {
        let site = script::site(rack);
        fleet.labels.push(
            [
                ("site".into(), site.into()),
                ("rack".into(), format!("r{}", rack + 1).into()),
            ]
            .into(),
        );
    }
    let switch = |rack: u32| format!("tor-r{}", rack + 1);
    for (number, (name, hosts, service)) in GROUPS.into_iter().enumerate() {
        fleet.groups.push(Group {
            name: name.into(),
            labels: [].into(),
            gone: false,
        });
        fleet.classes.extend((0..RACKS).map(|rack| {
            Class {
                group: number as u32,
                interval: INTERVAL,
                timeout: TIMEOUT,
                late_after: LATE_AFTER,
                services: service.into_iter().map(expected_service).collect(),
                witnesses: 0,
                parents: (name != SWITCHES)
                    .then(|| TargetId {
                        group: SWITCHES.into(),
                        target: switch(rack).into(),
                    })
                    .into_iter()
                    .collect(),
                ..Class::default()
            }
        }));
        for member in 1..=hosts {
            let host = fleet.targets.len() as u32;
            let address = SocketAddr::from((address(host), port));
            let socket = UdpSocket::bind(address).await?;
            tokio::spawn(serve(host, Arc::new(socket), begin));
            let rack = script::rack(host);
            let name = if name == SWITCHES {
                switch(rack)
            } else {
                format!("{name}-{member:03}")
            };
            fleet.targets.push(Some(Target {
                name: Name::Given(name.into()),
                labels: rack + 1,
                address: Some(address.into()),
                class: ClassIndex((number as u32 * RACKS + rack) as u16),
                ..Target::default()
            }));
        }
    }
    Ok(fleet.succeed(&Fleet::default(), &[]))
}

fn expected_service(name: &str) -> ExpectedService {
    ExpectedService {
        name: name.into(),
        policy: SessionPolicy {
            timeout: SESSION.as_nanos() as u64,
            interval: BEAT.as_nanos() as u64,
            critical_after: 2,
        },
    }
}

/// Sends the beats of the fleet's services to this port for as long as the runtime lives.
///
/// # Errors
/// If there is no socket.
pub async fn push_beats(fleet: Arc<Fleet>, port: u16) -> io::Result<()> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let (epoch, begin) = (random::epoch()?, Instant::now());
    tokio::spawn(async move {
        let mut tick = tokio::time::interval(BEAT);
        for seq in 1.. {
            tick.tick().await;
            for (_, service) in fleet.services() {
                let (host, at) = (service.target.0, begin.elapsed());
                // A service stops with its host.
                if behaviour(host, at, SLOW) == HostBehaviour::Silent || !script::beats(host, at) {
                    continue;
                }
                let [host, name] = service.identity;
                let beat = Message::beat(host, name, seq, epoch, clock::monotonic().0);
                let bytes = beat.encode(&KEYS[0]).to_bytes();
                // A beat that cannot be sent does not reach the monitor.
                let _ = socket.send_to(&bytes, (Ipv4Addr::LOCALHOST, port)).await;
            }
        }
    });
    Ok(())
}

/// Returns the default port if it is free on the first host's address, otherwise any free port.
async fn free_port() -> io::Result<u16> {
    for port in [wire::REFLECTOR_PORT, 0] {
        if let Ok(socket) = UdpSocket::bind((address(0), port)).await {
            return Ok(socket.local_addr()?.port());
        }
    }
    Err(io::Error::new(
        io::ErrorKind::AddrInUse,
        "no free UDP port on 127.77.0.1",
    ))
}

/// Simulates one host.
async fn serve(host: u32, socket: Arc<UdpSocket>, begin: Instant) {
    let reflector = Reflector {
        keys: KEYS,
        ..Reflector::default()
    };
    let mut agent = DemoAgent::new(host, socket.clone(), begin);
    let mut bytes = [0; heartprobe_mesh_agent::wire::LONGEST];
    loop {
        let (length, monitor) = tokio::select! {
            Ok(received) = socket.recv_from(&mut bytes) => received,
            () = agent.run() => return,
        };
        let received = clock::realtime();
        let HostBehaviour::Answers(after) = behaviour(host, begin.elapsed(), SLOW) else {
            continue;
        };
        let Ok(packet) = wire::Packet::from_bytes(&bytes[..length]) else {
            agent.hear(&bytes[..length], monitor);
            continue;
        };
        let socket = socket.clone();
        tokio::spawn(async move {
            tokio::time::sleep(after).await;
            if let Ok(pong) = reflector.answer(&packet, received, clock::realtime()) {
                // A pong that cannot be sent does not reach the monitor, as on a real network.
                let _ = socket.send_to(&pong.to_bytes(), monitor).await;
            }
        });
    }
}
