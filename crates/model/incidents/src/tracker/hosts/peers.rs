//! Shares the members of outages between monitors whose lists differ. A host that this monitor has
//! under another name joins the incident of its peers. A host that it lacks joins by its key, and
//! has the status that the peers give it.

use std::{cell::OnceCell, net::IpAddr, sync::Arc};

use foldhash::{HashMap, HashSet};
use probe_common::index::TargetIndex;

use super::{
    Hosts,
    assign::{Assignment, Decision},
    sort,
    waiting::{Need, Topic},
};
use crate::{
    Headline, HostCondition, IncidentKind, SharedMembers, SharedOutages,
    shared::MAX_SHARED,
    tracker::{
        Step,
        ledger::Ledger,
        open::{Member, OpenIncident, Status, Subject},
    },
};

/// How the members of one incident are doing on other monitors.
#[derive(Default)]
pub(super) struct PeerStatus {
    by_key: HashMap<u64, Status>,
    /// The status of the members that did not fit into a message.
    rest: Option<Status>,
}

impl PeerStatus {
    pub fn new(step: &Step<'_>, id: &str) -> Self {
        let mut status = Self::default();
        for members in step.view.members_elsewhere(id) {
            status.by_key.extend(
                members
                    .affected
                    .iter()
                    .map(|&(key, _)| (key, Status::Failing)),
            );
            for &key in &members.well {
                status.by_key.entry(key).or_insert(Status::Well);
            }
            if members.affected.len() >= MAX_SHARED {
                status.rest = Some(Status::Unclear);
            } else if members.is_truncated {
                status.rest.get_or_insert(Status::Well);
            }
        }
        status
    }

    /// A host that `left_down` here may have left everywhere, so only its key proves a recovery.
    pub fn of(&self, member: &Member, left_down: bool) -> Option<Status> {
        let rest = self.rest.filter(|&rest| rest != Status::Well || !left_down);
        self.by_key.get(&member.key).copied().or(rest)
    }
}

/// The troubled and the unjudged hosts by their addresses, which is seldom needed.
type ByAddress = OnceCell<HashMap<IpAddr, Vec<TargetIndex>>>;

/// The hosts that an incident has on other monitors, and not here.
#[derive(Default)]
struct Missing {
    listed: Vec<TargetIndex>,
    unlisted: Vec<u64>,
    /// The keys of members that now count under other names.
    replaced: Vec<u64>,
    sources: Vec<Arc<SharedMembers>>,
}

impl Hosts {
    fn address(&self, host: TargetIndex) -> Option<IpAddr> {
        Some(self.fleet.target(host)?.address?.ip())
    }

    pub fn share(&self, ledger: &mut Ledger) -> SharedOutages {
        let outages = ledger
            .open
            .iter_mut()
            .filter(|open| open.headline().is_outage_of_hosts());
        let members = outages.map(|open| {
            let members = open
                .shared
                .take()
                .unwrap_or_else(|| self.members_to_share(open).into());
            (
                open.headline().id.clone(),
                open.shared.insert(members).clone(),
            )
        });
        let down = self.troubles.iter().filter(|(_, own)| matches!(&own.condition, HostCondition::Symptom(own) if own.kind.is_outage() && own.kind != IncidentKind::Unwatched));
        SharedOutages {
            members: members.collect(),
            down: down
                .filter(|&(host, _)| {
                    !self.is_elastic(host) && !self.troubles.has_never_answered(host)
                })
                .filter_map(|(host, _)| self.address(host))
                .take(MAX_SHARED)
                .collect(),
        }
    }

    fn members_to_share(&self, open: &OpenIncident) -> SharedMembers {
        let affected = open.hosts().filter(|(_, own)| own.is_affected);
        let affected: Vec<_> = affected
            .map(|(host, own)| (own.key, self.address(host)))
            .take(MAX_SHARED)
            .collect();
        let well = open.hosts().filter(|&(host, own)| {
            !own.is_affected
                && !self.is_elastic(host)
                && *self.troubles.condition(host) != HostCondition::Maintenance
        });
        let well: Vec<_> = well
            .map(|(_, own)| own.key)
            .take(MAX_SHARED - affected.len())
            .collect();
        SharedMembers {
            is_truncated: affected.len() + well.len() == MAX_SHARED,
            affected,
            well,
            groups: open.incident.groups.clone(),
            values: open.incident.values.clone(),
        }
    }

    fn troubled_by_address(&self, step: &Step<'_>) -> HashMap<IpAddr, Vec<TargetIndex>> {
        let mut wanted = HashSet::default();
        for theirs in step
            .peers
            .iter()
            .flat_map(|peer| step.view.members_elsewhere(&peer.id))
        {
            wanted.extend(theirs.affected.iter().filter_map(|own| own.1));
        }
        let mut hosts: HashMap<_, Vec<_>> = HashMap::default();
        let troubled = self.troubles.all.hosts().into_iter();
        let unjudged = self.inventory.unjudged.iter().map(|own| own.0);
        for host in troubled.chain(unjudged) {
            if let Some(address) = self.address(host).filter(|own| wanted.contains(own)) {
                hosts.entry(address).or_default().push(host);
            }
        }
        hosts
    }

    /// Returns whether a host lacks an incident, and has a symptom that this one covers.
    fn awaits(&self, headline: &Headline, host: TargetIndex) -> bool {
        self.waiting.get(host).is_some_and(|own| {
            own.need != Need::Elastic
                && (own.topic.matches(headline)
                    || (own.topic.kind, headline.kind)
                        == (IncidentKind::Unwatched, IncidentKind::Down))
        }) && self.reaches(headline, host)
    }

    /// Returns how many members may be the `missing` hosts under other names. Hosts can be told
    /// apart only if both have an address.
    fn possible_twins(&self, open: &OpenIncident, missing: &Missing) -> usize {
        let source = missing.unlisted.first().and_then(|&key| {
            missing.sources.iter().find_map(|theirs| {
                let (_, address) = theirs.affected.iter().find(|own| own.0 == key)?;
                Some((theirs, address.is_none()))
            })
        });
        let Some((theirs, is_unresolved)) = source.filter(|own| !own.0.is_truncated) else {
            return 0;
        };
        let affected = theirs.affected.iter().map(|own| own.0);
        let named: HashSet<_> = affected.chain(theirs.well.iter().copied()).collect();
        let twins = open.hosts().filter(|&(host, own)| {
            own.is_affected
                && !named.contains(&own.key)
                && (is_unresolved || self.address(host).is_none())
        });
        twins.count()
    }

    fn missing(
        &self,
        step: &Step<'_>,
        headline: &Headline,
        open: Option<&OpenIncident>,
        by_address: &ByAddress,
    ) -> Option<Missing> {
        let mut missing = Missing {
            sources: step.view.members_elsewhere(&headline.id),
            ..Missing::default()
        };
        missing.sources.retain(|theirs| match open {
            Some(open) => open
                .shared
                .as_ref()
                .is_none_or(|own| own.affected != theirs.affected),
            // The page would have a wrong count, so it is left to the monitors that list the hosts.
            None => !theirs.is_truncated,
        });
        // Peers may have different names for one host, which must count once.
        let mut addresses: HashMap<_, _> = HashMap::default();
        let mut named = HashSet::default();
        for (source, &(key, address)) in missing
            .sources
            .iter()
            .enumerate()
            .flat_map(|(source, theirs)| theirs.affected.iter().map(move |own| (source, own)))
        {
            if let Some(host) = self.fleet.find_key(key) {
                missing
                    .listed
                    .extend(self.awaits(headline, host).then_some(host));
            } else if let Some(hosts) = address.and_then(|own| {
                by_address
                    .get_or_init(|| self.troubled_by_address(step))
                    .get(&own)
            }) {
                // Under a name that only a minority knows, a host gets no verdict.
                let is_unjudged = |host| {
                    *self.troubles.condition(host) == HostCondition::Unknown
                        && self.reaches(headline, host)
                };
                missing.listed.extend(
                    hosts
                        .iter()
                        .filter(|&&host| self.awaits(headline, host) || is_unjudged(host)),
                );
                missing.replaced.extend(
                    open.is_some_and(|open| {
                        open.members.contains_key(&Subject::Key(key))
                            && hosts.iter().any(|&host| {
                                open.member(host).is_some() || missing.listed.contains(&host)
                            })
                    })
                    .then_some(key),
                );
            } else if address.is_none_or(|own| *addresses.entry(own).or_insert(source) == source)
                && named.insert(key)
            {
                missing.unlisted.push(key);
            }
        }
        let mut lacks_group = false;
        if let Some(open) = open {
            missing.listed.retain(|&host| open.member(host).is_none());
            missing
                .unlisted
                .retain(|&key| !open.members.contains_key(&Subject::Key(key)));
            let twins = self.possible_twins(open, &missing);
            // Rules select by group, and a twin may be another host after all.
            let mut groups = missing.sources.iter().flat_map(|theirs| &theirs.groups);
            lacks_group = twins > 0 && groups.any(|own| !open.incident.groups.contains(own));
            missing
                .unlisted
                .truncate(missing.unlisted.len().saturating_sub(twins));
            let unnamed = open
                .members
                .range(Subject::Key(0)..)
                .filter(|(_, own)| own.is_affected && !named.contains(&own.key));
            missing
                .replaced
                .extend(unnamed.map(|(_, own)| own.key).take(missing.unlisted.len()));
        }
        sort(&mut missing.listed);
        let changes = missing.listed.len() + missing.unlisted.len() + missing.replaced.len();
        (changes > 0 || lacks_group).then_some(missing)
    }
}

impl Assignment<'_> {
    /// Gives outages the members that they have on other monitors, and adopts them if need be.
    pub fn follow_peers(&mut self) {
        if self.step.peers.is_empty() {
            return;
        }
        let by_address = ByAddress::new();
        for at in 0..self.ledger.open.len() {
            let open = &self.ledger.open[at];
            if let Some(missing) =
                self.hosts
                    .missing(self.step, open.headline(), Some(open), &by_address)
            {
                self.join(at, &missing.listed);
                self.add_unlisted(at, &missing);
            }
        }
        for offer in self.ledger.offers.clone() {
            if let Some(missing) = self.hosts.missing(self.step, &offer, None, &by_address)
                && let Some(at) = self.ledger.adopt(|own| own.id == offer.id)
            {
                let opened = self
                    .ledger
                    .clock
                    .saturating_sub(self.step.age_of(offer.opened));
                let decision = Decision::new(
                    offer.rule,
                    &Topic::of(&offer),
                    offer.scope,
                    missing.listed.clone(),
                );
                self.start(at, &decision, opened);
                self.add_unlisted(at, &missing);
            }
        }
    }

    fn add_unlisted(&mut self, at: usize, missing: &Missing) {
        let open = &mut self.ledger.open[at];
        for &key in &missing.replaced {
            open.members.remove(&Subject::Key(key));
        }
        for &key in &missing.unlisted {
            open.add(Subject::Key(key), key, self.ledger.clock);
            self.hosts
                .inventory
                .debts
                .0
                .entry(key)
                .and_modify(|debt| debt.is_announced = true);
            self.hosts.inventory.recount = Some(self.ledger.clock);
        }
        self.hosts.count_removed(&[], self.ledger.clock);
        for theirs in &missing.sources {
            open.edit().groups.extend(theirs.groups.iter().cloned());
            open.edit().note_labels(None, theirs.values.iter());
        }
    }
}
