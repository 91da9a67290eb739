//! The paging contract: which unannounced hosts are due, and by which rule. `docs/incidents.md`
//! states it. This module knows nothing of incidents, of the search for a scope, or of wording.

mod census;
mod downtime;

use std::collections::BTreeMap;

use foldhash::HashMap;
use heartprobe_fleet::Class;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

pub(super) use self::{
    census::{Census, DomainIndex, Standing, is_emergency},
    downtime::Downtime,
};
use super::{
    Clock,
    thresholds::{BACKOFF_PAGES, BACKOFF_QUIET, MEMORY, SPREADING_ZONES},
};
use crate::{IncidentScope, Rule, Severity};

/// Who is notified of a host. Messages to others never delay the host's own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Audience {
    pub severity: Severity,
    pub owner: Option<String>,
    /// Pages for unwatched hosts have a backoff of their own, which delays no dead host.
    #[serde(default)]
    pub is_unwatched: bool,
}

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

/// What the contract remembers of groups, by their names. It is saved on disk.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct GroupHistory {
    backoffs: BTreeMap<String, Vec<Backoff>>,
    /// Each group that is elastic or once had a working host, with the time that it has had too few.
    pub none_up: BTreeMap<String, Downtime>,
}

#[derive(Debug, Default)]
pub(super) struct Contract {
    pub census: Census,
    pub groups: GroupHistory,
    /// The zones that have recently paged by rule 3.
    fallen: Vec<(IncidentScope, Audience, Clock)>,
}

impl Contract {
    /// Rules 1 and 2: returns when a host is due if it stays down.
    pub fn deadline(
        &self,
        (group, audience): (&str, &Audience),
        class: &Class,
        downtime: &Downtime,
    ) -> Option<(Clock, Rule)> {
        let plain = downtime.reaches(class.incident_after)?;
        let extended = downtime.reaches(class.incident_after + class.incident_backoff)?;
        Some(match self.backoff_end((group, audience), class) {
            Some(end) if end > plain => (extended.min(end), Rule::Backoff),
            _ => (plain, Rule::Deadline),
        })
    }

    /// Returns when the backoff of a host ends, unless another host of its group dies.
    pub fn backoff_end(
        &self,
        (group, audience): (&str, &Audience),
        class: &Class,
    ) -> Option<Clock> {
        let mut backoffs = self.groups.backoffs.get(group)?.iter();
        let end = backoffs.find(|own| own.audience == *audience)?.end();
        end.filter(|_| !class.incident_backoff.is_zero())
    }

    fn backoff(&mut self, (group, audience): (&str, &Audience)) -> &mut Backoff {
        let backoffs = self.groups.backoffs.entry(group.to_owned()).or_default();
        let at = backoffs.iter().position(|own| own.audience == *audience);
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

    /// Notes the zones that a page by rule 3 has reported as half down.
    pub fn note_emergency(&mut self, hosts: &[TargetIndex], audience: &Audience, at: Clock) {
        let mut counts: BTreeMap<DomainIndex, u32> = BTreeMap::new();
        for &domain in hosts.iter().flat_map(|&host| self.census.domains_of(host)) {
            *counts.entry(domain).or_default() += 1;
        }
        self.fallen.retain(|(.., paged)| at < *paged + MEMORY);
        for (domain, count) in counts {
            let zone = &self.census[domain];
            if zone.wider.is_some() && count >= zone.min_hosts() && 2 * count >= zone.listed() {
                self.fallen.push((zone.scope.clone(), audience.clone(), at));
            }
        }
    }

    /// Returns the zones in which three narrower zones have paged by rule 3 and are still down.
    pub fn spreading(&self, clock: Clock) -> Vec<(DomainIndex, Audience)> {
        let mut parts: HashMap<_, Vec<_>> = HashMap::default();
        for (scope, audience, paged) in &self.fallen {
            if let Some(number) = self.census.find(scope)
                && let zone = &self.census[number]
                && let Some(wider) = zone.wider
                && clock < *paged + MEMORY
                && 2 * zone.count(&[Standing::Announced]) >= zone.listed()
            {
                let key = (wider, audience.severity as u8, &audience.owner);
                parts.entry(key).or_default().push((number, audience));
            }
        }
        let spreading = parts.into_iter().filter_map(|((wider, ..), mut zones)| {
            zones.sort_unstable_by_key(|zone| zone.0);
            zones.dedup();
            (zones.len() >= SPREADING_ZONES).then(|| (wider, zones[0].1.clone()))
        });
        spreading.collect()
    }

    /// Returns the next time after `clock` at which a rule changes without a change of a host.
    pub fn next_timer(&self, clock: Clock) -> Option<Clock> {
        let zones = self.fallen.iter().map(|(.., paged)| *paged + MEMORY);
        zones.filter(|&due| due > clock).min()
    }

    /// Continues with the census of another fleet, and forgets the groups that it lacks.
    pub fn set_census(&mut self, census: Census) {
        let has = |group: &str| census.find(&IncidentScope::label("group", group)).is_some();
        self.groups.backoffs.retain(|group, _| has(group));
        self.groups.none_up.retain(|group, _| has(group));
        self.census = census;
    }
}
