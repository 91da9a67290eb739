//! Finds the next hops of targets on a separate thread, because a million targets would block the
//! daemon's event loop. If only a few targets have changed, only these are looked up. The same
//! thread follows changes of the neighbour table between requests.
//!
//! All targets are looked up if the network or the classes have changed, a route gains its first
//! target or loses its last, or the numbers have run out.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::Context;
use heartprobe_config::EngineChoice;
use heartprobe_fleet::{Fleet, Target};
use heartprobe_kernel::HopMap;
use heartprobe_live::ranking::sort_by_rank;
use heartprobe_live::{events::Event, snapshot::Live};
use heartprobe_net::network::{Link, Neighbour, NeighbourUpdate, Netlink, Network, Sources};
use heartprobe_os::{
    clock,
    supervisor::{self, Duty},
};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::verdict::State;
use probe_common::{
    index::{HopIndex, InterfaceIndex, TargetIndex},
    maps::Hop,
};
use tokio::{
    runtime::Builder,
    sync::{
        broadcast::{Receiver, error::TryRecvError},
        mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    },
    time::interval,
};

use super::{
    choice,
    hops::{CHECKS, ChangedTargets, HopAssignment, HopInputs, Hops, OnLinkTargets, Routing},
    load::FleetLoad,
};

/// How often neighbours are checked, a few each time.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How many neighbours of each link are asked at the start. One answer is enough.
const ASKED_AT_START: usize = 3;

/// A fleet whose next hops are to be found.
pub struct RouteRequest {
    /// The fleet.
    pub fleet: Arc<Fleet>,
    /// What is to send the pings.
    pub engine: EngineChoice,
    /// How many source ports the pings to a target use in turn.
    pub paths: u8,
    /// The type of service or traffic class of pings.
    pub traffic_class: u8,
}

/// How the targets of a fleet are reached.
pub struct FleetRoutes {
    /// The interfaces of their routes in the main table, each once, in order.
    pub interfaces: Vec<InterfaceIndex>,
    /// The further interfaces that `source_interface` or a routing rule selects.
    pub other_interfaces: Vec<InterfaceIndex>,
    /// The links of these interfaces, and of the physical interfaces below them.
    pub links: Vec<Link>,
    /// Their next hops.
    pub hops: HopAssignment,
    /// The load that the targets put on this machine.
    pub load: FleetLoad,
}

/// The thread that finds next hops. It ends when this is dropped.
pub struct HopFinder {
    requests: UnboundedSender<RouteRequest>,
    routes: UnboundedReceiver<FleetRoutes>,
    is_busy: bool,
}

impl HopFinder {
    /// Starts the thread. Next hops are written to `map`; without it, sockets send all pings.
    ///
    /// # Errors
    /// If the system allows no more threads or files.
    pub fn start(
        hops: Hops,
        map: Option<HopMap>,
        neighbours: UnboundedReceiver<NeighbourUpdate>,
        netlink: Netlink,
        live: Arc<Live>,
    ) -> anyhow::Result<Self> {
        let (requests, inbox) = unbounded_channel();
        let (found, routes) = unbounded_channel();
        let thread = HopThread {
            hops,
            map,
            neighbours,
            netlink,
            on_link: OnLinkTargets::new(live.observed.clone()),
            events: live.events.subscribe(),
            live,
            network: Arc::default(),
            last: None,
            uses_raw_frames: false,
            has_logged_diversion: false,
            started: clock::monotonic().saturating_sub(nanos(Neighbour::CLOCK_TICK)),
        };
        let runtime = Builder::new_current_thread().enable_time().build()?;
        let run = move || supervisor::block_on(&runtime, thread.run(inbox, found));
        supervisor::spawn("hops", Duty::Auxiliary, run)?;
        Ok(Self { requests, routes, is_busy: false })
    }

    /// Returns whether it has a request.
    pub fn is_busy(&self) -> bool {
        self.is_busy
    }

    /// Starts to find next hops, one fleet at a time. They must be in the rows before the next request.
    pub fn begin(&mut self, request: RouteRequest) {
        self.is_busy = true;
        // `ready` notices that the thread has ended.
        let _ = self.requests.send(request);
    }

    /// Waits for the result.
    ///
    /// # Errors
    /// If the thread has ended, which only a panic can cause.
    pub async fn ready(&mut self) -> anyhow::Result<FleetRoutes> {
        let routes = self.routes.recv().await;
        self.is_busy = false;
        routes.context("the thread that finds next hops has ended")
    }
}

/// The routes of a fleet, which the next request may patch.
struct RoutedFleet {
    fleet: Arc<Fleet>,
    routing: Routing,
    sources: Sources,
    /// How many more targets may be patched. The addresses of removed targets stay watched until
    /// the next rebuild.
    budget: usize,
}

impl RoutedFleet {
    fn inputs<'a>(&'a self, network: &'a Network) -> HopInputs<'a> {
        HopInputs { network, routing: &self.routing, sources: &self.sources }
    }
}

/// What the thread owns.
struct HopThread {
    hops: Hops,
    map: Option<HopMap>,
    neighbours: UnboundedReceiver<NeighbourUpdate>,
    netlink: Netlink,
    live: Arc<Live>,
    on_link: OnLinkTargets,
    events: Receiver<Arc<Event>>,
    /// Links and routes of the last request.
    network: Arc<Network>,
    last: Option<RoutedFleet>,
    /// Whether the fleet of the last request wants raw frames.
    uses_raw_frames: bool,
    /// Whether the log has said that raw frames cannot reach some targets.
    has_logged_diversion: bool,
    /// When the thread started, less the error of a neighbour's age.
    started: Moment,
}

impl HopThread {
    async fn run(
        mut self,
        mut requests: UnboundedReceiver<RouteRequest>,
        found: UnboundedSender<FleetRoutes>,
    ) {
        let mut check = interval(CHECK_INTERVAL);
        loop {
            tokio::select! {
                // Known neighbours first: then the first pings can already be sent by the kernel.
                biased;
                Some(update) = self.neighbours.recv() => {
                    self.note_answers(&update);
                    self.on_link.update(&update);
                    self.hops.update_neighbours(update, |number, hop| set(&mut self.map, number, hop));
                }
                _ = check.tick() => {
                    self.on_link.poll();
                    self.check_neighbours();
                }
                request = requests.recv() => {
                    let Some(request) = request else { return };
                    if found.send(self.find(&request).await).is_err() {
                        return;
                    }
                }
            }
        }
    }

    /// Tells the probers by which links neighbours have answered.
    ///
    /// An answer from before the start proves nothing, because the kernel keeps its entries through
    /// a short loss of the carrier. A few such neighbours of each link are asked again.
    fn note_answers(&self, update: &NeighbourUpdate) {
        let neighbours = match update {
            NeighbourUpdate::All(all) => all,
            NeighbourUpdate::One(one) => std::slice::from_ref(one),
        };
        let now = clock::monotonic();
        let mut asked = BTreeMap::<_, usize>::new();
        for neighbour in neighbours {
            let Some(age) = neighbour.answered else { continue };
            let at = now.saturating_sub(age.as_nanos() as u64);
            if at >= self.started {
                self.live.observed.link_replies.note(neighbour.interface, at);
            } else if matches!(update, NeighbourUpdate::All(_)) && !neighbour.is_static {
                let count = asked.entry(neighbour.interface).or_default();
                if *count < ASKED_AT_START {
                    *count += 1;
                    self.netlink.check(neighbour.interface, neighbour.address);
                }
            }
        }
    }

    /// Has the kernel check neighbours: those that only raw frames use, and those through which hosts have fallen
    /// silent. They may have another Ethernet address, which the kernel would notice only after up to a minute.
    fn check_neighbours(&mut self) {
        let silent = self.silent_neighbours();
        let netlink = &self.netlink;
        let silent = silent.into_iter().filter(|&(by, at)| self.hops.can_check(by, at));
        silent.take(CHECKS).for_each(|(by, at)| netlink.check(by, at));
        if self.uses_raw_frames {
            let shared = &self.live.observed.neighbours;
            self.hops.check(Instant::now(), |interface, at| {
                // A check keeps the kernel from evicting the entry.
                if !shared.lock().is_locked_out(at) {
                    netlink.check(interface, at);
                }
            });
        }
    }

    /// Returns the neighbours (interface and address) through which hosts have fallen silent since the last call: the gateways, or
    /// the hosts themselves. When very many fall silent at once, some are left out.
    fn silent_neighbours(&mut self) -> BTreeSet<(InterfaceIndex, IpAddr)> {
        let mut neighbours = BTreeSet::new();
        loop {
            let event = match self.events.try_recv() {
                Ok(event) => event,
                Err(TryRecvError::Lagged(_)) => continue,
                Err(TryRecvError::Empty | TryRecvError::Closed) => return neighbours,
            };
            if event.from != event.to && matches!(event.to, Some(State::Critical | State::Dead)) {
                neighbours.extend(event.address.and_then(|at| self.neighbour_of(at)));
            }
        }
    }

    fn neighbour_of(&self, address: IpAddr) -> Option<(InterfaceIndex, IpAddr)> {
        let routes = &self.network.routes;
        let path = routes.path(routes.path_to(address)?);
        Some((path.interface, path.gateway.unwrap_or(address)))
    }

    async fn find(&mut self, request: &RouteRequest) -> FleetRoutes {
        self.hops.set_traffic_class(request.traffic_class);
        let (routed, hops) = match self.patch(request).await {
            Some(patched) => patched,
            None => self.rebuild(request).await,
        };
        let network = &self.network;
        let routing = &routed.routing;
        self.on_link.set_routing(routing, &self.hops);
        let interfaces = routing.interfaces(network);
        let other_interfaces = routing.other_interfaces(network);
        let all = [&*interfaces, &other_interfaces].concat();
        let load = FleetLoad::of(&request.fleet, network, routing, request.paths);
        self.last = Some(routed);
        FleetRoutes { links: links(network, &all), interfaces, other_interfaces, hops, load }
    }

    /// Looks up only the changed targets. Returns `None` if other targets may be affected.
    async fn patch(&mut self, request: &RouteRequest) -> Option<(RoutedFleet, HopAssignment)> {
        let last = self.last.take()?;
        let fleet = &request.fleet;
        if fleet.part.is_some() || last.sources.is_incomplete || last.fleet.classes != fleet.classes
        {
            return None;
        }
        let changed = fleet.changed_targets(&last.fleet).take(last.budget + 1);
        let changed: Vec<_> = changed.collect();
        let budget = last.budget.checked_sub(changed.len())?;
        let change = ChangedTargets { old: &last.fleet, new: fleet, targets: &changed };
        self.netlink.filter.watch(change.added().filter_map(address));
        let network = self.netlink.filter.network().await;
        if !Arc::ptr_eq(&network, &self.network) {
            return None;
        }
        let routing = last.routing.patch(change, &network)?;
        if self.wants_raw_frames(request, &routing) != self.uses_raw_frames {
            return None;
        }
        let routed = RoutedFleet { fleet: fleet.clone(), routing, sources: last.sources, budget };
        let write_hop = |number, hop: &Hop| set(&mut self.map, number, hop);
        let hops = self.hops.patch(change, routed.inputs(&network), write_hop)?;
        Some((routed, hops))
    }

    async fn rebuild(&mut self, request: &RouteRequest) -> (RoutedFleet, HopAssignment) {
        let fleet = &request.fleet;
        // Incidents name the gateways of other shards' hosts too.
        self.netlink.filter.watch_only(fleet.whole().iter().filter_map(address));
        let network = self.netlink.filter.network().await;
        self.network = network.clone();
        let mut routing = Routing::find(fleet, &network);
        routing.ask_kernel(fleet, &self.netlink).await;
        self.uses_raw_frames = self.wants_raw_frames(request, &routing);
        let sources = self.sources(&network, &routing).await;
        // A patch looks up the old and the new target, so beyond half a rebuild is cheaper.
        let budget = fleet.len() / 2;
        let routed = RoutedFleet { fleet: fleet.clone(), routing, sources, budget };
        let write_hop = |number, hop: &Hop| set(&mut self.map, number, hop);
        let hops = self.hops.assign(fleet, routed.inputs(&network), write_hop);
        (routed, hops)
    }

    fn wants_raw_frames(&self, request: &RouteRequest, routing: &Routing) -> bool {
        let load = FleetLoad::of(&request.fleet, &self.network, routing, request.paths);
        // eBPF needs the next hops for its acks, even if sockets send the pings.
        let rate = load.rate.max(load.beat_rate.round());
        self.map.is_some() && choice::wants_raw_frames(request.engine, rate)
    }

    /// Returns this machine's source addresses for the paths by which raw frames may be sent.
    async fn sources(&mut self, network: &Network, routing: &Routing) -> Sources {
        let has_exit = |path| network.raw_exit(network.routes.path(path).interface).is_some();
        if !self.uses_raw_frames {
            return Sources::default();
        }
        let paths = routing.used.iter().map(|(&path, &target)| (path, target));
        let paths = paths.filter(|&(path, _)| has_exit(path));
        let sources = self.netlink.sources(network, paths).await;
        if let Some(target) = routing.diverted.as_ref().or(sources.elsewhere.first())
            && !std::mem::replace(&mut self.has_logged_diversion, true)
        {
            tracing::warn!(
                "pings to {target} and others are sent through sockets, because policy routing or IPsec may send them another way than the main table"
            );
        }
        sources
    }
}

fn address((_, target): (TargetIndex, &Target)) -> Option<IpAddr> {
    Some(target.address?.ip())
}

fn set(map: &mut Option<HopMap>, number: HopIndex, hop: &Hop) {
    if let Some(map) = map
        && let Err(error) = map.set(number, hop)
    {
        tracing::error!("cannot pass a next hop to the kernel: {error}");
    }
}

/// Returns the links of these interfaces, and those by which their packets leave: for a VLAN that is its parent.
fn links(network: &Network, interfaces: &[InterfaceIndex]) -> Vec<Link> {
    let exits = network.served(interfaces);
    let links = interfaces.iter().chain(&exits);
    let mut links: Vec<_> = links.filter_map(|&index| network.link(index)).collect();
    sort_by_rank(&mut links, |link| link.index.0.into());
    links.dedup();
    links.into_iter().cloned().collect()
}
