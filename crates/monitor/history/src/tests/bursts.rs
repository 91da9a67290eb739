//! More events at once than the recorder takes.

use super::*;
use crate::{backlog::Backlog, recorder::was_suspended};

const HOSTS: u32 = 3_000;

/// Starts to record a fleet that is up, with a history of `most` bytes.
fn start(folder: &Path, most: u64) -> (Arc<Live>, History) {
    let names: Vec<_> = (0..HOSTS).map(|host| host.to_string()).collect();
    let live = live(&names.iter().map(String::as_str).collect::<Vec<_>>());
    change_all(&live, &[State::Up]);
    let path = folder.to_owned();
    let history =
        History::start(live.clone(), &MonitorMetrics::new(), HistoryFolder { path, most });
    change(&live, 0, State::Critical);
    until(folder, 1);
    change(&live, 0, State::Up);
    until_recorded(&live, folder);
    (live, history.unwrap())
}

fn change_all(live: &Live, states: &[State]) {
    for &state in states {
        (0..HOSTS).for_each(|host| change(live, host, state));
        // So that each state has a length.
        thread::sleep(Duration::from_millis(2));
    }
}

/// Changes all hosts while the recorder cannot run, because it waits for the clock.
fn burst(live: &Live, states: &[State]) {
    let board = live.extensions.board::<HistoryBoard>();
    board.clock.change(|_| change_all(live, states));
}

/// Returns how many gaps the history has after its beginning.
fn gaps(folder: &Path) -> usize {
    let mut gaps = 0;
    for file in files(folder).unwrap() {
        let count = |record| {
            if let Record::Start { at, known_until } = record {
                gaps += usize::from((1..at).contains(&known_until));
            }
        };
        file.visit(count).unwrap();
    }
    gaps
}

#[test]
fn slow_recorder_loses_no_outage() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("events");
    let since = now();
    // The burst fills more than a file, and more than one write.
    let (live, history) = start(&path, 8 << 20);
    let outages = [State::Critical, State::Dead, State::Up].repeat(4);
    burst(&live, &outages[..11]);
    until_recorded(&live, &path);
    history.close();
    let hosts = availability(&live, &path, since..now() + 1).unwrap();
    let complete = hosts.values().filter(|host| host.outages == 4);
    assert_eq!((complete.count(), gaps(&path)), (HOSTS as usize, 0));
}

#[test]
fn overflow_is_one_gap_after_which_the_verdicts_are_right() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("events");
    let (live, history) = start(&path, 4 << 20);
    // The recorder may take one write and one full backlog before it waits for the clock.
    burst(&live, &[State::Dead, State::Up].repeat(12));
    let deadline = Instant::now() + Duration::from_secs(20);
    while gaps(&path) == 0 {
        assert!(Instant::now() < deadline);
        thread::sleep(Duration::from_millis(20));
    }
    change(&live, 7, State::Dead);
    until_recorded(&live, &path);
    history.close();
    let unwell = HistoryEnd::read(&path).unwrap().unwell;
    let unwell: Vec<_> = unwell.keys().map(ToString::to_string).collect();
    assert_eq!((unwell, gaps(&path)), (vec!["web 7".to_owned()], 1));
}

#[test]
fn late_tick_is_no_gap_if_the_monitor_ran_meanwhile() {
    const SECOND: u64 = 1_000_000_000;
    let live = live(&["a"]);
    let mut backlog = Backlog::open(&live, MOST);
    let before = clock::monotonic();
    change(&live, 0, State::Dead);
    let after = clock::monotonic();
    let around = before.saturating_sub(4 * SECOND)..after + 4 * SECOND;
    assert!(!was_suspended(around, &mut backlog));
    assert!(was_suspended(after..after + 8 * SECOND, &mut backlog));
    assert!(!was_suspended(after..after + SECOND, &mut backlog));
}
