//! Brings a target back to the source port that it left after a miss.
//!
//! If targets stayed wherever their pings pass, they would all drift off a lossy member of a link
//! bundle, and its loss would fade from the figures.
//!
//! But the first port may have a stale session in a firewall. So the target returns only once a
//! trial from that port is answered. A trial is an extra ping to a target that answers, and is paid
//! for like a retry. In place of a scheduled ping, it would either count towards a verdict, or delay
//! one. As it is, a stale port shows in no verdict and in no figure of loss.

use std::time::Duration;

use foldhash::HashMap;
use heartprobe_rows::{
    in_flight::{PingInFlight, PingsInFlight},
    target_bitmap::TargetBitmap,
};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::loss::WINDOW;
use probe_common::{
    index::TargetIndex,
    row::{PingAnswer, Row},
};

use super::{escapes::PORT_REST, host::Host};
use crate::ping_reason::PingReason;

/// After this many missed trials, the first port rests before each further one.
const QUICK_TRIALS: u8 = 8;

/// Bounds the memory in a mass outage to about 4 MB. Further targets keep their new port.
const MAX_TARGETS: usize = 100_000;

/// The targets that have left their first port.
#[derive(Debug, Default)]
pub(super) struct Trials {
    all: HashMap<TargetIndex, FirstPort>,
    /// The keys of `all`, which spare all other pings the lookup.
    targets: TargetBitmap,
    queued: Vec<TargetIndex>,
    /// Targets to queue as soon as their first retry should be answered. Its timeout would often
    /// be too late for the next scheduled ping.
    retried: PingsInFlight,
}

#[derive(Debug, Default)]
struct FirstPort {
    round: u8,
    /// The sequence number of the last ping from this port, and whether that was a trial.
    last_ping: u32,
    was_trial: bool,
    missed_trials: u8,
    next_trial: Moment,
}

impl FirstPort {
    fn has_answered(&self, row: &Row) -> bool {
        row.is_open(self.last_ping) && row.answer(self.last_ping) != PingAnswer::None
    }
}

impl Trials {
    #[inline]
    pub(super) fn has(&self, target: TargetIndex) -> bool {
        self.targets.contains(target)
    }

    /// Notes an escape. Returns whether the port that the target leaves becomes its first port.
    pub(super) fn begin(&mut self, host: Host<'_>) -> bool {
        let is_new = !self.has(host.target)
            && self.all.len() < MAX_TARGETS
            && host.missed < host.class.policy.dead_after;
        if is_new {
            self.targets.insert(host.target);
            let first = FirstPort {
                round: host.row.round(),
                last_ping: host.row.sent(),
                ..FirstPort::default()
            };
            self.all.insert(host.target, first);
        }
        is_new
    }

    fn last_trial(&self, target: TargetIndex) -> Option<u32> {
        let first = self.all.get(&target)?;
        first.was_trial.then_some(first.last_ping)
    }

    /// Returns whether the target's last ping was a trial.
    pub(super) fn was_last(&self, host: Host<'_>) -> bool {
        self.last_trial(host.target) == Some(host.row.sent())
    }

    /// Returns how many pings in a row have no answer, without the trials.
    pub(super) fn unanswered(&self, Host { target, row, .. }: Host<'_>) -> u32 {
        let since = |seq| row.sent().wrapping_sub(seq);
        since(row.pong().0).min(self.last_trial(target).map_or(u32::MAX, since))
    }

    /// Returns the round of the next ping, which is the first one again if that has answered.
    pub(super) fn choose(&mut self, host: Host<'_>, reason: PingReason) -> u8 {
        match self.all.get(&host.target) {
            Some(first) if reason == PingReason::Trial => first.round,
            Some(first) if first.has_answered(host.row) && self.unanswered(host) == 0 => {
                let round = first.round;
                self.forget(host.target);
                round
            }
            _ => host.row.round(),
        }
    }

    /// Queues a target for [`Self::is_due`], if it has left its first port.
    #[inline]
    pub(super) fn queue(&mut self, target: TargetIndex) {
        if self.has(target) {
            self.queued.push(target);
        }
    }

    pub(super) fn take_queued(&mut self, now: Moment) -> Vec<TargetIndex> {
        while let Some(retry) = self.retried.pop_ended(now) {
            self.queue(retry.target);
        }
        std::mem::take(&mut self.queued)
    }

    pub(super) fn is_due(&self, host: Host<'_>, now: Moment) -> bool {
        let is_ready = |first: &FirstPort| first.next_trial <= now && !first.has_answered(host.row);
        host.class.retries
            && !host.class.probe.is_connection()
            && self.all.get(&host.target).is_some_and(is_ready)
            && self.unanswered(host) == 0
    }

    pub(super) fn note_sent(&mut self, trial: PingInFlight) {
        if let Some(first) = self.all.get_mut(&trial.target) {
            first.last_ping = trial.seq;
            first.was_trial = true;
            // Its result sets the real time, unless a reload abandons the ping.
            first.next_trial = trial.at + PORT_REST;
        }
    }

    /// Notes a missed trial.
    pub(super) fn note_miss(&mut self, host: Host<'_>, now: Moment) {
        if let Some(first) = self.all.get_mut(&host.target) {
            first.missed_trials = first.missed_trials.saturating_add(1);
            first.next_trial = now + rest(first.missed_trials, host.class.interval);
            self.queued.push(host.target);
        }
    }

    /// Notes that a target's run of missed pings has grown.
    pub(super) fn note_silence(&mut self, host: Host<'_>, now: Moment) {
        if host.missed >= host.class.policy.dead_after {
            self.forget(host.target);
        } else if host.missed == 1 && self.has(host.target) {
            let retry = PingInFlight::new(host.target, 0, now);
            self.retried.push(nanos(host.class.late_after), retry);
        } else if let Some(first) = self.all.get_mut(&host.target) {
            // An interruption is what leaves stale sessions behind.
            let rest = rest(first.missed_trials.max(QUICK_TRIALS), host.class.interval);
            first.next_trial = now + rest;
        }
    }

    pub(super) fn forget(&mut self, target: TargetIndex) {
        if self.has(target) {
            self.targets.remove(target);
            self.all.remove(&target);
        }
    }

    /// Frees the memory that an outage has left.
    pub(super) fn shrink(&mut self) {
        self.retried.shrink();
        self.all.shrink_to(2 * self.all.len());
    }
}

/// Returns the rest after a missed trial. It starts shorter at a short interval, where a path that
/// is only lossy would otherwise rest most of the time.
fn rest(missed_trials: u8, interval: Duration) -> Duration {
    let rests = missed_trials.checked_sub(QUICK_TRIALS);
    rests.map_or(Duration::ZERO, |rests| PORT_REST.min(interval * (WINDOW << rests.min(10))))
}
