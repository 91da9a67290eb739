//! The neighbours of this machine: the Ethernet addresses that ARP and neighbour discovery have found.

use std::{net::IpAddr, time::Duration};

use probe_common::index::InterfaceIndex;
use rtnetlink::packet_route::{
    AddressFamily,
    neighbour::{
        NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
    },
};

/// The kernel's entry for a neighbour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Neighbour {
    /// Its interface.
    pub interface: InterfaceIndex,
    /// Its IP address.
    pub address: IpAddr,
    /// Its Ethernet address; `None`: not known.
    pub mac: Option<[u8; 6]>,
    /// Whether the kernel can be asked to re-check the entry: it is dynamic, and no check is in progress.
    pub at_rest: bool,
    /// Whether an administrator or a routing daemon has set the entry. Such entries need no
    /// requests, and do not count towards the limit of the table.
    pub is_static: bool,
    /// How long ago it last answered, if the kernel takes it for reachable.
    pub answered: Option<Duration>,
}

/// A change of neighbours.
#[derive(Debug)]
pub enum NeighbourUpdate {
    /// These are all neighbours; earlier ones no longer count.
    All(Vec<Neighbour>),
    /// One neighbour has changed.
    One(Neighbour),
}

impl Neighbour {
    /// The unit of an entry's ages, `1 / USER_HZ`.
    pub const CLOCK_TICK: Duration = Duration::from_millis(10);

    /// Reads an `RTM_NEWNEIGH` message, if it is about an IP address.
    pub(super) fn read(message: &NeighbourMessage) -> Option<Self> {
        let header = &message.header;
        // Addresses that this machine answers for (proxy ARP) are not its neighbours.
        if header.flags.contains(NeighbourFlags::Proxy) {
            return None;
        }
        let mut address = None;
        let mut mac = None;
        let mut answered = None;
        for attribute in &message.attributes {
            match attribute {
                NeighbourAttribute::Destination(NeighbourAddress::Inet(v4)) => {
                    address = Some(IpAddr::V4(*v4));
                }
                NeighbourAttribute::Destination(NeighbourAddress::Inet6(v6)) => {
                    address = Some(IpAddr::V6(*v6));
                }
                NeighbourAttribute::LinkLayerAddress(bytes) => {
                    mac = bytes.as_slice().try_into().ok();
                }
                NeighbourAttribute::CacheInfo(ages)
                    if header.state == NeighbourState::Reachable =>
                {
                    answered = Some(Self::CLOCK_TICK * ages.confirmed);
                }
                _ => {}
            }
        }
        let (is_usable, at_rest) = match header.state {
            NeighbourState::Reachable | NeighbourState::Stale => (true, true),
            NeighbourState::Delay
            | NeighbourState::Probe
            | NeighbourState::Permanent
            | NeighbourState::NoArp => (true, false),
            _ => (false, false),
        };
        Some(Self {
            interface: InterfaceIndex(header.ifindex),
            address: address?,
            mac: mac.filter(|_| is_usable),
            at_rest,
            answered,
            is_static: header.state == NeighbourState::Permanent
                || header.flags.contains(NeighbourFlags::ExtLearned),
        })
    }

    /// Returns the entry as it is after the kernel has removed it.
    pub(super) fn gone(self) -> Self {
        Self { mac: None, at_rest: false, is_static: false, answered: None, ..self }
    }

    /// Returns the message that makes the kernel check a neighbour now: it sends a request, keeps the Ethernet address meanwhile,
    /// and reports the result.
    pub(super) fn check(interface: InterfaceIndex, address: IpAddr) -> NeighbourMessage {
        let mut message = NeighbourMessage::default();
        message.header.family = match address {
            IpAddr::V4(_) => AddressFamily::Inet,
            IpAddr::V6(_) => AddressFamily::Inet6,
        };
        message.header.ifindex = interface.0;
        message.header.state = NeighbourState::Probe;
        message.attributes = vec![NeighbourAttribute::Destination(address.into())];
        message
    }
}
