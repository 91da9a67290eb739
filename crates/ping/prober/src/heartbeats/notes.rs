//! Finds the service that an agent's note is about. Unlike a heartbeat, a note changes nothing here.

use heartprobe_rows::{engine::Arrival, sessions::Sessions};
use heartprobe_verdicts::agent_note::AgentNote;
use probe_common::{row::Row, wire::Message};

use super::Heartbeats;
use crate::report::Report;

impl Heartbeats {
    /// Returns the report of a note, if the heartbeats of its sender would count for a service.
    pub(crate) fn receive_note(
        &self,
        message: &Message,
        arrival: Arrival,
        rows: &[Row],
        sessions: &Sessions,
    ) -> Option<Report> {
        let identity = AgentNote::identity(message);
        let at = arrival.at;
        let source = arrival.source.ip().to_canonical();
        let mut namesakes = self.owners.namesakes(identity).peekable();
        let service = if namesakes.peek().is_some() {
            // A guess could show the reason of another host.
            namesakes.find(|&service| {
                self.get(service)
                    .is_some_and(|known| known.has_address(source) || known.epoch == message.epoch)
            })?
        } else {
            let beat = Message { sent: identity[1], ..*message };
            self.owners.find(&beat, source, at, self.known.view(rows, sessions))?
        };
        let is_admitted = self.get(service)?.admits(source) || sessions.relays.contain(source);
        is_admitted.then_some(Report::Note { service, message: *message, at })
    }
}
