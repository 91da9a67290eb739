//! How often each fault is named exactly and in time, and that a quiet network has no incident. `cargo xtask simulate` runs them at
//! full size.

use std::env;

use heartprobe_fleet::mix;
use rand::RngExt as _;

use super::{
    Shape,
    world::{Fault, Packet, World},
};
use crate::judge::Judge;

const FULL_SIZE: Shape = Shape::new(5, 50, 40);

/// The time in which cuts and loss must be named, s.
const CUT: u64 = 20;
const LOSS: u64 = 120;

/// A fault, the incident that it must open, a part of its cause, and its deadline.
type Scenario = (Fault, String, String, u64);

pub fn uplink(shape: Shape, rack: u32, loss: f64) -> Fault {
    Box::new(move |packet| {
        if (shape.rack(packet.from) == rack) == (shape.rack(packet.to) == rack) {
            0.0
        } else {
            loss
        }
    })
}

/// Returns a fault of the packets between two sites; `loss` gets the direction, 0 or 1.
pub fn between(
    shape: Shape,
    [one, other]: [u32; 2],
    loss: impl Fn(usize, Packet) -> f64 + 'static,
) -> Fault {
    Box::new(move |packet| {
        let sites = [packet.from, packet.to].map(|host| shape.site(host));
        let direction = [[one, other], [other, one]].iter().position(|way| *way == sites);
        direction.map_or(0.0, |direction| loss(direction, packet))
    })
}

pub fn background(loss: f64) -> Fault {
    // Of round trips.
    Box::new(move |_| loss / 2.0)
}

fn scenario(name: &str, world: &mut World) -> Scenario {
    let shape = world.shape;
    let rack = world.random.random_range(0..shape.racks());
    let one = world.random.random_range(0..shape.sites - 1);
    let sites = [one, world.random.random_range(one + 1..shape.sites)];
    let of_rack = format!("rack=r{rack}<>*");
    let of_sites = format!("site=s{}<>site=s{}", sites[0], sites[1]);
    let only = format!("only from site=s{} to site=s{}", sites[0], sites[1]);
    let seed: u64 = world.random.random();
    let (fault, kind, scope, cause): (Fault, _, _, _) = match name {
        "rack cut off" => (uplink(shape, rack, 1.0), "partition", of_rack, String::new()),
        "sites cut" => (between(shape, sites, |_, _| 1.0), "partition", of_sites, String::new()),
        "5 % on an uplink" => (uplink(shape, rack, 0.025), "loss", of_rack, String::new()),
        "1 % between sites" => {
            (between(shape, sites, |_, _| 0.005), "loss", of_sites, String::new())
        }
        "one path of eight" => {
            let path = move |packet: Packet| {
                mix(seed
                    ^ u64::from(packet.from) << 40
                    ^ u64::from(packet.to) << 8
                    ^ packet.port as u64)
                    % 8
            };
            let fault = between(shape, sites, move |_, packet| (path(packet) == 0).into());
            (fault, "loss", of_sites, "ECMP".to_owned())
        }
        "cut in one direction" => {
            (between(shape, sites, |way, _| (way == 0).into()), "partition", of_sites, only)
        }
        "loss in one direction" => (
            between(shape, sites, |way, _| if way == 0 { 0.05 } else { 0.0 }),
            "loss",
            of_sites,
            only,
        ),
        "firewall" => (
            between(shape, sites, |way, packet| (way == 0 && !packet.is_pong).into()),
            "partition",
            of_sites,
            only,
        ),
        "NIC" => {
            let host = world.random.random_range(0..shape.hosts());
            let fault = Box::new(move |packet: Packet| if packet.to == host { 0.1 } else { 0.0 });
            (fault, "loss", format!("target=all/h{host}"), String::new())
        }
        _ => unreachable!(),
    };
    (fault, format!("{kind} {scope}"), cause, if kind == "loss" { LOSS } else { CUT })
}

const SCENARIOS: [&[&str]; 11] = [
    &["rack cut off"],
    &["sites cut"],
    &["5 % on an uplink"],
    &["1 % between sites"],
    &["one path of eight"],
    &["cut in one direction"],
    &["loss in one direction"],
    &["firewall"],
    &["NIC"],
    &["rack cut off", "1 % between sites"],
    &["5 % on an uplink", "sites cut"],
];

/// Returns after how many seconds each fault was named.
fn trial(shape: Shape, faults: &[&str], seed: u64) -> Result<Vec<u64>, String> {
    let mut world = World::warm(shape, seed);
    world.faults.push(background(0.000_1));
    let start = world.second;
    let mut expected = Vec::new();
    for name in faults {
        let (fault, incident, cause, deadline) = scenario(name, &mut world);
        world.faults.push(fault);
        expected.push((incident, cause, deadline));
    }
    world.run(LOSS);
    let opened = || {
        let opened = world.opened.iter();
        opened.map(|(second, incident)| {
            (
                format!("{} {}", incident.headline.kind.name(), incident.headline.scope),
                &incident.headline.cause,
                second - start,
            )
        })
    };
    let times = expected.iter().map(|(incident, part, deadline)| {
        let (_, cause, time) = opened().find(|(name, ..)| name == incident)?;
        let has_direction = |text: &str| {
            text.contains("only from") || text.contains(" of rack") || text.contains("into")
        };
        (time <= *deadline && cause.contains(part) && has_direction(cause) == has_direction(part))
            .then_some(time)
    });
    let times: Option<Vec<_>> = times.collect();
    times
        .filter(|times| {
            times.len() == world.opened.len() && times.len() == world.tracker.open().len()
        })
        .ok_or_else(|| {
            format!("seed {seed}: expected {expected:?}, got {:?}", opened().collect::<Vec<_>>())
        })
}

fn name_faults(shape: Shape, runs: u64) {
    let mut failed = Vec::new();
    for faults in SCENARIOS {
        let results: Vec<_> = (0..runs).map(|seed| trial(shape, faults, seed)).collect();
        let right = results.iter().flatten().count() as u64;
        let slowest = (0..faults.len())
            .map(|at| results.iter().flatten().map(|times| times[at]).max().unwrap_or(0));
        println!(
            "{}: {right} of {runs} exact, at the latest after {:?} s",
            faults.join(" and "),
            slowest.collect::<Vec<_>>()
        );
        results
            .iter()
            .filter_map(|result| result.as_ref().err())
            .for_each(|error| println!("  {error}"));
        if 100 * right < 95 * runs {
            failed.push(faults);
        }
    }
    assert!(failed.is_empty(), "{failed:?}");
}

fn stay_quiet(shape: Shape, seconds: u64) {
    let mut world = World::new(shape, 0);
    world.faults.push(background(0.000_1));
    world.run(seconds);
    assert_eq!(world.history(), [""; 0]);
    assert_eq!(world.mesh.agents().reporting, shape.hosts());
    println!("{} hosts, {seconds} s: no incident", shape.hosts());
}

/// Runs only the judge, since agents would take a day for a month. The totals stay those of a real mesh, and 0.01 % of its pings are
/// lost: half of them singly, and half in bursts of up to ten.
fn judge_stays_quiet(shape: Shape, periods: u64) {
    let mut world = World::warm(shape, 0);
    // Until the totals cover the whole window.
    world.run(60);
    let peers = |host| world.mesh.peers_of(host).into_iter().map(move |peer| [host, peer]);
    let links: Vec<_> = (0..shape.hosts()).flat_map(peers).collect();
    let evidence = &mut world.mesh.evidence;
    let mut judge = Judge::default();
    let mut owed = 0.0;
    for period in 0..periods {
        owed += links.len() as f64 * 0.001 * world.random.random_range(0.5..1.5);
        while owed > 0.0 {
            let is_burst = world.random.random_ratio(2, 13);
            let lost = if is_burst { world.random.random_range(1..=10) } else { 1 };
            let ends = links[world.random.random_range(0..links.len())];
            let link = evidence.links.entry(ends, evidence.round).unwrap();
            link.lost[0] += lost;
            link.needs_life = 0;
            owed -= f64::from(lost);
        }
        evidence.links.next_period(evidence.round);
        judge.next_period(evidence, &world.fleet);
        assert_eq!(judge.findings(evidence, &world.fleet, 0).broken, [], "period {period}");
    }
    println!("{} hosts, {periods} periods of the judge alone: no incident", shape.hosts());
}

fn number(variable: &str, default: u64) -> u64 {
    env::var(variable).map_or(default, |value| value.parse().unwrap())
}

#[test]
fn faults_are_named() {
    name_faults(Shape::new(4, 6, 20), 2);
}

/// A pair of racks that has just lost its turn has few links left, but still the losses of all.
#[test]
fn turns_do_not_split_a_lossy_path() {
    let shape = Shape::new(2, 30, 16);
    let mut world = World::warm(shape, 0);
    world.faults.push(between(shape, [0, 1], |_, _| 0.025));
    world.run(400);
    assert_eq!(world.history(), ["loss site=s0<>site=s1"]);
}

#[test]
fn quiet_network_has_no_incident() {
    stay_quiet(Shape::new(3, 4, 10), 3_600);
    judge_stays_quiet(Shape::new(3, 4, 10), 8_640);
}

#[test]
#[ignore = "takes minutes: cargo xtask simulate"]
fn faults_are_named_at_full_size() {
    name_faults(FULL_SIZE, number("HEARTPROBE_MESH_RUNS", 20));
}

#[test]
#[ignore = "takes minutes: cargo xtask simulate"]
fn quiet_network_at_full_size() {
    judge_stays_quiet(FULL_SIZE, 8_640 * number("HEARTPROBE_MESH_DAYS", 30));
    stay_quiet(FULL_SIZE, 3_600 * number("HEARTPROBE_MESH_HOURS", 1));
}
