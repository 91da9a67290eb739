//! Writes the headline and the evidence of a new incident of hosts.

use std::collections::BTreeMap;

use probe_common::index::TargetIndex;

use super::{assign::Assignment, troubles::Trouble, waiting::Topic};
use crate::{
    Headline, IncidentKind, IncidentScope, Reference, Severity, text,
    tracker::open::{OpenIncident, REFERENCES},
};

/// A page names its hosts if there are at most this many, or if its scope does not tell which they are.
pub(super) const FEW: usize = 8;

impl Assignment<'_> {
    /// Returns the headline for these hosts, without an id.
    pub fn draft(&self, topic: &Topic, scope: IncidentScope, hosts: &[TargetIndex]) -> Headline {
        let (Topic { kind, service }, step) = (topic, self.step);
        let measured = step
            .view
            .measure(*kind, hosts)
            .filter(|_| scope != IncidentScope::Other);
        let usual = measured.and_then(|measured| measured.severity(&scope));
        let usual = usual.unwrap_or(kind.default_severity());
        let severities = hosts
            .iter()
            .map(|&host| step.settings.severity(self.fleet(), host, *kind, usual));
        let domains = self.domains();
        let extent = domains.extent(&scope);
        let (mut total, mut labels) = domains.describe(&extent);
        match &scope {
            IncidentScope::Target(id) => {
                labels.insert("target".to_owned(), id.target.to_string());
            }
            IncidentScope::Other => {}
            _ => {
                total += hosts
                    .iter()
                    .filter(|&&host| !domains.contains(&extent, host))
                    .count() as u32;
            }
        }
        labels.extend(
            service
                .as_deref()
                .map(|service| ("service".to_owned(), service.to_owned())),
        );
        let cause = measured.map(|measured| measured.to_string());
        let cause = cause.or_else(|| self.cause(topic, &scope, total, hosts));
        let symptoms = hosts
            .iter()
            .filter_map(|&host| self.hosts.troubles.symptom(host));
        let since = symptoms.map(|own| own.since).fold(step.time, u64::min);
        Headline {
            service: service.as_deref().map(str::to_owned),
            total,
            count: hosts.len() as u32,
            cause: cause.unwrap_or_default(),
            labels,
            ..Headline::draft(
                *kind,
                scope,
                severities.max().unwrap_or(Severity::Info),
                since,
                step.time,
            )
        }
    }

    fn cause(
        &self,
        topic: &Topic,
        scope: &IncidentScope,
        total: u32,
        hosts: &[TargetIndex],
    ) -> Option<String> {
        let parent = self
            .dead_parent(topic, hosts)
            .and_then(|(parent, _)| self.fleet().target(parent));
        if let Some(parent) = parent {
            return Some(format!("behind {}", parent.label()));
        }
        if let IncidentScope::Target(id) = scope {
            // With the other kinds the verdict is `up`, and its cause says nothing.
            let is_telling = topic.kind.is_outage() || topic.kind == IncidentKind::Slow;
            let cause = self.step.view.cause(self.fleet().find(id)?);
            return cause.filter(|_| is_telling).map(|cause| cause.to_string());
        }
        if topic.kind == IncidentKind::Down
            && hosts
                .iter()
                .all(|&host| self.hosts.troubles.has_never_answered(host))
        {
            return Some("none of them has answered yet".to_owned());
        }
        let is_part =
            2 * hosts.len() < total as usize || hosts.len() <= FEW && hosts.len() < total as usize;
        (topic.kind.is_outage() && is_part)
            .then(|| format!("{}{}", text::NAMELY, self.names(hosts, FEW)))
    }

    /// Returns the names of the first `most` hosts.
    pub fn names(&self, hosts: &[TargetIndex], most: usize) -> String {
        let name = |&host| {
            self.fleet()
                .target(host)
                .map(|target| target.label().to_string())
        };
        text::names(
            hosts.iter().map(|host| name(host).unwrap_or_default()),
            most,
        )
    }

    /// Returns the outermost dead parent that cuts off most of these hosts, and how many.
    pub fn dead_parent(&self, topic: &Topic, hosts: &[TargetIndex]) -> Option<(TargetIndex, u32)> {
        if topic.kind != IncidentKind::Down {
            return None;
        }
        let fleet = self.fleet();
        let is_down = |parent: &Option<TargetIndex>| {
            parent.is_some_and(|parent| self.hosts.troubles.is_down(parent))
        };
        let mut classes: BTreeMap<_, u32> = BTreeMap::new();
        for target in hosts.iter().filter_map(|&host| fleet.target(host)) {
            *classes.entry(target.class).or_default() += 1;
        }
        let mut behind: BTreeMap<TargetIndex, u32> = BTreeMap::new();
        for (mut class, count) in classes {
            let mut outermost = None;
            while let parents @ [Some(first), ..] = fleet.parents(class)
                && parents.iter().all(is_down)
                && let Some(target) = fleet.target(*first)
            {
                (outermost, class) = (Some(*first), target.class);
            }
            if let Some(parent) = outermost {
                *behind.entry(parent).or_default() += count;
            }
        }
        behind
            .into_iter()
            .max_by_key(|(_, count)| *count)
            .filter(|(_, count)| 2 * *count as usize >= hosts.len())
    }

    /// Gives a new incident its evidence and its first members.
    pub fn start(&mut self, at: usize, hosts: &[TargetIndex]) {
        let (fleet, headline) = (self.fleet(), self.ledger.open[at].headline());
        let parent = self
            .dead_parent(&Topic::of(headline), hosts)
            .filter(|_| headline.pattern.ticket().is_none());
        let (follows, measured) = (
            self.earlier_parts(headline),
            self.step.view.measure(headline.kind, hosts),
        );
        let absorbed =
            (self.ledger.open.iter()).filter(|open| headline.absorbs.contains(&open.headline().id));
        let has_parts = absorbed
            .map(|open| u32::from(!open.headline().is_single()) + u32::from(open.wave.has_parts))
            .sum::<u32>()
            > 1;
        let (is_spreading, age) = (
            !headline.absorbs.is_empty(),
            self.step.age_of(headline.opened),
        );
        let down_before = parent.map_or(0, |(parent, _)| self.down_before(parent, hosts));
        let open = &mut self.ledger.open[at];
        (open.wave.is_spreading, open.wave.has_parts) = (is_spreading, has_parts);
        let incident = open.edit();
        (incident.follows, incident.measurement) = (follows, measured);
        if let Some((parent, behind)) = parent {
            incident.evidence.parent = fleet.target(parent).map(|parent| fleet.id_of(parent));
            (incident.evidence.behind, incident.down_before) = (behind, down_before);
        }
        self.join(at, hosts);
        // The wave of an adopted incident may be long over, and its growth is for the monitor that saw it to judge.
        let open = &mut self.ledger.open[at];
        open.wave.last_arrival = Some(open.began.saturating_sub(age));
        open.paged = open.paged.max(hosts.len() as u32);
    }

    /// Counts the other hosts behind a dead parent that are out of service. Otherwise "76 of 81" reads as five survivors.
    fn down_before(&self, parent: TargetIndex, hosts: &[TargetIndex]) -> u32 {
        let domains = self.domains();
        let is_other = |(host, trouble): &(TargetIndex, &Trouble)| {
            trouble.out_since.is_some()
                && self.hosts.waiting.get(*host).is_none()
                && hosts.binary_search(host).is_err()
                && domains.ancestors(*host).any(|own| own == parent)
        };
        self.hosts.troubles.iter().filter(is_other).count() as u32
    }

    /// Returns the open incidents that a new one includes, or that have most of their hosts in its scope.
    fn earlier_parts(&self, headline: &Headline) -> Vec<Reference> {
        if headline.is_single() || headline.pattern.ticket().is_some() {
            return Vec::new();
        }
        let (topic, domains) = (Topic::of(headline), self.domains());
        let extent = domains.extent(&headline.scope);
        let is_part = |open: &&OpenIncident| {
            let earlier = open.headline();
            let is_inside = || {
                let inside = open
                    .affected()
                    .filter(|&host| domains.contains(&extent, host));
                2 * inside.count() > open.affected().count()
            };
            headline.absorbs.contains(&earlier.id)
                || topic.matches(earlier)
                    && (2..=headline.total).contains(&earlier.total)
                    && is_inside()
        };
        let parts = self
            .ledger
            .open
            .iter()
            .rev()
            .filter(is_part)
            .take(REFERENCES);
        parts.map(|open| open.headline().reference()).collect()
    }
}
