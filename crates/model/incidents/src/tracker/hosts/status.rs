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
        }
    }

    pub(super) fn audience_of(&self, headline: &Headline) -> Audience {
        let name = self.settings.owner_label.as_ref();
        Audience {
            severity: headline.severity,
            owner: name.and_then(|name| headline.labels.get(name).cloned()),
        }
    }

    /// Returns whether an incident reaches the owner of a host, and is urgent enough for it.
    pub(super) fn reaches(&self, headline: &Headline, host: TargetIndex) -> bool {
        let (notified, own) = (self.audience_of(headline), self.audience(host));
        own.owner == notified.owner
            && (own.severity <= notified.severity || headline.pattern.ticket().is_some())
    }

    pub(super) fn deadline(&self, host: TargetIndex) -> Option<(Clock, Rule)> {
        let of = (group_of(&self.fleet, host), &self.audience(host));
        let downtime = self.troubles.history(host).downtime;
        (self.contract).deadline(of, class_of(&self.fleet, host)?, &downtime)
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
        for (host, trouble) in self.troubles.iter() {
            // Most of them are counted below, and reading each would miss the cache.
            if self.contract.census.standing(host) == Standing::Announced {
                continue;
            }
            if trouble.condition == HostCondition::Maintenance {
                entries.insert(host, Entry::Maintenance);
            } else if trouble.history.boot > clock {
                entries.insert(host, Entry::Booting);
            }
        }
        for &host in self.waiting.hosts.keys() {
            if !entries.contains_key(&host)
                && let Some((due, rule)) = self.deadline(host)
            {
                let wait = match rule {
                    _ if due <= clock => Wait::Gathering,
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
        }
    }
}
