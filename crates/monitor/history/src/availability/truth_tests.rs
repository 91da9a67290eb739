//! Compares reports on hosts with two services with a truth that is counted second by second.
//! Faults, windows, silences, announced restarts and stops of the monitor all overlap.

use std::{
    fs,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_fleet::{Fleet, Name, Service, ServiceId, Target, TargetId};
use heartprobe_live::{
    events::Subject, maintenance::MaintenanceWindow, snapshot::Live, verdicts::Verdict,
};
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    cause::Cause,
    check_failure::{CheckFailure, CheckFailureKind},
    session::SessionPolicy,
};
use probe_common::index::ServiceIndex;
use proptest::prelude::*;
use serde_json::json;
use tempfile::TempDir;

use super::{costs::IncidentPart, *};
use crate::{
    HistoryBoard,
    journal::{JournalEntry, append},
};

const START: u64 = 1_767_225_600_000;
const SERVICES: [&str; 2] = ["app", "cache"];
const APP: usize = 0;
const CACHE: usize = 1;

/// The host as a whole, and each of its services.
const SUBJECTS: [Option<usize>; 3] = [None, Some(APP), Some(CACHE)];

/// Each step switches something on or off.
#[derive(Clone, Copy, Debug)]
enum Step {
    Power,
    Restart,
    Fail(usize),
    Window,
    Silence(Option<usize>),
    StopMonitor,
    /// The service `cache` is added, for good.
    AddCache,
    Wait,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Power {
    #[default]
    On,
    Off,
    Restarting,
}

/// What is true for one second.
#[derive(Clone, Copy, Debug, Default)]
struct Truth {
    power: Power,
    has_failed: [bool; 2],
    has_cache: bool,
    is_in_window: bool,
    /// In the order of [`SUBJECTS`].
    is_silenced: [bool; 3],
    is_monitor_stopped: bool,
}

impl Truth {
    fn after(mut self, step: Step) -> Self {
        // A restart that borders on an outage is a part of it. These have a healthy second between.
        let is_seen = !self.is_monitor_stopped;
        match (step, self.power) {
            (Step::Power, Power::On) => self.power = Power::Off,
            (Step::Power, Power::Off) => self.power = Power::On,
            (Step::Restart, Power::On) if is_seen && self.has_failed == [false; 2] => {
                self.power = Power::Restarting;
            }
            (Step::Restart, Power::Restarting) if is_seen => self.power = Power::On,
            (Step::Fail(service), Power::On) if self.has(Some(service)) => {
                self.has_failed[service] ^= true;
            }
            (Step::Window, _) => self.is_in_window ^= true,
            (Step::Silence(subject), _) => self.is_silenced[subject.map_or(0, |at| at + 1)] ^= true,
            (Step::StopMonitor, _) => self.is_monitor_stopped ^= true,
            (Step::AddCache, _) => self.has_cache = true,
            _ => {}
        }
        self
    }

    fn has(self, subject: Option<usize>) -> bool {
        subject != Some(CACHE) || self.has_cache
    }

    fn is_down(self, subject: Option<usize>) -> bool {
        self.power == Power::Off
            || subject.map_or(self.has_failed != [false; 2], |service| self.has_failed[service])
    }

    fn verdict(self, subject: Option<usize>) -> (State, Cause) {
        match (self.power, self.is_down(subject), subject) {
            (Power::Restarting, ..) => (State::Critical, Cause::RestartAnnounced),
            (_, false, _) => (State::Up, Cause::Answers),
            (.., Some(_)) => (State::Dead, Cause::SessionEnded),
            (Power::Off, ..) => (State::Dead, Cause::Missed(3)),
            (Power::On, ..) => {
                let first = SERVICES[usize::from(!self.has_failed[APP])];
                (State::Zombie, Cause::ServiceSilent(first.into()))
            }
        }
    }

    fn windows(self) -> Vec<Arc<MaintenanceWindow>> {
        let silenced = SUBJECTS.into_iter().zip(self.is_silenced).filter(|&(_, is_on)| is_on);
        let lists = silenced.map(|(subject, _)| {
            let service = subject.map(|service| SERVICES[service]);
            json!({"hosts": "a", "keys": [host().key()], "until_up": true, "service": service})
        });
        let all = lists.chain(self.is_in_window.then_some(json!(null)));
        let window = |(id, list): (usize, _)| {
            let window = json!({
                "id": id.to_string(), "labels": {"target": "a"}, "reason": "", "list": list,
                "since": "2000-01-01T00:00:00Z", "until": "9000-01-01T00:00:00Z",
            });
            Arc::new(serde_json::from_value(window).unwrap())
        };
        all.enumerate().map(window).collect()
    }

    /// Has a monitor show it.
    fn show(self, live: &Live) {
        let target = Target { name: Name::Given("a".into()), ..Target::default() };
        let mut fleet = Fleet::of_group("web", vec![Some(target)]);
        let verdict = |subject| {
            let (state, cause) = self.verdict(subject);
            Verdict::new(state, &cause, Moment(1))
        };
        live.published.verdicts.set(TargetIndex(0), verdict(None));
        for service in [APP, CACHE].into_iter().filter(|&service| self.has(Some(service))) {
            let policy = SessionPolicy { timeout: 1, interval: 1, critical_after: 2 };
            let name = SERVICES[service].into();
            fleet.services.push(Some(Service::new(TargetIndex(0), name, [0; 2], policy)));
            let index = ServiceIndex(service as u32);
            live.published.service_verdicts.set(index, verdict(Some(service)));
        }
        live.fleet.store(fleet.into());
        live.maintenance.configure(self.windows().into());
    }
}

fn host() -> TargetId {
    TargetId { group: "web".into(), target: "a".into() }
}

fn subject(service: Option<usize>) -> Subject {
    match service {
        Some(at) => Subject::Service(ServiceId { target: host(), service: SERVICES[at].into() }),
        None => Subject::Target(host()),
    }
}

const fn time(second: usize) -> u64 {
    START + 1_000 * second as u64
}

/// Returns one truth for each second. The monitor runs in the first and in the last.
fn play(steps: &[Step]) -> Vec<Truth> {
    let mut seconds = vec![Truth::default()];
    for &step in steps {
        seconds.push(seconds[seconds.len() - 1].after(step));
    }
    seconds.push(Truth { is_monitor_stopped: false, ..seconds[steps.len()] });
    seconds
}

/// Returns the records of a monitor that has watched these seconds.
fn records(seconds: &[Truth]) -> Vec<Record> {
    let mut records = Vec::new();
    let mut last_seen = None::<(usize, Truth)>;
    for (second, &truth) in seconds.iter().enumerate().filter(|(_, one)| !one.is_monitor_stopped) {
        let is_start = last_seen.is_none_or(|(last, _)| last + 1 < second);
        if is_start {
            let known_until = last_seen.map_or(0, |(last, _)| time(last + 1));
            records.push(Record::Start { at: time(second), known_until });
        }
        for service in SUBJECTS.into_iter().filter(|&service| truth.has(service)) {
            let (to, cause) = truth.verdict(service);
            let mut record = |change| {
                let id = u64::from(!is_start);
                let event = PastEvent::new(id, time(second), &subject(service), change, &cause);
                records.push(Record::Event(event));
            };
            let mut from = State::Pending;
            match last_seen {
                Some((_, before)) if !before.has(service) => record([None, Some(from)]),
                Some((_, before)) if !is_start => from = before.verdict(service).0,
                _ => {}
            }
            if from != to && (from, to) != (State::Pending, State::Up) {
                record([Some(from), Some(to)]);
            }
        }
        last_seen = Some((second, truth));
    }
    records
}

/// A monitor with the history of some seconds.
struct Monitor {
    live: Live,
    storage: TempDir,
    now: u64,
}

impl Monitor {
    fn new(seconds: &[Truth]) -> Self {
        Self::with_records(seconds, &records(seconds))
    }

    fn with_records(seconds: &[Truth], records: &[Record]) -> Self {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("events");
        let live = Live::new(Table::in_memory(3).unwrap().into(), 1, 1);
        let mut planned = PlannedWork::default();
        for (second, truth) in seconds.iter().enumerate().filter(|(_, one)| !one.is_monitor_stopped)
        {
            truth.show(&live);
            let fleet = live.whole_fleet();
            for listing in Listing::of(&fleet, &planned.targets(&live.maintenance, &fleet)) {
                listing.record(&roster::folder(&folder), 1 << 20, time(second)).unwrap();
            }
        }
        live.extensions.board::<HistoryBoard>().has_begun.store(true, Relaxed);
        let now = time(seconds.len());
        let file = folder.join(format!("{START}.events"));
        let bytes: Vec<_> = records.iter().flat_map(|record| record.encode().unwrap()).collect();
        fs::create_dir_all(&folder).unwrap();
        fs::write(&file, bytes).unwrap();
        let written = UNIX_EPOCH + Duration::from_millis(now);
        fs::File::open(file).unwrap().set_modified(written).unwrap();
        Self { live, storage, now }
    }

    fn history(&self, subject: Option<usize>, seconds: &Range<usize>) -> FleetHistory {
        let scope = match subject {
            Some(at) => HistoryScope { service: Some(SERVICES[at]), ..HistoryScope::default() },
            None => HistoryScope { blamed: SERVICES.into(), ..HistoryScope::default() },
        };
        let folder = self.storage.path().join("events");
        let snapshot = self.live.snapshot();
        let window = time(seconds.start)..time(seconds.end);
        FleetHistory::read_with_labels(&folder, &snapshot, &window, self.now, &scope, |_| true)
            .unwrap()
    }

    fn sum(&self, history: &FleetHistory) -> Availability {
        let mut sum = Availability::default();
        for period in history.cohorts(&self.live.snapshot()).flat_map(|cohort| cohort.periods) {
            sum += period.availability;
        }
        sum
    }

    /// Returns the seconds up, down and in maintenance.
    fn report(&self, subject: Option<usize>, seconds: &Range<usize>) -> [u64; 3] {
        let sum = self.sum(&self.history(subject, seconds));
        assert_eq!(sum.unknown, 0);
        [sum.up, sum.down, sum.maintenance].map(|time| time / 1_000)
    }

    /// Returns the seconds that an incident of these `services` costs.
    fn cost(&self, services: &[&str], seconds: Range<usize>, latest_end: usize) -> u64 {
        let part = part(services, seconds, latest_end);
        self.history(None, &(0..1_000)).downtime(0, &part, None) / 1_000
    }
}

fn part<'a>(services: &[&'a str], seconds: Range<usize>, latest_end: usize) -> IncidentPart<'a> {
    IncidentPart {
        time: time(seconds.start)..time(seconds.end),
        latest_end: time(latest_end),
        services: services.to_vec(),
    }
}

fn any_step() -> impl Strategy<Value = Step> {
    prop::sample::select(vec![
        Step::Power,
        Step::Restart,
        Step::Restart,
        Step::Restart,
        Step::Fail(APP),
        Step::Fail(CACHE),
        Step::Window,
        Step::Silence(None),
        Step::Silence(Some(APP)),
        Step::Silence(Some(CACHE)),
        Step::StopMonitor,
        Step::AddCache,
    ])
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn reports_of_a_host_and_its_services_equal_the_truth(
        steps in prop::collection::vec(any_step(), 40),
        since in 0_usize..20,
        until in 21_usize..=42,
    ) {
        let seconds = play(&steps);
        let monitor = Monitor::new(&seconds);
        for subject in SUBJECTS {
            let mut expected = [0; 3];
            let seen = seconds[since..until].iter().filter(|truth| !truth.is_monitor_stopped);
            for truth in seen.filter(|truth| truth.has(subject)) {
                let is_planned = truth.is_in_window || truth.power == Power::Restarting;
                expected[if is_planned { 2 } else { usize::from(truth.is_down(subject)) }] += 1;
            }
            prop_assert_eq!(monitor.report(subject, &(since..until)), expected, "{:?}", subject);
        }
        // The archive stores the single outages beside the sums.
        let all = 0..seconds.len();
        let history = monitor.history(None, &all);
        let archived: u64 = history.outages(0).iter().map(|outage| outage.downtime).sum();
        prop_assert_eq!(archived / 1_000, monitor.report(None, &all)[1]);
    }
}

/// Returns the seconds in which each step happens at its second.
fn story(events: &[(usize, Step)], length: usize) -> Vec<Truth> {
    let mut steps = vec![Step::Wait; length - 2];
    for &(second, step) in events {
        steps[second - 1] = step;
    }
    play(&steps)
}

#[test]
fn incident_costs_only_the_downtime_of_its_own_fault() {
    let events = [
        (1, Step::AddCache),
        (10, Step::Fail(APP)),
        (50, Step::Fail(CACHE)),
        (58, Step::Fail(CACHE)),
        (70, Step::Power),
        (75, Step::Power),
        (108, Step::Fail(APP)),
    ];
    let monitor = Monitor::new(&story(&events, 120));
    assert_eq!(monitor.cost(&["app"], 10..108, 108), 98);
    assert_eq!(monitor.cost(&["cache"], 50..58, 58), 8);
    assert_eq!(monitor.cost(&[], 70..75, 75), 5);
}

#[test]
fn silenced_incident_costs_its_whole_outage_but_no_later_one() {
    let events = [
        (10, Step::Power),
        (20, Step::Silence(None)),
        (30, Step::StopMonitor),
        (35, Step::StopMonitor),
        (60, Step::Power),
        (70, Step::Power),
    ];
    let monitor = Monitor::new(&story(&events, 80));
    assert_eq!(monitor.cost(&[], 10..20, 1_000), 45);
    assert_eq!(monitor.cost(&[], 10..20, 25), 15);
}

#[test]
fn silenced_incident_of_a_host_ends_when_the_host_returns_with_a_dead_service() {
    let events =
        [(5, Step::Fail(APP)), (10, Step::Power), (20, Step::Silence(None)), (60, Step::Power)];
    let monitor = Monitor::new(&story(&events, 200));
    assert_eq!(monitor.cost(&[], 10..20, 1_000), 50);
    assert_eq!(monitor.cost(&[], 10..70, 1_000), 60);
    assert_eq!(monitor.cost(&["app"], 5..20, 1_000), 195);
    let of_app = monitor.history(Some(APP), &(0..200));
    assert_eq!(of_app.downtime(0, &part(&[], 5..20, 1_000), None), 55_000);
}

#[test]
fn successor_of_a_silenced_incident_costs_only_the_rest() {
    let events = [(10, Step::Power), (100, Step::Power), (110, Step::Power), (130, Step::Power)];
    let history = Monitor::new(&story(&events, 140)).history(None, &(0..140));
    let costs = |latest_end, successor: Range<usize>| {
        let silenced = part(&[], 10..20, latest_end);
        let successor = part(&[], successor.clone(), successor.end);
        let first = history.downtime(0, &silenced, None);
        [first, history.downtime(0, &successor, Some(&silenced))].map(|time| time / 1_000)
    };
    assert_eq!(costs(50, 50..100), [40, 50]);
    // The successor is dated back to the start of the outage.
    assert_eq!(costs(20, 10..100), [10, 80]);
    // A new outage keeps the time before its incident.
    assert_eq!(costs(115, 115..130), [90, 20]);
}

#[test]
fn restart_after_a_failed_check_is_downtime_of_the_service() {
    let events = [10, 20, 30, 35].map(|second| (second, Step::Restart));
    let seconds = story(&events, 40);
    let mut records = records(&seconds);
    let failure = CheckFailure::new(CheckFailureKind::HttpStatus, 503, b"", b"");
    for record in &mut records {
        if let Record::Event(event) = record
            && event.time == time(10)
            && event.service.is_some()
        {
            event.facts.checks =
                vec![FailedCheck { service: "app".into(), failure: failure.clone() }];
        }
    }
    let monitor = Monitor::with_records(&seconds, &records);
    assert_eq!(monitor.report(Some(APP), &(0..40)), [25, 10, 5]);
}

#[test]
fn silence_that_an_earlier_release_has_recorded_is_no_maintenance() {
    let monitor = Monitor::new(&story(&[(1, Step::Power)], 10));
    let span = |seconds: Range<usize>, labels| Span {
        kind: SpanKind::Maintenance,
        since: time(seconds.start),
        until: time(seconds.end),
        group: "web".into(),
        labels,
        targets: "a\n".into(),
    };
    let silence = span(2..6, [("until_up".to_owned(), String::new())].into());
    let ended = JournalEntry::Ended(vec![silence, span(7..9, BTreeMap::new())]);
    append(&monitor.storage.path().join("roster"), &ended, 1 << 20).unwrap();
    assert_eq!(monitor.report(None, &(0..10)), [1, 7, 2]);
}

#[test]
fn outage_keeps_the_reason_of_its_check_across_a_restart_of_the_monitor() {
    let events = [(1, Step::Fail(APP)), (3, Step::StopMonitor), (4, Step::StopMonitor)];
    let seconds = story(&events, 20);
    let mut records = records(&seconds);
    let failure = CheckFailure::new(CheckFailureKind::HttpStatus, 503, b"", b"");
    for record in &mut records {
        if let Record::Event(event) = record
            && event.time == time(1)
        {
            event.facts.checks =
                vec![FailedCheck { service: "app".into(), failure: failure.clone() }];
        }
    }
    let monitor = Monitor::with_records(&seconds, &records);
    for subject in [None, Some(APP)] {
        let history = monitor.history(subject, &(0..20));
        let cause = history.cause(monitor.sum(&history).cause.unwrap());
        assert_eq!(cause.facts.failed_checks(), "app: HTTP 503");
    }
}
