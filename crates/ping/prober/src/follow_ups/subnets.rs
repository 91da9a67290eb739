//! Keeps retries from turning the light loss at a site's policer into heavy loss.
//!
//! Each retry that passes a policer takes the token of a scheduled ping, whose host then needs a
//! retry too. A smaller budget would stop that, but would cause false deaths under other loss. So
//! a subnet that loses pings keeps its retries, and only their timing changes:
//!
//! * An early retry or a trial follows a scheduled ping to its subnet, and so gets only a token
//!   that is left over.
//! * An urgent retry precedes such a ping, when the policer has the most tokens.

use std::{cmp::Reverse, collections::BinaryHeap, net::IpAddr};

use foldhash::{HashMap, HashSet};
use heartprobe_time::Moment;
use probe_common::{index::TargetIndex, row::Row};

use crate::{
    context::{Context, prefetch},
    timing::BATCHING,
};

/// A subnet is lossy after this many losses, each by another host than the one before, with no
/// pause of `CALM_INTERVALS` between them.
const MIN_LOSSES: u8 = 3;
const CALM_INTERVALS: u32 = 2;

/// Hosts that tend to fail together: those of one class in one /24 or /64.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Subnet {
    class: u16,
    prefix: u64,
}

impl Subnet {
    #[inline]
    pub(super) fn of(row: &Row) -> Self {
        let prefix = row.address().map_or(0, |(address, _)| match address.ip() {
            IpAddr::V4(ip) => u64::from(ip.to_bits() >> 8),
            IpAddr::V6(ip) => (ip.to_bits() >> 64) as u64,
        });
        Self { class: row.class().0, prefix }
    }
}

/// A ping beside the schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Extra {
    UrgentRetry,
    EarlyRetry,
    Trial,
}

/// The targets whose extra pings have waited long enough.
#[derive(Default)]
pub(crate) struct Released {
    pub(crate) urgent: Vec<TargetIndex>,
    pub(crate) early: Vec<TargetIndex>,
    pub(crate) trials: Vec<TargetIndex>,
}

impl Released {
    fn new(context: &Context, mut due: Vec<Held>) -> Self {
        let is_needed = |held: &Held| {
            held.extra == Extra::Trial || context.row(held.target).pong().0 == held.answered
        };
        due.retain(|held| context.schedule.has(held.target) && is_needed(held));
        // After a stall, a target may have several.
        due.sort_by_key(|held| (held.target, held.extra));
        due.dedup_by_key(|held| held.target);
        due.sort_by_key(|held| held.deadline);
        let of = |extra| {
            let all = due.iter().filter(|held| held.extra == extra);
            all.map(|held| held.target).collect()
        };
        Self {
            urgent: of(Extra::UrgentRetry),
            early: of(Extra::EarlyRetry),
            trials: of(Extra::Trial),
        }
    }
}

/// The subnets whose live hosts lose pings, and the pings that wait there.
#[derive(Debug, Default)]
pub(crate) struct LossySubnets {
    losses: HashMap<Subnet, Losses>,
    held: HashMap<Subnet, Vec<Held>>,
    deadlines: BinaryHeap<Reverse<(Moment, Subnet)>>,
}

#[derive(Debug, Default)]
struct Losses {
    count: u8,
    last: Option<TargetIndex>,
    until: Moment,
}

#[derive(Clone, Copy, Debug)]
struct Held {
    target: TargetIndex,
    extra: Extra,
    /// The target's newest answered ping when the wait began.
    answered: u32,
    deadline: Moment,
}

impl LossySubnets {
    /// Notes that a live target has lost a ping.
    pub(crate) fn note_loss(&mut self, context: &Context, target: TargetIndex, now: Moment) {
        let row = context.row(target);
        let losses = self.losses.entry(Subnet::of(row)).or_default();
        if losses.last.replace(target) != Some(target) {
            losses.count = losses.count.saturating_add(1);
            losses.until = now + context.class(row).interval * CALM_INTERVALS;
        }
    }

    pub(crate) fn is_lossy(&self, row: &Row) -> bool {
        let losses = self.losses.get(&Subnet::of(row));
        losses.is_some_and(|losses| losses.count >= MIN_LOSSES)
    }

    /// Lets a ping wait for a scheduled ping to its subnet, at most until `deadline`.
    pub(crate) fn hold(
        &mut self,
        context: &Context,
        target: TargetIndex,
        extra: Extra,
        deadline: Moment,
    ) {
        let row = context.row(target);
        let subnet = Subnet::of(row);
        let answered = row.pong().0;
        self.held.entry(subnet).or_default().push(Held { target, extra, answered, deadline });
        self.deadlines.push(Reverse((deadline, subnet)));
    }

    /// Returns the pings that leave together with those that are `scheduled` at `now`.
    pub(crate) fn release(
        &mut self,
        context: &Context,
        scheduled: &[TargetIndex],
        now: Moment,
    ) -> Released {
        if self.held.is_empty() {
            return Released::default();
        }
        prefetch(&context.observed, scheduled.iter().copied());
        let mut due = Vec::new();
        let mut neighbours = HashSet::default();
        let mut subnets = HashMap::default();
        for &target in scheduled {
            let subnet = Subnet::of(context.row(target));
            if self.held.contains_key(&subnet) {
                neighbours.insert(target);
                subnets.insert(subnet, true);
            }
        }
        while let Some(&Reverse((deadline, subnet))) = self.deadlines.peek()
            && deadline <= now
        {
            self.deadlines.pop();
            subnets.entry(subnet).or_insert(false);
        }
        for (subnet, is_pinged) in subnets {
            let Some(all) = self.held.get_mut(&subnet) else {
                continue;
            };
            // Beside the target's own ping, a retry would be lost to the same burst.
            let is_due = |held: &mut Held| {
                held.deadline <= now || is_pinged && !neighbours.contains(&held.target)
            };
            due.extend(all.extract_if(.., is_due));
            if all.is_empty() {
                self.held.remove(&subnet);
            }
        }
        if self.held.is_empty() {
            self.deadlines.clear();
        }
        Released::new(context, due)
    }

    pub(crate) fn next_turn(&self) -> Option<Moment> {
        self.deadlines.peek().map(|&Reverse((deadline, _))| deadline + BATCHING)
    }

    /// Forgets the subnets that are calm again.
    pub(crate) fn expire(&mut self, now: Moment) {
        self.losses.retain(|_, losses| now < losses.until);
        self.deadlines.shrink_to(2 * self.deadlines.len());
        self.losses.shrink_to(2 * self.losses.len());
    }
}
