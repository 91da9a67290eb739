//! Every result counts, whatever its run is called.

use super::*;

const FAILURE: Option<Outcome> = Some(Outcome::Exit(2));
const SUCCESS: Option<Outcome> = Some(Outcome::SUCCESS);

#[test]
fn run_with_a_reused_name_counts_on_all_monitors() {
    let [mut by_http, mut by_udp, mut peer] = [(); 3].map(|()| Trial::cron("0 * * * *"));
    by_udp.run = 7;
    for hour in 0..50 {
        let (time, end, expected) = match hour % 2 {
            0 => (hour * HOUR, SUCCESS, "ok"),
            _ => (hour * HOUR, FAILURE, "failed: failed with status 2"),
        };
        by_udp.sent = START + time;
        for (time, outcome) in [(time, None), (time + MINUTE, end)] {
            by_http.record.receive_request(Some(7), 1, outcome, START + time);
            by_udp.report(time, outcome);
        }
        peer.record.merge(&by_http.record);
        for job in [&by_http, &by_udp, &peer] {
            assert_eq!(job.says(time + MINUTE), expected, "hour {hour}");
            assert_eq!(job.record.latest().0.and_then(Run::duration), Some(MINUTE));
        }
    }
}

#[test]
fn names_pair_the_ends_of_overlapping_runs_with_their_starts() {
    let mut record = JobRecord::default();
    for (second, name, outcome) in [
        (0, 1, None),
        (1, 2, None),
        (5, 1, SUCCESS),
        (9, 2, FAILURE),
        (20, 3, SUCCESS),
        (21, 3, None),
    ] {
        record.receive_request(Some(name), 9, outcome, START + second * 1_000);
    }
    let durations: Vec<_> = record.runs().iter().map(Run::duration).collect();
    assert_eq!(durations, [Some(5_000), Some(8_000), Some(0)]);
}

#[test]
fn failure_wins_if_two_monitors_got_different_results_for_a_run() {
    let mut one = Trial::cron("0 * * * *");
    one.start(0);
    let mut two = one.clone();
    one.report(MINUTE, SUCCESS);
    two.report(MINUTE, FAILURE);
    two.record.merge(&one.record);
    one.record.merge(&two.record);
    assert_eq!([one.says(MINUTE), two.says(MINUTE)], ["failed: failed with status 2"; 2]);
}

#[test]
fn failure_is_taken_from_a_monitor_whose_clock_is_behind() {
    let [mut own, mut behind] = [(); 2].map(|()| Trial::cron("* * * * *"));
    for minute in 0..30 {
        own.succeed_without_start(minute * MINUTE);
    }
    behind.record.receive_request(None, 99, FAILURE, START + 30 * MINUTE - 2 * HOUR);
    own.record.merge(&behind.record.shifted(2 * HOUR.cast_signed()));
    assert_eq!(own.says(30 * MINUTE), "failed: failed with status 2");
}

#[test]
fn retried_end_is_no_new_run_but_the_next_end_with_its_name_is() {
    let every = Trial::new(Rhythm::Every(Duration::from_mins(1)));
    for mut job in [every, Trial::cron("* * * * *")] {
        let run = job.record.receive_request(Some(7), 1, FAILURE, START);
        for (name, outcome, delay, expected) in [
            (Some(7), FAILURE, 12_000, Some(run)),
            (Some(7), FAILURE, 59_000, None),
            (Some(7), SUCCESS, 1_000, None),
            (Some(7), None, 1_000, None),
            (Some(8), FAILURE, 1_000, None),
            (None, FAILURE, 1_000, None),
        ] {
            let report = crate::board::HttpReport { name, outcome, ..Default::default() };
            let repeated = job.record.repeated_end(&report, &job.schedule, START + delay);
            assert_eq!(repeated, expected, "{report:?} after {delay} ms");
        }
    }
}

#[test]
fn refusal_explains_a_missed_run_on_all_monitors() {
    let [mut own, mut peer] = [(); 2].map(|()| Trial::cron("0 * * * *"));
    own.record.refuse("invalid URL", START + HOUR);
    peer.record.merge(&own.record);
    assert!(peer.says(3 * HOUR).ends_with("; its last request was refused (invalid URL)"));
    peer.run(3 * HOUR, 0);
    assert!(!peer.says(6 * HOUR).contains("refused") && peer.record.refusal().is_some());
    for hour in 4..24 {
        peer.run(hour * HOUR, 0);
    }
    assert_eq!(peer.record.refusal(), None);
}
