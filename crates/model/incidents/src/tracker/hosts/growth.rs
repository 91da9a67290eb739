//! Incidents that succeed others. A pager notifies only of a new identity, so news needs a new incident.

use std::{cmp::Reverse, time::Duration};

use probe_common::index::TargetIndex;

use super::{
    SIMULTANEOUS,
    assign::{Assignment, has_any},
    interval_of,
    rate::is_unusual,
    sort,
    waiting::Topic,
};
use crate::{
    Headline, IncidentScope, Pattern,
    search::Finding,
    text::{names, number},
    tracker::{
        Clock,
        ledger::BURST,
        open::{OpenIncident, REFERENCES},
    },
};

/// Growth within a wave pages at most once in this many intervals.
const PAGE_INTERVAL: u32 = 24;

/// After this many consecutive incidents within a wider scope, the next incident gets the wider scope.
const LEAST_EARLIER: usize = 2;

/// This many hosts that fail one by one within a wave have a common cause, even if they share nothing.
const LEAST_TRICKLE: usize = 8;

/// Fewer than one in so many hosts of a scope are a sliver of it.
const SLIVER: u32 = 20;

/// Slivers of this many scopes at once have no cause in those scopes.
const LEAST_SLIVERS: usize = 3;

/// How many hosts an overflow names.
const OVERFLOW_NAMES: usize = 10;

/// A scope, and the open incidents within it that a new one includes.
type Wider = (IncidentScope, Vec<usize>);

impl Assignment<'_> {
    /// Opens the incident of a wider scope, if new hosts continue failures that have incidents already. Returns whether it did.
    pub fn widen(&mut self, topic: &Topic, new: &[TargetIndex], is_shared: bool) -> bool {
        let wider = match topic.service {
            _ if !topic.kind.is_outage() => None,
            _ if !is_shared => self.trickle(topic, new),
            Some(_) => self.deploy(topic, new),
            None => self.cascade(topic, new),
        };
        let Some((scope, earlier)) = wider.filter(|_| self.ledger.has_room(self.step, false))
        else {
            return false;
        };
        let hosts = self.union(&earlier, new);
        let absorbs = earlier
            .iter()
            .take(REFERENCES)
            .map(|&at| self.ledger.open[at].headline().id.clone());
        let mut draft = Headline {
            absorbs: absorbs.collect(),
            ..self.draft(topic, scope, &hosts)
        };
        if is_shared && topic.service.is_none() && self.dead_parent(topic, &hosts).is_none() {
            let scopes = earlier
                .iter()
                .map(|&at| self.ledger.open[at].headline().scope_text());
            draft.cause = format!("spreading after {}", names(scopes, LEAST_EARLIER));
        }
        self.create(draft, &hosts);
        true
    }

    /// Returns new hosts together with those of earlier incidents.
    fn union(&self, earlier: &[usize], new: &[TargetIndex]) -> Vec<TargetIndex> {
        let members = earlier
            .iter()
            .flat_map(|&at| self.ledger.open[at].affected());
        let mut hosts: Vec<_> = members.chain(new.iter().copied()).collect();
        sort(&mut hosts);
        hosts
    }

    /// Returns the scope in which single hosts fail one after another, and their incidents.
    fn trickle(&self, topic: &Topic, new: &[TargetIndex]) -> Option<Wider> {
        let (clock, window) = (self.ledger.clock, self.wave_time(topic, new[0]));
        let mut earlier = self.outages(topic, |open| {
            open.is_live(clock, window) && open.headline().is_single()
        });
        if earlier.len() < LEAST_EARLIER {
            return None;
        }
        let all = self.union(&earlier, new);
        let found = self.ask(topic, &all).0;
        if let Some(found) = found.into_iter().find(|found| has_any(new, &found.hosts)) {
            earlier.retain(|&at| self.ledger.open[at].has_any(&found.hosts));
            return (earlier.len() >= LEAST_EARLIER).then_some((found.scope, earlier));
        }
        let (count, hosts) = (earlier.len() + 1, self.domains().hosts);
        (count >= LEAST_TRICKLE
            && is_unusual(count, self.hosts.rate.expected(hosts, window, clock)))
        .then(|| (self.common_finding(all).scope, earlier))
    }

    /// Returns the group through which a deploy goes on, whatever its first hosts shared, and the incidents that it has caused.
    fn deploy(&self, topic: &Topic, new: &[TargetIndex]) -> Option<Wider> {
        let (clock, window) = (self.ledger.clock, self.batch_time(topic, new[0]));
        let earlier = self.outages(topic, |open| {
            open.is_live(clock, window) && open.headline().scope != IncidentScope::Other
        });
        let all = self.union(&earlier, new);
        (all.len() >= new.len() + LEAST_EARLIER).then(|| {
            (
                self.group_of_all(&all).unwrap_or(IncidentScope::Fleet),
                earlier,
            )
        })
    }

    /// Returns the narrowest scope whose parts fail one after another, and their incidents.
    fn cascade(&self, topic: &Topic, new: &[TargetIndex]) -> Option<Wider> {
        let (clock, interval) = (self.ledger.clock, interval_of(self.fleet(), new[0]));
        let window = self.batch_time(topic, new[0]);
        let earlier = self.outages(topic, |open| {
            // Scopes that fail at the same moment were searched together, and found to be separate.
            open.is_live(clock, window * LEAST_EARLIER as u32 + interval)
                && clock > open.began + interval * SIMULTANEOUS
                && !open.headline().is_single()
                && !open.headline().scope.is_unbounded()
        });
        let domains = self.domains();
        let candidate = |&at: &usize| {
            let common = self.common_finding(self.union(&[at], new));
            let extent = domains.extent(&common.scope);
            let mut inside = earlier.clone();
            inside.retain(|&at| {
                self.ledger.open[at]
                    .affected()
                    .all(|host| domains.contains(&extent, host))
            });
            let open = || inside.iter().map(|&at| &self.ledger.open[at]);
            let is_cascade = (inside.len() >= LEAST_EARLIER
                || open().any(|open| open.wave.has_parts))
                && open().any(|open| open.is_live(clock, window))
                && common.scope != IncidentScope::Fleet;
            is_cascade.then_some((common.size, (common.scope, inside)))
        };
        let narrowest = earlier
            .iter()
            .filter_map(candidate)
            .min_by_key(|(size, _)| *size);
        narrowest.map(|(_, wider)| wider)
    }

    fn group_of_all(&self, hosts: &[TargetIndex]) -> Option<IncidentScope> {
        let fleet = self.fleet();
        let mut groups = hosts
            .iter()
            .filter_map(|&host| Some(&fleet.group_of(fleet.target(host)?).name));
        let first = groups.next()?;
        groups
            .all(|group| group == first)
            .then(|| IncidentScope::label("group", first))
    }

    /// Puts hosts for which there is no room into the incident `other`.
    pub fn overflow(&mut self, topic: &Topic, hosts: &[TargetIndex]) {
        let Some(severity) = hosts
            .iter()
            .map(|&host| self.severity(topic.kind, host))
            .max()
        else {
            return;
        };
        let fits = |open: &OpenIncident| {
            let own = open.headline();
            own.scope == IncidentScope::Other && own.severity >= severity && !open.wave.is_absorbed
        };
        if let Some(&at) = self.outages(topic, fits).first() {
            self.join(at, hosts);
        } else {
            let draft = Headline {
                cause: self.newest(hosts),
                ..self.draft(topic, IncidentScope::Other, hosts)
            };
            self.create(draft, hosts);
        }
    }

    /// Moves several findings that each have only a sliver of their scope into the overflow, with the single hosts. Hosts that are slow or
    /// lossy all over a large fleet seem to be in some sites only, while the others are still being judged.
    pub fn overflow_scattered(
        &mut self,
        topic: &Topic,
        findings: &mut Vec<Finding>,
        singles: &mut Vec<TargetIndex>,
        due: &[TargetIndex],
    ) {
        let is_sliver = |finding: &Finding| SLIVER * (finding.hosts.len() as u32) < finding.size;
        if findings.iter().filter(|finding| is_sliver(finding)).count() < LEAST_SLIVERS {
            return;
        }
        let slivers = findings.extract_if(.., |finding| is_sliver(finding));
        let mut hosts: Vec<_> = slivers.flat_map(|finding| finding.hosts).collect();
        hosts.append(singles);
        sort(&mut hosts);
        if has_any(&hosts, due) {
            self.overflow(topic, &hosts);
        }
    }

    fn newest(&self, hosts: &[TargetIndex]) -> String {
        let mut hosts = hosts.to_vec();
        hosts.sort_by_key(|&host| Reverse(self.hosts.troubles.symptom(host).map(|own| own.since)));
        format!("newest: {}", self.names(&hosts, OVERFLOW_NAMES))
    }

    /// Opens successors for the incidents that have grown far beyond their page, and for overflows with hosts that no page has named.
    pub fn page_growth(&mut self) {
        let clock = self.ledger.clock;
        for at in 0..self.ledger.open.len() {
            let open = &self.ledger.open[at];
            if !open.wave.has_grown || open.is_new || !open.headline().is_of_hosts() {
                continue;
            }
            let Some((due, news)) = self.news(open) else {
                self.ledger.open[at].wave.has_grown = false;
                continue;
            };
            if !self.ledger.is_due(due) {
                self.ledger.open[at].review_at(due.max(clock));
                continue;
            }
            let (earlier, hosts): (_, Vec<_>) = (open.headline(), open.affected().collect());
            let draft = self.draft(&Topic::of(earlier), earlier.scope.clone(), &hosts);
            let (pattern, severity) = match earlier.pattern {
                Pattern::Outage => (Pattern::Outage, draft.severity.max(earlier.severity)),
                ticket => (ticket, earlier.severity),
            };
            let cause = match pattern.ticket() {
                Some(ticket) => ticket.to_owned(),
                // Alert rules select by the measurement of a milder symptom.
                None if earlier.kind.is_outage() => news,
                None => draft.cause.clone(),
            };
            let (absorbs, wave) = (vec![earlier.id.clone()], open.wave);
            let next = self.create(
                Headline {
                    pattern,
                    severity,
                    cause,
                    absorbs,
                    ..draft
                },
                &hosts,
            );
            // A successor is no new arrival.
            self.ledger.open[next].wave.last_arrival = wave.last_arrival;
            self.ledger.open[next].wave.has_parts = wave.has_parts;
        }
    }

    /// Returns when an incident needs a successor, and what that one says.
    fn news(&self, open: &OpenIncident) -> Option<(Clock, String)> {
        let headline = open.headline();
        let arrival = open.wave.last_arrival?;
        if headline.scope == IncidentScope::Other {
            let unnamed = open
                .hosts()
                .filter(|(_, member)| member.is_affected && member.joined > open.began);
            let unnamed: Vec<_> = unnamed.map(|(host, _)| host).collect();
            let is_news =
                headline.kind.is_outage() && !open.wave.is_absorbed && !unnamed.is_empty();
            return is_news.then(|| (arrival.max(open.began + BURST), self.newest(&unnamed)));
        }
        // A page that names the dead parent has said all there is to say.
        let can_grow = !headline.is_single()
            && headline.pattern != Pattern::Restarts
            && open.incident.evidence.parent.is_none();
        let interval = open
            .affected()
            .next()
            .map_or(Duration::ZERO, |host| interval_of(self.fleet(), host));
        (can_grow && open.has_outgrown_its_page()).then(|| {
            (
                arrival.max(open.began + interval * PAGE_INTERVAL),
                format!("was {}", number(open.paged)),
            )
        })
    }
}
