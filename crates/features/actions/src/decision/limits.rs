//! The limits of a rule, and the subjects that it acts on. Pure.

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use heartprobe_live::events::Subject;
use heartprobe_time::Moment;
use imbl::OrdSet;

use crate::board::effects::RuleLimit;

const MINUTE: Duration = Duration::from_mins(1);

/// The limits on how many targets a rule acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActionLimits {
    /// The maximum percentage of a group that the rule acts on at a time; 100: no limit.
    pub at_most: u8,
    /// How many targets it begins to act on within any minute. Drains count for each group.
    pub per_minute: u32,
}

impl Default for ActionLimits {
    fn default() -> Self {
        Self { at_most: 30, per_minute: 60 }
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

/// What has changed.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct RuleDecision {
    /// The rule acts on these from now on.
    pub started: Vec<Subject>,
    /// The rule no longer acts on these.
    pub ended: Vec<Subject>,
    /// How many more it would act on with `at_most: 100%`, by group.
    pub over_at_most: BTreeMap<Arc<str>, usize>,
    /// The groups among these whose failed hosts get no action, because no host is up or their
    /// path has failed.
    pub waiting: BTreeMap<Arc<str>, RuleLimit>,
    /// Whether those hosts are not all zombies.
    pub spares_silent_hosts: bool,
    /// How many more wait because of `per_minute`.
    pub over_per_minute: usize,
    /// The subjects that these figures count.
    pub held_back: Vec<(Subject, RuleLimit)>,
}

impl RuleDecision {
    /// Names the hosts that stay in service because no host is up.
    pub const fn spared(&self) -> &'static str {
        if self.spares_silent_hosts { "failed hosts" } else { "zombies" }
    }

    /// Returns why the rule leaves out hosts of a group in `over_at_most`.
    pub fn limit_of(&self, group: &str) -> RuleLimit {
        self.waiting.get(group).copied().unwrap_or(RuleLimit::AtMost)
    }

    /// Notes that a limit keeps the rule from acting on a subject.
    pub fn hold_back(&mut self, subject: &Subject, limit: RuleLimit) {
        let group = &subject.target().group;
        match limit {
            RuleLimit::PerMinute => self.over_per_minute += 1,
            _ => *self.over_at_most.entry(group.clone()).or_default() += 1,
        }
        if limit.is_for_shared_failure() {
            self.waiting.insert(group.clone(), limit);
        }
        self.held_back.push((subject.clone(), limit));
    }
}

/// The targets and services that a rule acts on. It enforces `per_minute`.
#[derive(Clone, Debug, Default)]
pub struct ActiveSubjects {
    /// Readers get a copy after each change, so copies share their unchanged parts.
    subjects: OrdSet<Subject>,
    /// When and in which group the rule began to act, within the last minute.
    starts: VecDeque<(Moment, Arc<str>)>,
    /// The number of these starts in each group that has any.
    starts_by_group: HashMap<Arc<str>, u32>,
}

impl ActiveSubjects {
    pub const fn all(&self) -> &OrdSet<Subject> {
        &self.subjects
    }

    /// Forgets the starts that no longer count at `now`. Returns when the next one expires.
    pub fn expire_starts(&mut self, now: Moment) -> Moment {
        while let Some((_, group)) = self.starts.pop_front_if(|(start, _)| now >= *start + MINUTE) {
            match self.starts_by_group.get_mut(&group) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(self.starts_by_group.remove(&group)),
            }
        }
        self.starts.front().map_or(now, |(start, _)| *start) + MINUTE
    }

    /// Returns whether a drain may start. One group's outage must not delay another group's drain.
    pub fn may_start_in(&self, group: &str, limits: ActionLimits) -> bool {
        self.starts_by_group.get(group).is_none_or(|&count| count < limits.per_minute)
    }

    /// Returns whether a command or a webhook may start. All groups share what it loads.
    pub fn may_start(&self, limits: ActionLimits) -> bool {
        self.starts.len() < limits.per_minute as usize
    }

    /// Adds a subject whose action began at `since`.
    pub fn start(&mut self, subject: Subject, since: Moment, now: Moment) {
        let group = subject.target().group.clone();
        if self.subjects.insert(subject).is_none() && now < since + MINUTE {
            *self.starts_by_group.entry(group.clone()).or_default() += 1;
            self.starts.push_back((since, group));
        }
    }

    /// Returns whether the rule acted on the subject.
    pub fn end(&mut self, subject: &Subject) -> bool {
        self.subjects.remove(subject).is_some()
    }
}
