//! Incidents of hosts that are in service, but lossy, slow, flapping or disputed. These symptoms
//! appear gradually, so an incident takes in further hosts of its scope for as long as it lasts.

use super::{
    assign::{Assignment, Decision},
    has, interval_of, sort,
    waiting::{Stage, Topic},
};
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern, Rule,
    search::Finding,
    tracker::{
        Clock,
        thresholds::{FLOOD_HOSTS, MEMORY, MIN_PARTIAL_SCOPES, OUTAGE_INTERVALS},
    },
};

impl Assignment<'_> {
    /// Holds back the symptoms of hosts whose incident has said that they went down repeatedly.
    pub fn hold_after_flaps(&mut self) {
        for (&host, own) in &mut self.hosts.waiting.hosts {
            for flap in self
                .hosts
                .flaps
                .iter()
                .filter(|_| !own.topic.kind.is_outage())
            {
                let until = flap.explains_until(own.topic.kind, self.step);
                if until > own.hold && has(&flap.hosts, host) {
                    own.hold = until;
                }
            }
        }
    }

    pub fn milder_symptoms(&self, topic: &Topic) -> Vec<Decision> {
        let due = self
            .hosts
            .waiting
            .select(topic, |own| own.stage > Stage::Gathering);
        if due.is_empty() {
            return Vec::new();
        }
        let bad = (self.hosts.waiting).select(topic, |own| {
            own.stage > Stage::Gathering || own.hold <= self.now
        });
        let (mut findings, mut lone) = self.find(topic, &bad);
        let decide = |scope, hosts| Decision::new(Rule::Immediate, topic, scope, hosts);
        // If several scopes are each under 5 % affected, blame none.
        let is_sparse = |finding: &Finding| 20 * (finding.hosts.len() as u32) < finding.size;
        let is_scattered =
            findings.iter().filter(|own| is_sparse(own)).count() >= MIN_PARTIAL_SCOPES;
        let mut decisions = Vec::new();
        if is_scattered || lone.len() > FLOOD_HOSTS.max(self.step.settings.max_open) {
            let sparse = findings.extract_if(.., |own| is_scattered && is_sparse(own));
            lone.extend(sparse.flat_map(|finding| finding.hosts));
            sort(&mut lone);
            decisions.push(decide(IncidentScope::Other, std::mem::take(&mut lone)));
        }
        decisions.extend(
            findings
                .into_iter()
                .map(|own| Decision::of(Rule::Immediate, topic, own)),
        );
        let open = self.ledger.open.iter().filter(|open| {
            let own = open.headline();
            topic.matches(own) && !own.is_single() && open.takes_hosts()
        });
        let mut open: Vec<_> = open
            .filter(|open| open.headline().scope != IncidentScope::Other)
            .collect();
        open.sort_by_key(|open| open.headline().total);
        for hosts in self.machines(topic, &lone) {
            let wider = open.iter().find(|open| {
                !open.has_any(&hosts) && self.within(open.headline(), &hosts) == hosts
            });
            let wider = wider.map(|open| open.headline().scope.clone());
            decisions.push(decide(
                wider.unwrap_or_else(|| self.scope_of_machine(&hosts)),
                hosts,
            ));
        }
        decisions.retain(|own| own.hosts.iter().any(|&host| has(&due, host)));
        decisions
    }

    /// Returns the last open incident with the scope and the owner of a draft.
    pub fn same_scope(&self, draft: &Headline, fits: impl Fn(&Headline) -> bool) -> Option<usize> {
        let (topic, owner) = (Topic::of(draft), self.hosts.audience_of(draft).owner);
        self.ledger.open.iter().rposition(|open| {
            let own = open.headline();
            (own.pattern, &own.scope) == (draft.pattern, &draft.scope)
                && topic.matches(own)
                && !open.wave.is_absorbed
                && self.hosts.audience_of(own).owner == owner
                && fits(own)
        })
    }

    /// Returns the open incident that stands for a draft. An outage has none: it must page.
    pub fn standing_incident(&self, draft: &Headline) -> Option<usize> {
        if draft.kind.is_outage() && draft.pattern == Pattern::Outage {
            return None;
        }
        self.same_scope(draft, |own| {
            own.severity >= draft.severity
                && own
                    .labels
                    .iter()
                    .all(|(name, value)| draft.labels.get(name) == Some(value))
        })
    }

    /// Opens a successor for each incident that has grown far beyond its first message, and for
    /// stale inventory that has grown at all. Returns when the next one is due.
    pub fn report_growth(&mut self) -> Option<Clock> {
        let mut timers = Vec::new();
        for at in 0..self.ledger.open.len() {
            let open = &self.ledger.open[at];
            let earlier = open.headline();
            let is_stale =
                (earlier.kind, earlier.pattern) == (IncidentKind::Down, Pattern::NeverAnswered);
            let has_grown = if is_stale {
                !open.is_new && (open.incident.has_grown() || open.count() > open.incident.affected)
            } else {
                !earlier.kind.is_outage()
                    && !earlier.is_single()
                    && earlier.scope != IncidentScope::Other
                    && open.has_outgrown_its_page()
            };
            let Some(host) = has_grown.then(|| open.affected().next()).flatten() else {
                continue;
            };
            let due = open.began + interval_of(self.fleet(), host) * 2 * OUTAGE_INTERVALS;
            let (due, rule) = if is_stale {
                (open.opened + MEMORY, Rule::NeverAnswered)
            } else {
                (due, Rule::Immediate)
            };
            let due = due.max(open.wave.last_arrival.unwrap_or_default());
            if due > self.now {
                timers.push(due);
                continue;
            }
            let (scope, hosts) = (earlier.scope.clone(), open.affected().collect());
            let decision = Decision::new(rule, &Topic::of(earlier), scope, hosts);
            let mut draft = self.draft(&decision);
            draft.severity = draft.severity.max(earlier.severity);
            draft.absorbs = vec![earlier.id.clone()];
            let next = self.ledger.create_distinct(draft);
            self.start(next, &decision, self.ledger.clock);
        }
        timers.into_iter().min()
    }
}
