//! Gives waiting hosts their incident: an open one whose wave they belong to, or a new one for the scope that they share.

use std::{sync::Arc, time::Duration};

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;

use super::{Hosts, WAVE, class_of, detection_time, interval_of, sort, waiting::Topic};
use crate::{
    Domains, Headline, IncidentKind, IncidentScope, Pattern, Severity,
    domains::Extent,
    search::{Finding, Question, search},
    tracker::{
        Step,
        ledger::Ledger,
        open::{Claim, OpenIncident, Subject},
    },
};

/// A deploy breaks a service in batches, so its wave lasts this long after each.
const DEPLOY_WAVE: Duration = Duration::from_mins(15);

/// The work on the waiting hosts in one step. Lists of hosts are in ascending order.
pub(super) struct Assignment<'a> {
    pub step: &'a Step<'a>,
    pub ledger: &'a mut Ledger,
    pub hosts: &'a mut Hosts,
}

impl<'a> Assignment<'a> {
    pub fn fleet(&self) -> &'a Fleet {
        self.step.view.fleet()
    }

    pub fn domains(&self) -> Arc<Domains> {
        self.step.view.domains()
    }

    pub fn severity(&self, kind: IncidentKind, host: TargetIndex) -> Severity {
        (self.step.settings).severity(self.fleet(), host, kind, kind.default_severity())
    }

    /// Returns the hosts that are in an incident's scope. A more important host does not join, or nobody would be paged for it.
    pub fn within(&self, headline: &Headline, hosts: &[TargetIndex]) -> Vec<TargetIndex> {
        let domains = self.domains();
        let extent = domains.extent(&headline.scope);
        let hosts = match extent {
            Extent::Host(only) => hosts
                .binary_search(&only)
                .map_or(&[][..], |at| &hosts[at..=at]),
            _ => hosts,
        };
        let is_within = |host: &TargetIndex| {
            (headline.scope.is_unbounded() || domains.contains(&extent, *host))
                && (headline.pattern.ticket().is_some()
                    || self.severity(headline.kind, *host) <= headline.severity)
        };
        hosts.iter().copied().filter(is_within).collect()
    }

    pub fn waiting(&self, topic: &Topic) -> Vec<TargetIndex> {
        self.hosts.waiting.of(topic).map(|(host, _)| host).collect()
    }

    /// Returns the open incidents of outages with this symptom that are `wanted`, the narrowest first.
    pub fn outages(&self, topic: &Topic, wanted: impl Fn(&OpenIncident) -> bool) -> Vec<usize> {
        let open = self.ledger.open.iter().enumerate();
        let open = open.filter(|(_, open)| {
            wanted(open)
                && topic.matches(open.headline())
                && open.headline().pattern == Pattern::Outage
        });
        let mut found: Vec<_> = open.map(|(at, _)| at).collect();
        found.sort_by_key(|&at| {
            let headline = self.ledger.open[at].headline();
            (
                headline.scope.is_unbounded(),
                headline.total,
                std::cmp::Reverse(at),
            )
        });
        found
    }

    /// Returns for how long after its last arrival a wave takes a host. Milder symptoms appear gradually, so their waves never end.
    pub fn wave_time(&self, topic: &Topic, host: TargetIndex) -> Duration {
        if topic.kind.is_outage() {
            interval_of(self.fleet(), host) * WAVE
        } else {
            Duration::MAX
        }
    }

    /// Works like [`Self::wave_time`], for hosts that share a scope.
    pub fn batch_time(&self, topic: &Topic, host: TargetIndex) -> Duration {
        match topic.kind {
            IncidentKind::Service | IncidentKind::Zombie => {
                self.wave_time(topic, host).max(DEPLOY_WAVE)
            }
            _ => self.wave_time(topic, host),
        }
    }

    /// Returns whether a host can have failed with the first members of an incident, and was only slower to be judged.
    pub fn is_late(&self, open: &OpenIncident, host: TargetIndex) -> bool {
        let limit =
            class_of(self.fleet(), host).map(|class| detection_time(class) + class.interval);
        // The wall clock dates an adopted or restored incident, but it may have been set back.
        let age = self
            .step
            .age_of(open.headline().opened)
            .max(self.ledger.clock.saturating_sub(open.began));
        limit.is_some_and(|limit| age <= limit)
    }

    pub fn assign_waiting(&mut self) {
        for topic in self.hosts.waiting.topics() {
            self.join_certain(&topic);
            self.hold_after_flaps(&topic);
            let (mut due, mut answered, mut unanswered) = (Vec::new(), Vec::new(), Vec::new());
            for (host, own) in self.hosts.waiting.of(&topic) {
                let Some(class) = class_of(self.fleet(), host) else {
                    continue;
                };
                if self
                    .hosts
                    .waiting
                    .due(own, class)
                    .is_some_and(|due| self.ledger.is_due(due))
                {
                    due.push(host);
                }
                // A zombie, or a host whose service never started, does answer.
                let is_stale = topic.kind == IncidentKind::Down
                    && self.hosts.troubles.has_never_answered(host);
                if own.is_evidence(class, self.ledger.clock) {
                    if is_stale {
                        &mut unanswered
                    } else {
                        &mut answered
                    }
                    .push(host);
                }
            }
            if has_any(&answered, &due) {
                self.explain(&topic, &answered, &due);
            }
            if has_any(&unanswered, &due) {
                self.explain_unanswered(&topic, &unanswered, &due);
            }
        }
    }

    /// Adds hosts to the outages that clearly include them, without a wait.
    fn join_certain(&mut self, topic: &Topic) {
        let (clock, mut waiting) = (self.ledger.clock, self.waiting(topic));
        let longest = waiting
            .iter()
            .map(|&host| self.batch_time(topic, host))
            .max();
        let longest = longest.unwrap_or_default();
        let is_relevant = |open: &OpenIncident| {
            open.members.len() > 1 && open.headline().scope != IncidentScope::Other
                || open.is_live(clock, longest)
        };
        // While a site falls silent, the work for each unrelated incident must not grow with the hosts that wait.
        let mut parents = None;
        for at in self.outages(topic, is_relevant) {
            let (open, domains) = (&self.ledger.open[at], self.domains());
            let is_parent = |host: &TargetIndex| domains.as_parent(*host).is_some();
            let parents = parents.get_or_insert_with(|| {
                waiting
                    .iter()
                    .copied()
                    .filter(is_parent)
                    .collect::<Vec<_>>()
            });
            let has_parent = open.incident.evidence.parent.is_some()
                || open.hosts().any(|(host, _)| is_parent(&host));
            let mut hosts = self.certain_members(topic, open, &waiting);
            hosts.extend(self.relatives(open, if has_parent { &waiting } else { parents }));
            sort(&mut hosts);
            self.join(at, &hosts);
            if !hosts.is_empty() {
                for list in [&mut waiting, parents] {
                    list.retain(|host| hosts.binary_search(host).is_err());
                }
            }
        }
        if topic.kind == IncidentKind::Zombie {
            self.join_rejected(topic);
        }
    }

    fn certain_members(
        &self,
        topic: &Topic,
        open: &OpenIncident,
        waiting: &[TargetIndex],
    ) -> Vec<TargetIndex> {
        let (headline, domains) = (open.headline(), self.domains());
        if headline.scope == IncidentScope::Other {
            return Vec::new();
        }
        let mut hosts = self.within(headline, waiting);
        hosts.retain(|&host| match open.member(host) {
            Some(member) => !member.is_affected && open.wave.is_relapsing,
            // The death of the scope's parent is news, unless it was only slower to be judged.
            None if domains.is_parent_of_scope(host, headline.total)
                && !self.is_late(open, host) =>
            {
                false
            }
            None => {
                (is_mostly_down(open) || !topic.kind.is_outage() && self.is_late(open, host))
                    && open.is_live(self.ledger.clock, self.wave_time(topic, host))
            }
        });
        hosts
    }

    /// Returns the hosts behind the parent that an incident names, and the late hosts that are behind a member or their parent.
    fn relatives(&self, open: &OpenIncident, waiting: &[TargetIndex]) -> Vec<TargetIndex> {
        let (headline, domains) = (open.headline(), self.domains());
        if headline.kind != IncidentKind::Down || headline.scope == IncidentScope::Other {
            return Vec::new();
        }
        let named = (open.incident.evidence.parent.as_ref())
            .filter(|_| open.recovered.is_none())
            .and_then(|parent| self.fleet().find(parent))
            .filter(|&parent| self.hosts.troubles.is_down(parent));
        let is_behind = |host, parent| domains.ancestors(host).any(|own| own == parent);
        let is_late_relative = |host: TargetIndex| {
            let affects = |parent| open.member(parent).is_some_and(|member| member.is_affected);
            domains.ancestors(host).any(affects)
                || is_mostly_down(open)
                    && domains.serves_mostly(host, headline.total as usize)
                    && open.affected().any(|member| is_behind(member, host))
        };
        let is_relative = |&host: &TargetIndex| {
            (named.is_some_and(|parent| is_behind(host, parent))
                || self.is_late(open, host) && is_late_relative(host))
                && self.severity(headline.kind, host) <= headline.severity
                && open.member(host).is_none_or(|member| !member.is_affected)
        };
        waiting.iter().copied().filter(is_relative).collect()
    }

    /// Adds zombies to the shared scope that died at the same moment. A firewall that rejects probes sends too few errors for all.
    fn join_rejected(&mut self, zombies: &Topic) {
        let down = Topic {
            kind: IncidentKind::Down,
            service: None,
        };
        let is_shared = |open: &OpenIncident| open.recovered.is_none() && open.members.len() > 1;
        for at in self.outages(&down, is_shared) {
            let open = &self.ledger.open[at];
            let mut hosts = self.within(open.headline(), &self.waiting(zombies));
            hosts.retain(|&host| self.is_late(open, host));
            if !hosts.is_empty() && !open.headline().scope.is_unbounded() {
                self.ledger.open[at].wave.is_mixed = true;
                self.join(at, &hosts);
            }
        }
    }

    /// Holds back the milder symptoms of hosts whose incident has already said that they went down repeatedly.
    fn hold_after_flaps(&mut self, topic: &Topic) {
        if topic.kind.is_outage() || self.hosts.flaps.is_empty() {
            return;
        }
        let (domains, waiting) = (self.domains(), self.waiting(topic));
        for flap in &self.hosts.flaps {
            let (extent, until) = (
                domains.extent(&flap.scope),
                flap.explains_until(topic.kind, self.step),
            );
            for &host in waiting
                .iter()
                .filter(|&&host| domains.contains(&extent, host))
            {
                if let Some(own) = self.hosts.waiting.get_mut(host) {
                    own.hold = own.hold.max(Some(until));
                }
            }
        }
    }

    /// Searches for the scopes of `bad` hosts, among the hosts that were still well.
    pub fn ask(&self, topic: &Topic, bad: &[TargetIndex]) -> (Vec<Finding>, Vec<TargetIndex>) {
        let as_bad = (self.ledger.open.iter())
            .filter(|open| open.headline().kind < topic.kind || topic.matches(open.headline()));
        let explained: Vec<_> = as_bad.flat_map(OpenIncident::affected).collect();
        let question = Question {
            bad,
            explained: &explained,
            topology: &self.step.settings.topology,
            is_plain: false,
            prefers_wider: false,
            most: self.step.settings.max_open,
        };
        search(&self.domains(), &question)
    }

    /// Returns the scopes that several machines share, and the other hosts.
    pub fn find(&self, topic: &Topic, bad: &[TargetIndex]) -> (Vec<Finding>, Vec<TargetIndex>) {
        let domains = self.domains();
        if bad.len() < 3 && bad.iter().all(|&host| domains.as_parent(host).is_none()) {
            return (Vec::new(), bad.to_vec());
        }
        let (mut findings, mut singles) = self.ask(topic, bad);
        let is_one_machine =
            |finding: &mut Finding| self.machines(topic, &finding.hosts).len() == 1;
        singles.extend(
            findings
                .extract_if(.., is_one_machine)
                .flat_map(|finding| finding.hosts),
        );
        sort(&mut singles);
        (findings, singles)
    }

    fn explain(&mut self, topic: &Topic, bad: &[TargetIndex], due: &[TargetIndex]) {
        let (mut findings, mut singles) = self.find(topic, bad);
        if topic.kind.is_outage() {
            self.join_restarts(topic, &mut findings, &mut singles, due, false);
            if !self.merge_simultaneous(topic, &mut findings, &mut singles, due) {
                singles.clear();
            }
            self.join_restarts(topic, &mut findings, &mut singles, due, true);
        } else {
            self.overflow_scattered(topic, &mut findings, &mut singles, due);
        }
        for finding in findings
            .iter()
            .filter(|finding| has_any(&finding.hosts, due))
        {
            self.place(topic, finding);
        }
        self.explain_singles(topic, &singles, due);
    }

    /// Puts the hosts of a finding into the wave that they continue, or else into a new incident.
    pub fn place(&mut self, topic: &Topic, finding: &Finding) {
        let draft = self.draft(topic, finding.scope.clone(), &finding.hosts);
        if let Some(at) = self.wave_of(topic, &draft, finding) {
            let is_late = self.is_late(&self.ledger.open[at], finding.hosts[0]);
            self.ledger.open[at].wave.is_spreading |= !is_late;
            self.join(at, &finding.hosts);
        } else if !self.ledger.has_room(self.step, false) {
            self.overflow(topic, &finding.hosts);
        } else if !self.widen(topic, &finding.hosts, true) {
            let at = self.create(draft, &finding.hosts);
            self.ledger.open[at].edit().evidence.elsewhere = Some(finding.elsewhere);
        }
    }

    /// Returns the incident whose relapse or continuation a finding is.
    fn wave_of(&self, topic: &Topic, draft: &Headline, finding: &Finding) -> Option<usize> {
        let (hosts, clock) = (&finding.hosts, self.ledger.clock);
        let window = self.batch_time(topic, *hosts.first()?);
        let has_parent = self.dead_parent(topic, hosts).is_some();
        let fits = |&at: &usize| {
            let (open, headline) = (&self.ledger.open[at], self.ledger.open[at].headline());
            let members = open.among(hosts);
            let relapsed = members
                .iter()
                .filter(|(host, _)| open.member(*host).is_some_and(|own| !own.is_affected));
            let is_relapse =
                2 * relapsed.count() >= hosts.len().min(open.incident.peak as usize).max(1);
            let is_live = members.iter().all(|(_, claim)| *claim != Claim::Leaving)
                && open.is_live(clock, window);
            if headline.severity < draft.severity || headline.scope == IncidentScope::Other {
                false
            } else if members.is_empty() && self.was_hidden_from(open, hosts) {
                true
            } else if headline.scope == draft.scope {
                let is_news = has_parent && open.incident.evidence.parent.is_none();
                !topic.kind.is_outage() || !is_news && (is_relapse || is_live)
            } else {
                // A whole rack has a cause of its own, unless racks have been failing one after another.
                let is_whole = has_parent || 2 * hosts.len() as u32 >= finding.size;
                let is_distinct =
                    topic.kind == IncidentKind::Down && is_whole && !open.wave.has_parts;
                let is_narrow = headline.total <= 10 * draft.total
                    || open.wave.is_spreading
                    || topic.service.is_some();
                topic.kind.is_outage()
                    && is_live
                    && is_narrow
                    && !is_distinct
                    && self.within(headline, hosts).len() == hosts.len()
            }
        };
        self.outages(topic, |open| !open.wave.is_absorbed)
            .into_iter()
            .find(fits)
    }

    /// Returns whether hosts were already down when an outage of their scope began, and stay down while it lasts. Their earlier
    /// outage has hidden that they are part of this one.
    fn was_hidden_from(&self, open: &OpenIncident, hosts: &[TargetIndex]) -> bool {
        let (headline, troubles) = (open.headline(), &self.hosts.troubles);
        let was_down = |&host: &TargetIndex| {
            troubles
                .get(host)
                .and_then(|own| own.out_since)
                .is_some_and(|since| since < open.began)
                && troubles
                    .symptom(host)
                    .is_some_and(|own| own.since < headline.since)
        };
        open.recovered.is_none()
            && !headline.scope.is_unbounded()
            && hosts.iter().all(was_down)
            && self.within(headline, hosts).len() == hosts.len()
    }

    /// Opens an incident with these hosts, and returns its position.
    pub fn create(&mut self, draft: Headline, hosts: &[TargetIndex]) -> usize {
        let at = self.ledger.create(draft);
        self.start(at, hosts);
        at
    }

    /// Moves waiting hosts into an incident, and out of those that they are leaving.
    pub fn join(&mut self, at: usize, hosts: &[TargetIndex]) {
        if hosts.is_empty() {
            return;
        }
        let (fleet, clock, time) = (self.fleet(), self.ledger.clock, self.step.time);
        let open = &mut self.ledger.open[at];
        open.wave.last_arrival = Some(clock);
        for &host in hosts {
            self.hosts.waiting.remove(host);
            open.add_host(fleet, host, clock);
            if let Some(trouble) = self.hosts.troubles.get_mut(host) {
                trouble.is_explained |= open.incident.evidence.parent.is_some();
            }
        }
        if open.headline().pattern == Pattern::Restarts {
            let incident = open.edit();
            (incident.repeats, incident.repeated) = (incident.repeats + hosts.len() as u32, time);
        }
        if open.headline().is_single() && open.members.len() > 1 {
            let domains = self.step.view.domains();
            let is_behind = |&host: &TargetIndex| {
                domains
                    .ancestors(host)
                    .any(|parent| open.member(parent).is_some())
            };
            let behind = open.affected().filter(is_behind).count();
            open.edit().evidence.behind = behind as u32;
        }
        let successor = open.incident.clone();
        let successor = &successor.headline;
        for open in self
            .ledger
            .open
            .iter_mut()
            .filter(|open| open.has_any(hosts))
        {
            // Each overflow takes over the previous one, which bounds their number.
            let is_replaced = successor.scope == IncidentScope::Other
                && successor.absorbs.contains(&open.headline().id);
            for (host, claim) in open.among(hosts) {
                if claim == Claim::Leaving || is_replaced {
                    open.hand_over(Subject::Host(host), successor);
                }
            }
        }
    }
}

fn is_mostly_down(open: &OpenIncident) -> bool {
    2 * open.incident.affected >= open.headline().total
}

/// Returns whether two sorted lists have a host in common.
pub(super) fn has_any(hosts: &[TargetIndex], others: &[TargetIndex]) -> bool {
    hosts.iter().any(|host| others.binary_search(host).is_ok())
}
