//! The heartbeats of the demo's databases, and the reports of its backup job.

use heartprobe_agent::beats::job::{Outcome, OutputPart, RunReport, job_identity};
use heartprobe_os::clock;
use heartprobe_verdicts::{
    agent_note::AgentNote,
    check_failure::{CheckFailure, CheckFailureKind},
};
use probe_common::{siphash::identity, wire::Message};

use super::{
    fleet::{DB, Host},
    story::Scene,
};

const BACKUP_HOST: Host = Host { rack: 1, slot: *DB.end() };
const CHECK_TIMEOUT_MILLIS: u32 = 1_000;
const BACKUP_MILLIS: u32 = 800;
const BACKUP_OUTPUT: &str = "dumping table customers\ndumping table orders\n\
    error: cannot write /backup/shop.dump: No space left on device";

#[derive(Default)]
pub struct Beats {
    seq: u32,
    /// The backup's last run. It is reported again and again, in place of waiting for an ack.
    backup: RunReport,
}

impl Beats {
    /// Returns the messages of the next second, each with its sender.
    pub fn messages(&mut self, scene: Scene) -> Vec<(Host, Message)> {
        self.seq += 1;
        let seq = self.seq;
        let service = identity("postgres");
        let now = clock::monotonic().0;
        let beats = Host::all(DB).flat_map(|host| {
            let beat = Message::beat(identity(&host.to_string()), service, seq, 1, now);
            let messages = if scene.hangs(host) { timeout_notes(&beat) } else { vec![beat] };
            messages.into_iter().map(move |message| (host, message))
        });
        let reports = self.backup(scene == Scene::BackupFails).into_iter();
        let all = beats.chain(reports.map(|report| (BACKUP_HOST, report)));
        all.filter(|&(host, _)| !scene.is_down(host)).collect()
    }

    fn backup(&mut self, fails: bool) -> Vec<Message> {
        let outcome = Some(Outcome::Exit(fails.into()));
        if self.backup.outcome != outcome {
            self.backup = RunReport {
                run: self.seq,
                sent: clock::unix_millis().saturating_sub(BACKUP_MILLIS.into()),
                outcome,
                duration: Some(BACKUP_MILLIS),
                has_output: fails,
                ..RunReport::default()
            };
        }
        let job = [identity(&BACKUP_HOST.to_string()), job_identity("backup")];
        let mut messages = vec![self.backup.encode(job)];
        if fails {
            let output = OutputPart::split(job, self.backup.run, BACKUP_OUTPUT.as_bytes());
            messages.extend(output.map(|part| part.encode()));
        }
        messages
    }
}

/// Returns what an agent sends in place of a heartbeat while its check hangs.
fn timeout_notes(beat: &Message) -> Vec<Message> {
    let failure = CheckFailure::new(CheckFailureKind::TimedOut, CHECK_TIMEOUT_MILLIS, b"", b"");
    let notes = AgentNote::of_failure(&failure, 0);
    notes.iter().map(|note| note.encode(beat)).collect()
}
