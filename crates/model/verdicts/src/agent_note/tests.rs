use heartprobe_time::Moment;
use probe_common::row::session::sender_time;
use proptest::prelude::*;

use super::*;
use crate::session::Senders;

const SECOND: u64 = 1_000_000_000;

fn status(number: u32, body: &str) -> CheckFailure {
    CheckFailure::new(CheckFailureKind::HttpStatus, number, b"", body.as_bytes())
}

/// Returns the messages of notes that were sent in this boot, at this second.
fn sent(notes: &[AgentNote], boot: u32, second: u64) -> Vec<Message> {
    let beat = Message { boot, ..Message::beat(1, 2, 77, 9, second * SECOND) };
    notes.iter().map(|note| note.encode(&beat)).collect()
}

fn failure(number: u32, boot: u32, second: u64) -> Vec<Message> {
    let notes = AgentNote::of_failure(&status(number, ""), number as u8);
    sent(&notes, boot, second)
}

/// A monitor's view of one service. Both clocks count the same seconds.
#[derive(Default)]
struct Listener {
    notes: HeardNotes,
    beat: LastHeartbeat,
    senders: Senders,
}

impl Listener {
    fn beat(&mut self, boot: u32, second: u64) {
        let time = sender_time(second * SECOND);
        let at = Moment(second * SECOND);
        self.senders.remember(boot, time);
        self.beat = LastHeartbeat { boot, time, at };
        if self.notes.are_outdated(self.beat) {
            self.notes = HeardNotes::default();
        }
    }

    fn hear(&mut self, messages: &[Message], second: u64) -> Vec<RestartNote> {
        let at = Moment(second * SECOND);
        let receive = |message| self.notes.receive(message, at, self.beat, &self.senders);
        messages.iter().filter_map(receive).collect()
    }

    fn shown(&self, second: u64) -> String {
        let failure = self.notes.failure(self.beat, Moment(second * SECOND));
        failure.map_or_default(ToString::to_string)
    }
}

#[test]
fn failure_holds_until_a_later_heartbeat_and_cannot_be_replayed() {
    let mut monitor = Listener::default();
    monitor.beat(7, 10);
    monitor.hear(&failure(503, 7, 12), 12);
    monitor.beat(7, 12);
    assert_eq!(monitor.shown(13), "HTTP 503", "that heartbeat reported it");
    monitor.hear(&failure(500, 7, 14), 14);
    monitor.hear(&failure(503, 7, 12), 15);
    assert_eq!(monitor.shown(15), "HTTP 500");

    monitor.beat(7, 16);
    assert_eq!(monitor.shown(16), "");
    monitor.hear(&failure(500, 7, 14), 40);
    assert_eq!(monitor.shown(40), "", "the agent was killed afterwards");
}

#[test]
fn failure_expires_without_repetitions_although_it_is_replayed() {
    let mut monitor = Listener::default();
    monitor.hear(&failure(503, 7, 10), 10);
    monitor.hear(&failure(503, 7, 55), 55);
    assert_eq!(monitor.shown(100), "HTTP 503", "two may be lost");
    monitor.hear(&failure(503, 7, 55), 104);
    assert_eq!(monitor.shown(105), "");
    let expired = [104, 105].map(|second| monitor.notes.have_expired(Moment(second * SECOND)));
    assert_eq!(expired, [false, true]);
    monitor.hear(&failure(503, 7, 55), 200);
    assert_eq!(monitor.shown(200), "");
}

#[test]
fn failure_of_an_earlier_boot_is_refused() {
    let mut monitor = Listener::default();
    monitor.beat(7, 100);
    monitor.hear(&failure(503, 7, 101), 101);
    monitor.hear(&failure(500, 8, 5), 130);
    monitor.hear(&failure(503, 7, 101), 131);
    assert_eq!(monitor.shown(131), "HTTP 500");

    monitor.beat(8, 140);
    assert_eq!(monitor.shown(140), "");
    monitor.hear(&failure(503, 7, 101), 170);
    assert_eq!(monitor.shown(170), "");
}

#[test]
fn failure_of_a_boot_that_has_only_announced_a_restart_is_shown() {
    let mut monitor = Listener::default();
    monitor.beat(7, 100);
    monitor.senders.remember(8, sender_time(20 * SECOND));
    monitor.hear(&failure(404, 8, 10), 150);
    assert_eq!(monitor.shown(150), "", "it is older than the announcement");
    monitor.hear(&failure(500, 8, 20), 150);
    assert_eq!(monitor.shown(150), "HTTP 500");
    monitor.hear(&failure(503, 8, 200), 330);
    assert_eq!(monitor.shown(330), "HTTP 503");
}

#[test]
fn parts_of_a_failure_add_up_over_repetitions() {
    let notes = AgentNote::of_failure(&status(503, "disk /var/lib/app is full"), 1);
    let mut monitor = Listener::default();
    monitor.hear(&sent(&notes[1..], 7, 1), 1);
    assert_eq!(monitor.shown(1), "HTTP 503");
    monitor.hear(&sent(&notes[..1], 7, 2), 2);
    assert_eq!(monitor.shown(2), "HTTP 503 (disk /var/lib/app is full)");

    let next = AgentNote::of_failure(&status(503, "disk /var/lib/xyz is gone"), 2);
    monitor.hear(&sent(&next[1..], 7, 3), 3);
    // Two lines are never mixed.
    assert_eq!(monitor.shown(3), "HTTP 503 (disk /var/lib/app is full)");
    monitor.hear(&sent(&next[..1], 7, 4), 4);
    assert_eq!(monitor.shown(4), "HTTP 503 (disk /var/lib/xyz is gone)");

    for (revision, second, why) in [(3, 5, "another reason"), (4, 100, "it has expired")] {
        let other = AgentNote::of_failure(&status(500, "out of memory"), revision);
        monitor.hear(&sent(&other[1..], 7, second), second);
        assert_eq!(monitor.shown(second), "HTTP 500", "{why}");
        monitor.hear(&sent(&other[..1], 7, second), second);
    }
}

#[test]
fn reason_of_a_failure_needs_no_part_of_its_output() {
    let failure = CheckFailure::new(CheckFailureKind::ExitCode, 2, b"pg_isready", &[b'o'; 120]);
    let [reason, output] = AgentNote::of_reason_and_output(&failure, 1);
    assert_eq!([reason.len(), output.len()], [2, 12]);
    let mut monitor = Listener::default();
    monitor.hear(&sent(&reason, 7, 1), 1);
    assert_eq!(monitor.shown(1), "pg_isready exited with 2");
    monitor.hear(&sent(&output, 7, 2), 2);
    assert_eq!(monitor.shown(2), failure.to_string());
}

#[test]
fn each_phase_of_a_restart_is_news_once() {
    let [start, end] = [RestartPhase::Started, RestartPhase::Succeeded].map(|phase| RestartNote {
        number: 1_798_000_000_123,
        phase,
        age: 1_000,
    });
    let told = |restart, second| sent(&[AgentNote::Restart(restart)], 7, second);
    let mut monitor = Listener::default();
    monitor.beat(7, 12);
    assert_eq!(monitor.hear(&told(end, 11), 12), [end]);
    assert_eq!(monitor.hear(&told(start, 12), 12), [start]);
    assert_eq!(monitor.hear(&told(end, 13), 13), []);
    monitor.beat(7, 20);
    assert_eq!(monitor.hear(&told(end, 13), 21), [], "a replay");
    assert!(monitor.notes.are_outdated(monitor.beat));
}

proptest! {
    #[test]
    fn any_failure_survives_the_wire(kind in 0..18_u8, number: u32, program: String, output in "\\PC{0,200}") {
        let kind = CheckFailureKind::from_number(kind);
        let failure = CheckFailure::new(kind, number, program.as_bytes(), output.as_bytes());
        let messages = sent(&AgentNote::of_failure(&failure, 255), 7, 1);
        for message in &messages {
            prop_assert!(AgentNote::is_in(message) && !message.reports_failure());
            prop_assert_eq!(AgentNote::identity(message), [1, 2]);
            prop_assert_ne!(message.sent, 2, "a monitor without notes finds no service");
        }
        let mut monitor = Listener::default();
        monitor.hear(&messages, 1);
        let heard = monitor.notes.failure(monitor.beat, Moment(SECOND));
        prop_assert_eq!(heard.map(|heard| &**heard), Some(&failure));
    }
}
