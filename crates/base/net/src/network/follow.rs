//! Follows the network configuration: reads it, and reads it again after each change that matters.

use std::{future::ready, sync::Arc, time::Duration};

use anyhow::Context;
use futures_util::{
    StreamExt,
    stream::{self, BoxStream},
};
use heartprobe_os::{
    simulation,
    supervisor::{self, Duty},
};
use rtnetlink::{
    Handle, MulticastGroup, new_multicast_connection,
    packet_core::NetlinkPayload,
    packet_route::{RouteNetlinkMessage, route::RouteMessage},
    sys::AsyncSocket as _,
};
use tokio::{
    runtime::Builder,
    sync::{mpsc, oneshot, watch},
    time::{Instant, sleep, sleep_until},
};

use super::{
    Neighbour, NeighbourUpdate, Netlink, Network, RouteFilter,
    dump::notifications,
    ipsec,
    read::{read_all, read_network},
};

/// Changes come in bursts, because an interface that goes down removes its routes. They are read together.
const SETTLE: Duration = Duration::from_millis(100);

/// How often netlink is tried again after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Buffer for messages of the kernel, bytes: thousands of neighbours can change at once.
const RECEIVE_BUFFER: usize = 8 << 20;

/// The bit of `RTNLGRP_NEXTHOP`. Deleting a nexthop object removes its IPv4 routes without a message.
const NEXTHOP_GROUP: u32 = 1 << 31;

/// The current network configuration.
#[derive(Debug)]
pub struct NetworkFollower {
    /// Links and routes.
    pub network: watch::Receiver<Arc<Network>>,
    /// First all neighbours, then each change.
    pub neighbours: mpsc::UnboundedReceiver<NeighbourUpdate>,
    /// For queries to the kernel.
    pub netlink: Netlink,
}

/// The links and routes of a [simulated](simulation) machine.
#[derive(Clone, Debug)]
pub struct SimulatedNetlink(pub watch::Receiver<Arc<Network>>);

/// Starts to follow the network on a separate thread, because a netlink call blocks while any process of this machine holds the
/// lock of the network configuration. Without netlink, as with some seccomp profiles, the network is [`Network::unknown`]; if
/// netlink fails later, the last state remains. It is tried again in both cases.
pub async fn follow() -> NetworkFollower {
    let netlink = Netlink::default();
    let (network, reader) = watch::channel(Arc::new(Network::unknown()));
    netlink.filter.set_network(reader.borrow().clone());
    let (neighbours, hearer) = mpsc::unbounded_channel();
    let to = NetworkReaders { network, neighbours, filter: netlink.filter.clone() };
    let (tell_read, read) = oneshot::channel();
    if let Err(error) = start(netlink.clone(), to, tell_read) {
        warn_unavailable(&error);
    }
    // This returns at once if the thread could not be started.
    let _ = read.await;
    NetworkFollower { network: reader, neighbours: hearer, netlink }
}

/// Starts the thread, which reports when it has read the network for the first time, or has failed.
fn start(netlink: Netlink, to: NetworkReaders, read: oneshot::Sender<()>) -> anyhow::Result<()> {
    if let Some(SimulatedNetlink(mut network)) = simulation::device() {
        to.send_network(network.borrow_and_update().clone());
        tokio::spawn(async move {
            while network.changed().await.is_ok() {
                to.send_network(network.borrow_and_update().clone());
            }
        });
        return Ok(());
    }
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let follow = async move {
        let line = match NetlinkConnection::open(&netlink).await {
            Ok((line, change)) => {
                to.send(change);
                Some(line)
            }
            Err(error) => {
                warn_unavailable(&error);
                None
            }
        };
        // The caller may have given up.
        let _ = read.send(());
        keep_following(netlink, line, to).await;
    };
    let run = move || supervisor::block_on(&runtime, follow);
    supervisor::spawn("netlink", Duty::Auxiliary, run)?;
    Ok(())
}

fn warn_unavailable(error: &anyhow::Error) {
    tracing::warn!(
        "cannot watch links and routes: {error:#}; pings are sent through sockets, and outages of this machine's own \
         links count as missed pings"
    );
}

/// Follows the network until there is no reader, and connects again after failures.
async fn keep_following(netlink: Netlink, mut line: Option<NetlinkConnection>, to: NetworkReaders) {
    while !to.is_gone() {
        if let Some(line) = line.take() {
            let Err(error) = line.follow(&to).await else {
                return;
            };
            tracing::warn!("cannot watch links and routes for the moment: {error:#}");
        }
        sleep(RETRY_INTERVAL).await;
        match NetlinkConnection::open(&netlink).await {
            Ok((new, change)) => {
                tracing::info!("watching links and routes again");
                to.send(change);
                line = Some(new);
            }
            Err(error) => tracing::debug!("netlink: {error:#}"),
        }
    }
}

/// The channels to the subscribers.
struct NetworkReaders {
    network: watch::Sender<Arc<Network>>,
    neighbours: mpsc::UnboundedSender<NeighbourUpdate>,
    filter: RouteFilter,
}

impl NetworkReaders {
    fn send(&self, (network, neighbours): (Network, Vec<Neighbour>)) {
        self.send_network(network);
        // `is_gone` notices that there is no reader.
        let _ = self.neighbours.send(NeighbourUpdate::All(neighbours));
    }

    fn send_network(&self, network: impl Into<Arc<Network>>) {
        let network = network.into();
        // First, because a reader that sees the change asks the filter for the network.
        self.filter.set_network(network.clone());
        self.network.send_replace(network);
    }

    fn is_gone(&self) -> bool {
        self.network.is_closed()
    }
}

/// A connection to the kernel.
struct NetlinkConnection {
    handle: Handle,
    /// Ends with the connection.
    changes: BoxStream<'static, NetlinkPayload<RouteNetlinkMessage>>,
    /// Changes of IPsec policies and nexthop objects.
    other_changes: BoxStream<'static, ()>,
}

impl NetlinkConnection {
    /// Connects, and reads everything once. `netlink` uses this connection from now on.
    async fn open(netlink: &Netlink) -> anyhow::Result<(Self, (Network, Vec<Neighbour>))> {
        let groups = [
            MulticastGroup::Link,
            MulticastGroup::Neigh,
            MulticastGroup::Ipv4Ifaddr,
            MulticastGroup::Ipv6Ifaddr,
            MulticastGroup::Ipv4Route,
            MulticastGroup::Ipv6Route,
            MulticastGroup::Ipv4Rule,
            MulticastGroup::Ipv6Rule,
        ];
        let (connection, handle, changes) =
            new_multicast_connection(&groups).context("opening a netlink socket")?;
        let socket = connection.socket_ref().socket_ref();
        // Without the privilege the buffer stays smaller, and overflows cause more full reads.
        let _ = rustix::net::sockopt::set_socket_recv_buffer_size_force(socket, RECEIVE_BUFFER);
        tokio::spawn(connection);
        // An error is the last item.
        let changes = changes.filter_map(|item| ready(item.ok()));
        let changes = changes.map(|(message, _)| message.payload).boxed();
        let other_changes =
            stream::select(ipsec::changes(), notifications(None, NEXTHOP_GROUP)).fuse().boxed();
        let change = read_all(&handle).await?;
        netlink.connect(handle.clone());
        let connection = Self { handle, changes, other_changes };
        Ok((connection, change))
    }

    /// Reports each change until there is no reader.
    ///
    /// # Errors
    /// If the connection fails.
    async fn follow(mut self, to: &NetworkReaders) -> anyhow::Result<()> {
        let mut due = None;
        // Whether the queued messages may have arrived during the last dump.
        let mut is_backlog = true;
        while !to.is_gone() {
            let change = tokio::select! {
                // The backlog ends only with an empty queue, and a full queue delays no reading.
                biased;
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    due = None;
                    is_backlog = true;
                    to.send_network(read_network(&self.handle).await?);
                    continue;
                }
                () = to.filter.until_stale(), if due.is_none() => NetlinkChange::Network,
                Some(()) = self.other_changes.next() => NetlinkChange::Network,
                change = self.changes.next() => {
                    classify(change.context("the netlink socket failed")?)
                }
                () = ready(()), if is_backlog => {
                    is_backlog = false;
                    continue;
                }
            };
            match change {
                NetlinkChange::None => {}
                NetlinkChange::Neighbour(neighbour) => {
                    let _ = to.neighbours.send(NeighbourUpdate::One(neighbour));
                }
                NetlinkChange::Route(route) if to.filter.skip(&route, is_backlog) => {}
                NetlinkChange::Route(_) | NetlinkChange::Network => {
                    due.get_or_insert_with(|| Instant::now() + SETTLE);
                }
                NetlinkChange::Lost => {
                    due = None;
                    is_backlog = true;
                    to.send(read_all(&self.handle).await?);
                }
            }
        }
        Ok(())
    }
}

/// A notification from the kernel.
enum NetlinkChange {
    None,
    /// Links, addresses, nexthop objects, rules or IPsec policies have changed.
    Network,
    Route(RouteMessage),
    Neighbour(Neighbour),
    /// A message was lost, because the buffer was full.
    Lost,
}

fn classify(payload: NetlinkPayload<RouteNetlinkMessage>) -> NetlinkChange {
    use RouteNetlinkMessage::{DelNeighbour, DelRoute, NewNeighbour, NewRoute};
    let neighbour = match payload {
        NetlinkPayload::InnerMessage(NewNeighbour(message)) => Neighbour::read(&message),
        NetlinkPayload::InnerMessage(DelNeighbour(message)) => {
            Neighbour::read(&message).map(Neighbour::gone)
        }
        NetlinkPayload::InnerMessage(NewRoute(route) | DelRoute(route)) => {
            return NetlinkChange::Route(route);
        }
        NetlinkPayload::InnerMessage(_) => return NetlinkChange::Network,
        NetlinkPayload::Overrun(_) => return NetlinkChange::Lost,
        // The answer to a check of a neighbour that was removed.
        _ => None,
    };
    neighbour.map_or(NetlinkChange::None, NetlinkChange::Neighbour)
}
