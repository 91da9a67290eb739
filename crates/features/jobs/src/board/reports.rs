//! Records the reports and the output that arrive by UDP and HTTP.

use std::sync::Arc;

use heartprobe_agent::beats::job::{
    OUTPUT, Outcome, OutputPart, RunReport, UNSAVED, is_job_message,
};
use heartprobe_rows::{BeatReceiver, engine::Arrival, key_id::KeyId};
use probe_common::{
    beat::{Beat, BeatFate},
    wire::Message,
};

use super::{Entry, JobBoard, JobTable};

/// A report by HTTP, see [`JobRecord::receive_request`](crate::JobRecord::receive_request).
#[derive(Clone, Copy, Debug, Default)]
pub struct HttpReport {
    /// Stands for the run id, if the request has one.
    pub name: Option<u32>,
    /// The name for a run without one.
    pub random: u32,
    /// How the run ended; `None`: it has started.
    pub outcome: Option<Outcome>,
    /// Whether [`JobBoard::receive_output`] will follow.
    pub has_output: bool,
}

/// The parts of an output that have arrived so far.
#[derive(Debug, Default)]
pub(super) struct IncomingOutput {
    /// See [`Run::id`](crate::Run::id).
    run: u32,
    bytes: Vec<u8>,
}

impl JobTable {
    /// Returns the job of the sender's host, or else the one of this name that any host may report.
    fn reported(&self, [host, job]: [u64; 2]) -> Option<&Entry> {
        let own = self.by_identity.get(&[host, job]);
        own.or_else(|| self.by_identity.get(&[0, job]))
    }
}

impl JobBoard {
    /// Records a report for the job with this identity. Returns the id of the run and the version that has it, or `None` if there is
    /// no such job.
    pub fn receive_request(&self, job: [u64; 2], report: HttpReport) -> Option<(u32, u64)> {
        let table = self.table.load();
        let mut run = 0;
        let entry = table.by_identity.get(&job)?;
        let version = self.update(entry, |record| {
            let now = (self.clock)().now;
            let repeated = record.repeated_end(&report, &entry.job.schedule, now);
            run = repeated.unwrap_or_else(|| {
                record.receive_request(report.name, report.random, report.outcome, now)
            });
            if report.has_output {
                record.expect_output(run);
            }
        });
        Some((run, version))
    }

    /// Names the jobs whose last report by UDP was signed with this key.
    pub(crate) fn users_of_key(&self, key: KeyId) -> Vec<String> {
        let table = self.table.load();
        let users = table.jobs.iter().filter(|entry| entry.record.key.get() == Some(key));
        users.map(|entry| format!("job {}", entry.job.id())).collect()
    }

    /// Notes why a request was refused, because scripts rarely show the answer to anybody.
    pub(crate) fn refuse(&self, job: [u64; 2], reason: &str) {
        if let Some(entry) = self.table.load().by_identity.get(&job) {
            self.update(entry, |record| record.refuse(reason, (self.clock)().now));
        }
    }

    /// Records the output of a run, and returns the version that has it.
    pub fn receive_output(&self, job: [u64; 2], run: u32, bytes: &[u8]) -> Option<u64> {
        let table = self.table.load();
        let entry = table.by_identity.get(&job)?;
        Some(self.update(entry, |record| record.set_output(run, bytes)))
    }

    /// Records the report in a heartbeat that has just arrived, and returns its ack or refusal.
    ///
    /// A prober cannot wait for the disk, so it leaves a new report unanswered, and acknowledges the sender's next attempt.
    pub(super) fn receive(
        &self,
        identity: [u64; 2],
        message: &Message,
    ) -> (BeatFate, Option<Message>) {
        let table = self.table.load();
        let report = RunReport::decode(message);
        let mut fate = BeatFate::Stranger;
        let Some(entry) = table.reported(identity) else {
            return (fate, Some(message.refusal(fate)));
        };
        let version = self.update(entry, |record| {
            fate = record.receive(&report, (self.clock)().now);
        });
        if !fate.is_recorded() {
            // With this time, a sender whose clock was set back can try again.
            let time = (self.clock)().now.saturating_add(1).saturating_mul(1_000_000);
            return (fate, Some(Message { time, ..message.refusal(fate) }));
        }
        let ack = |is_saved| Message {
            flags: message.flags & !OUTPUT | if is_saved { 0 } else { UNSAVED },
            ..message.ack()
        };
        (fate, self.saves.result(version).map(ack))
    }

    /// Takes in the next part of an output. The record changes only with the last one.
    pub(super) fn receive_part(&self, part: &OutputPart) -> BeatFate {
        let table = self.table.load();
        let Some(entry) = table.reported(part.identity) else {
            return BeatFate::Stranger;
        };
        let record = entry.record.current.load();
        let incoming = &entry.record.incoming;
        let Some(run) = record.run_with_output(part.run) else {
            return BeatFate::Stale;
        };
        let known = incoming.load();
        let before: &[u8] = if known.run == run { &known.bytes } else { &[] };
        if !record.lacks_output_of(run) || part.offset < before.len() {
            return BeatFate::Duplicate;
        }
        if part.offset > before.len() {
            return BeatFate::Stale;
        }
        let mut bytes = [before, &part.bytes].concat();
        if bytes.len() == part.length {
            self.update(entry, |record| record.set_output(run, &bytes));
            bytes = Vec::new();
        }
        // Another prober may have taken a copy of this part, and the next part too.
        incoming.compare_and_swap(&*known, Arc::new(IncomingOutput { run, bytes }));
        BeatFate::Ok
    }
}

impl BeatReceiver for JobBoard {
    fn receive_beat(&self, beat: &Beat, arrival: Arrival) -> Option<(BeatFate, Option<Message>)> {
        let message = Some(beat.message()).filter(|message| is_job_message(message))?;
        let Some(part) = OutputPart::decode(message) else {
            let (fate, answer) = self.receive(beat.identity(), message);
            if fate.is_recorded()
                && let Some(entry) = self.table.load().reported(beat.identity())
            {
                entry.record.key.set(arrival.key);
            }
            return Some((fate, answer));
        };
        let fate = self.receive_part(&part);
        let answer = if fate.is_recorded() { message.ack() } else { message.refusal(fate) };
        Some((fate, Some(answer)))
    }
}
