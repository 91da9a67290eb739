//! Findings about hosts.
//!
//! Each step notes whose condition has changed ([`troubles`]), reviews the incidents that this or a timer concerns ([`review`]), and
//! assigns the hosts that no incident explains ([`waiting`], [`assign`]). So the work follows the changes, not the standing failures.

mod adopt;
mod assign;
mod draft;
mod growth;
mod newcomers;
mod rate;
mod review;
mod routine;
mod simultaneous;
mod singles;
mod tickets;
mod troubles;
mod waiting;

use std::{collections::HashSet, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet};
use probe_common::index::TargetIndex;

use self::{
    assign::Assignment, newcomers::Newcomers, rate::FailureRate, review::Flap, routine::Routines,
    troubles::Troubles, waiting::Waiting,
};
use super::{
    Clock, Step,
    ledger::Ledger,
    open::{Claim, OpenIncident, Subject},
};
use crate::{HostCondition, IncidentKind};

/// Hosts that fall silent within this many intervals failed simultaneously.
const SIMULTANEOUS: u32 = 2;

/// A wave is over when no host has joined it for this many intervals.
const WAVE: u32 = 12;

#[derive(Debug)]
pub(super) struct Hosts {
    fleet: Arc<Fleet>,
    troubles: Troubles,
    newcomers: Newcomers,
    waiting: Waiting,
    routines: Routines,
    rate: FailureRate,
    flaps: Vec<Flap>,
    /// The hosts to read at the next review, whatever the view says has changed.
    stale: Vec<TargetIndex>,
    /// The setting at the last review.
    resolve_after: Duration,
}

impl Hosts {
    /// `unanswered` has the keys of the hosts that never answered in the last run; `None`: no run has left its state.
    pub fn new(unanswered: Option<HashSet<u64>>) -> Self {
        Self {
            fleet: Arc::default(),
            troubles: Troubles::default(),
            newcomers: Newcomers::new(unanswered),
            waiting: Waiting::default(),
            routines: Routines::default(),
            rate: FailureRate::default(),
            flaps: Vec::new(),
            stale: Vec::new(),
            resolve_after: Duration::ZERO,
        }
    }

    /// Returns the keys of the hosts that are known not to have answered.
    pub fn unanswered(&self) -> Vec<u64> {
        let hosts = self.troubles.iter();
        let hosts = hosts.filter(|(_, trouble)| trouble.grace.is_some());
        let keys = hosts.filter_map(|(host, _)| Some(self.fleet.key_of(self.fleet.target(host)?)));
        keys.chain(self.newcomers.awaited()).collect()
    }

    /// Returns the hosts that miss pings but are not dead yet.
    pub fn silent(&self) -> impl Iterator<Item = TargetIndex> {
        let hosts = self.troubles.iter();
        hosts.filter_map(|(host, trouble)| {
            (trouble.condition == HostCondition::Silent).then_some(host)
        })
    }

    /// Returns the hosts that some monitors miss, in ascending order.
    pub fn disputed(&self) -> Vec<TargetIndex> {
        self.troubles.disputed.iter().copied().collect()
    }

    /// Returns the hosts with this symptom that no incident of hosts explains.
    pub fn waiting_with(&self, kind: IncidentKind) -> impl Iterator<Item = TargetIndex> {
        self.waiting.with_symptom(kind)
    }

    /// Returns when a waiting host next needs a step.
    pub fn next_due(&self, clock: Clock) -> Option<Clock> {
        self.waiting.next_due(clock)
    }

    /// Finds the known hosts in a new fleet. Members that are no longer configured leave their incidents.
    pub fn follow_fleet(&mut self, step: &Step<'_>, ledger: &mut Ledger) {
        if Arc::ptr_eq(&self.fleet, step.view.fleet()) {
            return;
        }
        let old = std::mem::replace(&mut self.fleet, step.view.fleet().clone());
        let (new, clock) = (&*self.fleet, ledger.clock);
        let follow = |host| follow(&old, new, host);
        for (host, trouble) in self.troubles.follow(follow) {
            // An autoscaler stops its hosts before it removes them, which is as routine as a reboot.
            self.routines.note(&old, host, &trouble, clock);
        }
        self.waiting.follow(follow);
        self.newcomers.follow(step, &old, clock);
        for open in &mut ledger.open {
            if open.headline().is_of_hosts() {
                self.stale.extend(follow_members(open, new, follow));
                let since_growth = step.age_of(open.incident.last_growth());
                open.wave
                    .last_arrival
                    .get_or_insert(clock.saturating_sub(since_growth));
                open.review_at(clock);
            }
        }
    }

    /// Reads the conditions that have changed, and reviews the incidents that they or a timer concern. `orphans` have lost their
    /// incident to a decision of another monitor.
    pub fn review(&mut self, step: &Step<'_>, ledger: &mut Ledger, orphans: &[TargetIndex]) {
        let clock = ledger.clock;
        let mut candidates = std::mem::take(&mut self.stale);
        candidates.extend(self.newcomers.judge(step, &mut self.troubles));
        let mut touched = candidates.clone();
        if let Some(changed) = step.view.changed() {
            candidates.extend(changed);
        } else {
            candidates.extend(step.view.unwell());
            candidates.extend(self.troubles.iter().map(|(host, _)| host));
        }
        sort(&mut candidates);
        for host in candidates {
            if !self.newcomers.is_unjudged(host)
                && let Some(before) = self.troubles.read(step, host, clock)
            {
                if !self.troubles.is_out(host) {
                    self.routines.note(&self.fleet, host, &before, clock);
                }
                touched.push(host);
            }
        }
        sort(&mut touched);

        let resolve_after = step.settings.resolve_after;
        let is_reloaded =
            std::mem::replace(&mut self.resolve_after, resolve_after) != resolve_after;
        let changed = touched.clone();
        self.flaps.retain(|flap| flap.is_relevant(clock));
        for open in &mut ledger.open {
            let is_due = is_reloaded || open.next_review.is_some_and(|due| due <= clock);
            if (is_due || open.has_any(&changed)) && open.headline().is_of_hosts() {
                touched.extend(self.review_incident(step, open, clock));
            }
            review::note_trace(step, open, clock);
        }
        touched.extend(orphans);
        sort(&mut touched);

        let explained = release_explained(ledger, &touched);
        for host in touched {
            let trouble = self
                .troubles
                .get(host)
                .filter(|_| !explained.contains(&host));
            self.waiting.note(host, trouble, clock);
        }
        self.waiting.mark_orphans(orphans);
    }

    /// Gives the waiting hosts their incidents. `covered` hosts, in ascending order, are explained by a broken path.
    pub fn assign(&mut self, step: &Step<'_>, ledger: &mut Ledger, covered: &[TargetIndex]) {
        if !covered.is_empty() {
            for open in &mut ledger.open {
                for (host, claim) in open.among(covered) {
                    if claim == Claim::Leaving {
                        open.members.remove(&Subject::Host(host));
                        open.is_changed = true;
                    }
                }
            }
        }
        self.waiting.cover(covered, ledger.clock);
        let mut assignment = Assignment {
            step,
            ledger,
            hosts: self,
        };
        assignment.adopt_offers();
        assignment.assign_waiting();
        assignment.page_growth();
    }
}

/// Returns those of these sorted hosts that an incident explains, and takes them out of the incidents that they are leaving.
fn release_explained(ledger: &mut Ledger, hosts: &[TargetIndex]) -> HashSet<TargetIndex> {
    let (mut explained, mut leaving) = (std::collections::HashMap::new(), Vec::new());
    for (at, open) in ledger
        .open
        .iter()
        .enumerate()
        .filter(|(_, open)| open.has_any(hosts))
    {
        for (host, claim) in open.among(hosts) {
            match claim {
                Claim::Explains => drop(explained.insert(host, at)),
                Claim::Leaving => leaving.push((host, at)),
                Claim::None => {}
            }
        }
    }
    for (host, at) in leaving {
        if let Some(&other) = explained.get(&host) {
            let successor = ledger.open[other].incident.clone();
            ledger.open[at].hand_over(Subject::Host(host), &successor.headline);
        }
    }
    explained.into_keys().collect()
}

/// Renumbers the members of an incident, and returns those that it has found again after a restart.
fn follow_members(
    open: &mut OpenIncident,
    fleet: &Fleet,
    follow: impl Fn(TargetIndex) -> Option<TargetIndex>,
) -> Vec<TargetIndex> {
    let mut restored = Vec::new();
    for (subject, member) in std::mem::take(&mut open.members) {
        let next = match subject {
            Subject::Host(host) => follow(host).map(Subject::Host),
            Subject::Key(key) => {
                let host = fleet.find_key(key);
                restored.extend(host);
                host.map(Subject::Host)
                    .or((!fleet.unread.is_empty()).then_some(subject))
            }
        };
        if let Some(subject) = next {
            open.members.insert(subject, member);
        } else {
            open.withdraw(member.is_affected.into());
            open.is_changed = true;
        }
    }
    restored
}

/// Returns the number in the `to` fleet of a host of the `from` fleet. Most hosts keep theirs, which is cheap to check.
fn follow(from: &Fleet, to: &Fleet, host: TargetIndex) -> Option<TargetIndex> {
    let target = from.target(host)?;
    let is_same = to.target(host).is_some_and(|other| {
        other.label() == target.label() && to.group_of(other).name == from.group_of(target).name
    });
    if is_same {
        return Some(host);
    }
    to.find_key(from.key_of(target))
}

fn class_of(fleet: &Fleet, host: TargetIndex) -> Option<&Class> {
    Some(fleet.class_of(fleet.target(host)?))
}

fn interval_of(fleet: &Fleet, host: TargetIndex) -> Duration {
    class_of(fleet, host).map_or(Duration::ZERO, |class| class.interval)
}

/// Returns the longest time from a host's death to its verdict.
fn detection_time(class: &Class) -> Duration {
    class.time_to_miss(class.policy.dead_after)
}

fn sort(hosts: &mut Vec<TargetIndex>) {
    hosts.sort_unstable();
    hosts.dedup();
}
