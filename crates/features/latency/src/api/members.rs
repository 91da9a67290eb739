//! Chooses the hosts or zones that an overview ranks.
//!
//! An overview shows hosts, or the zones of the finest label of `topology`. Zones are the default
//! on the page of a coarser zone, such as a site. They are also the default if most hosts have no
//! history of their own. The graph of a zone covers all its hosts, whatever their group.
//!
//! The monitor reads the history of at most 2,000 hosts or zones. If there are more hosts, it first
//! takes the hosts that are lossy, slow or not up now, and then the hosts whose state changed last.
//! If there are more zones, it takes the zones with the largest fraction of hosts that are lossy,
//! slow or not up. The page then says that some are left out, because their past trouble does not
//! show.

use std::{cmp::Reverse, collections::BTreeMap};

use heartprobe_fleet::{Target, TargetId};
use heartprobe_http::problem::Problem;
use heartprobe_live::{overview::Overview, ranking::sort_by_rank, snapshot::Live};
use heartprobe_web::api::{
    parameters::Selector,
    selection::{TargetMatcher, find_group},
};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::subject::LatencySubject;
use crate::board::{LatencyBoard, Series};

/// The history of at most so many members is read, whatever the size of the group.
const MAX_RANKED: usize = 2_000;

/// What has a graph in an overview.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum MemberKind {
    Hosts,
    /// The zones of the finest label of `topology`.
    Zones,
}

/// A host, a group or a zone.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub series: Series,
    /// The group, or the group of the host.
    pub group: Option<String>,
    pub target: Option<String>,
    /// The labels of a zone, from coarse to fine.
    pub zone: Vec<[String; 2]>,
    /// Whether it ranks last, unless its history has a reply.
    pub seems_unused: bool,
}

impl Member {
    pub fn host(id: &TargetId) -> Self {
        Self {
            series: Series::host(id),
            group: Some(id.group.to_string()),
            target: Some(id.target.to_string()),
            zone: Vec::new(),
            seems_unused: false,
        }
    }

    pub fn group(name: &str) -> Self {
        Self {
            series: Series::group(name),
            group: Some(name.to_owned()),
            target: None,
            zone: Vec::new(),
            seems_unused: false,
        }
    }

    pub fn zone(labels: &[(&str, &str)]) -> Self {
        let zone = labels.iter().map(|&(name, value)| [name.into(), value.into()]);
        Self {
            series: Series::zone(labels),
            group: None,
            target: None,
            zone: zone.collect(),
            seems_unused: false,
        }
    }
}

/// The members of a group, or of the hosts that a selector finds.
#[derive(Debug)]
pub(super) struct Members {
    pub kind: MemberKind,
    /// How many of the hosts have a history of their own on this monitor.
    pub hosts: usize,
    /// In how many zones the hosts are.
    pub zones: usize,
    /// At most [`MAX_RANKED`]: those in most trouble now.
    pub candidates: Vec<Member>,
}

/// The selected hosts of one zone.
struct Zone<'a> {
    /// Any of them.
    target: &'a Target,
    hosts: u32,
    troubled: u32,
}

impl Members {
    /// Finds them. Without `kind`, a site has its racks, and so has a group in which most hosts have no history.
    pub fn find(
        live: &Live,
        group: Option<&str>,
        label: Option<&Selector>,
        kind: Option<MemberKind>,
    ) -> Result<Self, Problem> {
        let overview = live.overview();
        let settings = live.incidents.settings.load_full();
        let fleet = &*overview.fleet;
        let topology = &settings.topology;
        let labels = label.map(Selector::read).transpose()?;
        let matcher = TargetMatcher {
            group: group.map(|name| find_group(fleet, name)).transpose()?,
            labels: labels.as_ref(),
            ..TargetMatcher::default()
        };
        let board = live.extensions.board::<LatencyBoard>();
        let mut hosts = Vec::new();
        let mut zones = BTreeMap::new();
        let mut observed = 0;
        for index in matcher.filter(&overview, fleet.iter()) {
            let Some((target, trouble)) = fleet.target(index).zip(trouble(&overview, index)) else {
                continue;
            };
            observed += 1;
            if board.records_hosts(fleet.class_of(target)) {
                // Of equal hosts, those whose state has changed last may have had an outage.
                hosts.push((Reverse((trouble, overview.verdict(index).since())), index));
            }
            let path = fleet.zone_of(target, topology);
            if path
                .last()
                .is_some_and(|(name, _)| topology.last().is_some_and(|finest| finest == name))
            {
                let zone = zones.entry(path).or_insert(Zone { target, hosts: 0, troubled: 0 });
                zone.hosts += 1;
                zone.troubled += u32::from(trouble > 0);
            }
        }
        let is_zone = || {
            let labels = labels.as_ref().filter(|_| group.is_none());
            labels.is_some_and(|labels| {
                LatencySubject::zone(&overview, topology, labels).series.is_some()
            })
        };
        let kind = match kind {
            Some(kind) => kind,
            None if zones.len() > 1 && (2 * hosts.len() < observed || is_zone()) => {
                MemberKind::Zones
            }
            None => MemberKind::Hosts,
        };
        matcher.check()?;
        Ok(Self {
            kind,
            hosts: hosts.len(),
            zones: zones.len(),
            candidates: match kind {
                MemberKind::Hosts => worst_hosts(&overview, hosts),
                MemberKind::Zones => worst_zones(&overview, topology, zones.values().collect()),
            },
        })
    }
}

/// Returns how bad a host is now, from 0 on; `None` if only other monitors observe it.
fn trouble(overview: &Overview<'_>, index: TargetIndex) -> Option<u8> {
    let reading = overview.reading(index)?;
    let is_gray = reading.is_lossy() || reading.baseline().high().is_some();
    Some(2 * overview.verdict(index).state().severity() + u8::from(is_gray))
}

/// Returns the hosts with the lowest keys.
fn worst_hosts<K: Ord>(overview: &Overview<'_>, mut hosts: Vec<(K, TargetIndex)>) -> Vec<Member> {
    if hosts.len() > MAX_RANKED {
        hosts.select_nth_unstable(MAX_RANKED);
        hosts.truncate(MAX_RANKED);
    }
    let member = |(_, index)| {
        let id = overview.fleet.id_of(overview.fleet.target(index)?);
        Some(Member::host(&id))
    };
    hosts.into_iter().filter_map(member).collect()
}

/// Returns the zones with the largest fraction of hosts in trouble.
fn worst_zones(
    overview: &Overview<'_>,
    topology: &[String],
    mut zones: Vec<&Zone<'_>>,
) -> Vec<Member> {
    sort_by_rank(&mut zones, |zone| {
        -1_000_000 * i128::from(zone.troubled) / i128::from(zone.hosts)
    });
    let member = |zone: &Zone<'_>| Member::zone(&overview.fleet.zone_of(zone.target, topology));
    let worst = zones.into_iter().take(MAX_RANKED);
    worst.map(member).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::Relaxed;

    use heartprobe_live::verdicts::Verdict;
    use heartprobe_verdicts::{cause::Cause, verdict::State};
    use heartprobe_web::testing::labelled;

    use super::*;

    #[test]
    fn large_group_has_few_candidates_and_its_dead_host_is_one() {
        let live = labelled((0..100_000).map(|n| ("rack", format!("r{}", n / 40)))).live;
        let mut settings = (**live.incidents.settings.load()).clone();
        settings.topology = vec!["rack".to_owned()];
        live.incidents.settings.store(settings.into());
        let last = TargetIndex(99_999);
        let since = live.overview().verdict(last).since();
        let dead = Verdict::new(State::Dead, &Cause::Missed(3), since);
        live.published.verdicts.set(last, dead);
        for (has_room, kind, hosts, worst) in [
            (false, MemberKind::Zones, 0, "rack=r2499"),
            (true, MemberKind::Hosts, 100_000, "target=web/99999"),
        ] {
            let board = live.extensions.board::<LatencyBoard>();
            board.has_room.store(has_room, Relaxed);
            let found = Members::find(&live, Some("web"), None, None).ok().unwrap();
            assert_eq!((found.kind, found.hosts, found.zones), (kind, hosts, 2_500));
            assert_eq!(found.candidates.len(), MAX_RANKED);
            let is_worst = |member: &Member| member.series.name() == worst;
            assert!(found.candidates.iter().any(is_worst), "{worst}");
        }
    }
}
