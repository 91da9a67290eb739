//! Steps of the wall clock, while the monitor runs and between two runs. The recorder is real; its clock gets an error.

use super::*;
use crate::{roster, roster::Listing};

const HOUR: i64 = 3_600_000;
const YEAR: i64 = 365 * 24 * HOUR;

/// Errors of the clock, ms, one after the other.
const STEPS: [&[i64]; 5] = [
    &[0, -2 * HOUR],
    &[0, 2 * HOUR],
    &[0, YEAR, 0],
    // A machine without a battery for its clock.
    &[0, -50 * YEAR, 0],
    &[0, -HOUR, -2 * HOUR],
];

/// How long each state lasts at least, ms. Only lower limits depend on it.
const PHASE: u64 = 30;

const HOSTS: [&str; 4] = ["dead", "flapping", "well", "late"];

/// Runs a monitor whose clock has each of these errors for a while. "dead" is down throughout, "flapping" once for each error, and
/// "late" is added during the second.
fn run(errors: &[i64], restarts: bool, folder: &Path) -> Arc<Live> {
    let mut running: Option<(Arc<Live>, History)> = None;
    for (phase, &error) in errors.iter().enumerate() {
        let (live, history) = match running.take() {
            Some((live, history)) if !restarts => {
                live.extensions.board::<crate::HistoryBoard>().clock.error.store(error, Relaxed);
                (live, history)
            }
            earlier => {
                if let Some((_, history)) = earlier {
                    history.close();
                }
                let live = live(&HOSTS);
                live.extensions.board::<crate::HistoryBoard>().clock.error.store(error, Relaxed);
                // As a new process finds it.
                live.extensions.board::<crate::HistoryBoard>().clock.forget();
                HistoryEnd::read(folder).unwrap().restore(&live);
                for (host, state) in (0..).zip([State::Dead, State::Up, State::Up, State::Up]) {
                    change(&live, host, state);
                }
                let history = record(&live, folder);
                while !live.extensions.board::<crate::HistoryBoard>().has_begun.load(Relaxed) {
                    thread::yield_now();
                }
                (live, history)
            }
        };
        let listed = if phase == 0 { &HOSTS[..3] } else { &HOSTS };
        let fleet = self::live(listed).fleet.load_full();
        let [members, _] = Listing::of(&fleet, &Arc::default());
        let now = live.extensions.board::<crate::HistoryBoard>().clock.read().steady();
        members.record(&roster::folder(folder), MOST, now).unwrap();
        // The recorder follows a step after its next event at the latest.
        for state in [State::Overloaded, State::Up, State::Dead, State::Up] {
            change(&live, 1, state);
            until_recorded(&live, folder);
            thread::sleep(Duration::from_millis(PHASE));
        }
        running = Some((live, history));
    }
    let (live, history) = running.unwrap();
    history.close();
    live
}

fn each_case(check: impl Fn(&[i64], &Live, &Path, &str)) {
    for (errors, restarts) in STEPS.into_iter().flat_map(|errors| [(errors, false), (errors, true)])
    {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join(FOLDER);
        let live = run(errors, restarts, &folder);
        check(errors, &live, &folder, &format!("{errors:?}, restarts: {restarts}"));
    }
}

#[test]
fn report_counts_each_outage_once_and_at_its_length_whatever_the_clock_does() {
    let began = Instant::now();
    each_case(|errors, live, folder, case| {
        let now = live.extensions.board::<crate::HistoryBoard>().clock.read().now();
        let phases = errors.len() as u64;
        let all = availability(live, folder, 0..now).unwrap();
        let [dead, flapping, well, late] =
            HOSTS.map(|host| all.get(host).copied().unwrap_or_default());
        let least = 3 * PHASE * phases;
        let most = began.elapsed().as_millis() as u64;
        assert!(
            dead.outages == 1 && dead.up == 0 && (least..most).contains(&dead.down),
            "{case}: {dead:?}"
        );
        assert!(
            flapping.outages == phases && flapping.down >= (PHASE - 1) * phases,
            "{case}: {flapping:?}"
        );
        assert!(well.down == 0 && (least..most).contains(&well.up), "{case}: {well:?}");
        assert!((3 * PHASE * (phases - 1)..well.up).contains(&late.up), "{case}: {late:?}");
    });
}

#[test]
fn events_are_found_in_order_and_by_the_time_that_the_clock_showed() {
    each_case(|errors, live, folder, case| {
        let deaths = |time: Range<u64>| {
            let is_death =
                |event: &PastEvent| &*event.target == "flapping" && event.to == Some(State::Dead);
            find(folder, u64::MAX, time, 100, is_death).unwrap().events
        };
        let all = deaths(0..u64::MAX);
        assert!(
            all.len() == errors.len() && all.is_sorted_by(|newer, older| newer.id > older.id),
            "{case}: {all:?}"
        );
        for &error in errors {
            let shown = now().saturating_add_signed(error);
            let expected = errors.iter().filter(|&&other| other == error).count();
            assert_eq!(deaths(shown - 600_000..shown + 1).len(), expected, "{case}: {error}");
        }
        let was_set_back = !errors.is_sorted();
        assert_eq!(
            live.extensions.board::<crate::HistoryBoard>().is_in_order_since(0),
            !was_set_back,
            "{case}"
        );
    });
}

#[test]
fn events_are_numbered_after_those_of_a_run_whose_clock_was_ahead() {
    let folder = tempfile::tempdir().unwrap();
    let ahead = live(&["a"]);
    ahead.events.continue_after((now() + YEAR as u64) * 1_000);
    let history = record(&ahead, folder.path());
    change(&ahead, 0, State::Dead);
    until(folder.path(), 1);
    history.close();
    let next = live(&["a"]);
    HistoryEnd::read(folder.path()).unwrap().restore(&next);
    assert!(next.events.sequence() > ahead.events.sequence());
}
