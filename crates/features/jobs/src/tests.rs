use std::time::Duration;

use heartprobe_agent::beats::job::{Outcome, OutputPart, RunReport, is_job_message};
use heartprobe_time::calendar::{Recurrence, TimeZone};
use probe_common::beat::BeatFate;
use proptest::prelude::*;

use super::*;

mod excuses;
mod maintenance;
mod overlaps;
mod reports;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// 2026-01-01, 00:00 UTC.
const START: u64 = 1_767_225_600_000;

/// A job and its monitor. Times count from [`START`].
#[derive(Clone)]
struct Trial {
    schedule: JobSchedule,
    record: JobRecord,
    coverage: ListeningCoverage,
    run: u32,
    /// When that run began by the sender's clock, which is ahead.
    sent: u64,
}

impl Trial {
    fn new(rhythm: Rhythm) -> Self {
        let mut record = JobRecord::default();
        let mut coverage = ListeningCoverage::default();
        record.since = START;
        coverage.extend(START, true);
        let schedule = JobSchedule {
            rhythm,
            zone: TimeZone::UTC,
            grace: Duration::from_hours(1),
            max_duration: Duration::from_hours(3),
            failed_after: 1,
        };
        Self { schedule, record, coverage, run: 0, sent: 0 }
    }

    fn cron(text: &str) -> Self {
        Self::new(Rhythm::Cron(Recurrence::parse(text, TimeZone::UTC).unwrap()))
    }

    fn report(&mut self, time: u64, outcome: Option<Outcome>) -> RunReport {
        let report = RunReport { run: self.run, sent: self.sent, outcome, ..RunReport::default() };
        assert_eq!(self.record.receive(&report, START + time), BeatFate::Ok);
        self.record.give_up_runs(&self.schedule, true);
        report
    }

    fn start(&mut self, time: u64) -> RunReport {
        self.run += 1;
        self.sent = START + time + 5_000;
        self.report(time, None)
    }

    /// Runs for 20 minutes.
    fn run(&mut self, time: u64, status: u8) {
        self.start(time);
        self.report(time + 20 * MINUTE, Some(Outcome::Exit(status)));
    }

    fn succeed_without_start(&mut self, time: u64) {
        self.run += 1;
        self.sent = START + time + 5_000;
        self.report(time, Some(Outcome::SUCCESS));
    }

    fn outage(&mut self, from: u64, length: u64) {
        self.coverage.extend(START + from, true);
        self.coverage.extend(START + from + length, false);
    }

    fn says(&self, time: u64) -> String {
        let status = JobStatus::of(&self.schedule, &self.record, &self.coverage, START + time);
        let fault = status.fault.map(|fault| format!(": {}", fault.text));
        format!("{}{}", status.state.name(), fault.unwrap_or_default())
    }
}

#[test]
fn nightly_job_says_what_is_wrong() {
    let mut job = Trial::cron("0 2 * * *");
    assert_eq!(job.says(3 * HOUR - 1), "pending");
    assert_eq!(job.says(3 * HOUR), "missed: did not start at 02:00 UTC");
    assert_eq!(job.says(DAY), "missed: did not start on 2026-01-01 at 02:00 UTC");
    job.run(DAY + 2 * HOUR, 0);
    assert_eq!(job.says(2 * DAY + 2 * HOUR), "ok");
    job.run(2 * DAY + 2 * HOUR, 3);
    assert_eq!(job.says(3 * DAY), "failed: failed with status 3");
    job.start(3 * DAY + 2 * HOUR);
    assert_eq!(job.says(3 * DAY + 4 * HOUR), "running: failed with status 3");
    assert_eq!(job.says(3 * DAY + 5 * HOUR), "overrun: has run for 3 h, usually 20 min");
    job.report(3 * DAY + 6 * HOUR, Some(Outcome::SUCCESS));
    assert_eq!(job.says(3 * DAY + 6 * HOUR), "ok");
}

#[test]
fn failures_count_only_in_a_row() {
    let mut job = Trial::cron("0 * * * *");
    job.schedule.failed_after = 3;
    let failed = "failed: failed with status 2; at least 3 runs in a row have failed";
    let runs = [
        (1, "pending"),
        (0, "ok"),
        (1, "ok"),
        (1, "ok"),
        (0, "ok"),
        (1, "ok"),
        (1, "ok"),
        (2, failed),
        (2, failed),
        (0, "ok"),
    ];
    for (hour, (status, expected)) in (0..).zip(runs) {
        job.run(hour * HOUR, status);
        assert_eq!(job.says(hour * HOUR + 30 * MINUTE), expected, "hour {hour}");
    }
}

#[test]
fn period_counts_from_the_start_and_can_be_a_year() {
    let mut job = Trial::new(Rhythm::Every(Duration::from_hours(365 * 24)));
    job.run(HOUR, 0);
    assert_eq!(job.says(365 * DAY + 2 * HOUR - 1), "ok");
    assert_eq!(job.says(365 * DAY + 2 * HOUR), "missed: did not start at 01:00 UTC");
}

#[test]
fn run_by_a_clock_that_is_ahead_counts() {
    let mut job = Trial::cron("0 2 * * *");
    job.succeed_without_start(2 * HOUR - 20_000);
    assert_eq!(job.says(DAY), "ok");
    assert_eq!(job.says(DAY + 3 * HOUR), "missed: did not report the run due at 02:00 UTC");
}

#[test]
fn outages_excuse_one_run_however_many_there_are() {
    let mut job = Trial::cron("0 2 * * *");
    job.succeed_without_start(2 * HOUR);
    for day in 1..=2 {
        job.outage(day * DAY + 2 * HOUR - 1_000, MINUTE);
    }
    assert_eq!(job.says(DAY + 12 * HOUR), "ok");
    assert!(job.says(2 * DAY + 3 * HOUR).starts_with("missed"));
}

#[test]
fn outage_excuses_only_what_it_could_hide() {
    let after = |from, length, time| {
        let mut job = Trial::cron("0 2 * * *");
        job.run(2 * HOUR, 0);
        job.outage(from, length);
        job.says(time)
    };
    let missed = "missed: did not start at 02:00 UTC";
    assert_eq!(after(12 * HOUR, 8 * HOUR, DAY + 3 * HOUR), missed, "nothing was due");
    assert_eq!(after(DAY + 2 * HOUR, MINUTE, DAY + 6 * HOUR), missed, "its end would have arrived");
    assert_eq!(after(12 * HOUR, 3 * DAY, 4 * DAY), "ok");
    assert_eq!(after(12 * HOUR, 3 * DAY, 4 * DAY + 3 * HOUR), missed);
}

#[test]
fn hidden_end_is_excused_once() {
    let mut job = Trial::cron("0 2 * * *");
    job.start(2 * HOUR);
    job.outage(2 * HOUR + MINUTE, MINUTE);
    assert_eq!(job.says(12 * HOUR), "running");
    job.start(DAY + 2 * HOUR);
    job.outage(DAY + 2 * HOUR + MINUTE, MINUTE);
    assert_eq!(job.says(DAY + 5 * HOUR), "overrun: has run for 3 h");
}

#[test]
fn outage_of_one_monitor_of_a_cluster_excuses_nothing() {
    let mut job = Trial::cron("0 2 * * *");
    let mut other = job.clone();
    job.outage(HOUR, 3 * HOUR);
    other.outage(5 * HOUR, HOUR);
    assert_eq!(job.says(7 * HOUR), "pending");
    job.coverage.merge(&other.coverage, 0);
    assert!(job.says(7 * HOUR).starts_with("missed"));
}

#[test]
fn job_that_starts_each_minute_and_never_ends_is_found() {
    let mut job = Trial::cron("* * * * *");
    job.run(0, 0);
    for minute in 21..=201 {
        job.start(minute * MINUTE);
    }
    assert_eq!(job.says(201 * MINUTE), "overrun: has run for 3 h, usually 20 min");
}

#[test]
fn replays_change_nothing() {
    let mut job = Trial::cron("0 2 * * *");
    let mut sent = Vec::new();
    for day in 0..30 {
        sent.push(job.start(day * DAY));
        sent.push(job.report(day * DAY + MINUTE, Some(Outcome::SUCCESS)));
    }
    let before = job.record.clone();
    for report in &sent {
        assert_ne!(job.record.receive(report, START + 40 * DAY), BeatFate::Ok);
    }
    assert_eq!(job.record, before);
}

#[test]
fn newest_report_counts_after_the_clock_was_set_back() {
    let mut job = Trial::cron("0 2 * * *");
    job.run(400 * DAY, 0);
    job.run(2 * HOUR, 3);
    assert_eq!(job.says(3 * HOUR), "failed: failed with status 3");
    assert!(job.says(2 * DAY).starts_with("missed"));
}

proptest! {
    #[test]
    fn reports_survive_the_wire(run in 1_u32.., sent in 0..2 * START, status: Option<Option<u8>>, duration in prop::option::of(1_u32..), boot: u32, has_output: bool) {
        let outcome = status.map(|status| status.map_or(Outcome::Failed, Outcome::Exit));
        let report = RunReport { run, sent, outcome, duration, boot, has_output };
        let message = report.encode([1, 2]);
        prop_assert!(is_job_message(&message) && message.wants_ack() && !message.announces_restart());
        prop_assert_eq!(RunReport::decode(&message), report);
        prop_assert_eq!(OutputPart::decode(&message), None);
    }

    #[test]
    fn monitors_agree_whichever_is_told(told in prop::collection::vec((0_usize..2, 0_usize..2, 0_u8..2), 1..60), skew in -3_000_i64..3_000) {
        let mut monitors = [Trial::cron("0 * * * *"), Trial::cron("0 * * * *")];
        for (run, (start, end, status)) in (1..).zip(&told) {
            let time = u64::from(run) * HOUR;
            for (monitor, time, outcome) in [(*start, time, None), (*end, time + MINUTE, Some(Outcome::Exit(*status)))] {
                monitors[monitor].run = run;
                monitors[monitor].sent = START + u64::from(run) * HOUR;
                monitors[monitor].report(time, outcome);
            }
        }
        let [one, two] = &mut monitors;
        let mut exchange = || {
            one.record.merge(&two.record.shifted(skew));
            two.record.merge(&one.record.shifted(skew));
            (one.record.clone(), two.record.clone())
        };
        exchange();
        prop_assert_eq!(exchange(), exchange());
        let now = told.len() as u64 * HOUR + 2 * MINUTE;
        let expected = if told[told.len() - 1].2 == 0 { "ok" } else { "failed: failed with status 1" };
        prop_assert_eq!([one.says(now), two.says(now)], [expected; 2]);
    }
}
