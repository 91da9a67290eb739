//! The session of a service continues as long as its beats arrive in time.
//!
//! ```text
//!             beat                   critical_after beats overdue
//!   pending ────────▶ up ─────────────────────────────▶ critical
//!      │               ▲ ◀──────────── beat ──────────────┤
//!      │               │ beat                             │
//!      │             dead ◀── no beat for the timeout ────┤
//!      └── no beat for the timeout ──▶ dead               │
//!                                     unknown ◀───────────┘ while the monitor cannot receive
//! ```
//!
//! Silence counts only from the end of a receive outage, because beats during it could not have arrived. A short outage long before
//! the next beat of a long session is due cannot hide that beat, and is ignored.
//!
//! The first restart of the monitor excuses one beat. Further restarts only pause the count, see [`CarriedSilence`].
//!
//! A beat can announce a restart. Then its service is `critical` until its next beat, and `dead` only after the time that it
//! announced.
//!
//! After a receive outage or a restart of the monitor, a session's timeout starts again. There are
//! three exceptions:
//!
//! * Pauses and overflows only extend it. The prober counts the silence between them.
//! * Between two heartbeats, only the first restart resets the timeout. Further restarts only pause
//!   it. A monitor that keeps restarting therefore still finds a stopped service. A service that
//!   has never sent a heartbeat gets up to two timeouts.
//! * If the timeout is an hour or more, an outage of up to five minutes does not reset it, provided
//!   that no heartbeat was expected yet. With `session_timeout: 26h` and `beat_interval: 24h`, for
//!   example, a heartbeat is expected 22 to 26 hours after the previous one.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_time::{Moment, nanos};
use probe_common::row::session::is_later;
use serde::{Deserialize, Serialize};

use super::verdict::State;

/// The session timeout if neither the configuration nor the sender sets one.
pub const USUAL_TIMEOUT: Duration = Duration::from_secs(15);

/// The range of timeouts that a sender can ask for, ns: the same as in the configuration.
const ASKED: RangeInclusive<u64> =
    nanos(Duration::from_millis(100))..=nanos(Duration::from_hours(7 * 24));

/// How often to poll a service whose next beat would change its state. The kernel receives the beats of open sessions without waking
/// the prober.
pub const RECHECK: Duration = Duration::from_millis(200);

/// The minimum timeout of a long session, such as that of a daily heartbeat. It is much longer than a short receive outage.
const LONG_SESSION: Duration = Duration::from_hours(1);

/// The longest restart that a beat can announce.
const MAX_RESTART: Duration = Duration::from_hours(24);

/// A missing beat counts as lost if it has not arrived this long after a later beat.
pub const SETTLED: Duration = Duration::from_secs(2);

/// The configured policy for the beats of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SessionPolicy {
    /// A session ends after this time without a beat, ns; 0: as the sender asks, or [`USUAL_TIMEOUT`].
    pub timeout: u64,
    /// Expected time between two beats, ns; 0: a third of the timeout.
    pub interval: u64,
    /// How many overdue beats make it `critical`.
    pub critical_after: u8,
}

/// The lengths of silence that change a service's state, ns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SilenceLimits {
    /// Expected time between two beats.
    pub interval: u64,
    /// Silence that makes it `critical`.
    pub overdue: u64,
    /// Silence that ends its session.
    pub timeout: u64,
    /// The length of an announced restart, counted from the last beat; 0: none.
    pub announced: u64,
}

impl SessionPolicy {
    /// Returns the limits for a sender that asks for a session timeout of `asked` ms (0: for none).
    pub fn limits(self, asked: u32) -> SilenceLimits {
        let timeout = match (self.timeout, asked) {
            (0, 0) => nanos(USUAL_TIMEOUT),
            (0, asked) => (u64::from(asked) * 1_000_000).clamp(*ASKED.start(), *ASKED.end()),
            (timeout, _) => timeout,
        };
        let interval = match self.interval {
            0 => timeout / 3,
            interval => interval,
        };
        SilenceLimits {
            interval,
            overdue: (interval * u64::from(self.critical_after)).min(timeout),
            timeout,
            announced: 0,
        }
    }
}

impl SilenceLimits {
    /// Returns whether this is a long session with about one beat per timeout, such as that of a daily heartbeat.
    pub const fn is_long_session(self) -> bool {
        self.timeout >= nanos(LONG_SESSION) && self.timeout > self.interval
    }

    /// Returns until when receive outages may have hidden the beat after `last`. `outage` is the end of the last receive outage, and
    /// `long` the end of the last long one.
    ///
    /// A daily heartbeat may be early by `timeout - interval`. Short outages before that window cannot hide it.
    pub fn hidden_until(self, last: Moment, outage: Moment, long: Moment) -> Moment {
        let tolerance = self.timeout.saturating_sub(self.interval);
        if self.is_long_session() && outage.since(last) + tolerance < self.interval {
            outage.min(long)
        } else {
            outage
        }
    }

    /// Returns the delay (ns) until the next check of a service whose newest beat is `age` ns old. There is one check per beat, once
    /// missing earlier beats count as lost, and another when the next beats are overdue.
    fn next_check(self, age: u64) -> u64 {
        let mut settled = [nanos(SETTLED), self.interval + nanos(SETTLED)].into_iter();
        let next = settled.find(|&settled| settled > age);
        next.map_or(self.overdue, |next| next.min(self.overdue)) - age
    }
}

/// How long a service has been silent, ns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Silence {
    /// Since its last beat; `None` without any.
    pub beat: Option<u64>,
    /// The silence that counts against the service. It starts at the latest of: the last beat, the configuration of the service, and
    /// the end of the last outage that may have hidden a beat.
    pub counted: u64,
    /// Whether the monitor cannot receive now.
    pub outage: bool,
    /// Whether the last beat announced a restart.
    pub restarts: bool,
}

/// The silence of a service that earlier runs of the monitor observed. Without it, a monitor that restarts once per session would
/// never detect a stopped service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CarriedSilence(pub u64);

impl CarriedSilence {
    /// Returns the total silence including this run's `counted`, and the silence to carry into the next run. `age` is the time since
    /// the last beat, if known.
    pub fn add_to(
        self,
        counted: u64,
        age: Option<u64>,
        limits: SilenceLimits,
    ) -> (u64, Option<Self>) {
        let total = counted + self.0;
        match age {
            // It is unknown which restart hid a beat, so one whole session is excused.
            None => (counted + self.0.saturating_sub(limits.timeout), Some(Self(total))),
            Some(age) => {
                let is_excused = self.0 > 0 || age.saturating_sub(counted) >= limits.interval;
                (total.min(age), is_excused.then_some(Self(total.min(age))))
            }
        }
    }
}

/// The announced restarts of a service. `Moment(0)` means that none was announced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedRestart {
    /// The deadline that the service's own sender announced, and the number of that beat. The next beat ends the restart.
    own: (Moment, u32),
    /// The deadline that another process announced. The service's own sender may keep beating for a while.
    others: Moment,
}

impl PlannedRestart {
    /// Records that the service's own beat `seq`, received at `now`, announced a restart of at most `silence` ms.
    pub fn announce(&mut self, silence: u32, seq: u32, now: Moment) {
        self.own = (now + restart_time(silence), seq);
    }

    /// Records that another process announced a restart of at most `silence` ms.
    pub fn announce_for_other(&mut self, silence: u32, now: Moment) {
        self.others = self.others.max(now + restart_time(silence));
    }

    /// Returns until when the service may be silent, given the number of its newest beat; `Moment(0)` if no restart is announced.
    pub fn until(self, newest: u32) -> Moment {
        let (until, _) = self.own;
        if self.is_announced_by(newest) { until.max(self.others) } else { self.others }
    }

    /// Returns whether the newest beat of the service, with this number, announced a restart.
    pub const fn is_announced_by(self, newest: u32) -> bool {
        let (until, seq) = self.own;
        until.0 != 0 && seq == newest
    }

    /// Returns whether another process has announced a restart that may last beyond `now`.
    pub fn is_announced_by_other(self, now: Moment) -> bool {
        self.others > now
    }

    /// Forgets a restart that another process announced, once its deadline has passed or the service `is_back` after a silence.
    pub fn forget(&mut self, is_back: bool, now: Moment) {
        if is_back || self.others <= now {
            self.others = Moment(0);
        }
    }

    /// Converts the deadlines to another clock. `convert` must map 0 to 0.
    #[must_use]
    pub fn by_clock(self, convert: impl Fn(Moment) -> Moment) -> Self {
        let (until, seq) = self.own;
        Self { own: (convert(until), seq), others: convert(self.others) }
    }
}

/// Converts the announced length of a restart from ms to ns, capped at [`MAX_RESTART`].
fn restart_time(silence: u32) -> u64 {
    (u64::from(silence) * 1_000_000).min(nanos(MAX_RESTART))
}

/// Returns the new state of a service that was in state `before`, and the delay (ns) until the next check. The delay is `None` if only
/// a beat can change the state.
pub fn judge(before: State, silence: Silence, limits: SilenceLimits) -> (State, Option<u64>) {
    judge_polling(before, silence, limits, nanos(RECHECK))
}

/// Works like [`judge`], but a silent service is polled every `recheck` ns.
pub fn judge_polling(
    before: State,
    silence: Silence,
    limits: SilenceLimits,
    recheck: u64,
) -> (State, Option<u64>) {
    let Silence { beat, counted, outage, restarts } = silence;
    let allowed = limits.timeout.max(limits.announced);
    if let Some(age) = beat
        && restarts
        && age < allowed
    {
        return (State::Critical, Some((allowed - age).min(recheck)));
    }
    if let Some(age) = beat
        && age < limits.overdue
    {
        return (State::Up, Some(limits.next_check(age)));
    }
    // From here on, the last beat is too old to count.
    if before == State::Dead {
        return (before, None);
    }
    if outage {
        return (State::Unknown, Some(recheck));
    }
    // An announced restart keeps running out during a receive outage.
    let announced = limits.announced.saturating_sub(beat.unwrap_or(counted));
    let to_end = limits.timeout.saturating_sub(counted).max(announced);
    if to_end == 0 {
        return (State::Dead, None);
    }
    if beat.is_some_and(|age| age >= allowed) && before != State::Pending {
        // The monitor could not receive during part of the silence.
        return (State::Unknown, Some(to_end.min(recheck)));
    }
    match before {
        State::Up if counted < limits.overdue => (State::Up, Some(limits.overdue - counted)),
        State::Up | State::Critical => (State::Critical, Some(to_end.min(recheck))),
        State::Unknown => (before, Some(to_end.min(recheck))),
        _ => (before, Some(to_end)),
    }
}

/// How many boots of its host are remembered for a service. Each takes 16 bytes.
const BOOTS: usize = 32;

/// How many earlier senders are remembered for a service.
const RETIRED: usize = 4;

/// The senders of a service, so that replayed beats are refused, and two senders at the same time are distinguished from a
/// restarted one.
///
/// A restarted sender reports a later time than all senders before it in the same boot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Senders {
    /// Boots with the latest time from each, the newest first. Boot 0 means unknown: such senders are trusted.
    boots: Vec<(u32, u64)>,
    /// The epochs of replaced senders, the newest first; 0: none.
    retired: [u32; RETIRED],
}

impl Senders {
    /// Notes the boot and time of a beat, see [`probe_common::row::session::sender_time`].
    pub fn remember(&mut self, boot: u32, time: u64) {
        if boot == 0 {
            return;
        }
        let known = self.boots.iter().position(|&(known, _)| known == boot);
        let latest = match known.map(|at| self.boots.remove(at)) {
            Some((_, latest)) if !is_later(time, latest) => latest,
            _ => time,
        };
        self.boots.truncate(BOOTS - 1);
        // Most services have one boot, and a vector would grow to four.
        self.boots.reserve_exact(1);
        self.boots.insert(0, (boot, latest));
    }

    /// Returns the latest time from this boot; 0 if there was none.
    pub fn latest(&self, boot: u32) -> u64 {
        let known = self.boots.iter().find(|&&(known, _)| known == boot);
        known.map_or(0, |&(_, time)| time)
    }

    /// Records that the sender with this epoch was replaced.
    pub fn retire(&mut self, epoch: u32) {
        self.retired.rotate_right(1);
        self.retired[0] = epoch;
    }

    /// Returns whether the sender with this epoch was replaced. If it still beats, the service has a duplicate sender.
    pub fn is_retired(&self, epoch: u32) -> bool {
        epoch != 0 && self.retired.contains(&epoch)
    }

    /// Returns whether a sender with this boot and time is new, and not a replay of an earlier one.
    /// The caller must also compare it with the newest beat, unless it has remembered that.
    pub fn admit(&self, boot: u32, time: u64) -> bool {
        let mut boots = self.boots.iter().filter(|_| boot != 0);
        boots.find(|&&(known, _)| known == boot).is_none_or(|&(_, last)| is_later(time, last))
    }
}

/// What the monitor knows about a service beyond its row. It is saved across restarts of the monitor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionMemory {
    /// The epoch of its sender; 0: it has sent nothing yet.
    pub epoch: u32,
    /// The rest. In the storage, its fields simply follow the epoch.
    pub details: SessionDetails,
}

/// The part of a [`SessionMemory`] that stays empty while one sender beats without trouble.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionDetails {
    /// The number of its last beat that reported a failure; 0: none.
    pub failed: u32,
    /// The restart that was announced for it.
    pub restart: PlannedRestart,
    /// Its senders. The boot and the time of the newest beat may be only in its row.
    pub senders: Senders,
}

#[cfg(test)]
mod tests;
