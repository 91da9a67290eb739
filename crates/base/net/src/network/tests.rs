use std::net::Ipv4Addr;

use rtnetlink::packet_route::{
    link::{InfoBridge, InfoData, InfoVlan, LinkAttribute, LinkInfo, LinkLayerType, VlanProtocol},
    neighbour::{
        NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
    },
};

use super::{testing::*, *};

#[test]
fn frames_leave_by_ethernet_or_the_parent_of_a_vlan() {
    let network = Network {
        links: vec![
            Link::loopback(),
            link(2, LinkLayerType::Ether, Vec::new()),
            link(3, LinkLayerType::None, Vec::new()),
            vlan(4, 2, 100, VlanProtocol::Ieee8021Q),
            vlan(5, 2, 100, VlanProtocol::Ieee8021Ad),
            vlan(6, 4, 200, VlanProtocol::Ieee8021Q),
            vlan(7, 3, 100, VlanProtocol::Ieee8021Q),
            vlan(8, 99, 100, VlanProtocol::Ieee8021Q),
        ],
        ..Network::default()
    };
    let exit = Exit { interface: InterfaceIndex(2), tag: 0, mac: MAC, mtu: 1500 };
    assert_eq!(network.exit(InterfaceIndex(2)), Some(exit));
    assert_eq!(network.exit(InterfaceIndex(4)), Some(Exit { tag: 100, ..exit }));
    let without = [
        (1, "loopback"),
        (3, "a tunnel"),
        (5, "a tag of IEEE 802.1ad"),
        (6, "a VLAN in a VLAN"),
        (7, "a VLAN on no Ethernet"),
        (8, "a parent that is not there"),
        (42, "no interface"),
    ];
    for (index, what) in without {
        assert_eq!(network.exit(InterfaceIndex(index)), None, "{what}");
    }
    assert_eq!(network.served(&[1, 2, 4, 5].map(InterfaceIndex)), [1, 2, 5].map(InterfaceIndex));
}

#[test]
fn tagged_raw_frames_avoid_a_bridge_that_filters_vlans() {
    for filters in [false, true] {
        let data = InfoData::Bridge(vec![InfoBridge::VlanFiltering(filters)]);
        let bridge = vec![LinkAttribute::LinkInfo(vec![LinkInfo::Data(data)])];
        let network = Network {
            links: vec![
                link(2, LinkLayerType::Ether, bridge),
                vlan(3, 2, 100, VlanProtocol::Ieee8021Q),
            ],
            ..Network::default()
        };
        let has_exit = [2, 3].map(|index| network.raw_exit(InterfaceIndex(index)).is_some());
        assert_eq!(has_exit, [true, !filters]);
    }
}

#[test]
fn vlan_parent_may_be_in_another_namespace() {
    let mut elsewhere = vlan(4, 2, 100, VlanProtocol::Ieee8021Q);
    assert_eq!(elsewhere.vlan.unwrap().parent, Some(InterfaceIndex(2)));
    elsewhere = link(
        4,
        LinkLayerType::Ether,
        vec![
            LinkAttribute::LinkInfo(vec![LinkInfo::Data(InfoData::Vlan(vec![InfoVlan::Id(7)]))]),
            LinkAttribute::LinkNetNsId(0),
            LinkAttribute::Link(2),
        ],
    );
    assert_eq!(elsewhere.vlan.unwrap().parent, None);
}

fn neighbour(state: NeighbourState) -> NeighbourMessage {
    let mut message = NeighbourMessage::default();
    message.header.ifindex = 3;
    message.header.state = state;
    message.attributes = vec![
        NeighbourAttribute::Destination(NeighbourAddress::Inet(Ipv4Addr::new(198, 18, 0, 2))),
        NeighbourAttribute::LinkLayerAddress(MAC.to_vec()),
    ];
    message
}

#[test]
fn neighbour_has_an_address_while_the_kernel_would_use_it() {
    let states = [
        (NeighbourState::Reachable, true, true),
        (NeighbourState::Stale, true, true),
        (NeighbourState::Delay, true, false),
        (NeighbourState::Probe, true, false),
        (NeighbourState::Permanent, true, false),
        (NeighbourState::NoArp, true, false),
        (NeighbourState::Incomplete, false, false),
        (NeighbourState::Failed, false, false),
        (NeighbourState::None, false, false),
    ];
    for (state, is_usable, at_rest) in states {
        let read = Neighbour::read(&neighbour(state)).unwrap();
        assert_eq!(read.mac, is_usable.then_some(MAC), "{state}");
        assert_eq!(read.at_rest, at_rest, "{state}");
        assert_eq!((read.interface.0, read.gone().mac), (3, None));
    }
}

#[test]
fn invalid_neighbours_are_ignored() {
    let mut proxy = neighbour(NeighbourState::Permanent);
    proxy.header.flags = NeighbourFlags::Proxy;
    assert_eq!(Neighbour::read(&proxy), None);

    let mut bridge = neighbour(NeighbourState::Permanent);
    bridge.attributes.remove(0);
    assert_eq!(Neighbour::read(&bridge), None);

    let mut tunnel = neighbour(NeighbourState::Permanent);
    tunnel.attributes[1] = NeighbourAttribute::LinkLayerAddress(vec![198, 18, 0, 1]);
    assert_eq!(Neighbour::read(&tunnel).unwrap().mac, None);
}

#[tokio::test]
async fn this_machine_has_a_loopback_interface() {
    let mut follower = follow().await;
    let network = follower.network.borrow().clone();
    let local = "127.0.0.1".parse().unwrap();
    let path = network.routes.path_to(local).unwrap();
    let loopback = network.link(network.routes.path(path).interface);
    assert!(loopback.is_some_and(|link| link.loopback && link.works));
    assert!(matches!(follower.neighbours.recv().await, Some(NeighbourUpdate::All(_))));
    let sources = follower.netlink.sources(&network, [(path, local)]).await;
    assert_eq!(sources.elsewhere, [local], "the kernel makes no frames for it");
}

#[test]
fn mlx5_sends_only_from_as_many_cpus_as_it_has_channels() {
    let limit = |driver: &str| {
        let folder = tempfile::tempdir().unwrap();
        for part in ["device", "queues/rx-0", "queues/rx-1", "queues/tx-0"] {
            std::fs::create_dir_all(folder.path().join(part)).unwrap();
        }
        let link = folder.path().join("device/driver");
        std::os::unix::fs::symlink(format!("../../drivers/{driver}"), link).unwrap();
        super::link::xdp_cpu_limit(folder.path())
    };
    assert_eq!((limit("mlx5_core"), limit("ixgbe")), (Some(2), None));
}

#[test]
fn drops_of_a_bridge_are_counted_by_its_nic() {
    let mut network = testing::network(&[]);
    let bridge = network.links[2].index;
    network.links[2].is_bridge = true;
    network.links[1].master = Some(bridge);
    let counter = network.drop_counter(&network.links[2]);
    assert_eq!((counter.index, &*counter.name), (bridge, "if2"));
}
