mod clock_steps;

use std::{cell::Cell, time::Duration};

use heartprobe_time::calendar::TimeZone;

use super::*;
use crate::{JobState, Rhythm};

const START: u64 = 1_767_225_600_000;

fn job(host: Option<&str>, seconds: u64) -> Arc<Job> {
    let grace = Duration::from_secs(3);
    Arc::new(Job {
        name: "backup".into(),
        host: host.map(Into::into),
        schedule: JobSchedule {
            rhythm: Rhythm::Every(Duration::from_secs(seconds)),
            zone: TimeZone::UTC,
            grace,
            max_duration: grace,
        },
        severity: Severity::Critical,
        labels: [].into(),
    })
}

thread_local! {
    static CLOCK: Cell<WallClock> = const { Cell::new(WallClock { now: START, boot: START.cast_signed() }) };
}

fn now() -> u64 {
    CLOCK.get().now
}

/// Lets so many ms pass.
fn wait(time: u64) {
    CLOCK.set(WallClock {
        now: now() + time,
        ..CLOCK.get()
    });
}

/// Starts a monitor in virtual time.
fn start(jobs: &[Arc<Job>], saved: SavedJobs) -> JobBoard {
    let board = JobBoard {
        clock: || CLOCK.get(),
        ..JobBoard::default()
    };
    board.configure(jobs, now());
    board.restore(saved, now());
    board.listen(now(), true);
    board
}

fn message(run: u32, sent: u64, outcome: Option<Outcome>) -> Message {
    RunReport {
        run,
        sent,
        outcome,
        duration: None,
    }
    .encode([0, 0])
}

fn send(board: &JobBoard, message: &Message) -> (BeatFate, Option<Message>) {
    board.receive([0, job_identity("backup")], message)
}

fn succeed(board: &JobBoard, host: &str, run: u32) -> BeatFate {
    let message = message(run, now(), Some(Outcome::SUCCESS));
    board
        .receive([identity(host), job_identity("backup")], &message)
        .0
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
    assert_eq!(
        fates,
        [
            BeatFate::Ok,
            BeatFate::Ok,
            BeatFate::Stranger,
            BeatFate::Stranger
        ]
    );
    let states: Vec<_> = board
        .readings(START)
        .iter()
        .map(|reading| reading.status.state)
        .collect();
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
    assert_eq!(
        states,
        [
            JobState::Ok,
            JobState::Ok,
            JobState::Missed,
            JobState::Missed
        ]
    );
}

#[test]
fn new_rhythm_counts_from_the_reload() {
    let board = start(&[job(None, 3_600)], SavedJobs::default());
    succeed(&board, "any", 1);
    board.configure(&[job(None, 5)], START + 60_000);
    let reading = board.readings(START + 61_000).remove(0);
    assert_eq!(
        (
            reading.status.state,
            reading.status.due,
            reading.record.runs().len()
        ),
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
    assert_eq!(
        send(&board, &end).1.map(|ack| ack.flags & UNSAVED),
        Some(UNSAVED)
    );
    board.saves.finish(board.version(), true);
    assert_eq!(send(&board, &end).1, Some(end.ack()));
}
