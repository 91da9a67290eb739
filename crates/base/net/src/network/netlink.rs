//! Queries to the kernel: how it routes to a target, and whether a neighbour is still reachable.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use arc_swap::ArcSwapOption;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use probe_common::index::InterfaceIndex;
use rtnetlink::{
    Handle,
    packet_core::{NLM_F_REQUEST, NetlinkMessage},
    packet_route::{
        AddressFamily, RouteNetlinkMessage,
        route::{RouteAttribute, RouteMessage, RouteType},
    },
};
use tokio::time::timeout;

use super::{Neighbour, Network, RouteFilter, RoutePath, routes};
use crate::udp::Via;

/// Maximum number of concurrent queries.
const AT_ONCE: usize = 32;

/// The timeout of a query. The answer is lost if the socket's buffer was full.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The current connection to the kernel, if there is one.
#[derive(Clone, Debug, Default)]
pub struct Netlink {
    handle: Arc<ArcSwapOption<Handle>>,
    /// Which changes of routes are followed.
    pub filter: RouteFilter,
}

/// This machine's source addresses for the paths in use, as the kernel selects them.
#[derive(Debug, Default)]
pub struct Sources {
    /// By path number. Targets on a path without one need sockets.
    pub by_path: BTreeMap<u32, IpAddr>,
    /// One example target for each path that the kernel bypasses, because a rule selects another table or a tunnel is used.
    pub elsewhere: Vec<IpAddr>,
    /// Whether a query failed, so that it is worth asking again.
    pub is_incomplete: bool,
}

/// How the kernel sends to a target.
struct NetlinkAnswer {
    interface: InterfaceIndex,
    gateway: Option<IpAddr>,
    source: Option<IpAddr>,
    is_plain: bool,
}

impl NetlinkAnswer {
    fn is_by(&self, path: &RoutePath) -> bool {
        self.is_plain && (self.interface, self.gateway) == (path.interface, path.gateway)
    }
}

impl Netlink {
    /// Uses this connection from now on.
    pub(super) fn connect(&self, handle: Handle) {
        self.handle.store(Some(Arc::new(handle)));
    }

    /// Asks for this machine's source address on each path, with one target as an example. The kernel's choice depends on scopes,
    /// preferences and rules (RFC 6724) that only the kernel knows completely.
    pub async fn sources(
        &self,
        network: &Network,
        paths: impl IntoIterator<Item = (u32, IpAddr)>,
    ) -> Sources {
        let answers = stream::iter(paths).map(async |(number, target)| {
            let path = network.routes.path(number);
            let answer = self.source(network, path, target).await;
            (number, target, answer)
        });
        let mut answers = std::pin::pin!(answers.buffer_unordered(AT_ONCE));
        let mut sources = Sources::default();
        while let Some((number, target, answer)) = answers.next().await {
            match answer {
                // The route was removed, or there is no address yet: the next change brings the answer.
                None => sources.is_incomplete = true,
                Some(Ok(None)) => {}
                Some(Ok(Some(source))) => {
                    sources.by_path.insert(number, source);
                }
                Some(Err(Elsewhere)) => sources.elsewhere.push(target),
            }
        }
        sources
    }

    /// Asks by which interface the kernel sends each of these packets. A packet that it cannot
    /// route is left out.
    pub async fn interfaces<K: Ord>(
        &self,
        packets: impl IntoIterator<Item = (K, IpAddr, Via)>,
    ) -> BTreeMap<K, InterfaceIndex> {
        let ask = async |(key, target, via)| Some((key, self.ask(target, via).await?.interface));
        let answers = stream::iter(packets).map(ask).buffer_unordered(AT_ONCE);
        answers.filter_map(std::future::ready).collect().await
    }

    async fn source(
        &self,
        network: &Network,
        path: &RoutePath,
        target: IpAddr,
    ) -> Option<Result<Option<IpAddr>, Elsewhere>> {
        let answer = self.ask(target, Via::default()).await?;
        if answer.is_by(path) {
            return Some(Ok(answer.source));
        }
        let mut siblings = network.routes.siblings(target).iter();
        if !siblings.any(|sibling| answer.is_by(sibling)) {
            return Some(Err(Elsewhere));
        }
        // The kernel took another path of the same route for this target, which is just as good.
        let via = Via { interface: path.interface.0, ..Via::default() };
        let answer = self.ask(target, via).await?;
        Some(Ok(answer.source.filter(|_| answer.interface == path.interface)))
    }

    /// Asks how the kernel sends a datagram with these options to a target.
    async fn ask(&self, target: IpAddr, via: Via) -> Option<NetlinkAnswer> {
        let mut question = RouteMessage::default();
        (question.header.address_family, question.header.destination_prefix_length) = match target {
            IpAddr::V4(_) => (AddressFamily::Inet, 32),
            IpAddr::V6(_) => (AddressFamily::Inet6, 128),
        };
        question.attributes = vec![RouteAttribute::Destination(target.into())];
        if via.interface != 0 {
            question.attributes.push(RouteAttribute::Oif(via.interface));
        }
        if let Some(source) = via.source {
            question.header.source_prefix_length = question.header.destination_prefix_length;
            question.attributes.push(RouteAttribute::Source(source.into()));
        }
        // The kernel refuses a traffic class in a query for IPv6.
        question.header.tos = via.traffic_class.filter(|_| target.is_ipv4()).unwrap_or(0);
        let answers = self.handle.load_full()?.route().lookup(question).ok()?.execute();
        let mut answers = std::pin::pin!(answers);
        let answer = timeout(ANSWER_TIMEOUT, answers.try_next()).await.ok()?.ok()??;
        let attributes = &answer.attributes;
        let source = attributes.iter().find_map(|attribute| match attribute {
            RouteAttribute::PrefSource(address) => routes::ip(address),
            _ => None,
        });
        let is_wrapped = |attribute: &RouteAttribute| {
            matches!(attribute, RouteAttribute::EncapType(_) | RouteAttribute::Encap(_))
        };
        Some(NetlinkAnswer {
            interface: routes::interface(attributes)?,
            gateway: routes::gateway(attributes),
            source,
            is_plain: answer.header.kind == RouteType::Unicast
                && !attributes.iter().any(is_wrapped),
        })
    }

    /// Makes the kernel check a neighbour; [`super::NeighbourUpdate`] reports the result. Nothing happens if the kernel does not
    /// know it, or this process may not ask.
    pub fn check(&self, interface: InterfaceIndex, address: IpAddr) {
        let Some(handle) = self.handle.load_full() else {
            return;
        };
        let message = Neighbour::check(interface, address);
        let mut message = NetlinkMessage::from(RouteNetlinkMessage::NewNeighbour(message));
        message.header.flags = NLM_F_REQUEST;
        // It fails only if the connection has ended, which its reader notices.
        let _ = handle.notify(message);
    }
}

/// The kernel routes the target differently than the main table says.
struct Elsewhere;
