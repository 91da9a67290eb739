//! Hosts that share a name. The service `FIRST` is at the address 0, and `OTHER` at 1.

use heartprobe_fleet::{Class, ExpectedService, Group, Origin};

use super::*;

const NAT: u8 = 99;

/// Returns a fleet in which each group lists an `sql` with one of these services.
fn fleet(services: &[&str]) -> Fleet {
    let mut fleet = Fleet::default();
    for (number, &name) in (0_u8..).zip(services) {
        let policy = service(0, NAMES[0]).policy;
        fleet.groups.push(Group::named(&number.to_string()));
        fleet.classes.push(Class {
            group: number.into(),
            services: [ExpectedService { name: name.into(), policy }].into(),
            ..Class::default()
        });
        fleet.targets.push(Some(Target {
            name: Name::Given("sql".into()),
            address: Some(([192, 0, 2, number], 4862).into()),
            class: ClassIndex(number.into()),
            origin: Origin::Listed,
            ..Target::default()
        }));
    }
    fleet.succeed(&Fleet::default(), &[])
}

fn list(world: &mut BeatWorld, services: &[&str]) {
    let fleet = fleet(services);
    world.services.owners.shared_names = fleet.shared_names().clone();
    for number in (0..services.len().max(2) as u32).map(ServiceIndex) {
        let service = fleet.service(number);
        world.set(number.0, service);
        let sources = service.map_or_default(|service| fleet.beat_sources(service));
        world.services.set_sources(number, sources, &world.rows, &world.sessions);
    }
}

fn listed(services: &[&str]) -> BeatWorld {
    let mut world = BeatWorld::empty();
    list(&mut world, services);
    world
}

fn sent(machine: u32, second: u32) -> Message {
    Message { boot: machine, ..beat(["sql", "db"].map(identity), machine, second, second.into()) }
}

fn newest(world: &BeatWorld) -> [u32; 2] {
    [0, 1].map(|number| world.row(number).newest_beat().seq)
}

fn doubts(world: &BeatWorld, second: u64) -> [bool; 2] {
    let now = Moment(second * SECOND);
    [FIRST, OTHER].map(|one| world.services.is_in_doubt(one, now, &world.rows, &world.sessions))
}

#[test]
fn unlisted_source_counts_for_the_first_host_until_that_is_heard() {
    let mut world = listed(&["db", "db"]);
    for second in 1..30 {
        assert_eq!(world.receive(sent(8, second), NAT), BeatFate::Ok);
    }
    assert_eq!(world.receive(sent(9, 30), 0), BeatFate::Ok);
    assert_eq!(world.receive(sent(8, 900), NAT), BeatFate::Rival);
    assert_eq!(newest(&world), [30, 0]);
    assert!(world.sessions.is_ambiguous(FIRST, Moment(901 * SECOND)));
    assert!(!world.sessions.is_ambiguous(FIRST, Moment(9_000 * SECOND)));
}

#[test]
fn namesake_without_the_service_keeps_no_host_alive() {
    let mut world = listed(&["db", "web"]);
    world.services.unknown.adopt(false);
    assert_eq!(world.receive(sent(8, 1), 1), BeatFate::Rival);
    assert_eq!(doubts(&world, 1), [true, false], "it may be one host");
    assert_eq!(world.receive(sent(9, 1), 0), BeatFate::Ok);
    assert_eq!(world.receive(sent(8, 900), 1), BeatFate::Rival);
    assert_eq!(doubts(&world, 900), [false; 2]);
    assert_eq!(world.receive(sent(7, 901), NAT), BeatFate::Ok);
    assert!(!world.sessions.is_ambiguous(FIRST, Moment(901 * SECOND)));
}

#[test]
fn second_address_of_one_host_does_not_kill_its_service() {
    for epoch in [9, 5] {
        let mut world = listed(&["db"]);
        world.receive(sent(9, 1), 1);
        list(&mut world, &["db", "db"]);
        world.receive(Message { epoch, ..sent(9, 2) }, 1);
        assert_eq!(doubts(&world, 2), [true, false]);
        assert!(world.sessions.save(&world.rows, FIRST).is_none());
    }
}

#[test]
fn name_suffices_again_when_the_namesake_has_left() {
    let mut world = listed(&["db", "db"]);
    list(&mut world, &["db"]);
    assert_eq!(world.receive(sent(9, 1), NAT), BeatFate::Ok);
    let entry = DirectoryChange::Insert(world.row(0).identity(), world.sessions.row_index(FIRST));
    assert_eq!(world.services.owners.directory.last(), Some(&entry));
}

#[test]
fn beats_of_a_namesake_in_another_shard_are_left_to_that_shard() {
    let mut world = listed(&["db", "db"]);
    world.set(OTHER.0, None);
    assert_eq!(world.receive(sent(8, 1), 1), BeatFate::Ok);
    assert_eq!(newest(&world), [0, 0]);
}

#[test]
fn failure_from_another_monitor_reaches_only_its_own_host() {
    for (number, expected) in [(FIRST, [1, 0]), (OTHER, [0, 1])] {
        let [mut one, mut other] = [(); 2].map(|()| listed(&["db", "db"]));
        one.receive(sent(9, 1).with_details().with_failure(), number.0 as u8);
        let now = Moment(2 * SECOND);
        let told = one.services.newest_beat(number, &one.rows, &one.sessions, now).unwrap();
        other.services.compare_beat(&told, &other.rows, &other.sessions, now);
        assert_eq!(newest(&other), expected);
    }
}

#[test]
fn unheard_service_is_in_doubt_only_while_a_namesake_beats() {
    let mut world = listed(&["db", "db"]);
    assert_eq!(doubts(&world, 100), [false; 2]);
    world.receive(sent(8, 200), 1);
    assert_eq!(doubts(&world, 200), [true, false]);
    assert_eq!(doubts(&world, 900), [false; 2]);
}

#[test]
fn unheard_service_is_not_in_doubt_if_pongs_show_another_machine() {
    for (boot_in_pongs, expected) in [(9, false), (8, true), (0, true)] {
        let mut world = listed(&["db", "db"]);
        let host = &world.rows[0];
        assert!(host.record(host.open(), 1_000, false, 0, boot_in_pongs));
        world.receive(sent(8, 200), 1);
        assert_eq!(doubts(&world, 200)[0], expected, "{boot_in_pongs}");
    }
}

#[test]
fn planned_reboot_does_not_make_a_second_address_another_machine() {
    let mut world = listed(&["db", "db"]);
    world.receive(sent(8, 200), 1);
    world.receive(Message { target: 120_000, ..sent(8, 201) }, 1);
    let host = &world.rows[0];
    assert!(host.record(host.open(), 1_000, false, 0, 9));
    assert!(doubts(&world, 300)[0]);
    assert!(!doubts(&world, 900)[0]);
}

#[test]
fn new_sender_at_another_address_excuses_silence_unless_it_is_another_host() {
    for (boot, uptime, source, expected) in [
        (9, 900, NAT, true),
        (9, 900, 1, true),
        (0, 900, NAT, true),
        (8, 10, NAT, true),
        (8, 900, NAT, false),
        (8, 10, 1, false),
    ] {
        let mut world = listed(&["db", "db"]);
        world.receive(sent(9, 100), 0);
        world.answer_at(Message { boot, ..sent(5, uptime) }, source, Moment(900 * SECOND));
        assert_eq!(doubts(&world, 900)[0], expected, "{boot} {uptime} {source}");
        assert_eq!(doubts(&world, 9_000), [false; 2]);
    }
}

#[test]
fn host_behind_nat_is_in_doubt_while_its_beats_count_for_the_first_host() {
    let mut world = listed(&["db", "db"]);
    world.receive(sent(9, 1), 1);
    for second in [2, 900] {
        world.receive(Message { epoch: 5, ..sent(9, second) }, NAT);
    }
    assert_eq!(doubts(&world, 900), [false, true]);
}

#[test]
fn container_on_the_same_machine_excuses_no_silence() {
    let mut world = listed(&["db", "db"]);
    for (epoch, second, source) in [(5, 1, 1), (6, 400, 0), (5, 900, 1)] {
        world.receive(Message { epoch, ..sent(9, second) }, source);
    }
    assert_eq!(doubts(&world, 900), [false; 2]);
}

#[test]
fn namesake_that_cannot_be_adopted_is_reported() {
    let mut world = listed(&["db", "web"]);
    world.receive(sent(9, 1), 0);
    world.receive(sent(8, 2), 1);
    assert!(world.sessions.is_ambiguous(FIRST, Moment(2 * SECOND)));
}

#[test]
fn sender_that_ran_beside_the_service_excuses_no_silence() {
    let mut world = listed(&["db", "db"]);
    for second in 1..=900 {
        if second < 400 {
            world.receive(sent(9, second), 0);
        }
        world.receive(Message { boot: 0, ..sent(5, second) }, NAT);
    }
    assert_eq!(doubts(&world, 900), [false, true]);
}

#[test]
fn sender_that_ran_beside_a_series_of_processes_excuses_no_silence() {
    let mut world = listed(&["db", "db"]);
    for second in 1..=900 {
        if second < 400 {
            let beat = sent(9, second);
            world.receive(Message { epoch: 100 + beat.seq, seq: 1, ..beat }, 0);
        }
        world.receive(Message { boot: 0, ..sent(5, second) }, NAT);
    }
    assert_eq!(doubts(&world, 900), [false, true]);
}

#[test]
fn only_a_sender_of_the_same_boot_ends_an_outage() {
    for (boot, expected) in [(8, false), (0, false), (9, true)] {
        let mut world = listed(&["db", "db"]);
        world.receive(sent(9, 100), 0);
        world.sessions.set_state(FIRST, heartprobe_verdicts::verdict::State::Dead);
        world.answer_at(Message { boot, ..sent(5, 10) }, NAT, Moment(900 * SECOND));
        assert_eq!(doubts(&world, 900)[0], expected, "{boot}");
    }
}

#[test]
fn many_namesakes_excuse_no_silence() {
    let mut world = BeatWorld::empty();
    world.rows.resize_with(72, Row::default);
    world.sessions = Sessions::new(70, 2);
    list(&mut world, &["db"; 70]);
    world.receive(sent(9, 100), 1);
    world.sessions.set_ambiguous(FIRST, Moment(1_000 * SECOND));
    assert_eq!(doubts(&world, 900), [false; 2]);
}
