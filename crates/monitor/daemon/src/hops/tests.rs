use heartprobe_net::network::testing::{MAC, network};
use probe_common::index::ClassIndex;
use proptest::{collection::vec, option, prelude::*};

use super::*;

const ROOM: u32 = 100;
const GATEWAY: &str = "198.18.0.2";
const MACS: [[u8; 6]; 2] = [[2, 0, 0, 0, 1, 1], [2, 0, 0, 0, 1, 2]];

fn fleet(targets: impl IntoIterator<Item = IpAddr>) -> Fleet {
    let targets = targets
        .into_iter()
        .map(|ip| Some(Target { address: Some((ip, 4862).into()), ..Target::default() }));
    Fleet::of_group("g", targets.collect())
}

fn at(targets: &[&str]) -> Fleet {
    fleet(targets.iter().map(|target| target.parse().unwrap()))
}

fn neighbour(interface: u32, address: &str, mac: Option<[u8; 6]>) -> NeighbourUpdate {
    NeighbourUpdate::One(Neighbour {
        answered: None,
        interface: InterfaceIndex(interface),
        address: address.parse().unwrap(),
        mac,
        at_rest: true,
        is_static: false,
    })
}

fn sources(network: &Network, routing: &Routing, elsewhere: &[u32]) -> Sources {
    let mut sources = Sources::default();
    for (&path, target) in &routing.used {
        let interface = network.routes.path(path).interface;
        if !elsewhere.contains(&interface.0) {
            let source = match target {
                IpAddr::V4(_) => IpAddr::from([198, 18, 0, 1]),
                IpAddr::V6(_) => "2001:db8::1".parse().unwrap(),
            };
            sources.by_path.insert(path, source);
        }
    }
    sources
}

/// The next hops, and the kernel's map and the rows that follow from them.
struct Box {
    hops: Hops,
    map: BTreeMap<HopIndex, Hop>,
    rows: Vec<HopIndex>,
    interfaces: Arc<[InterfaceIndex]>,
}

impl Box {
    fn new(room: u32) -> Self {
        let mut hops = Hops::new(room);
        hops.set_traffic_class(0xb8);
        Self { hops, map: BTreeMap::new(), rows: Vec::new(), interfaces: Arc::default() }
    }

    /// Assigns the next hops of a fleet. Paths through the interfaces in `elsewhere` have no source address.
    fn route(&mut self, network: &Network, fleet: &Fleet, elsewhere: &[u32]) -> usize {
        let routing = Routing::find(fleet, network);
        let sources = sources(network, &routing, elsewhere);
        let inputs = HopInputs { network, routing: &routing, sources: &sources };
        for times in 1.. {
            let assigned = self.hops.assign(fleet, inputs, |number, hop| {
                self.map.insert(number, *hop);
            });
            if self.apply(assigned) {
                return times;
            }
        }
        unreachable!()
    }

    /// Returns `None` if the change needs a rebuild.
    fn patch(
        &mut self,
        network: &Network,
        routing: Routing,
        change: ChangedTargets<'_>,
    ) -> Option<Routing> {
        let sources = sources(network, &routing, &[]);
        let routing = routing.patch(change, network)?;
        let inputs = HopInputs { network, routing: &routing, sources: &sources };
        let assigned = self.hops.patch(change, inputs, |number, hop| {
            self.map.insert(number, *hop);
        })?;
        assert_eq!(assigned.numbers.len(), change.added().count());
        self.apply(assigned).then_some(routing)
    }

    /// Writes the rows, and returns whether the assignment is final.
    fn apply(&mut self, assigned: HopAssignment) -> bool {
        for (target, number) in assigned.numbers {
            self.rows.resize(self.rows.len().max(target.get() + 1), HopIndex::default());
            self.rows[target.get()] = number;
        }
        self.interfaces = assigned.interfaces;
        !assigned.is_short
    }

    fn update_neighbours(&mut self, update: NeighbourUpdate) -> usize {
        let mut told = 0;
        self.hops.update_neighbours(update, |number, hop| {
            self.map.insert(number, *hop);
            told += 1;
        });
        told
    }

    /// Returns what the transmit program would find for a target.
    fn hop(&self, target: usize) -> Hop {
        let number = self.rows[target];
        let known = self.map.get(&number).copied().unwrap_or_default();
        assert!(!known.interface.is_known() || number.0 < ROOM);
        known
    }

    fn interface(&self, target: usize) -> u32 {
        self.interfaces[self.rows[target]].0
    }
}

#[test]
fn hop_is_resolved_and_updated_in_place() {
    let network = network(&[("0.0.0.0/0", 2, Some(GATEWAY)), ("::/0", 2, Some("fe80::2"))]);
    let fleet = at(&["192.0.2.1", "192.0.2.2", "2001:db8:1::1"]);
    let mut this = Box::new(ROOM);
    this.route(&network, &fleet, &[]);
    let rows = this.rows.clone();
    assert_eq!(rows[0], rows[1]);
    assert_ne!(rows[0], rows[2]);
    assert_eq!(this.hop(0), Hop::default(), "nobody knows the gateway");

    for mac in MACS {
        assert_eq!(this.update_neighbours(neighbour(2, GATEWAY, Some(mac))), 1);
        let hop = Hop {
            source: IpAddr::from([198, 18, 0, 1]).into(),
            macs: [mac, MAC],
            interface: InterfaceIndex(2),
            vlan: 0,
            ttl: 64,
            traffic_class: 0xb8,
            reserved: 0,
        };
        assert_eq!((this.hop(1), this.hop(2)), (hop, Hop::default()));
        assert_eq!(this.update_neighbours(neighbour(2, GATEWAY, Some(mac))), 0, "nothing new");
    }
    assert_eq!(this.update_neighbours(neighbour(3, GATEWAY, Some(MACS[0]))), 0, "elsewhere");
    assert_eq!(this.update_neighbours(neighbour(2, GATEWAY, None)), 1);
    assert_eq!(this.hop(0), Hop::default());

    this.route(&network, &fleet, &[]);
    assert_eq!(this.rows, rows, "the ways are the same");
}

#[test]
fn neighbour_known_before_its_hop_is_used() {
    let network = network(&[("198.18.0.0/24", 2, None)]);
    let mut this = Box::new(ROOM);
    this.update_neighbours(neighbour(2, "198.18.0.7", Some(MACS[0])));
    this.route(&network, &at(&["198.18.0.7", "198.18.0.8"]), &[]);
    assert_eq!(this.hop(0).macs, [MACS[0], MAC]);
    assert!(!this.hop(1).interface.is_known());
    // After lost messages, all neighbours are reported again, and this one is gone.
    assert_eq!(this.update_neighbours(NeighbourUpdate::All(Vec::new())), 1);
    assert!(!this.hop(0).interface.is_known());
}

#[test]
fn vlan_hop_uses_the_parent_for_frames_and_the_vlan_for_outages() {
    let network = network(&[("198.18.0.0/24", 5, None)]);
    let mut this = Box::new(ROOM);
    this.update_neighbours(neighbour(5, "198.18.0.7", Some(MACS[0])));
    this.route(&network, &at(&["198.18.0.7"]), &[]);
    assert_eq!((this.hop(0).interface.0, this.hop(0).vlan), (2, 100));
    assert_eq!(this.interface(0), 5);
}

#[test]
fn unsupported_routes_have_only_an_interface() {
    let mut network = network(&[
        ("127.0.0.0/8", 1, None),
        ("198.18.0.0/24", 2, None),
        ("198.19.0.0/24", 4, None),
        ("198.18.1.0/24", 3, None),
    ]);
    network.links[2].mtu = 91;
    let fleet =
        at(&["127.0.0.1", "198.18.0.7", "198.19.0.7", "198.19.0.8", "198.18.1.7", "192.0.2.1"]);
    let mut this = Box::new(ROOM);
    for (interface, address) in [(2, "198.18.0.7"), (3, "198.18.1.7"), (4, "198.19.0.7")] {
        this.update_neighbours(neighbour(interface, address, Some(MACS[0])));
    }
    // The kernel sends another way than interface 2, the MTU of 3 is too small, and 4 is no Ethernet.
    this.route(&network, &fleet, &[2]);
    for target in 0..6 {
        assert!(!this.hop(target).interface.is_known(), "{target}");
    }
    let interfaces: Vec<_> = (0..6).map(|target| this.interface(target)).collect();
    assert_eq!(interfaces, [1, 2, 4, 4, 3, 0]);
    assert_eq!(this.rows[2], this.rows[3]);
    assert_eq!(this.rows[5].0, 0, "there is no route");

    network.links[2].mtu = 92;
    this.route(&network, &fleet, &[]);
    assert_eq!((this.hop(1).interface.0, this.hop(4).interface.0), (2, 3));
}

#[test]
fn without_a_kernel_engine_hops_have_only_an_interface() {
    let network = network(&[("0.0.0.0/0", 2, Some(GATEWAY)), ("198.18.0.0/15", 3, None)]);
    let mut this = Box::new(1);
    this.update_neighbours(neighbour(2, GATEWAY, Some(MACS[0])));
    this.route(&network, &at(&["192.0.2.1", "198.18.0.7", "198.18.0.8"]), &[]);
    assert_eq!((this.map.len(), &*this.rows), (0, [1, 2, 2].map(HopIndex).as_slice()));
    assert_eq!(*this.interfaces, [0, 2, 3].map(InterfaceIndex));
}

#[test]
fn hop_number_is_reused_once_no_row_has_it() {
    let before = network(&[("198.18.0.0/24", 2, None)]);
    let after = network(&[("198.18.0.0/24", 3, None)]);
    let fleet = at(&["198.18.0.7", "198.18.0.8"]);
    let mut this = Box::new(ROOM);
    this.update_neighbours(neighbour(2, "198.18.0.7", Some(MACS[0])));
    this.update_neighbours(neighbour(3, "198.18.0.7", Some(MACS[1])));
    this.route(&before, &fleet, &[]);
    assert_eq!(this.rows, [1, 2].map(HopIndex));
    let old = this.interfaces.clone();
    this.route(&after, &fleet, &[]);
    assert_eq!(this.rows, [3, 4].map(HopIndex), "rows still had the first two");
    assert_eq!(this.hop(0).macs[0], MACS[1]);
    assert_eq!(this.interfaces[1..3], old[1..3], "for pings that are out");
    this.route(&before, &fleet, &[]);
    let mut rows = this.rows.clone();
    rows.sort_unstable();
    assert_eq!(rows, [1, 2].map(HopIndex));
    assert_eq!(this.hop(0).macs[0], MACS[0], "what it meant before is forgotten");
    assert_eq!(this.hop(1), Hop::default());
}

#[test]
fn full_map_falls_back_to_interfaces_until_entries_are_free() {
    let here = network(&[("198.18.0.0/24", 2, None), ("198.18.1.0/24", 3, None)]);
    let on = |net: u8| fleet((1..=120).map(|host| IpAddr::from([198, 18, net, host])));
    let mut this = Box::new(ROOM);
    assert_eq!(this.route(&here, &on(0), &[]), 1);
    let given = |this: &Box| this.rows.iter().filter(|row| row.0 < ROOM).count();
    assert_eq!(given(&this), 99);
    assert!((0..120).all(|target| this.interface(target) == 2));
    assert_eq!(this.route(&here, &on(1), &[]), 2, "once more, now that rows are free");
    assert_eq!(given(&this), 99);
    assert!((0..120).all(|target| this.interface(target) == 3));
}

#[test]
fn neighbours_in_use_are_checked_at_a_limited_rate() {
    let network = network(&[("198.18.0.0/24", 2, None)]);
    let hosts = || (1..=80).map(|host| IpAddr::from([198, 18, 0, host]));
    let mut this = Box::new(ROOM);
    for host in hosts() {
        this.update_neighbours(neighbour(2, &host.to_string(), Some(MACS[0])));
    }
    this.update_neighbours(neighbour(2, "198.18.0.200", Some(MACS[0])));
    this.route(&network, &fleet(hosts().chain(["198.18.0.99".parse().unwrap()])), &[]);
    let start = Instant::now();
    let checked = |this: &mut Box, at: Instant| {
        let mut checked = Vec::new();
        this.hops.check(at, |interface, address| {
            assert_eq!(interface.0, 2);
            checked.push(address);
        });
        checked
    };
    assert!(checked(&mut this, start).is_empty());
    let mut all = checked(&mut this, start + CHECK);
    assert_eq!(all.len(), CHECKS);
    all.extend(checked(&mut this, start + CHECK));
    assert!(all.iter().copied().eq(hosts()), "each once, no others");
    assert!(checked(&mut this, start + CHECK).is_empty());

    // Neighbours that are being checked, unknown or unused are not checked.
    this.update_neighbours(NeighbourUpdate::One(Neighbour {
        answered: None,
        interface: InterfaceIndex(2),
        address: "198.18.0.1".parse().unwrap(),
        mac: Some(MACS[0]),
        at_rest: false,
        is_static: false,
    }));
    this.update_neighbours(neighbour(2, "198.18.0.2", None));
    this.route(&network, &fleet(hosts().take(3)), &[]);
    let third: Vec<_> = hosts().skip(2).take(1).collect();
    assert_eq!(checked(&mut this, start + 2 * CHECK), third);
}

#[test]
fn million_targets_behind_a_gateway_share_one_next_hop() {
    let network = network(&[("0.0.0.0/0", 2, Some(GATEWAY))]);
    let hosts = (0..1_000_000_u32).map(|i| IpAddr::from((0xac10_0000 + i).to_be_bytes()));
    let mut this = Box::new(65_536);
    assert_eq!(this.route(&network, &fleet(hosts), &[]), 1);
    this.update_neighbours(neighbour(2, GATEWAY, Some(MACS[0])));
    assert_eq!((this.map.len(), this.rows.len()), (1, 1_000_000));
    assert!(this.rows.iter().all(|hop| this.map.contains_key(hop)));
}

#[test]
fn next_hop_that_returns_with_another_number_follows_its_neighbour() {
    let network = network(&[("198.18.0.0/24", 2, None)]);
    let mut this = Box::new(ROOM);
    for targets in [&["198.18.0.7", "198.18.0.8"][..], &[], &["198.18.0.7"]] {
        this.route(&network, &at(targets), &[]);
    }
    this.update_neighbours(neighbour(2, "198.18.0.7", Some(MACS[0])));
    assert_eq!(this.hop(0).macs[0], MACS[0]);
}

#[test]
fn replaced_target_is_patched_unless_its_route_is_new() {
    let network = network(&[("198.18.0.0/24", 2, None), ("198.18.1.0/24", 3, None)]);
    for (address, is_patched) in [("198.18.0.9", true), ("198.18.1.9", false)] {
        let old = &at(&["198.18.0.7", "198.18.0.8"]);
        let new = &at(&["198.18.0.7", address]);
        let mut this = Box::new(ROOM);
        this.route(&network, old, &[]);
        let change = ChangedTargets { old, new, targets: &[TargetIndex(1)] };
        let patched = this.patch(&network, Routing::find(old, &network), change);
        assert_eq!(patched.is_some(), is_patched);
    }
}

/// The hosts of each network in the property test.
const HOSTS: u8 = 8;

fn any_target() -> impl Strategy<Value = Option<Target>> {
    let address = (0..5_u8, 0..HOSTS)
        .prop_map(|(net, host)| (IpAddr::from([198, 18, net, host]), 4862).into());
    let target = (option::weighted(0.9, address), prop::bool::weighted(0.1));
    option::weighted(
        0.8,
        target.prop_map(|(address, is_bound)| Target {
            address,
            class: ClassIndex(is_bound.into()),
            ..Target::default()
        }),
    )
}

fn with_bound_class(targets: &[Option<Target>]) -> Fleet {
    let mut fleet = Fleet::of_group("g", targets.to_vec());
    fleet.classes.push(fleet.classes[0].clone());
    fleet.classes[1].egress.interface = Some("if3".into());
    fleet
}

proptest! {
    #[test]
    fn patched_hops_equal_rebuilt_ones(
        mut targets in vec(any_target(), 40),
        steps in vec(vec((0..40_usize, any_target()), 0..4), 1..20),
        capacity in 6..20_u32,
    ) {
        // Two links, a gateway that is also a target, a tunnel, and no route to 198.18.4.0/24.
        let network = network(&[
            ("198.18.0.0/24", 2, None),
            ("198.18.1.0/24", 5, None),
            ("198.18.2.0/24", 2, Some(GATEWAY)),
            ("198.18.3.0/24", 4, None),
        ]);
        let build = |fleet: &Fleet| {
            let mut built = Box::new(capacity);
            for (net, interface) in [(0, 2), (1, 5)] {
                for host in 0..HOSTS {
                    let address = format!("198.18.{net}.{host}");
                    let mac = [2, 0, 0, 0, net, host];
                    built.update_neighbours(neighbour(interface, &address, Some(mac)));
                }
            }
            built.route(&network, fleet, &[]);
            (built, Routing::find(fleet, &network))
        };
        let mut old = with_bound_class(&targets);
        let (mut patched, mut routing) = build(&old);
        for step in steps {
            for (index, target) in step {
                targets[index] = target;
            }
            let new = with_bound_class(&targets);
            let changed: Vec<_> = new.changed_targets(&old).collect();
            let change = ChangedTargets { old: &old, new: &new, targets: &changed };
            routing = patched.patch(&network, routing, change).unwrap_or_else(|| {
                patched.route(&network, &new, &[]);
                Routing::find(&new, &network)
            });
            let (rebuilt, expected) = build(&new);
            prop_assert_eq!(&routing.counts, &expected.counts);
            prop_assert_eq!(&routing.neighbours, &expected.neighbours);
            prop_assert!(routing.used.keys().eq(expected.used.keys()));
            prop_assert_eq!(patched.hops.ways.len(), rebuilt.hops.ways.len());
            for target in new.iter().map(|(index, _)| index.get()) {
                prop_assert_eq!(patched.interface(target), rebuilt.interface(target));
                // In a full map, the order of arrival decides which targets use sockets.
                let hops = [patched.hop(target), rebuilt.hop(target)];
                let is_left_out = rebuilt.hops.is_full && hops.contains(&Hop::default());
                prop_assert!(hops[0] == hops[1] || is_left_out, "{:?}", hops);
            }
            old = new;
        }
    }
}
