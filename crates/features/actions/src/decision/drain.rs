//! Which hosts of a group are out of its load balancer. Pure.
//!
//! 1. A host that is down in a window is out and takes no place, unless that holds for the whole
//!    group.
//! 2. The places are `at_most` of the whole group. One host always stays in service.
//! 3. The places go to the hosts in the order of [`Rank`].
//! 4. The last host that is up is never drained.
//!
//! With `at_most: 100%`, every matching or flapping host is out.
//!
//! Within a rank, a host that is out keeps its place. It has nearly always matched longest too, but
//! that time is lost in a restart, and two equal hosts gain nothing by changing places.

use heartprobe_live::events::Subject;
use heartprobe_time::Moment;

use super::limits::ActionLimits;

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
    /// It is dead, or `critical` for a rule that lists this state.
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

/// A host of a group. The default is one that is up and in service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PoolHost {
    pub health: Health,
    pub claim: Option<Claim>,
    pub in_window: bool,
    pub is_out: bool,
    /// Whether it matches the rule by a fresh verdict. Otherwise it can take a place, but is left
    /// as it is.
    pub may_leave: bool,
}

/// The order in which hosts get the places.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    DownInWindow,
    /// A load balancer cannot see a zombie's failure. But while no host is up, the check itself may
    /// be at fault, and no zombie is drained.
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
                Health::Zombie | Health::Dead | Health::Restarting
            )
    }

    fn has_failed(self) -> bool {
        matches!(
            self.rank(false),
            Some(Rank::Zombie | Rank::Dead | Rank::CutOff)
        )
    }

    const fn rank(self, exempts_windows: bool) -> Option<Rank> {
        Some(match (self.health, self.claim) {
            (Health::CutOff, _) => Rank::CutOff,
            (_, None) => return None,
            (_, Some(Claim::Flapping)) => Rank::Flapping,
            _ if exempts_windows && self.is_down_in_window() => Rank::DownInWindow,
            (Health::Zombie, _) => Rank::Zombie,
            (Health::Dead, _) => Rank::Dead,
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

/// What the rule does with a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    InService,
    /// It matches, but has to stay in service.
    HeldBack,
    Out,
}

/// The result for a group.
#[derive(Debug)]
pub struct PoolPlan {
    /// For each of [`Pool::hosts`].
    pub placements: Vec<Placement>,
    /// Whether any host is up, or was when it last had a verdict.
    pub may_serve: bool,
    /// Whether zombies and dead hosts exceed the places.
    pub is_overrun: bool,
}

impl Pool<'_> {
    fn count(&self, is_counted: impl Fn(PoolHost) -> bool) -> usize {
        let hosts = self.hosts.iter();
        hosts.filter(|(_, host)| is_counted(*host)).count()
    }

    /// Decides which hosts are out.
    pub fn plan(&self, limits: ActionLimits) -> PoolPlan {
        let others = self.size - self.hosts.len() + usize::from(self.is_incomplete);
        let mut up = others + self.count(|host| host.health == Health::Up);
        let mut maybe_up = others + self.count(|host| host.health.may_serve());
        let (is_limited, may_serve) = (limits.at_most < 100, maybe_up > 0);
        let spares_flapping =
            2 * self.flapping < self.size && self.count(PoolHost::has_failed) == 0;

        let exempts = self.count(PoolHost::is_down_in_window) < self.size;
        let with_rank = |rank| self.count(|host| host.rank(exempts) == Some(rank));
        let places = limits.limit(self.size);
        let spare = self.size - with_rank(Rank::DownInWindow);
        let mut free = places.min(spare.saturating_sub(is_limited.into()));
        if self.is_incomplete {
            // The limit is too low, and must not put a host back into service.
            let takes_place = |host: PoolHost| host.rank(exempts) > Some(Rank::DownInWindow);
            free = free.max(self.count(|host| host.is_out && takes_place(host)));
        }
        let is_overrun = with_rank(Rank::Zombie) + with_rank(Rank::Dead) > free.max(places);

        let ranked = self
            .hosts
            .iter()
            .zip(0..)
            .filter_map(|((name, host), number)| {
                Some((host.rank(exempts)?, !host.is_out, host.claim, *name, number))
            });
        let mut ranked: Vec<(_, _, _, _, usize)> = ranked.collect();
        ranked.sort_unstable();
        let mut placements = vec![Placement::InService; self.hosts.len()];
        for (rank, .., number) in ranked {
            let host = self.hosts[number].1;
            let (is_up, may_be_up) = (host.health == Health::Up, host.health.may_serve());
            let is_needed = is_limited
                && match rank {
                    Rank::Flapping if !spares_flapping => true,
                    Rank::Zombie => !may_serve,
                    _ => is_up && up == 1 || may_be_up && maybe_up == 1,
                };
            let has_matched = matches!(host.claim, Some(Claim::Matched(_)));
            if rank != Rank::DownInWindow {
                if is_needed || free == 0 {
                    if has_matched {
                        placements[number] = Placement::HeldBack;
                    }
                    continue;
                }
                free -= 1;
            }
            if host.is_out || has_matched && host.may_leave {
                placements[number] = Placement::Out;
                up -= usize::from(is_up);
                maybe_up -= usize::from(may_be_up);
            }
        }
        PoolPlan {
            placements,
            may_serve,
            is_overrun,
        }
    }
}
