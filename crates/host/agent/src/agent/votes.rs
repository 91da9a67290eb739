//! Decides from the monitors' acks until when no monitor can call a service dead.
//!
//! A majority of all monitors must answer, because any other majority could take over the service
//! and end its session. One of those that answer must observe the service, because in a cluster a
//! service is up while any observer gets its beats.
//!
//! A silent monitor counts only against the first majority. The agent cannot know whether that
//! monitor still observes: if it did count as an observer, the death of a standby leader would
//! stop every job until the leader returns.

use std::time::Duration;

use heartprobe_time::BootTime;

use crate::liveness::GUARD_LEAD;

/// A monitor's newest ack for a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionVote {
    /// When the acknowledged beat was sent.
    pub sent: BootTime,
    /// The monitor's session timeout; `None` if it abstains, and leaves the service to others.
    pub timeout: Option<Duration>,
}

/// Why the monitors may consider a service dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoMajority {
    /// Only this many monitors have a valid vote.
    TooFew(usize),
    /// Some monitors abstain, and no observer has a valid vote.
    NoObserver,
}

/// Returns until when the session is certainly open. `votes` are from some of the `monitors`.
pub fn majority(
    votes: &[SessionVote],
    monitors: usize,
    now: BootTime,
) -> Result<BootTime, NoMajority> {
    let observers = votes
        .iter()
        .filter_map(|vote| Some((vote.sent + trusted(vote.timeout?), vote.timeout?)))
        .filter(|&(until, _)| until > now);
    let observed_until = observers.clone().map(|(until, _)| until).max();
    let shortest = observers.map(|(_, timeout)| timeout).min();
    let Some((observed_until, shortest)) = observed_until.zip(shortest) else {
        return Err(if votes.iter().any(|vote| vote.timeout.is_none()) {
            NoMajority::NoObserver
        } else {
            NoMajority::TooFew(0)
        });
    };
    // A monitor that abstains may take over, and then has the same timeout as the observers.
    let mut ends: Vec<_> = votes
        .iter()
        .map(|vote| vote.sent + trusted(vote.timeout.unwrap_or(shortest)))
        .filter(|&until| until > now)
        .collect();
    ends.sort_unstable_by(|one, other| other.cmp(one));
    match ends.get(monitors / 2) {
        Some(&until) => Ok(until.min(observed_until)),
        None => Err(NoMajority::TooFew(ends.len())),
    }
}

/// Returns how long a vote is valid. The rest of the session is for `guard` to end its job.
fn trusted(timeout: Duration) -> Duration {
    timeout.saturating_sub(GUARD_LEAD.min(timeout / 10))
}

#[cfg(test)]
mod tests;
