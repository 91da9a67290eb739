//! What a load balancer's rule remembers of a host between two verdicts. Pure.
//!
//! A host without a current verdict keeps the rank that it last had.

use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use super::drain::{Claim, Health, Match, PoolHost};
use crate::ReportedState;

/// What the monitor knows of a host at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    Verdict(Health),
    /// It, or a service that it waits for, has not been judged.
    Pending,
    /// It is `unknown` or misses pings, or a service has yet to return.
    Inconclusive,
}

/// One look at a host.
#[derive(Clone, Copy, Debug)]
pub struct Sighting {
    pub evidence: Evidence,
    /// Why the host matches the rule, and since when.
    pub reason: Option<(ReportedState, Moment)>,
    /// Whether the verdict is fresh enough to start an action.
    pub is_fresh: bool,
    pub in_window: bool,
    pub is_flapping: bool,
}

/// Where the last decision has left a host.
#[derive(Clone, Copy)]
enum Stage {
    InService,
    /// It has matched since this time, but has not been drained.
    HeldBack(Moment),
    /// It has matched since this time, and is out.
    Drained(Moment),
    /// It has recovered, and is out only because it flaps.
    Settling,
}

impl Stage {
    const fn of(host: PoolHost) -> Self {
        match (host.claim, host.is_out) {
            (Some(Claim::Matched(since)), true) => Self::Drained(since),
            (Some(Claim::Matched(since)), false) => Self::HeldBack(since),
            (_, true) => Self::Settling,
            (_, false) => Self::InService,
        }
    }
}

/// Whether a host works, by its current verdict or else by its last one.
#[derive(Clone, Copy)]
enum Condition {
    Up,
    WasUp,
    Down,
    WasDown,
}

/// The default is that of a host that is up and in service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    pub host: PoolHost,
    /// The latest reason for which it matches, and since when it has matched for any reason.
    pub reason: Option<(ReportedState, Moment)>,
    /// Whether it has never been in service.
    pub is_new: bool,
}

impl Standing {
    pub fn of_new_host() -> Self {
        let mut standing = Self::default();
        standing.host.health = Health::Unheard;
        standing.is_new = true;
        standing
    }

    /// Returns the standing of a host that another monitor, or an earlier run, has drained.
    pub fn of_drained_host(reason: Option<ReportedState>) -> Self {
        let mut standing = Self::default();
        standing.host.claim = Some(Claim::Matched(Moment(0)));
        standing.host.health = match reason.and_then(ReportedState::state) {
            Some(State::Zombie) => Health::Zombie,
            Some(State::Critical) => Health::Critical,
            Some(State::Dead) => Health::Dead,
            _ => Health::Up,
        };
        standing
    }

    /// Notes that the services of a new host have been heard, whatever its pings show.
    pub fn hear(&mut self) {
        self.is_new = false;
        if self.host.health == Health::Unheard {
            self.host.health = Health::Unconfirmed;
        }
    }

    /// Returns whether it has failed, and has a claim to a place by fresh evidence.
    pub const fn has_settled_failure(self) -> bool {
        matches!(self.host.health, Health::Zombie | Health::Dead)
            && matches!(self.host.claim, Some(Claim::Matched(_)))
            && matches!(self.host.matches, Match::Fresh)
            && !matches!(self.reason, Some((ReportedState::Lossy, _)))
            && !self.is_new
    }

    /// Returns whether there is nothing to remember.
    pub fn is_plain(self) -> bool {
        self == Self::default()
    }

    /// Returns the standing after a look at `now`. The host must match for `wait` (ns).
    pub fn after(self, seen: Sighting, wait: u64, now: Moment) -> Self {
        use Condition::{Down, Up, WasDown, WasUp};
        use Stage::{Drained, HeldBack, InService, Settling};

        let (health, condition) = match (seen.evidence, self.host.health) {
            (Evidence::Verdict(Health::Up), _) => (Health::Up, Up),
            (Evidence::Verdict(Health::CutOff), _) => (Health::CutOff, WasDown),
            (Evidence::Verdict(health), _) => (health, Down),
            (Evidence::Inconclusive, Health::Up) => (Health::Unconfirmed, WasUp),
            (_, last) if last.may_serve() => (last, WasUp),
            (_, last) => (last, WasDown),
        };
        // For a rule that matches both `critical` and `dead`, the wait continues across the change.
        let reason = seen
            .reason
            .map(|(reason, since)| (reason, self.reason.map_or(since, |(_, first)| first)));
        let matched = |since| Some(Claim::Matched(since));
        let claim = match (Stage::of(self.host), reason, condition) {
            (InService, Some((_, since)), _) if seen.is_fresh && now.since(since) >= wait => {
                matched(since)
            }
            (HeldBack(since) | Drained(since), Some(_), _)
            | (Settling, Some((_, since)), _)
            | (HeldBack(since), None, WasDown)
            // A drained host stays out until it is up, whatever its state is meanwhile.
            | (Drained(since), None, WasUp | Down | WasDown) => matched(since),
            (Settling, None, Down | WasDown) => matched(now),
            (Settling, None, WasUp) => Some(Claim::Flapping),
            (Drained(_) | Settling, None, Up) => seen.is_flapping.then_some(Claim::Flapping),
            (InService | HeldBack(_), ..) => None,
        };
        let matches = match reason {
            None => Match::No,
            Some(_) if seen.is_fresh => Match::Fresh,
            Some(_) => Match::Stale,
        };
        Self {
            host: PoolHost { health, claim, in_window: seen.in_window, matches, ..self.host },
            reason,
            ..self
        }
    }
}
