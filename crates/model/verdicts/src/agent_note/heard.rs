//! Which notes about a service count, and for how long.
//!
//! A failure holds until the service sends a heartbeat with a later time, or until the agent stops
//! repeating it. Notes are ordered by their sender's boot and time, as heartbeats are, so a replayed
//! note neither returns nor prolongs a failure.

use std::{sync::Arc, time::Duration};

use heartprobe_time::{Moment, nanos};
use probe_common::{
    row::session::{is_later, sender_time},
    wire::Message,
};

use super::{AgentNote, FailurePart, PartBytes, REPEAT_INTERVAL, RestartNote, RestartPhase, join};
use crate::{check_failure::CheckFailure, session::Senders};

/// How long a failure is shown after its last note. Two repetitions may be lost.
const LIFETIME: Duration = Duration::from_secs(3 * REPEAT_INTERVAL.as_secs() + 5);

/// A restarted service sends heartbeats, which eBPF may record this much before the socket has
/// delivered an earlier note.
const OVERTAKING: Duration = Duration::from_secs(2);

/// How many phases of restarts are remembered, because an agent sends each several times.
const REMEMBERED: usize = 4;

/// The newest heartbeat of a service. All fields are 0 if it has sent none.
#[derive(Clone, Copy, Debug, Default)]
pub struct LastHeartbeat {
    /// Its sender's boot.
    pub boot: u32,
    /// Its [`sender_time`].
    pub time: u64,
    /// When it arrived.
    pub at: Moment,
}

/// When a note was sent, and when it first arrived.
#[derive(Clone, Copy, Debug)]
struct NoteStamp {
    boot: u32,
    time: u64,
    at: Moment,
}

impl NoteStamp {
    /// Returns whether the heartbeat was sent more than `slack` after the note.
    fn is_outdated(self, beat: LastHeartbeat, slack: Duration) -> bool {
        if self.boot == beat.boot {
            is_later(beat.time, self.time + sender_time(nanos(slack)))
        } else {
            beat.at > self.at
        }
    }

    /// Makes this the newest stamp, unless it is older than `newest`. Returns whether it counts.
    fn advance(self, newest: &mut Option<Self>, beat: LastHeartbeat) -> bool {
        match *newest {
            Some(known) if known.boot == self.boot && !is_later(self.time, known.time) => {
                known.time == self.time
            }
            // The host has booted again since its last heartbeat.
            Some(known)
                if known.boot != self.boot && self.boot == beat.boot && known.at > beat.at =>
            {
                false
            }
            _ => {
                *newest = Some(self);
                true
            }
        }
    }
}

/// The notes about one service.
#[derive(Debug, Default)]
pub struct HeardNotes {
    failure_stamp: Option<NoteStamp>,
    /// The epoch and the revision of `parts`.
    revision: (u32, u8),
    parts: Vec<Option<PartBytes>>,
    failure: Option<Arc<CheckFailure>>,
    restart_stamp: Option<NoteStamp>,
    /// The newest first.
    restarts: Vec<(u64, RestartPhase)>,
}

impl HeardNotes {
    /// Takes in a note that arrived `at`. Returns its restart, if that is news.
    pub fn receive(
        &mut self,
        message: &Message,
        at: Moment,
        beat: LastHeartbeat,
        senders: &Senders,
    ) -> Option<RestartNote> {
        let boot = message.boot;
        let time = sender_time(message.time);
        // A boot that has only announced a restart is known too, but began after the heartbeat.
        let latest = senders.latest(boot);
        let is_current = message.time <= at.since(beat.at) && !is_later(latest, time);
        if boot != beat.boot && latest != 0 && !is_current {
            return None;
        }
        let stamp = NoteStamp { boot, time, at };
        match AgentNote::decode(message)? {
            AgentNote::Failure(part) => {
                let holds = self.failure(beat, at).is_some();
                if !stamp.is_outdated(beat, Duration::ZERO)
                    && stamp.advance(&mut self.failure_stamp, beat)
                {
                    self.add_part(message.epoch, part, holds);
                }
                None
            }
            AgentNote::Restart(restart) => {
                let id = (restart.number, restart.phase);
                let is_news = !stamp.is_outdated(beat, OVERTAKING)
                    && stamp.advance(&mut self.restart_stamp, beat)
                    && !self.restarts.contains(&id);
                is_news.then(|| {
                    self.restarts.truncate(REMEMBERED - 1);
                    self.restarts.insert(0, id);
                    restart
                })
            }
        }
    }

    /// `holds` says whether the known failure held when this part arrived.
    fn add_part(&mut self, epoch: u32, part: FailurePart, holds: bool) {
        let revision = (epoch, part.revision);
        let count = usize::from(part.last) + 1;
        if (revision, count) != (self.revision, self.parts.len()) {
            self.revision = revision;
            self.parts = vec![None; count];
        }
        let known = &mut self.parts[usize::from(part.index)];
        if known.replace(part.bytes) == Some(part.bytes) && holds {
            return;
        }
        let joined = join(&self.parts);
        // A new line takes seconds to arrive. The old one stays until then, or it would flicker.
        let has_same_reason = |old: &Arc<CheckFailure>| {
            joined.as_ref().is_none_or(|new| new.reason() == old.reason())
        };
        let keeps_line = holds
            && self.parts.contains(&None)
            && self.failure.as_ref().is_some_and(has_same_reason);
        if !keeps_line {
            self.failure = joined.map(Arc::new);
        }
    }

    /// Returns the failure that holds at `now`.
    pub fn failure(&self, beat: LastHeartbeat, now: Moment) -> Option<&Arc<CheckFailure>> {
        let stamp = self.failure_stamp?;
        let holds =
            !stamp.is_outdated(beat, Duration::ZERO) && now.since(stamp.at) < nanos(LIFETIME);
        self.failure.as_ref().filter(|_| holds)
    }

    /// Returns the epoch of the sender whose check has failed.
    pub const fn epoch(&self) -> u32 {
        self.revision.0
    }

    /// Returns whether the agent has stopped sending notes. They then serve only to refuse replays.
    pub fn have_expired(&self, now: Moment) -> bool {
        let mut stamps = self.failure_stamp.iter().chain(&self.restart_stamp);
        stamps.all(|stamp| now.since(stamp.at) >= nanos(LIFETIME))
    }

    /// Returns whether the heartbeat alone refuses all these notes, so that they can be forgotten.
    pub fn are_outdated(&self, beat: LastHeartbeat) -> bool {
        let is_outdated = |stamp: Option<NoteStamp>, slack| {
            stamp.is_none_or(|stamp| stamp.is_outdated(beat, slack))
        };
        is_outdated(self.failure_stamp, Duration::ZERO)
            && is_outdated(self.restart_stamp, OVERTAKING)
    }
}
