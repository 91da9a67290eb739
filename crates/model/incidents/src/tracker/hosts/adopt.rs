//! Takes over the incidents of other monitors. They announce only headlines, so each monitor finds the members itself.

use std::time::Duration;

use probe_common::index::TargetIndex;

use super::{assign::Assignment, sort, troubles::Trouble, waiting::Topic};
use crate::{Headline, IncidentScope, Pattern, tracker::open::OpenIncident};

/// A host can belong to an incident that opened this much before its verdict. For as long after an interruption, a monitor does
/// not trust the times of its verdicts.
const SLACK: Duration = Duration::from_mins(1);

impl Assignment<'_> {
    pub fn adopt_offers(&mut self) {
        let offers = self
            .ledger
            .offers
            .iter()
            .filter(|offer| offer.is_of_hosts());
        let offers: Vec<_> = offers.cloned().collect();
        let mut rest = &offers[..];
        while let [first, ..] = rest {
            // A monitor that was away cannot tell the waves of one scope apart. Each then gets all hosts, and so none ends early.
            let is_same = |other: &&Headline| {
                other.scope == first.scope
                    || other.scope.is_unbounded() && first.scope.is_unbounded()
            };
            let same;
            (same, rest) = rest.split_at(rest.iter().take_while(is_same).count());
            let members: Vec<_> = same.iter().map(|offer| self.members_of(offer)).collect();
            for (offer, hosts) in same.iter().zip(members) {
                let is_confirmed = hosts
                    .iter()
                    .any(|&host| self.hosts.troubles.symptom(host).is_some());
                if is_confirmed && let Some(at) = self.ledger.adopt(|own| own.id == offer.id) {
                    self.start(at, &hosts);
                }
            }
        }
        self.place_orphans();
    }

    fn members_of(&self, offer: &Headline) -> Vec<TargetIndex> {
        let (topic, troubles) = (Topic::of(offer), &self.hosts.troubles);
        let is_fresh = self.step.age_of(offer.opened) <= SLACK;
        let waiting = self.hosts.waiting.of(&topic).filter(|&(host, own)| {
            let is_undated = own.is_orphan
                || own.since.unwrap_or(self.ledger.clock) <= self.ledger.interrupted + SLACK;
            let is_in_time = troubles.symptom(host).map_or(is_fresh, |symptom| {
                Duration::from_millis(symptom.since.saturating_sub(offer.opened)) <= SLACK
            });
            let is_booting = !own.is_alone
                && own
                    .hold
                    .is_some_and(|hold| hold > self.ledger.clock + SLACK);
            match offer.pattern {
                Pattern::NeverAnswered => troubles.has_never_answered(host) || is_undated,
                Pattern::Restarts => troubles.get(host).is_some_and(Trouble::may_be_restart),
                _ => is_undated || is_in_time && !is_booting,
            }
        });
        let mut hosts: Vec<_> = waiting.map(|(host, _)| host).collect();
        if let IncidentScope::Target(id) = &offer.scope {
            // The host may already be in a wider incident here. The incident that names it must still continue after a failover.
            let has_symptom = |&host: &TargetIndex| {
                (troubles.symptom(host))
                    .is_some_and(|own| (own.kind, &own.service) == (topic.kind, &topic.service))
            };
            hosts = self
                .fleet()
                .find(id)
                .filter(has_symptom)
                .into_iter()
                .collect();
        }
        let mut hosts = self.within(offer, &hosts);
        if !offer.absorbs.is_empty() {
            let absorbed = (self.ledger.open.iter())
                .filter(|open| offer.absorbs.contains(&open.headline().id));
            hosts.extend(absorbed.flat_map(OpenIncident::affected));
        }
        sort(&mut hosts);
        hosts
    }

    /// Moves the hosts whose incident another monitor has ended into an open one that covers them, so that they do not page again.
    fn place_orphans(&mut self) {
        for topic in self.hosts.waiting.topics() {
            let orphans = self
                .hosts
                .waiting
                .of(&topic)
                .filter(|(_, own)| own.is_orphan);
            let mut orphans: Vec<_> = orphans.map(|(host, _)| host).collect();
            if orphans.is_empty() {
                continue;
            }
            for at in self.outages(&topic, |open| open.recovered.is_none()) {
                let hosts = self.within(self.ledger.open[at].headline(), &orphans);
                orphans.retain(|host| hosts.binary_search(host).is_err());
                self.join(at, &hosts);
                let open = &mut self.ledger.open[at];
                open.paged += hosts.len() as u32;
            }
        }
    }
}
