//! The working paths, for comparison when a host stops answering. Hosts of one network share a path, or a large fleet would need a
//! million of them.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    time::Duration,
};

use super::{Moment, Routers};

/// Maximum number of networks with a stored path.
const MAX_NETWORKS: usize = 4_096;

/// How often a path is traced again.
const REFRESH: Duration = Duration::from_hours(1);

/// Paths by network: `/24` of IPv4, `/64` of IPv6.
#[derive(Debug, Default)]
pub struct KnownPaths(HashMap<IpAddr, KnownPath>);

#[derive(Debug)]
struct KnownPath {
    /// `None`: no host there has answered a sweep yet.
    routers: Option<Routers>,
    /// When it was looked up last.
    at: Moment,
}

impl KnownPaths {
    /// Returns the routers on the way to a host, as they were when it or a neighbour answered.
    pub fn get(&self, host: IpAddr) -> Option<&Routers> {
        self.0.get(&network(host))?.routers.as_ref()
    }

    /// Returns whether the path to a host is to be looked up at `now`.
    pub fn is_due(&self, host: IpAddr, now: Moment) -> bool {
        let known = self.0.get(&network(host));
        known.is_none_or(|known| now >= known.at + REFRESH)
    }

    /// Records a trace at `now`. `routers` is `None` if the host did not answer. When the table is full, the oldest path is evicted.
    pub fn set(&mut self, host: IpAddr, routers: Option<Routers>, now: Moment) {
        let Self(networks) = self;
        let network = network(host);
        if networks.len() >= MAX_NETWORKS && !networks.contains_key(&network) {
            let oldest = networks.iter().min_by_key(|(_, known)| known.at);
            if let Some((&oldest, _)) = oldest {
                networks.remove(&oldest);
            }
        }
        let before = networks.remove(&network).and_then(|known| known.routers);
        let routers = routers.or(before);
        networks.insert(network, KnownPath { routers, at: now });
    }
}

fn network(host: IpAddr) -> IpAddr {
    match host {
        IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits() & !0 << 8).into(),
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & !0 << 64).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_of_a_network_share_a_path() {
        let host = |text: &str| text.parse::<IpAddr>().unwrap();
        let mut paths = KnownPaths::default();
        let now = Moment(9);
        let routers = vec![Some(host("192.0.2.1"))];
        for (one, other, elsewhere) in [
            ("198.51.100.1", "198.51.100.9", "198.51.101.1"),
            ("2001:db8::1", "2001:db8::9:9", "2001:db8:0:1::1"),
        ] {
            assert!(paths.is_due(host(one), now));
            paths.set(host(one), Some(routers.clone()), now);
            assert_eq!(paths.get(host(other)), Some(&routers));
            assert!(!paths.is_due(host(other), now));
            assert!(paths.is_due(host(other), now + REFRESH));
            assert_eq!(paths.get(host(elsewhere)), None);
            paths.set(host(other), None, now + REFRESH);
            assert_eq!(paths.get(host(one)), Some(&routers), "as it was before");
        }
    }

    #[test]
    fn oldest_path_is_replaced() {
        let mut paths = KnownPaths::default();
        let host = |number: usize| IpAddr::from((number as u32 * 256).to_be_bytes());
        for number in 0..MAX_NETWORKS + 2 {
            paths.set(host(number), Some(Routers::new()), Moment(number as u64));
        }
        assert_eq!(paths.0.len(), MAX_NETWORKS);
        assert_eq!([1, 2].map(|number| paths.get(host(number)).is_some()), [false, true]);
    }
}
