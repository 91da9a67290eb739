//! What the contract says about one host: who must be notified, and by when.

use std::time::Duration;

use foldhash::HashMap;
use heartprobe_fleet::TargetId;
use probe_common::index::TargetIndex;

use super::{Hosts, class_of, group_of};
use crate::{
    Headline, HostCondition, IncidentKind, PagingIndex, Rule,
    paging::{Entry, Wait},
    tracker::{
        Clock,
        contract::{Audience, Standing},
        ledger::Ledger,
        open::{Claim, OpenIncident},
    },
};

impl Hosts {
    /// Returns who is notified of the present symptom of a host.
    pub(super) fn audience(&self, host: TargetIndex) -> Audience {
        let kind = match self.troubles.condition(host) {
            HostCondition::Symptom(own) => own.kind,
            HostCondition::Suspect(kind) => *kind,
            _ => IncidentKind::Down,
        };
        let owner = self
            .settings
            .owner_label
            .as_ref()
            .zip(self.fleet.target(host));
        let owner = owner.and_then(|(name, target)| self.fleet.label_of(target, name));
        Audience {
            severity: (self.settings).severity(&self.fleet, host, kind, kind.default_severity()),
            owner: owner.map(str::to_owned),
            is_unwatched: kind == IncidentKind::Unwatched,
        }
    }

    pub(super) fn audience_of(&self, headline: &Headline) -> Audience {
        let name = self.settings.owner_label.as_ref();
        Audience {
            severity: headline.severity,
            is_unwatched: headline.kind == IncidentKind::Unwatched,
            owner: name.and_then(|name| headline.labels.get(name).cloned()),
        }
    }

    /// Returns whether an incident reaches the owner of a host, and is urgent enough for it.
    pub(super) fn reaches(&self, headline: &Headline, host: TargetIndex) -> bool {
        let (notified, own) = (self.audience_of(headline), self.audience(host));
        own.owner == notified.owner
            && (own.severity <= notified.severity || headline.pattern.ticket().is_some())
    }

    /// Returns whether a host has all labels of an alert, by which people route and silence it.
    pub(super) fn has_labels(&self, headline: &Headline, host: TargetIndex) -> bool {
        let label = |name| self.fleet.label_of(self.fleet.target(host)?, name);
        // The page of one machine has named it, under whichever of its targets.
        headline.is_single()
            || headline.labels.iter().all(|(name, value)| match &**name {
                "service" if headline.service.is_some() => true,
                name => label(name) == Some(value),
            })
    }

    pub(super) fn deadline(&self, host: TargetIndex) -> Option<(Clock, Rule)> {
        let of = (group_of(&self.fleet, host), &self.audience(host));
        let downtime = self.troubles.get(host)?.clock();
        self.contract
            .deadline(of, class_of(&self.fleet, host)?, &downtime)
    }

    /// Returns when a host is due if it has failed together with others.
    pub(super) fn shared_deadline(&self, host: TargetIndex) -> Option<Clock> {
        let class = class_of(&self.fleet, host)?;
        self.troubles
            .get(host)?
            .clock()
            .reaches(class.shared_incident_after.min(class.incident_after))
    }

    pub(super) fn is_in_backoff(&self, host: TargetIndex, clock: Clock) -> bool {
        let of = (group_of(&self.fleet, host), &self.audience(host));
        class_of(&self.fleet, host).and_then(|class| self.contract.backoff_end(of, class))
            > Some(clock)
    }

    pub fn longest_wait(&self, clock: Clock) -> Option<(TargetId, Duration)> {
        let longest = self.waiting.longest(&self.fleet, clock);
        longest.map(|(time, host)| (host, time))
    }

    /// Returns the paging state of each host that is out of service. `time` is the ledger's clock
    /// in ms since the Unix epoch.
    pub fn paging(&self, ledger: &Ledger, time: u64) -> PagingIndex {
        let (clock, mut entries) = (ledger.clock, HashMap::default());
        // Reading each host would miss the cache. Announced hosts are counted below, and a host
        // that is silent, booting, out of service or in maintenance never has the standing `Up`.
        let (census, mut others) = (&self.contract.census, self.troubles.all.hosts());
        others.retain(|&host| !matches!(census.standing(host), Standing::Announced | Standing::Up));
        for host in others {
            let Some(trouble) = self.troubles.get(host) else {
                continue;
            };
            if trouble.condition == HostCondition::Maintenance {
                entries.insert(host, Entry::Maintenance);
            } else if trouble.is_out() && self.is_elastic(host) {
                entries.insert(host, Entry::Elastic);
            } else if trouble.history.boot > clock {
                entries.insert(host, Entry::Booting);
            } else if trouble.condition == HostCondition::Silent && !trouble.is_out() {
                entries.insert(host, Entry::Silent);
            }
        }
        for (&host, own) in &self.waiting.hosts {
            if !entries.contains_key(&host)
                && let Some((due, rule)) = self.deadline(host)
            {
                let shared = own
                    .shared
                    .as_ref()
                    .and_then(|_| self.shared_deadline(host))
                    .filter(|&shared| shared < due);
                let due = shared.unwrap_or(due).max(own.hold);
                let wait = match rule {
                    _ if due <= clock => Wait::Gathering,
                    _ if due == own.hold => Wait::Allowance,
                    _ if shared.is_some() => Wait::Shared,
                    Rule::Backoff => Wait::Backoff,
                    _ => Wait::Deadline,
                };
                let due = time + due.saturating_sub(clock).as_millis() as u64;
                entries.insert(
                    host,
                    Entry::Waiting(wait, due, self.audience(host).severity),
                );
            }
        }
        let is_outage = |open: &&OpenIncident| open.headline().kind.is_outage();
        let counted = ledger.open.iter().filter(is_outage).map(|open| {
            let hosts = open.hosts().filter(|(_, member)| {
                member.is_affected && matches!(member.claim, Claim::Explains | Claim::StillDown)
            });
            (open.incident.clone(), hosts.map(|(host, _)| host).collect())
        });
        PagingIndex {
            counted: counted.collect(),

            fleet: self.fleet.clone(),
            entries,
            ..PagingIndex::of_moves(self.inventory.moves.clone())
        }
    }
}
