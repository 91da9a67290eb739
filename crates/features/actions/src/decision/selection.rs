//! Selects the targets that a rule acts on: all that have been in a matching state for long enough, within the limits. Pure.
//!
//! When a group shrinks, `at_most` allows fewer hosts. A `command` action still stays in effect for
//! the hosts that are down, so that `start` does not run twice in one outage. The limit ends such
//! an action only if you lower `at_most` itself.
//!
//! A host that has recovered still counts towards `at_most` for `dead_after` pings. After a network
//! outage, this gives the other hosts time to recover before the rule acts on them.
//!
//! A host that is down and in maintenance is left out of `at_most`, unless that holds for its whole
//! group: the verdicts may be wrong, and an empty load balancer helps no one.
//!
//! A host in an announced restart gives up its place for one that has failed, because only its
//! agent may be restarting.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use heartprobe_live::events::Subject;
use heartprobe_live::ranking::sort_by_rank;
use heartprobe_time::{Moment, nanos};

use crate::decision::coverage::GroupCoverage;

const MINUTE: Duration = Duration::from_mins(1);

/// How long a new outage of a flapping subject must last before a command starts again.
pub const FLAPPING_WAIT: Duration = MINUTE;

/// The limits on how many targets a rule acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActionLimits {
    /// The maximum percentage of a group that the rule acts on at a time; 100: no limit.
    pub at_most: u8,
    /// How many targets it begins to act on within any minute.
    pub per_minute: u32,
}

impl Default for ActionLimits {
    fn default() -> Self {
        Self {
            at_most: 30,
            per_minute: 60,
        }
    }
}

impl ActionLimits {
    /// Returns how many of a group's `members` a rule may act on at a time: at least one, but never the last.
    pub fn limit(self, members: usize) -> usize {
        if self.at_most >= 100 {
            return members;
        }
        let share = members * usize::from(self.at_most) / 100;
        share.max(1).min(members.saturating_sub(1))
    }
}

/// A target or service that is not up, as a rule sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Which it is.
    pub subject: Subject,
    /// Since when it has been in a state that the rule acts on; `None`: its state is another one, such as `unknown`, or the rule
    /// waits for the end of its maintenance.
    pub since: Option<Moment>,
    /// Whether it has been up for a while, and is only a candidate because it flaps.
    pub is_up: bool,
}

/// The subjects that maintenance or an announced restart concerns.
#[derive(Clone, Debug, Default)]
pub struct Downtime {
    /// The covered subjects that are down in a window, whether they are candidates or not.
    pub down: HashSet<Subject>,
    /// The candidates in a window, if the rule acts on `maintenance`.
    pub matching: HashSet<Subject>,
    /// The candidates outside windows that match only because of an announced restart.
    pub restarting: HashSet<Subject>,
    /// The candidates that match although they still work: overloaded, lossy, or in a window.
    pub working: HashSet<Subject>,
}

/// What has changed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// The rule acts on these from now on.
    pub started: Vec<Subject>,
    /// The rule no longer acts on these.
    pub ended: Vec<Subject>,
    /// How many more it would act on if `at_most` allowed it, by group.
    pub over_at_most: BTreeMap<Arc<str>, usize>,
    /// How many more wait because of `per_minute`.
    pub over_per_minute: usize,
}

/// The targets and services that a rule acts on.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    active: BTreeSet<Subject>,
    /// The recently released subjects, with the time of their release. They count toward `at_most` until all live members have
    /// been seen again, because those still look dead at the end of an outage.
    leaving: HashMap<Subject, Moment>,
    /// The candidates of the last time, and since when each has been in a state that the rule acts on.
    matching: HashMap<Subject, Option<Moment>>,
    /// When the rule began to act, within the last minute.
    starts: VecDeque<Moment>,
    /// The active subjects that stay although they are not listed, each with its latest group. It
    /// counts towards the limit there.
    absent: HashMap<Subject, Arc<str>>,
    /// The subjects that the limit has released, for as long as they remain candidates.
    displaced: BTreeSet<Subject>,
    downtime: Downtime,
    /// The active subjects that have matched during a window or an announced restart. Their return
    /// is not the end of an outage, so they free their places at once.
    planned: HashSet<Subject>,
    /// The flapping subjects that have been active. Their next start waits for [`FLAPPING_WAIT`].
    pub(crate) flapping: HashSet<Subject>,
    /// The `at_most` under which subjects that are down stay active, even if their group shrinks.
    keeps_down: Option<u8>,
    /// Until when the same candidates would change nothing.
    settled_until: Moment,
}

impl Selection {
    /// Returns the subjects that the rule acts on.
    pub const fn active(&self) -> &BTreeSet<Subject> {
        &self.active
    }

    pub(crate) const fn displaced(&self) -> &BTreeSet<Subject> {
        &self.displaced
    }

    /// Returns whether a target was in a state that the rule acts on when it was looked at last, and has been for `wait` (ns).
    pub fn has_matched(&self, subject: &Subject, wait: u64, now: Moment) -> bool {
        let since = self.matching.get(subject).copied().flatten();
        since.is_some_and(|since| now.since(since) >= wait)
    }

    /// Returns whether the last candidates and limits would change nothing at `now`.
    pub(crate) fn is_settled(&self, now: Moment) -> bool {
        now < self.settled_until
    }

    /// Sets the candidates that stay active although they are not listed, with their latest groups.
    pub fn set_absent(&mut self, absent: HashMap<Subject, Arc<str>>) {
        self.absent = absent;
    }

    pub(crate) fn set_downtime(&mut self, downtime: Downtime) {
        self.downtime = downtime;
    }

    /// Lets only a lower `at_most` release a subject that is down. A command would otherwise start
    /// again when a group that has shrunk regains its size.
    pub fn keep_down_subjects(&mut self, limits: ActionLimits) {
        self.keeps_down.get_or_insert(limits.at_most);
    }

    /// Forgets how long states have lasted, because the rule is suspended.
    pub fn pause(&mut self) {
        self.matching.clear();
        self.settled_until = Moment(0);
    }

    /// Notes that the rule acts on a target since `since`, or no longer, because of another monitor or before a restart.
    pub fn take_over(&mut self, subject: Subject, since: Option<Moment>, now: Moment) {
        self.settled_until = Moment(0);
        let Some(since) = since else {
            let is_planned = self.planned.remove(&subject);
            if self.active.remove(&subject) && !is_planned {
                self.leaving.insert(subject, now);
            }
            return;
        };
        self.leaving.remove(&subject);
        if self.active.insert(subject) && Duration::from_nanos(now.since(since)) < MINUTE {
            self.starts.push_back(since);
        }
    }

    /// Notes at `now` since when the candidates have been in a state that the rule acts on, and returns them with that.
    pub fn watch(
        &mut self,
        groups: &HashMap<Arc<str>, GroupCoverage>,
        candidates: Vec<Candidate>,
        now: Moment,
    ) -> Vec<(Subject, Option<Moment>)> {
        let is_old = |&start: &Moment| Duration::from_nanos(now.since(start)) >= MINUTE;
        while self.starts.pop_front_if(|start| is_old(start)).is_some() {}
        self.settled_until = self.starts.front().map_or(now, |&start| start) + MINUTE;
        self.leaving.retain(|subject, since| {
            let group = groups.get(&subject.target().group);
            let until = group.map_or(now, |group| Moment(since.0.saturating_add(group.recovery)));
            if now < until {
                self.settled_until = self.settled_until.min(until);
            }
            now < until
        });
        let before = std::mem::take(&mut self.matching);
        let watched = candidates
            .into_iter()
            .map(|Candidate { subject, since, .. }| {
                // For a rule that matches both `critical` and `dead`, the wait continues across that change. After maintenance it
                // starts again.
                let since = since.map(|since| match before.get(&subject) {
                    Some(before) => before.unwrap_or(now),
                    None => since,
                });
                self.matching.insert(subject.clone(), since);
                (subject, since)
            });
        watched.collect()
    }

    /// Watches the candidates on a follower, and returns what its leader presumably decides.
    pub(crate) fn preview(
        &mut self,
        limits: ActionLimits,
        wait: u64,
        groups: &HashMap<Arc<str>, GroupCoverage>,
        candidates: Vec<Candidate>,
        now: Moment,
    ) -> Decision {
        let mut leader = self.clone();
        let decision = leader.decide(limits, wait, groups, candidates.clone(), now);
        self.planned.extend(leader.planned);
        self.planned.retain(|own| self.active.contains(own));
        self.matching_for(wait, groups, candidates, now);
        decision
    }

    /// Decides at `now` which subjects to act on. A candidate must have matched for `wait` (ns). `groups` describes what the rule
    /// covers.
    ///
    /// An active subject stays active until it is up or no longer covered; an unknown state never puts it back into service. A
    /// flapping subject stays longer, unless the limits need its place for one that is down.
    pub fn decide(
        &mut self,
        limits: ActionLimits,
        wait: u64,
        groups: &HashMap<Arc<str>, GroupCoverage>,
        candidates: Vec<Candidate>,
        now: Moment,
    ) -> Decision {
        let mut decision = Decision::default();
        let keeps_down = self
            .keeps_down
            .as_mut()
            .is_some_and(|last| std::mem::replace(last, limits.at_most) <= limits.at_most);
        let mut active = BTreeSet::new();
        let mut taken: HashMap<Arc<str>, usize> = HashMap::new();
        let up = candidates.iter().filter(|candidate| candidate.is_up);
        let up: HashSet<Subject> = up.map(|candidate| candidate.subject.clone()).collect();
        let mut matching = self.matching_for(wait, groups, candidates, now);
        sort_by_rank(&mut matching, |(is_new, _, subject)| {
            self.rank(subject, *is_new, up.contains(subject), groups)
        });
        let exempt = self.exempt_by_group(groups);
        let gone = self.active.iter();
        let gone = gone.filter(|subject| !self.planned.contains(*subject));
        let gone = gone.filter(|subject| !self.matching.contains_key(*subject));
        self.leaving
            .extend(gone.map(|subject| (subject.clone(), now)));
        let mut kept: HashMap<Arc<str>, usize> = HashMap::new();
        for subject in self.leaving.keys() {
            *kept.entry(subject.target().group.clone()).or_default() += 1;
        }
        for group in self.absent.values() {
            *kept.entry(group.clone()).or_default() += 1;
        }
        for (is_new, _, subject) in matching {
            if self.absent.contains_key(&subject) {
                active.insert(subject);
                continue;
            }
            let group = &subject.target().group;
            let taken = taken.entry(group.clone()).or_default();
            let kept = kept.entry(group.clone()).or_default();
            // A subject that fails again has its own place.
            let own = usize::from(self.leaving.contains_key(&subject));
            let others = if is_new { *kept - own } else { 0 };
            let covered = groups.get(group).copied().unwrap_or_default();
            // While discovery is incomplete, the limit is too low, and must not put a subject back into service.
            // A restarting one may return, or it would stay beside the host that takes its place.
            let stays = !is_new
                && !self.downtime.restarting.contains(&subject)
                && (covered.is_incomplete || keeps_down && !up.contains(&subject));
            let exempt = exempt.get(group).copied().unwrap_or(0);
            let counts = exempt == 0 || !self.downtime.down.contains(&subject);
            if counts && !stays && *taken + others >= limits.limit(covered.members - exempt) {
                if !up.contains(&subject) {
                    *decision.over_at_most.entry(group.clone()).or_default() += 1;
                }
                continue;
            }
            if is_new {
                if self.starts.len() >= limits.per_minute as usize {
                    decision.over_per_minute += 1;
                    continue;
                }
                self.starts.push_back(now);
                self.leaving.remove(&subject);
                *kept -= own;
                decision.started.push(subject.clone());
            }
            *taken += usize::from(counts);
            active.insert(subject);
        }
        let ended = self.active.difference(&active);
        decision.ended = ended.cloned().collect();
        self.displaced.extend(decision.ended.iter().cloned());
        (self.displaced).retain(|own| self.matching.contains_key(own) && !active.contains(own));
        let planned = [
            &self.planned,
            &self.downtime.matching,
            &self.downtime.restarting,
        ];
        let is_planned = |own: &&Subject| planned.iter().any(|set| set.contains(*own));
        self.planned = active.iter().filter(is_planned).cloned().collect();
        self.active = active;
        if !decision.started.is_empty() || !decision.ended.is_empty() {
            self.settled_until = now;
        }
        decision
    }

    /// Returns a subject's rank for a place within the limits. Lower ranks come first.
    fn rank(
        &self,
        subject: &Subject,
        is_new: bool,
        is_up: bool,
        groups: &HashMap<Arc<str>, GroupCoverage>,
    ) -> i128 {
        // Only a failed host takes the place of a restarting one, which may be switched off.
        let (restarting, working) = (&self.downtime.restarting, &self.downtime.working);
        let yields = restarting.contains(subject)
            || is_new && !restarting.is_empty() && working.contains(subject);
        let is_waiting = is_new && !self.reclaims_place(subject, groups);
        // A failed host needs its place more than a healthy one in a window does.
        let is_planned = self.downtime.matching.contains(subject);
        [is_up, yields, is_waiting, is_planned]
            .into_iter()
            .fold(0, |rank, comes_later| 2 * rank + i128::from(comes_later))
    }

    /// Returns whether a failed host that the limit has released comes before the hosts in windows.
    /// Commands and groups with unread lists release no host for it, so the limit would not hold.
    fn reclaims_place(&self, subject: &Subject, groups: &HashMap<Arc<str>, GroupCoverage>) -> bool {
        self.displaced.contains(subject)
            && !self.downtime.working.contains(subject)
            && self.keeps_down.is_none()
            && (groups.get(&subject.target().group)).is_some_and(|own| !own.is_incomplete)
    }

    /// Returns how many members of each group are left out of `at_most`.
    fn exempt_by_group(
        &self,
        groups: &HashMap<Arc<str>, GroupCoverage>,
    ) -> HashMap<Arc<str>, usize> {
        let mut exempt = HashMap::new();
        for subject in &self.downtime.down {
            *exempt.entry(subject.target().group.clone()).or_default() += 1;
        }
        exempt.retain(|group, count| groups.get(group).is_some_and(|own| *count < own.members));
        exempt
    }

    /// Returns the candidates that have matched for `wait` (ns), each with whether it is new and since when it has matched. Those
    /// that the rule acts on come first, then those that have waited for longest.
    fn matching_for(
        &mut self,
        wait: u64,
        groups: &HashMap<Arc<str>, GroupCoverage>,
        candidates: Vec<Candidate>,
        now: Moment,
    ) -> Vec<(bool, Option<Moment>, Subject)> {
        let mut matching = Vec::new();
        for (subject, since) in self.watch(groups, candidates, now) {
            let is_new = !self.active.contains(&subject);
            let wait = if self.flapping.contains(&subject) {
                wait.max(nanos(FLAPPING_WAIT))
            } else {
                wait
            };
            if !is_new || since.is_some_and(|since| now.since(since) >= wait) {
                matching.push((is_new, since, subject));
            } else if let Some(since) = since {
                let due = Moment(since.0.saturating_add(wait));
                self.settled_until = self.settled_until.min(due);
            }
        }
        matching.sort_unstable();
        matching
    }
}

#[cfg(test)]
mod tests;
