//! The parts of a network that can explain failing links.

use foldhash::{HashMap, HashMapExt as _};
use heartprobe_fleet::Fleet;
use heartprobe_incident_types::MeshScope;
use probe_common::index::TargetIndex;

use crate::{
    hosts::{HostId, Hosts, ZoneId},
    zones::{ROOT, Zones},
};

/// A possible cause. Of suspects with the same links, the first in this order is named.
///
/// The links of a suspect have two sides: 0 for pings that leave its first zone or host, and 1 for pings to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Suspect {
    /// The NIC or cable of a host.
    Host(HostId),
    /// The path between two zones, the lower number first.
    Pair(ZoneId, ZoneId),
    /// What connects a zone with all others.
    Uplink(ZoneId),
    /// What connects the children of a zone, or the hosts of a leaf.
    Fabric(ZoneId),
    /// Everything inside a zone, and its uplink.
    Zone(ZoneId),
}

impl Suspect {
    /// Calls `each` with every suspect of the links between two leaves, except hosts, and with the side that they are on.
    pub fn of_cell(zones: &Zones, [from, to]: [ZoneId; 2], mut each: impl FnMut(Self, usize)) {
        let common = zones.common(from, to);
        let below = |leaf| zones.upwards(leaf).take_while(move |&zone| zone != common);
        each(Self::Fabric(common), 0);
        for zone in zones.upwards(common).chain(below(from)).chain(below(to)) {
            each(Self::Zone(zone), 0);
        }
        for one in below(from) {
            each(Self::Uplink(one), 0);
            for other in below(to) {
                each(Self::Pair(one.min(other), one.max(other)), usize::from(one > other));
            }
        }
        for other in below(to) {
            each(Self::Uplink(other), 1);
        }
    }

    /// Returns the side of the links between two leaves, if they belong to this suspect. It is `None` for a host.
    pub fn side(self, zones: &Zones, [from, to]: [ZoneId; 2]) -> Option<usize> {
        let has = |zone| [from, to].map(|leaf| zones.contains(zone, leaf));
        match self {
            Self::Host(_) => None,
            Self::Pair(one, other) => match (has(one), has(other)) {
                ([true, _], [_, true]) => Some(0),
                ([_, true], [true, _]) => Some(1),
                _ => None,
            },
            Self::Uplink(zone) => (has(zone)[0] != has(zone)[1]).then(|| usize::from(has(zone)[1])),
            Self::Fabric(zone) => (zones.common(from, to) == zone).then_some(0),
            Self::Zone(zone) => has(zone).contains(&true).then_some(0),
        }
    }

    /// Returns whether a link belongs to it.
    pub fn covers(self, zones: &Zones, hosts: &Hosts, ends: [HostId; 2]) -> bool {
        match self {
            Self::Host(host) => ends.contains(&host),
            _ => self.side(zones, ends.map(|host| hosts[host].zone)).is_some(),
        }
    }

    /// Returns the suspect that stands for all with the same scope.
    pub const fn canonical(self) -> Self {
        match self {
            Self::Zone(zone) if zone != ROOT => Self::Uplink(zone),
            other => other,
        }
    }

    /// Returns the zones that it names.
    pub fn zones(self) -> Vec<ZoneId> {
        match self {
            Self::Host(_) => Vec::new(),
            Self::Pair(one, other) => vec![one, other],
            Self::Uplink(zone) | Self::Fabric(zone) | Self::Zone(zone) => vec![zone],
        }
    }

    /// Returns the hosts at each of its named ends.
    pub fn ends<'a>(&'a self, zones: &'a Zones) -> Vec<&'a [HostId]> {
        match self {
            Self::Host(host) => vec![std::slice::from_ref(host)],
            _ => self.zones().into_iter().map(|zone| zones.members(zone)).collect(),
        }
    }

    /// Returns how incidents name it.
    pub fn scope(self, zones: &Zones, fleet: &Fleet) -> Option<MeshScope> {
        Some(match self {
            Self::Host(host) => MeshScope::Host(fleet.id_of(fleet.target(TargetIndex(host))?)),
            Self::Pair(one, other) => {
                let mut names = [one, other]
                    .map(|zone| (std::cmp::Reverse(zones[zone].depth), zones.name(zone)));
                names.sort_unstable();
                MeshScope::Zones(names.map(|(_, name)| name))
            }
            Self::Fabric(ROOT) if !zones.topology.is_empty() => {
                MeshScope::Backbone(zones.topology[0].clone())
            }
            Self::Fabric(zone) => MeshScope::Zones([zones.name(zone), zones.name(zone)]),
            Self::Uplink(zone) | Self::Zone(zone) => {
                MeshScope::Zones([zones.name(zone), Vec::new()])
            }
        })
    }

    /// Returns the canonical suspect of a scope, if its zones or its host are in the mesh.
    pub fn of_scope(
        scope: &MeshScope,
        zones: &Zones,
        hosts: &Hosts,
        fleet: &Fleet,
    ) -> Option<Self> {
        Some(match scope {
            MeshScope::Host(id) => {
                let host = fleet.find(id)?;
                hosts.0.get(host.get()).filter(|host| host.hash != 0)?;
                Self::Host(host.0)
            }
            MeshScope::Backbone(_) => Self::Fabric(ROOT),
            MeshScope::Zones([one, other]) => match [zones.find(one)?, zones.find(other)?] {
                [ROOT, ROOT] if !zones.topology.is_empty() => Self::Zone(ROOT),
                [one, other] if one == other => Self::Fabric(one),
                [zone, ROOT] => Self::Uplink(zone),
                [one, other] => Self::Pair(one.min(other), one.max(other)),
            },
        })
    }

    /// Returns it in a new tree of zones, see [`Zones::renumbering`].
    pub fn renumbered(self, numbers: &[Option<ZoneId>], hosts: &Hosts) -> Option<Self> {
        let new = |zone: ZoneId| numbers[zone as usize];
        Some(match self {
            Self::Host(host) => {
                hosts.0.get(host as usize).filter(|host| host.hash != 0).map(|_| self)?
            }
            Self::Pair(one, other) => Self::Pair(new(one)?, new(other)?),
            Self::Uplink(zone) => Self::Uplink(new(zone)?),
            Self::Fabric(zone) => Self::Fabric(new(zone)?),
            Self::Zone(zone) => Self::Zone(new(zone)?),
        })
    }
}

/// Sums the trials of cells that none of the `suspects` can tell apart into the first of them: a million hosts have half a million cells.
pub(crate) fn merge_cells(
    zones: &Zones,
    suspects: impl Iterator<Item = Suspect>,
    cells: impl Iterator<Item = ([ZoneId; 2], f32)>,
) -> Vec<([ZoneId; 2], f32)> {
    let mut classes: Vec<_> = (0..zones.len() as ZoneId).map(|zone| zones[zone].parent).collect();
    for zone in suspects.flat_map(Suspect::zones) {
        classes[zone as usize] = zone;
    }
    let mut merged = Vec::new();
    let mut places = HashMap::new();
    for (ends, trials) in cells {
        let class = (ends.map(|leaf| classes[leaf as usize]), ends[0] == ends[1]);
        let at = *places.entry(class).or_insert_with(|| {
            merged.push((ends, 0.0));
            merged.len() - 1
        });
        merged[at].1 += trials;
    }
    merged
}
