//! Follows the hosts of a load balancer's rule, and has each group's [`Pool`] planned.

mod member;

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
};

use heartprobe_live::events::Subject;
use heartprobe_time::nanos;
use heartprobe_verdicts::verdict::State;
use imbl::OrdSet;

use self::member::Member;
use super::{
    sightings::{new_hosts, sighting},
    view::{RuleView, SubjectIndex},
};
use crate::{
    Action, ActionRule, Orders,
    board::effects::RuleLimit,
    decision::{
        announcements::RuleVerdicts,
        awaited::AwaitedServices,
        drain::{Health, Pool, Traffic},
        limits::{ActiveSubjects, RuleDecision},
        standing::{Evidence, Standing},
    },
    kinds::rule_targets::RuleTargets,
};

#[derive(Clone, Default)]
pub struct BalancerWatch {
    pub active: ActiveSubjects,
    /// In the order of their indexes.
    members: Vec<Member>,
    /// See [`RuleTargets::tolerated`].
    tolerated: OrdSet<Subject>,
    /// Whether the members agree with the fleet, the rule and the active subjects.
    is_synced: bool,
    /// How many members of each group flap.
    flapping: HashMap<Arc<str>, usize>,
    /// That of the last decision.
    wait: Option<u64>,
    /// The groups in which `per_minute` has deferred a start.
    throttled: Vec<Arc<str>>,
    /// Whether the active subjects are those of a replaced rule, and so have no orders yet.
    is_successor: bool,
    /// The last result, or that of the rule which this one replaces.
    pub targets: Arc<RuleTargets>,
}

impl BalancerWatch {
    pub const fn reconsider(&mut self) {
        self.is_synced = false;
    }

    /// Forgets how long the hosts in service have matched, because the rule is suspended.
    pub fn pause(&mut self) {
        for Member { standing, .. } in &mut self.members {
            if !standing.host.is_out {
                standing.reason = None;
                standing.host.claim = None;
            }
        }
        self.reconsider();
    }

    /// Returns the watch for the `new` rule that replaces the `old` one. It can tell which hosts are
    /// new, and keeps the drained hosts out unless the new rule no longer acts on their state.
    pub fn successor(&self, old: &ActionRule, new: &ActionRule) -> Self {
        // A changed `haproxy` rule has another receiver.
        if old.action.takes_orders() || new.action.takes_orders() {
            return Self::default();
        }
        let mut next = self.clone();
        for Member { subject, standing, .. } in &mut next.members {
            let state = match standing.host.health {
                Health::Zombie => State::Zombie,
                Health::Critical => State::Critical,
                Health::Dead => State::Dead,
                _ => continue,
            };
            if old.lists(state) && !new.lists(state) {
                next.active.end(subject);
                standing.reason = None;
                standing.host.claim = None;
            }
        }
        next.is_successor = true;
        next.reconsider();
        next
    }

    /// See [`VerdictWatch::decide`](super::verdicts::VerdictWatch::decide).
    pub fn decide(
        &mut self,
        view: &RuleView<'_>,
        orders: &Orders,
        wait: Option<u64>,
    ) -> Option<RuleDecision> {
        let RuleVerdicts { rule, now, .. } = view.verdicts;
        let suspects = view.suspects();
        let mut decision = RuleDecision::default();
        let is_stale = !self.is_synced || self.wait != wait;
        if is_stale {
            decision.ended = self.sync(view, orders, &suspects);
            self.is_synced = true;
            self.wait = wait;
        }
        let has_changed = self.observe(view, &suspects, wait.unwrap_or_else(|| nanos(rule.wait)));
        self.active.expire_starts(now);
        let may_resume =
            self.throttled.iter().any(|group| self.active.may_start_in(group, rule.limits));
        if !is_stale && !has_changed && !may_resume {
            return None;
        }
        let targets = self.plan(view, wait.is_some(), &mut decision);
        if std::mem::take(&mut self.is_successor) {
            decision.started = self.active.all().iter().cloned().collect();
            decision.ended.clear();
        }
        if !targets.is_same(&self.targets) {
            self.targets = targets.into();
        }
        Some(decision)
    }

    /// Finds the members in the fleet, and adds the active subjects and the new hosts. Returns the
    /// active subjects that the rule no longer covers.
    fn sync(
        &mut self,
        view: &RuleView<'_>,
        orders: &Orders,
        suspects: &[SubjectIndex],
    ) -> Vec<Subject> {
        let fleet = &view.verdicts.overview.fleet;
        self.tolerated.clear();
        let known = self.members.drain(..);
        let mut standings: BTreeMap<_, _> =
            known.map(|member| (member.subject, (member.standing, member.awaited))).collect();
        for subject in self.active.all() {
            let (standing, awaited) = standings.entry(subject.clone()).or_default();
            if standing.host.claim.is_none() && standing.host.health.may_serve() {
                *standing = Standing::of_drained_host(orders.newest(subject).map(|order| order.to));
                *awaited = AwaitedServices::All;
            }
        }
        for subject in new_hosts(view, &self.targets, suspects) {
            standings.entry(subject).or_insert((Standing::of_new_host(), AwaitedServices::All));
        }
        let mut gone = Vec::new();
        for (subject, (mut standing, awaited)) in standings {
            standing.host.is_out = self.active.all().contains(&subject);
            let index = SubjectIndex::find(&subject, fleet);
            let may_be_unread =
                standing.host.is_out && fleet.is_incomplete(&subject.target().group);
            if index.map_or(may_be_unread, |index| view.covers(index)) {
                self.members.push(Member::new(subject, index, standing, awaited));
            } else if standing.host.is_out {
                gone.push(subject);
            }
        }
        self.members.sort_by_key(|member| member.index);
        gone
    }

    /// Looks at the members and the `suspects`. Returns whether any group has changed.
    fn observe(&mut self, view: &RuleView<'_>, suspects: &[SubjectIndex], wait: u64) -> bool {
        let fleet = &view.verdicts.overview.fleet;
        let now = view.verdicts.now;
        let flapping = if self.active.all().is_empty() { HashSet::new() } else { view.flapping() };
        let mut by_group = HashMap::new();
        for subject in flapping.iter().filter_map(|index| index.subject(fleet)) {
            *by_group.entry(subject.target().group.clone()).or_default() += 1;
        }
        let mut has_changed = std::mem::replace(&mut self.flapping, by_group) != self.flapping;

        let look = |index: SubjectIndex, mut last: Standing, awaited: &mut AwaitedServices| {
            let reading = view.read(index)?;
            if last.is_new && !view.verdicts.awaits_services(reading.host) {
                last.hear();
            }
            if last.host.health.may_serve() {
                *awaited = AwaitedServices::NONE;
            }
            let seen = sighting(view, &reading, awaited, flapping.contains(&index), wait);
            // A new host is out until all its services are heard, and must not count as up earlier.
            if let Evidence::Verdict(health) = seen.evidence
                && !health.may_serve()
                && !last.is_new
            {
                awaited.note_failure(view.verdicts, reading.host, health == Health::Zombie);
            }
            let next = last.after(seen, wait, now);
            // Other evidence can change with time alone.
            let is_by_verdict = matches!(seen.evidence, Evidence::Verdict(_));
            Some((next, is_by_verdict && !reading.is_restarting && next.has_settled_failure()))
        };
        let mut known = self.members.iter().map(|member| member.index).peekable();
        let added = suspects.iter().filter_map(|&index| {
            while known.next_if(|&next| next < Some(index)).is_some() {}
            if known.peek() == Some(&Some(index)) {
                return None;
            }
            let mut awaited = AwaitedServices::NONE;
            let (standing, _) = look(index, Standing::default(), &mut awaited)?;
            if standing.is_plain() {
                return None;
            }
            Some(Member::new(index.subject(fleet)?, Some(index), standing, awaited))
        });
        let added: Vec<_> = added.collect();
        self.members.retain_mut(|member| {
            // The digest comes first, so that a verdict that changes meanwhile gets another look.
            if let Some(index) = member.index
                && let Some(digest) = view.digest(index)
                && member.settled != Some(digest)
                && let Some((next, is_settled)) = look(index, member.standing, &mut member.awaited)
            {
                has_changed |= std::mem::replace(&mut member.standing, next) != next;
                member.settled = is_settled.then_some(digest);
            }
            let is_plain = member.standing.is_plain();
            if is_plain {
                member.set_tolerated(false, &mut self.tolerated);
            }
            !is_plain
        });
        if !added.is_empty() {
            // Both parts are in order, and this sort merges them.
            self.members.extend(added);
            self.members.sort_by_key(|member| member.index);
            has_changed = true;
        }
        has_changed
    }

    /// Plans each group. A monitor that does not lead only works out what its leader presumably
    /// decides.
    fn plan(
        &mut self,
        view: &RuleView<'_>,
        leads: bool,
        decision: &mut RuleDecision,
    ) -> RuleTargets {
        let rule = view.verdicts.rule;
        let now = view.verdicts.now;
        let mut targets = RuleTargets {
            fleet: Some(view.verdicts.overview.fleet.clone()),
            ..RuleTargets::default()
        };
        self.throttled.clear();
        let mut preview = (!leads).then(|| self.active.clone());
        let active = preview.as_mut().unwrap_or(&mut self.active);
        let group_of = |member: &Member| member.subject.target().group.clone();
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        let is_same_group = |one: &Member, next: &Member| {
            Arc::ptr_eq(&one.subject.target().group, &next.subject.target().group)
        };
        for run in self.members.chunk_by_mut(is_same_group) {
            groups.entry(group_of(&run[0])).or_default().extend(run);
        }
        for (group, members) in groups {
            let covered = view.coverage.groups.get(&group).copied().unwrap_or_default();
            let hosts = members.iter().map(|member| (&member.subject, member.standing.host));
            let pool = Pool {
                size: covered.members + members.partition_point(|member| member.index.is_none()),
                flapping: self.flapping.get(&group).copied().unwrap_or(0),
                is_incomplete: covered.is_incomplete,
                hosts: hosts.collect(),
            };
            let plan = pool.plan(rule.limits);
            let deferred_before = decision.over_per_minute;
            let mut is_throttled = !active.may_start_in(&group, rule.limits);
            for (member, placement) in members.into_iter().zip(plan.placements) {
                match (placement.traffic == Traffic::Off, member.standing.host.is_out) {
                    (true, false) if is_throttled => {
                        decision.hold_back(&member.subject, RuleLimit::PerMinute);
                    }
                    (true, false) if member.confirm_evidence(view) => {
                        active.start(member.subject.clone(), now, now);
                        is_throttled = !active.may_start_in(&group, rule.limits);
                        decision.started.push(member.subject.clone());
                        member.standing.host.is_out = leads;
                    }
                    (false, true) => {
                        decision.ended.push(member.subject.clone());
                        member.standing.host.is_out = !leads;
                    }
                    _ => {}
                }
                let Member { subject, standing, .. } = member;
                if let Some(limit) = placement.held_back {
                    decision.hold_back(subject, limit);
                    decision.spares_silent_hosts |=
                        limit == RuleLimit::NoneUp && standing.host.health != Health::Zombie;
                }
                // Without a host that is up, a new one is as good as any.
                standing.is_new &= plan.may_serve;
                if standing.is_new {
                    targets.unheard.insert(subject.clone());
                }
                let is_tolerated = !standing.is_new
                    && placement.traffic == Traffic::On
                    && matches!(rule.action, Action::AgentCheck(_));
                member.set_tolerated(is_tolerated, &mut self.tolerated);
            }
            if leads && decision.over_per_minute > deferred_before {
                self.throttled.push(group);
            }
        }
        for subject in &decision.ended {
            active.end(subject);
        }
        targets.active.clone_from(active.all());
        targets.tolerated.clone_from(&self.tolerated);
        targets
    }
}
