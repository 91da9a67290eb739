mod heard;
mod namesakes;
mod parents;
mod permits;
mod recordings;
mod reloads;
mod restarts;
mod sweep;

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, mpsc::Receiver},
    time::Duration,
};

use heartprobe_fleet::{
    Adopted, Fleet, Name, Target,
    shares::{Assignment, TargetShare, member},
};
use heartprobe_rows::engine::Arrival;
use heartprobe_verdicts::{
    beat_sequence::{BeatSequence, HostHealth},
    session::SessionPolicy,
};
use probe_common::{
    beat::{Beat, BeatFate},
    index::{InterfaceIndex, RowIndex, TargetIndex},
    siphash::{Key, identity},
    wire::{Kind, Message, Packet},
};

use super::*;

const SECOND: u64 = 1_000_000_000;

const FIRST: ServiceIndex = ServiceIndex(0);
const OTHER: ServiceIndex = ServiceIndex(1);
/// By now, rows, state and verdicts of two services of the target 0, and one of target 1.
const NAMES: [[u64; 2]; 3] = [[10, 1], [10, 2], [11, 1]];

struct BeatWorld {
    services: Heartbeats,
    unknown_services: Receiver<Adopted>,
    rows: Vec<Row>,
    sessions: Sessions,
}

impl BeatWorld {
    fn new() -> Self {
        Self::empty().with_services()
    }

    fn empty() -> Self {
        let (sender, unknown_services) = UnknownServices::new(16);
        sender.adopt(true);
        Self {
            services: Heartbeats::new(sender),
            unknown_services,
            rows: (0..5).map(|_| Row::default()).collect(),
            sessions: Sessions::new(3, 2),
        }
    }

    fn with_services(mut self) -> Self {
        for (number, identity) in (0..).zip(NAMES) {
            self.set(number, Some(&service(number / 2, identity)));
        }
        self
    }

    fn set(&mut self, number: u32, service: Option<&Service>) {
        let host = |target: TargetIndex| Some(IpAddr::from([192, 0, 2, target.0 as u8]));
        let service = service.map(|service| (service, host(service.target), ClassIndex(0)));
        self.services.set(ServiceIndex(number), service, Moment(0), &self.rows, &self.sessions);
    }

    /// Hears a beat from an address that ends so, at its sender's time.
    fn receive(&mut self, message: Message, from: u8) -> BeatFate {
        self.answer(message, from).0
    }

    /// The same, with the answer that the sender gets.
    fn answer(&mut self, message: Message, from: u8) -> (BeatFate, Option<Message>) {
        self.answer_at(message, from, Moment(message.time))
    }

    /// The same at another time.
    fn answer_at(&mut self, message: Message, from: u8, at: Moment) -> (BeatFate, Option<Message>) {
        let keys = [Key::default(); 2];
        let packet: Packet = message.encode(&keys[0]);
        let beat = Beat::verify(&packet, &keys).unwrap();
        let arrival = Arrival {
            source: ([192, 0, 2, from], 5000).into(),
            interface: InterfaceIndex(3),
            at,
            key: None,
        };
        self.services.receive(&beat, arrival, &self.rows, &self.sessions)
    }

    fn row(&self, number: u32) -> &Row {
        self.sessions.row(&self.rows, ServiceIndex(number))
    }
}

fn service(target: u32, identity: [u64; 2]) -> Service {
    Service::new(
        TargetIndex(target),
        "x".into(),
        identity,
        SessionPolicy { timeout: 0, interval: 0, critical_after: 2 },
    )
}

/// Returns a beat of a sender of boot 7, number `seq`, sent at that second.
fn beat([host, service]: [u64; 2], epoch: u32, seq: u32, second: u64) -> Message {
    Message { boot: 7, ..Message::beat(host, service, seq, epoch, second * SECOND) }
}

#[test]
fn first_beat_opens_a_session() {
    let mut world = BeatWorld::new();
    let first = beat(NAMES[1], 9, 1, 1);
    assert_eq!(world.receive(first, 9), BeatFate::Ok);
    assert_eq!(std::mem::take(&mut world.services.opened), [OTHER]);
    assert_eq!(world.receive(beat(NAMES[1], 9, 2, 2), 9), BeatFate::Ok);
    assert_eq!(world.receive(first, 9), BeatFate::Duplicate);
    assert!(world.services.opened.is_empty());
    assert_eq!(world.row(1).newest_beat().at, 2 * SECOND);
    assert_eq!(world.row(0).newest_beat().at, 0);
}

#[test]
fn changed_timeout_is_applied_at_once() {
    let mut world = BeatWorld::new();
    let asks = |seq, session| Message { session, ..beat(NAMES[0], 9, seq, u64::from(seq)) };
    for (seq, session, opened) in
        [(1, 3_600_000, true), (2, 3_600_000, false), (3, 3_000, true), (4, 3_000, false)]
    {
        assert_eq!(world.receive(asks(seq, session), 9), BeatFate::Ok);
        let looks = std::mem::take(&mut world.services.opened);
        assert_eq!(!looks.is_empty(), opened, "beat {seq}");
        assert_eq!(world.row(0).newest_beat().session, session);
    }
    assert_eq!((world.sessions.lost(FIRST), world.sessions.restarts(FIRST)), (0, 0));
}

#[test]
fn restart_is_counted_once_and_makes_earlier_beats_stale() {
    let mut world = BeatWorld::new();
    let old = [1, 2].map(|seq| beat(NAMES[0], 9, seq, u64::from(seq)));
    for beat in old {
        assert_eq!(world.receive(beat, 9), BeatFate::Ok);
    }
    assert_eq!(world.sessions.restarts(FIRST), 0, "the first is no restart");
    assert_eq!(world.receive(beat(NAMES[0], 5, 1, 3), 9), BeatFate::Ok);
    for beat in old {
        assert_eq!(world.receive(beat, 9), BeatFate::Stale);
    }
    assert_eq!(world.receive(beat(NAMES[0], 9, 3, 2), 9), BeatFate::Stale);
    assert_eq!(world.sessions.restarts(FIRST), 1);

    world.row(0).close_session();
    for beat in [old[0], old[1], beat(NAMES[0], 5, 1, 3)] {
        assert_eq!(world.receive(beat, 9), BeatFate::Stale, "the dead are not revived");
    }
    assert_eq!(world.receive(beat(NAMES[0], 5, 2, 9), 9), BeatFate::Ok);
    assert_eq!(world.sessions.restarts(FIRST), 1, "it only was silent");
}

#[test]
fn reported_failure_lasts_until_the_next_good_beat() {
    let mut world = BeatWorld::new();
    let good = |seq| beat(NAMES[0], 9, seq, u64::from(seq));
    let failed = |seq| good(seq).with_failure();
    let has_failed = |world: &BeatWorld| world.services.has_failed(ServiceIndex(0), world.row(0));
    assert_eq!(world.receive(good(1), 9), BeatFate::Ok);
    world.services.opened.clear();
    for seq in [3, 4] {
        assert_eq!(world.receive(failed(seq), 9), BeatFate::Ok);
        assert_eq!(std::mem::take(&mut world.services.opened), [ServiceIndex(0)], "at once");
        assert!(has_failed(&world));
        // As the prober does with the dead.
        world.row(0).close_session();
    }
    // What the network repeats or delays is not stale: its sender need not start over.
    for late in [failed(4), failed(3), good(2)] {
        assert_eq!(world.receive(late, 9), BeatFate::Duplicate);
        assert!(has_failed(&world));
    }
    world.services.opened.clear();
    assert_eq!(world.receive(good(5), 9), BeatFate::Ok);
    assert_eq!(std::mem::take(&mut world.services.opened), [ServiceIndex(0)]);
    assert!(!has_failed(&world));
    assert_eq!(world.receive(failed(4), 9), BeatFate::Duplicate, "a replay");
    assert!(!has_failed(&world));

    // Each run of `heartprobe beat` is another sender, which makes the report of the last one stale.
    let next = beat(NAMES[0], 5, 1, 6);
    assert_eq!(world.receive(next.with_failure(), 9), BeatFate::Ok);
    assert!(has_failed(&world));
    world.row(0).close_session();
    assert_eq!(world.receive(beat(NAMES[0], 6, 1, 7), 9), BeatFate::Ok);
    assert_eq!(world.receive(next.with_failure(), 9), BeatFate::Stale);
    assert!(!has_failed(&world));
}

#[test]
fn restart_announced_by_another_sender_keeps_the_session() {
    let mut world = BeatWorld::new();
    let until = |world: &BeatWorld, seq| {
        let known = world.services.get(FIRST).unwrap();
        known.details.restart.until(seq).0 / SECOND
    };
    world.receive(beat(NAMES[0], 9, 1, 1), 9);
    let recorded = beat(NAMES[0], 4, 1, 0).with_restart(60_000);
    assert_eq!(world.receive(recorded, 9), BeatFate::Stale, "of an earlier restart");
    assert_eq!(until(&world, 1), 0);
    let bye = beat(NAMES[0], 5, 1, 2).with_restart(60_000);
    assert_eq!(world.receive(bye, 9), BeatFate::Ok);
    assert_eq!(until(&world, 1), 62);
    assert_eq!(world.receive(bye, 9), BeatFate::Stale, "a replay");
    assert_eq!(world.receive(beat(NAMES[0], 9, 2, 3), 9), BeatFate::Ok);
    assert_eq!(until(&world, 2), 62, "the service goes on until it is stopped");
    assert_eq!(world.sessions.restarts(FIRST), 0);

    // The restarted service is another sender.
    assert_eq!(world.receive(beat(NAMES[0], 6, 1, 9), 9), BeatFate::Ok);
    assert_eq!(until(&world, 1), 0);
    let own = beat(NAMES[0], 6, 2, 10).with_restart(60_000);
    assert_eq!(world.receive(own, 9), BeatFate::Ok);
    assert_eq!((until(&world, 2), until(&world, 3)), (70, 0));
    let late = Message { time: 30 * SECOND, ..own };
    assert_eq!(world.receive(late, 9), BeatFate::Duplicate);
    assert_eq!(until(&world, 2), 70, "a replay does not make it longer");
}

#[test]
fn ack_has_the_session_timeout_or_says_who_judges() {
    let mut world = BeatWorld::new();
    let (_, ack) = world.answer(beat(NAMES[0], 9, 1, 1).with_details(), 9);
    let ack = ack.unwrap();
    assert_eq!((ack.kind, ack.target, ack.session), (Kind::Ack, 5_000, 15_000));

    let elsewhere = Target { name: Name::Dns("elsewhere".into()), ..Target::default() };
    let fleet = Fleet::of_group("g", vec![Some(elsewhere)]);
    let nobody = Arc::new(TargetShare {
        by_group: [].into(),
        member: 1,
        by: [Assignment { observers: 1, members: [member(99, 1)].into() }].into(),
    });
    world.services.owners.part = Arc::new(fleet).take_part(nobody, &mut Vec::new()).part;
    let other = beat([identity("elsewhere"), 1], 9, 1, 1).with_details();
    let (fate, ack) = world.answer(other, 9);
    assert_eq!((fate, ack), (BeatFate::Ok, Some(other.ack_elsewhere())));
}

#[test]
fn gaps_count_as_lost_beats_across_silence_and_restarts() {
    let mut world = BeatWorld::new();
    let lost = |world: &mut BeatWorld| {
        let row = world.sessions.row(&world.rows, FIRST);
        world.services.get(FIRST).unwrap().missing(row, 0)
    };
    world.receive(beat(NAMES[0], 9, 10, 1), 9);
    assert_eq!(lost(&mut world), 0, "what was before is not this monitor's to tell");
    world.receive(beat(NAMES[0], 9, 13, 2), 9);
    assert_eq!(lost(&mut world), 2);
    let known = world.services.get(FIRST).unwrap();
    let row = world.sessions.row(&world.rows, FIRST);
    assert_eq!(known.lost(row), 0, "they may be late");
    world.receive(beat(NAMES[0], 9, 12, 2), 9);
    assert_eq!(lost(&mut world), 1, "it was late alone");
    world.row(0).close_session();
    world.receive(beat(NAMES[0], 9, 16, 9), 9);
    assert_eq!(lost(&mut world), 3);
    world.receive(beat(NAMES[0], 4, 3, 10), 9);
    assert_eq!(lost(&mut world), 5);
    assert_eq!(world.sessions.lost(FIRST), 5);
}

#[test]
fn unnamed_host_is_found_by_its_address() {
    let mut world = BeatWorld::new();
    let other = [77, 1];
    assert_eq!(world.receive(beat(other, 9, 1, 1), 5), BeatFate::Stranger);
    assert_eq!(world.receive(beat(other, 9, 1, 1), 1), BeatFate::Ok);
    assert_eq!(world.row(2).identity(), other);
    // While it beats, no other name at that address takes its place; its own, as configured, does.
    let third = [78, 1];
    assert_eq!(world.receive(beat(third, 4, 1, 2), 1), BeatFate::Stranger);
    assert_eq!(world.receive(beat(other, 9, 2, 3), 1), BeatFate::Ok);
    assert_eq!(world.receive(beat(NAMES[2], 6, 1, 4), 200), BeatFate::Ok);
    assert_eq!(world.row(2).identity(), NAMES[2]);
    assert_eq!(world.receive(beat(other, 9, 3, 5), 1), BeatFate::Stranger);
    let told = std::iter::from_fn(|| world.unknown_services.try_recv().ok());
    let identities: Vec<_> = told.map(|one| one.identity).collect();
    assert_eq!(identities, [other, third, other]);
}

#[test]
fn named_host_is_not_found_by_its_address() {
    let mut world = BeatWorld::new();
    // Target 0 has no service 3, and target 1, which has, is where its beats come from.
    world.set(2, Some(&service(1, [11, 3])));
    assert_eq!(world.receive(beat([10, 3], 9, 1, 1), 1), BeatFate::Stranger);
    assert_eq!(world.receive(beat([99, 3], 9, 1, 1), 1), BeatFate::Ok);
}

#[test]
fn renamed_host_keeps_its_session() {
    let mut world = BeatWorld::new();
    let [old, new] = [[77, 1], [78, 1]];
    assert_eq!(world.receive(beat(old, 9, 1, 1), 1), BeatFate::Ok);
    assert_eq!(world.receive(beat(new, 9, 2, 2), 1), BeatFate::Ok);
    assert_eq!(world.row(2).identity(), new);
    assert_eq!(world.receive(beat(NAMES[2], 9, 3, 3), 1), BeatFate::Ok);
    assert_eq!(
        (world.sessions.restarts(ServiceIndex(2)), world.sessions.lost(ServiceIndex(2))),
        (0, 0)
    );
}

#[test]
fn first_of_two_senders_counts_and_the_end_of_each_is_noticed() {
    let mut world = BeatWorld::new();
    let of = |boot, epoch, seq, second| Message { boot, ..beat(NAMES[0], epoch, seq, second) };
    world.receive(of(1, 5, 1, 101), 201);
    assert_eq!(world.receive(of(2, 6, 1, 102), 202), BeatFate::Ok, "it may have followed");
    for second in 103..140 {
        let seq = second as u32 - 100;
        assert_eq!(world.receive(of(1, 5, seq - 1, second), 201), BeatFate::Ok);
        let (fate, answer) = world.answer(of(2, 6, seq - 1, second).with_details(), 202);
        assert_eq!(fate, BeatFate::Rival);
        assert_eq!(answer.map(|answer| answer.kind), Some(Kind::Refusal));
    }
    assert_eq!((world.sessions.restarts(FIRST), world.sessions.lost(FIRST)), (1, 0));
    let sources = [201, 202].map(|last| IpAddr::from([192, 0, 2, last]));
    let duplicates = BeatWarning::DuplicateSenders { service: FIRST, sources };
    assert_eq!(world.services.warnings.unreported(), [duplicates]);

    let row = world.sessions.row(&world.rows, FIRST);
    let limits = service(0, NAMES[0]).policy.limits(0);
    let services = &mut world.services;
    let sessions = &world.sessions;
    let watch = |services: &mut Heartbeats, second| {
        let now = Moment(second * SECOND);
        services.watch(FIRST, row, State::Up, limits, sessions, now);
    };
    watch(services, 150);
    assert_eq!(services.warnings.unreported().len(), 1);
    watch(services, 155);
    let source = IpAddr::from([192, 0, 2, 202]);
    let ended = BeatWarning::DuplicateEnded { service: FIRST, source };
    assert_eq!(services.warnings.unreported()[1..], [ended]);

    // The one that was heard ends: its service is dead until the other one's next beat.
    world.row(0).close_session();
    assert_eq!(world.receive(of(2, 6, 41, 160), 202), BeatFate::Ok);
    let counted = of(2, 6, 1, 102);
    assert_eq!(world.receive(counted, 202), BeatFate::Duplicate);
    assert_eq!((world.sessions.restarts(FIRST), world.sessions.lost(FIRST)), (1, 0));
    // What was refused is not believed when it is replayed.
    world.row(0).close_session();
    assert_eq!(world.receive(of(1, 5, 38, 139), 201), BeatFate::Stale);
}

#[test]
fn restored_machine_is_accepted_and_its_recorded_beats_are_not() {
    let mut world = BeatWorld::new();
    let names = ["a", "b"].map(probe_common::siphash::identity);
    world.set(0, Some(&service(0, names)));
    let mut sequence = BeatSequence::new("a", "b", Duration::ZERO, true, 9);
    let metrics = HostHealth { health: 0, boot: 7 };
    let mut recorded: Vec<Message> = Vec::new();
    let mut snapshot = sequence.clone();
    for second in 1..200 {
        recorded.push(sequence.next(Moment(second * SECOND), metrics));
        assert_eq!(world.receive(recorded[recorded.len() - 1], 9), BeatFate::Ok);
        if second == 100 {
            snapshot = sequence.clone();
        }
    }

    // Numbers and clock went back to second 100.
    let beat = snapshot.next(Moment(101 * SECOND), metrics);
    let (fate, answer) = world.answer(beat, 9);
    assert_eq!(fate, BeatFate::Stale);
    snapshot.answer(&answer.unwrap(), Moment(101 * SECOND)).unwrap();
    let beat = snapshot.next(Moment(102 * SECOND), metrics);
    assert_eq!(world.receive(beat, 9), BeatFate::Ok);
    world.row(0).close_session();
    for message in recorded {
        assert_eq!(world.receive(message, 9), BeatFate::Stale, "{message:?}");
    }
    let beat = snapshot.next(Moment(103 * SECOND), metrics);
    assert_eq!(world.receive(beat, 9), BeatFate::Ok);
}

#[test]
fn query_is_answered_and_changes_nothing() {
    let mut world = BeatWorld::new();
    let ask = |world: &mut BeatWorld, who: [u64; 2]| {
        let question = beat(who, 9, 0, 1).with_details();
        world.answer(question, 5).1
    };
    let known = ask(&mut world, NAMES[0]).unwrap();
    assert_eq!((known.kind, known.target), (Kind::Ack, 5000));
    assert_eq!(world.row(0).newest_beat().at, 0);
    // UnknownServices are adopted here.
    assert_eq!(ask(&mut world, [1, 1]).unwrap().kind, Kind::Ack);
    assert!(world.unknown_services.try_recv().is_err());
    world.services.unknown.adopt(false);
    let unknown = ask(&mut world, [1, 1]).unwrap();
    assert_eq!(unknown.kind, Kind::Refusal);
    assert_eq!(unknown.target, BeatFate::Stranger as u32);
    let plain = beat([1, 1], 9, 1, 1).with_ack(true);
    assert_eq!(world.answer(plain, 5), (BeatFate::Stranger, None), "as ever");
}

#[test]
fn late_beats_are_not_lost() {
    let mut world = BeatWorld::new();
    let mut lost = |seq: u32, at: u64| {
        let message = Message { time: at, ..beat(NAMES[0], 9, seq, 0) };
        if seq != 0 {
            assert_eq!(world.receive(message, 9), BeatFate::Ok);
        }
        let row = world.sessions.row(&world.rows, FIRST);
        let known = world.services.get_mut(FIRST).unwrap();
        known.settle(row.newest_beat(), Moment(at));
        known.lost(row)
    };
    assert_eq!(lost(1, SECOND), 0);
    assert_eq!(lost(3, 2 * SECOND), 0);
    assert_eq!(lost(0, 7 * SECOND / 2), 0, "1.5 s later it may still come");
    assert_eq!(lost(2, 7 * SECOND / 2 + 1), 0);
    assert_eq!(lost(5, 4 * SECOND), 0);
    assert_eq!(lost(6, 5 * SECOND), 0);
    assert_eq!(lost(7, 6 * SECOND), 0);
    assert_eq!(lost(8, 8 * SECOND), 1, "also while others come");
}

#[test]
fn removed_service_is_unknown_and_its_number_starts_anew() {
    let mut world = BeatWorld::new();
    world.receive(beat(NAMES[0], 9, 1, 1), 9);
    world.receive(beat(NAMES[0], 8, 1, 2), 9);
    world.set(0, None);
    assert_eq!(world.receive(beat(NAMES[0], 8, 2, 3), 9), BeatFate::Stranger);
    assert_eq!(world.sessions.restarts(FIRST), 0);
    world.set(0, Some(&service(1, [11, 3])));
    assert_eq!(world.row(0).received(), 0);
    assert_eq!(world.receive(beat([11, 3], 3, 1, 4), 9), BeatFate::Ok);
    world.set(1, Some(&service(0, NAMES[1])));
    assert_eq!(world.receive(beat(NAMES[1], 3, 1, 4), 9), BeatFate::Ok, "who stays, stays");
}

#[test]
fn timer_does_not_wait_for_the_checks_of_placed_services() {
    let mut world = BeatWorld::new();
    let services = &mut world.services;
    services.schedule_check(OTHER, Moment(40));
    let due: Vec<_> = std::iter::from_fn(|| services.due(Moment(40))).collect();
    assert_eq!(due, [OTHER, FIRST, ServiceIndex(2)]);
}

#[test]
fn placed_services_are_checked_although_a_timer_is_always_due() {
    let mut world = BeatWorld::new();
    let services = &mut world.services;
    let due = (40..100).filter_map(|now| {
        services.schedule_check(OTHER, Moment(now));
        services.due(Moment(now))
    });
    let placed: Vec<_> = due.filter(|&service| service != OTHER).collect();
    assert_eq!(placed, [FIRST, ServiceIndex(2)]);
}

#[test]
fn each_service_is_checked_once_when_due() {
    let mut world = BeatWorld::new();
    let services = &mut world.services;
    let mut first: Vec<_> = std::iter::from_fn(|| services.due(Moment(0))).collect();
    first.sort_unstable();
    assert_eq!(first, [0, 1, 2].map(ServiceIndex), "new ones at once");
    services.schedule_check(FIRST, Moment(50));
    services.schedule_check(OTHER, Moment(40));
    services.schedule_check(FIRST, Moment(60));
    assert_eq!(services.next_check(), Some(Moment(40)));
    assert_eq!(services.due(Moment(55)), Some(OTHER));
    assert_eq!(services.due(Moment(55)), None, "planned again for later");
    assert_eq!(services.due(Moment(60)), Some(FIRST));
    assert_eq!(services.due(Moment(99)), None);
}
