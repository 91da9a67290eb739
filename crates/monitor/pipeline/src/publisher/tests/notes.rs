//! The reasons of failed checks in events and readings.

use heartprobe_live::agent_restarts::AgentRestarts;
use heartprobe_verdicts::{
    agent_note::{AgentNote, RestartNote, RestartPhase},
    check_failure::{CheckFailure, CheckFailureKind},
};
use probe_common::wire::Message;

use super::*;

const HOST: TargetIndex = TargetIndex(0);
const APP: ServiceIndex = ServiceIndex(0);

/// A host with the service `app`. Both clocks count the same seconds.
struct Noted {
    publisher: Publisher,
    events: Receiver<Arc<Event>>,
    now: Moment,
}

impl Noted {
    fn new() -> Self {
        let live = Arc::new(Live::new(Table::in_memory(2).unwrap().into(), 1, 1));
        let mut publisher = Publisher::new(live.clone(), Arc::default());
        let mut fleet = Arc::unwrap_or_clone(fleet([Some("web-5".into())].into_iter()));
        let policy = SessionPolicy { timeout: 0, interval: 0, critical_after: 2 };
        fleet.classes[0].pinged = true;
        fleet.services = vec![Some(Service::new(HOST, "app".into(), [1, 2], policy))];
        publisher.publish(vec![Report::Fleet(fleet.into())]);
        Self { publisher, events: live.events.subscribe(), now: Moment(0) }
    }

    /// Returns a heartbeat of the next second.
    fn tick(&mut self) -> Message {
        self.now = self.now + 1_000_000_000;
        Message::beat(1, 2, 1, 9, self.now.0)
    }

    /// Records a heartbeat as eBPF does, without a report.
    fn beat(&mut self) {
        let beat = self.tick();
        let observed = &self.publisher.live.observed;
        let row = observed.sessions.row(observed.table.rows(), APP);
        row.open_session(&beat, self.now.0);
    }

    fn send(&mut self, notes: &[AgentNote]) {
        let beat = self.tick();
        let reports = notes.iter().map(|note| Report::Note {
            service: APP,
            message: note.encode(&beat),
            at: self.now,
        });
        self.publisher.publish(reports.collect());
    }

    fn fail(&mut self, body: &str) {
        let failure = CheckFailure::new(CheckFailureKind::HttpStatus, 503, b"", body.as_bytes());
        self.send(&AgentNote::of_failure(&failure, body.len() as u8));
    }

    fn judge(&mut self, service: Option<ServiceIndex>, state: State, cause: Cause) {
        self.publisher.publish(vec![Report::Opinion {
            target: HOST,
            service,
            state,
            cause,
            at: self.now,
        }]);
    }

    fn end_session(&mut self) {
        self.judge(Some(APP), State::Dead, Cause::SessionEnded);
        self.judge(None, State::Zombie, Cause::ServiceSilent("app".into()));
    }

    fn events(&mut self) -> Vec<String> {
        let events = std::iter::from_fn(|| self.events.try_recv().ok());
        events.map(|event| event.cause.to_string()).collect()
    }

    fn shown(&self) -> Cause {
        self.publisher.live.overview().target(HOST).unwrap().cause
    }
}

#[test]
fn reason_is_in_the_verdict_and_a_new_one_is_no_event() {
    let mut noted = Noted::new();
    noted.beat();
    noted.fail("a");
    noted.end_session();
    assert_eq!(noted.events(), ["app: HTTP 503 (a)"; 2]);
    noted.fail("bc");
    assert_eq!(noted.shown().to_string(), "app: HTTP 503 (bc)");
    assert_eq!(noted.events(), [""; 0]);

    noted.judge(None, State::Dead, Cause::FailureReported("app".into()));
    assert_eq!(noted.shown().checks(), [], "no check explains a dead host");
}

#[test]
fn reason_is_not_attached_to_a_later_silence() {
    let mut noted = Noted::new();
    noted.fail("a");
    noted.beat();
    noted.end_session();
    let bare = [Cause::SessionEnded, Cause::ServiceSilent("app".into())];
    assert_eq!(noted.events(), bare.each_ref().map(Cause::to_string));
    assert_eq!(noted.shown(), bare[1]);
}

#[test]
fn reason_ends_when_its_agent_falls_silent() {
    let mut noted = Noted::new();
    noted.fail("a");
    noted.end_session();
    let Publisher { notes, live, .. } = &mut noted.publisher;
    notes.review_all(live, noted.now + 60_000_000_000);
    assert_eq!(noted.shown().checks(), []);
}

#[test]
fn repeated_note_of_a_restart_is_queued_once() {
    let mut noted = Noted::new();
    for phase in [RestartPhase::Started, RestartPhase::Failed] {
        for age in [0, 1_000] {
            let number = 7;
            noted.send(&[AgentNote::Restart(RestartNote { number, phase, age })]);
        }
    }
    let queued = noted.publisher.live.extensions.board::<AgentRestarts>().take();
    let queued: Vec<_> = queued
        .iter()
        .map(|restart| (&*restart.service.service, restart.number, restart.step))
        .collect();
    assert_eq!(queued, [RestartPhase::Started, RestartPhase::Failed].map(|step| ("app", 7, step)));
}

#[test]
fn only_a_restart_that_the_failing_agent_announced_is_a_failure() {
    const SECOND: u64 = 1_000_000_000;
    let is_failure = |is_same_agent: bool, is_planned: bool, seconds: u64| {
        let mut noted = Noted::new();
        noted.now = heartprobe_os::clock::monotonic().saturating_sub((seconds + 1) * SECOND);
        let beat = noted.tick();
        let live = noted.publisher.live.clone();
        let sessions = &live.observed.sessions;
        sessions.row(live.observed.table.rows(), APP).open_session(&beat, noted.now.0);
        let mut details = sessions.details(APP);
        details.edit().restart.announce(150_000, beat.seq, noted.now);
        if is_planned {
            details.edit().restart.announce_for_other(600_000, noted.now);
        }
        sessions.remember(APP, beat.epoch + u32::from(!is_same_agent), &details);
        sessions.set_state(APP, State::Critical);
        noted.judge(Some(APP), State::Critical, Cause::RestartAnnounced);
        noted.fail("a");
        live.overview().failed_restart(APP).is_some()
    };
    assert!(is_failure(true, false, 15));
    assert!(!is_failure(true, false, 7), "its session has not timed out");
    assert!(!is_failure(false, false, 15), "it starts after a reboot");
    assert!(!is_failure(true, true, 15), "an operator has stopped it");
}
