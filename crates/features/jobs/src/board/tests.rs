mod clock_steps;

use std::cell::Cell;

use heartprobe_agent::beats::job::{OUTPUT, Outcome, OutputPart, RunReport, UNSAVED, job_identity};
use probe_common::{beat::BeatFate, wire::Message};

use super::*;
use crate::JobState;

const START: u64 = 1_767_225_600_000;

fn job(host: Option<&str>, seconds: u64) -> Arc<Job> {
    Arc::new(Job { host: host.map(Into::into), ..Job::sample("backup", seconds) })
}

thread_local! {
    static CLOCK: Cell<WallClock> = const { Cell::new(WallClock { now: START, boot: START.cast_signed() }) };
}

fn now() -> u64 {
    CLOCK.get().now
}

/// Lets so many ms pass.
fn wait(time: u64) {
    CLOCK.set(WallClock { now: now() + time, ..CLOCK.get() });
}

/// Starts a monitor in virtual time.
fn start(jobs: &[Arc<Job>], saved: SavedJobs) -> JobBoard {
    let board = JobBoard { clock: || CLOCK.get(), ..JobBoard::default() };
    board.configure(jobs, now());
    board.restore(saved, now());
    board.listen(now(), true);
    board
}

fn message(run: u32, sent: u64, outcome: Option<Outcome>) -> Message {
    RunReport { run, sent, outcome, ..RunReport::default() }.encode([0, 0])
}

fn send(board: &JobBoard, message: &Message) -> (BeatFate, Option<Message>) {
    board.receive([0, job_identity("backup")], message)
}

fn succeed(board: &JobBoard, host: &str, run: u32) -> BeatFate {
    let message = message(run, now(), Some(Outcome::SUCCESS));
    board.receive([identity(host), job_identity("backup")], &message).0
}

fn state(board: &JobBoard) -> JobState {
    board.readings(now())[0].status.state
}

#[test]
fn address_has_no_short_name() {
    let board = start(&[job(Some("192.0.2.1"), 5)], SavedJobs::default());
    assert_eq!(
        ["192", "192.0.2.1"].map(|host| succeed(&board, host, 1)),
        [BeatFate::Stranger, BeatFate::Ok]
    );
}

#[test]
fn report_counts_only_for_the_job_of_its_host() {
    let board = start(
        &["db-1.fra", "db-2.fra", "db-2.lon"].map(|host| job(Some(host), 5)),
        SavedJobs::default(),
    );
    let fates = [("db-1", 1), ("db-2.lon", 2), ("db-2", 3), ("db-3", 4)]
        .map(|(host, run)| succeed(&board, host, run));
    assert_eq!(fates, [BeatFate::Ok, BeatFate::Ok, BeatFate::Stranger, BeatFate::Stranger]);
    let states: Vec<_> = board.readings(START).iter().map(|reading| reading.status.state).collect();
    assert_eq!(states, [JobState::Ok, JobState::Pending, JobState::Ok]);
}

#[test]
fn stopped_job_is_found_although_the_monitor_restarts_in_each_period() {
    let mut saved = SavedJobs::default();
    let mut states = Vec::new();
    for run in 0..4 {
        let board = start(&[job(None, 20)], saved);
        if run == 0 {
            succeed(&board, "any", 1);
        }
        wait(4_500);
        board.listen(now(), true);
        states.push(state(&board));
        saved = board.save();
        wait(20_000);
    }
    assert_eq!(states, [JobState::Ok, JobState::Ok, JobState::Missed, JobState::Missed]);
}

#[test]
fn new_rhythm_counts_from_the_reload() {
    let board = start(&[job(None, 3_600)], SavedJobs::default());
    succeed(&board, "any", 1);
    board.configure(&[job(None, 5)], START + 60_000);
    let reading = board.readings(START + 61_000).remove(0);
    assert_eq!(
        (reading.status.state, reading.status.due, reading.record.runs().len()),
        (JobState::Ok, START + 65_000, 1)
    );
}

#[test]
fn report_is_acknowledged_once_it_is_saved() {
    let board = start(&[job(None, 5)], SavedJobs::default());
    let end = message(1, now(), Some(Outcome::Failed));
    assert_eq!(send(&board, &end), (BeatFate::Ok, None));
    assert_eq!(send(&board, &end), (BeatFate::Duplicate, None));
    board.saves.finish(board.version(), false);
    assert_eq!(send(&board, &end).1.map(|ack| ack.flags & UNSAVED), Some(UNSAVED));
    board.saves.finish(board.version(), true);
    assert_eq!(send(&board, &end).1, Some(end.ack()));
}

#[test]
fn output_arrives_in_parts_and_reaches_other_monitors() {
    let [board, peer] = [(); 2].map(|()| start(&[job(None, 5)], SavedJobs::default()));
    let text = "größer ".repeat(113) + "the end";
    let parts = OutputPart::split([0, job_identity("backup")], 7, text.as_bytes());
    let parts: Vec<_> = parts.map(|part| OutputPart::decode(&part.encode()).unwrap()).collect();
    assert_eq!(board.receive_part(&parts[0]), BeatFate::Stale, "before its run");
    let mut end = message(7, now(), Some(Outcome::Failed));
    end.flags |= OUTPUT;
    send(&board, &end);
    board.saves.finish(board.version(), true);
    assert_eq!(send(&board, &end).1.unwrap().flags & OUTPUT, 0);
    assert_eq!(board.receive_part(&parts[1]), BeatFate::Stale, "after a gap");
    for part in &parts {
        assert!(board.records()[0].1.awaits_output(now()));
        let fates = [(); 2].map(|()| board.receive_part(part));
        assert_eq!(fates, [BeatFate::Ok, BeatFate::Duplicate]);
    }
    peer.hear("backup", &board.records()[0].1);
    succeed(&peer, "any", 8);
    let record = peer.records().remove(0).1;
    assert_eq!(record.output_of(&record.runs()[0]), Some(&*text));
    assert!(!board.records()[0].1.awaits_output(now()));
}

#[test]
fn monitor_that_gets_a_job_later_is_told_its_runs_once() {
    let first = start(&[job(None, 3_600)], SavedJobs::default());
    succeed(&first, "any", 1);
    let mut told = SeenRecords::default();
    let mut heard = SeenRecords::default();
    assert_eq!(first.changes(&mut told).len(), 1);
    wait(60_000);
    let second = start(&[job(None, 3_600)], SavedJobs::default());
    let tell = |from: &JobBoard, to: &JobBoard, seen: &mut SeenRecords| {
        let changes = from.changes(seen);
        for (id, record) in &changes {
            to.hear(id, record);
        }
        changes.len()
    };
    let rounds =
        [(); 3].map(|()| tell(&second, &first, &mut heard) + tell(&first, &second, &mut told));
    assert_eq!((rounds, state(&second)), ([2, 1, 0], JobState::Ok));
}

proptest::proptest! {
    #[test]
    fn cached_status_is_that_of_a_new_judgement(events in proptest::collection::vec((0_u8..9, 0_u64..6_000), 1..60)) {
        let board = start(&[job(None, 5)], SavedJobs::default());
        for (run, (event, time)) in (1..).zip(events) {
            match event {
                0 => drop(send(&board, &message(run, now(), None))),
                1 | 2 => drop(send(&board, &message(run, now(), Some(Outcome::Exit(event - 1))))),
                3 => wait(10_000),
                4 => board.set_maintenance(&|_| Some(now()..now() + 2 * time), now()),
                _ => {}
            }
            wait(time);
            board.listen(now(), true);
            let JobReading { job, record, status, .. } = board.readings(now()).remove(0);
            let fresh = crate::JobStatus::of(&job.schedule, &record, &board.current_coverage(), now());
            let facts = |status: crate::JobStatus| (status.state, status.due, status.fault.map(|fault| fault.since));
            proptest::prop_assert_eq!(facts(status), facts(fresh));
        }
    }
}
