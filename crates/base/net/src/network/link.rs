//! The interfaces of this machine.

use std::{fs, path::Path};

use probe_common::index::InterfaceIndex;
use rtnetlink::packet_route::link::{
    BridgePortState, InfoBridge, InfoBridgePort, InfoData, InfoKind, InfoPortData, InfoVlan,
    InfoVxlan, LinkAttribute, LinkFlags, LinkInfo, LinkLayerType, LinkMessage, VlanProtocol,
};

/// The index of the loopback interface, which is the same in every network namespace.
pub const LOOPBACK: InterfaceIndex = InterfaceIndex(1);

/// An interface of this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts that the kernel reports")]
pub struct Link {
    /// Its index.
    pub index: InterfaceIndex,
    /// Its name, as `ip link` shows it.
    pub name: String,
    /// Whether it is up and has a carrier. The port of a bridge must also forward frames.
    pub works: bool,
    /// How often its carrier has changed.
    pub carrier_changes: u32,
    /// Whether it is the loopback interface.
    pub loopback: bool,
    /// Whether it is one end of a veth pair.
    pub is_veth: bool,
    /// Whether it is a tap, such as the port of a virtual machine.
    pub is_tap: bool,
    /// Whether it is a bridge.
    pub is_bridge: bool,
    /// Whether it is a bridge with `vlan_filtering`.
    pub filters_vlans: bool,
    /// Its Ethernet address; `None`: it is no Ethernet interface.
    pub ethernet: Option<[u8; 6]>,
    /// The longest IP packet that it accepts, bytes.
    pub mtu: u32,
    /// Set if it is a VLAN on another interface.
    pub vlan: Option<Vlan>,
    /// The link in this namespace that it names as its base, as a VLAN, a macvlan or a tunnel does.
    pub lower: Option<InterfaceIndex>,
    /// The bond or the bridge that it is a member of.
    pub master: Option<InterfaceIndex>,
}

/// Where the frames of a VLAN go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vlan {
    /// The interface by which its frames leave; `None`: it is in another namespace, or the tag is not one of IEEE 802.1Q.
    pub parent: Option<InterfaceIndex>,
    /// The VLAN's number.
    pub tag: u16,
}

/// How frames leave by an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exit {
    /// The interface that they leave by: a VLAN's parent.
    pub interface: InterfaceIndex,
    /// The VLAN's number; 0: frames are untagged.
    pub tag: u16,
    /// The source address of frames.
    pub mac: [u8; 6],
    /// The longest IP packet in a frame, bytes.
    pub mtu: u32,
}

impl Link {
    /// Returns the loopback interface.
    pub fn loopback() -> Self {
        Self {
            index: LOOPBACK,
            name: "lo".into(),
            works: true,
            carrier_changes: 0,
            loopback: true,
            is_tap: false,
            is_bridge: false,
            is_veth: false,
            filters_vlans: false,
            ethernet: None,
            mtu: 65_536,
            vlan: None,
            lower: None,
            master: None,
        }
    }

    /// Returns a link that represents all interfaces if nothing is known about them.
    pub(super) fn unknown() -> Self {
        Self { index: InterfaceIndex::default(), name: "any".into(), ..Self::loopback() }
    }

    /// Returns the lowest CPU number from which the driver cannot send XDP frames; `None` if all CPUs can.
    pub fn xdp_cpu_limit(&self) -> Option<u32> {
        xdp_cpu_limit(&Path::new("/sys/class/net").join(&self.name))
    }

    /// Returns its driver; virtual interfaces have none.
    pub fn driver(&self) -> Option<String> {
        driver(&Path::new("/sys/class/net").join(&self.name))
    }

    pub(super) fn read(message: LinkMessage) -> Self {
        let flags = message.header.flags;
        let is_ethernet = message.header.link_layer_type == LinkLayerType::Ether;
        let mut link = Self {
            index: InterfaceIndex(message.header.index),
            name: String::new(),
            // `LowerUp` is the carrier itself. `Running` follows it up to a second later.
            works: flags.contains(LinkFlags::Up | LinkFlags::Running | LinkFlags::LowerUp),
            carrier_changes: 0,
            loopback: flags.contains(LinkFlags::Loopback),
            is_tap: false,
            is_bridge: false,
            is_veth: false,
            filters_vlans: false,
            ethernet: None,
            mtu: 0,
            vlan: None,
            lower: None,
            master: None,
        };
        let mut is_elsewhere = false;
        for attribute in message.attributes {
            match attribute {
                LinkAttribute::IfName(name) => link.name = name,
                LinkAttribute::Mtu(mtu) => link.mtu = mtu,
                LinkAttribute::CarrierChanges(changes) => link.carrier_changes = changes,
                LinkAttribute::Address(address) if is_ethernet => {
                    link.ethernet = address.as_slice().try_into().ok();
                }
                LinkAttribute::Link(index) => link.lower = Some(InterfaceIndex(index)),
                LinkAttribute::Controller(index) => link.master = Some(InterfaceIndex(index)),
                LinkAttribute::LinkNetNsId(_) => is_elsewhere = true,
                LinkAttribute::LinkInfo(infos) => {
                    link.is_veth = infos.contains(&LinkInfo::Kind(InfoKind::Veth));
                    link.is_tap = infos.contains(&LinkInfo::Kind(InfoKind::Tun));
                    link.is_bridge = infos.contains(&LinkInfo::Kind(InfoKind::Bridge));
                    link.works &= !infos.iter().any(is_blocked_port);
                    link.filters_vlans = infos.iter().any(filters_vlans);
                    link.vlan = vlan(&infos);
                    link.lower = link.lower.or_else(|| infos.iter().find_map(base_of_vxlan));
                }
                _ => {}
            }
        }
        if is_elsewhere {
            link.lower = None;
        }
        if let Some(vlan) = &mut link.vlan {
            vlan.parent = vlan.parent.and(link.lower);
        }
        link
    }
}

/// Returns the driver of the interface with this folder in sysfs.
fn driver(folder: &Path) -> Option<String> {
    let driver = fs::read_link(folder.join("device/driver")).ok()?;
    Some(driver.file_name()?.to_string_lossy().into_owned())
}

/// mlx5 has one XDP queue for each channel, and picks it by the number of the CPU.
pub(super) fn xdp_cpu_limit(folder: &Path) -> Option<u32> {
    driver(folder).filter(|driver| driver == "mlx5_core")?;
    let queues = fs::read_dir(folder.join("queues")).ok()?.flatten();
    let channels = queues.filter(|queue| queue.file_name().to_string_lossy().starts_with("rx-"));
    Some(channels.count() as u32)
}

fn filters_vlans(info: &LinkInfo) -> bool {
    matches!(info, LinkInfo::Data(InfoData::Bridge(data)) if data.contains(&InfoBridge::VlanFiltering(true)))
}

/// A VXLAN names its lower link in an attribute of its own.
fn base_of_vxlan(info: &LinkInfo) -> Option<InterfaceIndex> {
    let LinkInfo::Data(InfoData::Vxlan(data)) = info else {
        return None;
    };
    data.iter().find_map(|attribute| match attribute {
        InfoVxlan::Link(index) => Some(InterfaceIndex(*index)),
        _ => None,
    })
}

/// Returns whether a bridge does not forward by this port. STP waits 30 s after a carrier returns.
fn is_blocked_port(info: &LinkInfo) -> bool {
    let LinkInfo::PortData(InfoPortData::BridgePort(data)) = info else {
        return false;
    };
    data.iter().any(|attribute| {
        matches!(attribute, InfoBridgePort::State(state) if *state != BridgePortState::Forwarding)
    })
}

/// Returns the VLAN settings of an interface. Only IEEE 802.1Q VLANs get a parent, whose index the caller fills in.
fn vlan(infos: &[LinkInfo]) -> Option<Vlan> {
    let data = infos.iter().find_map(|info| match info {
        LinkInfo::Data(InfoData::Vlan(data)) => Some(data),
        _ => None,
    })?;
    let mut vlan = Vlan { parent: Some(InterfaceIndex::default()), tag: 0 };
    for attribute in data {
        match attribute {
            InfoVlan::Id(tag) => vlan.tag = *tag,
            InfoVlan::Protocol(protocol) if *protocol != VlanProtocol::Ieee8021Q => {
                vlan.parent = None;
            }
            _ => {}
        }
    }
    Some(vlan)
}
