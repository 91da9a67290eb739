//! The rules that page for hosts that are out of service. Each reads the state and returns its
//! decisions. The contract says who is due; the search may only name the scope, or page earlier.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use probe_common::index::TargetIndex;

use super::{
    assign::{Assignment, Decision},
    class_of, group_of, has, interval_of, sort,
    troubles::Past,
    waiting::{Need, Stage, Topic},
};
use crate::{
    IncidentKind, IncidentScope, Rule,
    search::Finding,
    tracker::{
        Clock,
        contract::{Audience, DomainIndex, Standing, is_emergency},
        thresholds::{MAX_VERDICT_WAIT, MIN_SHARED_HOSTS, OUTAGE_INTERVALS},
    },
};

pub const NEVER_ANSWERED: &[Standing] = &[Standing::Unanswered, Standing::Stale];

impl Assignment<'_> {
    /// Returns the unannounced and silent hosts that have at least reached a stage.
    fn unannounced(&self, topic: &Topic, stage: Stage) -> Vec<TargetIndex> {
        (self.hosts.waiting).select(topic, |own| {
            own.stage >= stage && own.is_unannounced(self.now)
        })
    }

    fn is_at(&self, host: TargetIndex, stage: Stage) -> bool {
        (self.hosts.waiting.get(host)).is_some_and(|own| own.stage == stage)
    }

    pub fn waits_since(&self, host: TargetIndex) -> Option<Clock> {
        self.hosts.waiting.get(host)?.since
    }

    /// A start without history pages once for all hosts that are down.
    pub fn cold_start(&self) -> Vec<Decision> {
        let mut hosts = self.unannounced(&Topic::DOWN, Stage::Gathering);
        hosts.retain(|&host| self.hosts.troubles.history(host).past == Past::Unknown);
        if hosts.iter().all(|&host| self.is_at(host, Stage::Gathering)) {
            return Vec::new();
        }
        let scope = self.scope_of_all(&Topic::DOWN, &hosts);
        vec![Decision::new(Rule::ColdStart, &Topic::DOWN, scope, hosts)]
    }

    /// An outage with a shared cause does not wait for `incident_after`, and half of its scope does
    /// not wait for a backoff. Also returns the hosts whose search is over.
    pub fn shared_causes(&self, topic: &Topic) -> (Vec<Decision>, Vec<TargetIndex>) {
        let all = self.unannounced(topic, Stage::Gathering);
        let mut new = all.clone();
        new.retain(|&host| self.is_at(host, Stage::Gathered));
        if new.is_empty() {
            return Default::default();
        }
        let spreading = self.hosts.contract.spreading(self.now);
        let is_eager = |&host: &TargetIndex| !self.hosts.is_in_backoff(host, self.now);
        let is_recent = |host: &&TargetIndex| {
            let window = interval_of(self.fleet(), **host) * OUTAGE_INTERVALS;
            (self.waits_since(**host)).is_none_or(|since| self.now <= since + window)
        };
        let rule = |finding: &Finding| {
            let (hosts, shared) = (&finding.hosts, MIN_SHARED_HOSTS as usize);
            let mut causes = hosts.clone();
            causes.retain(|&host| has(&new, host) && self.wider_zone(host, &spreading).is_none());
            let is_domain = hosts.len() >= shared && !self.is_group_in_fine_zone(&finding.scope);
            if is_domain && is_emergency(hosts.len() as u32, finding.size) {
                return (!causes.is_empty()).then_some(Rule::Half);
            }
            let is_shared = hosts.iter().filter(is_recent).count() >= shared.min(hosts.len());
            (is_shared && causes.iter().any(is_eager)).then_some(Rule::SharedCause)
        };
        let (mut findings, mut lone) = self.find(topic, &all);
        findings.retain(|finding| rule(finding).is_some());
        lone.retain(is_eager);

        // A silent host may only have lost two pings, and services give no warning. Within an
        // interval the verdicts show whether a host has failed alone.
        let first = lone.iter().copied().filter(|&host| has(&new, host));
        let first = first.min_by_key(|&host| self.waits_since(host));
        let mut loose = first.map_or_else(Vec::new, |first| self.simultaneous(first, &lone));
        let is_one_cause = self.is_one_cause(topic, &loose, &findings);
        let is_unsettled = match topic.kind {
            IncidentKind::Down => {
                (is_one_cause || first.is_some_and(|host| self.may_be_emergency(host)))
                    && loose.iter().any(|&host| self.is_at(host, Stage::Gathering))
            }
            _ => loose.len() > 1,
        };
        let mut searched = new.clone();
        if is_unsettled && first.is_some_and(|host| self.can_await_verdicts(host)) {
            let partial = findings.extract_if(.., |own| {
                let can_wait =
                    |&host: &TargetIndex| !has(&new, host) || self.can_await_verdicts(host);
                is_one_cause && self.is_partial(topic, own) && own.hosts.iter().all(can_wait)
            });
            loose.extend(partial.flat_map(|finding| finding.hosts));
            sort(&mut loose);
            searched.retain(|&host| !has(&loose, host) || !self.can_await_verdicts(host));
        } else {
            loose.retain(|&host| self.waits_since(host).is_some());
            self.merge_simultaneous(topic, &mut findings, loose);
        }
        let decide = |own| Decision::of(rule(&own).unwrap_or(Rule::SharedCause), topic, own);
        (findings.into_iter().map(decide).collect(), searched)
    }

    /// Holds back the pages for a shared cause until `shared_incident_after`. Returns the other
    /// decisions, and those whose wait is over.
    pub fn await_shared(&mut self, topic: &Topic, mut decisions: Vec<Decision>) -> Vec<Decision> {
        let (hosts, now) = (&mut *self.hosts, self.now);
        let must_wait = |own: &mut Decision| {
            let wait = |&host: &TargetIndex| {
                class_of(&hosts.fleet, host).is_some_and(|class| {
                    !class
                        .shared_incident_after
                        .min(class.incident_after)
                        .is_zero()
                })
            };
            own.rule == Rule::SharedCause && own.hosts.iter().all(wait)
        };
        for decision in decisions.extract_if(.., must_wait).collect::<Vec<_>>() {
            let scope = Arc::new(decision.scope);
            for host in decision.hosts {
                hosts
                    .waiting
                    .hosts
                    .entry(host)
                    .and_modify(|own| own.shared = Some(scope.clone()));
            }
        }
        let mut outages: BTreeMap<_, Decision> = BTreeMap::new();
        for (host, own) in hosts.waiting.iter().filter(|(_, own)| own.topic == *topic) {
            if let Some(scope) = &own.shared {
                let new = || Decision::new(Rule::SharedCause, topic, (**scope).clone(), Vec::new());
                outages
                    .entry(scope.to_string())
                    .or_insert_with(new)
                    .hosts
                    .push(host);
            }
        }
        for outage in outages.into_values() {
            if outage
                .hosts
                .iter()
                .any(|&host| hosts.shared_deadline(host).is_some_and(|due| due <= now))
            {
                for &host in &outage.hosts {
                    hosts
                        .waiting
                        .hosts
                        .entry(host)
                        .and_modify(|own| own.shared = None);
                }
                // A host that is left alone, or in a backoff by now, has its usual deadline.
                let is_eager = outage
                    .hosts
                    .iter()
                    .any(|&host| !hosts.is_in_backoff(host, now));
                decisions.extend((is_eager && outage.hosts.len() > 1).then_some(outage));
            }
        }
        decisions
    }

    fn may_be_emergency(&self, host: TargetIndex) -> bool {
        let census = &self.hosts.contract.census;
        let mut domains = census.domains_of(host).iter();
        domains.any(|&domain| census[domain].is_emergency_with(&[Standing::Gathering]))
    }

    fn can_await_verdicts(&self, host: TargetIndex) -> bool {
        let Some((since, class)) = self.waits_since(host).zip(class_of(self.fleet(), host)) else {
            return false;
        };
        let overdue = self.hosts.troubles.history(host).overdue(class);
        self.now < since + (class.interval * 11 / 10).min(MAX_VERDICT_WAIT)
            && overdue.is_none_or(|overdue| self.now < overdue)
    }

    /// Returns the wider zone as which a host pages, if its own zone is a further one to fall there.
    pub fn wider_zone(
        &self,
        host: TargetIndex,
        spreading: &[(DomainIndex, Audience)],
    ) -> Option<DomainIndex> {
        let census = &self.hosts.contract.census;
        census.domains_of(host).iter().find_map(|&zone| {
            let wider = census[zone].wider.filter(|_| !spreading.is_empty())?;
            (census[zone].is_emergency_with(&[Standing::Gathering])
                && spreading.contains(&(wider, self.hosts.audience(host))))
            .then_some(wider)
        })
    }

    /// Rule 3, for the domain with the most unannounced hosts.
    pub fn emergency(&self) -> Vec<Decision> {
        use Standing::{Announced, Gathering, Stale, Unannounced, Unanswered};
        let census = &self.hosts.contract.census;
        let mut emergencies = Vec::new();
        for number in census.changed() {
            let domain = &census[number];
            let new = domain.count(&[Unannounced, Unanswered]) + domain.removed;
            let needs_stale = !domain.is_emergency_with(&[]);
            // Stale inventory is judged when a time to boot ends, and is excused afterwards.
            if !needs_stale
                || domain.count(&[Unanswered]) > 0 && domain.is_emergency_with(NEVER_ANSWERED)
            {
                let is_label = matches!(domain.scope, IncidentScope::Labels(_));
                let rank = (
                    Reverse(new),
                    domain.listed(),
                    !is_label,
                    domain.scope.to_string(),
                );
                emergencies.push((needs_stale, rank, number));
            }
        }
        emergencies.sort_unstable();
        let spreading = emergencies
            .first()
            .map(|_| self.hosts.contract.spreading(self.now));
        let spreading = spreading.unwrap_or_default();
        for (needs_stale, _, number) in emergencies {
            let mut hosts = self.members_of(number, &[Unannounced, Gathering]);
            if needs_stale {
                hosts.extend(self.members_of(number, NEVER_ANSWERED));
                return self.by_symptom(Rule::HalfUnanswered, number, hosts);
            }
            let domain = &census[number];
            let is_part =
                domain.wider.is_some() || matches!(domain.scope, IncidentScope::Parent(_));
            let wider = hosts
                .first()
                .and_then(|&host| self.wider_zone(host, &spreading));
            let Some(wider) = wider.filter(|&wider| {
                is_part
                    && domain.removed == 0
                    && domain.listed() < census[wider].listed()
                    && (hosts.iter()).all(|&host| self.wider_zone(host, &spreading) == Some(wider))
            }) else {
                return self.by_symptom(Rule::Half, number, hosts);
            };
            if 2 * census[wider].count(&[Announced, Stale, Unannounced]) >= census[wider].listed() {
                return self.by_symptom(Rule::Spreading, wider, hosts);
            }
        }
        Vec::new()
    }

    /// Returns the failing hosts of a domain that have one of these standings.
    pub fn members_of(&self, domain: DomainIndex, standings: &[Standing]) -> Vec<TargetIndex> {
        let census = &self.hosts.contract.census;
        let mut hosts: Vec<_> = self.hosts.waiting.iter().map(|(host, _)| host).collect();
        if standings.contains(&Standing::Stale) {
            let all = self.hosts.troubles.all.hosts().into_iter();
            hosts.extend(all.filter(|&host| census.standing(host) == Standing::Stale));
        }
        hosts.retain(|&host| {
            standings.contains(&census.standing(host)) && census.domains_of(host).contains(&domain)
        });
        hosts
    }

    /// Returns a decision for each symptom among the hosts of a domain, since each has its alert.
    pub fn by_symptom(
        &self,
        rule: Rule,
        domain: DomainIndex,
        mut hosts: Vec<TargetIndex>,
    ) -> Vec<Decision> {
        let (domain, mut topics) = (&self.hosts.contract.census[domain], BTreeMap::new());
        sort(&mut hosts);
        for host in hosts {
            let topic =
                Topic::of_condition(self.hosts.troubles.condition(host)).unwrap_or(Topic::DOWN);
            topics.entry(topic).or_insert_with(Vec::new).push(host);
        }
        if topics.is_empty() {
            topics.insert(Topic::DOWN, Vec::new());
        }
        let decide = |(topic, hosts): (Topic, Vec<_>)| {
            let scope = match rule {
                _ if domain.removed > 0 => domain.scope.clone(),
                Rule::Half | Rule::LastHost if self.is_one_machine(&topic, &hosts) => {
                    self.scope_of_machine(&hosts)
                }
                _ => self.domains().simplify(&domain.scope),
            };
            Decision::new(rule, &topic, scope, hosts)
        };
        topics.into_iter().map(decide).collect()
    }

    /// Rules 1 and 2.
    pub fn deadlines(&self, topic: &Topic) -> Vec<Decision> {
        let (fleet, searched) = (self.fleet(), self.unannounced(topic, Stage::Searched));
        let rule = |&host| {
            let (due, rule) = self.hosts.deadline(host)?;
            (due <= self.now).then_some((host, rule))
        };
        let due: BTreeMap<_, _> = searched.iter().filter_map(rule).collect();
        if due.is_empty() {
            return Vec::new();
        }
        let spreading = self.hosts.contract.spreading(self.now);
        let (mut zones, mut groups) = (BTreeMap::new(), BTreeMap::new());
        for (&host, &rule) in &due {
            if let Some(wider) = self.wider_zone(host, &spreading) {
                zones.entry(wider).or_insert_with(Vec::new).push(host);
            } else if rule == Rule::Backoff {
                groups
                    .entry(group_of(fleet, host))
                    .or_insert_with(Vec::new)
                    .push(host);
            }
        }
        let all = self.unannounced(topic, Stage::Gathering);
        // The rest of a zone may still be without a verdict when its first host is due.
        for (&zone, hosts) in &mut zones {
            hosts.extend(
                all.iter()
                    .filter(|&&host| self.wider_zone(host, &spreading) == Some(zone)),
            );
        }
        let zones = zones.into_iter();
        let mut decisions: Vec<_> = zones
            .flat_map(|(zone, hosts)| self.by_symptom(Rule::Spreading, zone, hosts))
            .collect();

        let in_group = |group| {
            all.iter()
                .copied()
                .filter(move |&host| group_of(fleet, host) == group)
        };
        for mut finding in self.find(topic, &searched).0 {
            let group = group_of(fleet, finding.hosts[0]);
            let is_part_of_backoff = finding.hosts.len() < in_group(group).count()
                && groups.contains_key(group)
                && finding
                    .hosts
                    .iter()
                    .all(|&host| group_of(fleet, host) == group);
            // The others come along by rule 4, unless they would notify somebody else too early.
            let is_due = |host: &TargetIndex| due.contains_key(host);
            let mut audiences: Vec<_> = finding
                .hosts
                .iter()
                .filter(|host| is_due(host))
                .map(|&host| self.hosts.audience(host))
                .collect();
            audiences.dedup();
            finding
                .hosts
                .retain(|&host| audiences.contains(&self.hosts.audience(host)));
            if !is_part_of_backoff
                && let Some(host) = finding.hosts.iter().find(|host| is_due(host))
            {
                decisions.push(Decision::of(due[host], topic, finding));
            }
        }
        for (group, mut hosts) in groups {
            let audience = self.hosts.audience(hosts[0]);
            let (dead, silent): (Vec<_>, Vec<_>) = in_group(group)
                .filter(|&host| self.hosts.audience(host) == audience)
                .partition(|&host| self.waits_since(host).is_some());
            // More silent hosts than dead ones are the start of another outage.
            if dead.len() > 1 {
                hosts.extend(silent.iter().filter(|_| silent.len() < dead.len()));
                sort(&mut hosts);
                let scope = IncidentScope::label("group", group);
                decisions.push(Decision::new(Rule::Backoff, topic, scope, hosts));
            }
        }
        for hosts in self.machines(topic, &all) {
            if let Some(&rule) = hosts.iter().find_map(|host| due.get(host)) {
                let scope = if rule == Rule::Deadline && self.shares_deadline(&hosts, &searched) {
                    IncidentScope::label("group", group_of(fleet, hosts[0]))
                } else {
                    self.scope_of_machine(&hosts)
                };
                decisions.push(Decision::new(rule, topic, scope, hosts));
            }
        }
        decisions
    }

    /// Returns whether a lone host has waited together with others of its group, which would page
    /// within seconds.
    fn shares_deadline(&self, machine: &[TargetIndex], waiting: &[TargetIndex]) -> bool {
        let (fleet, host) = (self.fleet(), machine[0]);
        let soon = self.now + 2 * interval_of(fleet, host);
        let is_alike = |&other: &TargetIndex| {
            other != host
                && group_of(fleet, other) == group_of(fleet, host)
                && self.hosts.audience(other) == self.hosts.audience(host)
                && self
                    .hosts
                    .deadline(other)
                    .is_some_and(|(due, _)| due <= soon)
        };
        machine.len() == 1
            && class_of(fleet, host).is_some_and(|class| !class.incident_after.is_zero())
            && waiting.iter().any(is_alike)
    }

    /// Hosts that stay down after most of their outage has recovered get a narrower incident.
    pub fn still_down(&self, topic: &Topic) -> Vec<Decision> {
        let hosts = (self.hosts.waiting).select(topic, |own| own.need == Need::StillDown);
        if hosts.iter().all(|&host| self.is_at(host, Stage::Gathering)) {
            return Vec::new();
        }
        let (findings, lone) = self.find(topic, &hosts);
        let rest = Decision::new(
            Rule::StillDown,
            topic,
            self.scope_of_all(topic, &lone),
            lone,
        );
        let findings = findings.into_iter();
        let findings = findings.map(|finding| Decision::of(Rule::StillDown, topic, finding));
        findings.chain([rest]).collect()
    }
}
