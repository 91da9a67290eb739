//! Confirmation: a target that seems silent is pinged again at once, and not only after the next interval.
//!
//! Suspicion begins when a ping has no pong after `late_after`, or, for a target that was not healthy before, when a ping is missed.
//! Confirming pings follow, the first at once and the rest `confirm_interval` apart. They stop when the suspected ping or a newer one
//! is answered, or after `dead_after` - 1 of them, which with the suspected ping is enough for a death. They are judged like any other
//! ping.
//!
//! In a small fleet, each step can take 32 ms longer. Dead hosts get no confirming pings, and none
//! are sent during an outage of the monitor's own network.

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
        Self { late_after, interval, most: policy.dead_after - 1 }
    }

    /// Returns a new suspicion if `reason` warrants one in this ping state. `known` is the target's current suspicion, `seq` the
    /// unanswered ping, and `newest` the last answered ping.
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
        (may_be && !is_known && newest < seq).then_some(Suspicion { seq, left: self.most })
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
