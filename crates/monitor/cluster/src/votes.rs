//! What the other monitors of the cluster hold of the targets and their services, as far as they are heard.
//!
//! Silence is a vote only among equal lists. A monitor that reaches a host which another misses
//! says so explicitly. Otherwise a monitor that merely lacks the host would keep it up.

use heartprobe_fleet::shares::{Assignment, TargetShare};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use super::{
    SILENCE,
    ballot::{AnnouncedShare, Ballot, Vote},
    by_key::ByKey,
    members::MemberSet,
    quorum::{HeldState, VoteCount},
};

/// How long the last votes of a monitor that is gone stand in for those of the one that takes its place, ns: it has to notice
/// that, and to make its new fleet.
pub const STAND_IN: u64 = 30_000_000_000;

/// The votes of all monitors of a cluster, by their numbers. This one's own are not among them.
#[derive(Debug)]
pub struct Votes {
    voters: Vec<Voter>,
    /// Those that can judge. The votes of others do not count.
    fit: MemberSet,
    /// Those whose lists differ from this monitor's.
    differing: MemberSet,
}

/// One of them.
#[derive(Debug)]
struct Voter {
    /// The identity of its name.
    identity: u64,
    /// When it was last heard; `None` until all its votes are known.
    heard: Option<Moment>,
    /// What it holds.
    held: HeldVotes,
    /// Votes that are followed by others that belong to them.
    incomplete: Vec<Vote>,
    /// What it held when it was last heard before, and when that was.
    last: Option<(HeldVotes, Moment)>,
}

/// What a monitor holds.
#[derive(Debug, Default)]
struct HeldVotes {
    /// What it observes; `None`: all targets.
    share: Option<TargetShare>,
    is_judged: bool,
    /// For last votes: whether the monitor may have lacked hosts that this one lists now.
    had_other_lists: bool,
    /// What it holds of targets that are not up.
    exceptions: ByKey<Option<HeldState>>,
}

impl HeldVotes {
    /// Returns its vote; `None` if it does not observe the target.
    fn on(&self, subject: u64) -> Option<HeldState> {
        if let Some(state) = self.exceptions.get(&subject) {
            // One that should observe the target and does not has another configuration.
            return Some(state.unwrap_or(State::Unknown.into()));
        }
        let share = self.share.as_ref();
        let is_own = share.is_none_or(|share| share.has(subject));
        is_own.then(|| State::Up.into())
    }
}

/// What opinions have changed on.
#[derive(Debug, PartialEq, Eq)]
pub enum Changed {
    /// These.
    Some(Vec<u64>),
    /// Anything in the fleet may have, and these.
    All(Vec<u64>),
}

impl Votes {
    /// Of monitors with these identities, none of which is heard yet.
    pub fn new(monitors: &[u64]) -> Self {
        let voter = |&identity: &u64| Voter {
            identity,
            heard: None,
            held: HeldVotes::default(),
            incomplete: Vec::new(),
            last: None,
        };
        Self {
            voters: monitors.iter().map(voter).collect(),
            fit: (0..monitors.len()).collect(),
            differing: MemberSet::default(),
        }
    }

    /// Takes in a ballot that came at `now`. Votes that belong together count together.
    pub fn receive(&mut self, from: usize, ballot: Ballot, now: Moment) -> Changed {
        let voter = &mut self.voters[from];
        if !ballot.is_complete {
            voter.incomplete.extend(ballot.votes);
            voter.heard = voter.heard.map(|_| now);
            return Changed::Some(Vec::new());
        }
        let mut votes = std::mem::take(&mut voter.incomplete);
        votes.extend(ballot.votes);
        for vote in &votes {
            match vote.state {
                Some(held) if held == State::Up.into() => {
                    voter.held.exceptions.remove(&vote.subject)
                }
                state => voter.held.exceptions.insert(vote.subject, state),
            };
        }
        let is_new = voter.heard.replace(now).is_none();
        if is_new {
            // After a start most of its targets were pending.
            voter.held.exceptions.shrink_to_fit();
        }
        let is_elsewhere = voter.held.set_share(voter.identity, ballot.share);
        let subjects = votes.iter().map(|vote| vote.subject).collect();
        if is_new || is_elsewhere { Changed::All(subjects) } else { Changed::Some(subjects) }
    }

    /// Notes at `now` that a monitor is no longer heard.
    pub fn forget(&mut self, voter: usize, now: Moment) -> Changed {
        let had_other_lists = self.differing.contains(voter);
        let voter = &mut self.voters[voter];
        voter.held.had_other_lists = had_other_lists;
        voter.incomplete.clear();
        let held = std::mem::take(&mut voter.held);
        let subjects = held.exceptions.keys().copied().collect();
        if voter.heard.take().is_none() {
            return Changed::Some(subjects);
        }
        if held.share.is_some() {
            voter.last = Some((held, now));
        }
        Changed::All(subjects)
    }

    /// Drops the last votes that no longer stand in at `now`, and returns whether there were any.
    pub fn expire(&mut self, now: Moment) -> bool {
        let expire = |voter: &mut Voter| voter.last.take_if(|(_, at)| now.since(*at) > STAND_IN);
        self.voters.iter_mut().filter_map(expire).count() > 0
    }

    /// Sets whose lists differ from this monitor's, and returns whether that is new.
    pub fn set_differing(&mut self, differing: MemberSet) -> bool {
        for voter in differing.iter() {
            if let Some((last, _)) = &mut self.voters[voter].last {
                last.had_other_lists = true;
            }
        }
        std::mem::replace(&mut self.differing, differing) != differing
    }

    /// Returns whether any monitor's lists differ from this one's.
    pub fn has_other_lists(&self) -> bool {
        self.differing != MemberSet::default()
    }

    /// Returns whether a monitor may not take this one's silence for `up`. One that is not heard
    /// may still listen, and have other lists.
    pub fn may_distrust_silence(&self) -> bool {
        let unheard = self.voters.iter().filter(|voter| voter.heard.is_none());
        // This monitor never hears itself.
        self.has_other_lists() || unheard.count() > 1
    }

    /// Sets which monitors can judge, and returns whether that is new.
    pub fn set_fit(&mut self, fit: MemberSet) -> bool {
        std::mem::replace(&mut self.fit, fit) != fit
    }

    /// Returns what is held of a target or a service at `now`; `own` is this monitor's own opinion, if it has one. Votes of
    /// monitors that have been silent for too long do not count even before they are forgotten: after this monitor hung, all of
    /// them are old.
    ///
    /// Where fewer than `needed` can tell, the last votes of those that have just gone stand in. An old `up` does so only until
    /// enough observers have voted: they vote `unknown` on a host behind a dead parent, and that host must not be `up`.
    /// Nor does it ever override a `dead`.
    pub fn opinions(
        &self,
        subject: u64,
        own: Option<HeldState>,
        needed: u8,
        now: Moment,
    ) -> VoteCount {
        let mut opinions = VoteCount::default();
        opinions.add(own);
        for (voter, vote) in self.on(subject, now) {
            opinions.add(vote);
            if vote == Some(State::Up.into()) && self.differing.contains(voter) {
                opinions.presume();
            }
        }
        for (last, at) in self.voters.iter().filter_map(|voter| voter.last_votes(now)) {
            if now.since(at) <= STAND_IN
                && opinions.confirmed().judged() < needed
                && let Some(held) = last.on(subject)
                && (!held.state.is_up() || opinions.decided() < needed && !opinions.has_dead_vote())
            {
                opinions.add_last(held);
                if last.had_other_lists && held == State::Up.into() {
                    opinions.presume();
                }
            }
        }
        opinions
    }

    /// Returns what each of the other monitors that are heard at `now` holds of a target or a service; `None`: it does not
    /// observe it, or cannot judge.
    pub fn on(
        &self,
        subject: u64,
        now: Moment,
    ) -> impl Iterator<Item = (usize, Option<HeldState>)> {
        let voters = self.voters.iter().enumerate();
        let heard = voters.filter(move |(_, voter)| voter.is_heard(now));
        heard.map(move |(number, voter)| {
            let vote = voter.held.on(subject);
            (number, vote.filter(|_| self.fit.contains(number)))
        })
    }

    /// Returns what another monitor holds of a target or a service, also if it cannot judge; `None` if it does not observe it.
    pub fn by(&self, voter: usize, subject: u64) -> Option<HeldState> {
        self.voters[voter].held.on(subject)
    }

    /// Returns whether another monitor has voted explicitly on a target or a service. A monitor
    /// that lacks it must say so, or its silence counts as `up`.
    pub fn asks_about(&self, subject: u64) -> bool {
        let mut voters = self.voters.iter();
        voters.any(|voter| matches!(voter.held.exceptions.get(&subject), Some(Some(_))))
    }

    /// Returns whether the vote of another monitor calls for an explicit `up`.
    pub fn doubts(&self, subject: u64) -> bool {
        let votes = self.voters.iter().map(|voter| voter.held.exceptions.get(&subject));
        votes.flatten().flatten().any(|held| match held.state {
            State::Up => false,
            // The veto must already stand when lists begin to differ.
            State::Critical | State::Dead | State::Zombie => true,
            _ => *held == HeldState::NEVER_HEARD || self.has_other_lists(),
        })
    }

    /// Returns the keys on which other monitors have voted explicitly, some of them repeatedly.
    pub fn subjects(&self) -> impl Iterator<Item = u64> {
        self.voters.iter().flat_map(|voter| voter.held.exceptions.keys().copied())
    }

    /// Returns the monitors that are heard at `now`.
    pub fn heard(&self, now: Moment) -> MemberSet {
        let voters = self.voters.iter().enumerate();
        let heard = voters.filter(|(_, voter)| voter.is_heard(now));
        heard.map(|(number, _)| number).collect()
    }

    /// Returns by which assignments the monitors that are heard share the fleet.
    pub fn assignments(&self) -> impl Iterator<Item = &Assignment> {
        let heard = self.voters.iter().filter(|voter| voter.heard.is_some());
        heard.filter_map(|voter| voter.held.share.as_ref()?.by.last())
    }

    /// Returns whether a monitor has judged all its targets of an assignment.
    pub fn has_judged(&self, voter: usize, assignment: &Assignment) -> bool {
        let Voter { heard, held, .. } = &self.voters[voter];
        let has_judged = |share: &TargetShare| held.is_judged && share.by.contains(assignment);
        heard.is_some() && held.share.as_ref().is_none_or(has_judged)
    }
}

impl Voter {
    fn is_heard(&self, now: Moment) -> bool {
        let is_fresh = |at: Moment| now.since(at) <= SILENCE.as_nanos() as u64;
        self.heard.is_some_and(is_fresh)
    }

    /// Returns the votes that may stand in, and since when. Votes expire a moment before their
    /// stream ends, and a verdict must not flicker in between.
    fn last_votes(&self, now: Moment) -> Option<(&HeldVotes, Moment)> {
        match self.heard {
            Some(at) if !self.is_heard(now) && self.held.share.is_some() => {
                Some((&self.held, at + SILENCE))
            }
            _ => self.last.as_ref().map(|(held, at)| (held, *at)),
        }
    }
}

impl HeldVotes {
    /// Notes what a monitor with this identity observes, and returns whether that is new.
    fn set_share(&mut self, member: u64, told: AnnouncedShare) -> bool {
        self.is_judged = told.is_judged;
        let by = told.by;
        let share = (!by.is_empty()).then_some(TargetShare::new(member, by));
        let is_new = self.share != share;
        self.share = share;
        is_new
    }
}

#[test]
fn last_vote_of_a_lost_monitor_does_not_keep_a_host_behind_a_dead_parent_up() {
    use super::quorum::{Quorum, VotingRules};

    let rules = VotingRules { monitors: 3, observers: 2, quorum: Quorum::Majority };
    let monitors = [1 << 8, 2 << 8, 3 << 8];
    let host = 7;
    let now = Moment(1);
    let verdict = |successor: State| {
        let mut votes = Votes::new(&monitors);
        for (from, state) in [(1, State::Up), (2, successor)] {
            let by = vec![Assignment { observers: 3, members: monitors.into() }];
            let ballot = Ballot {
                votes: vec![Vote { subject: host, state: Some(state.into()) }],
                is_complete: true,
                share: AnnouncedShare { by, is_judged: true },
            };
            votes.receive(from, ballot, now);
        }
        votes.forget(1, now);
        votes.opinions(host, Some(State::Unknown.into()), 2, now).verdict(rules)
    };
    assert_eq!([State::Pending, State::Dead].map(verdict), [State::Up, State::Unknown]);
}

#[test]
fn expired_votes_stand_in_before_their_stream_ends() {
    let monitors = [1 << 8, 2 << 8];
    let host = 7;
    let mut ballot = Ballot { is_complete: true, ..Ballot::default() };
    ballot.share.by.push(Assignment { observers: 2, members: monitors.into() });
    let mut votes = Votes::new(&monitors);
    votes.receive(1, ballot, Moment(1));
    let expired = Moment(2) + SILENCE;
    let count = |votes: &Votes| votes.opinions(host, Some(State::Unknown.into()), 2, expired);
    let before = count(&votes);
    assert_eq!((before.heard(), before.reached()), (1, 1));
    votes.forget(1, expired);
    assert_eq!(count(&votes), before);
}

#[test]
fn old_up_does_not_override_a_dead() {
    let monitors = [1 << 8, 2 << 8];
    let mut ballot = Ballot { is_complete: true, ..Ballot::default() };
    ballot.share.by.push(Assignment { observers: 2, members: monitors.into() });
    let mut votes = Votes::new(&monitors);
    votes.receive(1, ballot, Moment(1));
    votes.forget(1, Moment(2));
    let reached = |own: State| votes.opinions(7, Some(own.into()), 2, Moment(3)).reached();
    assert_eq!([State::Pending, State::Dead].map(reached), [1, 0]);
}
