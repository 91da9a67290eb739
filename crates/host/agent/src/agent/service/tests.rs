use super::*;
use crate::{
    agent::restart::RestartLimits,
    checks::{Check, CommandCheck, Fault},
};

const BROKEN: Result<(), Failure> = Err(Failure::Broken(Fault::Exit(1)));

/// When the restart ends that the previous agent announced, s after the start.
const ANNOUNCED: u64 = 300;

fn unclear() -> Result<(), Failure> {
    Err(Failure::Unclear("no permission".into()))
}

fn wanted(program: &str) -> ServiceConfig {
    ServiceConfig {
        name: "a".into(),
        check: Check::Command(CommandCheck::of(&[program])),
        interval: Duration::from_secs(5),
        timeout: Duration::from_secs(2),
        reports_at_once: false,
        sends_output: false,
        on_failure: None,
    }
}

fn at_once() -> ServiceConfig {
    ServiceConfig { reports_at_once: true, ..wanted("true") }
}

fn restarted() -> ServiceConfig {
    let restart = RestartConfig {
        unit: None,
        command: CommandCheck::of(&["true"]),
        limits: RestartLimits {
            failures: 1,
            wait: Duration::from_secs(30),
            per_hour: 3,
            min_available_memory: 0,
        },
    };
    ServiceConfig { on_failure: Some(restart), ..wanted("true") }
}

/// A service in virtual time, in seconds since the agent's start.
struct Timeline {
    service: ServiceWatch,
    begin: Instant,
}

impl Timeline {
    fn new(wanted: &ServiceConfig) -> Self {
        let sequence = BeatSequence::new("h", "a", Duration::ZERO, false, 1);
        let begin = Instant::now();
        let service = ServiceWatch::new("a", sequence, begin);
        assert!(service.is_alive(begin), "without a check it always is");
        let mut timeline = Self { service, begin };
        timeline.configure(wanted);
        timeline
    }

    fn at(&self, second: u64) -> Instant {
        self.begin + Duration::from_secs(second)
    }

    fn configure(&mut self, wanted: &ServiceConfig) {
        self.service.configure(wanted, self.at(ANNOUNCED));
    }

    fn is_alive(&self, second: u64) -> bool {
        self.service.is_alive(self.at(second))
    }

    /// Records a result, and returns whether a beat is due at once.
    fn check(&mut self, second: u64, outcome: Result<(), Failure>) -> bool {
        let now = self.at(second);
        let line = String::new();
        self.service.record_check(&CheckResult { outcome, line }, None, now, &Metrics::new())
    }

    /// Returns its next beats, five at most.
    fn beats(&mut self, second: u64) -> Vec<Message> {
        let now = self.at(second);
        let health = HostHealth { health: 0, boot: 7 };
        let beats = std::iter::from_fn(|| self.service.next_beat(now, health));
        beats.take(5).collect()
    }
}

#[test]
fn service_is_alive_while_its_last_check_is_recent_and_passed() {
    let mut timeline = Timeline::new(&wanted("true"));
    assert!(!timeline.is_alive(0), "nothing is known yet");
    assert!(timeline.check(0, Ok(())));
    assert!(!timeline.check(0, Ok(())), "it did before");
    assert!(timeline.is_alive(7) && !timeline.is_alive(8));

    timeline.configure(&wanted("true"));
    assert!(timeline.is_alive(0), "the same check still counts");
    assert!(!timeline.check(0, BROKEN));
    assert!(!timeline.is_alive(0), "at once");
    assert!(timeline.check(0, Ok(())));
    timeline.configure(&wanted("false"));
    assert!(!timeline.is_alive(0), "another check has no result yet");
}

#[test]
fn failure_is_reported_by_a_few_beats_if_configured() {
    for (wanted, reports) in [(wanted("true"), 0), (at_once(), 3)] {
        let mut timeline = Timeline::new(&wanted);
        for second in [10, 20] {
            assert!(timeline.check(second, Ok(())));
            assert!(!timeline.beats(second)[0].reports_failure());
            assert_eq!(timeline.check(second, BROKEN), reports > 0);
            assert!(!timeline.check(second, BROKEN), "once");
            let beats = timeline.beats(second);
            assert_eq!(beats.len(), reports);
            assert!(beats.iter().all(Message::reports_failure));
        }
    }
}

#[test]
fn each_beat_that_reports_a_failure_has_a_note_that_is_not_older() {
    let mut timeline = Timeline::new(&at_once());
    let now = timeline.at(10);
    let health = HostHealth { health: 0, boot: 7 };
    timeline.check(10, Ok(()));
    assert_eq!(timeline.service.due_notes(now, health), []);
    timeline.check(10, BROKEN);
    for _ in 0..REPORTS {
        let beat = timeline.service.next_beat(now, health).unwrap();
        assert!(timeline.service.due_notes(now, health)[0].time >= beat.time);
    }
}

#[test]
fn each_report_has_the_whole_output_even_if_it_waits_for_guard() {
    let wanted = ServiceConfig { sends_output: true, ..at_once() };
    let mut timeline = Timeline::new(&wanted);
    timeline.check(0, Ok(()));
    let failed = timeline.at(10);
    let health = HostHealth { health: 0, boot: 7 };
    let service = &mut timeline.service;
    let outcome = BROKEN;
    let line = "x".repeat(120);
    service.note_guard(failed);
    service.record_check(&CheckResult { outcome, line }, None, failed, &Metrics::new());
    assert_eq!(service.due_notes(failed, health).len(), 1);
    let now = service.report_due().unwrap();
    assert!(service.release_report(now));
    let mut notes = || {
        assert!(service.next_beat(now, health).unwrap().reports_failure());
        service.due_notes(now, health).len()
    };
    assert_eq!([notes(), notes(), notes()], [13; 3]);
    assert!(service.due_notes(now, health).len() <= 1);
}

#[test]
fn check_that_cannot_look_only_stops_the_beats() {
    for wanted in [at_once(), restarted()] {
        let mut timeline = Timeline::new(&wanted);
        timeline.check(0, Ok(()));
        assert!(!timeline.check(1000, unclear()));
        assert_eq!(timeline.beats(1000), []);
        let now = timeline.at(1000);
        let service = &mut timeline.service;
        assert!(service.report_due().is_none() && service.due_restart(None, now).is_none());
        let answer = service.failure(now);
        assert!(matches!(answer, Some(Liveness::Unconfirmed(_))));
    }
}

#[test]
fn stopped_agent_announces_a_service_that_it_could_check_until_just_now() {
    for (outcome, second, announces) in
        [(unclear(), 5, true), (unclear(), 8, false), (BROKEN, 5, false)]
    {
        let mut timeline = Timeline::new(&wanted("true"));
        timeline.check(0, Ok(()));
        timeline.check(5, outcome);
        assert!(!timeline.is_alive(5));
        let now = timeline.at(second);
        let health = HostHealth { health: 0, boot: 7 };
        let beat = timeline.service.restart_beat(Duration::from_mins(5), now, health);
        assert_eq!(beat.is_some(), announces);
    }
}

#[test]
fn service_that_starts_after_a_reboot_keeps_its_announced_time() {
    for wanted in [at_once(), restarted()] {
        let mut timeline = Timeline::new(&wanted);
        for second in [0, 15, ANNOUNCED - 1] {
            timeline.configure(&wanted);
            assert!(!timeline.check(second, BROKEN));
            assert_eq!(timeline.beats(second), []);
        }
        let now = timeline.at(ANNOUNCED - 1);
        let restart = timeline.service.due_restart(None, now);
        assert_eq!(restart.is_some(), wanted.on_failure.is_some());
        assert!(timeline.check(ANNOUNCED, BROKEN), "it has not returned");
        assert_eq!(timeline.beats(ANNOUNCED).len(), 3);
    }
}

#[test]
fn failure_is_reported_only_after_guard_has_seen_it() {
    let mut timeline = Timeline::new(&at_once());
    let [asked, due] = [10, 11].map(|second| timeline.at(second));
    timeline.check(10, Ok(()));
    timeline.service.note_guard(asked);
    assert!(!timeline.check(10, BROKEN));
    assert_eq!(timeline.beats(10), []);
    assert_eq!(timeline.service.report_due(), Some(due));

    timeline.check(10, Ok(()));
    assert_eq!(timeline.service.report_due(), None, "guard has missed it");

    timeline.check(10, BROKEN);
    assert!(!timeline.service.release_report(asked));
    assert!(timeline.service.release_report(due));
    assert!(timeline.beats(11)[0].reports_failure());
    assert_eq!(timeline.service.report_due(), None);
}

#[test]
fn check_that_cannot_look_is_not_logged_as_overdue() {
    let mut timeline = Timeline::new(&wanted("true"));
    timeline.check(0, Ok(()));
    timeline.check(1, unclear());
    let other = Failure::unclear(CheckFailureKind::CannotRun, "missing".into());
    timeline.check(2, Err(other));
    let later = timeline.at(70);
    timeline.service.log_if_overdue(later, &Metrics::new());
    let (_, since) = timeline.service.watched.unwrap().logged_reason.unwrap();
    assert!(since < later, "the new reason is still to be logged");
}

#[test]
fn reload_ends_the_notes_of_another_check_or_output_setting() {
    let with_output = |program| ServiceConfig { sends_output: true, ..wanted(program) };
    for (reloaded, is_sent) in
        [(with_output("true"), true), (with_output("false"), false), (wanted("true"), false)]
    {
        let mut timeline = Timeline::new(&with_output("true"));
        timeline.check(0, BROKEN);
        timeline.configure(&reloaded);
        let notes = timeline.service.notes.take_due(timeline.begin);
        assert_eq!(!notes.is_empty(), is_sent);
    }
}
