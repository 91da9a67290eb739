//! Reports on hosts that are unreachable or restart, and never get a `dead` verdict.

use std::{
    fs,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_fleet::{Fleet, Name, Target, TargetId};
use heartprobe_live::{events::Subject, snapshot::Live, verdicts::Verdict};
use heartprobe_rows::table::Table;
use heartprobe_time::Moment;
use heartprobe_verdicts::cause::Cause;

use super::*;
use crate::HistoryBoard;

const START: u64 = 1_767_225_600_000;

/// The record of one host.
struct Trial {
    records: Vec<Record>,
    state: Option<State>,
    now: u64,
}

impl Trial {
    fn new() -> Self {
        Self {
            records: vec![Record::Start { at: START, known_until: 0 }],
            state: Some(State::Up),
            now: START,
        }
    }

    fn then(mut self, state: State, cause: &Cause, seconds: u64) -> Self {
        let host = Subject::Target(TargetId { group: "web".into(), target: "a".into() });
        let change = [self.state.replace(state), Some(state)];
        let event = PastEvent::new(1, self.now, &host, change, cause);
        self.records.push(Record::Event(event));
        self.now += seconds * 1_000;
        self
    }

    fn unreachable(self, seconds: u64) -> Self {
        self.then(State::Unknown, &Cause::PingsUnsent, seconds)
    }

    fn up(self, seconds: u64) -> Self {
        self.then(State::Up, &Cause::Answers, seconds)
    }

    fn stop_monitor(mut self, seconds: u64) -> Self {
        let at = self.now + seconds * 1_000;
        self.records.push(Record::Start { at, known_until: self.now });
        self.now = at;
        self.state = Some(State::Pending);
        self
    }

    /// Returns the outages, and the seconds up, down and unknown. The rest is maintenance.
    fn report(self) -> [u64; 4] {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("events");
        let live = Live::new(Table::in_memory(1).unwrap().into(), 1, 1);
        let host = Target { name: Name::Given("a".into()), ..Target::default() };
        let fleet = Arc::new(Fleet::of_group("web", [Some(host)].into_iter().collect()));
        let verdict = Verdict::new(self.state.unwrap(), &Cause::Answers, Moment(1));
        live.published.verdicts.set(TargetIndex(0), verdict);
        live.fleet.store(fleet.clone());
        let members = Listing { fleet, maintenance: None, skew: None };
        members.record(&roster::folder(&folder), 1 << 20, START).unwrap();
        let board = live.extensions.board::<HistoryBoard>();
        board.has_begun.store(true, Relaxed);
        let file = folder.join(format!("{START}.events"));
        let bytes = self.records.iter().flat_map(|one| one.encode().unwrap());
        fs::create_dir_all(&folder).unwrap();
        fs::write(&file, bytes.collect::<Vec<_>>()).unwrap();
        let written = UNIX_EPOCH + Duration::from_millis(self.now);
        fs::File::open(file).unwrap().set_modified(written).unwrap();

        let snapshot = live.snapshot();
        let history = FleetHistory::read(&folder, &snapshot, &(START..self.now), self.now).unwrap();
        let sum = history.cohorts(&snapshot).next().unwrap().periods[0].availability;
        // The archive stores these outages beside the sums.
        let outages = history.outages(0);
        let downtime: u64 = outages.iter().map(|one| one.downtime).sum();
        assert_eq!((outages.len() as u64, downtime), (sum.outages, sum.down));
        assert_eq!(sum.up + sum.down + sum.unknown + sum.maintenance, history.counted());
        [sum.outages, sum.up / 1_000, sum.down / 1_000, sum.unknown / 1_000]
    }
}

/// Reports on a host that is in a state and then up, for so many seconds each.
fn cycles(count: u32, state: State, cause: &Cause, [away, up]: [u64; 2]) -> [u64; 4] {
    let cycle = |trial: Trial, _| trial.then(state, cause, away).up(up);
    (0..count).fold(Trial::new(), cycle).report()
}

#[test]
fn unreachable_time_is_downtime_once_it_adds_up_to_over_a_minute() {
    for cause in
        [Cause::PingsUnsent, Cause::BeatsUnheard, Cause::NameUnresolved, Cause::TooFewJudge(0, 3)]
    {
        let report = |count, seconds| cycles(count, State::Unknown, &cause, seconds);
        assert_eq!(report(10, [50, 15]), [10, 150, 500, 0]);
        assert_eq!(report(1, [61, 15]), [1, 15, 61, 0]);
        assert_eq!(report(1, [60, 15]), [0, 15, 0, 60]);
        assert_eq!(report(10, [50, 300]), [0, 3_000, 0, 500]);
    }
}

#[test]
fn reboot_loop_is_downtime_but_one_reboot_is_maintenance() {
    let cause = Cause::RestartAnnounced;
    let report = |count, seconds| cycles(count, State::Critical, &cause, seconds);
    assert_eq!(report(10, [90, 15]), [10, 150, 900, 0]);
    assert_eq!(report(2, [90, 15]), [0, 30, 0, 0]);
    assert_eq!(report(1, [1_200, 15]), [0, 15, 0, 0]);
    assert_eq!(report(10, [90, 300]), [0, 3_000, 0, 0]);
}

#[test]
fn packet_loss_in_a_cluster_is_no_reboot_loop() {
    let report = cycles(10, State::Critical, &Cause::ReachableFrom(0, 3), [90, 15]);
    assert_eq!(report, [0, 1_050, 0, 0]);
}

#[test]
fn lost_quorum_and_blocked_pings_are_no_downtime() {
    let report = |state, cause| cycles(10, state, &cause, [90, 10]);
    assert_eq!(report(State::Unknown, Cause::TooFewHeard(1, 3)), [0, 100, 0, 900]);
    for cause in [Cause::KnownAlive, Cause::ReachableFrom(1, 3)] {
        assert_eq!(report(State::Critical, cause), [0, 1_000, 0, 0]);
    }
}

#[test]
fn stop_of_the_monitor_uses_up_no_allowance() {
    let stopped = || Trial::new().unreachable(40).stop_monitor(120);
    assert_eq!(stopped().unreachable(10).report(), [0, 0, 0, 50]);
    assert_eq!(stopped().unreachable(30).report(), [1, 0, 70, 0]);
}

#[test]
fn lapse_that_borders_on_a_death_is_the_same_outage() {
    let trial = Trial::new().unreachable(400).up(10);
    let trial = trial.then(State::Critical, &Cause::RestartAnnounced, 300);
    let trial = trial.then(State::Dead, &Cause::Missed(3), 50).unreachable(20);
    assert_eq!(trial.up(10).report(), [2, 20, 770, 0]);
}

#[test]
fn discovered_host_keeps_its_time_to_boot() {
    let report = |seconds| {
        let unlisted = Trial { state: None, ..Trial::new() };
        let added = unlisted.then(State::Pending, &Cause::Discovered, 0);
        added.unreachable(seconds).up(10).report()
    };
    assert_eq!(report(200), [0, 10, 0, 200]);
    assert_eq!(report(400), [1, 10, 400, 0]);
}

#[test]
fn one_restart_and_an_unreachable_moment_are_no_reboot_loop() {
    let trial = Trial::new().then(State::Critical, &Cause::RestartAnnounced, 1_200);
    let trial = trial.up(10).unreachable(5).up(10);
    // The restart has used up the allowance, so the five seconds count.
    assert_eq!(trial.report(), [1, 20, 5, 0]);
}
