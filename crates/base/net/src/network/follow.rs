//! Follows the network configuration: reads it, and reads it again after each change.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use futures_util::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use heartprobe_os::supervisor::{self, Duty};
use rtnetlink::{
    Handle, IpVersion, MulticastGroup, RouteMessageBuilder, new_multicast_connection,
    packet_core::NetlinkPayload,
    packet_route::{
        RouteNetlinkMessage, link::LinkMessage, neighbour::NeighbourMessage, route::RouteMessage,
        rule::RuleMessage,
    },
    sys::AsyncSocket as _,
};
use tokio::{
    runtime::Builder,
    sync::{mpsc, oneshot, watch},
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{Diversions, Link, Neighbour, NeighbourUpdate, Netlink, Network, Routes, ipsec};

/// Changes come in bursts, because an interface that goes down removes its routes. They are read together.
const SETTLE: Duration = Duration::from_millis(100);

/// How often netlink is tried again after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The longest time for reading everything: a million routes take a few seconds.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Buffer for messages of the kernel, bytes: thousands of neighbours can change at once.
const RECEIVE_BUFFER: usize = 8 << 20;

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

/// Starts to follow the network on a separate thread, because a netlink call blocks while any process of this machine holds the
/// lock of the network configuration. Without netlink, as with some seccomp profiles, the network is [`Network::unknown`]; if
/// netlink fails later, the last state remains. It is tried again in both cases.
pub async fn follow() -> NetworkFollower {
    let netlink = Netlink::default();
    let (network, reader) = watch::channel(Arc::new(Network::unknown()));
    let (neighbours, hearer) = mpsc::unbounded_channel();
    let to = NetworkReaders {
        network,
        neighbours,
    };
    let (tell_read, read) = oneshot::channel();
    if let Err(error) = start(netlink.clone(), to, tell_read) {
        warn_unavailable(&error);
    }
    // This returns at once if the thread could not be started.
    let _ = read.await;
    NetworkFollower {
        network: reader,
        neighbours: hearer,
        netlink,
    }
}

/// Starts the thread, which reports when it has read the network for the first time, or has failed.
fn start(netlink: Netlink, to: NetworkReaders, read: oneshot::Sender<()>) -> anyhow::Result<()> {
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
    let run = move || runtime.block_on(supervisor::with_progress(follow));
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
}

impl NetworkReaders {
    fn send(&self, (network, neighbours): (Network, Vec<Neighbour>)) {
        self.network.send_replace(Arc::new(network));
        // `is_gone` notices that there is no reader.
        let _ = self.neighbours.send(NeighbourUpdate::All(neighbours));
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
    ipsec_changes: BoxStream<'static, ()>,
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
        let (mut connection, handle, changes) =
            new_multicast_connection(&groups).context("opening a netlink socket")?;
        let socket = connection.socket_mut().socket_mut();
        // Without the privilege the buffer stays smaller, and overflows cause more full reads.
        let _ = rustix::net::sockopt::set_socket_recv_buffer_size_force(&*socket, RECEIVE_BUFFER);
        tokio::spawn(connection);
        let changes = changes.map(|(message, _)| message.payload).boxed();
        let ipsec_changes = ipsec::changes().fuse().boxed();
        let change = read_all(&handle).await?;
        netlink.connect(handle.clone());
        let connection = Self {
            handle,
            changes,
            ipsec_changes,
        };
        Ok((connection, change))
    }

    /// Reports each change until there is no reader.
    ///
    /// # Errors
    /// If the connection fails.
    async fn follow(mut self, to: &NetworkReaders) -> anyhow::Result<()> {
        let mut due = None;
        while !to.is_gone() {
            let change = tokio::select! {
                change = self.changes.next() => {
                    classify(change.context("the netlink socket failed")?)
                }
                Some(()) = self.ipsec_changes.next() => NetlinkChange::Network,
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    due = None;
                    let read = timeout(READ_TIMEOUT, read(&self.handle)).await;
                    let read = read.context("the kernel does not answer by netlink")??;
                    to.network.send_replace(Arc::new(read));
                    continue;
                }
            };
            match change {
                NetlinkChange::None => {}
                NetlinkChange::Neighbour(neighbour) => {
                    let _ = to.neighbours.send(NeighbourUpdate::One(neighbour));
                }
                NetlinkChange::Network => {
                    due.get_or_insert_with(|| Instant::now() + SETTLE);
                }
                NetlinkChange::Lost => {
                    due = None;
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
    /// Links, addresses, routes, rules or IPsec policies have changed.
    Network,
    Neighbour(Neighbour),
    /// A message was lost, because the buffer was full.
    Lost,
}

fn classify(payload: NetlinkPayload<RouteNetlinkMessage>) -> NetlinkChange {
    use RouteNetlinkMessage::{DelNeighbour, NewNeighbour};
    let neighbour = match payload {
        NetlinkPayload::InnerMessage(NewNeighbour(message)) => Neighbour::read(&message),
        NetlinkPayload::InnerMessage(DelNeighbour(message)) => {
            Neighbour::read(&message).map(Neighbour::gone)
        }
        NetlinkPayload::InnerMessage(_) => return NetlinkChange::Network,
        NetlinkPayload::Overrun(_) => return NetlinkChange::Lost,
        // The answer to a check of a neighbour that was removed.
        _ => None,
    };
    neighbour.map_or(NetlinkChange::None, NetlinkChange::Neighbour)
}

async fn read_all(handle: &Handle) -> anyhow::Result<(Network, Vec<Neighbour>)> {
    let all = async { Ok((read(handle).await?, read_neighbours(handle).await?)) };
    let read = timeout(READ_TIMEOUT, all).await;
    read.context("the kernel does not answer by netlink")?
}

async fn read(handle: &Handle) -> anyhow::Result<Network> {
    let links: Vec<LinkMessage> = handle
        .link()
        .get()
        .execute()
        .try_collect()
        .await
        .context("reading links")?;
    let v4 = RouteMessageBuilder::<std::net::Ipv4Addr>::new().build();
    let v6 = RouteMessageBuilder::<std::net::Ipv6Addr>::new().build();
    let routes: Vec<RouteMessage> = stream::iter([v4, v6])
        .map(|family| handle.route().get(family).execute())
        .flatten()
        .try_collect()
        .await
        .context("reading routes")?;
    let ipsec = ipsec::destinations().inspect_err(|error| {
        tracing::debug!("cannot read IPsec policies, so no raw frames are sent: {error}");
    });
    Ok(Network {
        links: links.into_iter().map(Link::read).collect(),
        routes: Routes::read(&routes),
        diversions: Diversions::read(&read_rules(handle).await, &routes, ipsec.ok()),
    })
}

/// Returns the routing rules. A kernel without policy routing for a family answers with an error.
async fn read_rules(handle: &Handle) -> Vec<RuleMessage> {
    let rules = stream::iter([IpVersion::V4, IpVersion::V6]);
    let rules = rules.flat_map(|family| handle.rule().get(family).execute());
    rules.filter_map(async |rule| rule.ok()).collect().await
}

async fn read_neighbours(handle: &Handle) -> anyhow::Result<Vec<Neighbour>> {
    let messages: Vec<NeighbourMessage> = handle
        .neighbours()
        .get()
        .execute()
        .try_collect()
        .await
        .context("reading neighbours")?;
    Ok(messages.iter().filter_map(Neighbour::read).collect())
}
