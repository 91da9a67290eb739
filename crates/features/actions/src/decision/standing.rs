//! What a load balancer's rule remembers of a host between two verdicts. Pure.
//!
//! A host without a current verdict keeps the rank that it last had.

use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use super::drain::{Claim, Health, PoolHost};
use crate::ReportedState;

/// What the monitor knows of a host at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evidence {
    Verdict(Health),
    /// It has not been judged since the monitor started.
    Pending,
    /// It replies, but its services have not been heard.
    Unheard,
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
        (standing.host.health, standing.is_new) = (Health::Unheard, true);
        standing
    }

    /// Returns the standing of a host that another monitor, or an earlier run, has drained.
    pub fn of_drained_host(reason: Option<ReportedState>) -> Self {
        let mut standing = Self::default();
        standing.host.claim = Some(Claim::Matched(Moment(0)));
        standing.host.health = match reason.and_then(ReportedState::state) {
            Some(State::Zombie) => Health::Zombie,
            Some(State::Dead | State::Critical) => Health::Dead,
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

    /// Returns whether there is nothing to remember.
    pub fn is_plain(self) -> bool {
        let in_window = self.host.in_window;
        let mut plain = Self::default();
        plain.host.in_window = in_window;
        self == plain
    }

    /// Returns the standing after a look at `now`. The host must match for `wait` (ns).
    pub fn after(self, seen: Sighting, wait: u64, now: Moment) -> Self {
        let last = self.host;
        let (health, is_current) = match seen.evidence {
            Evidence::Verdict(health) => (health, health != Health::CutOff),
            Evidence::Unheard if last.health.may_serve() => (Health::Up, true),
            Evidence::Inconclusive if last.health == Health::Up => (Health::Unconfirmed, false),
            _ => (last.health, false),
        };
        let is_up = is_current && health == Health::Up;
        // For a rule that matches both `critical` and `dead`, the wait continues across the change.
        let reason = seen
            .reason
            .map(|(reason, since)| (reason, self.reason.map_or(since, |(_, first)| first)));
        let since = reason.map(|(_, since)| since);
        // A host that is out stays so until it is up, whatever its state is meanwhile.
        let is_down = !health.may_serve() && (last.is_out || !is_current);
        let claim = match (last.claim, since) {
            (Some(Claim::Matched(_)), Some(_)) => last.claim,
            (Some(Claim::Matched(_)), None) if is_down || last.is_out && !is_up => last.claim,
            (_, Some(since)) if last.is_out || seen.is_fresh && now.since(since) >= wait => {
                Some(Claim::Matched(since))
            }
            _ if last.is_out && is_down => Some(Claim::Matched(now)),
            _ if last.is_out && (seen.is_flapping || !is_up) => Some(Claim::Flapping),
            _ => None,
        };
        Self {
            host: PoolHost {
                health,
                claim,
                in_window: seen.in_window,
                is_out: last.is_out,
                may_leave: reason.is_some() && seen.is_fresh,
            },
            reason,
            is_new: self.is_new,
        }
    }
}
