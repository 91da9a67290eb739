use std::{
    fs::{self, File},
    io::Write as _,
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
    thread,
    time::{Duration, Instant, SystemTime},
};

use heartprobe_fleet::{Fleet, Name, Target, TargetId};
use heartprobe_live::{events::Event, verdicts::Verdict};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::{clock, clock::unix_millis as now};
use heartprobe_rows::table::Table;
use heartprobe_verdicts::{availability::Availability, cause::Cause};
use probe_common::index::TargetIndex;

use super::{
    files::{HistoryWriter, files},
    *,
};

mod bursts;
mod steps;

/// How large it can become, bytes.
const MOST: u64 = 256 << 10;

/// Returns a monitor that probes these targets.
fn live(names: &[&str]) -> Arc<Live> {
    let target =
        |name: &&str| Some(Target { name: Name::Given((**name).into()), ..Target::default() });
    let table = Table::in_memory(names.len() as u32).unwrap();
    let live = Live::new(Arc::new(table), names.len(), 1);
    live.fleet.store(Arc::new(Fleet::of_group("web", names.iter().map(target).collect())));
    live.observed.probers.set_settled(0, 1);
    for target in 0..names.len() as u32 {
        publish(&live, target, [None, Some(State::Pending)]);
    }
    live.observed.probers.set_published(1);
    Arc::new(live)
}

/// Changes the state of a target as the publisher does.
fn change(live: &Live, target: u32, to: State) {
    let index = TargetIndex(target);
    let from = live.published.verdicts.get(index).state();
    let verdict = Verdict::new(to, &Cause::Missed(3), clock::monotonic());
    live.published.verdicts.set(index, verdict);
    publish(live, target, [Some(from), Some(to)]);
}

fn publish(live: &Live, target: u32, [from, to]: [Option<State>; 2]) {
    let fleet = live.fleet.load();
    let target = fleet.target(TargetIndex(target)).unwrap();
    live.events.publish(Event {
        sequence: 0,
        at: clock::monotonic(),
        time: clock::realtime(),
        subject: Subject::Target(fleet.id_of(target)),
        labels: Default::default(),
        from,
        to,
        cause: Cause::Missed(3),
        is_flapping: false,
        is_restated: false,
        address: None,
    });
}

fn record(live: &Arc<Live>, folder: &Path) -> History {
    let folder = HistoryFolder { path: folder.to_owned(), most: MOST };
    History::start(live.clone(), &MonitorMetrics::new(), folder).unwrap()
}

/// Waits until the history has so many events, and returns them as target and new state.
fn until(folder: &Path, count: usize) -> Vec<(String, Option<State>)> {
    let start = Instant::now();
    loop {
        let found = find(folder, u64::MAX, 0..u64::MAX, 100, |_| true).unwrap();
        let found = found.events;
        if found.len() >= count {
            let ids = found.iter().map(|event| event.id);
            assert!(ids.is_sorted_by(|newer, older| newer > older), "{found:?}");
            let found = found.iter();
            return found.map(|event| (event.target.to_string(), event.to)).collect();
        }
        assert!(start.elapsed() < Duration::from_secs(20), "{found:?}");
        thread::sleep(Duration::from_millis(5));
    }
}

/// Returns the availability of each target in a window that ends now.
fn availability(
    live: &Live,
    folder: &Path,
    window: Range<u64>,
) -> io::Result<HashMap<String, Availability>> {
    let snapshot = live.snapshot();
    let now = window.end;
    let mut all = HashMap::new();
    let history = FleetHistory::read(folder, &snapshot, &window, now)?;
    for Cohort { targets, periods } in history.cohorts(&snapshot) {
        for number in targets {
            let name = history.numbers().id(number).target.to_string();
            let sum: &mut Availability = all.entry(name).or_default();
            for period in &periods {
                *sum += period.availability;
            }
        }
    }
    Ok(all)
}

/// Waits until the newest event is on disk.
fn until_recorded(live: &Live, folder: &Path) {
    let last = live.events.sequence();
    let is_last = |event: &PastEvent| event.id == last;
    let start = Instant::now();
    let find = || find(folder, u64::MAX, 0..u64::MAX, 1, is_last).unwrap();
    while find().events.is_empty() {
        assert!(start.elapsed() < Duration::from_secs(20));
        thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn events_survive_a_crash_during_a_write() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("events");
    let first = live(&["a", "b"]);
    change(&first, 0, State::Dead);
    let history = record(&first, &path);
    // It was dead before anything was recorded.
    assert_eq!(until(&path, 1), [("a".into(), Some(State::Dead))]);
    change(&first, 1, State::Critical);
    until(&path, 2);
    history.close();
    let file = fs::read_dir(&path).unwrap().next().unwrap().unwrap().path();
    let mut torn = File::options().append(true).open(file).unwrap();
    torn.write_all(b"half a record").unwrap();
    // It does not run for a second.
    let killed = SystemTime::now() - Duration::from_secs(1);
    torn.set_modified(killed).unwrap();

    let next = live(&["a", "b"]);
    change(&next, 1, State::Dead);
    let history = record(&next, &path);
    let dead = |name: &str| (name.to_owned(), Some(State::Dead));
    let critical = ("b".to_owned(), Some(State::Critical));
    assert_eq!(until(&path, 3), [dead("b"), critical, dead("a")]);
    history.close();
}

#[test]
fn files_of_another_format_are_set_aside() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    let start = Record::Start { at: 2, known_until: 0 };
    let damaged = [&b"damage\0"[..], &start.encode().unwrap()].concat();
    let others = [("1", &b"HP2\0\0\x07events"[..]), ("3", b"{\"version\": 2}\n")];
    for (name, bytes) in others.into_iter().chain([("2", &damaged[..])]) {
        fs::write(file(&format!("{name}.events")), bytes).unwrap();
    }
    let (mut writer, _) = HistoryWriter::open(folder.path(), 0, 4).unwrap();
    assert_eq!(fs::read(file("2.events")).unwrap(), damaged);
    writer.begin(&start.encode().unwrap(), 5).unwrap();
    for (name, bytes) in others {
        assert_eq!(fs::read(file(&format!("{name}.unusable"))).unwrap(), bytes);
    }
}

#[test]
fn outage_ends_that_was_over_before_the_history_went_on() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let first = live(&["a", "b"]);
    let history = record(&first, path);
    change(&first, 0, State::Dead);
    change(&first, 1, State::Dead);
    until(path, 2);
    history.close();
    let next = live(&["a", "b"]);
    change(&next, 0, State::Up);
    let history = record(&next, path);
    assert_eq!(until(path, 3)[0], ("a".into(), Some(State::Up)));
    history.close();
    let unwell: Vec<_> = HistoryEnd::read(path).unwrap().unwell.into_iter().collect();
    let b = Subject::Target(TargetId { group: "web".into(), target: "b".into() });
    assert_eq!(unwell, [(b, State::Dead)]);
}

#[test]
fn removed_history_is_noticed_and_a_new_one_starts() {
    let folder = tempfile::tempdir().unwrap();
    let [path, elsewhere] = ["events", "moved"].map(|name| folder.path().join(name));
    let open = || HistoryWriter::open(&path, MOST, now()).unwrap().0;
    let changes: [fn(&Path, &Path) -> io::Result<()>; 2] =
        [|path, _| fs::remove_dir_all(path), |path, to| fs::rename(path, to)];
    for vanish in changes {
        let mut writer = open();
        writer.write(b"a record").unwrap();
        writer.mark_complete(now()).unwrap();
        vanish(&path, &elsewhere).unwrap();
        assert!(writer.mark_complete(now()).is_err());
        let report = availability(&live(&["a"]), &path, 0..now());
        assert_eq!(report.unwrap_err().to_string(), "there is none");
        let next = open();
        next.mark_complete(now()).unwrap();
        assert!(writer.mark_complete(now()).is_err(), "it has a file of its own");
    }
}

#[test]
fn ongoing_outages_are_known_after_old_files_are_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let live = live(&["a", "b", "c"]);
    let history = record(&live, path);
    change(&live, 0, State::Dead);
    until(path, 1);
    let oldest = || files(path).unwrap()[0].begun;
    let first = oldest();
    while oldest() == first {
        for _ in 0..500 {
            change(&live, 1, State::Critical);
            change(&live, 1, State::Up);
        }
        until_recorded(&live, path);
    }
    history.close();
    let sizes = fs::read_dir(path).unwrap();
    let sizes = sizes.map(|file| file.unwrap().metadata().unwrap().len());
    assert!(sizes.sum::<u64>() <= MOST);

    let window = files(path).unwrap()[0].begun..now();
    let length = window.end - window.start;
    let read = || availability(&live, path, window.clone());
    let known = read().unwrap();
    let [a, b, c] = ["a", "b", "c"].map(|name| known[name]);
    assert!(a.up == 0 && a.down.abs_diff(length) <= 100 && a.outages == 1, "{a:?}");
    assert!(b.down == 0 && b.up > 0, "{b:?}");
    assert!(c.unknown.abs_diff(length) <= 100, "nobody has ever heard of it: {c:?}");
    live.extensions.board::<crate::HistoryBoard>().has_begun.store(false, Relaxed);
    let c = read().unwrap()["c"];
    assert!(c.unknown == 0 && c.up > 0, "who is pending after a restart was well before: {c:?}");
}

#[test]
fn target_counts_since_it_is_configured_and_only_while_the_monitor_runs() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let first = live(&["well", "dead"]);
    let history = record(&first, path);
    change(&first, 1, State::Dead);
    until(path, 1);
    history.close();
    // It ran for an hour, until a minute ago.
    let now = now();
    let minute = 60_000;
    let start = Record::Start { at: now - 61 * minute, known_until: 0 };
    let dead = PastEvent {
        id: 1,
        time: now - 31 * minute,
        from: Some(State::Up),
        ..find(path, u64::MAX, 0..u64::MAX, 1, |_| true).unwrap().events.remove(0)
    };
    let records = [start, Record::Event(dead)].map(|record| record.encode().unwrap());
    fs::remove_file(files(path).unwrap()[0].to_string()).unwrap();
    let file = path.join(format!("{}.events", now - 61 * minute));
    fs::write(&file, records.concat()).unwrap();
    let stopped = SystemTime::now() - Duration::from_mins(1);
    File::options().append(true).open(file).unwrap().set_modified(stopped).unwrap();

    let next = live(&["well", "dead", "new", "new and dead"]);
    let new =
        ["new", "new and dead"].map(|name| TargetId { group: "web".into(), target: name.into() });
    next.last_run.new_targets.set(new.into()).unwrap();
    for target in [0, 2] {
        change(&next, target, State::Up);
    }
    // It is so since the last run.
    let since = clock::monotonic().saturating_sub(31 * minute * 1_000_000);
    let verdict = Verdict::new(State::Dead, &Cause::Missed(3), since);
    next.published.verdicts.set(TargetIndex(1), verdict);
    change(&next, 3, State::Dead);
    let history = record(&next, path);
    until(path, 2);
    history.close();

    let window = now - 90 * minute..clock::unix_millis();
    let known = availability(&next, path, window).unwrap();
    let minutes = ["well", "dead", "new", "new and dead"].map(|target| {
        let of = known.get(target).copied().unwrap_or_default();
        [of.up, of.down, of.unknown].map(|time| (time as f64 / minute as f64).round())
    });
    assert_eq!(minutes, [[60.0, 0.0, 0.0], [30.0, 30.0, 0.0], [0.0; 3], [0.0; 3]]);
}

#[test]
fn next_page_needs_no_newer_files() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let live = live(&["a"]);
    let history = record(&live, path);
    change(&live, 0, State::Dead);
    until(path, 1);
    while files(path).unwrap().len() < 3 {
        for _ in 0..100 {
            change(&live, 0, State::Critical);
            change(&live, 0, State::Up);
        }
        until_recorded(&live, path);
    }
    history.close();
    let page = |file, before: u64, most| {
        let is_older = |event: &PastEvent| event.id < before;
        find(path, file, 0..u64::MAX, most, is_older).unwrap()
    };
    let all = page(u64::MAX, u64::MAX, usize::MAX).events;
    let mut file = Some(u64::MAX);
    let mut found = Vec::<PastEvent>::new();
    while let Some(newest) = file {
        for newer in files(path).unwrap().iter().filter(|old| old.begun > newest) {
            fs::remove_file(newer.to_string()).unwrap();
        }
        let before = found.last().map_or(u64::MAX, |last| last.id);
        let next = page(newest, before, 70);
        file = next.file;
        found.extend(next.events);
    }
    assert_eq!(found, all);
}
