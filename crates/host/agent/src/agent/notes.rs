//! When the monitors are told why a service fails, and of its restarts. It has no clock.
//!
//! No monitor answers a note, so each is repeated: a failure for as long as it lasts, which also
//! serves a monitor that has restarted.

use std::time::Duration;

use heartprobe_verdicts::{
    agent_note::{AgentNote, REPEAT_INTERVAL, RestartNote, RestartPhase},
    check_failure::CheckFailure,
};
use tokio::time::Instant;

/// The time until the first repetition. That of a failure then doubles.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// How long a line of output is kept if nothing else changes. It may have a timestamp.
const LINE_LIFETIME: Duration = Duration::from_mins(1);

/// How often each phase of a restart is sent.
const RESTART_COPIES: u8 = 3;

/// The notes of one service that are still to be sent.
#[derive(Clone, Debug, Default)]
pub struct NoteSchedule {
    failure: Option<ScheduledFailure>,
    revision: u8,
    restarts: Vec<ScheduledRestart>,
}

#[derive(Clone, Debug)]
struct ScheduledFailure {
    failure: CheckFailure,
    since: Instant,
    due: Instant,
    pause: Duration,
}

#[derive(Clone, Debug)]
struct ScheduledRestart {
    number: u64,
    phase: RestartPhase,
    at: Instant,
    sent: u8,
}

impl NoteSchedule {
    /// Sets the result of the last check; `None` if it has passed.
    pub fn set_failure(&mut self, failure: Option<CheckFailure>, now: Instant) {
        let Some(failure) = failure else {
            self.failure = None;
            return;
        };
        let is_known = self.failure.as_ref().is_some_and(|known| {
            let is_similar = known.failure.reason() == failure.reason()
                && known.failure.output.is_empty() == failure.output.is_empty();
            known.failure == failure || is_similar && now < known.since + LINE_LIFETIME
        });
        if !is_known {
            self.revision = self.revision.wrapping_add(1);
            self.failure = Some(ScheduledFailure {
                failure,
                since: now,
                due: now,
                pause: FIRST_PAUSE,
            });
        }
    }

    /// Makes the failure due at once, because monitors drop it at any later heartbeat.
    pub fn renew(&mut self, now: Instant) {
        if let Some(known) = &mut self.failure {
            (known.due, known.pause) = (now, FIRST_PAUSE);
        }
    }

    /// Adds a phase that the restart with this number has just reached.
    pub fn add_restart(&mut self, number: u64, phase: RestartPhase, now: Instant) {
        self.restarts.push(ScheduledRestart {
            number,
            phase,
            at: now,
            sent: 0,
        });
    }

    /// Returns the notes to send now.
    pub fn take_due(&mut self, now: Instant) -> Vec<AgentNote> {
        let mut due = Vec::new();
        if let Some(known) = self.failure.as_mut().filter(|known| known.due <= now) {
            due = AgentNote::of_failure(&known.failure, self.revision);
            known.due = now + known.pause;
            known.pause = REPEAT_INTERVAL.min(2 * known.pause);
        }
        self.restarts.retain_mut(|restart| {
            let age = now.duration_since(restart.at);
            if age >= FIRST_PAUSE * restart.sent.into() {
                restart.sent += 1;
                due.push(AgentNote::Restart(RestartNote {
                    number: restart.number,
                    phase: restart.phase,
                    age: u32::try_from(age.as_millis()).unwrap_or(u32::MAX),
                }));
            }
            restart.sent < RESTART_COPIES
        });
        due
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_verdicts::check_failure::CheckFailureKind;

    use super::*;

    /// Returns the seconds at which notes are sent, if the check at each second has this result.
    fn times(result: impl Fn(u64) -> Option<(u32, String)>) -> Vec<u64> {
        let (mut schedule, begin) = (NoteSchedule::default(), Instant::now());
        let is_due = |&second: &u64| {
            let now = begin + Duration::from_secs(second);
            let failure = result(second).map(|(status, body)| {
                CheckFailure::new(CheckFailureKind::HttpStatus, status, b"", body.as_bytes())
            });
            schedule.set_failure(failure, now);
            !schedule.take_due(now).is_empty()
        };
        (0..64).filter(is_due).collect()
    }

    #[test]
    fn failure_is_repeated_while_it_lasts() {
        let lasting = |_| Some((503, "full".into()));
        assert_eq!(times(lasting), [0, 1, 3, 7, 15, 30, 45, 60]);
        assert_eq!(times(|second| lasting(0).filter(|_| second < 5)), [0, 1, 3]);
        let changing = |second| Some((if second < 40 { 503 } else { 500 }, String::new()));
        assert_eq!(times(changing), [0, 1, 3, 7, 15, 30, 40, 41, 43, 47, 55]);
    }

    #[test]
    fn line_with_a_timestamp_is_news_once_a_minute() {
        let stamped = |second| Some((503, format!("{second}: full")));
        assert_eq!(times(stamped), [0, 1, 3, 7, 15, 30, 45, 60, 61, 63]);
    }

    #[test]
    fn phase_of_a_restart_is_sent_three_times_with_its_age() {
        let (mut schedule, begin) = (NoteSchedule::default(), Instant::now());
        let (number, phase) = (7, RestartPhase::Failed);
        schedule.add_restart(number, phase, begin);
        let times = (0..10).map(|half| begin + Duration::from_millis(500 * half));
        let sent: Vec<_> = times.flat_map(|now| schedule.take_due(now)).collect();
        let note = |age| AgentNote::Restart(RestartNote { number, phase, age });
        assert_eq!(sent, [0, 1_000, 2_000].map(note));
    }
}
