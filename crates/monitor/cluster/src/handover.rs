//! Which targets this monitor observes, where several share a fleet. Targets move by make before break.
//!
//! Each monitor has an assignment: the monitors that it hears, and how many of them observe a target. It observes its targets of
//! its own assignment, and those that the other monitors expect of it, by theirs. When monitors come or go, it also goes on with
//! its earlier targets until all members of the new assignment have judged theirs.
//!
//! Sharding needs no leader. When a monitor joins or leaves, only its own shard moves. While
//! monitors disagree about who is a member, a host has too many observers rather than too few.
//!
//! When a monitor dies, the others take over its shard after 1 s, or after 4 s if its machine is
//! gone. The time to reload that many hosts comes on top. The dead monitor's last votes remain
//! valid for up to 30 s, and the new observer inherits `dead` and `zombie` verdicts, so alerts do
//! not resolve and fire again. An old `up` vote never overrides a `dead` one.

use std::{collections::BTreeMap, sync::Arc};

use heartprobe_fleet::shares::{Assignment, TargetShare};
use heartprobe_time::Moment;

use super::{ballot::AnnouncedShare, members::MemberSet, votes::Votes};

/// For how long the members must be the same before targets move, ns: a monitor that starts finds the others one after the other.
const SETTLED: u64 = 1_000_000_000;

/// Which targets this monitor is to observe.
#[derive(Debug)]
pub struct Handover {
    /// The identities of all configured monitors, by their numbers.
    monitors: Arc<[u64]>,
    /// This one's number.
    own: usize,
    /// How many observe each target.
    observers: u8,
    share: Arc<TargetShare>,
    /// The monitors that are to share the fleet, and since when that is so.
    members: MemberSet,
    since: Moment,
}

impl Handover {
    /// Begins as if all these monitors were there: which of them are is known in a moment.
    pub fn new(monitors: Arc<[u64]>, own: usize, observers: u8) -> Self {
        let all = Assignment { observers, members: monitors.clone() };
        Self {
            share: Arc::new(TargetShare::new(monitors[own], vec![all])),
            members: (0..monitors.len()).collect(),
            since: Moment(0),
            own,
            observers,
            monitors,
        }
    }

    /// Begins where only the leader observes anything, as if this monitor led: who does is known in a moment.
    pub fn standby(monitors: Arc<[u64]>, own: usize) -> Self {
        let mut handover = Self::new(monitors, own, 1);
        handover.members = [own].into_iter().collect();
        handover.share = Arc::new(TargetShare::new(handover.monitors[own], vec![handover.view()]));
        handover
    }

    /// Returns the targets that this monitor is to observe.
    pub fn share(&self) -> &Arc<TargetShare> {
        &self.share
    }

    /// Returns the monitors that are to share the fleet.
    pub fn members(&self) -> MemberSet {
        self.members
    }

    /// Shares the fleet among these members from `now` on. `is_judged` tells whether this monitor has judged all targets of its
    /// share. Returns whether that has changed.
    pub fn share_among(
        &mut self,
        members: MemberSet,
        votes: &Votes,
        is_judged: bool,
        now: Moment,
    ) -> bool {
        if members != self.members {
            self.members = members;
            self.since = now;
        }
        let before = &self.share.by;
        let is_settled = now.since(self.since) >= SETTLED;
        let view = if is_settled { self.view() } else { before[before.len() - 1].clone() };
        let has_judged = |member| {
            if member == self.own {
                is_judged && before.contains(&view)
            } else {
                votes.has_judged(member, &view)
            }
        };
        let has_moved = is_settled && members.iter().all(has_judged);
        let expected: Vec<_> = votes.assignments().collect();
        let is_kept = |by: &&Assignment| !has_moved || expected.contains(by);
        let mut by: Vec<Assignment> = Vec::new();
        for other in before.iter().filter(is_kept).chain(expected.iter().copied()) {
            if *other != view && !by.contains(other) {
                by.push(other.clone());
            }
        }
        by.push(view);
        by.drain(..by.len().saturating_sub(AnnouncedShare::MOST_ASSIGNMENTS));
        if by == *before {
            return false;
        }
        Arc::make_mut(&mut self.share).by = by;
        true
    }

    /// Divides each group among the `able` monitors that list it like this one, if one of its
    /// observers is among the `differing` ones. Returns whether the share has changed.
    pub fn cover(&mut self, able: MemberSet, differing: BTreeMap<Arc<str>, MemberSet>) -> bool {
        let groups = differing
            .into_iter()
            .filter(|(_, peers)| peers.iter().any(|peer| self.members.contains(peer)));
        let by_group = groups
            .map(|(group, peers)| {
                let agreeing = able.iter().filter(|&member| !peers.contains(member));
                (group, self.assignment(agreeing.collect()))
            })
            .collect();
        let is_new = self.share.by_group != by_group;
        if is_new {
            Arc::make_mut(&mut self.share).by_group = by_group;
        }
        is_new
    }

    /// What this monitor sees.
    fn view(&self) -> Assignment {
        self.assignment(self.members)
    }

    fn assignment(&self, members: MemberSet) -> Assignment {
        let members = members.iter().map(|member| self.monitors[member]);
        Assignment { observers: self.observers, members: members.collect() }
    }
}
