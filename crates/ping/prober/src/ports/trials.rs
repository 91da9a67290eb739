//! Brings a target back to the source port that it left after a miss.
//!
//! If targets stayed wherever their pings pass, they would all drift off a lossy member of a link
//! bundle, and its loss would fade from the figures.
//!
//! But the old port may have a stale session in a firewall. So a single scheduled ping, the trial,
//! leaves from it, and the target returns only if that is answered. Retries and the next ping use
//! the port that works, so a trial never causes two misses in a row. There are no trials without
//! retries to back them up, and none with several paths, where one miss moves no target.

use std::time::Duration;

use foldhash::HashMap;
use heartprobe_rows::{in_flight::PingInFlight, target_bitmap::TargetBitmap};
use heartprobe_time::Moment;
use heartprobe_verdicts::loss::{LossHistory, WINDOW};
use probe_common::{index::TargetIndex, ports::Ports, row::PingAnswer};

use super::{
    escapes::{self, PORT_REST},
    host::{Batch, Host},
};
use crate::ping_reason::PingReason;

/// After this many missed trials, the old port rests before each further one.
const QUICK_TRIALS: u8 = 4;

/// A target with at most this many lost pings in its history shows no sign of a lossy path.
const MAX_STRAY_LOSSES: u32 = 3;

/// Bounds the memory in a mass outage to about 4 MB. Further targets keep their new port.
const MAX_DETOURS: usize = 100_000;

/// The targets that have left their port.
#[derive(Debug, Default)]
pub(super) struct Detours {
    all: HashMap<TargetIndex, Detour>,
    /// The keys of `all`, which spare all other pings the lookup.
    targets: TargetBitmap,
}

#[derive(Debug, Default)]
struct Detour {
    /// The round to return to, and the one that is used meanwhile.
    home: u8,
    refuge: u8,
    /// The sequence number of the last trial; 0: none.
    trial: u32,
    is_last_miss_a_trial: bool,
    missed_trials: u8,
    next_trial: Moment,
}

impl Detours {
    fn get_mut(&mut self, target: TargetIndex) -> Option<&mut Detour> {
        self.targets
            .contains(target)
            .then(|| self.all.get_mut(&target))?
    }

    fn take(&mut self, target: TargetIndex) -> Option<Detour> {
        self.targets.contains(target).then(|| {
            self.targets.remove(target);
            self.all.remove(&target)
        })?
    }

    fn insert(&mut self, target: TargetIndex, detour: Detour) {
        if self.all.len() < MAX_DETOURS {
            self.targets.insert(target);
            self.all.insert(target, detour);
        }
    }

    /// Frees the room that an outage has left.
    pub(super) fn shrink(&mut self) {
        self.all.shrink_to(2 * self.all.len());
    }

    pub(super) fn note_miss(&mut self, flight: PingInFlight) {
        if let Some(detour) = self.get_mut(flight.target) {
            detour.is_last_miss_a_trial = detour.trial == flight.seq;
        }
    }

    /// Returns how many of the pings that a target `missed` before an answer count as loss. Trials
    /// of stale sessions must not add up to a loss incident for all hosts behind a firewall.
    pub(super) fn lost(&self, target: TargetIndex, missed: u32, history: LossHistory) -> u32 {
        let is_excused = missed == 1
            && history.pings().count_ones() <= MAX_STRAY_LOSSES
            && (self.all.get(&target)).is_some_and(|detour| detour.is_last_miss_a_trial);
        missed - u32::from(is_excused)
    }

    pub(super) fn forget(&mut self, target: TargetIndex) {
        self.take(target);
    }
}

/// Returns the rest after a missed trial. It starts shorter at a short interval, where a path that
/// is only lossy would otherwise rest most of the time.
fn rest(missed_trials: u8, interval: Duration) -> Duration {
    let rests = missed_trials.checked_sub(QUICK_TRIALS);
    rests.map_or(Duration::ZERO, |rests| {
        PORT_REST.min(interval * (WINDOW << rests.min(10)))
    })
}

impl Detours {
    /// Changes the port of a target that has now `missed` pings in a row, if that is due.
    pub(super) fn escape(&mut self, ports: Ports, host: Host<'_>, missed: u32, now: Moment) -> u8 {
        let Host { target, row, class } = host;
        let mut detour = self.take(target).unwrap_or(Detour {
            home: row.round(),
            refuge: row.round(),
            ..Detour::default()
        });
        if missed == 1 && detour.is_last_miss_a_trial {
            detour.missed_trials = detour.missed_trials.saturating_add(1);
            detour.next_trial = now + rest(detour.missed_trials, class.interval);
        } else if escapes::is_due(missed, ports.paths, class) {
            detour.refuge = ports.next_round(detour.refuge);
        }
        // An interruption is what leaves stale sessions behind.
        if missed > 1 {
            detour.next_trial = now + rest(detour.missed_trials.max(QUICK_TRIALS), class.interval);
        }
        let round = detour.refuge;
        let may_return = ports.paths <= 1
            && class.retries
            && !class.probe.is_connection()
            && missed < class.policy.dead_after;
        if may_return && detour.refuge != detour.home {
            self.insert(target, detour);
        }
        round
    }

    /// Returns the round of the next ping.
    pub(super) fn choose(&mut self, Host { target, row, .. }: Host<'_>, batch: Batch) -> u8 {
        let Some(detour) = self.get_mut(target) else {
            return row.round();
        };
        let home = detour.home;
        if !row.is_open(detour.trial) {
            detour.trial = 0;
        } else if row.answer(detour.trial) != PingAnswer::None {
            self.forget(target);
            return home;
        }
        let may_try = batch.reason == PingReason::Schedule && !batch.are_retries_scarce;
        if may_try && detour.next_trial <= batch.now && row.pong().0 == row.sent() {
            detour.trial = row.sent().wrapping_add(1);
            return home;
        }
        detour.refuge
    }
}
