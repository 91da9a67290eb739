//! The verdict by pings: a state machine for each target. Each ping's outcome is one step.
//!
//! ```text
//!                good × up_after                       late × critical_after
//!   pending ──────────────────────────▶ up ◀──────────────────────────────▶ overloaded
//!      │                                 ▲  good × up_after                      │
//!      │ missed × critical_after         │ good × up_after                       │
//!      └──────────▶ critical ────────────┘ ◀──── missed × critical_after ────────┘
//!                      │ ▲ late: overloaded once late × critical_after
//!   missed × dead_after│
//!                      ▼
//!                    dead ── good × up_after ──▶ up
//!                         ── answers × max(critical_after, up_after), some late ──▶ overloaded
//!
//!   any but dead ── unsent × critical_after ──▶ unknown
//! ```
//!
//! A timely pong that reports overload counts as late if the host is up, and as good otherwise.
//!
//! Three rules take precedence over the diagram. A single missed or late ping never changes a verdict. An unsent ping is not a missed
//! one. Only pongs end `dead`; an outage of the monitor does not.
//!
//! A reply that reports excess load counts as late if the host is `up` or `overloaded`. In other
//! states it counts as good, so that a busy host can recover. The newest load report applies. If
//! `timeout` equals `interval`, one load report may count as two late replies.
//!
//! A dead host is `up` after `up_after` consecutive good replies. If some of the replies are late,
//! the host is `overloaded` instead, after `up_after` or `critical_after` replies, whichever is
//! more.
//!
//! `unknown` resets the count of missed pings. So does a pause of the monitor that lasts for
//! `critical_after` intervals, after which a `critical` host is `unknown` until its next pings are
//! judged. Only one pause does so until the host answers again, so repeated pauses hide no death.

use serde::{Deserialize, Serialize};

use super::cause::Cause;

/// The state of a target or a service. The discriminant is the value of `heartprobe_target_state`.
#[repr(u8)]
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// Not judged yet.
    #[default]
    Pending = 0,
    /// Answers in time.
    Up = 1,
    /// Answers, but late, or reports more load than its policy allows.
    Overloaded = 2,
    /// Missed `critical_after` pings in a row.
    Critical = 3,
    /// Missed `dead_after` pings in a row.
    Dead = 4,
    /// The host lives, but one of its services is dead, or nothing answers on the port that is pinged.
    Zombie = 5,
    /// The monitor itself cannot tell. A state of a later release is read as this one.
    #[serde(other)]
    Unknown = 6,
}

impl State {
    /// All states, in the order of their numbers.
    pub const ALL: [Self; 7] = [
        Self::Pending,
        Self::Up,
        Self::Overloaded,
        Self::Critical,
        Self::Dead,
        Self::Zombie,
        Self::Unknown,
    ];

    /// Returns the state with this number; `Pending` if there is none.
    #[inline]
    pub const fn from_number(number: u8) -> Self {
        match number {
            1 => Self::Up,
            2 => Self::Overloaded,
            3 => Self::Critical,
            4 => Self::Dead,
            5 => Self::Zombie,
            6 => Self::Unknown,
            _ => Self::Pending,
        }
    }

    /// Returns the value of the `state` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Up => "up",
            Self::Overloaded => "overloaded",
            Self::Critical => "critical",
            Self::Dead => "dead",
            Self::Zombie => "zombie",
            Self::Unknown => "unknown",
        }
    }

    /// Returns the state with this [name](Self::name).
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.name() == name)
    }

    /// Ranks the states from best to worst, so that short lists can show the worst hosts first.
    pub const fn severity(self) -> u8 {
        match self {
            Self::Up => 0,
            Self::Pending => 1,
            Self::Overloaded => 2,
            Self::Unknown => 3,
            Self::Critical => 4,
            Self::Zombie => 5,
            Self::Dead => 6,
        }
    }

    /// Returns the value of `heartprobe_target_up`: whether the host works, well or badly.
    pub const fn is_up(self) -> bool {
        matches!(self, Self::Up | Self::Overloaded)
    }
}

/// How many pings in a row change a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Policy {
    /// Missed in a row until `critical`; also late or loaded in a row until `overloaded`, and unsent in a row until `unknown`. At
    /// least 2, so that a single ping changes nothing.
    pub critical_after: u8,
    /// Missed in a row until `dead`; at least `critical_after`.
    pub dead_after: u32,
    /// Good pongs in a row until `up`; at least 1.
    pub up_after: u8,
    /// Hosts that report more than this are overloaded.
    pub overload: Overload,
}

impl Default for Policy {
    fn default() -> Self {
        Self { critical_after: 2, dead_after: 3, up_after: 1, overload: Overload::default() }
    }
}

/// The limits of a host's load, in hundredths of a percent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Overload {
    /// CPU load; `u16::MAX`: no limit.
    pub cpu: u16,
    /// Used memory; `u16::MAX`: no limit.
    pub memory: u16,
}

impl Default for Overload {
    fn default() -> Self {
        Self { cpu: u16::MAX, memory: u16::MAX }
    }
}

impl Overload {
    /// Returns whether a host with this health is overloaded, see [`probe_common::wire::Message::health`]. Unknown values are no
    /// load.
    #[inline]
    pub fn shows(self, health: u32) -> bool {
        self.cause(health).is_some()
    }

    /// Returns which limit a host with this health exceeds.
    pub fn cause(self, health: u32) -> Option<Cause> {
        let is_above = |told: u16, most: u16| told != u16::MAX && told > most;
        let [cpu, memory] = [(health >> 16) as u16, health as u16];
        if is_above(cpu, self.cpu) {
            return Some(Cause::CpuLoad(cpu.into()));
        }
        is_above(memory, self.memory).then(|| Cause::MemoryUsed(memory.into()))
    }
}

/// The outcome of one ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The pong arrived in time.
    Good,
    /// The pong arrived in time, but reported that the host is overloaded.
    Loaded,
    /// The pong arrived within the timeout, but after `late_after`.
    Late,
    /// It was sent, and no pong arrived within the timeout.
    Missed,
    /// It could not be sent, or the monitor could not have received the pong.
    Unsent,
}

/// A target's verdict by pings, and the outcomes that led to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PingState {
    /// The verdict.
    pub state: State,
    /// Missed in a row, ignoring unsent pings.
    pub missed: u32,
    /// Good in a row, up to `up_after`. The limit keeps a healthy target's state constant.
    good: u8,
    /// Late or loaded in a row, ignoring missed pings. While the target is dead: answered in a row, in time or late.
    late: u8,
    /// Unsent in a row.
    unsent: u8,
}

impl PingState {
    /// Returns the ping state after one more ping.
    #[must_use]
    #[inline]
    pub fn after(self, outcome: Outcome, policy: Policy) -> Self {
        let Self { state, missed, good, late, unsent } = self;
        let outcome = match outcome {
            // Only hosts that are up can become overloaded by load; for others it is a pong in time.
            Outcome::Loaded if !state.is_up() => Outcome::Good,
            outcome => outcome,
        };
        let next = match outcome {
            Outcome::Good => Self {
                good: good.saturating_add(1).min(policy.up_after),
                late: if state == State::Dead { late.saturating_add(1) } else { 0 },
                ..Self::in_state(state)
            },
            Outcome::Late | Outcome::Loaded => {
                Self { late: late.saturating_add(1), ..Self::in_state(state) }
            }
            Outcome::Missed => {
                Self { missed: missed.saturating_add(1), late, ..Self::in_state(state) }
            }
            // An alert for a dead host must not end because the monitor has an outage, too.
            Outcome::Unsent if state == State::Dead => return self,
            Outcome::Unsent => {
                let unsent = unsent.saturating_add(1);
                let is_unknown = unsent >= policy.critical_after;
                // An unknown target forgets its earlier outcomes: its next verdict needs new evidence.
                let ping_state = if is_unknown { Self::in_state(State::Unknown) } else { self };
                return Self { unsent, ..ping_state };
            }
        };
        next.judged(policy)
    }

    /// Returns a ping state without earlier outcomes.
    pub fn in_state(state: State) -> Self {
        Self { state, ..Self::default() }
    }

    #[inline]
    fn judged(self, policy: Policy) -> Self {
        let was_dead = self.state == State::Dead;
        let slow_after = if was_dead {
            policy.critical_after.max(policy.up_after)
        } else {
            policy.critical_after
        };
        let state = if self.good >= policy.up_after {
            State::Up
        } else if self.missed == 0 && self.late >= slow_after {
            State::Overloaded
        } else if was_dead || self.missed >= policy.dead_after {
            State::Dead
        } else if self.missed >= u32::from(policy.critical_after) {
            State::Critical
        } else {
            self.state
        };
        // Restart the count of late pongs when the target enters or leaves `dead`, and when a dead target misses a ping.
        let is_dead = state == State::Dead;
        let late = if is_dead != was_dead || is_dead && self.missed > 0 { 0 } else { self.late };
        Self { state, late, ..self }
    }

    /// Returns whether it answers, and its last ping was answered in time.
    pub const fn is_well(self) -> bool {
        matches!(self.state, State::Up | State::Zombie) && self.good > 0 && self.unsent == 0
    }

    /// Returns whether the monitor could not send its last ping, or not receive the pong.
    pub const fn is_blind(self) -> bool {
        self.unsent > 0
    }

    /// Packs the state into one word, which other threads can read atomically.
    pub const fn to_bits(self) -> u64 {
        (self.missed as u64) << 32
            | (self.unsent as u64) << 24
            | (self.late as u64) << 16
            | (self.good as u64) << 8
            | self.state as u64
    }

    /// Returns the ping state of a word, see [`PingState::to_bits`].
    #[inline]
    pub const fn from_bits(bits: u64) -> Self {
        Self {
            state: State::from_number(bits as u8),
            missed: (bits >> 32) as u32,
            unsent: (bits >> 24) as u8,
            late: (bits >> 16) as u8,
            good: (bits >> 8) as u8,
        }
    }
}

#[cfg(test)]
mod tests;
