//! Selects the subjects for a command or a webhook: first come, first served, within the limits.
//! Pure.
//!
//! * A host that is down in a window or under a silence takes no place, unless that holds for its
//!   whole group.
//! * A host that has recovered keeps its place for `dead_after` pings. After a network outage, this
//!   gives the other hosts time to recover before the rule acts on them.
//! * Only a lower limit ends the action for a host that is still down. For a command, that takes a
//!   lower `at_most`: `start` must not run twice in one outage because a group shrinks and grows.

use std::{collections::HashMap, sync::Arc, time::Duration};

use heartprobe_live::events::Subject;
use heartprobe_time::{Moment, nanos};
use imbl::OrdSet;

use super::{
    coverage::GroupCoverage,
    limits::{ActionLimits, ActiveSubjects, RuleDecision},
};
use crate::board::effects::RuleLimit;

/// How long a new outage of a flapping subject must last before a command starts again.
pub const FLAPPING_WAIT: Duration = Duration::from_mins(1);

type Groups = HashMap<Arc<str>, GroupCoverage>;

/// A target or service that is not up, as a rule sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidate {
    /// Since when it has been in a state that the rule acts on; `None`: its state is another one, such as `unknown`, or the rule
    /// waits for the end of its maintenance.
    pub since: Option<Moment>,
    /// Whether it has been up for a while, and is only a candidate because it flaps.
    pub is_up: bool,
    /// Whether it is in a window, and the rule acts on `maintenance`.
    pub is_planned: bool,
    /// Whether it is down in a window, or under a silence.
    pub is_known_down: bool,
    /// Set if its action stays in effect although it is not listed. It takes a place in this group.
    pub absent_from: Option<Arc<str>>,
}

pub type Candidates = Vec<(Subject, Candidate)>;

/// What the rule remembers of a subject.
#[derive(Clone, Copy, Debug, Default)]
struct Record {
    phase: Phase,
    /// When its action ended, while it still keeps its place.
    released: Option<Moment>,
    /// Whether it has matched in a window during its action. Its return is then not the end of an
    /// outage, so it frees its place at once.
    is_planned: bool,
    /// Whether it has been known to be down during its action, so that another host may have its
    /// place.
    was_exempt: bool,
    /// Whether it flaps and has been active. Its next start waits for [`FLAPPING_WAIT`].
    has_flapped: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    #[default]
    Well,
    /// It is a candidate, but `for` does not run.
    Paused,
    MatchingSince(Moment),
}

/// A candidate that is active, or has matched for long enough.
pub struct Applicant<'a> {
    subject: &'a Subject,
    candidate: &'a Candidate,
    record: Record,
    is_new: bool,
}

/// The places of a group during one decision.
#[derive(Default)]
struct Places {
    known_down: usize,
    taken: usize,
    /// How many of those that are taken belong to hosts that were exempt.
    shared: usize,
    /// Those of released and absent subjects.
    reserved: usize,
}

/// The targets and services that a command or a webhook acts on.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    active: ActiveSubjects,
    records: HashMap<Subject, Record>,
    /// That of the last decision.
    at_most: u8,
    /// Whether subjects that are down stay active when their group shrinks.
    pub outlasts_shrinking: bool,
    /// Until when the same candidates would change nothing.
    settled_until: Moment,
}

impl Selection {
    /// Returns the subjects that the rule acts on.
    pub const fn active(&self) -> &OrdSet<Subject> {
        self.active.all()
    }

    /// Returns whether a target was in a state that the rule acts on when it was looked at last, and has been for `wait` (ns).
    pub fn has_matched(&self, subject: &Subject, wait: u64, now: Moment) -> bool {
        let phase = self.records.get(subject).map(|record| record.phase);
        matches!(phase, Some(Phase::MatchingSince(since)) if now.since(since) >= wait)
    }

    /// Returns whether the last candidates and limits would change nothing at `now`.
    pub fn is_settled(&self, now: Moment) -> bool {
        now < self.settled_until
    }

    /// Has the next start of a subject wait, if it flaps while it is active.
    pub fn follow_flapping(&mut self, flaps: impl Fn(&Subject) -> bool) {
        for subject in self.active.all() {
            self.records.entry(subject.clone()).or_default().has_flapped = true;
        }
        for (subject, record) in &mut self.records {
            record.has_flapped = record.has_flapped && flaps(subject);
        }
    }

    /// Forgets how long states have lasted, because the rule is suspended.
    pub fn pause(&mut self) {
        for record in self.records.values_mut() {
            record.phase = Phase::Well;
        }
        self.settled_until = Moment(0);
    }

    /// Notes that the rule acts on a target since `since`, or no longer, because of another monitor or before a restart.
    pub fn take_over(&mut self, subject: Subject, since: Option<Moment>, now: Moment) {
        self.settled_until = Moment(0);
        if let Some(since) = since {
            self.start(subject, since, now);
        } else {
            self.release(&subject, now);
        }
    }

    fn start(&mut self, subject: Subject, since: Moment, now: Moment) {
        self.records.entry(subject.clone()).or_default().released = None;
        self.active.start(subject, since, now);
    }

    fn release(&mut self, subject: &Subject, now: Moment) {
        if self.active.end(subject)
            && let Some(record) = self.records.get_mut(subject)
        {
            record.released = (!record.is_planned).then_some(now);
        }
    }

    /// Updates the records at `now`, and returns the applicants. A candidate must have matched for
    /// `wait` (ns).
    pub fn watch<'a>(
        &mut self,
        wait: u64,
        groups: &Groups,
        candidates: &'a Candidates,
        now: Moment,
    ) -> Vec<Applicant<'a>> {
        self.settled_until = self.active.expire_starts(now);
        let mut others =
            std::mem::replace(&mut self.records, HashMap::with_capacity(candidates.len()));
        let mut applicants = Vec::new();
        for (subject, candidate) in candidates {
            let mut record = others.remove(subject).unwrap_or_default();
            let is_new = !self.active().contains(subject);
            // For a rule that matches both `critical` and `dead`, the wait continues across that
            // change. After maintenance it starts again.
            let since = candidate.since.map(|since| match record.phase {
                Phase::Well => since,
                Phase::Paused => now,
                Phase::MatchingSince(first) => first,
            });
            record.phase = since.map_or(Phase::Paused, Phase::MatchingSince);
            record.is_planned = candidate.is_planned || record.is_planned && !is_new;
            record.was_exempt = candidate.is_known_down || record.was_exempt && !is_new;
            self.expire_place(subject, &mut record, groups, now);
            self.records.insert(subject.clone(), record);
            let wait = wait.max(u64::from(record.has_flapped) * nanos(FLAPPING_WAIT));
            match since.map(|since| Moment(since.0.saturating_add(wait))) {
                Some(due) if is_new && now < due => {
                    self.settled_until = self.settled_until.min(due);
                }
                None if is_new => {}
                _ => applicants.push(Applicant { subject, candidate, record, is_new }),
            }
        }
        for (subject, mut record) in others {
            record.phase = Phase::Well;
            self.expire_place(&subject, &mut record, groups, now);
            if record.released.is_some() || record.has_flapped || self.active().contains(&subject) {
                self.records.insert(subject, record);
            }
        }
        applicants
    }

    fn expire_place(
        &mut self,
        subject: &Subject,
        record: &mut Record,
        groups: &Groups,
        now: Moment,
    ) {
        record.released = record.released.filter(|released| {
            let group = groups.get(&subject.target().group);
            let until =
                group.map_or(now, |group| Moment(released.0.saturating_add(group.recovery)));
            if now < until {
                self.settled_until = self.settled_until.min(until);
            }
            now < until
        });
    }

    /// Decides at `now` which subjects to act on. A candidate must have matched for `wait` (ns). `groups` describes what the rule
    /// covers.
    ///
    /// An active subject stays active until it is up or no longer covered. A flapping subject stays
    /// longer, unless the limits need its place for one that is down.
    pub fn decide(
        &mut self,
        limits: ActionLimits,
        wait: u64,
        groups: &Groups,
        candidates: &Candidates,
        now: Moment,
    ) -> RuleDecision {
        let mut applicants = self.watch(wait, groups, candidates, now);
        applicants.retain(|applicant| applicant.candidate.absent_from.is_none());
        applicants.sort_unstable_by_key(|next| {
            // A failed host needs its place more than a healthy one in a window does.
            let rank = [next.candidate.is_up, next.is_new, next.candidate.is_planned];
            (rank, next.record.phase, next.subject)
        });
        let mut decision = RuleDecision::default();
        let recovered = self.active().iter();
        let recovered = recovered.filter(|subject| self.records[*subject].phase == Phase::Well);
        decision.ended.extend(recovered.cloned());
        for subject in &decision.ended {
            self.release(subject, now);
        }
        let is_lowered = limits.at_most < std::mem::replace(&mut self.at_most, limits.at_most);
        let mut all_places = self.count_places(candidates);
        for Applicant { subject, candidate, record, is_new } in applicants {
            let group = &subject.target().group;
            let covered = groups.get(group).copied().unwrap_or_default();
            let places = all_places.entry(group.clone()).or_default();
            let limit = limits.limit(covered.members);
            let is_exempt = candidate.is_known_down && places.known_down < covered.members;
            // A subject that fails again has its own place.
            let is_back = usize::from(record.released.is_some());
            let has_place = if is_new {
                places.taken + places.reserved - is_back < limit
            } else if covered.is_incomplete {
                // While discovery is incomplete, the limit is too low.
                true
            } else if is_lowered || candidate.is_up {
                places.taken < limit
            } else {
                self.outlasts_shrinking || record.was_exempt || places.taken - places.shared < limit
            };
            if !is_exempt && !has_place {
                if !candidate.is_up {
                    decision.hold_back(subject, RuleLimit::AtMost);
                }
                if !is_new {
                    self.active.end(subject);
                    decision.ended.push(subject.clone());
                }
                continue;
            }
            if is_new {
                if !self.active.may_start(limits) {
                    decision.hold_back(subject, RuleLimit::PerMinute);
                    continue;
                }
                places.reserved -= is_back;
                self.start(subject.clone(), now, now);
                decision.started.push(subject.clone());
            }
            places.taken += usize::from(!is_exempt);
            places.shared += usize::from(!is_exempt && record.was_exempt);
        }
        if !decision.started.is_empty() || !decision.ended.is_empty() {
            self.settled_until = now;
        }
        decision
    }

    fn count_places(&self, candidates: &Candidates) -> HashMap<Arc<str>, Places> {
        let mut places = HashMap::<_, Places>::new();
        for (subject, record) in &self.records {
            if record.released.is_some() {
                places.entry(subject.target().group.clone()).or_default().reserved += 1;
            }
        }
        for (subject, candidate) in candidates {
            if let Some(group) = &candidate.absent_from {
                places.entry(group.clone()).or_default().reserved += 1;
            } else if candidate.is_known_down {
                let group = subject.target().group.clone();
                places.entry(group).or_default().known_down += 1;
            }
        }
        places
    }
}

#[cfg(test)]
mod tests;
