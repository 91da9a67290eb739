//! Which hosts of a group are out of its load balancer. Pure.
//!
//! 1. A host that is down in a window is out and takes no place, unless that holds for the whole
//!    group.
//! 2. The places are `at_most` of the whole group. One host always stays in service.
//! 3. The places go to the hosts in the order of [`Rank`].
//! 4. The last host that is up is never drained.
//! 5. While no host is up, only dead hosts are drained outside a window, and none if all are dead.
//!    The fault may be in the check, the agents or the monitor.
//! 6. While every host is in a window, no working host is drained. Such a window silences pages.
//! 7. A working host is drained only while the dead and the drained hosts together fit the places,
//!    even if the rule leaves dead hosts to the load balancer.
//! 8. A dead host needs no place while at least half of the group is up. Below that the monitor may
//!    be the one that is cut off, so only the dead hosts that are out already stay out without one.
//!
//! With `at_most: 100%`, every matching or flapping host is out.
//!
//! Within a rank, a host that is out keeps its place. It has nearly always matched longest too, but
//! that time is lost in a restart, and two equal hosts gain nothing by changing places.

use std::collections::BTreeMap;

use heartprobe_live::events::Subject;
use heartprobe_time::Moment;

use super::limits::ActionLimits;
use crate::board::effects::RuleLimit;

/// What the last verdict on a host has said.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Health {
    /// It is `up` or `overloaded`.
    #[default]
    Up,
    /// It was up, and is now `unknown` or misses pings.
    Unconfirmed,
    /// It is new, and its services have not been heard.
    Unheard,
    Zombie,
    /// It is `critical`, and the rule lists this state. It ranks as dead.
    Critical,
    Dead,
    /// It is behind a dead parent.
    CutOff,
    /// It has announced a restart, and its session has timed out.
    Restarting,
}

impl Health {
    /// Returns whether the host served when it last had a verdict.
    pub const fn may_serve(self) -> bool {
        matches!(self, Self::Up | Self::Unconfirmed)
    }
}

/// Why a host should be out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// It has matched the rule since this time, and for at least `for`.
    Matched(Moment),
    /// It is out, and up again, but flaps.
    Flapping,
}

/// Whether a host's present verdict matches the rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Match {
    #[default]
    No,
    /// The verdict is too old to start an action.
    Stale,
    Fresh,
}

/// A host of a group. The default is one that is up and in service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolHost {
    pub health: Health,
    pub claim: Option<Claim>,
    pub in_window: bool,
    pub is_out: bool,
    pub matches: Match,
}

/// The order in which hosts get the places.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    DownInWindow,
    /// A load balancer may not see a zombie's failure.
    Zombie,
    Dead,
    CutOff,
    /// In a window, overloaded or lossy.
    Working,
    /// Only its agent may be restarting.
    Restarting,
    /// A busy group needs these hosts if another has failed, or if half of the group flaps.
    Flapping,
}

impl PoolHost {
    const fn is_down_in_window(self) -> bool {
        self.in_window
            && matches!(
                self.health,
                Health::Zombie | Health::Critical | Health::Dead | Health::Restarting
            )
    }

    /// A dead host costs capacity even if the rule leaves it to the load balancer.
    fn has_failed(self) -> bool {
        self.is_dead() || self.rank(false) == Some(Rank::Zombie)
    }

    /// Returns whether it is dead outside a window, but takes no place ahead of the working hosts.
    fn is_dead_without_place(self, exempts_windows: bool) -> bool {
        let is_exempt = exempts_windows && self.is_down_in_window();
        let is_ahead = self.rank(exempts_windows).is_some_and(|rank| rank < Rank::Working);
        self.is_dead() && !is_exempt && !is_ahead
    }

    const fn is_dead(self) -> bool {
        matches!(self.health, Health::Critical | Health::Dead | Health::CutOff)
    }

    /// Returns the traffic for a host that is not drained. `is_refused` means that the host matches
    /// the rule, but a limit keeps it in service.
    fn in_service(self, none_up: bool, is_refused: bool) -> Traffic {
        let serves = match self.health {
            _ if none_up => true,
            // While another host is up, requests to these would only fail.
            Health::Dead | Health::CutOff => false,
            // A zombie that was drained before a restart stays out until its verdict is fresh.
            Health::Zombie => is_refused || self.matches != Match::Stale,
            _ => is_refused,
        };
        if serves { Traffic::On } else { Traffic::Unchanged }
    }

    const fn rank(self, exempts_windows: bool) -> Option<Rank> {
        Some(match (self.health, self.claim) {
            (Health::CutOff, _) => Rank::CutOff,
            (_, None) => return None,
            (_, Some(Claim::Flapping)) => Rank::Flapping,
            _ if exempts_windows && self.is_down_in_window() => Rank::DownInWindow,
            (Health::Zombie, _) => Rank::Zombie,
            (Health::Critical | Health::Dead, _) => Rank::Dead,
            (Health::Restarting, _) => Rank::Restarting,
            (Health::Up | Health::Unconfirmed | Health::Unheard, _) => Rank::Working,
        })
    }
}

/// The hosts that a rule covers in one group.
#[derive(Debug, Default)]
pub struct Pool<'a> {
    pub size: usize,
    /// How many hosts flap.
    pub flapping: usize,
    /// Whether a list is unread, so that further hosts may be up.
    pub is_incomplete: bool,
    /// Hosts that are up and in service can be left out.
    pub hosts: Vec<(&'a Subject, PoolHost)>,
}

/// What a load balancer is to do with a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Traffic {
    Off,
    /// It has to serve, whatever its verdict.
    On,
    /// The rule does not drain it, but only the verdict `up` undoes an earlier drain. This differs
    /// from `On` only for HAProxy's agent check, because HAProxy remembers the last answer.
    Unchanged,
}

/// What the rule does with a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placement {
    pub traffic: Traffic,
    /// The limit that keeps it in service although it matches.
    pub held_back: Option<RuleLimit>,
}

/// The result for a group.
#[derive(Debug)]
pub struct PoolPlan {
    /// For each of [`Pool::hosts`].
    pub placements: Vec<Placement>,
    /// Whether any host is up, or was when it last had a verdict.
    pub may_serve: bool,
}

impl Pool<'_> {
    fn count(&self, is_counted: impl Fn(PoolHost) -> bool) -> usize {
        let hosts = self.hosts.iter();
        hosts.filter(|(_, host)| is_counted(*host)).count()
    }

    /// Returns the positions of the hosts of each rank.
    fn by_rank(&self, exempts: bool) -> BTreeMap<Rank, Vec<usize>> {
        let mut by_rank = BTreeMap::<_, Vec<_>>::new();
        for (number, (_, host)) in self.hosts.iter().enumerate() {
            if let Some(rank) = host.rank(exempts) {
                by_rank.entry(rank).or_default().push(number);
            }
        }
        by_rank
    }

    /// Puts the hosts of a rank into the order in which they get the `free` places.
    fn order(&self, rank: Rank, numbers: &mut [usize], free: usize) {
        let key = |&number: &usize| {
            let (name, host) = self.hosts[number];
            (!host.is_out, host.claim, name)
        };
        if matches!(rank, Rank::Working | Rank::Flapping) {
            numbers.sort_unstable_by_key(key);
        } else if free < numbers.len() {
            // None of these hosts serves, so it only matters which of them get a place.
            numbers.select_nth_unstable_by_key(free, key);
        }
    }

    /// Decides which hosts are out.
    pub fn plan(&self, limits: ActionLimits) -> PoolPlan {
        let others = self.size - self.hosts.len() + usize::from(self.is_incomplete);
        let mut up = others + self.count(|host| host.health == Health::Up);
        let mut maybe_up = others + self.count(|host| host.health.may_serve());
        let is_limited = limits.at_most < 100;
        let may_serve = maybe_up > 0;
        let spares_flapping =
            2 * self.flapping < self.size && self.count(PoolHost::has_failed) == 0;

        let exempts = self.count(PoolHost::is_down_in_window) < self.size;
        let by_rank = self.by_rank(exempts);
        let places = limits.limit(self.size);
        let spare = self.size - by_rank.get(&Rank::DownInWindow).map_or(0, Vec::len);
        let mut free = places.min(spare.saturating_sub(is_limited.into()));
        if self.is_incomplete {
            // The limit is too low, and must not put a host back into service.
            let takes_place = |host: PoolHost| host.rank(exempts) > Some(Rank::DownInWindow);
            free = free.max(self.count(|host| host.is_out && takes_place(host)));
        }

        let unplaced_dead = self.count(|host| host.is_dead_without_place(exempts));
        let whole = self.hosts.len() + others;
        let none_up = is_limited && !may_serve;
        let all_dead = is_limited && self.count(PoolHost::is_dead) == whole;
        let is_half_up = 2 * up >= self.size;
        let has_survivor = self.count(|host| host.is_dead() || host.is_down_in_window()) < whole;
        let needs_no_place = |host: PoolHost| {
            matches!(host.health, Health::Dead | Health::CutOff)
                && (is_half_up || host.is_out && has_survivor)
        };
        let all_in_window = is_limited && self.count(|host| host.in_window) == whole;

        let in_service = |(_, host): &(_, PoolHost)| Placement {
            traffic: host.in_service(none_up, false),
            held_back: None,
        };
        let mut placements: Vec<_> = self.hosts.iter().map(in_service).collect();
        for (rank, mut numbers) in by_rank {
            self.order(rank, &mut numbers, free);
            for number in numbers {
                let host = self.hosts[number].1;
                let is_up = host.health == Health::Up;
                let may_be_up = host.health.may_serve();
                let is_last = is_up && up == 1 || may_be_up && maybe_up == 1;
                let keeps_place = self.is_incomplete && host.is_out;
                let is_needed = match rank {
                    _ if is_last => true,
                    Rank::Working => free <= unplaced_dead && !keeps_place,
                    Rank::Flapping => !spares_flapping,
                    _ => false,
                };
                let has_matched = matches!(host.claim, Some(Claim::Matched(_)));
                let (is_refused, limit) = match rank {
                    Rank::DownInWindow => (false, None),
                    // Nothing has failed, so this is no limit to warn of.
                    Rank::Working if all_in_window => (true, None),
                    _ if all_dead || none_up && rank != Rank::Dead => {
                        (true, Some(RuleLimit::NoneUp))
                    }
                    // The dead host uses up a free place, so that no working host gets it.
                    _ if needs_no_place(host) => {
                        free = free.saturating_sub(1);
                        (false, None)
                    }
                    _ if is_limited && is_needed || free == 0 => (true, Some(RuleLimit::AtMost)),
                    _ => {
                        free -= 1;
                        (false, None)
                    }
                };
                // Without a fresh match, a host takes its place but is left as it is.
                let may_leave = has_matched && host.matches == Match::Fresh;
                if is_refused {
                    placements[number] = Placement {
                        traffic: host.in_service(none_up, has_matched),
                        held_back: limit.filter(|_| has_matched),
                    };
                } else if host.is_out || may_leave {
                    placements[number].traffic = Traffic::Off;
                    up -= usize::from(is_up);
                    maybe_up -= usize::from(may_be_up);
                }
            }
        }
        PoolPlan { placements, may_serve }
    }
}
