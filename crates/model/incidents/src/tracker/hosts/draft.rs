//! Writes the headline and the evidence of a new incident of hosts.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use probe_common::index::TargetIndex;

use super::{
    assign::{Assignment, Decision},
    has,
    waiting::Topic,
};
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern, Reference, Rule, ServiceFault, Severity, text,
    tracker::{
        contract::Standing,
        open::{OpenIncident, REFERENCES},
        thresholds::MAX_NAMES,
    },
};

impl Assignment<'_> {
    /// Returns the headline for the hosts of one owner, without an id.
    pub fn draft(&self, decision: &Decision) -> Headline {
        let Decision {
            rule,
            topic,
            scope,
            hosts,
            ..
        } = decision;
        let (kind, step, domains) = (topic.kind, self.step, self.domains());
        let removed = || decision.removed.iter().map(|(_, host)| host);
        let measured = step
            .view
            .measure(kind, hosts)
            .filter(|_| *scope != IncidentScope::Other);
        let usual = measured.and_then(|measured| measured.severity(scope));
        let usual = usual.unwrap_or(kind.default_severity());
        let severities = hosts
            .iter()
            .map(|&host| step.settings.severity(self.fleet(), host, kind, usual));
        let severities = severities.chain(removed().map(|host| host.audience.severity));
        let severity = severities.max().unwrap_or(Severity::Info);
        let (pattern, severity) = match (rule, scope) {
            (Rule::Restarts, _) => (Pattern::Restarts, severity.min(Severity::Warning)),
            (Rule::NeverAnswered, IncidentScope::Fleet) => {
                (Pattern::NeverAnswered, severity.min(Severity::Warning))
            }
            _ => (Pattern::Outage, severity),
        };

        let (extent, mut inside) = (domains.extent(scope), hosts.clone());
        inside.retain(|&host| scope.is_unbounded() || domains.contains(&extent, host));
        let count = (hosts.len() + removed().len()) as u32;
        let total = match scope {
            IncidentScope::Target(_) => 1,
            IncidentScope::Other => 0,
            _ => domains.size(&extent) + count - inside.len() as u32 - self.replaced(decision),
        };
        let count = if total > 1 { count.min(total) } else { count };
        // A dead parent outside the scope would take the scope's own labels away.
        let mut labels =
            self.shared_labels(if inside.is_empty() { hosts } else { &inside }, decision);
        if pattern != Pattern::Outage || !kind.is_outage() {
            // Any host of the scope may join later.
            let shared = domains.shared_labels(&extent);
            labels.retain(|name, _| {
                shared.contains_key(name) || step.settings.owner_label.as_ref() == Some(name)
            });
        }
        if let IncidentScope::Target(id) = scope {
            labels.insert("target".to_owned(), id.target.to_string());
        }
        let service = topic.service.as_deref().map(str::to_owned);
        labels.extend(
            service
                .clone()
                .map(|service| ("service".to_owned(), service)),
        );
        let cause = pattern.ticket().map(str::to_owned);
        let cause = cause.or_else(|| measured.map(|measured| measured.to_string()));
        let symptoms = hosts
            .iter()
            .filter_map(|&host| self.hosts.troubles.symptom(host));
        let times = symptoms
            .map(|own| own.since)
            .chain(removed().map(|host| host.since));
        Headline {
            service,
            total,
            count,
            cause: cause.unwrap_or_else(|| self.cause_with_services(decision, total)),
            labels,
            pattern,
            rule: *rule,
            ..Headline::draft(
                kind,
                scope.clone(),
                severity,
                times.fold(step.time, u64::min),
                step.time,
            )
        }
    }

    /// Returns the labels that these hosts and the removed ones of a decision share, with `group`.
    fn shared_labels(
        &self,
        hosts: &[TargetIndex],
        decision: &Decision,
    ) -> BTreeMap<String, String> {
        let mut removed = decision.removed.iter().map(|(_, host)| &host.labels);
        let mut shared = match hosts {
            [] => removed.next().cloned().unwrap_or_default(),
            _ => self.domains().labels_of(hosts),
        };
        for labels in removed {
            shared.retain(|name, value| labels.get(name) == Some(value));
        }
        shared
    }

    /// Returns how many removed hosts of a decision already have a replacement in its scope.
    fn replaced(&self, decision: &Decision) -> u32 {
        let (hosts, domains) = (&*self.hosts, self.domains());
        let extent = domains.extent(&decision.scope);
        let troubled = hosts
            .troubles
            .iter()
            .map(|(host, own)| (host, own.history.boot));
        let unjudged = hosts
            .inventory
            .unjudged
            .iter()
            .filter(|own| hosts.troubles.get(own.0).is_none());
        let new = troubled
            .chain(unjudged.map(|own| (own.0, own.2)))
            .filter(|&(host, boot)| {
                !boot.is_zero()
                    && hosts.contract.census.standing(host) != Standing::Stale
                    && domains.contains(&extent, host)
            });
        new.take(decision.removed.len()).count() as u32
    }

    fn cause_with_services(&self, decision: &Decision, total: u32) -> String {
        let cause = self.cause(decision, total).unwrap_or_default();
        let owed = decision
            .hosts
            .iter()
            .flat_map(|&host| self.hosts.troubles.owed_services(host));
        let mut owed: BTreeSet<_> = owed.collect();
        let has_probe = owed.remove(ServiceFault::PROBE);
        // The verdict on a host names only the first service that died there.
        let is_telling = !decision.is_single()
            || has_probe
            || owed.len() == 1 && owed.iter().all(|name| cause.contains(name));
        if owed.is_empty() || is_telling && decision.topic.service.is_some() {
            return cause;
        }
        let verb = if owed.len() == 1 { "is" } else { "are" };
        let dead = format!(
            "{} {verb} dead",
            text::names(owed.into_iter().map(str::to_owned), MAX_NAMES)
        );
        if is_telling && !cause.is_empty() {
            format!("{cause}; {dead}")
        } else {
            dead
        }
    }

    fn cause(&self, decision: &Decision, total: u32) -> Option<String> {
        let Decision { topic, hosts, .. } = decision;
        let parent = self
            .dead_parent(topic, hosts)
            .and_then(|(own, _)| self.fleet().target(own));
        Some(match (&decision.scope, decision.rule, parent) {
            (IncidentScope::Other, ..) => format!("newest: {}", self.names(decision)),
            (.., Some(parent)) => format!("behind {}", parent.label()),
            (IncidentScope::Target(id), ..) => {
                // With the other kinds the verdict is `up`, and its cause says nothing.
                let is_telling = topic.kind.is_outage() || topic.kind == IncidentKind::Slow;
                let cause = self.step.view.cause(self.fleet().find(id)?);
                cause.filter(|_| is_telling)?.to_string()
            }
            (_, Rule::NoneUp, _) => "no host of the group has been up for five minutes".to_owned(),
            _ if !decision.removed.is_empty() => format!(
                "{}{}; {} removed from the inventory while down",
                text::NAMELY,
                self.names(decision),
                text::number(decision.removed.len() as u32)
            ),
            _ if topic.kind == IncidentKind::Down
                && (hosts.iter()).all(|&host| self.hosts.troubles.history(host).is_new()) =>
            {
                let names = (hosts.len() <= MAX_NAMES).then(|| self.names(decision));
                names.map_or_else(
                    || "none of them has answered yet".to_owned(),
                    |names| format!("no answer yet from {names}"),
                )
            }
            _ => {
                let (count, total) = (hosts.len(), total as usize);
                let is_part = 2 * count < total || count <= MAX_NAMES && count < total;
                let names = (topic.kind.is_outage() && is_part).then(|| self.names(decision));
                format!("{}{}", text::NAMELY, names?)
            }
        })
    }

    /// Names the hosts that are news, and among them first those that may wait the least.
    fn names(&self, decision: &Decision) -> String {
        let fleet = self.fleet();
        let mut targets: Vec<_> = decision
            .hosts
            .iter()
            .filter_map(|&host| Some((host, fleet.target(host)?)))
            .collect();
        targets.sort_by_cached_key(|&(host, target)| {
            let class = fleet.class_of(target);
            // The host that stayed down must not be lost among those that are rebooting.
            let deadline =
                (decision.rule == Rule::Backoff).then(|| Some(self.hosts.deadline(host)?.0));
            let deadline = deadline.flatten().unwrap_or(Duration::MAX);
            let is_news = self.hosts.waiting.get(host).is_some();
            (
                Reverse(is_news),
                deadline,
                class.incident_after + class.incident_backoff,
            )
        });
        let name = |at: usize| match targets.get(at) {
            Some((_, target)) => target.label().to_string(),
            None => decision.removed[at - targets.len()].1.id.target.to_string(),
        };
        text::names(
            (0..targets.len() + decision.removed.len()).map(name),
            MAX_NAMES,
        )
    }

    /// Rule 4: adds how many hosts of the scope are down in all. For one host that is its group.
    pub fn add_total(&self, draft: &mut Headline, own: &Decision, whole: &Decision) {
        use Standing::{Announced, Pending, Stale, Unannounced, Unanswered};
        let (census, number) = (&self.hosts.contract.census, text::number);
        if let IncidentScope::Target(id) = &own.scope {
            let name = &id.group;
            let group = census.find(&IncidentScope::label("group", name));
            if let Some(group) = group.map(|at| &census[at]).filter(|own| own.listed() > 1) {
                let troubles = self
                    .hosts
                    .troubles
                    .iter()
                    .take_while(|_| group.count(&[Pending]) > 0);
                let booting = troubles.filter(|&(host, own)| {
                    census.standing(host) == Pending
                        && own.is_out()
                        && own.history.is_new()
                        && super::group_of(self.fleet(), host) == &**name
                });
                let down = group
                    .count(&[Unannounced, Unanswered, Announced, Stale])
                    .max(1)
                    + booting.count() as u32;
                let down = down.min(group.listed());
                draft.tally = format!(
                    "now {} of {} down in {name}",
                    number(down),
                    number(group.listed())
                );
            }
        } else {
            let domains = self.domains();
            let is_in_scope = domains.scope_filter(&own.scope);
            let others = self.hosts.troubles.iter().filter(|&(host, trouble)| {
                (trouble.is_out() || census.standing(host) == Announced || has(&whole.hosts, host))
                    && is_in_scope(host)
                    && !has(&own.hosts, host)
            });
            let removed = (whole.removed.len() - own.removed.len()) as u32;
            draft.down = draft.count + removed + others.count() as u32;
            draft.total += removed * u32::from(own.scope != IncidentScope::Other);
            let total = Some(draft.total).filter(|&total| total > 0);
            draft.down = total.map_or(draft.down, |total| draft.down.min(total));
            if draft.down > draft.count || total.is_none() {
                let total = total.unwrap_or(domains.hosts).max(draft.down);
                draft.tally = format!("now {} of {} down", number(draft.down), number(total));
                if let Some(label) = &self.step.settings.owner_label
                    && draft.total > 0
                    && (removed > 0 || whole.hosts.iter().any(|&host| !has(&own.hosts, host)))
                {
                    let owner = draft.labels.get(label).map_or_else(
                        || format!("without {label}"),
                        |owner| format!("with {label}={owner}"),
                    );
                    draft.tally = format!(
                        "{}{}{} {owner}",
                        draft.tally,
                        text::INCLUDING,
                        number(draft.count)
                    );
                }
            }
        }
        // Alert rules show the cause, also those that users have copied from an earlier release.
        let parts = [&*draft.cause, &draft.tally]
            .into_iter()
            .filter(|part| !part.is_empty());
        draft.cause = parts.collect::<Vec<_>>().join("; ");
    }

    /// Returns the outermost dead parent that cuts off most of these hosts, and how many.
    pub fn dead_parent(&self, topic: &Topic, hosts: &[TargetIndex]) -> Option<(TargetIndex, u32)> {
        if topic.kind != IncidentKind::Down {
            return None;
        }
        let fleet = self.fleet();
        let is_down = |parent: &Option<TargetIndex>| {
            parent.is_some_and(|parent| self.hosts.troubles.is_down(parent))
        };
        let mut classes: BTreeMap<_, u32> = BTreeMap::new();
        for target in hosts.iter().filter_map(|&host| fleet.target(host)) {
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

    pub fn add_evidence(&mut self, at: usize, decision: &Decision) {
        let (fleet, headline) = (self.fleet(), self.ledger.open[at].headline());
        let parent = self.dead_parent(&decision.topic, &decision.hosts);
        let parent = parent.filter(|_| headline.pattern.ticket().is_none());
        let follows = self.earlier_parts(headline);
        let measured = self.step.view.measure(headline.kind, &decision.hosts);
        let incident = self.ledger.open[at].edit();
        (incident.follows, incident.measurement) = (follows, measured);
        incident.evidence.elsewhere = decision.elsewhere;
        if let Some((parent, behind)) = parent {
            incident.evidence.parent = fleet.target(parent).map(|parent| fleet.id_of(parent));
            incident.evidence.behind = behind;
        }
    }

    /// Returns the open incidents that a new one includes, or that have most of their hosts in its scope.
    fn earlier_parts(&self, headline: &Headline) -> Vec<Reference> {
        if headline.is_single() || headline.pattern.ticket().is_some() {
            return Vec::new();
        }
        let (topic, domains) = (Topic::of(headline), self.domains());
        let extent = domains.extent(&headline.scope);
        let is_part = |open: &&OpenIncident| {
            let earlier = open.headline();
            let is_inside = || {
                let inside = open
                    .affected()
                    .filter(|&host| domains.contains(&extent, host));
                2 * inside.count() > open.affected().count()
            };
            headline.absorbs.contains(&earlier.id)
                || topic.matches(earlier)
                    && (2..=headline.total).contains(&earlier.total)
                    && is_inside()
        };
        let parts = self
            .ledger
            .open
            .iter()
            .rev()
            .filter(is_part)
            .take(REFERENCES);
        parts.map(|open| open.headline().reference()).collect()
    }
}
