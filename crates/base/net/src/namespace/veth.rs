//! A private network for simulated hosts. Netlink sets it up, so iproute2 need not be installed.

use std::{io, net::Ipv4Addr, os::fd::AsRawFd as _};

use futures_util::TryStreamExt as _;
use rtnetlink::{
    Error, Handle, LinkUnspec, LinkVeth, RouteMessageBuilder,
    packet_route::route::{RouteScope, RouteType},
};

use super::Namespace;

const NEAR_LINK: &str = "veth-demo";
const FAR_LINK: &str = "veth-hosts";
const FAR_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);

/// The index of `lo` in every namespace.
const LOOPBACK: u32 = 1;

/// Two new namespaces, joined by a veth pair. Neither has a route to any other network.
#[derive(Debug)]
pub struct VethPair {
    /// The namespace for the monitor.
    pub near: Namespace,
    /// The namespace that has the addresses of all hosts.
    pub far: Namespace,
}

impl VethPair {
    /// The address at which the hosts reach the monitor.
    pub const NEAR_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

    /// Creates the pair for a network of hosts. They are behind a gateway, because all namespaces
    /// share the limits of the kernel's neighbour table.
    ///
    /// # Errors
    /// Without `CAP_SYS_ADMIN` and `CAP_NET_ADMIN`, or if the kernel has no veth driver.
    pub fn new(hosts: Ipv4Addr, prefix: u8) -> io::Result<Self> {
        let near = Namespace::new()?;
        let far = Namespace::new()?;
        let route =
            || RouteMessageBuilder::<Ipv4Addr>::new_static().destination_prefix(hosts, prefix);
        configure(&near, async |netlink| {
            let pair = LinkVeth::new(NEAR_LINK, FAR_LINK);
            netlink.link().add(pair.build()).execute().await?;
            let peer = LinkUnspec::new_with_name(FAR_LINK).setns_by_fd(far.0.as_raw_fd());
            netlink.link().set(peer.build()).execute().await?;
            bring_up(&netlink, NEAR_LINK, Self::NEAR_ADDRESS).await?;
            let route = route().gateway(FAR_ADDRESS);
            netlink.route().add(route.build()).execute().await
        })?;
        configure(&far, async |netlink| {
            bring_up(&netlink, FAR_LINK, FAR_ADDRESS).await?;
            let route = route()
                .kind(RouteType::Local)
                .scope(RouteScope::Host)
                .table_id(libc::RT_TABLE_LOCAL.into())
                .output_interface(LOOPBACK);
            netlink.route().add(route.build()).execute().await
        })?;
        Ok(Self { near, far })
    }
}

/// Makes netlink requests in a namespace.
fn configure(
    namespace: &Namespace,
    requests: impl AsyncFnOnce(Handle) -> Result<(), Error> + Send,
) -> io::Result<()> {
    namespace.enter(|| {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        runtime.enable_io().build()?.block_on(async {
            let (connection, netlink, _) = rtnetlink::new_connection()?;
            tokio::spawn(connection);
            requests(netlink).await.map_err(|error| match error {
                Error::NetlinkError(refusal) => refusal.to_io(),
                other => io::Error::other(other),
            })
        })
    })
}

/// Sets a link and `lo` up, and gives the link its address.
async fn bring_up(netlink: &Handle, name: &str, address: Ipv4Addr) -> Result<(), Error> {
    let links = netlink.link().dump().match_name(name).execute();
    let links: Vec<_> = links.try_collect().await?;
    let index = links.first().ok_or(Error::RequestFailed)?.header.index;
    for index in [LOOPBACK, index] {
        let link = LinkUnspec::new_with_ifindex(index).up();
        netlink.link().set(link.build()).execute().await?;
    }
    netlink.address().add_ip(index, address.into(), 30).execute().await
}
