use std::{collections::HashMap, time::SystemTime};

use heartprobe_fleet::{Class, Group, Name, Service, Target, TargetId};
use heartprobe_live::{events::Subject, maintenance::MaintenanceWindow, snapshot::Snapshot};
use heartprobe_rows::{table::Table, targets::Opinion};
use heartprobe_verdicts::{
    mass_failure::MassFailureMode, session::SessionPolicy, verdict::PingState,
};
use probe_common::index::{RowIndex, ServiceIndex};
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use super::*;

mod cluster;
mod notes;
mod restored;

const HOSTS: u32 = 100_000;

/// State and cause of everyone, as somebody holds them to be.
type Picture = HashMap<Subject, (State, Cause)>;

/// Targets of these names by their numbers.
fn fleet(names: impl Iterator<Item = Option<String>>) -> Arc<Fleet> {
    let target = |name: String| Target { name: Name::Given(name.into()), ..Target::default() };
    Arc::new(Fleet {
        groups: vec![Group {
            name: "web".into(),
            labels: [("dc".into(), "ams".into())].into(),
            gone: false,
            min_up: None,
        }],
        classes: vec![Class::default()],
        targets: names.map(|name| name.map(target)).collect(),
        ..Fleet::default()
    })
}

fn opinion(target: u32, state: State, at: u64) -> Report {
    let cause = match state {
        State::Up => Cause::Answers,
        _ => Cause::Missed(3),
    };
    Report::Opinion { target: TargetIndex(target), service: None, state, cause, at: Moment(at) }
}

fn publisher(room: u32) -> Publisher {
    let table = Table::in_memory(room).unwrap();
    let live = Live::new(Arc::new(table), room as usize, 1);
    Publisher::new(Arc::new(live), Arc::default())
}

fn picture(snapshot: &Snapshot<'_>) -> Picture {
    let readings = snapshot.readings(None);
    let targets = readings.map(|reading| {
        let cause = reading.verdict.bare_cause();
        let id = snapshot.fleet.id_of(reading.target);
        (Subject::Target(id), (reading.verdict.state(), cause))
    });
    targets.collect()
}

/// Somebody who knows the state of everyone, and reads more slowly than events come.
struct SlowReader {
    live: Arc<Live>,
    events: Receiver<Arc<Event>>,
    picture: Picture,
    /// The newest event that the picture holds.
    sequence: u64,
    lags: u32,
}

impl SlowReader {
    fn new(live: &Arc<Live>) -> Self {
        let mut reader = Self {
            live: live.clone(),
            events: live.events.subscribe(),
            picture: Picture::new(),
            sequence: 0,
            lags: 0,
        };
        reader.look_at_all();
        reader
    }

    fn look_at_all(&mut self) {
        self.sequence = self.live.events.sequence();
        self.picture = picture(&self.live.snapshot());
    }

    /// Reads at most so many events.
    fn read(&mut self, most: usize) {
        for _ in 0..most {
            match self.events.try_recv() {
                Ok(event) if event.sequence > self.sequence => {
                    assert_eq!(event.sequence, self.sequence + 1);
                    self.sequence = event.sequence;
                    let subject = event.subject.clone();
                    match event.to {
                        Some(state) => self.picture.insert(subject, (state, event.cause.clone())),
                        None => self.picture.remove(&subject),
                    };
                }
                Ok(_) => {}
                Err(TryRecvError::Lagged(_)) => {
                    self.lags += 1;
                    self.look_at_all();
                }
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }
}

#[test]
fn slow_reader_reaches_the_same_state() {
    let mut publisher = publisher(HOSTS);
    let mut reader = SlowReader::new(&publisher.live);
    publisher
        .publish(vec![Report::Fleet(fleet((0..HOSTS).map(|host| Some(format!("host-{host}")))))]);
    for (at, state) in [State::Up, State::Dead, State::Up].into_iter().enumerate() {
        let hosts: Vec<u32> = (0..HOSTS).collect();
        for some in hosts.chunks(HOSTS as usize / 4) {
            let reports = some.iter().map(|&host| opinion(host, state, at as u64));
            publisher.publish(reports.collect());
            reader.read(1000);
        }
        // Some come back, or die again, while it still reads.
        publisher.publish(vec![opinion(7, State::Critical, 9), opinion(8, State::Dead, 9)]);
        publisher.publish(vec![opinion(7, state, 10)]);
    }
    reader.read(usize::MAX);
    assert!(reader.lags >= 3, "it fell behind but {} times", reader.lags);
    let truth = |host: u32| match host {
        8 => (State::Dead, Cause::Missed(3)),
        _ => (State::Up, Cause::Answers),
    };
    let id = |host| TargetId { group: "web".into(), target: format!("host-{host}").into() };
    let truth: Picture = (0..HOSTS).map(|host| (Subject::Target(id(host)), truth(host))).collect();
    // These are too large to print.
    assert!(reader.picture == truth, "the reader has other states");
    assert!(picture(&publisher.live.snapshot()) == truth, "the snapshot has other states");
}

#[test]
fn events_name_the_right_target_after_a_reload() {
    let names =
        |names: [Option<&str>; 3]| fleet(names.map(|name| name.map(Into::into)).into_iter());
    let mut publisher = publisher(3);
    let mut events = publisher.live.events.subscribe();
    let mut told = |publisher: &mut Publisher, reports: Vec<Report>| {
        publisher.publish(reports);
        let events = std::iter::from_fn(|| events.try_recv().ok());
        let state = |state: Option<State>| state.map_or("none", State::name);
        let events = events.map(|event| {
            let from = state(event.from);
            let to = state(event.to);
            format!("{}: {from} -> {to}, {}", event.subject, event.cause)
        });
        events.collect::<Vec<_>>()
    };
    let first = Report::Fleet(names([Some("a"), Some("b"), None]));
    let dead = opinion(0, State::Dead, 1);
    let up = opinion(1, State::Up, 1);
    assert_eq!(
        told(&mut publisher, vec![first, dead, up]),
        [
            "web a: none -> pending, no result yet",
            "web b: none -> pending, no result yet",
            "web a: pending -> dead, no reply to 3 probes in a row",
            "web b: pending -> up, answers in time",
        ]
    );
    // The prober still probes a for a moment.
    let second = Report::Fleet(names([None, Some("b"), Some("a")]));
    assert_eq!(
        told(&mut publisher, vec![second, opinion(0, State::Up, 2)]),
        ["web a: dead -> none, no longer configured", "web a: none -> pending, no result yet",]
    );
    publisher.live.published.disputes.set(TargetIndex(0), Some("mon-2".into()), Moment(0));
    let third = Report::Fleet(names([Some("c"), Some("b."), Some("a")]));
    assert_eq!(
        told(&mut publisher, vec![third]),
        [
            "web b: up -> none, no longer configured",
            "web c: none -> pending, no result yet",
            "web b.: none -> up, the host was renamed, and keeps its state",
        ]
    );
    assert!(publisher.live.published.disputes.all().is_empty());
    let snapshot = publisher.live.snapshot();
    let states = snapshot.readings(None).map(|reading| reading.verdict.state());
    assert_eq!(states.collect::<Vec<_>>(), [State::Pending, State::Up, State::Pending]);
}

#[test]
fn restored_verdict_stays_until_there_is_evidence() {
    let mut publisher = publisher(2);
    let [dead, back] = [0, 1].map(TargetIndex);
    for target in [dead, back] {
        let verdict = Verdict::new(State::Dead, &Cause::Missed(9), Moment(1_000_000));
        publisher.live.published.verdicts.set(target, verdict);
    }
    publisher
        .publish(vec![Report::Fleet(fleet(["a", "b"].map(|name| Some(name.into())).into_iter()))]);
    publisher.publish(vec![
        opinion(0, State::Critical, 2_000_000),
        opinion(1, State::Critical, 2_000_000),
    ]);
    assert_eq!(publisher.live.published.verdicts.get(dead).since(), Moment(1_000_000));
    publisher.publish(vec![opinion(0, State::Dead, 3_000_000), opinion(1, State::Up, 3_000_000)]);
    assert_eq!(publisher.live.published.verdicts.get(dead).since(), Moment(1_000_000));
    assert_eq!(publisher.live.published.verdicts.get(back).state(), State::Up);
    publisher.publish(vec![opinion(1, State::Critical, 4_000_000)]);
    assert_eq!(publisher.live.published.verdicts.get(back).state(), State::Critical);
}

#[test]
fn first_answer_ends_an_outage_of_the_last_run() {
    let mut publisher = publisher(2);
    publisher
        .publish(vec![Report::Fleet(fleet(["a", "b"].map(|name| Some(name.into())).into_iter()))]);
    let id = |name: &str| Subject::Target(TargetId { group: "web".into(), target: name.into() });
    publisher.last_run.unwell = ["a", "b"].map(|name| (id(name), State::Dead)).into();
    publisher.publish(vec![
        opinion(0, State::Up, 1),
        opinion(1, State::Critical, 1),
        opinion(1, State::Up, 2),
    ]);
    let events = publisher.live.events.recent();
    let changes = events[2..].iter().map(|event| (event.from, event.to));
    assert_eq!(
        changes.collect::<Vec<_>>(),
        [(State::Dead, State::Up), (State::Pending, State::Critical), (State::Critical, State::Up)]
            .map(|(from, to)| (Some(from), Some(to)))
    );
    assert!(publisher.last_run.unwell.is_empty());
}

#[test]
fn mass_failure_is_shown_once_its_first_host_is_dead() {
    let all = |state, at| (0..20).map(move |host| opinion(host, state, at)).collect();
    let failures = |publisher: &Publisher| {
        let failures = publisher.live.published.mass_failures.load();
        failures.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let mut publisher = publisher(20);
    let names = (0..20).map(|host| Some(format!("host-{host}")));
    publisher.publish(vec![Report::Fleet(fleet(names))]);
    publisher.publish(all(State::Up, 1));
    publisher.publish(all(State::Critical, 2));
    assert!(failures(&publisher).is_empty(), "they may come back");
    publisher.publish(vec![opinion(0, State::Dead, 3)]);
    assert_eq!(
        failures(&publisher),
        ["20 of 20 hosts of group web do not answer: suspect what they have in common"]
    );
    publisher.publish(all(State::Up, 4));
    assert!(failures(&publisher).is_empty());
}

fn publisher_with_200_dead_groups() -> Publisher {
    let mut fleet = Fleet::clone(&fleet((0..2_000).map(|host| Some(host.to_string()))));
    fleet.groups = (0..200).map(|group| Group::named(&group.to_string())).collect();
    fleet.classes = (0..200).map(|group| Class { group, ..Class::default() }).collect();
    for host in 0..2_000 {
        fleet.targets[host].as_mut().unwrap().class.0 = host as u16 / 10;
    }
    let mut publisher = publisher(2_000);
    publisher.publish(vec![Report::Fleet(Arc::new(fleet))]);
    publisher.publish(opinions(0..2_000, State::Up, 1));
    publisher.publish(opinions(0..2_000, State::Dead, 2));
    publisher
}

#[test]
fn end_of_many_failures_is_published_without_a_further_verdict() {
    let mut publisher = publisher_with_200_dead_groups();
    publisher.publish(opinions(0..2_000, State::Up, 3));
    let live = publisher.live.clone();
    let (sender, messages) = mpsc::channel();
    let thread = std::thread::spawn(move || publisher.run(&messages));
    let has_ended = (0..3_000).any(|_| {
        std::thread::sleep(Duration::from_millis(20));
        live.published.mass_failures.load().is_empty()
    });
    drop(sender);
    thread.join().unwrap();
    assert!(has_ended);
}

#[test]
fn many_failures_are_published_after_a_pause_and_at_the_end() {
    let mut publisher = publisher_with_200_dead_groups();
    let start = clock::monotonic();
    let shown_after = |publisher: &mut Publisher, hours| {
        publisher.suspects.publish(
            &publisher.live,
            &publisher.fleet,
            start + Duration::from_hours(hours),
        );
        publisher.live.published.mass_failures.load().len()
    };
    assert_eq!(shown_after(&mut publisher, 0), 200);
    publisher.publish(opinions(0..10, State::Up, 3));
    assert_eq!(shown_after(&mut publisher, 1), 199);
    publisher.publish(opinions(10..2_000, State::Up, 4));
    assert_eq!(shown_after(&mut publisher, 1), 199);
    let live = publisher.live.clone();
    let (_, closed) = mpsc::channel();
    publisher.run(&closed);
    assert!(live.published.mass_failures.load().is_empty());
}

#[test]
fn mass_failure_outlives_a_restart() {
    let mut before = publisher(20);
    before.publish(vec![hosts(20, MassFailureMode::Tell)]);
    for (state, hosts) in [(State::Up, 0..20), (State::Dead, 0..14)] {
        before.publish(opinions(hosts, state, 1_000_000));
    }
    let failures = before.live.published.mass_failures.load_full();
    assert_eq!(failures.len(), 1);

    let mut after = publisher(20);
    after.judge_deferred(Moment(1));
    for host in (0..14).map(TargetIndex) {
        let verdict = before.live.published.verdicts.get(host);
        after.live.published.verdicts.set(host, verdict);
    }
    after.live.published.mass_failures.store(failures.clone());
    after.publish(vec![hosts(20, MassFailureMode::Tell)]);
    after.publish(opinions(14..20, State::Up, 2_000_000));
    assert_eq!(after.live.published.mass_failures.load_full(), failures);
    after.end_restored(after.last_run.until);
    assert_eq!(after.live.published.mass_failures.load_full(), failures);
    after.publish(opinions(0..14, State::Up, 3_000_000));
    assert!(after.live.published.mass_failures.load().is_empty());
}

#[test]
fn changes_while_flapping_are_recorded_but_not_logged() {
    const MINUTE: u64 = 60_000_000_000;
    let mut publisher = publisher(2);
    let names = ["a", "b"].map(|name| Some(name.into()));
    publisher.publish(vec![Report::Fleet(fleet(names.into_iter()))]);
    let live = publisher.live.clone();
    let mut events = live.events.subscribe();
    for minute in 0..5 {
        let at = minute * MINUTE;
        publisher.publish(vec![opinion(0, State::Up, at), opinion(1, State::Up, at)]);
        publisher.publish(vec![opinion(0, State::Dead, at + 1)]);
    }
    let deaths = std::iter::from_fn(|| events.try_recv().ok());
    let deaths = deaths.filter(|event| event.to == Some(State::Dead));
    let flapping: Vec<_> = deaths.map(|event| event.is_flapping).collect();
    assert_eq!(flapping, [false, false, false, true, true]);
    let told = live.events.count(|_, to| to == Some(State::Dead));
    assert_eq!((told, live.published.flapping.all()), (3, [RowIndex(0)].into()));
    publisher.settle(Moment(30 * MINUTE));
    assert!(live.published.flapping.all().is_empty());
}

/// The first so many of 20 hosts, with this `mass_failure`.
fn hosts(count: u32, mass_failure: MassFailureMode) -> Report {
    let names = (0..count).map(|host| Some(format!("host-{host}")));
    let mut fleet = Arc::unwrap_or_clone(fleet(names));
    fleet.classes[0].mass_failure = mass_failure;
    Report::Fleet(fleet.into())
}

fn opinions(hosts: std::ops::Range<u32>, state: State, at: u64) -> Vec<Report> {
    hosts.map(|host| opinion(host, state, at)).collect()
}

fn state(publisher: &Publisher, host: u32) -> State {
    publisher.live.published.verdicts.get(TargetIndex(host)).state()
}

/// Returns a publisher of 20 hosts that have fallen silent together and are `unknown` for it.
fn publisher_in_a_mass_failure() -> Publisher {
    let mut publisher = publisher(20);
    publisher.publish(vec![hosts(20, MassFailureMode::Hold)]);
    for (state, at) in [(State::Up, 1), (State::Critical, 2), (State::Dead, 3)] {
        publisher.publish(opinions(0..20, state, at));
    }
    assert!((0..20).all(|host| state(&publisher, host) == State::Unknown));
    publisher
}

/// Maintenance of all hosts.
fn maintenance(ended: bool) -> MaintenanceWindow {
    let since = SystemTime::now();
    MaintenanceWindow {
        id: "all".into(),
        labels: [("group".into(), "web".into())].into(),
        reason: "a new switch".into(),
        since,
        until: since + Duration::from_hours(1),
        ended,
        plan: None,
        list: None,
        author: None,
    }
}

/// Begins or ends that maintenance, and looks for its hosts as the thread for incidents does.
fn set_maintenance(publisher: &Publisher, ended: bool) {
    publisher.live.maintenance.add(maintenance(ended));
    publisher.live.overview();
}

#[test]
fn verdicts_evaluate_no_selector() {
    let mut publisher = publisher(20);
    publisher.publish(vec![hosts(20, MassFailureMode::Tell)]);
    publisher.publish(opinions(0..20, State::Up, 1));
    publisher.live.maintenance.add(maintenance(false));
    publisher.publish(opinions(0..20, State::Dead, 2));
    let failures = |publisher: &Publisher| publisher.live.published.mass_failures.load().len();
    assert_eq!(failures(&publisher), 1, "nobody has looked for its hosts");
    publisher.live.overview();
    publisher.publish(Vec::new());
    assert_eq!(failures(&publisher), 0);
}

#[test]
fn hold_defers_deaths_until_mass_failure_ends() {
    let mut publisher = publisher_in_a_mass_failure();
    publisher.publish(opinions(1..20, State::Up, 4));
    assert_eq!(state(&publisher, 1), State::Up);
    publisher.judge_deferred(Moment(5));
    assert_eq!(state(&publisher, 0), State::Unknown, "it may answer yet");
    publisher.judge_deferred(Moment(20_000_000_000));
    assert_eq!(state(&publisher, 0), State::Dead);
}

#[test]
fn hold_outlives_a_restart() {
    let before = publisher_in_a_mass_failure();
    let mut after = publisher(20);
    for host in (0..20).map(TargetIndex) {
        let verdict = before.live.published.verdicts.get(host);
        after.live.published.verdicts.set(host, verdict);
    }
    let failures = before.live.published.mass_failures.load_full();
    after.live.published.mass_failures.store(failures);
    after.publish(vec![hosts(20, MassFailureMode::Hold)]);
    for (state, at) in [(State::Critical, 20), (State::Dead, 21)] {
        after.publish(opinions(0..20, state, at * 1_000_000_000));
    }
    after.end_restored(after.last_run.until);
    for second in [22, 60] {
        after.judge_deferred(Moment(second * 1_000_000_000));
    }
    assert!((0..20).all(|host| state(&after, host) == State::Unknown));
    after.publish(opinions(1..20, State::Up, 61_000_000_000));
    for second in [62, 82] {
        after.judge_deferred(Moment(second * 1_000_000_000));
    }
    assert_eq!([0, 1].map(|host| state(&after, host)), [State::Dead, State::Up]);
}

#[test]
fn hold_ends_when_a_change_ends_the_mass_failure() {
    type Change = fn(&mut Publisher);
    let changes: [(&str, Change); 4] = [
        ("nine hosts are left", |publisher| {
            publisher.publish(vec![hosts(9, MassFailureMode::Hold)]);
        }),
        ("tell", |publisher| {
            publisher.publish(vec![hosts(20, MassFailureMode::Tell)]);
        }),
        ("off", |publisher| {
            publisher.publish(vec![hosts(20, MassFailureMode::Off)]);
        }),
        ("maintenance", |publisher| {
            set_maintenance(publisher, false);
        }),
    ];
    for (what, change) in changes {
        let mut publisher = publisher_in_a_mass_failure();
        publisher.judge_deferred(Moment(4));
        change(&mut publisher);
        publisher.judge_deferred(Moment(5));
        assert_eq!(state(&publisher, 0), State::Unknown, "{what}");
        publisher.judge_deferred(Moment(20_000_000_000));
        assert_eq!(state(&publisher, 0), State::Dead, "{what}");
    }
}

#[test]
fn held_host_with_a_new_name_dies_when_the_mass_failure_ends() {
    let mut publisher = publisher_in_a_mass_failure();
    let names = (0..20).map(|host| Some(format!("host-{host}.")));
    let mut renamed = Arc::unwrap_or_clone(fleet(names));
    renamed.classes[0].mass_failure = MassFailureMode::Hold;
    publisher.publish(vec![Report::Fleet(renamed.into())]);
    publisher.judge_deferred(Moment(20_000_000_000));
    assert_eq!(state(&publisher, 0), State::Unknown);
    publisher.publish(opinions(1..20, State::Up, 20_000_000_001));
    for second in [21, 41] {
        publisher.judge_deferred(Moment(second * 1_000_000_000));
    }
    assert_eq!(state(&publisher, 0), State::Dead);
}

#[test]
fn mass_failure_after_a_maintenance_is_noticed() {
    let mut publisher = publisher(20);
    publisher.publish(vec![hosts(20, MassFailureMode::Tell)]);
    publisher.publish(opinions(0..20, State::Up, 1));
    set_maintenance(&publisher, false);
    publisher.publish(opinions(0..1, State::Dead, 2));
    set_maintenance(&publisher, true);
    publisher.publish(opinions(1..20, State::Critical, 3));
    publisher.publish(opinions(1..2, State::Dead, 4));
    assert_eq!(publisher.live.published.mass_failures.load().len(), 1);
}

#[test]
fn service_on_a_live_host_is_dead_during_a_mass_failure() {
    let table = Table::in_memory(22).unwrap();
    let live = Arc::new(Live::new(Arc::new(table), 20, 1));
    let mut publisher = Publisher::new(live.clone(), Arc::default());
    let names = (0..20).map(|host| Some(format!("host-{host}")));
    let mut fleet = Arc::unwrap_or_clone(fleet(names));
    fleet.classes[0].mass_failure = MassFailureMode::Hold;
    let service = |host| {
        Service::new(
            TargetIndex(host),
            "db".into(),
            [host.into(), 1],
            SessionPolicy { timeout: 0, interval: 0, critical_after: 2 },
        )
    };
    fleet.services = vec![Some(service(0)), Some(service(1))];
    publisher.publish(vec![Report::Fleet(fleet.into())]);
    for (state, at) in [(State::Up, 1), (State::Critical, 2), (State::Dead, 3)] {
        let silent = (1..20).map(|host| opinion(host, state, at));
        publisher.publish(silent.chain([opinion(0, State::Up, at)]).collect());
    }
    let up = Opinion { state: State::Up, beats: None };
    let ping_state = PingState::in_state(State::Up);
    live.observed.target_states.set(TargetIndex(0), ping_state, up);
    let dead = |host| Report::Opinion {
        target: TargetIndex(host),
        service: Some(ServiceIndex(host)),
        state: State::Dead,
        cause: Cause::SessionEnded,
        at: Moment(4),
    };
    publisher.publish(vec![dead(0), dead(1)]);
    let states =
        [0, 1].map(|service| live.published.service_verdicts.get(ServiceIndex(service)).state());
    assert_eq!(states, [State::Dead, State::Unknown]);
}
