//! Routine work is a ticket: hosts that restart in turn, and hosts that have never answered.

use std::collections::BTreeMap;

use heartprobe_fleet::Origin;
use probe_common::index::TargetIndex;

use super::{
    assign::{Assignment, has_any},
    routine::Routine,
    simultaneous::LEAST_SIMULTANEOUS,
    sort,
    troubles::Trouble,
    waiting::Topic,
};
use crate::{Headline, IncidentScope, Pattern, Severity, search::Finding};

/// Up to this many configured hosts that never answered get an incident each, because they are probably typos.
const MOST_TYPOS: usize = 2;

/// A scope pages if at least one in so many of its hosts has never answered. In a large fleet even a site with 3 % of stale
/// entries differs significantly from one with 2 %, but that is not an outage.
const LEAST_STALE_FRACTION: u32 = 5;

impl Assignment<'_> {
    /// Moves the hosts that restart in turn into the ticket of their group. It runs before and after [`Self::merge_simultaneous`].
    pub fn join_restarts(
        &mut self,
        topic: &Topic,
        findings: &mut Vec<Finding>,
        singles: &mut Vec<TargetIndex>,
        due: &[TargetIndex],
        is_merged: bool,
    ) {
        let (fleet, clock) = (self.fleet(), self.ledger.clock);
        let group_of = |host| {
            fleet
                .target(host)
                .map_or("", |target| &*fleet.group_of(target).name)
        };
        let mut failing: BTreeMap<&str, usize> = BTreeMap::new();
        for &host in findings
            .iter()
            .flat_map(|finding| &finding.hosts)
            .chain(&*singles)
        {
            let is_new = self
                .hosts
                .waiting
                .get(host)
                .is_some_and(|own| !own.is_alone);
            *failing.entry(group_of(host)).or_default() += usize::from(is_new);
        }
        failing.retain(|group, &mut count| {
            let routine = self
                .hosts
                .routines
                .of(group, clock)
                .filter(|routine| routine.is_established());
            // After a restart or a failover only the ticket remembers the routine.
            let usual = routine.map(Routine::batch_size).or_else(|| {
                let ticket = self.ticket(
                    Pattern::Restarts,
                    &IncidentScope::label("group", group),
                    None,
                )?;
                Some(self.ledger.open[ticket].incident.peak as usize)
            });
            // Far more hosts at once than before are an outage again.
            usual.is_some_and(|usual| count <= 3 * usual + 2)
        });
        let is_routine = |&host: &TargetIndex| {
            failing.contains_key(group_of(host))
                && self
                    .hosts
                    .troubles
                    .get(host)
                    .is_some_and(Trouble::may_be_restart)
        };
        // A failure that hit many hosts of other groups at this moment also explains the hosts of a restarting group.
        if singles.iter().filter(|host| !is_routine(host)).count() >= LEAST_SIMULTANEOUS
            && !is_merged
        {
            return;
        }
        let is_batch = |finding: &mut Finding| {
            finding.hosts.iter().all(is_routine)
                && self.dead_parent(topic, &finding.hosts).is_none()
        };
        let mut restarting: Vec<_> = findings
            .extract_if(.., is_batch)
            .flat_map(|finding| finding.hosts)
            .collect();
        restarting.extend(singles.extract_if(.., |host| is_routine(host)));
        restarting.retain(|host| due.binary_search(host).is_ok());
        sort(&mut restarting);
        for group in failing.keys() {
            let hosts = restarting
                .iter()
                .copied()
                .filter(|&host| group_of(host) == *group);
            let hosts: Vec<_> = hosts.collect();
            self.join_ticket(
                topic,
                Pattern::Restarts,
                IncidentScope::label("group", group),
                &hosts,
            );
        }
    }

    fn ticket(
        &self,
        pattern: Pattern,
        scope: &IncidentScope,
        topic: Option<&Topic>,
    ) -> Option<usize> {
        self.ledger.open.iter().rposition(|open| {
            let own = open.headline();
            own.pattern == pattern
                && own.scope == *scope
                && topic.is_none_or(|topic| topic.matches(own))
        })
    }

    fn join_ticket(
        &mut self,
        topic: &Topic,
        pattern: Pattern,
        scope: IncidentScope,
        hosts: &[TargetIndex],
    ) {
        let same_symptom = (pattern == Pattern::NeverAnswered).then_some(topic);
        if let Some(at) = self.ticket(pattern, &scope, same_symptom) {
            self.join(at, hosts);
        } else if !hosts.is_empty() {
            let draft = self.draft(topic, scope, hosts);
            let ticket = Headline {
                pattern,
                severity: draft.severity.min(Severity::Warning),
                cause: pattern.ticket().unwrap_or_default().to_owned(),
                ..draft
            };
            self.create(ticket, hosts);
        }
    }

    /// Assigns hosts that have never answered: a scope pages, a few in a written configuration alert by name, and the rest is a ticket.
    pub fn explain_unanswered(&mut self, topic: &Topic, bad: &[TargetIndex], due: &[TargetIndex]) {
        let (mut findings, mut singles) = self.find(topic, bad);
        let is_scattered = |finding: &mut Finding| {
            LEAST_STALE_FRACTION * (finding.hosts.len() as u32) < finding.size
                && self.dead_parent(topic, &finding.hosts).is_none()
        };
        singles.extend(
            findings
                .extract_if(.., is_scattered)
                .flat_map(|finding| finding.hosts),
        );
        sort(&mut singles);
        for finding in findings
            .iter()
            .filter(|finding| has_any(&finding.hosts, due))
        {
            self.place(topic, finding);
        }
        let is_written = |hosts: &Vec<TargetIndex>| {
            let target = self.fleet().target(hosts[0]);
            target.is_some_and(|target| target.origin == Origin::Configured)
        };
        let machines = self.machines(topic, &singles);
        let (mut typos, mut stale): (Vec<_>, Vec<_>) = machines.into_iter().partition(is_written);
        if typos.len() > MOST_TYPOS || self.has_just_found_stale_hosts(topic, bad[0]) {
            stale.append(&mut typos);
        }
        for hosts in typos.into_iter().filter(|hosts| has_any(hosts, due)) {
            if let Some(at) = self.incident_of_machine(topic, &hosts) {
                self.join(at, &hosts);
            } else if self.ledger.has_room(self.step, true) {
                self.create_single(topic, &hosts);
            } else {
                stale.push(hosts);
            }
        }
        let mut stale = stale.concat();
        sort(&mut stale);
        if has_any(&stale, due) {
            self.join_ticket(topic, Pattern::NeverAnswered, IncidentScope::Fleet, &stale);
        }
    }

    /// Returns whether the ticket of stale hosts is still filling, so that a host is only the last of them to be judged.
    fn has_just_found_stale_hosts(&self, topic: &Topic, host: TargetIndex) -> bool {
        let ticket = self.ticket(Pattern::NeverAnswered, &IncidentScope::Fleet, Some(topic));
        ticket.is_some_and(|at| self.is_late(&self.ledger.open[at], host))
    }
}
