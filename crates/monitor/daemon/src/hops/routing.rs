//! Counts the targets on each route. It keeps nothing for a target behind a gateway, because the
//! same network gives the same route again.
//!
//! Where the main table may not apply, the kernel is asked once for each [`TargetKind`].

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use heartprobe_fleet::{Fleet, Target};
use heartprobe_net::{
    network::{Netlink, Network, Region},
    udp::Via,
};
use probe_common::index::{ClassIndex, InterfaceIndex, TargetIndex};

/// How a target is reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TargetRoute {
    /// It has no address, or no route.
    None,
    /// By the `source_interface` of its class, which is unknown while it is missing.
    Bound(InterfaceIndex),
    /// By the path with this number.
    Path(u32),
    /// Likewise, unless policy routing or IPsec decides otherwise.
    Diverted(u32),
}

impl TargetRoute {
    pub const fn path(self) -> Option<u32> {
        match self {
            Self::Path(path) | Self::Diverted(path) => Some(path),
            Self::None | Self::Bound(_) => None,
        }
    }
}

/// Targets that differ only in their addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TargetKind {
    pub route: TargetRoute,
    /// The region of their addresses, unless the main table certainly applies.
    region: Option<Region>,
    pub class: ClassIndex,
    pub has_address: bool,
}

/// Two fleets with the same classes, and the numbers of the targets that differ.
#[derive(Clone, Copy)]
pub struct ChangedTargets<'a> {
    pub old: &'a Fleet,
    pub new: &'a Fleet,
    pub targets: &'a [TargetIndex],
}

impl<'a> ChangedTargets<'a> {
    /// Returns the changed targets as they were.
    pub fn removed(self) -> impl Iterator<Item = &'a Target> {
        self.targets.iter().filter_map(move |&index| self.old.target(index))
    }

    /// Returns the changed targets as they are.
    pub fn added(self) -> impl Iterator<Item = (TargetIndex, &'a Target)> {
        self.targets.iter().filter_map(move |&index| Some((index, self.new.target(index)?)))
    }
}

/// The routes that a fleet uses.
#[derive(Debug, Default)]
pub struct Routing {
    /// The number of targets of each kind.
    pub(crate) counts: BTreeMap<TargetKind, u32>,
    /// The number of pinged targets at each address on this machine's own links.
    pub(crate) neighbours: BTreeMap<IpAddr, u32>,
    /// The paths in use, each with an example of a target, if possible one that is not diverted.
    pub(crate) used: BTreeMap<u32, IpAddr>,
    /// An example of a target that policy routing or IPsec may affect.
    pub(crate) diverted: Option<IpAddr>,
    /// An example of each kind whose interface only the kernel knows, and the kernel's answers.
    examples: BTreeMap<TargetKind, IpAddr>,
    answers: BTreeMap<TargetKind, InterfaceIndex>,
    /// The `source_interface` of each class that has one.
    bound: Vec<Option<InterfaceIndex>>,
}

impl Routing {
    /// Finds the route of every target.
    pub fn find(fleet: &Fleet, network: &Network) -> Self {
        let index = |name: &str| Some(network.links.iter().find(|link| link.name == name)?.index);
        let bound = fleet
            .classes
            .iter()
            .map(|class| Some(index(class.egress.interface.as_deref()?).unwrap_or_default()));
        let mut routing = Self { bound: bound.collect(), ..Self::default() };
        for (_, target) in fleet.iter() {
            routing.add(fleet, target, network);
        }
        routing
    }

    /// Asks the kernel for the interfaces of the targets that the main table may not apply to,
    /// with the source, the interface and the DSCP of their pings.
    pub(crate) async fn ask_kernel(&mut self, fleet: &Fleet, netlink: &Netlink) {
        let packets = self.examples.iter().map(|(&kind, &address)| {
            let egress = &fleet.classes[kind.class.get()].egress;
            let via = Via {
                source: egress.source,
                interface: self.bound[kind.class.get()].unwrap_or_default().0,
                traffic_class: egress.traffic_class(),
            };
            (kind, address, via)
        });
        self.answers = netlink.interfaces(packets).await;
    }

    /// Follows a change of the fleet in the same network. Returns `None` if a kind of target
    /// appears or disappears, because the source addresses must then be asked for again.
    pub(crate) fn patch(mut self, change: ChangedTargets<'_>, network: &Network) -> Option<Self> {
        let kinds = self.counts.len();
        for (_, target) in change.added() {
            self.add(change.new, target, network);
        }
        let has_new_kind = self.counts.len() > kinds;
        for target in change.removed() {
            let kind = self.kind(target, network);
            decrement(&mut self.counts, &kind)?;
            if let Some(address) = neighbour(change.old, target, kind.route, network) {
                decrement(&mut self.neighbours, &address)?;
            }
        }
        (!has_new_kind && self.counts.len() == kinds).then_some(self)
    }

    fn route(&self, target: &Target, network: &Network) -> TargetRoute {
        if let Some(&Some(interface)) = self.bound.get(target.class.get()) {
            return TargetRoute::Bound(interface);
        }
        let Some(address) = target.address else {
            return TargetRoute::None;
        };
        match network.routes.path_to(address.ip()) {
            None => TargetRoute::None,
            Some(path) if network.diversions.contain(address.ip()) => TargetRoute::Diverted(path),
            Some(path) => TargetRoute::Path(path),
        }
    }

    /// Returns the interfaces of the main table's paths in use, each once, in order.
    pub(crate) fn interfaces(&self, network: &Network) -> Vec<InterfaceIndex> {
        let interfaces = self.used.keys().map(|&path| network.routes.path(path).interface);
        interfaces.collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns the interface by which the pings to a kind of target leave, if they have a route.
    pub(crate) fn interface(&self, kind: &TargetKind, network: &Network) -> Option<InterfaceIndex> {
        let guess = || match kind.route {
            TargetRoute::Bound(interface) => Some(interface).filter(|index| index.is_known()),
            route => Some(network.routes.path(route.path()?).interface),
        };
        self.answers.get(kind).copied().or_else(guess)
    }

    /// Returns the further interfaces that `source_interface` or a routing rule selects.
    pub(crate) fn other_interfaces(&self, network: &Network) -> Vec<InterfaceIndex> {
        let kinds = self.counts.keys();
        let all: BTreeSet<_> = kinds.filter_map(|kind| self.interface(kind, network)).collect();
        let main = self.interfaces(network);
        all.into_iter().filter(|index| !main.contains(index)).collect()
    }

    pub(super) fn kind(&self, target: &Target, network: &Network) -> TargetKind {
        let route = self.route(target, network);
        let doubtful = target.address.filter(|_| !matches!(route, TargetRoute::Path(_)));
        TargetKind {
            route,
            region: doubtful.and_then(|address| network.diversions.region(address.ip())),
            class: target.class,
            has_address: target.address.is_some(),
        }
    }

    fn add(&mut self, fleet: &Fleet, target: &Target, network: &Network) {
        let kind = self.kind(target, network);
        *self.counts.entry(kind).or_default() += 1;
        if let Some(address) = neighbour(fleet, target, kind.route, network) {
            *self.neighbours.entry(address).or_default() += 1;
        }
        if let Some(address) = target.address.filter(|_| kind.region.is_some())
            && kind.route != TargetRoute::Bound(InterfaceIndex::default())
        {
            self.examples.entry(kind).or_insert(address.ip());
        }
        match (kind.route, target.address) {
            (TargetRoute::Path(path), Some(address)) => {
                self.used.insert(path, address.ip());
            }
            (TargetRoute::Diverted(path), Some(address)) => {
                self.used.entry(path).or_insert(address.ip());
                self.diverted.get_or_insert(address.ip());
            }
            _ => {}
        }
    }
}

/// Returns the address of a target if its pings take an entry of the kernel's neighbour table.
fn neighbour(
    fleet: &Fleet,
    target: &Target,
    route: TargetRoute,
    network: &Network,
) -> Option<IpAddr> {
    let address = target.address?.ip();
    let routes = &network.routes;
    let path = match route {
        TargetRoute::Bound(interface) => Some(routes.path(routes.path_to(address)?))
            .filter(|path| path.interface == interface)?,
        route => routes.path(route.path()?),
    };
    let is_on_link = path.gateway.is_none()
        && network.exit(path.interface).is_some()
        && !network.without_arp.contains(&path.interface);
    (is_on_link && fleet.class_of(target).pinged).then_some(address)
}

fn decrement<K: Ord>(counts: &mut BTreeMap<K, u32>, key: &K) -> Option<()> {
    let count = counts.get_mut(key)?;
    *count -= 1;
    if *count == 0 {
        counts.remove(key);
    }
    Some(())
}
