//! Rules 1 and 2: the deadline of a host, and the backoff that extends it.

use std::{collections::BTreeMap, sync::Arc};

use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::waiting::Waiting;
use crate::{
    Rule,
    tracker::{
        clocks::known::KnownHosts,
        thresholds::{BACKOFF_PAGES, BACKOFF_QUIET, MEMORY, OUTAGE_INTERVALS},
        values::{Audience, Clock, Decision, Topic, class_of, group_of, interval_of},
    },
};

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Backoff {
    audience: Audience,
    /// The recent pages. The backoff is on while there are [`BACKOFF_PAGES`].
    pages: Vec<Clock>,
    last_death: Clock,
}

impl Backoff {
    fn end(&self) -> Option<Clock> {
        (self.pages.len() >= BACKOFF_PAGES).then(|| self.last_death + BACKOFF_QUIET)
    }
}

/// The backoffs by the names of their groups. They are saved on disk.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Deadlines {
    backoffs: BTreeMap<String, Vec<Backoff>>,
}

impl Deadlines {
    /// Returns when a host is due if it stays down.
    pub fn deadline(
        &self,
        known: KnownHosts<'_>,
        waiting: &Waiting,
        host: TargetIndex,
    ) -> Option<(Clock, Rule)> {
        let class = class_of(known.fleet, host)?;
        let state = known.clocks.get(host)?;
        let plain = state.due_after(class.incident_after)?;
        let extended = state.due_after(class.incident_after + class.incident_backoff)?;
        Some(match self.backoff_end(known, host) {
            _ if waiting.get(host).is_some_and(|candidate| candidate.is_spreading) => {
                (extended, Rule::Spreading)
            }
            Some(end) if end > plain => (extended.min(end), Rule::Backoff),
            _ => (plain, Rule::Deadline),
        })
    }

    pub fn is_in_backoff(&self, known: KnownHosts<'_>, host: TargetIndex, clock: Clock) -> bool {
        self.backoff_end(known, host) > Some(clock)
    }

    /// Returns when the backoff of a host ends, unless another host of its group dies.
    fn backoff_end(&self, known: KnownHosts<'_>, host: TargetIndex) -> Option<Clock> {
        let class = class_of(known.fleet, host)?;
        let audience = known.audience(host);
        // Services start late on hosts that reboot, so the backoff of deaths also holds them back.
        let of_deaths = Audience { service: None, ..audience.clone() };
        let backoffs = self.backoffs.get(group_of(known.fleet, host))?.iter();
        let backoffs =
            backoffs.filter(|backoff| [&audience, &of_deaths].contains(&&backoff.audience));
        let end = backoffs.filter_map(Backoff::end).max();
        end.filter(|_| !class.incident_backoff.is_zero())
    }

    fn backoff(&mut self, (group, audience): (&str, &Audience)) -> &mut Backoff {
        let backoffs = self.backoffs.entry(group.to_owned()).or_default();
        let at = backoffs.iter().position(|backoff| backoff.audience == *audience);
        let at = at.unwrap_or_else(|| {
            backoffs.push(Backoff {
                audience: audience.clone(),
                pages: Vec::new(),
                last_death: Clock::ZERO,
            });
            backoffs.len() - 1
        });
        &mut backoffs[at]
    }

    pub fn note_death(&mut self, of: (&str, &Audience), at: Clock, clock: Clock) {
        let backoff = self.backoff(of);
        if backoff.end().is_some_and(|end| end <= clock) {
            backoff.pages.clear();
        }
        backoff.last_death = backoff.last_death.max(at);
    }

    pub fn note_page(&mut self, of: (&str, &Audience), at: Clock) {
        let backoff = self.backoff(of);
        // The last backoff may have ended while the hosts of this page were waiting.
        if backoff.end().is_some_and(|end| end <= at) {
            backoff.pages.clear();
        }
        if backoff.end().is_none() {
            backoff.pages.push(at);
            // An adopted incident may be older than the known ones.
            let newest = backoff.pages.iter().fold(at, |one, &other| one.max(other));
            backoff.pages.retain(|&page| newest <= page + MEMORY);
        }
    }

    pub fn retain_groups(&mut self, exists: impl Fn(&str) -> bool) {
        self.backoffs.retain(|group, _| exists(group));
    }
}

/// Returns when a host is due if it has failed together with others.
pub fn shared_deadline(known: KnownHosts<'_>, host: TargetIndex) -> Option<Clock> {
    let class = class_of(known.fleet, host)?;
    known.clocks.get(host)?.due_after(class.shared_incident_after.min(class.incident_after))
}

/// Returns the last time at which a host can have failed together with one of the `due` hosts.
pub fn cutoff(known: KnownHosts<'_>, due: impl IntoIterator<Item = TargetIndex>) -> Option<Clock> {
    let end = |host| {
        Some(known.clocks.down_since(host)? + interval_of(known.fleet, host) * OUTAGE_INTERVALS)
    };
    due.into_iter().map(|host| end(host).unwrap_or(Clock::MAX)).max()
}

/// Returns whether a host has failed by the `cutoff` of a page. A silent one is failing `now`.
pub fn failed_by(known: KnownHosts<'_>, host: TargetIndex, cutoff: Clock, now: Clock) -> bool {
    known.clocks.down_since(host).unwrap_or(now) <= cutoff
}

/// Holds back the pages for a shared cause until `shared_incident_after`. Returns the other
/// decisions, and those whose wait is over.
pub fn await_shared(
    waiting: &mut Waiting,
    deadlines: &Deadlines,
    known: KnownHosts<'_>,
    topic: &Topic,
    mut decisions: Vec<Decision>,
    now: Clock,
) -> Vec<Decision> {
    let must_wait = |decision: &mut Decision| {
        let wait = |&host: &TargetIndex| {
            class_of(known.fleet, host).is_some_and(|class| {
                !class.shared_incident_after.min(class.incident_after).is_zero()
            }) || known.clocks.get(host).is_some_and(|state| state.restart_end().is_some())
        };
        decision.rule == Rule::SharedCause && decision.hosts.iter().all(wait)
    };
    for decision in decisions.extract_if(.., must_wait).collect::<Vec<_>>() {
        let scope = Arc::new(decision.scope);
        for host in decision.hosts {
            waiting
                .hosts
                .entry(host)
                .and_modify(|candidate| candidate.shared = Some(scope.clone()));
        }
    }
    let mut outages: BTreeMap<_, Decision> = BTreeMap::new();
    let marked = waiting.select_with_zombies(known.clocks, topic, |other| other.shared.is_some());
    for host in marked {
        if let Some(scope) = waiting.get(host).and_then(|candidate| candidate.shared.as_ref()) {
            let new = || Decision::new(Rule::SharedCause, topic, (**scope).clone(), Vec::new());
            outages.entry(scope.to_string()).or_insert_with(new).hosts.push(host);
        }
    }
    for mut outage in outages.into_values() {
        let is_due =
            |&host: &TargetIndex| shared_deadline(known, host).is_some_and(|due| due <= now);
        if let Some(cutoff) = cutoff(known, outage.hosts.iter().copied().filter(is_due)) {
            outage.cutoff = cutoff;
            outage.hosts.retain(|&host| failed_by(known, host, cutoff, now));
            for &host in &outage.hosts {
                waiting.hosts.entry(host).and_modify(|candidate| candidate.shared = None);
            }
            // A host that is left alone, or in a backoff by now, has its usual deadline.
            let is_eager =
                outage.hosts.iter().any(|&host| !deadlines.is_in_backoff(known, host, now));
            decisions.extend((is_eager && outage.hosts.len() > 1).then_some(outage));
        }
    }
    decisions
}
