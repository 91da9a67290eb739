//! Incidents of hosts that are unreachable or unresolved. The usual rules say when such hosts are
//! due. Only the scope and the text differ, because the fault is on the way to them.

use std::time::Duration;

use heartprobe_fleet::Origin;
use heartprobe_verdicts::availability::BOOT_TIME;
use probe_common::index::TargetIndex;

use super::{
    assign::{Assignment, Decision},
    outages::NEVER_ANSWERED,
    sort,
    troubles::Past,
    waiting::{Need, Stage, Topic},
};
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern, Rule, Symptom, text,
    tracker::{Clock, contract::Standing, open::OpenIncident},
};

fn topics() -> [Topic; 2] {
    [Symptom::UNREACHABLE, Symptom::UNRESOLVED].map(|cause| Topic {
        kind: IncidentKind::Unwatched,
        service: Some(cause.into()),
    })
}

impl Assignment<'_> {
    /// Opens the incident for one owner's part of a `whole` decision. `max_open` does not apply,
    /// because it takes all of that owner's waiting hosts along.
    pub fn open_unwatched(&mut self, mut own: Decision, whole: &Decision) {
        own.scope = IncidentScope::Fleet;
        if own.rule != Rule::NeverAnswered {
            let mut others = self.hosts.waiting.select(&own.topic, |other| {
                matches!(other.need, Need::Failure | Need::Orphan)
            });
            others.retain(|&host| self.hosts.history(host).boot <= self.now);
            own.hosts.extend(self.within(&self.draft(&own), &others));
            sort(&mut own.hosts);
        }
        let mut draft = self.draft(&own);
        let cause = draft.service.take().unwrap_or_default();
        // Peers call these hosts unannounced until they have a ticket, which prevents an earlier
        // adoption. Release 0.4.0 announces this ticket as a finding, without a pattern.
        let is_same_ticket = |offer: &Headline| {
            let is_covered = |&host: &TargetIndex| {
                self.hosts.reaches(offer, host) && self.hosts.has_labels(offer, host)
            };
            draft.pattern == Pattern::NeverAnswered
                && offer.severity == draft.severity
                && (offer.rule == Rule::Immediate
                    || offer.rule == Rule::NeverAnswered && own.hosts.iter().all(is_covered))
                && offer.scope.unwatched_cause() == Some(&cause)
        };
        if let Some(at) = self.ledger.adopt(is_same_ticket) {
            self.ledger.open[at].edit().headline.pattern = Pattern::NeverAnswered;
            return self.start(at, &own, self.ledger.clock);
        }
        let known = self
            .ledger
            .open
            .iter()
            .map(OpenIncident::headline)
            .chain(&self.ledger.offers);
        let ids = std::iter::once(cause.clone())
            .chain((2..u32::MAX).map(|number| format!("{cause}/{number}")));
        draft.scope = ids
            .map(IncidentScope::Unwatched)
            .find(|scope| known.clone().all(|own| own.scope != *scope))
            .unwrap_or_default();
        draft.labels = self.domains().labels_of(&own.hosts);
        (draft.total, draft.tally) = (draft.count, text::hosts(draft.count));
        let obstacle = self
            .step
            .view
            .obstacle(own.hosts[0])
            .map(|text| format!(": {text}"))
            .unwrap_or_default();
        draft.cause = format!(
            "{} {cause}{obstacle}; {}",
            self.place(&own.hosts, &whole.hosts),
            draft.tally
        );
        let at = self.ledger.create_distinct(draft);
        self.start(at, &own, self.ledger.clock);
    }

    /// Names the scope that is cut off as a whole, or else the first of one owner's hosts.
    fn place(&self, own: &[TargetIndex], whole: &[TargetIndex]) -> String {
        let (fleet, domains, mut all) = (self.fleet(), self.domains(), [own, whole].concat());
        sort(&mut all);
        let scope = domains.narrowest(&all, &self.step.settings.topology);
        let extent = domains.extent(&scope);
        let troubled = self.hosts.troubles.iter().filter(|&(host, _)| {
            self.hosts.contract.census.standing(host) != Standing::Up
                && domains.contains(&extent, host)
        });
        match fleet.target(own[0]).map(|target| fleet.id_of(target)) {
            Some(id) if all.len() == 1 => format!("{}/{}", id.group, id.target),
            Some(id) if 10 * (troubled.count() as u32) < 9 * domains.size(&extent) => {
                format!("{}/{} and others", id.group, id.target)
            }
            _ => scope.to_string(),
        }
    }

    /// Unwatched hosts that have never answered get a ticket.
    pub fn unwatched_tickets(&self) -> Vec<Decision> {
        let ticket = |topic| {
            let hosts = self.hosts.waiting.select(&topic, |own| {
                own.need == Need::NeverAnswered && own.stage > Stage::Gathering
            });
            Decision::new(Rule::NeverAnswered, &topic, IncidentScope::Fleet, hosts)
        };
        topics().map(ticket).into()
    }

    /// Rule 3 applies to such hosts when they have had five minutes to answer, so that a lost disk
    /// cannot turn a lost site into a ticket. Also returns when the next of them has had that time.
    pub fn unwatched_emergencies(&self) -> (Vec<Decision>, Option<Clock>) {
        let (census, troubles) = (&self.hosts.contract.census, &self.hosts.troubles);
        let due = |&host: &TargetIndex| {
            let (trouble, origin) = (troubles.get(host)?, self.fleet().target(host)?.origin);
            let had_no_time = origin == Origin::Configured || trouble.history.past == Past::Unknown;
            let boot =
                trouble.history.boot + Duration::from_millis(BOOT_TIME) * u32::from(had_no_time);
            Some(trouble.excused_until().max(boot))
        };
        let (mut decisions, mut timers) = (self.unwatched_tickets(), Vec::new());
        for Decision {
            rule, topic, hosts, ..
        } in &mut decisions
        {
            let is_new = hosts.iter().filter_map(due).any(|due| due <= self.now);
            let tickets = self
                .ledger
                .open
                .iter()
                .filter(|open| topic.matches(open.headline()));
            hosts.extend(
                tickets
                    .flat_map(OpenIncident::affected)
                    .filter(|&host| census.standing(host) == Standing::Stale),
            );
            timers.extend(
                hosts
                    .iter()
                    .filter_map(due)
                    .filter(|&due| due > self.now)
                    .min(),
            );
            let is_due = is_new
                || hosts
                    .iter()
                    .filter_map(due)
                    .any(|due| self.hosts.last_run < due && due <= self.now);
            hosts.retain(|&host| {
                is_due
                    && census
                        .domains_of(host)
                        .iter()
                        .any(|&own| census[own].is_emergency_with(NEVER_ANSWERED))
            });
            sort(hosts);
            *rule = Rule::HalfUnanswered;
        }
        (decisions, timers.into_iter().min())
    }
}
