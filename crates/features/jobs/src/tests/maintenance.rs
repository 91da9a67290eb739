//! Which runs maintenance excuses.

use super::*;

impl Trial {
    fn maintain(&mut self, from: u64, until: u64) {
        self.record.begin_maintenance(&self.schedule, START + from..START + until);
    }
}

fn nightly() -> Trial {
    let mut job = Trial::cron("0 2 * * *");
    job.run(2 * HOUR, 0);
    job
}

#[test]
fn only_runs_that_were_due_in_it_are_excused() {
    let missed = "missed: did not start at 02:00 UTC";
    for (from, until, expected) in [
        (HOUR, 3 * HOUR, "ok"),
        (2 * HOUR, 2 * HOUR + 1, "ok"),
        (HOUR, 2 * HOUR, missed),
        (2 * HOUR + 1, 4 * HOUR, missed),
    ] {
        let mut job = nightly();
        job.maintain(DAY + from, DAY + until);
        assert_eq!(job.says(DAY + 12 * HOUR), expected, "{from} {until}");
        assert!(job.says(2 * DAY + 3 * HOUR).starts_with("missed"));
    }
    let mut ended_early = nightly();
    ended_early.maintain(DAY, 2 * DAY);
    ended_early.record.end_maintenance(START + DAY + HOUR);
    assert_eq!(ended_early.says(DAY + 3 * HOUR), missed);
}

#[test]
fn excuses_outlast_later_windows() {
    let mut skipped = nightly();
    let mut failed = nightly();
    let mut hung = nightly();
    failed.run(DAY + 2 * HOUR, 3);
    hung.start(DAY + 2 * HOUR);
    for (job, expected) in [(&mut skipped, "ok"), (&mut failed, "ok"), (&mut hung, "running")] {
        for hour in [2, 6, 8, 10] {
            job.maintain(DAY + hour * HOUR, DAY + (hour + 1) * HOUR);
            assert_eq!(job.says(2 * DAY), expected, "hour {hour}");
        }
        assert!(job.says(2 * DAY + 3 * HOUR).starts_with("missed"));
    }
}

#[test]
fn earlier_failure_lasts_until_a_success() {
    let mut job = Trial::cron("0 * * * *");
    job.run(0, 3);
    job.maintain(HOUR, 5 * HOUR);
    job.run(HOUR, 4);
    assert_eq!(job.says(5 * HOUR), "failed: failed with status 3");
    job.run(2 * HOUR, 0);
    assert_eq!(job.says(5 * HOUR), "ok");
}

#[test]
fn monitor_that_was_stopped_learns_of_a_window_that_is_over() {
    let mut own = nightly();
    let mut other = nightly();
    other.maintain(DAY, DAY + 4 * HOUR);
    own.record.adopt_maintenance(&own.schedule, &other.record, START + DAY + 5 * HOUR);
    assert_eq!(own.says(DAY + 5 * HOUR), "ok");
}
