//! What this monitor and the others hold of its targets and their services, and what follows from it.
//!
//! Each has a number here, as in the fleet, and a key, which all monitors know it by.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::shares::TargetShare;
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use super::{
    ballot::{AnnouncedShare, Ballot, Vote},
    broadcast::Announcement,
    by_number::ByNumber,
    handover::Handover,
    isolation::Isolation,
    list_differences::ListDifferences,
    members::{MemberSet, MemberStatus},
    quorum::{HeldState, VoteCount, VotingRules},
    votes::{Changed, Votes},
};

/// The key of numbers that nobody has.
pub const NOBODY: u64 = 0;

/// Why this monitor's `dead` on a service counts for less than the heartbeats of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WeakEvidence {
    /// The service reported its failure before this run, and may have recovered since.
    OldFailure,
    /// No heartbeat has ever arrived here. They may go to other monitors only.
    NeverHeard,
}

/// The opinions of this monitor, and the votes of the others.
#[derive(Debug)]
pub struct Agreement {
    rules: VotingRules,
    /// This monitor's number.
    own: usize,
    votes: Votes,
    /// Where monitors share the fleet: which targets are to be observed.
    handover: Option<Handover>,
    /// Where only the leader observes anything: the leader.
    leader: Option<usize>,
    /// Which targets are observed; `None`: all.
    share: Option<Arc<TargetShare>>,
    /// Until when targets may stay pending that are new in the share.
    patience: Moment,
    /// Whether all targets of the share have been judged.
    is_judged: bool,
    /// What the others know of the share.
    told: AnnouncedShare,
    /// By number.
    keys: ByNumber<u64>,
    /// The numbers by these keys, in the order of the keys.
    numbers: Vec<(u64, u32)>,
    /// This monitor's own opinions, by number.
    opinions: ByNumber<HeldState>,
    /// Those that were dead when this monitor began to observe them, or down when it was stopped, and have not answered since.
    inherited: HashSet<u32>,
    /// Those that have recovered since the lists last became equal. While lists differ, peers do
    /// not take silence for a recovery, and they may notice a difference before this monitor does.
    recovered: HashSet<u32>,
    /// The services with [`WeakEvidence::OldFailure`].
    old_failures: BTreeSet<u32>,
    /// The services with [`WeakEvidence::NeverHeard`], and whether the cluster holds each dead. It
    /// then gets a full vote, so that its outage does not end when a monitor leaves.
    never_heard: HashMap<u32, bool>,
    isolation: Isolation,
    differences: ListDifferences,
    /// What is to be told.
    news: Vec<Vote>,
    /// What may have changed on targets that only other monitors observe, where monitors share the fleet.
    elsewhere: Changed,
}

impl Agreement {
    /// Begins without targets, among monitors with these identities, of which this one has the number `own`.
    pub fn new(monitors: &[u64], own: usize, rules: VotingRules) -> Self {
        let is_shared = rules.observers < rules.monitors;
        let handover = is_shared.then(|| Handover::new(monitors.into(), own, rules.observers));
        Self {
            rules,
            own,
            votes: Votes::new(monitors),
            handover,
            leader: None,
            share: None,
            patience: Moment(0),
            is_judged: false,
            told: AnnouncedShare::default(),
            keys: ByNumber::default(),
            numbers: Vec::new(),
            opinions: ByNumber::default(),
            inherited: HashSet::new(),
            recovered: HashSet::new(),
            old_failures: BTreeSet::new(),
            never_heard: HashMap::new(),
            isolation: Isolation::default(),
            differences: ListDifferences::default(),
            news: Vec::new(),
            elsewhere: Changed::Some(Vec::new()),
        }
    }

    /// Begins likewise where only the leader observes anything.
    pub fn standby(monitors: &[u64], own: usize, rules: VotingRules) -> Self {
        Self {
            handover: Some(Handover::standby(monitors.into(), own)),
            leader: Some(own),
            ..Self::new(monitors, own, rules)
        }
    }

    /// Sets the leader, where only that observes anything.
    pub fn set_leader(&mut self, leader: usize) {
        self.leader = self.leader.map(|_| leader);
    }

    /// Returns which targets this monitor is to observe; `None`: all.
    pub fn wanted_share(&self) -> Option<&Arc<TargetShare>> {
        self.handover.as_ref().map(Handover::share)
    }

    /// Follows a new fleet: `keys` by number. It has the targets of this share; new ones may stay pending until `patience` and
    /// count as judged then. Returns the numbers that are new in it.
    pub fn set_fleet(
        &mut self,
        keys: impl Into<ByNumber<u64>>,
        share: Option<Arc<TargetShare>>,
        patience: Moment,
    ) -> Vec<u32> {
        let is_resharded = self.share != share;
        self.share = share;
        self.patience = patience;
        let before = std::mem::replace(&mut self.keys, keys.into());
        let numbers = self.keys.numbers().map(|number| (self.keys[number], number));
        self.numbers = numbers.filter(|&(key, _)| key != NOBODY).collect();
        self.numbers.sort_unstable();
        self.opinions.resize_like(&self.keys);

        let mut changed = Vec::new();
        let mut gone = Vec::new();
        let cut_off = before.numbers().filter(|&number| !self.keys.has(number));
        for number in self.keys.numbers().chain(cut_off) {
            let old = before.get(number);
            let new = self.keys.get(number);
            if old == new {
                continue;
            }
            self.inherited.remove(&number);
            self.recovered.remove(&number);
            self.old_failures.remove(&number);
            self.never_heard.remove(&number);
            self.isolation.forget(number);
            if old == NOBODY {
                self.opinions[number] = HeldState::default();
            } else {
                gone.push(old);
            }
            if new != NOBODY {
                changed.push(number);
            }
        }
        let keys = changed.iter().map(|&number| self.keys[number]);
        let all = self.numbers.iter().take_while(|_| is_resharded).map(|&(key, _)| key);
        let extra = all.filter(|&key| !self.observes(key));
        for key in keys.chain(gone).chain(extra).collect::<Vec<_>>() {
            self.vote(key);
        }
        changed
    }

    /// Returns the cluster-wide key for an index, if that index is in use.
    pub fn key(&self, number: u32) -> Option<u64> {
        Some(self.keys.get(number)).filter(|&key| key != NOBODY)
    }

    /// Notes a new opinion that rests on pings. A host that answers again is up within
    /// `recovery_time`.
    pub fn hold_pinged(
        &mut self,
        number: u32,
        held: HeldState,
        recovery_time: Duration,
        now: Moment,
    ) {
        let is_silent = matches!(held.state, State::Critical | State::Dead | State::Unknown);
        if is_silent && !held.is_alive && !self.is_inherited(number) {
            self.isolation.note_silence(number, recovery_time, now);
        } else {
            self.isolation.forget(number);
        }
        self.hold(number, held);
    }

    /// Notes this monitor's new opinion.
    pub fn hold(&mut self, number: u32, held: HeldState) {
        self.hold_with(number, held, None);
    }

    /// Notes this monitor's new opinion, which may rest on weak evidence.
    pub fn hold_with(&mut self, number: u32, held: HeldState, weak: Option<WeakEvidence>) {
        // One that was removed may be probed for a moment yet.
        let Some(key) = self.key(number) else {
            return;
        };
        if is_undecided(held) && self.inherited.contains(&number) {
            // It is on the way to where it was.
            return;
        }
        let was_inherited = self.inherited.remove(&number);
        let was_agreed = self.never_heard.remove(&number) == Some(true);
        self.old_failures.remove(&number);
        match weak {
            Some(WeakEvidence::OldFailure) => {
                self.old_failures.insert(number);
            }
            Some(WeakEvidence::NeverHeard) => {
                self.never_heard.insert(number, was_inherited || was_agreed);
            }
            None => {}
        }
        let was_down = matches!(self.opinions[number].state, State::Dead | State::Zombie);
        if was_down && self.share.is_some() {
            self.recovered.insert(number);
        }
        self.opinions[number] = held;
        self.vote(key);
    }

    /// Has this monitor begin with an opinion of its last run, which stays until there is evidence.
    pub fn restore(&mut self, number: u32, held: HeldState) {
        if let Some(key) = self.key(number) {
            self.inherited.insert(number);
            if held.has_failed() {
                self.old_failures.insert(number);
            }
            self.opinions[number] = held;
            self.vote(key);
        }
    }

    /// Notes the cluster's verdict on a service.
    pub fn follow_verdict(&mut self, number: u32, verdict: State) {
        if matches!(verdict, State::Up | State::Critical | State::Dead)
            && let Some(is_agreed) = self.never_heard.get_mut(&number)
            && *is_agreed != (verdict == State::Dead)
        {
            *is_agreed = verdict == State::Dead;
            self.vote(self.keys[number]);
        }
    }

    /// Returns each old failure with each monitor that has heard a good beat last. The vote hides
    /// such a failure, so only this monitor can begin to compare the beats.
    pub fn contested_failures(&self, now: Moment) -> Vec<(u32, usize)> {
        let mut contested = Vec::new();
        for &number in &self.old_failures {
            for (monitor, state) in self.votes_elsewhere(self.keys[number], now) {
                if matches!(state, State::Up | State::Critical) {
                    contested.push((number, monitor));
                }
            }
        }
        contested
    }

    /// Returns this monitor's own opinion.
    pub fn own_opinion(&self, number: u32) -> State {
        self.opinions.get(number).state
    }

    /// Takes in what another monitor says at `now`. Returns the numbers that verdicts may have changed on.
    pub fn receive(&mut self, from: usize, ballot: Ballot, now: Moment) -> Vec<u32> {
        let changed = self.votes.receive(from, ballot, now);
        self.review_contact(changed, now)
    }

    /// Notes at `now` that a monitor is no longer heard, or has restarted, likewise.
    pub fn forget(&mut self, monitor: usize, now: Moment) -> Vec<u32> {
        let changed = self.votes.forget(monitor, now);
        self.review_contact(changed, now)
    }

    /// Returns the numbers to judge again because the last votes of a lost monitor have expired.
    pub fn expire(&mut self, now: Moment) -> Vec<u32> {
        if self.votes.expire(now) {
            self.numbers.iter().map(|&(_, number)| number).collect()
        } else {
            Vec::new()
        }
    }

    /// Sets which monitors can judge, likewise.
    pub fn set_fit(&mut self, fit: MemberSet) -> Vec<u32> {
        if self.votes.set_fit(fit) { self.review(Changed::All(Vec::new())) } else { Vec::new() }
    }

    /// Sets the monitors whose lists differ from this one's, likewise.
    pub fn set_differing(&mut self, differing: MemberSet) -> Vec<u32> {
        if !self.votes.set_differing(differing) {
            return Vec::new();
        }
        let own = self.keys.numbers().filter(|&number| self.opinions[number].state != State::Up);
        let recovered: Vec<_> = self.recovered.iter().copied().collect();
        if !self.votes.has_other_lists() {
            self.recovered.clear();
        }
        let mut keys: Vec<_> = own
            .chain(recovered)
            .filter_map(|number| self.key(number))
            .chain(self.votes.subjects())
            .collect();
        keys.sort_unstable();
        keys.dedup();
        for &key in &keys {
            self.vote(key);
        }
        self.review(Changed::Some(keys))
    }

    /// Reviews changed votes, and whether this monitor is isolated.
    fn review_contact(&mut self, changed: Changed, now: Moment) -> Vec<u32> {
        let mut numbers = self.review(changed);
        let hears_majority = self.votes.heard(now).len() >= usize::from(self.rules.monitors / 2);
        for number in self.isolation.update(hears_majority, now) {
            if let Some(key) = self.key(number) {
                self.vote(key);
                numbers.push(number);
            }
        }
        numbers
    }

    /// Returns this monitor's opinion as it counts for the verdict.
    fn own_vote(&self, number: u32) -> HeldState {
        if self.isolation.doubts(number) {
            State::Unknown.into()
        } else if self.never_heard.get(&number) == Some(&false) {
            HeldState::NEVER_HEARD
        } else if self.old_failures.contains(&number) {
            State::Dead.into()
        } else {
            self.opinions[number]
        }
    }

    fn review(&mut self, changed: Changed) -> Vec<u32> {
        let (is_all, keys) = match changed {
            Changed::All(keys) => (true, keys),
            Changed::Some(keys) => (false, keys),
        };
        let mut numbers = Vec::new();
        for key in keys {
            if let Some(number) = self.find(key) {
                if self.opinions[number].state == State::Up {
                    self.vote(key);
                }
                numbers.push(number);
                continue;
            }
            if self.observes(key) {
                self.vote(key);
            }
            if self.share.is_some()
                && let Changed::Some(elsewhere) = &mut self.elsewhere
            {
                elsewhere.push(key);
            }
        }
        if is_all {
            self.elsewhere = Changed::All(Vec::new());
            numbers = self.numbers.iter().map(|&(_, number)| number).collect();
        }
        numbers
    }

    /// Returns what opinions have changed on since the last time, of what only other monitors observe.
    pub fn take_elsewhere(&mut self) -> Changed {
        std::mem::replace(&mut self.elsewhere, Changed::Some(Vec::new()))
    }

    /// Returns what the other monitors hold at `now` of something that this one does not observe.
    pub fn opinions_elsewhere(&self, key: u64, now: Moment) -> VoteCount {
        let needed = self.rules.quorum.size(self.rules.observers);
        self.votes.opinions(key, None, needed, now)
    }

    /// Shares the fleet among those of these monitors that are heard at `now`, and this one. Returns whether the
    /// [wanted share](Self::wanted_share) has changed.
    ///
    /// A monitor that hears too few others keeps its share, because it could not judge the targets of those. It still adds what
    /// the others expect of it.
    pub fn share_among(&mut self, monitors: MemberSet, now: Moment) -> bool {
        let Some(handover) = &mut self.handover else {
            return false;
        };
        let is_probed = self.share.as_ref() == Some(handover.share());
        let is_pending = |&(_, number): &(u64, u32)| self.opinions[number].state == State::Pending;
        // To look for one takes a moment, so it is done only while targets move.
        self.is_judged = is_probed
            && !self.isolation.has_doubts()
            && (self.is_judged || now >= self.patience || !self.numbers.iter().any(is_pending));
        let heard = self.votes.heard(now);
        let members = monitors.iter().filter(|&member| heard.contains(member));
        let members: MemberSet = members.chain([self.own]).collect();
        let leader = self.leader.map(|leader| [leader].into_iter().collect());
        let members = if members.len() <= usize::from(self.rules.monitors / 2) {
            handover.members()
        } else {
            leader.unwrap_or(members)
        };
        handover.share_among(members, &self.votes, self.is_judged, now)
    }

    /// Covers for the monitors whose lists differ. Returns whether the wanted share has changed.
    pub fn compare_lists(&mut self, members: &[MemberStatus], now: Moment) -> bool {
        self.handover.as_mut().is_some_and(|handover| {
            let able = MemberSet::able(members).iter().filter(|&member| members[member].is_heard());
            handover.cover(
                able.chain([self.own]).collect(),
                self.differences.update(members, self.own, now),
            )
        })
    }

    /// Returns what all monitors hold at `now`; `None` if nobody has this number.
    pub fn opinions(&mut self, number: u32, now: Moment) -> Option<VoteCount> {
        let key = self.key(number)?;
        let needed = self.rules.quorum.size(self.rules.observers);
        let own = self.opinions[number];
        if self.share.is_some() && is_undecided(own) {
            let others = self.opinions_elsewhere(key, now).confirmed();
            if others.verdict(self.rules) == State::Dead && !others.is_never_heard() {
                self.inherited.insert(number);
                self.opinions[number] =
                    HeldState { state: State::Dead, is_alive: others.has_failed() };
                self.vote(key);
            }
        }
        // The others confirm the silence, and may need this vote if one of them fails.
        if self.isolation.doubts(number)
            && self.opinions_elsewhere(key, now).verdict(self.rules) == State::Dead
        {
            self.isolation.confirm(number);
            self.vote(key);
        }
        let own = self.own_vote(number);
        Some(self.votes.opinions(key, Some(own), needed, now))
    }

    /// Returns what each monitor that observes it holds at `now`, by the numbers of the monitors.
    pub fn votes(&self, number: u32, now: Moment) -> Vec<(usize, State)> {
        let Some(key) = self.key(number) else {
            return Vec::new();
        };
        let mut votes = self.votes_elsewhere(key, now);
        votes.push((self.own, self.own_opinion(number)));
        votes.sort_unstable_by_key(|(monitor, _)| *monitor);
        votes
    }

    /// Returns the same of something that this monitor does not observe, by its key.
    pub fn votes_elsewhere(&self, key: u64, now: Moment) -> Vec<(usize, State)> {
        let votes = self.votes.on(key, now);
        let votes = votes.filter_map(|(monitor, vote)| Some((monitor, vote?.state)));
        votes.collect()
    }

    /// Returns whether this monitor and another one have heard different things last of a service: that it has failed, and a good
    /// beat.
    pub fn disagrees(&self, number: u32, with: usize) -> bool {
        let other = self.key(number).and_then(|key| self.votes.by(with, key));
        let own = self.opinions.get(number);
        other.is_some_and(|other| other.has_failed() != own.has_failed())
    }

    /// Returns whether one was down when this monitor began to observe it, and has not answered since.
    pub fn is_inherited(&self, number: u32) -> bool {
        self.inherited.contains(&number)
    }

    /// Returns how many monitors are heard at `now`, including this one.
    pub fn heard(&self, now: Moment) -> usize {
        self.votes.heard(now).len() + 1
    }

    /// Returns how the monitors decide.
    pub fn rules(&self) -> VotingRules {
        self.rules
    }

    /// Returns what the others are to be told since the last time; `None`: nothing.
    pub fn take_news(&mut self) -> Option<Announcement> {
        let by = self.share.iter().flat_map(|share| share.by.clone());
        let share = AnnouncedShare { by: by.collect(), is_judged: self.is_judged };
        let share = (share != self.told).then_some(share);
        if let Some(share) = &share {
            self.told = share.clone();
        }
        let votes = std::mem::take(&mut self.news);
        (share.is_some() || !votes.is_empty()).then_some(Announcement {
            share,
            votes,
            beats: Vec::new(),
        })
    }

    /// Has the others told what this monitor holds of a target.
    fn vote(&mut self, subject: u64) {
        let state = match self.find(subject) {
            Some(number) => {
                let mut vote = self.own_vote(number);
                // The flag has `up` sent, where the others would not take silence for a vote.
                vote.is_alive |= vote.state == State::Up
                    && (!self.observes(subject)
                        || self.votes.doubts(subject)
                        || self.recovered.contains(&number) && self.votes.may_distrust_silence());
                Some(vote)
            }
            // It is not among this monitor's targets; silence would mean that it is up.
            None if self.observes(subject) && self.votes.asks_about(subject) => None,
            None => Some(State::Up.into()),
        };
        self.news.push(Vote { subject, state });
    }

    fn observes(&self, subject: u64) -> bool {
        let share = self.share.as_ref();
        share.is_none_or(|share| share.has(subject))
    }

    /// Returns the number of what this monitor observes by this key.
    pub fn find(&self, key: u64) -> Option<u32> {
        let at = self.numbers.binary_search_by_key(&key, |&(key, _)| key);
        Some(self.numbers[at.ok()?].1)
    }
}

/// Whether a monitor that has begun to observe a target may still find it dead.
fn is_undecided(held: HeldState) -> bool {
    matches!(held.state, State::Pending | State::Critical) && !held.is_alive
}
