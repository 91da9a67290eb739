//! Finds what waiting hosts share: a scope, a machine, or the moment of their failure.

use std::{collections::BTreeMap, net::IpAddr};

use probe_common::index::TargetIndex;

use super::{assign::Assignment, class_of, debts::RemovedHost, interval_of, sort, waiting::Topic};
use crate::{
    Headline, IncidentKind, IncidentScope,
    search::{Finding, Question, search},
    tracker::{
        contract::Standing,
        open::OpenIncident,
        thresholds::{MIN_PARTIAL_SCOPES, MIN_SHARED_HOSTS, MIN_SIMULTANEOUS},
    },
};

impl Assignment<'_> {
    /// Returns the hosts that are in an incident's scope, and that it reaches.
    pub fn within(&self, headline: &Headline, hosts: &[TargetIndex]) -> Vec<TargetIndex> {
        let domains = self.domains();
        let is_in_scope = domains.scope_filter(&headline.scope);
        let is_within =
            |&host: &TargetIndex| is_in_scope(host) && self.hosts.reaches(headline, host);
        hosts.iter().copied().filter(is_within).collect()
    }

    /// Returns the hosts that were removed from a scope while they were unannounced.
    pub fn removed_in(&self, scope: &IncidentScope) -> Vec<(u64, RemovedHost)> {
        let is_within = |host: &RemovedHost| match scope {
            IncidentScope::Labels(labels) => {
                (labels.iter()).all(|(name, value)| host.labels.get(name) == Some(value))
            }
            _ => scope.is_unbounded() || host.domains.contains(scope),
        };
        let removed = self.hosts.inventory.debts.unannounced();
        let removed = removed.filter(|(_, host)| is_within(host));
        removed.map(|(key, host)| (key, host.clone())).collect()
    }

    /// Returns the scopes that several machines share, and the other hosts. Announced and excused
    /// hosts count neither as bad nor as healthy.
    pub fn find(&self, topic: &Topic, bad: &[TargetIndex]) -> (Vec<Finding>, Vec<TargetIndex>) {
        let domains = self.domains();
        if bad.len() < MIN_SHARED_HOSTS as usize
            && bad.iter().all(|&host| domains.as_parent(host).is_none())
        {
            return (Vec::new(), bad.to_vec());
        }
        let ask = |explained: &[TargetIndex]| {
            let question = Question {
                bad,
                explained,
                topology: &self.step.settings.topology,
                is_plain: false,
                prefers_wider: false,
                most: self.step.settings.max_open,
            };
            search(&domains, &question)
        };
        // A few standing failures make no scope out of unrelated hosts, and reading them for each
        // death would cost quadratic time.
        let standing = self.hosts.troubles.all.len();
        if (10 * bad.len()..domains.hosts as usize / 10).contains(&standing)
            && ask(&[]).0.is_empty()
        {
            return (Vec::new(), bad.to_vec());
        }
        let census = &self.hosts.contract.census;
        let mut explained = self.hosts.troubles.all.hosts();
        explained
            .retain(|&host| !matches!(census.standing(host), Standing::Up | Standing::Gathering));
        if !topic.kind.is_outage() {
            let as_bad = self.ledger.open.iter();
            let as_bad = as_bad.filter(|open| open.headline().kind <= topic.kind);
            explained.extend(as_bad.flat_map(OpenIncident::affected));
        }
        let (mut findings, mut lone) = ask(&explained);
        let machines = findings.extract_if(.., |own| self.is_one_machine(topic, &own.hosts));
        lone.extend(machines.flat_map(|finding| finding.hosts));
        sort(&mut lone);
        for finding in findings
            .iter_mut()
            .filter(|own| self.is_misnamed(&own.scope, &own.hosts))
        {
            finding.scope = domains.narrowest(&finding.hosts, &self.step.settings.topology);
        }
        (findings, lone)
    }

    /// Returns whether a dead parent has brought hosts along that contradict the labels of a scope. A
    /// silence for those labels would hide them. The parent itself is usually of another group.
    pub fn is_misnamed(&self, scope: &IncidentScope, hosts: &[TargetIndex]) -> bool {
        let IncidentScope::Labels(labels) = scope else {
            return false;
        };
        let (fleet, domains) = (self.fleet(), self.domains());
        let extent = domains.extent(scope);
        let mut behind: BTreeMap<_, u32> = BTreeMap::new();
        for parent in hosts.iter().flat_map(|&host| domains.ancestors(host)) {
            *behind.entry(parent).or_default() += 1;
        }
        let is_cause = |parent| {
            domains
                .as_parent(parent)
                .zip(behind.get(&parent))
                .is_some_and(|(own, hosts)| 2 * hosts > domains.all[own].size)
        };
        let mut outside = hosts
            .iter()
            .filter(|&&host| !domains.contains(&extent, host));
        outside.any(|&host| {
            labels.iter().any(|(name, value)| {
                let own = fleet
                    .target(host)
                    .and_then(|target| fleet.label_of(target, name));
                own.is_some_and(|own| own != value) && (name != "group" || !is_cause(host))
            })
        })
    }

    /// Returns whether a scope is a group within a zone below the coarsest level. That is not a
    /// failure domain: each batch of a rolling reboot in rack order would be half of one.
    pub fn is_group_in_fine_zone(&self, scope: &IncidentScope) -> bool {
        let IncidentScope::Labels(labels) = scope else {
            return false;
        };
        let has = |name: &str| labels.iter().any(|label| label.0 == name);
        let mut fine = self.step.settings.topology.iter().skip(1);
        has("group") && fine.any(|level| level != "group" && has(level))
    }

    /// Returns one scope for all these hosts.
    pub fn scope_of_all(&self, topic: &Topic, hosts: &[TargetIndex]) -> IncidentScope {
        match &self.find(topic, hosts).0[..] {
            [only] if only.hosts.len() == hosts.len() => only.scope.clone(),
            _ if self.is_one_machine(topic, hosts) => self.scope_of_machine(hosts),
            _ => self
                .domains()
                .narrowest(hosts, &self.step.settings.topology),
        }
    }

    /// Dead targets with one address are one machine. Other symptoms also depend on the port.
    pub fn machine(&self, topic: &Topic, host: TargetIndex) -> Result<(IpAddr, u16), TargetIndex> {
        let target = self.fleet().target(host).ok_or(host)?;
        let address = target.address.ok_or(host)?;
        match topic.kind {
            IncidentKind::Down => Ok((address.ip(), 0)),
            // Virtual hosts and URLs behind one port fail separately.
            IncidentKind::Zombie if self.fleet().class_of(target).http.is_some() => Err(host),
            _ => Ok((address.ip(), address.port())),
        }
    }

    /// Returns the targets of each machine.
    pub fn machines(&self, topic: &Topic, hosts: &[TargetIndex]) -> Vec<Vec<TargetIndex>> {
        let mut machines: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for &host in hosts {
            machines
                .entry(self.machine(topic, host))
                .or_default()
                .push(host);
        }
        let mut machines: Vec<_> = machines.into_values().collect();
        machines.sort_unstable();
        machines
    }

    pub fn is_one_machine(&self, topic: &Topic, hosts: &[TargetIndex]) -> bool {
        (hosts.windows(2)).all(|pair| self.machine(topic, pair[0]) == self.machine(topic, pair[1]))
    }

    /// Returns the same target of a machine on all monitors.
    pub fn scope_of_machine(&self, hosts: &[TargetIndex]) -> IncidentScope {
        let targets = hosts.iter().filter_map(|&host| self.fleet().target(host));
        let first = targets.map(|target| self.fleet().id_of(target)).min();
        first.map_or(IncidentScope::Fleet, IncidentScope::Target)
    }

    /// Returns the hosts that are silent, or have failed within two intervals of the `first`.
    pub fn simultaneous(&self, first: TargetIndex, hosts: &[TargetIndex]) -> Vec<TargetIndex> {
        let (since, window) = (
            self.waits_since(first),
            2 * interval_of(self.fleet(), first),
        );
        let is_near = |&host: &TargetIndex| {
            (self.waits_since(host).zip(since))
                .is_none_or(|(own, since)| own.abs_diff(since) <= window)
        };
        hosts.iter().copied().filter(is_near).collect()
    }

    /// Returns whether simultaneous hosts without a scope are too many for chance. Beside a shared
    /// outage two are enough, if each would page now anyway.
    pub fn is_one_cause(&self, topic: &Topic, loose: &[TargetIndex], findings: &[Finding]) -> bool {
        let machines = self.machines(topic, loose).len();
        let is_eager = |&host: &TargetIndex| {
            class_of(self.fleet(), host).is_some_and(|class| class.incident_after.is_zero())
        };
        let is_beside_outage = || {
            let mut recent = self.ledger.recent(2 * interval_of(self.fleet(), loose[0]));
            !findings.is_empty()
                || recent
                    .any(|(_, open)| topic.matches(open.headline()) && !open.headline().is_single())
        };
        machines >= MIN_SIMULTANEOUS + self.fleet().targets.len() / 100_000
            || machines > 1 && loose.iter().all(is_eager) && is_beside_outage()
    }

    /// Returns whether so many hosts of a scope work that the scope may not be the cause.
    pub fn is_partial(&self, topic: &Topic, finding: &Finding) -> bool {
        topic.service.is_some()
            || 10 * (finding.hosts.len() as u32) < 9 * finding.size
                && self.dead_parent(topic, &finding.hosts).is_none()
    }

    /// Makes one finding of the hosts that failed at once, unless whole scopes explain them.
    pub fn merge_simultaneous(
        &self,
        topic: &Topic,
        findings: &mut Vec<Finding>,
        mut hosts: Vec<TargetIndex>,
    ) {
        if !self.is_one_cause(topic, &hosts, findings) {
            hosts.clear();
        }
        let partial = findings.iter().filter(|own| self.is_partial(topic, own));
        let sizes: Vec<_> = partial.map(|finding| finding.hosts.len()).collect();
        let min_scopes = topic.service.as_ref().map_or(MIN_PARTIAL_SCOPES, |_| 2);
        if sizes.len() >= min_scopes || 10 * hosts.len() >= sizes.iter().sum() {
            let partial = findings.extract_if(.., |own| self.is_partial(topic, own));
            hosts.extend(partial.flat_map(|finding| finding.hosts));
        }
        if !hosts.is_empty() {
            sort(&mut hosts);
            let domains = self.domains();
            let scope = domains.narrowest(&hosts, &self.step.settings.topology);
            let size = domains.size(&domains.extent(&scope));
            findings.push(Finding {
                scope,
                hosts,
                size,
                elsewhere: [0, domains.hosts - size],
            });
        }
    }
}
