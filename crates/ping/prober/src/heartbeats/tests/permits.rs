//! Which senders eBPF may acknowledge.

use super::{
    reloads::{ReloadStage, ReloadWorld},
    *,
};

const NOW: Moment = Moment(SECOND);
const GROUP: &str = "{name: a, services: [web], targets: [x]}";

fn reload(world: &mut ReloadWorld, groups: &str) {
    let stage =
        ReloadStage { config: format!("groups: [{groups}]"), names: [1, 2, 3], beats: true };
    world.reload(&stage, NOW);
}

/// Returns a monitor of `x` at 192.0.2.1, after one beat with this name and source.
fn after_beat(host: &str, from: u8) -> ReloadWorld {
    let mut world = ReloadWorld::new();
    reload(&mut world, GROUP);
    let keys = [Key::default(); 2];
    let message = beat([host, "web"].map(identity), 9, 1, 1).with_details();
    let beat = Beat::verify(&message.encode(&keys[0]), &keys).unwrap();
    let arrival = Arrival {
        source: ([192, 0, 2, from], 5000).into(),
        interface: InterfaceIndex(3),
        at: NOW,
        key: None,
    };
    let observed = &world.prober.context.observed;
    let heartbeats = &mut world.prober.heartbeats;
    let (fate, _) = heartbeats.receive(&beat, arrival, observed.table.rows(), &observed.sessions);
    assert_eq!(fate, BeatFate::Ok);
    world
}

fn has_permit(world: &mut ReloadWorld) -> bool {
    world.prober.judge_opened(NOW);
    let observed = &world.prober.context.observed;
    let check = &observed.table.hosts()[observed.sessions.row_index(FIRST)];
    check.ack_permit().is_some()
}

#[test]
fn sender_needs_the_address_of_a_host_that_raw_frames_reach() {
    assert!(!has_permit(&mut after_beat("x", 9)));
    let mut world = after_beat("x", 1);
    for needs_sockets in [false, true, false] {
        world.prober.heartbeats.note_answer(TargetIndex(0), NOW, needs_sockets);
        assert_eq!(has_permit(&mut world), !needs_sockets);
    }
}

#[test]
fn alias_loses_its_permit_when_a_target_takes_its_name() {
    let mut world = after_beat("y", 1);
    assert!(has_permit(&mut world));
    let named = "{name: b, services: [cron], targets: [y]}";
    reload(&mut world, &format!("{GROUP}, {named}"));
    assert!(!has_permit(&mut world));
}
