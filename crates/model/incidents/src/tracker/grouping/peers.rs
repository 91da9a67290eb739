//! Matches the members of outages between monitors whose lists differ. A host that this monitor has
//! under another name joins the incident of its peers. A host that it lacks joins by its key, and
//! has the status that the peers give it.

use std::{cell::OnceCell, net::IpAddr, sync::Arc};

use foldhash::{HashMap, HashSet};
use probe_common::index::TargetIndex;

use super::adoption;
use crate::{
    Headline, HostCondition, IncidentKind, SharedMembers,
    tracker::{
        compat::ELASTIC_HOSTS,
        due::{facts::Facts, waiting::Need},
        values::{OpenIncident, Subject, Topic, sort},
    },
};

/// The unwell and the unjudged hosts by their addresses, which is seldom needed.
pub type ByAddress = OnceCell<HashMap<IpAddr, Vec<TargetIndex>>>;

/// The hosts that an incident has on other monitors, and not here.
#[derive(Default)]
pub struct Missing {
    pub listed: Vec<TargetIndex>,
    pub unlisted: Vec<u64>,
    /// The keys of members that now count under other names.
    pub replaced: Vec<u64>,
    pub sources: Vec<Arc<SharedMembers>>,
}

pub fn missing_members(
    facts: &Facts<'_>,
    headline: &Headline,
    open: Option<&OpenIncident>,
    by_address: &ByAddress,
) -> Option<Missing> {
    let mut missing =
        Missing { sources: facts.step.view.members_elsewhere(&headline.id), ..Missing::default() };
    missing.sources.retain(|theirs| match open {
        Some(open) => open.shared.as_ref().is_none_or(|shared| shared.affected != theirs.affected),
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
        .flat_map(|(source, theirs)| theirs.affected.iter().map(move |member| (source, member)))
        .filter(|(_, member)| member.0 != ELASTIC_HOSTS)
    {
        if let Some(host) = facts.fleet.find_key(key) {
            missing.listed.extend(awaits(facts, headline, host).then_some(host));
        } else if let Some(hosts) =
            address.and_then(|ip| by_address.get_or_init(|| unwell_by_address(facts)).get(&ip))
        {
            // Under a name that only a minority knows, a host gets no verdict.
            let is_unjudged = |host| {
                *facts.clocks.condition(host) == HostCondition::Unknown
                    && facts.known.reaches(headline, host)
            };
            missing.listed.extend(
                hosts.iter().filter(|&&host| awaits(facts, headline, host) || is_unjudged(host)),
            );
            missing.replaced.extend(
                open.is_some_and(|open| {
                    open.has(Subject::Key(key))
                        && hosts
                            .iter()
                            .any(|&host| open.has_host(host) || missing.listed.contains(&host))
                })
                .then_some(key),
            );
        } else if address.is_none_or(|ip| *addresses.entry(ip).or_insert(source) == source)
            && named.insert(key)
        {
            missing.unlisted.push(key);
        }
    }
    let mut lacks_group = false;
    if let Some(open) = open {
        missing.listed.retain(|&host| !open.has_host(host));
        missing.unlisted.retain(|&key| !open.has(Subject::Key(key)));
        let twins = possible_twins(facts, open, &missing);
        // Rules select by group, and a twin may be another host after all.
        let mut groups = missing.sources.iter().flat_map(|theirs| &theirs.groups);
        lacks_group = twins > 0 && groups.any(|group| !open.incident.groups.contains(group));
        missing.unlisted.truncate(missing.unlisted.len().saturating_sub(twins));
        let unnamed = open.members().filter(|member| {
            matches!(member.subject, Subject::Key(key) if member.is_affected && !named.contains(&key))
        });
        missing.replaced.extend(unnamed.map(|member| member.key).take(missing.unlisted.len()));
    }
    sort(&mut missing.listed);
    let changes = missing.listed.len() + missing.unlisted.len() + missing.replaced.len();
    (changes > 0 || lacks_group).then_some(missing)
}

fn unwell_by_address(facts: &Facts<'_>) -> HashMap<IpAddr, Vec<TargetIndex>> {
    let mut wanted = HashSet::default();
    for theirs in
        facts.step.peers.iter().flat_map(|peer| facts.step.view.members_elsewhere(&peer.id))
    {
        wanted.extend(theirs.affected.iter().filter_map(|member| member.1));
    }
    let mut hosts: HashMap<_, Vec<_>> = HashMap::default();
    let unwell = facts.clocks.hosts().into_iter();
    let unjudged = facts.inventory.unjudged.iter().map(|listing| listing.0);
    for host in unwell.chain(unjudged) {
        if let Some(address) = facts.known.address(host).filter(|ip| wanted.contains(ip)) {
            hosts.entry(address).or_default().push(host);
        }
    }
    hosts
}

/// Returns whether a host lacks an incident, and has a symptom that this one covers.
fn awaits(facts: &Facts<'_>, headline: &Headline, host: TargetIndex) -> bool {
    facts.waiting.get(host).is_some_and(|candidate| {
        (candidate.need != Need::Elastic || facts.groups.elastic.needs(facts.fleet, host))
            && (candidate.topic.matches(headline)
                || headline.kind.is_of_services()
                    && adoption::fits(facts, &Topic::of(headline), host)
                || facts.clocks.owed_services(host).any(|name| headline.takes_along(name))
                || (candidate.topic.kind, headline.kind)
                    == (IncidentKind::Unwatched, IncidentKind::Down))
    }) && facts.known.reaches(headline, host)
}

/// Returns how many members may be the `missing` hosts under other names. Hosts can be told
/// apart only if both have an address.
fn possible_twins(facts: &Facts<'_>, open: &OpenIncident, missing: &Missing) -> usize {
    let source = missing.unlisted.first().and_then(|&key| {
        missing.sources.iter().find_map(|theirs| {
            let (_, address) = theirs.affected.iter().find(|member| member.0 == key)?;
            Some((theirs, address.is_none()))
        })
    });
    let Some((theirs, is_unresolved)) = source.filter(|found| !found.0.is_truncated) else {
        return 0;
    };
    let affected = theirs.affected.iter().map(|member| member.0);
    let named: HashSet<_> = affected.chain(theirs.well.iter().copied()).collect();
    let twins = open.hosts().filter(|&(host, member)| {
        member.is_affected
            && !named.contains(&member.key)
            && (is_unresolved || facts.known.address(host).is_none())
    });
    twins.count()
}
