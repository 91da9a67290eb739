//! Reads the pongs and beats that wait in the sockets.

use heartprobe_rows::{
    Observed,
    engine::{Arrival, BeatHandler, Engine, EngineError, EngineProgress},
};
use heartprobe_verdicts::agent_note::AgentNote;
use probe_common::{
    beat::{Beat, BeatFate},
    wire::Message,
};

use crate::{Prober, heartbeats::Heartbeats, report::Report};

impl Prober {
    pub(super) fn receive(
        &mut self,
        engine: &mut dyn Engine,
    ) -> Result<EngineProgress, EngineError> {
        let observed = &*self.context.observed;
        let mut router = BeatRouter {
            observed,
            heartbeats: &mut self.heartbeats,
            reports: &mut self.reports,
            read: &mut self.changes.beats_read,
        };
        engine.receive(&observed.table, &self.context.classes, &mut router)
    }
}

/// Passes each beat to its feature or service.
struct BeatRouter<'a> {
    observed: &'a Observed,
    heartbeats: &'a mut Heartbeats,
    reports: &'a mut Vec<Report>,
    /// Counts the beats.
    read: &'a mut usize,
}

impl BeatHandler for BeatRouter<'_> {
    fn prefetch(&self, identities: &[[u64; 2]]) {
        let rows = self.observed.table.rows();
        let sessions = &self.observed.sessions;
        self.heartbeats.prefetch_senders(identities, rows, sessions);
    }

    fn receive(&mut self, beat: &Beat, arrival: Arrival) -> (BeatFate, Option<Message>) {
        let rows = self.observed.table.rows();
        let sessions = &self.observed.sessions;
        *self.read += 1;
        if AgentNote::is_in(beat.message()) {
            let report = self.heartbeats.receive_note(beat.message(), arrival, rows, sessions);
            self.reports.extend(report);
            // Like a query, a note is valid and records no heartbeat.
            return (BeatFate::Duplicate, None);
        }
        if let Some(receiver) = self.observed.beat_receiver.get()
            && let Some(answer) = receiver.receive_beat(beat, arrival)
        {
            return answer;
        }
        self.heartbeats.receive(beat, arrival, rows, sessions)
    }
}
