//! Finds the hosts that belong to an incident that has already paged, here or on another monitor.
//! By rule 4, the scope and the time of a headline imply its members.

use std::{collections::BTreeSet, time::Duration};

use probe_common::index::TargetIndex;

use super::{
    assign::{Assignment, Decision},
    class_of, interval_of, sort,
    troubles::Past,
    waiting::{Need, Stage, Topic},
};
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern, Role, Rule, ServiceFault,
    tracker::{
        CATCH_UP, Clock,
        contract::Standing,
        open::OpenIncident,
        thresholds::{LARGE_OUTAGE, MAX_REJOIN_WAIT, MAX_SKEW, MIN_SHARED_HOSTS, OUTAGE_INTERVALS},
    },
};

/// Returns whether a page reported at least half of a shared scope as down.
fn reported_half(headline: &Headline) -> bool {
    // The total of unwatched hosts is only their own number.
    (headline.kind != IncidentKind::Unwatched || headline.total >= MIN_SHARED_HOSTS)
        && !headline.is_single()
        && (1..=2 * headline.down.max(headline.count)).contains(&headline.total)
}

impl Assignment<'_> {
    /// The contract's second exception: returns whether a host failed in time to belong to a page.
    fn failed_with(&self, headline: &Headline, opened: Clock, host: TargetIndex) -> bool {
        let intervals = if reported_half(headline) || self.is_cut_off(headline, opened, host) {
            OUTAGE_INTERVALS
        } else {
            // A large outage strains the monitor, and an excused ping dates a failure too late.
            u32::from(headline.count >= LARGE_OUTAGE)
        };
        let failed = self.hosts.troubles.get(host).and_then(|own| own.failed);
        failed.is_none_or(|failed| failed <= opened + interval_of(self.fleet(), host) * intervals)
    }

    /// Returns whether a page reported the death of a host's parent. When a shard fails over, the
    /// hosts behind it get their verdicts late. A parent that died long ago may only ignore pings.
    fn is_cut_off(&self, headline: &Headline, opened: Clock, host: TargetIndex) -> bool {
        let has_just_died = |(parent, _)| {
            let failed = self.hosts.troubles.get(parent).and_then(|own| own.failed);
            let window = interval_of(self.fleet(), parent) * OUTAGE_INTERVALS;
            failed.is_some_and(|failed| opened <= failed + window)
        };
        self.step.role != Role::Alone
            && matches!(headline.scope, IncidentScope::Parent(_))
            && (self.dead_parent(&Topic::of(headline), &[host])).is_some_and(has_just_died)
    }

    /// Returns whether a host may have failed, and paged, while this monitor was not watching.
    fn is_undated(&self, host: TargetIndex) -> bool {
        let watching = self.ledger.watching + CATCH_UP + interval_of(self.fleet(), host);
        self.hosts.troubles.get(host).is_some_and(|own| {
            own.history.past == Past::Unknown || own.failed.is_some_and(|failed| failed <= watching)
        }) && !self.step.view.is_unannounced_elsewhere(host)
            && self.hosts.waiting.get(host).is_none_or(|own| !own.is_owed)
    }

    /// Notes after a start which hosts have not paged. The peers that know may fail at any time.
    pub fn note_owed(&mut self) {
        let is_starting = self.ledger.clock < self.ledger.watching + MAX_REJOIN_WAIT;
        for (&host, own) in self
            .hosts
            .waiting
            .hosts
            .iter_mut()
            .take_while(|_| is_starting)
        {
            own.is_owed |= self.step.view.is_unannounced_elsewhere(host);
        }
    }

    /// Returns for how long after a page the verdict on a host of its outage can arrive.
    fn verdict_window(&self, host: TargetIndex) -> Duration {
        class_of(self.fleet(), host).map_or(Duration::ZERO, |class| {
            class.time_to_miss(class.policy.dead_after) + class.interval * OUTAGE_INTERVALS
        })
    }

    /// Adds hosts to the incident of their outage, without a page.
    pub fn join_paged_outages(&mut self) {
        let (waiting, clock) = (self.hosts.waiting.iter(), self.ledger.clock);
        let waiting = waiting.filter(|(_, own)| {
            own.stage == Stage::Gathering
                && (own.hold <= clock || own.topic.kind == IncidentKind::Unwatched)
        });
        let (mut hosts, mut window) = (Vec::new(), Duration::ZERO);
        let mut machines = Vec::new();
        for (host, own) in waiting {
            hosts.push(host);
            machines.push((self.machine(&own.topic, host), host));
            window = match own.need {
                Need::Orphan | Need::StillDown => Duration::MAX,
                _ => window.max(self.verdict_window(host)),
            };
        }
        machines.sort_unstable();
        let recent = self.ledger.recent(window).filter(|(_, open)| {
            !hosts.is_empty() && open.takes_hosts() && open.headline().is_of_hosts()
        });
        let mut recent: Vec<_> = recent.map(|(at, _)| at).collect();
        recent.sort_by_key(|&at| self.ledger.open[at].headline().width());
        for at in recent {
            let (open, headline) = (&self.ledger.open[at], self.ledger.open[at].headline());
            let mut members = if headline.is_single() {
                let machine = open
                    .affected()
                    .next()
                    .map(|own| self.machine(&Topic::of(headline), own));
                let first = machines.partition_point(|own| Some(own.0) < machine);
                let same = machines[first..]
                    .iter()
                    .take_while(|own| Some(own.0) == machine);
                same.map(|own| own.1).collect()
            } else {
                self.within(headline, &hosts)
            };
            members
                .retain(|&host| self.hosts.reaches(headline, host) && self.belongs_to(open, host));
            let named: BTreeSet<_> = open
                .services
                .values()
                .flatten()
                .map(String::as_str)
                .collect();
            if !named.is_empty() && !named.contains(ServiceFault::PROBE) {
                members.retain(|&host| {
                    self.hosts
                        .troubles
                        .owed_services(host)
                        .all(|own| own == ServiceFault::PROBE || named.contains(own))
                });
            }
            if !members.is_empty() {
                self.join(at, &members);
            }
        }
    }

    fn belongs_to(&self, open: &OpenIncident, host: TargetIndex) -> bool {
        let (headline, past) = (open.headline(), self.hosts.troubles.history(host).past);
        let Some(own) = self
            .hosts
            .waiting
            .get(host)
            .filter(|_| open.member(host).is_none())
        else {
            return false;
        };
        // A firewall that rejects probes sends too few errors for all hosts behind it.
        let is_rejected = (headline.kind, own.topic.kind)
            == (IncidentKind::Down, IncidentKind::Zombie)
            && self
                .hosts
                .troubles
                .owed_services(host)
                .any(|own| own == ServiceFault::PROBE);
        let is_recent = self.ledger.clock <= open.opened + self.verdict_window(host);
        let was_missed = open.is_adopted && open.opened <= self.ledger.watching;
        let has_one_cause = reported_half(headline)
            || !headline.scope.is_unbounded() && headline.rule != Rule::Backoff;

        match own.need {
            Need::Elastic => false,
            _ if !self.hosts.has_labels(headline, host) => false,
            _ if !own.topic.matches(headline) && !is_rejected => false,
            _ if headline.pattern != Pattern::Outage => {
                headline.pattern == Pattern::NeverAnswered
                    && was_missed
                    && past == Past::Unknown
                    && self.is_undated(host)
            }
            _ if !own.topic.kind.is_outage() => {
                let is_late = self.ledger.clock <= open.opened + self.verdict_window(host) / 4;
                is_late || reported_half(headline) || own.need == Need::Orphan
            }
            _ if was_missed && past != Past::NeverAnswered && self.is_undated(host) => true,
            _ if !self.failed_with(headline, open.opened, host) => false,
            Need::NeverAnswered => is_recent && headline.rule == Rule::HalfUnanswered,
            Need::Failure if past == Past::Unknown && headline.rule == Rule::ColdStart => is_recent,
            Need::Failure => is_recent && has_one_cause,
            Need::Orphan | Need::StillDown => has_one_cause,
        }
    }

    /// Pages at once for the parents that died in an outage which has just paged, but lack the labels
    /// of its alert. Their hosts have joined it, so rule 3 no longer counts these.
    pub fn late_parents(&self, hosts: &[TargetIndex]) -> Vec<Decision> {
        let is_late = |&&host: &&TargetIndex| {
            self.hosts
                .waiting
                .get(host)
                .is_some_and(|own| own.topic == Topic::DOWN)
                && self.domains().as_parent(host).is_some()
                && self
                    .ledger
                    .recent(self.verdict_window(host))
                    .any(|(_, open)| {
                        let page = open.headline();
                        Topic::DOWN.matches(page)
                            && page.pattern == Pattern::Outage
                            && reported_half(page)
                            && !self.hosts.has_labels(page, host)
                            // `within` would miss a parent of another owner.
                            && self.domains().scope_filter(&page.scope)(host)
                    })
        };
        let mut late: Vec<_> = hosts.iter().filter(is_late).copied().collect();
        // If the hosts of a further rack have not joined, their own page will include their switch.
        let spreading = self.hosts.contract.spreading(self.now);
        late.retain(|&host| {
            self.wider_zone(host, &spreading).is_none() || !self.has_emergency_behind(host)
        });
        if late.is_empty() {
            return Vec::new();
        }
        let scope = self.scope_of_all(&Topic::DOWN, &late);
        vec![Decision::new(Rule::SharedCause, &Topic::DOWN, scope, late)]
    }

    /// Returns whether rule 3 still counts half of the hosts behind a parent.
    fn has_emergency_behind(&self, parent: TargetIndex) -> bool {
        let (domains, census) = (self.domains(), &self.hosts.contract.census);
        (domains.as_parent(parent))
            .and_then(|own| census.find(&domains.all[own].scope))
            .is_some_and(|own| census[own].is_emergency_with(&[Standing::Gathering]))
    }

    /// Takes over the incidents of other monitors.
    pub fn adopt_offers(&mut self) {
        let (clock, before) = (self.ledger.clock, std::mem::take(&mut self.hosts.heard));
        let mut offers = self.ledger.offers.clone();
        offers.retain(|offer| offer.is_of_hosts() && offer.pattern != Pattern::Restarts);
        let heard = |offer: &Headline| before.get(&offer.id).copied().unwrap_or(clock);
        self.hosts.heard = offers
            .iter()
            .map(|offer| (offer.id.clone(), heard(offer)))
            .collect();
        // A monitor that was away cannot tell the incidents of one scope apart. Each then gets all
        // hosts, and so none ends early.
        for same in offers.chunk_by(|one, other| {
            one.scope == other.scope || one.scope.is_unbounded() && other.scope.is_unbounded()
        }) {
            let found: Vec<_> = same
                .iter()
                .map(|own| self.reconstruct(own, heard(own)))
                .collect();
            for (offer, (decision, opened)) in same.iter().zip(found) {
                let has_verdict = |&host: &TargetIndex| self.hosts.troubles.symptom(host).is_some();
                if (decision.hosts.iter().any(has_verdict) || !decision.removed.is_empty())
                    && let Some(at) = self.ledger.adopt(|own| own.id == offer.id)
                {
                    self.start(at, &decision, opened);
                }
            }
        }
    }

    /// Returns the decision behind another monitor's incident, and its time on this one's clock.
    fn reconstruct(&self, offer: &Headline, heard: Clock) -> (Decision, Clock) {
        let (topic, troubles, clock) = (Topic::of(offer), &self.hosts.troubles, self.ledger.clock);
        let by_wall_clock = clock.saturating_sub(self.step.age_of(offer.opened));
        let is_news = heard > self.ledger.watching + CATCH_UP && heard <= by_wall_clock + MAX_SKEW;
        let opened = if is_news { heard } else { by_wall_clock };
        let is_member = |&host: &TargetIndex| {
            let history = troubles.history(host);
            let is_in_time =
                self.failed_with(offer, opened, host) || !is_news && self.is_undated(host);
            let has_booted = history.boot <= clock + CATCH_UP;
            Topic::of_condition(troubles.condition(host)).as_ref() == Some(&topic)
                && self.hosts.reaches(offer, host)
                && !self.hosts.is_elastic(host)
                && match offer.rule {
                    _ if offer.pattern == Pattern::NeverAnswered => {
                        has_booted
                            && history.past != Past::Answered
                            && !self.step.view.is_unannounced_elsewhere(host)
                    }
                    _ if offer.is_single() => true,
                    Rule::NoneUp | Rule::HalfUnanswered | Rule::Unknown if !is_news => is_in_time,
                    Rule::NoneUp => true,
                    Rule::HalfUnanswered | Rule::StillDown | Rule::Unknown => {
                        is_in_time && has_booted
                    }
                    _ => is_in_time && has_booted && history.past != Past::NeverAnswered,
                }
        };
        let mut hosts = Vec::new();
        if let IncidentScope::Target(id) = &offer.scope {
            hosts.extend(self.fleet().find(id).filter(is_member));
            let machine = hosts.first().map(|&host| self.machine(&topic, host));
            let twins = machine
                .filter(|_| offer.count > 1)
                .map(|_| self.hosts.waiting.select(&topic, |_| true));
            let twins = twins.into_iter().flatten();
            hosts.extend(
                twins
                    .filter(|&own| Some(self.machine(&topic, own)) == machine)
                    .filter(is_member),
            );
        } else {
            let mut candidates = self.hosts.waiting.select(&topic, |_| true);
            // The hosts may be in another incident here. This one must still reach the leader's
            // actions, and survive a failover.
            let is_overdue = (heard + CATCH_UP..heard + MAX_SKEW).contains(&clock)
                && offer.pattern == Pattern::Outage;
            let counts_stale = matches!(offer.rule, Rule::NoneUp | Rule::HalfUnanswered);
            if is_overdue || counts_stale {
                let all = troubles.all.hosts().into_iter();
                candidates.extend(all.filter(|&host| {
                    if troubles.has_never_answered(host) {
                        counts_stale
                    } else {
                        is_overdue
                    }
                }));
            }
            candidates.retain(is_member);
            sort(&mut candidates);
            hosts = self.within(offer, &candidates);
            hosts.retain(|&host| self.hosts.has_labels(offer, host));
            let shared = self.step.view.members_elsewhere(&offer.id);
            if offer.pattern == Pattern::Outage && shared.iter().all(|own| own.is_truncated) {
                let mut all = [self.causes_of(&hosts, &candidates), hosts.clone()].concat();
                sort(&mut all);
                if !self.is_misnamed(&offer.scope, &all) {
                    hosts = all;
                }
            }
        }
        if !offer.absorbs.is_empty() {
            let absorbed = self.ledger.open.iter();
            let absorbed = absorbed.filter(|open| offer.absorbs.contains(&open.headline().id));
            hosts.extend(absorbed.flat_map(OpenIncident::affected));
        }
        sort(&mut hosts);
        let mut decision = Decision::new(offer.rule, &topic, offer.scope.clone(), hosts);
        if is_news && clock < heard + MAX_SKEW && offer.rule.counts_removed() {
            let notified = self.hosts.audience_of(offer);
            decision.removed = self.removed_in(&offer.scope);
            decision.removed.retain(|(_, host)| {
                host.audience.owner == notified.owner && host.audience.severity <= notified.severity
            });
        }
        (decision, opened)
    }

    /// Returns the `candidates` that the search adds to a scope: its parents, and their other hosts.
    fn causes_of(&self, hosts: &[TargetIndex], candidates: &[TargetIndex]) -> Vec<TargetIndex> {
        let domains = self.domains();
        let mut parents: BTreeSet<_> = hosts
            .iter()
            .flat_map(|&own| domains.ancestors(own))
            .collect();
        parents
            .retain(|&own| super::has(candidates, own) && domains.serves_mostly(own, hosts.len()));
        let is_related = |&host: &TargetIndex| {
            domains
                .ancestors(host)
                .chain([host])
                .any(|own| parents.contains(&own))
        };
        candidates.iter().copied().filter(is_related).collect()
    }
}
