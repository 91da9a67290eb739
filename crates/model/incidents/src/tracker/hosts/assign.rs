//! Asks the rules in turn, and applies their decisions.

use std::{collections::BTreeMap, sync::Arc};

use heartprobe_fleet::Fleet;
use probe_common::index::TargetIndex;

use super::{
    Hosts, class_of,
    debts::RemovedHost,
    group_of, sort,
    troubles::Past,
    waiting::{Need, Stage, Topic},
};
use crate::{
    Domains, HostCondition, IncidentKind, IncidentScope, Pattern, Role, Rule,
    search::Finding,
    tracker::{
        Clock, Step,
        contract::Standing,
        ledger::Ledger,
        open::{OpenIncident, Subject},
        thresholds::MAX_REJOIN_WAIT,
    },
};

/// The work on the waiting hosts in one step. Lists of hosts are in ascending order.
pub(super) struct Assignment<'a> {
    pub step: &'a Step<'a>,
    pub ledger: &'a mut Ledger,
    pub hosts: &'a mut Hosts,
    /// The time for deadlines. That of a follower lags, so that the leader decides first.
    pub now: Clock,
}

/// A decision to notify people of some hosts.
#[derive(Clone)]
pub(super) struct Decision {
    pub rule: Rule,
    pub topic: Topic,
    pub scope: IncidentScope,
    pub hosts: Vec<TargetIndex>,
    /// Hosts that the fleet no longer has, with their keys.
    pub removed: Vec<(u64, RemovedHost)>,
    pub elsewhere: Option<[u32; 2]>,
}

impl Decision {
    pub fn new(rule: Rule, topic: &Topic, scope: IncidentScope, hosts: Vec<TargetIndex>) -> Self {
        Self {
            rule,
            topic: topic.clone(),
            scope,
            hosts,
            removed: Vec::new(),
            elsewhere: None,
        }
    }

    pub fn of(rule: Rule, topic: &Topic, finding: Finding) -> Self {
        Self {
            elsewhere: Some(finding.elsewhere),
            ..Self::new(rule, topic, finding.scope, finding.hosts)
        }
    }

    pub const fn is_single(&self) -> bool {
        matches!(self.scope, IncidentScope::Target(_))
    }
}

impl<'a> Assignment<'a> {
    pub fn fleet(&self) -> &'a Fleet {
        self.step.view.fleet()
    }

    pub fn domains(&self) -> Arc<Domains> {
        self.step.view.domains()
    }

    pub fn run(&mut self) {
        self.note_owed();
        self.adopt_offers();
        self.follow_peers();
        self.join_paged_outages();
        if !self.hosts.wake.is_some_and(|wake| self.ledger.is_due(wake)) {
            return;
        }
        // A fresh verdict can make a page due at once, and a follower would race with the leader.
        let delay = self.ledger.delay.unwrap_or_default();
        if self
            .hosts
            .changed
            .is_some_and(|(first, last)| self.now < last.min(first + delay))
        {
            return;
        }
        self.hosts.changed = None;
        self.hold_after_flaps();
        self.end_gathering();
        self.hosts.count_groups(self.step, self.ledger.clock);
        let (outages, milder): (Vec<_>, Vec<_>) =
            (self.hosts.waiting.topics().into_iter()).partition(|topic| topic.kind.is_outage());

        self.apply(self.cold_start());
        for topic in &outages {
            let (decisions, searched) = self.shared_causes(topic);
            self.advance(&searched, Stage::Searched);
            let decisions = self.await_shared(topic, decisions);
            self.apply(decisions);
            self.apply(self.late_parents(&searched));
        }
        self.apply(self.unanswered_scopes());
        let (unanswered, next_unanswered) = self.unwatched_emergencies();
        self.apply(unanswered);
        // Each page shrinks the other domains of its hosts, which may end or start an emergency.
        loop {
            while self.apply(self.emergency()) {}
            let mut has_paged = self.apply(self.none_up());
            for topic in &outages {
                has_paged |= self.apply(self.deadlines(topic)) | self.apply(self.still_down(topic));
            }
            if !has_paged && !self.apply(self.last_hosts()) {
                break;
            }
        }
        self.apply(self.never_answered());
        self.apply(self.unwatched_tickets());
        self.hosts.count_groups(self.step, self.ledger.clock);
        self.page_groups();
        for topic in &milder {
            self.apply(self.milder_symptoms(topic));
        }
        self.report_restarts();
        let timers = [
            self.report_growth(),
            self.next_deadline(),
            next_unanswered,
            self.hosts.groups.next_due(self.now),
        ];
        self.hosts.last_run = self.now;
        self.hosts.contract.census.settle();
        self.hosts.wake = timers.into_iter().flatten().min();
    }

    fn advance(&mut self, hosts: &[TargetIndex], stage: Stage) {
        for &host in hosts {
            let Some(own) = self.hosts.waiting.hosts.get_mut(&host) else {
                continue;
            };
            own.stage = stage;
            if own.need == Need::Elastic {
                self.hosts.contract.census.set(host, Standing::Elastic);
            } else if own.need == Need::NeverAnswered && own.topic.kind == IncidentKind::Unwatched {
                self.hosts.contract.census.set(host, Standing::Stale);
            } else if own.need == Need::NeverAnswered {
                self.hosts.contract.census.set(host, Standing::Unanswered);
            } else if own.is_unannounced(self.now) {
                self.hosts.contract.census.set(host, Standing::Unannounced);
            }
        }
    }

    /// Returns when a waiting host reaches its next stage, or its deadline.
    fn next_stage(&self, host: TargetIndex) -> Option<Clock> {
        let Hosts {
            waiting, troubles, ..
        } = &*self.hosts;
        let own = waiting.get(host)?;
        match own.stage {
            Stage::Gathering => {
                let (class, history) = (class_of(self.fleet(), host)?, troubles.history(host));
                let gathered = waiting.gathered(own, class, &history)?;
                // In a cluster, a monitor can have verdicts before it has pinged all hosts.
                let pings = match (self.step.role, own.topic.kind, history.past) {
                    (Role::Alone, ..) => return Some(gathered),
                    // The host may only lack a verdict because the quorum was lost.
                    (_, IncidentKind::Unwatched, _) => class.policy.dead_after,
                    // The page of a new monitor must count the hosts behind a dead switch.
                    (.., Past::Unknown) => class.policy.critical_after.into(),
                    _ => return Some(gathered),
                };
                let judged = self.ledger.watching + class.time_to_miss(pings);
                Some(judged.clamp(gathered, gathered + MAX_REJOIN_WAIT))
            }
            _ if own.need == Need::Elastic => None,
            Stage::Gathered => Some(self.now),
            Stage::Searched if own.shared.is_some() => self.hosts.shared_deadline(host),
            Stage::Searched => Some(self.hosts.deadline(host)?.0),
        }
    }

    fn next_deadline(&self) -> Option<Clock> {
        let hosts = self.hosts.waiting.iter();
        let hosts = hosts.filter_map(|(host, _)| self.next_stage(host));
        hosts.chain(self.hosts.contract.next_timer(self.now)).min()
    }

    fn end_gathering(&mut self) {
        let waiting = &self.hosts.waiting;
        let gathering = waiting
            .iter()
            .filter(|(_, own)| own.stage == Stage::Gathering);
        let mut hosts: Vec<_> = gathering.map(|(host, _)| host).collect();
        hosts.retain(|&host| self.next_stage(host).is_some_and(|due| due <= self.now));
        // New hosts go on together, or a ticket for the first would precede the page for all.
        if hosts
            .iter()
            .any(|&host| self.hosts.troubles.has_never_answered(host))
        {
            hosts.extend(waiting.select(&Topic::DOWN, |own| {
                own.need == Need::NeverAnswered && own.hold <= self.now
            }));
        }
        hosts.extend(self.end_allowances_with(&hosts));
        self.advance(&hosts, Stage::Gathered);
    }

    /// The clocks of one outage drift apart by a few pings. Ends the allowances that would run out
    /// soon after those of the `due` hosts, so that all are judged together, and returns their hosts.
    fn end_allowances_with(&mut self, due: &[TargetIndex]) -> Vec<TargetIndex> {
        let Hosts {
            waiting, troubles, ..
        } = &mut *self.hosts;
        let allowance = due
            .iter()
            .map(|&host| troubles.history(host).allowance)
            .max()
            .unwrap_or_default();
        let mut hosts = Vec::new();
        for (&host, own) in waiting
            .hosts
            .iter_mut()
            .take_while(|_| !allowance.is_zero())
        {
            let history = troubles.history(host);
            if own.stage == Stage::Gathering
                && own.since.is_some()
                && own.hold <= self.now + history.allowance / 4
                && history.allowance.abs_diff(allowance) < allowance / 4
                && (own.topic.kind == IncidentKind::Unwatched || history.silence.is_repeated())
            {
                own.hold = own.hold.min(self.now);
                hosts.push(host);
            }
        }
        hosts
    }

    /// Gives each owner of the hosts an incident. Returns whether any host got one.
    fn apply(&mut self, decisions: Vec<Decision>) -> bool {
        let revision = self.hosts.revision;
        for mut decision in decisions {
            // An earlier decision may have taken some hosts along.
            decision.hosts.retain(|&host| {
                self.hosts.waiting.get(host).is_some()
                    || self.hosts.contract.census.standing(host) == Standing::Stale
            });
            let has_room = self.ledger.has_room(self.step, decision.is_single());
            // One overflow must take all such hosts, or each further domain would page.
            if decision.rule.counts_removed() && decision.topic.kind != IncidentKind::Unwatched {
                let scope = if has_room {
                    &decision.scope
                } else {
                    &IncidentScope::Other
                };
                decision.removed = self.removed_in(scope);
                if !has_room
                    && decision.rule == Rule::HalfUnanswered
                    && decision.topic == Topic::DOWN
                {
                    decision.hosts.extend(self.unanswered());
                    sort(&mut decision.hosts);
                }
            }
            let mut by_owner: BTreeMap<_, (Vec<_>, Vec<_>)> = BTreeMap::new();
            for &host in &decision.hosts {
                let owner = self.hosts.audience(host).owner;
                by_owner.entry(owner).or_default().0.push(host);
            }
            for host in &decision.removed {
                let owner = host.1.audience.owner.clone();
                by_owner.entry(owner).or_default().1.push(host.clone());
            }
            for (hosts, removed) in by_owner.into_values() {
                let own = Decision {
                    removed,
                    elsewhere: decision.elsewhere,
                    ..Decision::new(
                        decision.rule,
                        &decision.topic,
                        decision.scope.clone(),
                        hosts,
                    )
                };
                self.open(own, &decision, has_room);
            }
        }
        self.hosts.revision != revision
    }

    /// Opens the incident for one owner's part of a `whole` decision.
    fn open(&mut self, mut own: Decision, whole: &Decision, has_room: bool) {
        if own.topic.kind == IncidentKind::Unwatched {
            return self.open_unwatched(own, whole);
        }
        // The owner of a dead parent may have no host in the scope behind it.
        if own.hosts.len() < whole.hosts.len()
            && own.removed.is_empty()
            && !own.is_single()
            && self.within(&self.draft(&own), &own.hosts).is_empty()
        {
            own.scope = self.scope_of_all(&own.topic, &own.hosts);
        }
        if own.is_single() {
            own.scope = self.scope_of_machine(&own.hosts);
        }
        let mut draft = self.draft(&own);
        if !has_room && draft.pattern == Pattern::Outage && self.standing_incident(&draft).is_none()
        {
            own.scope = IncidentScope::Other;
            draft = self.draft(&own);
        }
        if let Some(at) = self.standing_incident(&draft) {
            return self.join(at, &own.hosts);
        }
        if own.topic.kind.is_outage() && draft.pattern == Pattern::Outage {
            if !own.is_single() {
                // Rule 4.
                let others = self.hosts.waiting.select(&own.topic, |other| {
                    other.since.is_some() && other.is_unannounced(self.ledger.clock)
                });
                own.hosts.extend(self.within(&draft, &others));
                // Each overflow takes over the previous one, which bounds their number.
                let previous = self.same_scope(&draft, |earlier| {
                    earlier.scope == IncidentScope::Other && earlier.severity == draft.severity
                });
                let previous = previous.map(|at| &self.ledger.open[at]);
                own.hosts
                    .extend(previous.into_iter().flat_map(OpenIncident::affected));
                sort(&mut own.hosts);
                draft = self.draft(&own);
                draft
                    .absorbs
                    .extend(previous.map(|open| open.headline().id.clone()));
            }
            self.add_total(&mut draft, &own, whole);
        }
        let at = self.ledger.create_distinct(draft);
        self.start(at, &own, self.ledger.clock);
    }

    /// Gives a new or adopted incident its first members, and counts it as a page at `opened`.
    pub fn start(&mut self, at: usize, decision: &Decision, opened: Clock) {
        self.add_evidence(at, decision);
        self.join(at, &decision.hosts);
        let (fleet, clock, open) = (self.fleet(), self.ledger.clock, &mut self.ledger.open[at]);
        (open.opened, open.paged) = (opened, open.paged.max(decision.hosts.len() as u32));
        // A removed host and its silent replacement count once.
        let total = Some(open.headline().total as usize).filter(|&total| total > 0);
        for (key, host) in &decision.removed {
            let labels = host.labels.iter().map(|(name, value)| (&**name, &**value));
            if total.is_none_or(|total| open.members.len() < total) {
                open.add(Subject::Key(*key), *key, clock);
            }
            open.edit().note_labels(Some(&host.id.group), labels);
            open.edit().name_member(|| host.id.clone());
            let inventory = &mut self.hosts.inventory;
            inventory.debts.0.entry(*key).or_default().is_announced = true;
            inventory.recount = Some(clock);
        }
        self.hosts.count_removed(&[], clock);
        let headline = open.headline();
        if headline.kind.is_outage() && headline.pattern == Pattern::Outage {
            let audience = self.hosts.audience_of(headline);
            let mut has_silent: BTreeMap<_, bool> = BTreeMap::new();
            for &host in &decision.hosts {
                let found = has_silent.entry(group_of(fleet, host)).or_default();
                *found = *found
                    || *self.hosts.troubles.condition(host) == HostCondition::Silent
                        && !self.hosts.troubles.history(host).is_new()
                        && self.hosts.audience(host) == audience;
            }
            for (group, has_silent) in has_silent {
                // Otherwise, a backoff that this page starts would be over before the verdict.
                if has_silent {
                    (self.hosts.contract).note_death((group, &audience), opened, opened);
                }
                self.hosts.contract.note_page((group, &audience), opened);
            }
            if headline.rule == Rule::Half {
                (self.hosts.contract).note_emergency(&decision.hosts, &audience, opened);
            }
        }
    }

    /// Moves hosts into an incident, and out of those that they are leaving.
    pub fn join(&mut self, at: usize, hosts: &[TargetIndex]) {
        let (fleet, clock) = (self.fleet(), self.ledger.clock);
        let open = &mut self.ledger.open[at];
        let (kind, is_ticket) = (
            open.headline().kind,
            open.headline().pattern.ticket().is_some(),
        );
        open.wave.last_arrival = Some(clock);
        self.hosts.note_change(clock);
        for &host in hosts {
            let own = self.hosts.waiting.get(host).map(|own| own.topic.kind);
            open.add_host(fleet, host, own == Some(IncidentKind::Zombie), clock);
            self.hosts.waiting.remove(fleet, host, clock);
            if let Some(member) = open.member(host).filter(|_| kind == IncidentKind::Zombie) {
                let named = self.hosts.troubles.owed_services(host).map(str::to_owned);
                open.services.insert(member.key, named.collect());
            }
            if is_ticket && let Some(trouble) = self.hosts.troubles.all.get_mut(host) {
                // A monitor without history learns this from the ticket of another.
                if kind == IncidentKind::Down {
                    trouble.history.past = Past::NeverAnswered;
                }
                self.hosts.contract.census.set(host, Standing::Stale);
            } else if kind.is_outage() {
                self.hosts.contract.census.set(host, Standing::Announced);
            }
        }
        let successor = open.incident.clone();
        let successor = &successor.headline;
        for (number, open) in self.ledger.open.iter_mut().enumerate() {
            if number == at || !open.has_any(hosts) {
                continue;
            }
            let is_replaced = open.headline().pattern == Pattern::NeverAnswered
                || successor.scope == IncidentScope::Other
                    && successor.absorbs.contains(&open.headline().id);
            for (host, claim) in open.among(hosts) {
                if claim.is_leaving() || is_replaced {
                    open.hand_over(Subject::Host(host), successor);
                }
            }
        }
    }
}
