//! Steps of the wall clock in both directions: while a monitor runs, between two of its runs, and in a cluster.

use heartprobe_time::calendar::{Recurrence, TimeZone};

use super::*;
use crate::Rhythm;

const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// In minutes.
const STEPS: [i64; 8] = [-600_000, -120, -10, -1, 1, 10, 120, 600_000];

/// When the clock is stepped.
#[derive(Clone, Copy, Debug)]
enum During {
    Run,
    Restart,
    Reboot,
}

fn step(minutes: i64) {
    let WallClock { now, boot } = CLOCK.get();
    let step = minutes * MINUTE.cast_signed();
    CLOCK.set(WallClock { now: now.saturating_add_signed(step), boot: boot + step });
}

/// A job with a grace of two minutes and a `max_duration` of an hour, and its monitor.
struct Trial {
    jobs: [Arc<Job>; 1],
    board: JobBoard,
    runs: u32,
}

impl Trial {
    /// Starts at midnight, with a cron expression or else every minute.
    fn new(cron: Option<&str>) -> Self {
        CLOCK.set(WallClock { now: START, boot: START.cast_signed() });
        let mut job = Arc::unwrap_or_clone(job(None, 60));
        if let Some(cron) = cron {
            job.schedule.rhythm = Rhythm::Cron(Recurrence::parse(cron, TimeZone::UTC).unwrap());
        }
        job.schedule.grace = Duration::from_mins(2);
        job.schedule.max_duration = Duration::from_hours(1);
        let jobs = [job.into()];
        Self { board: start(&jobs, SavedJobs::default()), jobs, runs: 0 }
    }

    /// Lets time pass while the monitor listens.
    fn listen(&self, time: u64) -> JobState {
        for _ in 0..time / 5_000 {
            wait(5_000);
            self.board.listen(now(), true);
        }
        state(&self.board)
    }

    /// The sender has the monitor's clock.
    fn report(&mut self, outcome: Option<Outcome>) -> BeatFate {
        self.runs += 1;
        send(&self.board, &message(self.runs, now(), outcome)).0
    }

    fn run_each_minute(&mut self, count: u32) {
        for _ in 0..count {
            assert_eq!(self.report(Some(Outcome::SUCCESS)), BeatFate::Ok);
            assert_eq!(self.listen(MINUTE), JobState::Ok);
        }
    }

    fn step(&mut self, minutes: i64, during: During) {
        let saved = self.board.save();
        step(minutes);
        match during {
            During::Run => drop(self.board.readings(now())),
            During::Restart => {
                self.board = start(&self.jobs, SavedJobs { is_same_boot: true, ..saved });
            }
            During::Reboot => {
                CLOCK.set(WallClock { now: now(), boot: now().cast_signed() });
                self.board = start(&self.jobs, saved);
            }
        }
    }
}

/// Returns all steps that a monitor can tell from an outage.
fn steps() -> impl Iterator<Item = (i64, During)> {
    let all = STEPS.into_iter().flat_map(|minutes| {
        [During::Run, During::Restart, During::Reboot].map(|during| (minutes, during))
    });
    all.filter(|step| !matches!(step, (1.., During::Reboot)))
}

#[test]
fn frequent_job_stays_ok_and_is_missed_when_it_stops() {
    for ((minutes, during), cron) in
        steps().flat_map(|step| [(step, None), (step, Some("* * * * *"))])
    {
        let mut running = Trial::new(cron);
        running.run_each_minute(25);
        running.step(minutes, during);
        running.run_each_minute(25);

        let mut stopped = Trial::new(cron);
        stopped.run_each_minute(25);
        stopped.step(minutes, during);
        let states = [MINUTE, 3 * MINUTE].map(|time| stopped.listen(time));
        assert_eq!(states, [JobState::Ok, JobState::Missed], "{minutes} {during:?} {cron:?}");
    }
}

#[test]
fn hung_job_overruns_after_its_real_duration() {
    for (minutes, during) in steps() {
        let mut job = Trial::new(None);
        job.report(None);
        job.listen(30 * MINUTE);
        job.step(minutes, during);
        let states = [29 * MINUTE, MINUTE].map(|time| job.listen(time));
        assert_eq!(states, [JobState::Running, JobState::Overrun], "{minutes} {during:?}");
    }
}

#[test]
fn nightly_job_stays_due_at_its_time_of_day() {
    // Cron repeats no fixed time after a step back of up to three hours.
    for (stepped, minutes) in [(150, -120), (840, -120), (840, -10), (840, 10), (840, 120)] {
        let mut job = Trial::new(Some("0 2 * * *"));
        job.listen(2 * HOUR);
        job.report(Some(Outcome::SUCCESS));
        job.listen(stepped * MINUTE - 2 * HOUR);
        job.step(minutes, During::Run);
        let status = job.board.readings(now()).remove(0).status;
        assert_eq!(
            (status.state, status.due),
            (JobState::Ok, START + DAY + 2 * HOUR),
            "{stepped} {minutes}"
        );
    }
}

#[test]
fn run_whose_time_was_skipped_is_not_missed() {
    let mut job = Trial::new(Some("0 * * * *"));
    job.report(Some(Outcome::SUCCESS));
    job.listen(30 * MINUTE);
    job.step(40, During::Run);
    assert_eq!(
        [51 * MINUTE, MINUTE].map(|time| job.listen(time)),
        [JobState::Ok, JobState::Missed]
    );
}

#[test]
fn missed_job_stays_missed() {
    for (minutes, during) in steps() {
        let mut job = Trial::new(Some("0 2 * * *"));
        assert_eq!(job.listen(2 * HOUR + 5 * MINUTE), JobState::Missed);
        job.step(minutes, during);
        assert_eq!(job.listen(0), JobState::Missed, "{minutes} {during:?}");
    }
}

#[test]
fn runs_outlast_a_boot_with_an_unset_clock() {
    let mut job = Trial::new(None);
    job.run_each_minute(25);
    let minutes = (now() / MINUTE).cast_signed();
    job.step(-minutes, During::Reboot);
    job.listen(MINUTE);
    job.step(minutes, During::Run);
    assert_eq!(job.board.readings(now())[0].record.last_success, Some(START + 24 * MINUTE));
    assert_eq!(job.report(Some(Outcome::Failed)), BeatFate::Ok);
    assert_eq!(job.listen(0), JobState::Failed);
}

#[test]
fn sender_whose_clock_was_set_back_learns_a_time_that_counts() {
    let mut job = Trial::new(None);
    job.run_each_minute(25);
    let end = message(99, now() - 2 * HOUR, Some(Outcome::Failed));
    let (fate, refusal) = send(&job.board, &end);
    assert_eq!((fate, state(&job.board)), (BeatFate::Stale, JobState::Ok));
    let again = Message { time: refusal.unwrap().time, ..end };
    assert_eq!(
        [&again, &again, &end].map(|end| send(&job.board, end).0),
        [BeatFate::Ok, BeatFate::Duplicate, BeatFate::Stale]
    );
    assert_eq!(state(&job.board), JobState::Failed);
}

#[test]
fn monitors_agree_after_the_clock_of_one_was_stepped() {
    for minutes in STEPS {
        let mut stepped = Trial::new(None);
        let mut steady = Trial::new(None);
        steady.runs = 1_000;
        // The virtual clock is that of the steady monitor, except inside this.
        let on_stepped = |offset: i64, work: &mut dyn FnMut()| {
            step(offset);
            work();
            step(-offset);
        };
        for minute in 0..60 {
            let offset = if minute < 30 { 0 } else { minutes };
            let ahead = offset * MINUTE.cast_signed();
            let (outcome, expected) = match minute % 3 {
                0 => (Outcome::Failed, JobState::Failed),
                _ => (Outcome::SUCCESS, JobState::Ok),
            };
            let report = |trial: &mut Trial| {
                trial.runs += 1;
                trial.board.receive_request(
                    trial.jobs[0].identity(),
                    HttpReport {
                        random: trial.runs,
                        outcome: Some(outcome),
                        ..HttpReport::default()
                    },
                );
            };
            if minute % 2 == 0 {
                report(&mut steady);
            } else {
                on_stepped(offset, &mut || report(&mut stepped));
            }
            let mut told = steady.board.records().remove(0).1;
            on_stepped(offset, &mut || {
                stepped.board.hear("backup", &told.shifted(ahead));
                told = stepped.board.records().remove(0).1;
                assert_eq!(state(&stepped.board), expected, "{minutes} {minute}");
            });
            steady.board.hear("backup", &told.shifted(-ahead));
            assert_eq!(steady.listen(MINUTE), expected, "{minutes} {minute}");
        }
        assert_eq!(steady.listen(2 * MINUTE), JobState::Missed, "{minutes}");
    }
}
