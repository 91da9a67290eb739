//! Gives each host of a wave its incident: one of another monitor, an open one, or a new one.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use heartprobe_core::fleet::{Class, Fleet};
use probe_common::index::TargetIndex;

use super::{
    Step,
    open::{OpenIncident, REFERENCES},
    wave::{Waiting, Wave},
};
use crate::{
    Domains, Headline, HostCondition, IncidentKind, IncidentScope, Severity,
    domains::Extent,
    search::{Question, search},
    text::Locale,
};

/// So many hosts at once that have nothing in common go to `other` together, however much room there is.
const FLOOD: usize = 100;

/// The work on one wave in one step.
pub(super) struct Assignment<'a> {
    pub step: &'a Step<'a>,
    pub domains: Arc<Domains>,
    pub locale: &'a Locale,
    pub clock: u64,
    pub open: &'a mut Vec<OpenIncident>,
    pub ended: &'a VecDeque<String>,
    pub wave: Wave,
}

impl<'a> Assignment<'a> {
    /// Assigns what can be assigned. New incidents wait `delay` longer than usual, ms; `None`: none is opened.
    pub fn run(mut self, waiting: &Waiting, delay: Option<u64>) {
        self.adopt();
        self.join_spreading();
        let Some(clock) = delay.map(|delay| self.clock.saturating_sub(delay)) else {
            return;
        };
        let is_due = |host: &TargetIndex| {
            self.class(*host)
                .is_some_and(|class| waiting.is_due(self.wave.kind, *host, class, clock))
        };
        let due: BTreeSet<_> = self.wave.hosts.keys().copied().filter(is_due).collect();
        if !due.is_empty() {
            self.open_new(&due);
        }
    }

    fn fleet(&self) -> &'a Fleet {
        self.step.view.fleet()
    }

    fn class(&self, host: TargetIndex) -> Option<&'a Class> {
        Some(self.fleet().class_of(self.fleet().target(host)?))
    }

    fn severity(&self, host: TargetIndex) -> Severity {
        let kind = self.wave.kind;
        self.step
            .settings
            .severity(self.fleet(), host, kind, kind.default_severity())
    }

    /// Returns the hosts of the wave in an incident's scope. A more important host does not join, or nobody would be paged for it.
    fn within(&self, headline: &Headline) -> Vec<TargetIndex> {
        let mut hosts = match self.domains.extent(&headline.scope) {
            Extent::Host(host) => {
                Vec::from_iter(self.wave.hosts.contains_key(&host).then_some(host))
            }
            extent => self
                .wave
                .hosts
                .keys()
                .copied()
                .filter(|&host| self.domains.contains(&extent, host))
                .collect(),
        };
        hosts.retain(|&host| self.severity(host) <= headline.severity);
        hosts
    }

    /// Returns the open incidents of other monitors for this symptom that this one lacks, the narrowest first.
    fn offers(&self) -> Vec<&'a Headline> {
        let is_new = |peer: &&Headline| {
            peer.ended.is_none()
                && peer.scope.path().is_none()
                && self.wave.matches(peer)
                && !self.open.iter().any(|open| open.headline().is_alike(peer))
                && !self.ended.contains(&peer.id)
        };
        let mut offers: Vec<_> = self.step.peers.iter().filter(is_new).collect();
        offers.sort_by_key(|peer| (peer.total, peer.opened, &peer.id));
        offers
    }

    fn adopt(&mut self) {
        for peer in self.offers() {
            let hosts = self.within(peer);
            if hosts.iter().any(|host| self.wave.hosts[host].is_some()) {
                self.start(peer.clone(), &hosts, None);
            }
        }
    }

    /// Returns the open incidents that new hosts can join, the narrowest first.
    fn joinable(&self) -> Vec<usize> {
        let is_joinable = |&at: &usize| {
            self.wave.matches(self.open[at].headline()) && self.open[at].is_joinable()
        };
        let mut joinable: Vec<_> = (0..self.open.len()).filter(is_joinable).collect();
        joinable.sort_by_key(|&at| self.open[at].headline().total);
        joinable
    }

    /// Adds hosts to outages that clearly include them: most of the scope is affected, or they were only slower to be judged.
    fn join_spreading(&mut self) {
        for at in self.joinable() {
            let open = &self.open[at];
            let is_late = |host: &TargetIndex| {
                let judged = self
                    .class(*host)
                    .map(|class| class.time_to_miss(class.policy.dead_after) + class.interval);
                judged.is_some_and(|judged| u128::from(open.age(self.clock)) <= judged.as_millis())
            };
            let is_majority = 2 * open.incident.affected >= open.headline().total;
            let mut hosts = self.within(open.headline());
            hosts.retain(|host| is_majority || is_late(host));
            hosts.extend(self.relatives(open, is_late));
            hosts.sort_unstable();
            hosts.dedup();
            self.join(at, &hosts);
        }
    }

    /// Returns the late hosts that are behind a member of an incident, or the parent of its members.
    fn relatives(
        &self,
        open: &OpenIncident,
        is_late: impl Fn(&TargetIndex) -> bool,
    ) -> Vec<TargetIndex> {
        let headline = open.headline();
        if headline.kind != IncidentKind::Down || headline.scope == IncidentScope::Other {
            return Vec::new();
        }
        let domains = &self.domains;
        let is_relative = |host: &TargetIndex| {
            domains.ancestors(*host).any(|parent| open.affects(parent))
                || domains.serves_mostly(*host, headline.total as usize)
                    && open
                        .affected()
                        .any(|member| domains.ancestors(member).any(|parent| parent == *host))
        };
        let late = self.wave.hosts.keys().copied().filter(is_late);
        late.filter(is_relative)
            .filter(|&host| self.severity(host) <= headline.severity)
            .collect()
    }

    fn open_new(&mut self, due: &BTreeSet<TargetIndex>) {
        let settings = self.step.settings;
        let bad: Vec<_> = self.wave.hosts.keys().copied().collect();
        let as_bad = self.open.iter().filter(|open| {
            open.headline().kind < self.wave.kind || self.wave.matches(open.headline())
        });
        let explained: Vec<_> = as_bad.flat_map(OpenIncident::affected).collect();
        let question = Question {
            bad: &bad,
            explained: &explained,
            topology: &settings.topology,
            is_plain: false,
            prefers_wider: self
                .open
                .iter()
                .any(|open| self.wave.matches(open.headline())),
            most: settings.max_open,
        };
        let (findings, mut singles) = search(&self.domains, &question);
        for finding in findings {
            if finding.hosts.iter().any(|host| due.contains(host)) {
                self.place(finding.scope, &finding.hosts, Some(finding.elsewhere));
            }
        }
        let is_flood = singles.len() > FLOOD.max(settings.max_open);
        singles.retain(|host| due.contains(host));
        for at in self.joinable() {
            let mut hosts = self.within(self.open[at].headline());
            hosts.retain(|host| singles.binary_search(host).is_ok());
            self.join(at, &hosts);
        }
        singles.retain(|host| self.wave.hosts.contains_key(host));
        let is_elsewhere = self
            .offers()
            .iter()
            .any(|peer| peer.scope == IncidentScope::Other);
        let mut rest = &singles[..];
        while let [host, others @ ..] = rest
            && !is_flood
            && !is_elsewhere
            && self.has_room(true)
            && let Some(target) = self.fleet().target(*host)
        {
            self.place(
                IncidentScope::Target(self.fleet().id_of(target)),
                &[*host],
                None,
            );
            rest = others;
        }
        if !rest.is_empty() {
            self.place(IncidentScope::Other, rest, None);
        }
    }

    /// Returns whether another incident can be opened. The last tenth of the limit is kept for shared scopes, so that a backlog of
    /// dead hosts does not hide a rack.
    fn has_room(&self, is_single: bool) -> bool {
        let most = self.step.settings.max_open;
        let open = self
            .open
            .iter()
            .filter(|open| open.headline().scope != IncidentScope::Other);
        open.count() < if is_single { most - most / 10 } else { most }
    }

    /// Puts hosts into the incident with this scope, which is opened if there is none.
    fn place(&mut self, scope: IncidentScope, hosts: &[TargetIndex], elsewhere: Option<[u32; 2]>) {
        let kind = self.wave.kind;
        let measured = self.step.view.measure(kind, hosts);
        let usual = measured
            .and_then(|measured| measured.severity(&scope))
            .unwrap_or(kind.default_severity());
        let severity = hosts
            .iter()
            .map(|&host| self.step.settings.severity(self.fleet(), host, kind, usual))
            .max()
            .unwrap_or(Severity::Info);
        let fits = |headline: &Headline| {
            self.wave.matches(headline) && headline.scope == scope && headline.severity >= severity
        };
        if let Some(at) = self.open.iter().position(|open| fits(open.headline())) {
            self.join(at, hosts);
        } else if let Some(peer) = self.offers().into_iter().find(|peer| fits(peer)) {
            self.start(peer.clone(), hosts, elsewhere);
        } else if scope == IncidentScope::Other || self.has_room(false) {
            let mut headline = self.headline(scope, severity, hosts);
            if let Some(measured) = measured.filter(|_| headline.scope != IncidentScope::Other) {
                headline.cause = measured.to_string();
            }
            self.start(headline, hosts, elsewhere);
        } else {
            self.place(IncidentScope::Other, hosts, None);
        }
    }

    fn headline(
        &self,
        scope: IncidentScope,
        severity: Severity,
        hosts: &[TargetIndex],
    ) -> Headline {
        let (Wave { kind, service, .. }, time) = (&self.wave, self.step.time);
        let extent = self.domains.extent(&scope);
        let (mut total, mut labels) = self.domains.describe(&extent);
        let mut cause = self
            .dead_parent(hosts)
            .and_then(|(parent, _)| self.fleet().target(parent))
            .map(|parent| format!("behind {}", parent.label()));
        match &scope {
            IncidentScope::Target(id) => {
                labels.insert("target".to_owned(), id.target.to_string());
                // With the other kinds the verdict is `up`, and its cause says nothing.
                let is_telling = *kind <= IncidentKind::Service || *kind == IncidentKind::Slow;
                let own = hosts
                    .first()
                    .and_then(|&host| self.step.view.cause(host))
                    .filter(|_| is_telling);
                cause = cause.or(own.map(|cause| cause.to_string()));
            }
            IncidentScope::Other => cause = None,
            _ => {
                total += hosts
                    .iter()
                    .filter(|&&host| !self.domains.contains(&extent, host))
                    .count() as u32;
            }
        }
        labels.extend(
            service
                .as_deref()
                .map(|service| ("service".to_owned(), service.to_owned())),
        );
        let since = hosts
            .iter()
            .filter_map(|host| *self.wave.hosts.get(host)?)
            .min()
            .unwrap_or(time)
            .min(time);
        self.locale.complete(Headline {
            service: service.as_deref().map(str::to_owned),
            total,
            cause: cause.unwrap_or_default(),
            labels,
            ..Headline::draft(*kind, scope, severity, since, time)
        })
    }

    /// Returns the outermost dead parent that cuts off most of these hosts, and how many.
    fn dead_parent(&self, hosts: &[TargetIndex]) -> Option<(TargetIndex, u32)> {
        let fleet = self.fleet();
        let is_down = |parent: &Option<TargetIndex>| match parent
            .map(|parent| self.step.view.condition(parent))
        {
            Some(HostCondition::Symptom(symptom)) => symptom.kind == IncidentKind::Down,
            condition => condition == Some(HostCondition::Silent),
        };
        let mut classes: BTreeMap<_, u32> = BTreeMap::new();
        for target in hosts
            .iter()
            .filter_map(|&host| fleet.target(host))
            .filter(|_| self.wave.kind == IncidentKind::Down)
        {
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

    fn start(&mut self, headline: Headline, hosts: &[TargetIndex], elsewhere: Option<[u32; 2]>) {
        let extent = self.domains.extent(&headline.scope);
        let is_part = |open: &&OpenIncident| {
            let earlier = open.headline();
            self.wave.matches(earlier)
                && (2..headline.total).contains(&earlier.total)
                && open.affected().next().is_some()
                && open
                    .affected()
                    .filter(|&host| self.domains.contains(&extent, host))
                    .count()
                    * 2
                    > open.affected().count()
        };
        let follows = self
            .open
            .iter()
            .filter(is_part)
            .take(REFERENCES)
            .map(|open| open.headline().reference())
            .collect();
        let mut open = OpenIncident::new(headline, self.clock);
        let incident = open.edit();
        incident.follows = follows;
        incident.evidence.elsewhere = elsewhere;
        if let Some((parent, behind)) = self.dead_parent(hosts) {
            incident.evidence.parent = self
                .fleet()
                .target(parent)
                .map(|parent| self.fleet().id_of(parent));
            incident.evidence.behind = behind;
        }
        self.open.push(open);
        self.join(self.open.len() - 1, hosts);
    }

    /// Moves hosts, in ascending order, from the wave into an incident.
    fn join(&mut self, at: usize, hosts: &[TargetIndex]) {
        if hosts.is_empty() {
            return;
        }
        let fleet = self.fleet();
        for &host in hosts {
            self.wave.hosts.remove(&host);
            self.open[at].add(fleet, host, self.clock);
        }
        let successor = self.open[at].headline().clone();
        for open in self.open.iter_mut() {
            open.hand_over(hosts, &successor);
        }
    }
}
