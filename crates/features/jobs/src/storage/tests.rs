use std::path::PathBuf;

use heartprobe_agent::beats::job::Outcome;

use super::*;
use crate::{JobState, board::HttpReport, job::Job};

fn job(number: usize) -> Arc<Job> {
    Job::sample(&format!("job-{number}"), 3_600).into()
}

fn start(folder: &Path, jobs: usize) -> (JobBoard, JobFiles) {
    let board = JobBoard::default();
    board.configure(&(0..jobs).map(job).collect::<Vec<_>>(), clock::unix_millis());
    if let Some(saved) = read_files(folder) {
        board.restore(saved, clock::unix_millis());
    }
    (board, JobFiles::new())
}

fn report(board: &JobBoard, outcome: Outcome) {
    board
        .receive_request(
            job(0).identity(),
            HttpReport { random: 1, outcome: Some(outcome), ..HttpReport::default() },
        )
        .unwrap();
}

fn state_after_restart(folder: &Path) -> JobState {
    start(folder, 1).0.readings(clock::unix_millis())[0].status.state
}

/// Keeps this thread from creating the new versions of both files, as a full disk does. Returns the obstacles.
fn fill_disk(folder: &Path) -> [PathBuf; 2] {
    let thread = fs::read_link("/proc/thread-self").unwrap();
    let thread = thread.file_name().unwrap().display();
    let paths = [ALL.name, RECENT.name].map(|name| folder.join(format!("{name}.{thread}.new")));
    for path in &paths {
        fs::create_dir(path).unwrap();
    }
    paths
}

#[test]
fn results_are_saved_on_a_full_disk_also_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let (board, mut files) = start(folder.path(), 1);
    report(&board, Outcome::SUCCESS);
    files.save(folder.path(), &board, false).unwrap();
    let obstacles = fill_disk(folder.path());
    report(&board, Outcome::Failed);
    files.save(folder.path(), &board, false).unwrap();
    let (board, mut files) = start(folder.path(), 1);
    files.save(folder.path(), &board, false).unwrap();
    assert_eq!(state_after_restart(folder.path()), JobState::Failed);

    for obstacle in obstacles {
        fs::remove_dir(obstacle).unwrap();
    }
    report(&board, Outcome::SUCCESS);
    files.save(folder.path(), &board, false).unwrap();
    assert_eq!(state_after_restart(folder.path()), JobState::Ok);
}

#[test]
fn one_report_among_many_jobs_rewrites_only_the_small_file() {
    let folder = tempfile::tempdir().unwrap();
    let (board, mut files) = start(folder.path(), FEW + 1);
    files.save(folder.path(), &board, false).unwrap();
    let all = || fs::read(folder.path().join(ALL.name)).unwrap();
    let before = all();
    report(&board, Outcome::Failed);
    files.save(folder.path(), &board, false).unwrap();
    assert_eq!(all(), before);
    let saved = read_files(folder.path()).unwrap();
    assert_eq!((saved.records.len(), saved.is_same_boot, saved.was_killed), (FEW + 1, true, true));
    assert_eq!(state_after_restart(folder.path()), JobState::Failed);
}

#[test]
fn file_of_0_2_0_from_the_future_is_read_and_outranks_the_small_file() {
    let folder = tempfile::tempdir().unwrap();
    let (board, mut files) = start(folder.path(), FEW + 1);
    for _ in 0..2 {
        report(&board, Outcome::SUCCESS);
        files.save(folder.path(), &board, false).unwrap();
    }
    let time = clock::unix_millis() + 7_200_000;
    let run =
        serde_json::json!({"id": 5, "sent": time, "started": null, "ended": [time, {"exit": 3}]});
    let record = serde_json::json!({"rhythm": "every 1h", "since": time - 1, "last_success": null, "runs": [run], "dropped": time});
    let old = serde_json::json!({"format": 1, "coverage": {"time": {"start": 1, "end": time}, "gaps": []}, "records": {"job-0": record}});
    ALL.replace(folder.path(), &|file| write!(file, "{old}")).unwrap();
    let (board, _) = start(folder.path(), 1);
    let status = board.readings(clock::unix_millis()).remove(0).status;
    assert_eq!(status.state, JobState::Failed);
    assert!(status.due < time, "it is due an hour from now");
}

/// Lets the monitor listen for another second, and returns until when.
fn listen(board: &JobBoard, files: &mut JobFiles, folder: &Path) -> u64 {
    let until = board.current_coverage().end().max(clock::unix_millis()) + 1_000;
    board.listen(until, true);
    files.save(folder, board, false).unwrap();
    until
}

fn listened_until(folder: &Path) -> u64 {
    read_files(folder).unwrap().coverage.end()
}

#[test]
fn idle_monitor_saves_until_when_it_listened_without_rewriting_the_records() {
    for jobs in [1, FEW + 1] {
        let folder = tempfile::tempdir().unwrap();
        let records = || [ALL, RECENT].map(|file| fs::read(folder.path().join(file.name)).unwrap());
        let (board, mut files) = start(folder.path(), jobs);
        for outcome in [Outcome::SUCCESS, Outcome::Failed] {
            report(&board, outcome);
            assert_eq!(listen(&board, &mut files, folder.path()), listened_until(folder.path()));
            let before = records();
            for _ in 0..3 {
                assert_eq!(
                    listen(&board, &mut files, folder.path()),
                    listened_until(folder.path())
                );
            }
            assert_eq!(records(), before);
        }
        assert_eq!(state_after_restart(folder.path()), JobState::Failed);
        assert!(read_files(folder.path()).unwrap().was_killed);
        files.save(folder.path(), &board, true).unwrap();
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
    }
}

#[test]
fn outage_of_an_idle_monitor_survives_a_kill() {
    let folder = tempfile::tempdir().unwrap();
    let (board, mut files) = start(folder.path(), 1);
    let from = listen(&board, &mut files, folder.path());
    board.listen(from, false);
    let until = listen(&board, &mut files, folder.path());
    let saved = read_files(folder.path()).unwrap();
    assert_eq!(saved.coverage.outages(), std::slice::from_ref(&(from..until)));
}

#[test]
fn records_are_rewritten_if_the_coverage_cannot_be_saved_alone() {
    let folder = tempfile::tempdir().unwrap();
    for path in COVERAGE.paths(folder.path()) {
        fs::create_dir(path).unwrap();
    }
    let (board, mut files) = start(folder.path(), 1);
    for _ in 0..3 {
        assert_eq!(listen(&board, &mut files, folder.path()), listened_until(folder.path()));
    }
}

#[test]
fn kill_does_not_excuse_a_missed_run() {
    let folder = tempfile::tempdir().unwrap();
    let (board, mut files) = start(folder.path(), 1);
    report(&board, Outcome::SUCCESS);
    let mut now = listen(&board, &mut files, folder.path());
    while board.readings(now)[0].status.state != JobState::Missed {
        now += 5_000;
        board.listen(now, true);
    }
    files.save(folder.path(), &board, false).unwrap();
    assert_eq!(listened_until(folder.path()), now);
}
