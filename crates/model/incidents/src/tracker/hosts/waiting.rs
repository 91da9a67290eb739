//! Hosts without an incident, and how long they wait for others that fail with them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use heartprobe_fleet::Class;
use probe_common::index::TargetIndex;

use super::{SIMULTANEOUS, WAVE, detection_time, troubles::Trouble};
use crate::{Headline, HostCondition, IncidentKind, tracker::Clock};

/// All hosts of a failure are known when none has arrived for this long, or for their interval if that is shorter.
const QUIET: Duration = Duration::from_millis(750);

/// The wait for a failure that keeps growing, unless its hosts need longer to be noticed.
const LONGEST_WAIT: Duration = Duration::from_secs(4);

/// A symptom, without its host and its time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Topic {
    pub kind: IncidentKind,
    pub service: Option<Arc<str>>,
}

impl Topic {
    pub fn of(headline: &Headline) -> Self {
        Self {
            kind: headline.kind,
            service: headline.service.as_deref().map(Into::into),
        }
    }

    /// Returns whether an incident is about hosts with this symptom.
    pub fn matches(&self, headline: &Headline) -> bool {
        headline.kind == self.kind
            && headline.is_of_hosts()
            && headline.service.as_deref() == self.service.as_deref()
    }
}

/// A host that no incident explains.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub topic: Topic,
    /// Since when it has waited with its symptom; `None`: it is only silent, or suspect.
    pub since: Option<Clock>,
    /// Until then it opens no incident: it may be booting, or waits for `incident_after`.
    pub hold: Option<Clock>,
    /// Whether it was found to have failed alone.
    pub is_alone: bool,
    /// Whether another monitor has ended its incident.
    pub is_orphan: bool,
    /// Whether a broken path explains it.
    is_covered: bool,
}

#[derive(Debug, Default)]
pub(super) struct Waiting {
    hosts: BTreeMap<TargetIndex, Candidate>,
    /// When a host with each kind of symptom last arrived.
    arrivals: [Clock; IncidentKind::ALL.len()],
}

impl Waiting {
    /// Notes the trouble of a host; `None`: it has none that lacks an incident.
    pub fn note(&mut self, host: TargetIndex, trouble: Option<&Trouble>, clock: Clock) {
        let before = self.hosts.remove(&host);
        let Some(trouble) = trouble else {
            return;
        };
        let (kind, service, since) = match &trouble.condition {
            HostCondition::Symptom(own) => (own.kind, own.service.clone(), Some(clock)),
            HostCondition::Silent => (IncidentKind::Down, None, None),
            HostCondition::Suspect(kind) => (*kind, None, None),
            HostCondition::Well | HostCondition::Maintenance | HostCondition::Unknown => return,
        };
        let topic = Topic { kind, service };
        let candidate = if let Some(before) = before.filter(|before| before.topic == topic) {
            Candidate {
                since: since.map(|now| before.since.unwrap_or(now)),
                ..before
            }
        } else {
            self.arrivals[kind as usize] = clock;
            Candidate {
                topic,
                since,
                hold: trouble.grace.filter(|&grace| grace > clock),
                is_alone: false,
                is_orphan: false,
                is_covered: false,
            }
        };
        self.hosts.insert(host, candidate);
    }

    pub fn mark_orphans(&mut self, orphans: &[TargetIndex]) {
        for host in orphans {
            self.hosts
                .entry(*host)
                .and_modify(|own| own.is_orphan = true);
        }
    }

    /// Notes which hosts a broken path explains. Their wait starts again when it no longer does.
    pub fn cover(&mut self, covered: &[TargetIndex], clock: Clock) {
        for (host, own) in &mut self.hosts {
            own.is_covered = covered.binary_search(host).is_ok();
            if own.is_covered {
                own.since = Some(clock);
            }
        }
    }

    pub fn follow(&mut self, follow: impl Fn(TargetIndex) -> Option<TargetIndex>) {
        let hosts = std::mem::take(&mut self.hosts).into_iter();
        self.hosts = hosts
            .filter_map(|(host, own)| Some((follow(host)?, own)))
            .collect();
    }

    pub fn get(&self, host: TargetIndex) -> Option<&Candidate> {
        self.hosts.get(&host)
    }

    pub fn get_mut(&mut self, host: TargetIndex) -> Option<&mut Candidate> {
        self.hosts.get_mut(&host)
    }

    pub fn remove(&mut self, host: TargetIndex) {
        self.hosts.remove(&host);
    }

    pub fn with_symptom(&self, kind: IncidentKind) -> impl Iterator<Item = TargetIndex> {
        let hosts = self.hosts.iter();
        hosts.filter_map(move |(&host, own)| {
            (own.topic.kind == kind && own.since.is_some()).then_some(host)
        })
    }

    /// Returns the symptoms that hosts wait with, the worst first.
    pub fn topics(&self) -> Vec<Topic> {
        let mut topics = Vec::new();
        for own in self.hosts.values() {
            if !own.is_covered && !topics.contains(&own.topic) {
                topics.push(own.topic.clone());
            }
        }
        topics.sort();
        topics
    }

    /// Returns the hosts that wait with a symptom, or are about to, in ascending order.
    pub fn of(&self, topic: &Topic) -> impl Iterator<Item = (TargetIndex, &Candidate)> {
        let hosts = self.hosts.iter();
        hosts.filter_map(move |(&host, own)| {
            (own.topic == *topic && !own.is_covered).then_some((host, own))
        })
    }

    /// Returns when a host next needs a step. That is `clock` if a host only waits for others that may fail with it.
    pub fn next_due(&self, clock: Clock) -> Option<Clock> {
        let hosts = self
            .hosts
            .values()
            .filter(|own| own.since.is_some() && !own.is_covered);
        hosts.map(|own| own.hold.unwrap_or(clock).max(clock)).min()
    }

    /// Returns when a host has waited long enough for the scope of its failure to be visible; `None` if it has no symptom yet.
    pub fn due(&self, own: &Candidate, class: &Class) -> Option<Clock> {
        let (since, kind) = (own.since?, own.topic.kind);
        // Hosts that fail together are pinged up to an interval apart. By default all are critical before the first is dead.
        let notice = match kind {
            IncidentKind::Down => {
                let critical = class.time_to_miss(class.policy.critical_after.into());
                let warning = detection_time(class).saturating_sub(critical);
                class.interval.saturating_sub(warning) * 4 / 5
            }
            // Another monitor may see that zones are cut apart, and needs time to say so.
            IncidentKind::Disputed => class.interval.min(LONGEST_WAIT) * 2 + LONGEST_WAIT * 2,
            _ => class.interval.min(LONGEST_WAIT) * 4 / 5,
        };
        let complete = self.arrivals[kind as usize].max(since) + QUIET.min(class.interval);
        let latest = since + LONGEST_WAIT.min(class.interval.max(QUIET));
        Some(
            complete
                .min(latest)
                .max(since + notice)
                .max(own.hold.unwrap_or_default()),
        )
    }
}

impl Candidate {
    /// Returns whether it is evidence for the scope of other failures at `clock`. An earlier failure says nothing about them.
    pub fn is_evidence(&self, class: &Class, clock: Clock) -> bool {
        let is_recent = self
            .since
            .is_some_and(|since| clock <= since + class.interval * WAVE);
        self.hold
            .is_none_or(|hold| hold <= clock + class.interval * SIMULTANEOUS)
            || self.is_alone && is_recent
    }
}
