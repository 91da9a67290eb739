//! What must not open an incident, and the guarantees of those that open.

use heartprobe_incident_types::Severity;
use heartprobe_mesh_agent::{agent::MeshAgent, wire::Report};
use probe_common::index::TargetIndex;

use super::{
    Shape,
    faults::{background, between, uplink},
    world::{Packet, SECOND, World},
};

const SHAPE: Shape = Shape::new(3, 4, 10);
/// Gets the sites and the racks of two hosts.
type IsCut = fn([u32; 2], [u32; 2]) -> bool;

const NONE: [&str; 0] = [];

fn rack(number: u32) -> std::ops::Range<u32> {
    number * 10..number * 10 + 10
}

#[test]
fn dead_rack_is_only_down() {
    for seed in 0..10 {
        let mut world = World::new(SHAPE, seed);
        // Older agents do not report, so only their verdicts tell that they live.
        world.agents[20..25].fill_with(|| None);
        world.run(50 + seed);
        world.kill(rack(2));
        world.run(400);
        world.dead.clear();
        world.run(200);
        assert_eq!(world.history(), ["down rack=r2"], "seed {seed}");
        assert_eq!((world.mesh.agents().reporting, world.mesh.agents().passive), (115, 5));
    }
}

#[test]
fn short_interruptions_open_nothing() {
    for seconds in 1..=6 {
        let mut world = World::warm(SHAPE, seconds);
        world.faults.push(uplink(SHAPE, 1, 1.0));
        world.run(seconds);
        world.faults.clear();
        world.run(100);
        assert_eq!(world.history(), NONE, "{seconds} s");
    }
}

#[test]
fn paused_agents_open_nothing() {
    let mut world = World::warm(SHAPE, 0);
    for _ in 0..10 {
        world.kill(rack(3));
        world.run(6);
        world.dead.clear();
        world.run(9);
    }
    assert_eq!(world.history(), NONE);
}

#[test]
fn hosts_in_maintenance_are_no_evidence() {
    let mut world = World::warm(SHAPE, 0);
    world.faults.push(uplink(SHAPE, 1, 1.0));
    world.run(20);
    world.maintenance = rack(1).chain(rack(5)).collect();
    world.faults.push(uplink(SHAPE, 5, 1.0));
    world.run(120);
    assert_eq!(world.history(), ["partition rack=r1<>*"]);
    assert!(world.tracker.open().is_empty());
}

#[test]
fn liar_opens_nothing() {
    let lies: [fn(&mut Report); 4] = [
        |report| {
            report
                .peers
                .iter_mut()
                .for_each(|peer| (peer.lost, peer.streak, peer.silence) = (peer.sent, 200, 2_000));
        },
        |report| {
            report
                .peers
                .iter_mut()
                .take(1)
                .for_each(|peer| (peer.lost, peer.streak) = (peer.sent, 200));
        },
        |report| {
            report.peers.iter_mut().for_each(|peer| peer.delay = u32::MAX);
        },
        |report| {
            report.peers = report
                .peers
                .iter()
                .map(|peer| heartprobe_mesh_agent::wire::PeerReport { lost: peer.sent, ..*peer })
                .take(2)
                .cycle()
                .take(40)
                .collect();
        },
    ];
    for shape in [SHAPE, Shape::new(2, 2, 2)] {
        for (number, lie) in lies.into_iter().enumerate() {
            let mut world = World::warm(shape, 1);
            world.faults.push(background(0.000_1));
            world.run(60);
            world.liar = Some((3, lie));
            world.run(700);
            assert_eq!(world.history(), NONE, "lie {number} in {shape:?}");
        }
    }
}

#[test]
fn cut_is_one_incident_from_beginning_to_end() {
    for seed in 0..10 {
        let mut world = World::warm(SHAPE, seed);
        world.faults.push(uplink(SHAPE, 1, 1.0));
        world.run(30 + 70 * seed);
        world.restart_monitor();
        world.run(200);
        assert_eq!(world.tracker.open()[0].recovered, None, "seed {seed}");
        world.faults.clear();
        world.run(120);
        assert_eq!(world.history(), ["partition rack=r1<>*"], "seed {seed}");
        assert!(world.tracker.open().is_empty(), "seed {seed}");
    }
}

#[test]
fn cut_that_returns_and_lasts_pages_again() {
    let mut world = World::warm(SHAPE, 1);
    world.faults.push(uplink(SHAPE, 1, 1.0));
    world.run(60);
    world.faults.clear();
    while world.tracker.open()[0].recovered.is_none() {
        world.run(1);
    }
    world.faults.push(uplink(SHAPE, 1, 1.0));
    world.run(25);
    assert_eq!(world.tracker.open()[0].recovered, None);
    assert_eq!(world.history(), ["partition rack=r1<>*"]);
    world.run(90);
    assert_eq!(world.history(), ["partition rack=r1<>*"; 2]);
}

#[test]
fn loss_is_one_incident_from_beginning_to_end() {
    for seed in 0..10 {
        let mut world = World::warm(SHAPE, seed);
        world.faults.push(between(SHAPE, [0, 2], |_, _| 0.02));
        world.run(120 + 30 * seed);
        world.restart_monitor();
        world.run(200);
        let open = world.tracker.open();
        assert_eq!((open[0].recovered, open[0].headline.severity), (None, Severity::Warning));
        world.faults.clear();
        world.run(120);
        assert_eq!(world.history(), ["loss site=s0<>site=s2"], "seed {seed}");
        assert!(world.tracker.open().is_empty(), "seed {seed}");
    }
}

#[test]
fn loss_right_after_a_cut_nearby_has_its_own_scope() {
    let shape = Shape::new(2, 3, 3);
    for seed in 0..10 {
        let mut world = World::warm(shape, seed);
        world.faults = vec![uplink(shape, 4, 1.0)];
        world.run(40);
        world.faults.clear();
        world.run(15 + seed);
        world.faults = vec![uplink(shape, 5, 0.15)];
        world.run(120);
        let open = world.tracker.open();
        assert_eq!(
            open.iter().map(|open| open.headline.scope_text()).collect::<Vec<_>>(),
            ["rack=r5<>*"],
            "seed {seed}"
        );
        assert!(
            world.history().iter().all(|name| name.contains("rack=r")),
            "seed {seed}: {:?}",
            world.history()
        );
    }
}

#[test]
fn incident_narrows_when_only_a_rack_of_its_site_stays_lossy() {
    let shape = Shape::new(3, 3, 4);
    let mut world = World::warm(shape, 0);
    world.faults = [0, 2].map(|other| between(shape, [1, other], |_, _| 0.02)).into();
    world.run(100);
    world.faults = vec![uplink(shape, 4, 0.03)];
    world.run(240);
    assert_eq!(world.history(), ["loss rack=r4<>*", "loss site=s1<>*"]);
    assert_eq!(world.tracker.open().len(), 1);
}

#[test]
fn growing_loss_continues_as_critical() {
    let mut world = World::warm(SHAPE, 0);
    for loss in [0.01, 0.15] {
        world.faults = vec![uplink(SHAPE, 1, loss)];
        world.run(120);
    }
    assert_eq!(world.history(), ["loss rack=r1<>*"; 2]);
    let open = world.tracker.open();
    assert_eq!((open.len(), open[0].headline.severity), (1, Severity::Critical));
}

#[test]
fn pair_of_racks_is_found_in_turn_and_then_stays_measured() {
    let shape = Shape::new(1, 40, 10);
    let mut world = World::warm(shape, 0);
    let is_cut = move |packet: Packet| {
        matches!([packet.from, packet.to].map(|host| shape.rack(host)), [7, 31] | [31, 7])
    };
    world.faults.push(Box::new(move |packet| is_cut(packet).into()));
    world.run(1_900);
    assert_eq!(world.history(), ["partition rack=r31<>rack=r7"]);
    world.faults.clear();
    world.run(80);
    assert!(world.tracker.open().is_empty());
}

#[test]
fn scope_is_the_layer_that_fails() {
    let cases: [(IsCut, &[&str]); 5] = [
        (|[a, b], _| a != b, &["partition site=*<>site=*"]),
        (|[a, b], _| (a == 1) != (b == 1), &["partition site=s1<>*"]),
        (|sites, [a, b]| sites == [1, 1] && a != b, &["partition site=s1<>site=s1"]),
        (
            |[a, b], _| a.min(b) == 0 && matches!(a.max(b), 1 | 2),
            &["partition site=s0<>site=s1", "partition site=s0<>site=s2"],
        ),
        (|_, _| true, &["partition *<>*"]),
    ];
    let shape = Shape::new(5, 4, 10);
    for (is_cut, expected) in cases {
        let mut world = World::warm(shape, 0);
        world.faults.push(Box::new(move |packet| {
            let ends = [packet.from, packet.to];
            is_cut(ends.map(|host| shape.site(host)), ends.map(|host| shape.rack(host))).into()
        }));
        world.run(120);
        assert_eq!(world.history(), expected);
    }
}

#[test]
fn loss_that_the_monitor_sees_too_is_one_incident() {
    for (monitor_after, expected) in [(20, "loss rack=r1"), (90, "loss rack=r1<>*")] {
        let mut world = World::warm(SHAPE, 0);
        world.faults.push(uplink(SHAPE, 1, 0.025));
        world.run(monitor_after);
        world.lossy = rack(1).map(|host| (host, 50)).collect();
        world.run(120);
        // Hosts stay lossy for 60 pings after the repair.
        world.faults.clear();
        world.run(300);
        world.lossy.clear();
        world.run(40);
        assert_eq!((world.history(), world.tracker.open().len()), (vec![expected.to_owned()], 0));
    }
}

#[test]
fn lossy_path_does_not_mask_a_worse_host() {
    let mut world = World::warm(SHAPE, 0);
    world.faults.push(between(SHAPE, [0, 1], |_, _| 0.01));
    world.run(90);
    world.lossy.insert(4, 300);
    world.run(30);
    assert_eq!(world.history(), ["loss site=s0<>site=s1", "loss target=all/h4"]);
}

#[test]
fn slow_path_is_named_and_survives_a_restart() {
    let mut world = World::new(SHAPE, 0);
    // A rack that has always been far away is not slow.
    let far = |from, to| 30 * u64::from((SHAPE.rack(from) == 9) != (SHAPE.rack(to) == 9));
    world.delay = Box::new(far);
    world.run(600);
    world.delay = Box::new(move |from, to| {
        far(from, to) + 60 * u64::from(SHAPE.site(from) + SHAPE.site(to) == 1)
    });
    world.run(280);
    assert_eq!(world.history(), NONE);
    world.run(60);
    assert_eq!(world.opened[0].1.headline.cause, "80 ms, usually 20 ms");
    world.restart_monitor();
    world.run(400);
    assert_eq!(world.tracker.open().len(), 1);
    // An hour later it is the usual delay.
    world.run(world.settings.slow.after.as_secs() * 12);
    assert_eq!(world.history(), ["slow site=s0<>site=s1"]);
    assert!(world.tracker.open().is_empty());
}

#[test]
fn refusing_host_is_not_pinged() {
    let mut world = World::new(SHAPE, 0);
    world.agents[5] = Some(MeshAgent::new(None));
    world.faults.push(Box::new(|packet| (packet.to == 5).into()));
    // Until all assignments are renewed.
    world.run(((heartprobe_mesh_agent::RENEWAL + 3) * heartprobe_mesh_agent::PERIOD).into());
    world.faults.push(Box::new(|packet| panic_if(packet.to == 5 || packet.from == 5)));
    world.run(20);
    assert_eq!((world.history().len(), world.mesh.agents().refusing), (0, 1));
}

fn panic_if(is_forbidden: bool) -> f64 {
    assert!(!is_forbidden);
    0.0
}

#[test]
fn reach_is_never_later_than_the_death() {
    let mut world = World::warm(SHAPE, 0);
    world.liar = Some((8, |report| {
        report.peers.iter_mut().for_each(|peer| peer.silence = 0);
    }));
    world.kill((0..10).filter(|&host| host != 8));
    let death = world.second + 1;
    world.run(12);
    let reaches: Vec<_> = world.mesh.reaches().collect();
    assert!(reaches.iter().any(|reach| reach.host == TargetIndex(9)));
    assert!(reaches.iter().all(|reach| reach.at.0 <= death * SECOND), "{reaches:?}");
}

#[test]
fn matrix_leads_from_sites_to_pairs_of_hosts() {
    let mut world = World::warm(SHAPE, 0);
    world.faults.push(uplink(SHAPE, 10, 1.0));
    world.run(40);
    let sites = world.mesh.matrix("", "").unwrap();
    assert_eq!(
        sites.rows.iter().map(|row| &*row.zone).collect::<Vec<_>>(),
        ["site=s0", "site=s1", "site=s2"]
    );
    assert_eq!(sites.cells.len(), 9);
    for cell in &sites.cells {
        assert_eq!(cell.loss > 0.1, cell.row == 2 || cell.column == 2, "{cell:?}");
        let expected = 0.000_2 + 0.02 * cell.row.abs_diff(cell.column) as f32;
        assert!((cell.delay_seconds.unwrap() / expected - 1.0).abs() < 0.01, "{cell:?}");
    }
    let racks = world.mesh.matrix("site=s2", "site=s2").unwrap();
    assert_eq!(
        racks.rows.iter().map(|row| &*row.name).collect::<Vec<_>>(),
        ["r8", "r9", "r10", "r11"]
    );
    assert!(
        racks.cells.iter().all(|cell| (cell.loss > 0.9) == ((cell.row == 2) != (cell.column == 2)))
    );
    let hosts = world.mesh.matrix(&racks.rows[2].zone, "rack=r9").unwrap();
    assert!(
        hosts.pairs.len() >= 10
            && hosts.pairs.iter().all(|pair| pair.cut && pair.from.id.target.starts_with("h10")),
        "{hosts:?}"
    );
    let error = world.mesh.matrix("rack=r99", "").unwrap_err().to_string();
    assert!(error.contains("no zone \"rack=r99\"") && error.contains("such as site=s"), "{error}");
}

#[test]
fn matrix_shows_heavy_loss_truly_over_a_turn() {
    let mut world = World::warm(SHAPE, 0);
    world.faults.push(Box::new(|packet: Packet| if packet.is_pong { 0.0 } else { 0.6 }));
    world.run(100);
    let mut losses = Vec::new();
    for _ in 0..30 {
        world.run(10);
        let sites = world.mesh.matrix("", "").unwrap();
        losses.extend(sites.cells.iter().map(|cell| cell.loss));
    }
    let mean = losses.iter().sum::<f32>() / losses.len() as f32;
    assert!((mean - 0.6).abs() < 0.01, "{mean} of {losses:?}");
}
