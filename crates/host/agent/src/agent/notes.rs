//! When the monitors are told why a service fails, and of its restarts. It has no clock.
//!
//! No monitor answers a note, so each is repeated: a failure for as long as it lasts, which also
//! serves a monitor that has restarted. Notes share the monitor's socket with heartbeats, and a
//! whole fleet can fail at once, so the output is sent one part at a time. Only the reports
//! of a failure get all parts, because its page does not wait for a session timeout.
//!
//! If very many services report a failure within the same second, their notes can overflow the
//! socket of the monitor. A larger `net.core.rmem_max` prevents that.

use std::time::Duration;

use heartprobe_verdicts::{
    agent_note::{AgentNote, REPEAT_INTERVAL, RestartNote, RestartPhase},
    check_failure::CheckFailure,
};
use tokio::time::Instant;

/// The time until the first repetition, and between the parts of a new line of output.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// The time between two parts of a line of output that is being repeated.
const OUTPUT_PAUSE: Duration = Duration::from_secs(5);

/// How long a line of output is kept if nothing else changes. It may have a timestamp.
const LINE_LIFETIME: Duration = Duration::from_mins(1);

/// How long another reason must last before it replaces the known one. A restart closes the port
/// for a moment, which is not why the service fails.
const SETTLE: Duration = Duration::from_secs(10);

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
    /// Since when the check has failed for other reasons.
    differs_since: Option<Instant>,
    /// When its kind, number and program are sent next, and the pause that follows.
    due: Instant,
    pause: Duration,
    /// When the next part of its output is sent, and how many were sent before.
    output_due: Instant,
    output_sent: usize,
    /// Whether the whole output is still to be sent at once.
    is_urgent: bool,
}

impl ScheduledFailure {
    fn take_due(&mut self, revision: u8, now: Instant) -> Vec<AgentNote> {
        let [mut due, output] = AgentNote::of_reason_and_output(&self.failure, revision);
        if self.due <= now {
            self.due = now + self.pause;
            self.pause = REPEAT_INTERVAL;
        } else {
            due.clear();
        }
        if std::mem::take(&mut self.is_urgent) {
            // The monitor shows nothing before the first part, which comes last.
            due.splice(..0, output);
        } else if self.output_due <= now && !output.is_empty() {
            due.push(output[self.output_sent % output.len()]);
            self.output_sent += 1;
            let is_new = self.output_sent < output.len();
            let pause = if is_new { FIRST_PAUSE } else { OUTPUT_PAUSE };
            // Counting from `now` would miss every other of the agent's turns.
            self.output_due = now.max(self.output_due + pause);
        }
        due
    }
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
        if let Some(known) = &mut self.failure {
            let differs = known.failure.reason() != failure.reason();
            known.differs_since = differs.then(|| known.differs_since.unwrap_or(now));
            if known.differs_since.is_some_and(|since| now < since + SETTLE) {
                return;
            }
        }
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
                differs_since: None,
                due: now,
                pause: FIRST_PAUSE,
                output_due: now + FIRST_PAUSE,
                output_sent: 0,
                is_urgent: false,
            });
        }
    }

    /// Sends no failure until the next one is set.
    pub fn clear_failure(&mut self) {
        self.failure = None;
    }

    /// Makes the reason due at once, because monitors drop it at any later heartbeat.
    pub fn renew(&mut self, now: Instant) {
        if let Some(known) = &mut self.failure {
            known.due = now;
            known.pause = FIRST_PAUSE;
        }
    }

    /// Makes the whole output due at once. Parts that were sent before a report do not suffice: a
    /// monitor that records the report before it has processed them drops them as outdated.
    pub fn hurry_output(&mut self) {
        if let Some(known) = &mut self.failure {
            known.is_urgent = true;
        }
    }

    /// Adds a phase that the restart with this number has just reached.
    pub fn add_restart(&mut self, number: u64, phase: RestartPhase, now: Instant) {
        self.restarts.push(ScheduledRestart { number, phase, at: now, sent: 0 });
    }

    /// Returns the notes to send now.
    pub fn take_due(&mut self, now: Instant) -> Vec<AgentNote> {
        let mut due = Vec::new();
        if let Some(known) = &mut self.failure {
            due = known.take_due(self.revision, now);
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

    /// Returns the second of each note that is sent, if the check at each second has this result.
    fn times(result: impl Fn(u64) -> Option<(u32, String)>) -> Vec<u64> {
        let mut schedule = NoteSchedule::default();
        let begin = Instant::now();
        let sent = |second: u64| {
            let now = begin + Duration::from_secs(second);
            let failure = result(second).map(|(status, body)| {
                CheckFailure::new(CheckFailureKind::HttpStatus, status, b"", body.as_bytes())
            });
            schedule.set_failure(failure, now);
            vec![second; schedule.take_due(now).len()]
        };
        (0..64).flat_map(sent).collect()
    }

    #[test]
    fn failure_is_repeated_while_it_lasts() {
        let lasting = |_| Some((503, "full".into()));
        assert_eq!(times(lasting), [0, 1, 16, 31, 46, 61]);
        assert_eq!(times(|second| lasting(0).filter(|_| second < 5)), [0, 1]);
        let changing = |second| Some((if second < 40 { 503 } else { 500 }, String::new()));
        assert_eq!(times(changing), [0, 1, 16, 31, 46, 50, 51]);
        let restarted = |second| Some((if second % 20 < 17 { 503 } else { 502 }, String::new()));
        assert_eq!(times(restarted), times(lasting));
    }

    #[test]
    fn line_with_a_timestamp_is_news_once_a_minute() {
        let stamped = |second| Some((503, format!("{second}")));
        assert_eq!(times(stamped), [0, 1, 16, 31, 46, 60, 61]);
    }

    #[test]
    fn output_is_sent_one_part_at_a_time() {
        let line = "disk /var/lib/app is full";
        let failure = CheckFailure::new(CheckFailureKind::HttpStatus, 503, b"", line.as_bytes());
        let [reason, output] = AgentNote::of_reason_and_output(&failure, 1);
        let mut schedule = NoteSchedule::default();
        let begin = Instant::now();
        schedule.set_failure(Some(failure), begin);
        assert_eq!(schedule.take_due(begin), reason);
        let mut sent = Vec::new();
        for second in 1..20 {
            for note in schedule.take_due(begin + Duration::from_secs(second)) {
                let part = output.iter().position(|&part| part == note);
                sent.extend(part.map(|part| (second, part)));
            }
        }
        assert_eq!(sent, [(1, 0), (2, 1), (3, 2), (8, 0), (13, 1), (18, 2)]);
    }

    #[test]
    fn phase_of_a_restart_is_sent_three_times_with_its_age() {
        let mut schedule = NoteSchedule::default();
        let begin = Instant::now();
        let number = 7;
        let phase = RestartPhase::Failed;
        schedule.add_restart(number, phase, begin);
        let times = (0..10).map(|half| begin + Duration::from_millis(500 * half));
        let sent: Vec<_> = times.flat_map(|now| schedule.take_due(now)).collect();
        let note = |age| AgentNote::Restart(RestartNote { number, phase, age });
        assert_eq!(sent, [0, 1_000, 2_000].map(note));
    }
}
