//! The rules that page for a group in which too few hosts work.

use std::{cell::LazyCell, collections::BTreeMap, time::Duration};

use foldhash::HashMap;
use heartprobe_fleet::Group;
use probe_common::index::TargetIndex;

use super::{Recipient, Shortage, labels_of};
use crate::{
    Headline, IncidentKind, IncidentScope, Pattern, Rule,
    tracker::{
        Clock,
        contract::{Downtime, Standing},
        hosts::{
            assign::{Assignment, Decision},
            group_of,
        },
        open::{OpenIncident, Subject},
        thresholds::{MAX_VERDICT_WAIT, NONE_UP},
    },
};

impl Assignment<'_> {
    /// Returns the groups that are due, and have no page that reports their shortage.
    fn unreported(&self) -> impl Iterator<Item = &Shortage> {
        let due = self
            .hosts
            .groups
            .short
            .values()
            .filter(|own| own.due.is_some_and(|due| due <= self.now));
        due.filter(|own| !self.ledger.open.iter().any(|open| self.reports(open, own)))
    }

    /// Returns whether a group has `min_up`, or lists a failed host that is no longer booting.
    fn should_have_hosts_up(&self, shortage: &Shortage) -> bool {
        use Standing::{Announced, Stale, Unannounced, Unanswered};
        let counts = &self.hosts.contract.census[shortage.domain];
        shortage.group.min_up.is_some()
            || counts.count(&[Unannounced, Unanswered, Stale, Announced]) > 0
    }

    fn reports(&self, open: &OpenIncident, shortage: &Shortage) -> bool {
        let (headline, group) = (open.headline(), &*shortage.group.name);
        if !open.incident.groups.contains(group)
            || !headline.kind.is_outage()
            || headline.pattern != Pattern::Outage
            // That page starts no command, so it must not stand in for one that does.
            || headline.is_scaled_to_zero() && self.should_have_hosts_up(shortage)
        {
            return false;
        }
        // An alert from the time before the last host went down does not report this.
        let grown = Duration::from_millis(open.incident.last_growth()) + MAX_VERDICT_WAIT;
        let is_recent = headline.rule == Rule::NoneUp
            || grown >= Duration::from_millis(self.hosts.groups.since(group))
            || open.count() > open.incident.affected;
        let mut affected = open.members.iter().filter(|(_, member)| member.is_affected);
        headline.short_group().is_some()
            || is_recent
                && affected.any(|(subject, _)| match subject {
                    Subject::Host(host) => group_of(self.fleet(), *host) == group,
                    Subject::Key(key) => self
                        .hosts
                        .inventory
                        .debts
                        .0
                        .get(key)
                        .is_some_and(|own| own.group == Group::key(group)),
                })
    }

    /// A group that has had no working host for five minutes pages for those that it lists.
    pub fn none_up(&self) -> Vec<Decision> {
        use Standing::{Gathering, Pending, Stale, Unannounced, Unanswered};
        let fixed = self.unreported().filter(|own| own.group.min_up.is_none());
        fixed
            .flat_map(|own| {
                let hosts = self.members_of(
                    own.domain,
                    &[Gathering, Unannounced, Unanswered, Stale, Pending],
                );
                self.by_symptom(Rule::NoneUp, own.domain, hosts)
            })
            .collect()
    }

    /// The last working host of several pages at once.
    pub fn last_hosts(&self) -> Vec<Decision> {
        let is_last = |own: &&Shortage| {
            let (counts, key) = (
                &self.hosts.contract.census[own.domain],
                Group::key(&own.group.name),
            );
            let mut removed = self.hosts.inventory.debts.0.values();
            !own.is_unsure
                && counts.count(&[Standing::Gathering]) == 0
                && counts.count(&[Standing::Unannounced]) == 1
                && (counts.listed() > 1
                    || removed.any(|debt| debt.is_announced && debt.group == key))
        };
        let page = |own: &Shortage| {
            self.by_symptom(
                Rule::LastHost,
                own.domain,
                self.members_of(own.domain, &[Standing::Unannounced]),
            )
        };
        self.hosts
            .groups
            .short
            .values()
            .filter(is_last)
            .flat_map(page)
            .collect()
    }

    /// Pages for the elastic groups that are due, and for the others that have no host to page for.
    pub fn page_groups(&mut self) {
        let due: Vec<_> = self
            .unreported()
            .filter(|own| own.group.min_up.is_some() || !own.has_maintenance)
            .collect();
        let mut listed: HashMap<_, _> = due
            .iter()
            .map(|own| (&*own.group.name, Vec::new()))
            .collect();
        for (host, _) in self.fleet().iter().take_while(|_| !due.is_empty()) {
            listed
                .entry(group_of(self.fleet(), host))
                .and_modify(|hosts| hosts.push(host));
        }
        let drafts: Vec<_> = {
            let failures = LazyCell::new(|| self.hosts.inventory.debts.last_failures(self.now));
            due.iter()
                .flat_map(|own| self.drafts_of(own, &listed[&*own.group.name], &failures))
                .collect()
        };
        if !drafts.is_empty() {
            for draft in drafts {
                self.ledger.create_distinct(draft);
            }
            self.hosts.review_groups(self.step, self.ledger);
        }
    }

    /// Returns whether the hosts of a group all left healthy. Discovery may drop the hosts of one
    /// outage in steps, so the `failures` of the minutes before the shortage count too.
    fn has_left_healthy(
        &self,
        shortage: &Shortage,
        listed: &[TargetIndex],
        failures: &HashMap<u64, Clock>,
    ) -> bool {
        let (name, contract) = (&*shortage.group.name, &self.hosts.contract);
        let began = contract.groups.none_up.get(name).and_then(Downtime::since);
        // New hosts may have been listed just before the page.
        listed.iter().all(|&host| self.hosts.history(host).is_new())
            && !self.should_have_hosts_up(shortage)
            && failures
                .get(&Group::key(name))
                .is_none_or(|&left| Some(left + NONE_UP) < began)
    }

    fn drafts_of(
        &self,
        shortage: &Shortage,
        listed: &[TargetIndex],
        failures: &HashMap<u64, Clock>,
    ) -> Vec<Headline> {
        let (group, time) = (&shortage.group, self.step.time);
        let memory = self
            .hosts
            .groups
            .memories
            .get(&*group.name)
            .cloned()
            .unwrap_or_default();
        let mut recipients = memory.recipients;
        for &host in listed {
            self.hosts.add_recipient(&mut recipients, host);
        }
        if recipients.is_empty() {
            let severity = self.step.settings.severity_of_group(group);
            recipients.push(Recipient {
                owner: None,
                severity,
                labels: BTreeMap::new(),
            });
        }
        let since = if memory.since == 0 {
            time
        } else {
            memory.since.min(time)
        };
        let has_left_healthy = self.has_left_healthy(shortage, listed, failures);
        let draft = |own: Recipient| Headline {
            cause: self.hosts.describe(shortage, has_left_healthy),
            labels: own.labels.into_iter().chain(labels_of(group)).collect(),
            rule: group.min_up.map_or(Rule::NoneUp, |_| Rule::MinUp),
            ..Headline::draft(
                IncidentKind::Down,
                IncidentScope::label("group", &group.name),
                own.severity,
                since,
                time,
            )
        };
        recipients.into_iter().map(draft).collect()
    }
}
