//! Confirmation: a target that seems silent is pinged again at once, and not only after the next interval.
//!
//! The first sign is a ping without a pong after `late_after`; if the target was not well before, it is a missed ping. Then
//! further pings are sent, the first at once and the others `confirm_interval` apart, until a pong of the suspected ping or of a
//! newer one arrives, or `dead_after` - 1 of them are sent: together with the suspected ping, as many as a death takes. They are
//! judged like any other ping, so all rules of the verdict hold.

use super::verdict::{PingState, Policy, State};

/// The maximum number of a target's confirming pings in flight: half of what its row can distinguish, see
/// [`probe_common::row::WINDOW`].
pub const MOST_IN_FLIGHT: u32 = probe_common::row::WINDOW / 2;

/// How silent targets of a class are confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConfirmPolicy {
    /// A ping without a pong after this time is the first sign, ns.
    pub late_after: u64,
    /// Time between two confirming pings, ns.
    pub interval: u64,
    /// The maximum number of confirming pings for one suspicion.
    pub most: u32,
}

/// The sign that made a target suspected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SuspicionReason {
    /// A ping has no pong after `late_after`.
    Silent,
    /// A ping was missed.
    Missed,
}

/// The next action for a suspected target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfirmAction {
    /// Send it a ping, and ask again after the interval.
    Ping,
    /// Ask again after the interval: all pings are sent.
    Wait,
    /// Stop: it answers, it is dead, or the monitor cannot tell.
    End,
}

/// A target that is suspected to be silent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspicion {
    /// The ping without an answer.
    pub seq: u32,
    /// Confirming pings that are still to be sent.
    left: u32,
}

impl ConfirmPolicy {
    /// Creates the policy of a class.
    pub fn new(late_after: u64, interval: u64, policy: Policy) -> Self {
        Self {
            late_after,
            interval,
            most: policy.dead_after - 1,
        }
    }

    /// Returns a new suspicion if a sign makes a target in this ping state suspected. `known` is its current suspicion, `seq` the
    /// ping without a pong, and `newest` the last ping that was answered.
    pub fn suspect(
        self,
        reason: SuspicionReason,
        ping_state: PingState,
        known: Option<Suspicion>,
        seq: u32,
        newest: u32,
    ) -> Option<Suspicion> {
        let may_be = match reason {
            // Targets that are always late would be confirmed without end.
            SuspicionReason::Silent => ping_state.is_well(),
            SuspicionReason::Missed => ping_state.state != State::Dead,
        };
        let is_known = known.is_some_and(|known| !known.is_over(newest));
        (may_be && !is_known && newest < seq).then_some(Suspicion {
            seq,
            left: self.most,
        })
    }
}

impl Suspicion {
    /// Returns the next action. Called at once, and then after each interval.
    pub fn step(&mut self, ping_state: PingState, newest: u32) -> ConfirmAction {
        if self.is_over(newest) || ping_state.state == State::Dead || ping_state.is_blind() {
            ConfirmAction::End
        } else if self.left == 0 {
            ConfirmAction::Wait
        } else {
            self.left -= 1;
            ConfirmAction::Ping
        }
    }

    fn is_over(self, newest: u32) -> bool {
        newest >= self.seq
    }
}

#[cfg(test)]
mod tests;
