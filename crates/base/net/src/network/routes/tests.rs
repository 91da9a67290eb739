use proptest::prelude::*;
use rtnetlink::packet_route::route::RouteNextHop;

use super::*;
use crate::network::testing::{on_link, route, via};

fn with(mut message: RouteMessage, change: impl FnOnce(&mut RouteMessage)) -> RouteMessage {
    change(&mut message);
    message
}

/// Interface and gateway to an address.
fn to(routes: &Routes, address: &str) -> Option<(u32, Option<IpAddr>)> {
    let path = routes.path(routes.path_to(address.parse().unwrap())?);
    Some((path.interface.0, path.gateway))
}

#[test]
fn longest_prefix_wins() {
    let routes = Routes::read(&[
        route("0.0.0.0/0", via(1, "198.18.0.1")),
        on_link("198.18.0.0/15", 2),
        on_link("198.18.7.7/32", 3),
    ]);
    let gateway = "198.18.0.1".parse().ok();
    assert_eq!(to(&routes, "192.0.2.1"), Some((1, gateway)));
    assert_eq!(to(&routes, "198.19.0.1"), Some((2, None)));
    assert_eq!(to(&routes, "198.18.7.7"), Some((3, None)));
    assert_eq!(to(&routes, "2001:db8::1"), None, "no IPv6 route at all");
}

#[test]
fn smallest_metric_wins_in_any_order() {
    let by = |interface, metric| {
        with(on_link("::/0", interface), |route| {
            route.attributes.push(RouteAttribute::Priority(metric));
        })
    };
    for routes in [[by(1, 100), by(2, 50)], [by(2, 50), by(1, 100)]] {
        assert_eq!(to(&Routes::read(&routes), "2001:db8::1"), Some((2, None)));
    }
}

#[test]
fn own_addresses_use_loopback() {
    let local = with(on_link("198.18.0.1/32", 2), |route| {
        route.header.table = LOCAL_TABLE as u8;
        route.header.kind = RouteType::Local;
    });
    let routes = Routes::read(&[on_link("198.18.0.1/32", 3), local]);
    assert_eq!(to(&routes, "198.18.0.1"), Some((LOOPBACK.0, None)));
}

#[test]
fn unreachable_route_hides_less_specific_ones() {
    for kind in [RouteType::BlackHole, RouteType::Unreachable, RouteType::Prohibit] {
        let nowhere = with(route("198.18.0.0/24", Vec::new()), |route| {
            route.header.kind = kind;
        });
        let routes = Routes::read(&[on_link("198.18.0.0/15", 2), nowhere]);
        assert_eq!(to(&routes, "198.18.0.1"), None, "{kind:?}");
        assert_eq!(to(&routes, "198.18.1.1"), Some((2, None)), "{kind:?}");
    }
}

#[test]
fn dead_route_is_ignored_but_not_one_without_carrier() {
    let flagged = |flags| {
        let flagged = with(on_link("198.18.0.0/24", 3), |route| {
            route.header.flags = flags;
        });
        Routes::read(&[on_link("198.18.0.0/15", 2), flagged])
    };
    let target = "198.18.0.1";
    assert_eq!(to(&flagged(RouteFlags::Dead), target), Some((2, None)));
    assert_eq!(to(&flagged(RouteFlags::LinkDown), target), Some((3, None)));
    let ignored = RouteFlags::LinkDown | RouteFlags::Dead;
    assert_eq!(to(&flagged(ignored), target), Some((2, None)));
}

#[test]
fn routes_for_some_packets_are_ignored() {
    let special: [fn(&mut RouteMessage); 5] = [
        |route| route.header.table = 100,
        |route| route.attributes.push(RouteAttribute::Table(1000)),
        |route| route.header.tos = 0x10,
        |route| route.header.source_prefix_length = 64,
        |route| route.header.flags = RouteFlags::Cloned,
    ];
    for special in special {
        let routes = Routes::read(&[with(on_link("2001:db8::/32", 2), special)]);
        assert_eq!(to(&routes, "2001:db8::1"), None);
    }
}

#[test]
fn ipv4_route_may_have_an_ipv6_gateway() {
    let gateway = "fe80::1".parse().unwrap();
    let attributes = vec![RouteAttribute::Oif(2), RouteAttribute::Via(RouteVia::Inet6(gateway))];
    let routes = Routes::read(&[route("198.18.0.0/15", attributes)]);
    assert_eq!(to(&routes, "198.18.0.1"), Some((2, Some(IpAddr::V6(gateway)))));
}

#[test]
fn nexthop_object_without_details_is_left_to_the_sockets() {
    let object = route("198.18.0.0/24", vec![RouteAttribute::NhId(7)]);
    let routes = Routes::read(&[on_link("198.18.0.0/15", 2), object]);
    assert_eq!(to(&routes, "198.18.0.1"), None);
    let spelt_out = vec![RouteAttribute::NhId(7), RouteAttribute::Oif(3)];
    let routes = Routes::read(&[route("198.18.0.0/24", spelt_out)]);
    assert_eq!(to(&routes, "198.18.0.1"), Some((3, None)));
}

fn multipath(hops: &[(u32, u8, bool)]) -> RouteMessage {
    let hops = hops.iter().map(|&(interface, hops, is_dead)| {
        let mut hop = RouteNextHop::default();
        hop.interface_index = interface;
        hop.hops = hops;
        if is_dead {
            hop.flags = RouteNextHopFlags::Dead;
        }
        let gateway: IpAddr = format!("198.18.{interface}.1").parse().unwrap();
        hop.attributes = vec![RouteNextHopAttribute::Gateway(gateway.into())];
        hop
    });
    let paths = RouteAttribute::MultiPath(hops.collect());
    route("198.19.0.0/16", vec![paths])
}

#[test]
fn targets_are_spread_over_paths_by_weight() {
    let share = |routes: &Routes, interface: u32| {
        let by = |i: &u32| {
            let target = IpAddr::from((0xc613_0000 | i).to_be_bytes());
            let path = routes.path(routes.path_to(target).unwrap());
            let gateway: IpAddr = [198, 18, path.interface.0 as u8, 1].into();
            assert_eq!(path.gateway, Some(gateway));
            path.interface.0 == interface
        };
        (0..0x1_0000).filter(by).count() as f64 / 65_536.0
    };
    let routes = Routes::read(&[multipath(&[(2, 0, false), (3, 2, false)])]);
    assert!((share(&routes, 2) - 0.25).abs() < 0.01);
    assert!((share(&routes, 3) - 0.75).abs() < 0.01);
    let routes = Routes::read(&[multipath(&[(2, 0, true), (3, 2, false), (4, 2, false)])]);
    assert_eq!(share(&routes, 2), 0.0);
    assert!((share(&routes, 4) - 0.5).abs() < 0.01);
    let routes =
        Routes::read(&[multipath(&[(2, 0, true), (3, 0, true)]), on_link("198.18.0.0/15", 9)]);
    assert_eq!(to(&routes, "198.19.0.1"), Some((9, None)));
    assert_eq!(routes.siblings("198.19.0.1".parse().unwrap()).len(), 1);
}

/// Prefixes that overlap a lot, with their metrics.
fn tables() -> impl Strategy<Value = Vec<(IpNet, u32)>> {
    let v4 = (0_u32..64, 24..=32_u8)
        .prop_map(|(low, length)| IpNet::new([198, 18, 0, low as u8].into(), length).unwrap());
    let v6 = (0_u16..64, 112..=128_u8).prop_map(|(low, length)| {
        IpNet::new([0x2001, 0xdb8, 0, 0, 0, 0, 0, low].into(), length).unwrap()
    });
    let prefix = prop_oneof![v4, v6].prop_map(|net| net.trunc());
    proptest::collection::vec((prefix, 0_u32..4), 0..40)
}

proptest! {
    #[test]
    fn path_uses_longest_prefix_and_smallest_metric(table in tables(), low in 0_u8..64) {
        let messages: Vec<_> = (0_u32..).zip(&table).map(|(number, (prefix, metric))| {
            with(on_link(&prefix.to_string(), number + 1), |route| {
                route.attributes.push(RouteAttribute::Priority(*metric));
            })
        }).collect();
        let routes = Routes::read(&messages);
        let targets = [
            IpAddr::from([198, 18, 0, low]),
            IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, low.into()]),
        ];
        for target in targets {
            let matching = (1_u32..).zip(&table).filter(|(_, (prefix, _))| prefix.contains(&target));
            let best = matching.min_by_key(|(number, (prefix, metric))| {
                (u8::MAX - prefix.prefix_len(), *metric, *number)
            });
            prop_assert_eq!(
                routes.path_to(target).map(|path| routes.path(path).interface.0),
                best.map(|(number, _)| number)
            );
        }
    }
}
