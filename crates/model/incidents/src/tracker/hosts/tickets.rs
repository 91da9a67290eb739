//! Tickets for hosts that have never answered, and for hosts that came back unannounced.

use std::collections::BTreeMap;

use heartprobe_fleet::{Fleet, Origin};
use probe_common::index::TargetIndex;

use super::{
    assign::{Assignment, Decision},
    group_of, has, sort,
    waiting::{Need, Stage, Topic},
};
use crate::{
    Headline, IncidentScope, Pattern, Rule,
    tracker::{
        Clock,
        contract::is_emergency,
        open::Subject,
        thresholds::{BACKOFF_QUIET, MAX_SKEW, MAX_TYPOS, MIN_SHARED_HOSTS},
    },
};

/// The hosts that no ticket of restarts counts yet, by their keys.
#[derive(Debug, Default)]
pub(super) struct Restarts {
    /// Since when unannounced hosts have been without a symptom.
    expected: BTreeMap<u64, Clock>,
    back: BTreeMap<u64, Clock>,
    has_news: bool,
}

impl Restarts {
    pub fn expect(&mut self, fleet: &Fleet, host: TargetIndex, clock: Clock) {
        (self.expected).extend(
            fleet
                .target(host)
                .map(|target| (fleet.key_of(target), clock)),
        );
    }

    pub fn note_up(&mut self, fleet: &Fleet, host: TargetIndex, clock: Clock) {
        let target = fleet.target(host).filter(|_| !self.expected.is_empty());
        if let Some((key, _)) =
            target.and_then(|own| self.expected.remove_entry(&fleet.key_of(own)))
        {
            self.back.insert(key, clock);
            self.has_news = true;
        }
    }
}

impl Assignment<'_> {
    pub fn unanswered(&self) -> Vec<TargetIndex> {
        self.hosts.waiting.select(&Topic::DOWN, |own| {
            own.need == Need::NeverAnswered && own.stage > Stage::Gathering
        })
    }

    /// Rule 3, for the scopes that the search finds among hosts that have never answered.
    pub fn unanswered_scopes(&self) -> Vec<Decision> {
        let hosts = self.unanswered();
        if hosts.len() < MIN_SHARED_HOSTS as usize {
            return Vec::new();
        }
        let findings = self.find(&Topic::DOWN, &hosts).0.into_iter();
        let findings = findings.filter(|own| is_emergency(own.hosts.len() as u32, own.size));
        findings
            .map(|own| Decision::of(Rule::HalfUnanswered, &Topic::DOWN, own))
            .collect()
    }

    /// A few new hosts in the configuration file alert by name, and all others share a ticket.
    pub fn never_answered(&self) -> Vec<Decision> {
        let mut stale = self.unanswered();
        if stale.is_empty() {
            return Vec::new();
        }
        let mut written = stale.clone();
        written.retain(|&host| {
            (self.fleet().target(host)).is_some_and(|target| target.origin == Origin::Configured)
        });
        let decide = |scope, hosts| Decision::new(Rule::NeverAnswered, &Topic::DOWN, scope, hosts);
        let mut typos = self.machines(&Topic::DOWN, &written);
        if typos.len() > MAX_TYPOS {
            typos.clear();
        } else {
            stale.retain(|&host| !has(&written, host));
        }
        let typos = typos
            .into_iter()
            .map(|hosts| decide(self.scope_of_machine(&hosts), hosts));
        typos.chain([decide(IncidentScope::Fleet, stale)]).collect()
    }

    /// Counts the hosts that came back in a ticket of their group. The ticket holds no host back.
    pub fn report_restarts(&mut self) {
        let (fleet, clock, restarts) = (self.fleet(), self.ledger.clock, &mut self.hosts.restarts);
        restarts
            .expected
            .retain(|_, since| clock < *since + MAX_SKEW);
        if !std::mem::take(&mut restarts.has_news) {
            return;
        }
        restarts
            .back
            .retain(|_, since| clock < *since + BACKOFF_QUIET);
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for host in self
            .hosts
            .restarts
            .back
            .keys()
            .filter_map(|&key| fleet.find_key(key))
        {
            let key = (group_of(fleet, host), self.hosts.audience(host).owner);
            groups.entry(key).or_default().push(host);
        }
        for ((group, _), mut hosts) in groups {
            sort(&mut hosts);
            let scope = IncidentScope::label("group", group);
            let fits = |own: &Headline| {
                (own.pattern, &own.scope) == (Pattern::Restarts, &scope)
                    && self.hosts.reaches(own, hosts[0])
            };
            let known = self
                .ledger
                .open
                .iter()
                .rposition(|open| fits(open.headline()));
            let at = match known.or_else(|| self.ledger.adopt(fits)) {
                Some(at) => at,
                None if hosts.len() < MIN_SHARED_HOSTS as usize => continue,
                None => {
                    let draft = self.draft(&Decision::new(
                        Rule::Restarts,
                        &Topic::DOWN,
                        scope,
                        hosts.clone(),
                    ));
                    self.ledger.create_distinct(draft)
                }
            };
            let open = &mut self.ledger.open[at];
            open.wave.last_arrival = Some(clock);
            for target in hosts.iter().filter_map(|&host| fleet.target(host)) {
                let key = fleet.key_of(target);
                self.hosts.restarts.back.remove(&key);
                open.edit().repeats += u32::from(open.add(Subject::Key(key), key, clock));
                open.edit().repeated = self.step.time;
                open.note_target(fleet, target);
            }
        }
    }
}
