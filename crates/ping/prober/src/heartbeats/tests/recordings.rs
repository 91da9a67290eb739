//! Somebody sends recorded beats of which this monitor cannot know that they are old.

use heartprobe_verdicts::session::PlannedRestart;

use super::*;

/// How long before the recorded beats their host had booted, s.
const UPTIME: u64 = 1_000;

/// Returns a beat of a host that has booted at that second; its service beats every five.
fn of_boot(boot: u32, seq: u32, booted: u64, second: u64) -> Message {
    Message { boot, ..beat(NAMES[0], boot, seq, second - booted) }
}

impl BeatWorld {
    /// Hears a beat at this second, whatever its sender's clock shows.
    fn receive_at(&mut self, message: Message, from: u8, second: u64) -> BeatFate {
        self.answer_at(message, from, Moment(second * SECOND)).0
    }

    fn has_failed_now(&self) -> bool {
        self.services.has_failed(FIRST, self.row(0))
    }
}

/// Returns a world at second 5,000, whose service has beaten so often.
fn running(beats: u32) -> BeatWorld {
    let mut world = BeatWorld::new();
    for seq in 1..=beats {
        let second = 5_000 - 5 * u64::from(beats - seq);
        assert_eq!(world.receive_at(of_boot(9, seq, 0, second), 1, second), BeatFate::Ok);
    }
    world
}

#[test]
fn living_service_is_neither_silenced_nor_failed_by_unknown_recordings() {
    for beats in [1, 3] {
        let mut world = running(beats);
        for seq in 1..20 {
            let second = 5_000 + 5 * u64::from(seq);
            let recorded = of_boot(3, seq, 0, UPTIME + u64::from(seq));
            let is_first = beats == 1 && seq == 1;
            let recorded = if is_first { recorded } else { recorded.with_failure() };
            let fate = world.receive_at(recorded, 99, second - 2);
            let expected = if is_first { BeatFate::Ok } else { BeatFate::Rival };
            assert_eq!(fate, expected, "{beats} {seq}");
            assert!(!world.has_failed_now());
            let own = of_boot(9, beats + seq, 0, second);
            assert_eq!(world.receive_at(own, 1, second), BeatFate::Ok, "{beats} {seq}");
        }
    }
}

#[test]
fn next_boot_and_next_run_of_a_job_count_at_once() {
    // The host needs four seconds to boot.
    let mut world = running(3);
    let failed = of_boot(4, 1, 5_001, 5_005).with_failure();
    assert_eq!(world.receive_at(failed, 1, 5_005), BeatFate::Ok);
    assert!(world.has_failed_now());

    // The service beats once a day, from any machine.
    let mut world = BeatWorld::new();
    let mut daily = service(0, NAMES[0]);
    let policy = &mut Arc::make_mut(&mut daily.expected).policy;
    policy.timeout = 26 * 3_600 * SECOND;
    policy.interval = 24 * 3_600 * SECOND;
    world.set(0, Some(&daily));
    for (day, boot) in (1..).zip([3, 4, 3, 5]) {
        let second = day * 86_400;
        let run = Message { epoch: day as u32, ..of_boot(boot, 1, 0, second) };
        assert_eq!(world.receive_at(run.with_failure(), 1, second), BeatFate::Ok);
        assert!(world.has_failed_now());
        let again = Message { seq: 2, ..run };
        let again = Message { time: run.time + SECOND, ..again };
        assert_eq!(world.receive_at(again, 1, second + 1), BeatFate::Ok);
    }
}

#[test]
fn second_machine_takes_over_when_the_first_misses_a_beat() {
    let mut world = running(3);
    let fates = [4, 9, 14].map(|after| {
        let second = 5_000 + after;
        world.receive_at(of_boot(3, after as u32, 0, second), 2, second)
    });
    assert_eq!(fates, [BeatFate::Rival, BeatFate::Ok, BeatFate::Ok]);
}

#[test]
fn dead_service_is_not_revived_by_many_old_boots() {
    let mut world = BeatWorld::new();
    let boots = 1..=32;
    let last = |boot| of_boot(boot, 1, 0, UPTIME);
    for boot in boots.clone() {
        let second = u64::from(boot) * 100_000;
        assert_eq!(world.receive_at(last(boot), 1, second), BeatFate::Ok);
        world.row(0).close_session();
    }
    for boot in boots {
        assert_eq!(world.receive_at(last(boot), 1, 9_000_000), BeatFate::Stale);
    }
}

#[test]
fn announced_restart_revives_nobody() {
    let mut world = running(3);
    let bye = of_boot(3, 1, 0, UPTIME).with_restart(60_000);
    // As the prober does with the dead.
    world.row(0).close_session();
    world.sessions.set_state(FIRST, State::Dead);
    assert_eq!(world.receive_at(bye, 1, 6_000), BeatFate::Ok);
    assert_eq!(world.row(0).session(), 0);
    let restart = world.services.get(FIRST).unwrap().details.restart;
    assert_eq!(restart, PlannedRestart::default());
    // Its next beat does.
    assert_eq!(world.receive_at(of_boot(9, 4, 0, 6_001), 1, 6_001), BeatFate::Ok);
}

#[test]
fn copied_beats_of_a_host_without_a_name_count_at_no_other_address() {
    let mut world = BeatWorld::new();
    // Target 1 has the service, too, and is dead.
    let sent = |seq: u32| Message { received: 77, ..of_boot(9, seq, 0, 5 * u64::from(seq)) };
    for seq in 1..5 {
        let second = 5 * u64::from(seq);
        assert_eq!(world.receive_at(sent(seq), 0, second), BeatFate::Ok);
        for elsewhere in [1, 50] {
            // Copies may overtake what they are copies of.
            for copy in [sent(seq), sent(seq + u32::from(seq > 2))] {
                let fate = world.receive_at(copy, elsewhere, second);
                assert_eq!(fate, BeatFate::Rival, "{seq} {elsewhere}");
            }
        }
    }
    world.row(0).close_session();
    assert_eq!(world.receive_at(sent(4), 1, 60), BeatFate::Rival);
    assert_eq!(world.row(2).newest_beat().at, 0);
    assert!(world.unknown_services.try_recv().is_err(), "nobody is new");
    // The host gets another address.
    assert_eq!(world.receive_at(sent(13), 1, 65), BeatFate::Ok);
    assert_ne!(world.row(2).newest_beat().at, 0);
}

#[test]
fn hosts_with_one_name_are_told_apart_by_their_addresses() {
    let mut world = BeatWorld::new();
    for seq in 1..9 {
        let second = 5 * u64::from(seq);
        for (address, boot) in [(0, 3), (1, 4)] {
            let sent = Message { received: 77, ..of_boot(boot, seq, 0, second) };
            assert_eq!(world.receive_at(sent, address, second), BeatFate::Ok);
        }
    }
}

#[test]
fn renamed_host_takes_over_its_service_when_the_old_name_is_overdue() {
    let mut world = BeatWorld::new();
    assert_eq!(world.receive(beat(NAMES[2], 9, 1, 1), 1), BeatFate::Ok);
    let renamed = beat([77, 1], 4, 1, 2);
    assert_eq!(world.receive(renamed, 1), BeatFate::Stranger);
    world.sessions.set_state(ServiceIndex(2), State::Critical);
    assert_eq!(world.receive(renamed, 1), BeatFate::Ok);
}

#[test]
fn renamed_host_takes_over_after_one_late_beat_and_another_machine_does_not() {
    // The second host has only ever matched by its address.
    for old_name in [NAMES[2], [66, 1]] {
        let mut world = BeatWorld::new();
        assert_eq!(world.receive(beat(old_name, 9, 1, 1), 1), BeatFate::Ok);
        let [early, late] = [(1, 3), (2, 8)].map(|(seq, second)| beat([77, 1], 4, seq, second));
        assert_eq!(world.receive(early, 1), BeatFate::Stranger);
        let other_machine = Message { boot: 8, ..late };
        assert_eq!(world.receive(other_machine, 1), BeatFate::Stranger);
        assert_eq!(world.receive(late, 1), BeatFate::Ok);
    }
}

#[test]
fn service_that_was_heard_by_name_is_not_revived_by_another_host_listed_at_its_address() {
    let mut world = BeatWorld::new();
    let listed = ["db-1", "web-9"].map(|name| {
        Some(Target {
            name: Name::Given(name.into()),
            address: Some(([192, 0, 2, 1], 4862).into()),
            ..Target::default()
        })
    });
    let fleet = Fleet::of_group("g", listed.to_vec());
    world.services.owners.shared_addresses = fleet.shared_addresses().clone();
    let own = [identity("db-1"), 1];
    world.set(2, Some(&service(1, own)));
    assert_eq!(world.receive(beat(own, 9, 1, 1), 1), BeatFate::Ok);
    world.row(2).close_session();
    let other = beat([identity("web-9"), 1], 4, 1, 100);
    assert_eq!(world.receive(other, 1), BeatFate::Stranger);

    // The inventory points the name at another address.
    let moved = (&service(1, own), Some([192, 0, 2, 8].into()), ClassIndex(0));
    world.services.set(ServiceIndex(2), Some(moved), Moment(0), &world.rows, &world.sessions);
    assert_eq!(world.receive(other, 8), BeatFate::Ok);
}

#[test]
fn bound_service_hears_only_its_host_and_the_monitors() {
    let mut world = BeatWorld::new();
    let service = ServiceIndex(2);
    world.services.get_mut(service).unwrap().beats_from = heartprobe_fleet::BeatsFrom::Target;
    let monitor = IpAddr::from([192, 0, 2, 200]);
    world.sessions.relays.set_peers(Box::new(move |source| source == monitor));
    assert_eq!(world.receive(beat(NAMES[2], 9, 1, 1), 1), BeatFate::Ok);
    let failure = beat(NAMES[2], 4, 1, 100).with_details().with_failure();
    assert_eq!(world.answer(failure, 0), (BeatFate::Forged, None));
    assert!(!world.services.has_failed(service, world.row(2)));
    assert_eq!(world.receive(failure, 200), BeatFate::Ok);
    assert!(world.services.has_failed(service, world.row(2)));
}

#[test]
fn sender_that_restarts_after_500_days_is_no_replay() {
    const DAY: u64 = 86_400;
    let mut world = BeatWorld::new();
    let limits = service(0, NAMES[0]).policy.limits(0);
    world.receive(beat(NAMES[0], 1, 1, 1), 0);
    for day in 1..=500 {
        let sent = beat(NAMES[0], 2, day, u64::from(day) * DAY);
        assert_eq!(world.receive(sent, 0), BeatFate::Ok);
        let row = world.sessions.row(&world.rows, FIRST);
        let now = Moment(sent.time);
        world.services.watch(FIRST, row, State::Up, limits, &world.sessions, now);
    }
    assert_eq!(world.receive(beat(NAMES[0], 3, 1, 501 * DAY), 0), BeatFate::Ok);
    assert_eq!(world.receive(beat(NAMES[0], 2, 500, 500 * DAY), 0), BeatFate::Stale);
}
