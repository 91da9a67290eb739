//! Which outages excuse a missing report.

use super::*;

/// A nightly job after three runs of 20 minutes.
fn regular(is_by_http: bool) -> Trial {
    let mut job = Trial::cron("0 2 * * *");
    for day in 0..4 {
        let time = day * DAY + 2 * HOUR;
        if is_by_http {
            job.record.receive_request(None, day as u32 + 1, None, START + time);
            job.record.receive_request(None, 9, Some(Outcome::SUCCESS), START + time + 20 * MINUTE);
        } else {
            job.run(time, 0);
        }
    }
    job
}

#[test]
fn short_restart_hides_neither_a_hung_nor_a_stopped_job() {
    let mut hung = Trial::new(Rhythm::Every(Duration::from_hours(30 * 24)));
    let mut stopped = hung.clone();
    hung.start(0);
    hung.outage(3_000, 8_000);
    assert_eq!(hung.says(3 * HOUR), "overrun: has run for 3 h");
    stopped.succeed_without_start(0);
    stopped.outage(30 * DAY, 8_000);
    assert!(stopped.says(30 * DAY + HOUR).starts_with("missed"));
}

#[test]
fn missing_end_is_excused_only_where_the_job_usually_ends() {
    let start = 4 * DAY + 2 * HOUR;
    for (is_by_http, after, length, expected) in [
        (false, 20 * MINUTE, MINUTE, "running"),
        (false, 20 * MINUTE, 2_000, "overrun"),
        (true, 20 * MINUTE, 2_000, "running"),
        (true, 3_000, 2_000, "overrun"),
        (false, MINUTE, 5 * MINUTE, "overrun"),
        (false, HOUR, HOUR, "overrun"),
    ] {
        let mut job = regular(is_by_http);
        if is_by_http {
            job.record.receive_request(None, 9, None, START + start);
        } else {
            job.start(start);
        }
        job.outage(start + after, length);
        let said = job.says(start + 12 * HOUR);
        assert!(said.starts_with(expected), "{is_by_http} {after} {length}: {said}");
        assert!(job.says(start + DAY + HOUR).contains(':'), "the next run is demanded");
    }
}

#[test]
fn missing_run_is_excused_only_where_the_job_usually_starts() {
    let due = 4 * DAY + 2 * HOUR;
    let after = |from, time| {
        let mut job = regular(false);
        job.outage(from, 30 * MINUTE);
        job.says(time)
    };
    assert_eq!(after(due - MINUTE, due + 12 * HOUR), "ok");
    assert!(after(due + 5 * MINUTE, due + HOUR).starts_with("missed"));
}

#[test]
fn end_is_awaited_if_only_the_start_was_lost() {
    let mut job = regular(false);
    let due = 4 * DAY + 2 * HOUR;
    job.outage(due - MINUTE, 2 * MINUTE);
    assert_eq!(job.says(due + 3 * HOUR), "ok");
    assert_eq!(job.says(due + 3 * HOUR + MINUTE), "missed: did not start at 02:00 UTC");
}

#[test]
fn time_between_the_last_save_and_a_kill_makes_no_outage_long() {
    let after = |restart| {
        let mut job = Trial::cron("0 2 * * *");
        job.start(2 * HOUR);
        job.coverage.extend(START + 2 * HOUR, true);
        job.coverage.doubt_end(START + 2 * HOUR + restart, 6_000);
        job.coverage.extend(START + 2 * HOUR + restart + 1_000, false);
        job.says(5 * HOUR)
    };
    assert_eq!([10_000, 20_000].map(after), ["overrun: has run for 3 h", "running"]);
}
