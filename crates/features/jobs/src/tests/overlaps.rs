//! A run that hangs while later runs succeed.

use super::*;

const SUCCESS: Option<Outcome> = Some(Outcome::SUCCESS);
const OVERRUN: &str = "overrun: has run for 3 h, usually 60 s";

/// A job whose first run hangs while 89 others succeed, until three hours have almost passed.
fn hanging() -> (Trial, RunReport) {
    let mut job = Trial::new(Rhythm::Every(Duration::from_mins(2)));
    let start = job.start(0);
    for number in 1..90 {
        job.start(2 * number * MINUTE);
        job.report((2 * number + 1) * MINUTE, SUCCESS);
    }
    (job, start)
}

#[test]
fn hung_run_overruns_until_it_ends_also_on_other_monitors() {
    let (mut job, start) = hanging();
    assert_eq!([3 * HOUR - 1, 3 * HOUR].map(|time| job.says(time)), ["ok", OVERRUN]);
    let mut peer = Trial::new(job.schedule.rhythm.clone());
    peer.record.merge(&job.record);
    assert_eq!(peer.says(3 * HOUR), OVERRUN);
    job.run = start.run;
    job.sent = start.sent;
    job.report(3 * HOUR, SUCCESS);
    peer.record.merge(&job.record);
    assert_eq!([job.says(3 * HOUR), peer.says(3 * HOUR)], ["ok"; 2]);
}

#[test]
fn killed_run_is_given_up() {
    let (mut repaired, _) = hanging();
    let mut later = repaired.clone();
    repaired.succeed_without_start(4 * HOUR);
    assert_eq!(repaired.says(4 * HOUR), "ok");
    later.run(14 * HOUR, 0);
    assert!(later.says(15 * HOUR).starts_with("overrun"));
    later.run(15 * HOUR, 0);
    assert_eq!(later.says(16 * HOUR), "ok");
}

#[test]
fn reboot_ends_a_run_only_if_the_job_has_one_host() {
    for (has_one_host, unfinished) in [(true, 0), (false, 1)] {
        let mut job = Trial::cron("* * * * *");
        for (run, outcome) in [(1, None), (2, None), (2, SUCCESS)] {
            let report = RunReport { run, sent: START, outcome, boot: run, ..RunReport::default() };
            job.record.receive(&report, START);
        }
        job.record.give_up_runs(&job.schedule, has_one_host);
        assert_eq!(job.record.unfinished().count(), unfinished);
    }
}

#[test]
fn requests_need_run_ids_to_show_a_hung_run() {
    for (names, expected) in [([Some(1), Some(2)], OVERRUN), ([None; 2], "ok")] {
        let mut job = Trial::new(Rhythm::Every(Duration::from_hours(24)));
        job.record.receive_request(names[0], 7, None, START);
        job.record.receive_request(names[1], 8, None, START + MINUTE);
        job.record.receive_request(names[1], 9, SUCCESS, START + 2 * MINUTE);
        assert_eq!(job.says(3 * HOUR), expected);
    }
}

#[test]
fn outage_excuses_the_end_of_an_overtaken_run() {
    let (mut job, _) = hanging();
    job.outage(30_000, MINUTE);
    assert_eq!(job.says(3 * HOUR), "ok");
}

#[test]
fn monitor_that_has_missed_an_end_and_many_runs_sees_no_hung_run() {
    let mut present = Trial::cron("0 * * * *");
    present.start(0);
    let mut absent = present.clone();
    present.report(MINUTE, SUCCESS);
    for hour in 1..=20 {
        present.run(hour * HOUR, 0);
    }
    let stale = absent.record.clone();
    absent.record.merge(&present.record);
    present.record.merge(&stale);
    assert_eq!([absent.says(21 * HOUR), present.says(21 * HOUR)], ["ok"; 2]);
}
