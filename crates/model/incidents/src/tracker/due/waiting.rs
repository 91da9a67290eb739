//! Hosts without an incident, and the seconds for which they wait for others that fail with them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet, TargetId};
use probe_common::index::TargetIndex;

use crate::{
    HostCondition, IncidentKind, IncidentScope,
    tracker::{
        clocks::{Clocks, host::HostState},
        thresholds::{GATHER_QUIET, GROUP_GATHER, MAX_GATHER, MAX_REJOIN_WAIT, MAX_VERDICT_WAIT},
        values::{Clock, Past, Role, Step, Times, Topic},
    },
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// Other hosts of its outage may still be without a verdict.
    Gathering,
    /// The search for a shared cause is due.
    Gathered,
    /// It waits for its deadline.
    Searched,
}

/// Why a host needs an incident.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    Failure,
    NeverAnswered,
    /// Its incident covers it no longer: another monitor has ended that, or a relapse has lasted.
    /// A page that was sent meanwhile may have counted it.
    Orphan,
    /// The other hosts of its incident have recovered.
    StillDown,
    /// `min_up` excuses it. It only counts against that minimum, or towards shared loss.
    Elastic,
}

/// A host that no incident explains.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub topic: Topic,
    pub need: Need,
    pub phase: Phase,
    /// Since when it has waited with its symptom; `None`: it is only silent, or suspect.
    pub since: Option<Clock>,
    /// Until then it has an allowance, or a less severe symptom that a flapping scope explains.
    pub hold: Clock,
    /// The scope with which it has failed, while it waits for `shared_incident_after`.
    pub shared: Option<Arc<IncidentScope>>,
    /// Whether its zone is a further one to fall, which waits for others as in a backoff.
    pub is_spreading: bool,
    /// Whether another monitor has said that it has not paged yet.
    pub is_owed: bool,
    /// Whether a broken path explains it.
    is_covered: bool,
}

impl Candidate {
    /// Returns whether the contract owes it a page at `clock`, or will after its verdict.
    pub fn is_unannounced(&self, clock: Clock) -> bool {
        self.topic.kind.is_outage()
            && matches!(self.need, Need::Failure | Need::Orphan)
            && self.hold <= clock
    }

    fn waited(&self, clock: Clock) -> Option<Duration> {
        let since = self.since.filter(|_| self.is_unannounced(clock))?;
        Some(clock.saturating_sub(since.max(self.hold)))
    }
}

#[derive(Debug, Default)]
pub struct Waiting {
    pub(super) hosts: BTreeMap<TargetIndex, Candidate>,
    /// When the last two hosts with each kind of symptom arrived.
    arrivals: BTreeMap<IncidentKind, [Clock; 2]>,
    /// The longest of the waits that are over.
    longest: Option<(Duration, TargetId)>,
}

impl Waiting {
    /// Notes the state of a host that lacks an incident.
    pub fn note(&mut self, host: TargetIndex, topic: Topic, state: &HostState, clock: Clock) {
        let before = self.hosts.remove(&host);
        // A change from one kind of outage to another does not restart the wait.
        let outage =
            before.as_ref().filter(|earlier| earlier.topic.kind.is_outage() && state.is_out());
        let since = outage.and_then(|earlier| earlier.since);
        let hold = state.excused_until();
        let is_unwatched = topic.kind == IncidentKind::Unwatched;
        // The verdicts that end an allowance early are gathered like any others.
        let is_cut_short = |earlier: &Candidate| {
            state.is_out() && state.history.allowance.is_zero() && earlier.hold > clock.max(hold)
        };
        let since = since.filter(|_| !is_unwatched && !before.as_ref().is_some_and(is_cut_short));
        let was_out = outage.is_some();
        let before = before.filter(|earlier| earlier.topic == topic && !is_cut_short(earlier));
        let mut candidate = before.unwrap_or_else(|| {
            let arrivals = self.arrivals.entry(topic.kind).or_default();
            *arrivals = [arrivals[1], clock];
            Candidate {
                topic,
                need: Need::Failure,
                phase: Phase::Gathering,
                since,
                // Behind a parent that has returned, a host is unwatched until its next answer.
                hold: if was_out { clock + MAX_VERDICT_WAIT } else { hold },
                shared: None,
                is_spreading: false,
                is_owed: false,
                is_covered: false,
            }
        });
        candidate.hold = match candidate.phase {
            Phase::Gathering if is_unwatched => {
                hold.max(candidate.hold.min(clock + MAX_VERDICT_WAIT))
            }
            Phase::Gathering => hold,
            _ => hold.min(candidate.hold),
        };
        candidate.need = match candidate.need {
            _ if state.history.past == Past::NeverAnswered => Need::NeverAnswered,
            _ if is_unwatched && state.history.past == Past::Unknown => Need::NeverAnswered,
            Need::Orphan => Need::Orphan,
            _ => Need::Failure,
        };
        // A dead host that answers a ping now and then is still out of service.
        if matches!(state.condition, HostCondition::Symptom(_))
            || state.is_out() && candidate.since.is_some() && state.history.allowance.is_zero()
        {
            candidate.since.get_or_insert(clock);
        } else {
            candidate.since = None;
            candidate.phase = Phase::Gathering;
        }
        self.hosts.insert(host, candidate);
    }

    /// Notes which hosts a broken path explains. Their wait starts again when it no longer does.
    /// Returns whether that has changed.
    pub fn cover(&mut self, covered: &[TargetIndex], clock: Clock) -> bool {
        let mut is_changed = false;
        for (host, candidate) in &mut self.hosts {
            let is_covered = covered.binary_search(host).is_ok();
            is_changed |= std::mem::replace(&mut candidate.is_covered, is_covered) != is_covered;
            if is_covered {
                candidate.since = Some(clock);
            }
        }
        is_changed
    }

    pub fn follow(
        &mut self,
        old: &Fleet,
        follow: impl Fn(TargetIndex) -> Option<TargetIndex>,
        clock: Clock,
    ) {
        self.longest = self.longest(old, clock);
        let hosts = std::mem::take(&mut self.hosts).into_iter();
        self.hosts =
            hosts.filter_map(|(host, candidate)| Some((follow(host)?, candidate))).collect();
    }

    pub fn get(&self, host: TargetIndex) -> Option<&Candidate> {
        self.hosts.get(&host)
    }

    /// Returns whether a host waits with the verdict that it is out of service, and may page.
    pub fn has_outage(&self) -> bool {
        let mut candidates = self.hosts.values();
        candidates.any(|candidate| {
            candidate.since.is_some()
                && candidate.topic.kind.is_outage()
                && candidate.need != Need::Elastic
        })
    }

    pub fn is_at(&self, host: TargetIndex, phase: Phase) -> bool {
        self.get(host).is_some_and(|candidate| candidate.phase == phase)
    }

    pub fn waits_since(&self, host: TargetIndex) -> Option<Clock> {
        self.get(host)?.since
    }

    /// Returns the hosts with this symptom that no incident of hosts explains.
    pub fn with_kind(&self, kind: IncidentKind) -> impl Iterator<Item = TargetIndex> {
        self.hosts.iter().filter_map(move |(&host, candidate)| {
            (candidate.topic.kind == kind && candidate.since.is_some()).then_some(host)
        })
    }

    /// Notes that another monitor has ended the incident of these hosts.
    pub fn note_orphans(&mut self, orphans: &[TargetIndex]) {
        for host in orphans {
            if let Some(candidate) = self.hosts.get_mut(host)
                && candidate.need == Need::Failure
            {
                candidate.need = Need::Orphan;
            }
        }
    }

    /// Notes after a start which hosts have not paged. The peers that know may fail at any time.
    pub fn note_owed(&mut self, step: &Step<'_>, times: Times) {
        if step.role != Role::Alone && times.clock < times.watching + MAX_REJOIN_WAIT {
            for (&host, candidate) in &mut self.hosts {
                candidate.is_owed |= step.view.is_unannounced_elsewhere(host);
            }
        }
    }

    pub fn remove(&mut self, fleet: &Fleet, host: TargetIndex, clock: Clock) {
        let waited = self.hosts.remove(&host).and_then(|candidate| candidate.waited(clock));
        if waited > self.longest.as_ref().map(|longest| longest.0) {
            self.longest = waited.zip(fleet.target(host).map(|target| fleet.id_of(target)));
        }
    }

    /// Returns the longest time that a host has been unannounced.
    pub fn longest(&self, fleet: &Fleet, clock: Clock) -> Option<(Duration, TargetId)> {
        let waits =
            self.iter().filter_map(|(host, candidate)| Some((candidate.waited(clock)?, host)));
        let longest = waits.max();
        let longest =
            longest.and_then(|(time, host)| Some((time, fleet.id_of(fleet.target(host)?))));
        longest.max(self.longest.clone())
    }

    /// Returns the hosts that wait with a symptom, or are about to, in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = (TargetIndex, &Candidate)> {
        let hosts = self.hosts.iter();
        hosts.filter_map(|(&host, candidate)| (!candidate.is_covered).then_some((host, candidate)))
    }

    /// Returns the `wanted` hosts with a symptom, in ascending order.
    pub fn select(&self, topic: &Topic, wanted: impl Fn(&Candidate) -> bool) -> Vec<TargetIndex> {
        let hosts =
            self.iter().filter(|(_, candidate)| candidate.topic == *topic && wanted(candidate));
        hosts.map(|(host, _)| host).collect()
    }

    /// Like [`Self::select`], but a service also has the zombies that lack it.
    pub fn select_with_zombies(
        &self,
        clocks: &Clocks,
        topic: &Topic,
        wanted: impl Fn(&Candidate) -> bool,
    ) -> Vec<TargetIndex> {
        let hosts = self.iter().filter(|&(host, candidate)| {
            wanted(candidate) && clocks.is_part_of(host, &candidate.topic, topic)
        });
        hosts.map(|(host, _)| host).collect()
    }

    /// Returns the symptoms that hosts wait with, the worst first. But each service precedes the
    /// zombies, because its page takes along those that lack it.
    pub fn topics(&self) -> Vec<Topic> {
        let mut topics = Vec::new();
        for (_, candidate) in self.iter() {
            if !topics.contains(&candidate.topic) {
                topics.push(candidate.topic.clone());
            }
        }
        topics.sort_by_key(|topic| {
            let is_zombie = *topic == Topic::ZOMBIE;
            let kind = if is_zombie { IncidentKind::Service } else { topic.kind };
            (kind, is_zombie, topic.service.clone())
        });
        topics
    }

    /// Returns when it is clear whether a service fails again on most of its hosts; `None` if the
    /// host has failed alone. Checks, heartbeats and pings each spread such verdicts.
    pub fn relapse_gathered(&self, candidate: &Candidate, class: &Class) -> Option<Clock> {
        let since = candidate.since?;
        let &[previous, last] = self.arrivals.get(&candidate.topic.kind)?;
        let complete = (last + GATHER_QUIET).min(since + MAX_VERDICT_WAIT);
        let earliest = since + GROUP_GATHER.max(class.interval);
        (previous + MAX_GATHER >= since).then(|| complete.max(earliest))
    }

    /// Returns when the scope of a host's failure is visible; `None` if it has no symptom yet.
    pub fn gathered(
        &self,
        candidate: &Candidate,
        class: &Class,
        overdue: Option<Clock>,
    ) -> Option<Clock> {
        let since = candidate.since?;
        let kind = candidate.topic.kind;
        // Hosts that fail together are pinged up to an interval apart. By default all are
        // critical before the first is dead.
        let notice = match kind {
            IncidentKind::Down => {
                let critical = class.time_to_miss(class.policy.critical_after.into());
                let warning = class.time_to_miss(class.policy.dead_after);
                class.interval.saturating_sub(warning.saturating_sub(critical)) * 4 / 5
            }
            // Another monitor may see that zones are cut apart, and needs time to say so.
            IncidentKind::Disputed => class.interval.min(MAX_GATHER) * 2 + MAX_GATHER * 2,
            _ => class.interval.min(MAX_GATHER) * 4 / 5,
        };
        let last = self.arrivals.get(&kind).map_or(since, |&[_, last]| last.max(since));
        let complete = last + GATHER_QUIET.min(class.interval);
        let latest = since + MAX_GATHER.min(class.interval.max(GATHER_QUIET));
        let gathered = complete.min(latest).max(since + notice);
        let overdue = overdue.map_or(gathered, |overdue| overdue.max(since));
        Some(gathered.min(overdue).max(candidate.hold))
    }
}
