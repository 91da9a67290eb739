//! Uses the next hops that were found, and the engines of the interfaces by which targets are reached.

use std::sync::Arc;

use anyhow::Context as _;
use heartprobe_fleet::{Class, Fleet};
use heartprobe_metrics::Receive;
use heartprobe_net::network::{
    Conntrack, FrameLosses, Link, Network, Uplinks, VethFacts, carriers,
};
use heartprobe_os::clock;
use heartprobe_pipeline::Monitor;
use heartprobe_rows::outages::Interface;
use heartprobe_time::Moment;
use probe_common::index::InterfaceIndex;
use tokio::sync::watch;

use super::{
    excuses::ExcuseWatch,
    hop_finder::{FleetRoutes, HopFinder, RouteRequest},
    interfaces::Interfaces,
    link_check::LinkCheck,
    load::FleetLoad,
    uplinks,
};

/// How the fleet uses this machine's network.
#[derive(Default)]
struct Usage {
    /// The interfaces through which targets are reached: by the main table, and otherwise.
    interfaces: [Vec<InterfaceIndex>; 2],
    load: FleetLoad,
    frame_losses: FrameLosses,
    excuses: ExcuseWatch,
    /// How many warnings about the kernel's tables applied at the last check.
    warnings: usize,
    /// When the links were last read for a death, and those whose change the kernel had not reported by then.
    links_checked: Moment,
    unreported: Vec<Link>,
}

/// How pings leave this machine and replies arrive: its links and routes, the next hops, and the engine of each interface.
pub(super) struct Router {
    pub(super) network: watch::Receiver<Arc<Network>>,
    pub(super) interfaces: Interfaces,
    pub(super) hops: HopFinder,
    /// Whether next hops have to be found again.
    pub(super) hops_due: bool,
    /// The type of service or traffic class of pings.
    pub(super) traffic_class: u8,
    uplinks: watch::Receiver<Uplinks>,
    usage: Usage,
}

impl Router {
    pub(super) fn new(
        network: watch::Receiver<Arc<Network>>,
        interfaces: Interfaces,
        hops: HopFinder,
        traffic_class: u8,
    ) -> Self {
        let uplinks = uplinks::follow(network.clone());
        Self {
            network,
            interfaces,
            uplinks,
            hops,
            hops_due: false,
            traffic_class,
            usage: Usage::default(),
        }
    }

    /// Starts to find the next hops of a fleet.
    pub(super) fn find_hops(&mut self, monitor: &Monitor, fleet: Arc<Fleet>) {
        self.hops_due = false;
        self.hops.begin(RouteRequest {
            fleet,
            engine: self.interfaces.engine(),
            paths: monitor.settings.ports.paths.max(1),
            traffic_class: self.traffic_class,
        });
    }

    /// Applies a change of links or routes. Outages count at once; new next hops are found meanwhile.
    pub(super) fn update_network(&mut self, monitor: &mut Monitor) {
        let network = self.network.borrow_and_update().clone();
        // A reading that began before the check does not replace it.
        self.usage.unreported.retain(|link| {
            let known = network.link(link.index);
            known.is_some_and(|known| known.carrier_changes < link.carrier_changes)
        });
        monitor.set_network(network.clone());
        self.update_interfaces(monitor, &network);
        self.hops_due = true;
    }

    /// Tells the probers what a check of the links has found.
    pub(super) fn use_link_check(&mut self, monitor: &mut Monitor, check: &LinkCheck) {
        let network = self.network.borrow().clone();
        let is_unreported = |link: &&Link| {
            network.link(link.index).is_some_and(|known| {
                known.works && !link.works || known.carrier_changes < link.carrier_changes
            })
        };
        self.usage.unreported = check.links.iter().filter(is_unreported).cloned().collect();
        self.usage.links_checked = check.at;
        self.update_interfaces(monitor, &network);
    }

    /// Writes the new next hops to the rows of the current fleet.
    pub(super) async fn set_routes(
        &mut self,
        monitor: &mut Monitor,
        fleet: &Fleet,
        routes: FleetRoutes,
    ) {
        let hops = routes.hops;
        let network = self.network.borrow().clone();
        let has_failed =
            |&index: &InterfaceIndex| network.link(index).is_none_or(|link| !link.works);
        let earlier = monitor.hop_interfaces().iter();
        let failed: Vec<_> = earlier.map(|&index| Some(index).filter(has_failed)).collect();
        // The prober must know a number before it is in a row.
        monitor.set_links(routes.links, hops.interfaces);
        let now = clock::monotonic();
        for (target, hop) in hops.numbers {
            debug_assert!(fleet.target(target).is_some(), "hops of another fleet");
            monitor.live.observed.set_hop(target, hop, &failed, now);
        }
        self.hops_due |= hops.is_short;
        self.usage.interfaces = [routes.interfaces, routes.other_interfaces];
        self.usage.load = routes.load;
        self.update_engines(monitor).await;
    }

    /// Updates the engines of every interface in use.
    pub(super) async fn update_engines(&mut self, monitor: &mut Monitor) {
        let network = self.network.borrow().clone();
        let [used, others] = self.usage.interfaces.each_ref().map(|of| network.served(of));
        let engines = self.interfaces.follow(&network, [&used, &others], &self.usage.load, monitor);
        let engines = engines.await;
        self.warn_of_limits();
        self.warn_of_excuses(monitor, &network);
        monitor.metrics.set_engines(engines);
        self.update_interfaces(monitor, &network);
    }

    /// Tells the probers about frames that the interfaces in use have dropped since the last call.
    pub(super) fn poll_frame_losses(&mut self, monitor: &mut Monitor) {
        let network = self.network.borrow().clone();
        for (link, veth) in self.nics(monitor, &network) {
            if let Some(loss) = self.usage.frame_losses.poll(&link, veth) {
                monitor.lose_frames(loss);
            }
        }
    }

    /// Returns the interfaces in use that can lose frames.
    fn nics(&self, monitor: &Monitor, network: &Network) -> Vec<(Link, VethFacts)> {
        let facts = |link: &Link| VethFacts {
            has_ring: network.veths_with_gro.contains(&link.index)
                || receiver(monitor, link) == Receive::XdpNative,
            strays: self.interfaces.strays(),
        };
        let served = network.served(&self.usage.interfaces.concat());
        let links = served.into_iter().filter_map(|index| network.link(index));
        let links = links.filter(|link| !link.loopback);
        let veth = |link: &Link| {
            if link.is_veth { facts(link) } else { VethFacts::default() }
        };
        links.map(|link| (network.drop_counter(link), veth(link))).collect()
    }

    /// Tells the log and `status` about interfaces whose missed pings are often excused.
    fn warn_of_excuses(&mut self, monitor: &Monitor, network: &Network) {
        let usage = &mut self.usage;
        let now = clock::monotonic();
        usage.excuses.add(monitor.live.observed.excused.take(), now);
        let counter = |nic| usage.frame_losses.counter(nic);
        let notes = usage.excuses.report(&usage.load.probe_rates, network, counter);
        monitor.metrics.excused_pings.store(notes.into());
    }

    /// Warns when the fleet may fill a table of the kernel that it did not endanger before.
    fn warn_of_limits(&mut self) {
        let warnings = self.usage.load.warnings(Conntrack::read());
        if warnings.len() > self.usage.warnings {
            for warning in &warnings {
                tracing::warn!("{warning}");
            }
        }
        self.usage.warnings = warnings.len();
    }

    /// Tells the probers which interfaces work, and at which of them eBPF receives.
    fn update_interfaces(&mut self, monitor: &mut Monitor, network: &Network) {
        let mut lossy = self.nics(monitor, network);
        lossy.retain(|(link, veth)| self.usage.frame_losses.is_lossy(link, *veth));
        let newest = network.links.iter().map(|link| {
            let mut unreported = self.usage.unreported.iter();
            unreported.find(|newer| newer.index == link.index).unwrap_or(link)
        });
        let carriers = carriers(&newest.collect::<Vec<_>>(), &self.uplinks.borrow());
        let used = self.usage.interfaces.concat();
        let describe = |(link, (works, carrier_changes)): (&Link, _)| {
            let exit = network.exit(link.index);
            let nic = exit.and_then(|exit| network.link(exit.interface));
            let parent = nic.map_or(link.index, |nic| nic.index);
            Interface {
                index: link.index,
                name: link.name.as_str().into(),
                has_targets: used.contains(&link.index),
                parent,
                works,
                carrier_changes,
                has_xdp: nic.is_some_and(|nic| receiver(monitor, nic) != Receive::Socket),
                is_lossy: lossy.iter().any(|(nic, _)| nic.index == parent),
            }
        };
        let own: Vec<_> = network.links.iter().zip(carriers).map(describe).collect();
        // Native XDP on a bond names the member that a frame arrived on. Any member will do for
        // the next frame, so each stands for the bond.
        let as_received = |(link, interface): (&Link, &Interface)| {
            let master = link.master.and_then(|master| network.link(master));
            let bond = master.filter(|master| receiver(monitor, master) == Receive::XdpNative);
            let bond = bond.and_then(|bond| own.iter().find(|of| of.index == bond.index));
            Interface { index: link.index, ..bond.unwrap_or(interface).clone() }
        };
        let interfaces: Vec<_> = network.links.iter().zip(&own).map(as_received).collect();
        monitor.set_interfaces(&interfaces, self.usage.links_checked);
    }

    /// Sets ports, keys and classes of the kernel's programs.
    pub(super) fn update_receivers(
        &mut self,
        monitor: &mut Monitor,
        fleet: &Fleet,
    ) -> anyhow::Result<()> {
        let classes: Vec<_> = fleet.classes.iter().map(Class::probe_policy).collect();
        self.interfaces
            .set(&monitor.settings, &classes)
            .context("telling the kernel's programs what to receive")
    }
}

/// Returns what receives the pongs on a link.
fn receiver(monitor: &Monitor, link: &Link) -> Receive {
    let engines = monitor.metrics.engines();
    let engine = engines.iter().find(|engine| engine.interface == link.name);
    engine.map_or(Receive::Socket, |engine| engine.receive)
}
