//! The addresses between which the pings of a host, a group or a zone go.
//!
//! The history has no addresses, so these are today's. The kernel names a source when a UDP socket
//! is connected, which sends nothing.

use std::{
    collections::{BTreeSet, HashMap},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
};

use heartprobe_fleet::{Fleet, Target};
use heartprobe_live::snapshot::Live;
use heartprobe_values::egress::Egress;
use serde::{Deserialize, Serialize};

/// More networks than this are joined into wider ones.
const MAX_NETWORKS: usize = 8;

/// The prefix lengths by which addresses are joined, for IPv4 and IPv6, the narrowest first.
const PREFIXES: [[u32; 2]; 4] = [[24, 64], [16, 48], [8, 32], [0, 0]];

/// The kernel is asked for the sources of at most this many networks.
const MAX_LOOKUPS: usize = 4_096;

/// From where to where pings go.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PingEndpoints {
    /// The monitor's addresses. Pings that are bound to an interface have its name instead.
    pub sources: Vec<String>,
    /// The narrowest networks that hold the pinged addresses, or single addresses.
    pub destinations: Vec<String>,
    /// How many addresses are pinged.
    pub addresses: usize,
}

impl PingEndpoints {
    /// Returns those of the zone with these labels, from coarse to fine, or of the label `group`.
    pub fn of_scope(live: &Live, scope: &[(&str, &str)]) -> Self {
        let fleet = live.fleet.load_full();
        let settings = live.incidents.settings.load_full();
        let targets = fleet.iter().map(|(_, target)| target);
        let targets = targets.filter(|target| fleet.class_of(target).pinged);
        if let [("group", name)] = scope {
            let members = targets.filter(|target| *fleet.group_of(target).name == **name);
            return Self::of_targets(&fleet, &members.collect::<Vec<_>>());
        }
        // As in the history, HTTP and TLS targets count only in a zone that has nothing else.
        let (servers, others): (Vec<_>, Vec<_>) = targets
            .filter(|target| fleet.zone_of(target, &settings.topology).starts_with(scope))
            .partition(|target| fleet.class_of(target).probe.measures_server());
        Self::of_targets(&fleet, if others.is_empty() { &servers } else { &others })
    }

    pub(crate) fn of_targets(fleet: &Fleet, targets: &[&Target]) -> Self {
        let mut addresses = Vec::new();
        let mut routes = HashMap::new();
        for target in targets {
            let Some(address) = target.address.map(|address| address.ip()) else {
                continue;
            };
            addresses.push(address);
            if routes.len() < MAX_LOOKUPS {
                let egress = &fleet.class_of(target).egress;
                routes.insert((egress, network_of(address, PREFIXES[0])), address);
            }
        }
        addresses.sort_unstable();
        addresses.dedup();
        let sources: BTreeSet<_> = routes
            .into_iter()
            .filter_map(|((egress, _), address)| source(egress, address))
            .collect();
        Self {
            sources: sources.into_iter().collect(),
            destinations: networks(&addresses),
            addresses: addresses.len(),
        }
    }
}

/// Returns where pings to `destination` come from; `None` if the machine has no route there.
fn source(egress: &Egress, destination: IpAddr) -> Option<String> {
    match (egress.source, &egress.interface) {
        (Some(source), _) => Some(source.to_string()),
        (None, Some(interface)) => Some(interface.to_string()),
        (None, None) => {
            let any = network_of(destination, [0, 0]);
            let socket = UdpSocket::bind(SocketAddr::new(any, 0)).ok()?;
            socket.connect(SocketAddr::new(destination, 9)).ok()?;
            Some(socket.local_addr().ok()?.ip().to_string())
        }
    }
}

fn network_of(address: IpAddr, [v4, v6]: [u32; 2]) -> IpAddr {
    match address {
        IpAddr::V4(ip) => Ipv4Addr::from(ip.to_bits() & u32::MAX.unbounded_shl(32 - v4)).into(),
        IpAddr::V6(ip) => Ipv6Addr::from(ip.to_bits() & u128::MAX.unbounded_shl(128 - v6)).into(),
    }
}

/// Returns a few networks that hold these sorted addresses.
fn networks(addresses: &[IpAddr]) -> Vec<String> {
    let split = |prefix| {
        addresses.chunk_by(move |&one, &next| network_of(one, prefix) == network_of(next, prefix))
    };
    let parts = PREFIXES.into_iter().map(split);
    let mut fitting = parts.filter(|parts| parts.clone().nth(MAX_NETWORKS).is_none());
    let describe = |part: &[IpAddr]| {
        let length = match *part {
            [IpAddr::V4(first), .., IpAddr::V4(last)] => {
                (first.to_bits() ^ last.to_bits()).leading_zeros()
            }
            [IpAddr::V6(first), .., IpAddr::V6(last)] => {
                (first.to_bits() ^ last.to_bits()).leading_zeros()
            }
            _ => return part[0].to_string(),
        };
        format!("{}/{length}", network_of(part[0], [length; 2]))
    };
    fitting.next().into_iter().flatten().map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn networks_of(addresses: impl IntoIterator<Item = String>) -> String {
        let addresses = addresses.into_iter().map(|text| text.parse().unwrap());
        networks(&addresses.collect::<Vec<_>>()).join(" ")
    }

    #[test]
    fn addresses_are_joined_into_few_networks() {
        let few = "10.0.1.1 10.0.1.40 10.0.2.7 2001:db8::1 2001:db8::ff";
        assert_eq!(
            networks_of(few.split(' ').map(str::to_owned)),
            "10.0.1.0/26 10.0.2.7 2001:db8::/120"
        );
        let racks = (16..32).map(|rack| format!("10.0.{rack}.1"));
        assert_eq!(networks_of(racks), "10.0.16.0/20");
        let scattered = (1..200).map(|first| format!("{first}.0.0.1"));
        assert_eq!(networks_of(scattered), "0.0.0.0/0");
        assert_eq!(networks_of([]), "");
    }

    #[test]
    fn configured_source_replaces_that_of_the_route() {
        let destination = Ipv4Addr::LOCALHOST.into();
        let configured = Egress { source: Some([192, 0, 2, 1].into()), ..Egress::default() };
        assert_eq!(
            [Egress::default(), configured].map(|egress| source(&egress, destination).unwrap()),
            ["127.0.0.1", "192.0.2.1"]
        );
    }
}
