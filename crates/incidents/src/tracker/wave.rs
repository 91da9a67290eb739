//! Hosts without an incident, and how long they wait for others that fail with them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use heartprobe_core::fleet::Class;
use probe_common::index::TargetIndex;

use crate::{FleetView, Headline, HostCondition, IncidentKind};

/// A wave is complete when no host has joined it for this long, or for its interval if that is shorter.
const QUIET: Duration = Duration::from_millis(750);

/// The wait for a wave that keeps growing, unless its hosts need longer to be noticed.
const LONGEST_WAIT: Duration = Duration::from_secs(4);

/// The unexplained hosts with one kind of symptom.
#[derive(Debug)]
pub(super) struct Wave {
    pub kind: IncidentKind,
    pub service: Option<Arc<str>>,
    /// When the symptom of each began, ms since the Unix epoch; `None`: it is only silent.
    pub hosts: BTreeMap<TargetIndex, Option<u64>>,
}

impl Wave {
    /// Returns whether an incident is about the same symptom.
    pub fn matches(&self, headline: &Headline) -> bool {
        headline.kind == self.kind && headline.service.as_deref() == self.service.as_deref()
    }
}

/// Returns the waves, the worst kind first.
pub(super) fn collect(view: &dyn FleetView, explained: &BTreeSet<TargetIndex>) -> Vec<Wave> {
    let mut waves: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for host in view
        .unwell()
        .into_iter()
        .filter(|host| !explained.contains(host))
    {
        let (topic, since) = match view.condition(host) {
            HostCondition::Symptom(symptom) => {
                ((symptom.kind, symptom.service), Some(symptom.since))
            }
            HostCondition::Silent => ((IncidentKind::Down, None), None),
            HostCondition::Suspect(kind) => ((kind, None), None),
            HostCondition::Well | HostCondition::Maintenance | HostCondition::Unknown => continue,
        };
        waves.entry(topic).or_default().insert(host, since);
    }
    waves
        .into_iter()
        .map(|((kind, service), hosts)| Wave {
            kind,
            service,
            hosts,
        })
        .collect()
}

/// Since when hosts have waited, by the tracker's clock.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// `None`: the host is only silent.
    since: BTreeMap<(IncidentKind, TargetIndex), Option<u64>>,
    /// When a host last joined a wave of each kind.
    arrivals: [u64; IncidentKind::ALL.len()],
}

impl Waiting {
    pub fn note(&mut self, waves: &[Wave], clock: u64) {
        let before = std::mem::take(&mut self.since);
        let hosts = waves.iter().flat_map(|wave| {
            wave.hosts
                .iter()
                .map(|(&host, symptom)| ((wave.kind, host), symptom))
        });
        let hosts = hosts.map(|(key, symptom)| {
            let known = before.get(&key);
            if known.is_none() {
                self.arrivals[key.0 as usize] = clock;
            }
            (
                key,
                symptom.map(|_| known.copied().flatten().unwrap_or(clock)),
            )
        });
        self.since = hosts.collect();
    }

    pub fn has_symptom(&self) -> bool {
        self.since.values().any(Option::is_some)
    }

    /// Returns whether a host has waited long enough at `clock` for the scope to be visible.
    pub fn is_due(&self, kind: IncidentKind, host: TargetIndex, class: &Class, clock: u64) -> bool {
        let Some(&Some(since)) = self.since.get(&(kind, host)) else {
            return false;
        };
        let elapsed = |since: u64| Duration::from_millis(clock.saturating_sub(since));
        // Hosts that fail together are pinged up to an interval apart. By default all are critical before the first is dead.
        let policy = class.policy;
        let notice = match kind {
            IncidentKind::Down => {
                let critical = class.time_to_miss(policy.critical_after.into());
                class.interval.saturating_sub(
                    class
                        .time_to_miss(policy.dead_after)
                        .saturating_sub(critical),
                )
            }
            _ => class.interval.min(LONGEST_WAIT),
        };
        let quiet = QUIET.min(class.interval);
        let is_complete = elapsed(self.arrivals[kind as usize]) >= quiet;
        let wait = if is_complete {
            quiet
        } else {
            LONGEST_WAIT.min(class.interval.max(QUIET))
        };
        elapsed(since) >= wait.max(notice * 4 / 5)
    }
}
