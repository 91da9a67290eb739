//! Uses the next hops that were found, and the engines of the interfaces by which targets are reached.

use std::sync::Arc;

use anyhow::Context as _;
use heartprobe_fleet::{Class, Fleet};
use heartprobe_metrics::Receive;
use heartprobe_net::network::{Conntrack, FrameLosses, Link, Network, carriers};
use heartprobe_pipeline::Monitor;
use heartprobe_rows::outages::Interface;
use heartprobe_time::Moment;
use probe_common::{index::InterfaceIndex, siphash::identity};
use tokio::sync::watch;

use super::{
    hop_finder::{FleetRoutes, HopFinder, RouteRequest},
    interfaces::Interfaces,
    link_check::LinkCheck,
    load::FleetLoad,
};

/// How the fleet uses this machine's network.
#[derive(Default)]
struct Usage {
    /// The interfaces through which targets are reached.
    interfaces: Vec<InterfaceIndex>,
    load: FleetLoad,
    frame_losses: FrameLosses,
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
    usage: Usage,
}

impl Router {
    pub(super) fn new(
        network: watch::Receiver<Arc<Network>>,
        interfaces: Interfaces,
        hops: HopFinder,
        traffic_class: u8,
    ) -> Self {
        Self {
            network,
            interfaces,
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
        // The prober must know a number before it is in a row.
        monitor.set_links(routes.links, hops.interfaces);
        let rows = monitor.live.observed.table.rows();
        for (target, hop) in hops.numbers {
            debug_assert!(fleet.target(target).is_some(), "hops of another fleet");
            rows[target].set_hop(hop);
        }
        self.hops_due |= hops.is_short;
        (self.usage.interfaces, self.usage.load) = (routes.interfaces, routes.load);
        self.update_engines(monitor).await;
    }

    /// Updates the engines of every interface in use.
    pub(super) async fn update_engines(&mut self, monitor: &mut Monitor) {
        let network = self.network.borrow().clone();
        let served = network.served(&self.usage.interfaces);
        let engines = self
            .interfaces
            .follow(&network, &served, &self.usage.load, monitor);
        let engines = engines.await;
        self.warn_of_limits();
        monitor.metrics.set_engines(engines);
        self.update_interfaces(monitor, &network);
    }

    /// Tells the probers about frames that the interfaces in use have dropped since the last call.
    pub(super) fn poll_frame_losses(&mut self, monitor: &mut Monitor) {
        let network = self.network.borrow().clone();
        let served = network.served(&self.usage.interfaces);
        let links = served.iter().filter_map(|&index| network.link(index));
        for link in links.filter(|link| !link.loopback) {
            if let Some(loss) = self.usage.frame_losses.poll(link) {
                monitor.lose_frames(loss);
            }
        }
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
        let mut lossy = network.served(&self.usage.interfaces);
        lossy.retain(|&index| {
            let link = network.link(index);
            link.is_some_and(|link| self.usage.frame_losses.is_lossy(link))
        });
        let engines = monitor.metrics.engines();
        let has_xdp = |index| {
            let name = &network.link(index)?.name;
            let engine = engines.iter().find(|engine| engine.interface == *name)?;
            Some(engine.receive != Receive::Socket)
        };
        let newest = network.links.iter().map(|link| {
            let mut unreported = self.usage.unreported.iter();
            unreported
                .find(|newer| newer.index == link.index)
                .unwrap_or(link)
        });
        let carriers = carriers(&newest.collect::<Vec<_>>());
        let interfaces =
            network
                .links
                .iter()
                .zip(carriers)
                .map(|(link, (works, carrier_changes))| {
                    let exit = network.exit(link.index);
                    let parent = exit.map_or(link.index, |exit| exit.interface);
                    Interface {
                        index: link.index,
                        name: identity(&link.name),
                        has_targets: self.usage.interfaces.contains(&link.index),
                        parent,
                        works,
                        carrier_changes,
                        has_xdp: exit
                            .and_then(|exit| has_xdp(exit.interface))
                            .unwrap_or(false),
                        is_lossy: lossy.contains(&parent),
                    }
                });
        let interfaces: Vec<_> = interfaces.collect();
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
