use std::{
    fs,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_fleet::{Fleet, Name, Target, TargetId};
use heartprobe_live::{events::Subject, snapshot::Live, verdicts::Verdict};
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_verdicts::{availability::Availability, cause::Cause, verdict::State};

use super::*;
use crate::{
    HistoryBoard, HistoryScope,
    record::{PastEvent, Record},
    roster::{self, Listing},
};

const START: u64 = 1_767_225_600_000;
const MINUTE: u64 = 60_000;

/// Returns the outages and the minutes of downtime in a part of one hour. Each host has a sign for
/// each minute, and keeps the last one: `+` up, `?` critical, `x` dead, `-` not listed.
fn downtime(hosts: &[&str], minutes: Range<u64>) -> [u64; 2] {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path().join("events");
    let live = Live::new(Table::in_memory(16).unwrap().into(), 16, 1);
    let state = |host: usize, minute: usize| match hosts[host].as_bytes()
        [minute.min(hosts[host].len() - 1)]
    {
        b'+' => Some(State::Up),
        b'?' => Some(State::Critical),
        b'x' => Some(State::Dead),
        _ => None,
    };
    let mut bytes = Record::Start { at: START, known_until: 0 }.encode().unwrap();
    for minute in 0..12_usize {
        let time = START + minute as u64 * MINUTE;
        let mut targets = Vec::new();
        for host in 0..hosts.len() {
            let subject =
                Subject::Target(TargetId { group: "web".into(), target: host.to_string().into() });
            let mut record = |change, cause: &str| {
                let event = PastEvent::with_text(1, time, &subject, change, cause);
                bytes.extend(Record::Event(event).encode().unwrap());
            };
            match [minute.saturating_sub(1), minute].map(|minute| state(host, minute)) {
                [from, to] if from == to => {}
                [None, to] => {
                    record([None, Some(State::Pending)], &Cause::Discovered.to_string());
                    record([Some(State::Pending), to], "");
                }
                change => record(change, ""),
            }
            targets.push(state(host, minute).map(|_| Target {
                name: Name::Given(host.to_string().into()),
                ..Target::default()
            }));
        }
        let fleet = Arc::new(Fleet::of_group("web", targets));
        for (index, _) in fleet.iter() {
            let verdict =
                Verdict::new(state(index.get(), minute).unwrap(), &Cause::Answers, Moment(1));
            live.published.verdicts.set(index, verdict);
        }
        live.fleet.store(fleet.clone());
        // The roster follows the events with a delay.
        let members = Listing { fleet, maintenance: None, skew: None };
        members.record(&roster::folder(&folder), 1 << 20, time + 250).unwrap();
    }
    live.extensions.board::<HistoryBoard>().has_begun.store(true, Relaxed);
    let file = folder.join(format!("{START}.events"));
    let now = START + 60 * MINUTE;
    fs::create_dir_all(&folder).unwrap();
    fs::write(&file, bytes).unwrap();
    fs::File::open(file).unwrap().set_modified(UNIX_EPOCH + Duration::from_millis(now)).unwrap();

    let snapshot = live.snapshot();
    let mut sum = Availability::default();
    let window = START + minutes.start * MINUTE..START + minutes.end * MINUTE;
    let history = FleetHistory::read(&folder, &snapshot, &window, now).unwrap();
    for period in history.cohorts(&snapshot).flat_map(|cohort| cohort.periods) {
        sum += period.availability;
    }
    let alone = (0..hosts.len()).map(|host| {
        let name = host.to_string();
        let scope = HistoryScope { host: Some(&name), ..HistoryScope::default() };
        let history =
            FleetHistory::read_with_labels(&folder, &snapshot, &window, now, &scope, |_| true);
        let history = history.unwrap();
        let is_wanted = |&number: &u32| *history.numbers().id(number).target == name;
        let own = history.cohorts(&snapshot).filter(|cohort| cohort.targets.iter().any(is_wanted));
        own.flat_map(|cohort| cohort.periods).map(|period| period.availability.down).sum::<u64>()
    });
    assert_eq!(alone.sum::<u64>(), sum.down, "the reports of single hosts differ");
    [sum.outages, (sum.down + MINUTE / 2) / MINUTE]
}

#[test]
fn dead_hosts_stay_down_while_their_group_is_empty() {
    assert_eq!(downtime(&["+x-", "++x-", "----------+"], 0..60), [2, 9 + 8]);
    assert_eq!(downtime(&["+x----+", "+x----+"], 0..60), [2, 10]);
    assert_eq!(downtime(&["+x-", "+x-"], 0..60), [2, 2 * 31]);
    assert_eq!(downtime(&["+?-", "+x-"], 0..60), [2, 30 + 31]);
    assert_eq!(downtime(&["+x-", "+x-"], 20..30), [2, 2 * 10]);
}

#[test]
fn broken_image_is_downtime_however_often_hosts_are_replaced() {
    let hosts = ["+-", "-xxx-", "----xx-", "-------xxx-", "----------x+"];
    assert_eq!(downtime(&hosts, 0..60), [3, 9]);
}

#[test]
fn routine_scaling_adds_no_downtime() {
    assert_eq!(downtime(&["+", "+x-", "--xx-"], 0..60), [1, 1]);
    // The group is shut down while one host is dead, or soon after.
    assert_eq!(downtime(&["++-", "+x-"], 0..60), [1, 1]);
    assert_eq!(downtime(&["++++-", "+x-"], 0..60), [1, 1]);
}
