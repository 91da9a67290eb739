use std::{
    fs,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_fleet::{Fleet, Name, Service, ServiceId, Target, TargetId};
use heartprobe_live::{events::Subject, snapshot::Live, verdicts::Verdict};
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, session::SessionPolicy};
use probe_common::index::{ServiceIndex, TargetIndex};

use super::*;
use crate::{
    FleetHistory, HistoryBoard, HistoryScope, PastEvent,
    record::Record,
    roster::{self, Listing},
};

const START: u64 = 1_767_225_600_000;
const END: u64 = START + 1_000_000;

/// Returns a change on a host, of its service or else of itself.
fn event(
    second: u64,
    host: &str,
    service: Option<&str>,
    change: [Option<State>; 2],
    cause: &Cause,
) -> Record {
    let target = TargetId { group: "web".into(), target: host.into() };
    let subject = match service {
        Some(name) => Subject::Service(ServiceId { target, service: name.into() }),
        None => Subject::Target(target),
    };
    Record::Event(PastEvent::new(1, START + 1_000 * second, &subject, change, cause))
}

fn api(second: u64, host: &str, from: State, to: State) -> Record {
    event(second, host, Some("api"), [Some(from), Some(to)], &Cause::SessionEnded)
}

/// Returns the seconds up, down and unknown of `api` on each host that counts, in a record of 1,000
/// seconds. The hosts `a` and `b` now have it, and it is up. The host `c` has none.
fn report(records: Vec<Record>) -> Vec<(String, [u64; 3])> {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path().join("events");
    let live = Live::new(Table::in_memory(5).unwrap().into(), 3, 1);
    let hosts = ["a", "b", "c"]
        .map(|name| Some(Target { name: Name::Given(name.into()), ..Target::default() }));
    let mut fleet = Fleet::of_group("web", hosts.into_iter().collect());
    for number in 0..2 {
        let policy = SessionPolicy { timeout: 1, interval: 1, critical_after: 2 };
        let service = Service::new(TargetIndex(number), "api".into(), [0; 2], policy);
        fleet.services.push(Some(service));
        let up = Verdict::new(State::Up, &Cause::Beats, Moment(1));
        live.published.service_verdicts.set(ServiceIndex(number), up);
    }
    let fleet = Arc::new(fleet);
    live.fleet.store(fleet.clone());
    let members = Listing { fleet, maintenance: None, skew: None };
    members.record(&roster::folder(&folder), 1 << 20, START).unwrap();
    let board = live.extensions.board::<HistoryBoard>();
    board.has_begun.store(true, Relaxed);
    let start = Record::Start { at: START, known_until: 0 };
    let records = std::iter::once(start).chain(records);
    let bytes: Vec<_> = records.flat_map(|record| record.encode().unwrap()).collect();
    let file = folder.join(format!("{START}.events"));
    fs::create_dir_all(&folder).unwrap();
    fs::write(&file, bytes).unwrap();
    let written = UNIX_EPOCH + Duration::from_millis(END);
    fs::File::open(file).unwrap().set_modified(written).unwrap();

    let snapshot = live.snapshot();
    let scope = HistoryScope { service: Some("api"), ..HistoryScope::default() };
    let history =
        FleetHistory::read_with_labels(&folder, &snapshot, &(START..END), END, &scope, |_| true);
    let history = history.unwrap();
    let mut rows = Vec::new();
    for cohort in history.cohorts(&snapshot) {
        let sum = cohort.periods[0].availability;
        let seconds = [sum.up, sum.down, sum.unknown].map(|time| time / 1_000);
        let hosts = cohort.targets.iter().map(|&host| history.numbers().id(host));
        rows.extend(hosts.map(|id| (id.target.to_string(), seconds)));
    }
    rows.sort();
    rows
}

#[test]
fn only_the_service_counts_and_only_on_its_hosts() {
    let up = Some(State::Up);
    let dead = Some(State::Dead);
    let rows = report(vec![
        event(50, "b", Some("logship"), [up, dead], &Cause::SessionEnded),
        event(50, "b", None, [up, Some(State::Zombie)], &Cause::PortClosed),
        event(50, "c", None, [up, dead], &Cause::Missed(3)),
        api(100, "a", State::Up, State::Critical),
        api(110, "a", State::Critical, State::Dead),
        api(140, "a", State::Dead, State::Up),
    ]);
    assert_eq!(rows, [("a".into(), [960, 40, 0]), ("b".into(), [1_000, 0, 0])]);
}

#[test]
fn service_behind_a_dead_parent_is_down() {
    let change = [Some(State::Up), Some(State::Unknown)];
    let rows = report(vec![
        event(100, "a", Some("api"), change, &Cause::Behind("c".into())),
        api(130, "a", State::Unknown, State::Up),
    ]);
    assert_eq!(rows[0].1, [970, 30, 0]);
}

#[test]
fn service_counts_from_its_addition_to_its_removal() {
    let added = [None, Some(State::Pending)];
    let rows = report(vec![
        event(200, "c", Some("api"), [Some(State::Up), None], &Cause::Removed),
        event(600, "a", Some("api"), added, &Cause::NoResult),
        event(600, "b", None, added, &Cause::Discovered),
        event(600, "b", Some("api"), added, &Cause::NoResult),
        api(610, "a", State::Pending, State::Dead),
        api(610, "b", State::Pending, State::Dead),
        api(700, "a", State::Dead, State::Up),
        api(700, "b", State::Dead, State::Up),
    ]);
    let seconds: Vec<_> = rows.iter().map(|(_, seconds)| *seconds).collect();
    assert_eq!(seconds, [[300, 90, 10], [300, 0, 100], [200, 0, 0]]);
}

#[test]
fn service_that_was_added_during_a_stop_counts_from_the_start_unless_it_has_a_past() {
    let added = |host| {
        let mut record =
            event(400, host, Some("api"), [None, Some(State::Pending)], &Cause::NoResult);
        if let Record::Event(event) = &mut record {
            event.id = 0;
        }
        record
    };
    let restart = Record::Start { at: START + 400_000, known_until: START + 300_000 };
    let rows = report(vec![api(100, "b", State::Up, State::Dead), restart, added("a"), added("b")]);
    assert_eq!(rows, [("a".into(), [600, 0, 0]), ("b".into(), [700, 200, 0])]);
}

#[test]
fn service_that_left_while_the_monitor_was_stopped_counts_until_the_stop() {
    let restart = Record::Start { at: START + 400_000, known_until: START + 300_000 };
    let rows = report(vec![api(100, "c", State::Up, State::Dead), restart]);
    assert_eq!(rows[2], ("c".into(), [100, 200, 0]));
}

#[test]
fn service_that_left_in_one_stop_and_returned_in_another_does_not_count_between() {
    let restart = |second: u64| {
        let at = START + 1_000 * second;
        Record::Start { at, known_until: at - 100_000 }
    };
    let mut added = event(800, "a", Some("api"), [None, Some(State::Pending)], &Cause::NoResult);
    if let Record::Event(event) = &mut added {
        event.id = 0;
    }
    let rows = report(vec![
        api(100, "a", State::Up, State::Dead),
        api(150, "a", State::Dead, State::Up),
        restart(300),
        restart(800),
        added,
    ]);
    assert_eq!(rows[0], ("a".into(), [350, 50, 0]));
}
