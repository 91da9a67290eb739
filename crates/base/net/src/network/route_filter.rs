//! Decides which changes of routes are worth reading the network again. A router has a million
//! routes that change all the time, and few of them lead to a target.
//!
//! A change that covers no watched address is only noted. The network is read as soon as an
//! address in such a prefix is watched.
//!
//! A new target in such a prefix waits up to 5 s for that. Any other change, and any lost netlink
//! message, has the whole network read.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc, time::Duration};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use rtnetlink::packet_route::route::{RouteMessage, RouteType};
use tokio::{sync::watch, time::timeout};

use super::{Network, routes::RouteKey};

/// With so many unread prefixes the network is read anyway, which bounds their memory.
const MAX_UNREAD: usize = 1 << 16;

/// How long new targets wait for their routes. Netlink can block, and they must still be pinged.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// The addresses whose routes are kept current.
#[derive(Clone, Debug, Default)]
pub struct RouteFilter(watch::Sender<FilterState>);

#[derive(Debug, Default)]
struct FilterState {
    network: Arc<Network>,
    watched: AddressSet,
    /// The prefixes whose routes have changed since `network` was read.
    unread: BTreeSet<IpNet>,
    /// Whether an unread prefix has a watched address.
    is_stale: bool,
}

impl RouteFilter {
    /// Watches these addresses in place of all earlier ones.
    pub fn watch_only(&self, addresses: impl IntoIterator<Item = IpAddr>) {
        let mut new = AddressSet::default();
        new.extend(addresses);
        self.update(|watched| *watched = new);
    }

    /// Watches these addresses, too.
    pub fn watch(&self, addresses: impl IntoIterator<Item = IpAddr>) {
        self.update(|watched| watched.extend(addresses));
    }

    /// Returns the network, after it was read again if a newly watched address needs that.
    pub async fn network(&self) -> Arc<Network> {
        // A later reading is published like any other change.
        let _ = timeout(MAX_WAIT, self.0.subscribe().wait_for(|state| !state.is_stale)).await;
        self.0.borrow().network.clone()
    }

    fn update(&self, change: impl FnOnce(&mut AddressSet)) {
        self.0.send_modify(|state| {
            change(&mut state.watched);
            state.is_stale = state.unread.iter().any(|&prefix| state.watched.overlaps(prefix));
        });
    }

    /// Waits until a newly watched address needs the network to be read.
    pub(super) async fn until_stale(&self) {
        // It cannot fail while `self` holds the sender.
        let _ = self.0.subscribe().wait_for(|state| state.is_stale).await;
    }

    /// Takes a reading that began after the last call of [`Self::skip`].
    pub(super) fn set_network(&self, network: Arc<Network>) {
        self.0.send_modify(|state| {
            state.network = network;
            state.is_stale = false;
            state.unread.clear();
        });
    }

    /// Notes a new or deleted route, or returns `false` if the network must be read for it.
    pub(super) fn skip(&self, route: &RouteMessage, was_during_dump: bool) -> bool {
        let Some(RouteKey { prefix, .. }) = RouteKey::read(route) else {
            return false;
        };
        let affected = if was_during_dump { disturbed_by(prefix) } else { prefix };
        self.0.send_if_modified(|state| {
            // eBPF needs all local addresses. A route that replaces a local one has its own type.
            let is_needed = route.header.kind == RouteType::Local
                || state.network.routes.local().any(|local| local == prefix)
                || state.watched.overlaps(affected)
                || state.unread.len() >= MAX_UNREAD;
            if !is_needed {
                state.unread.insert(affected);
            }
            !is_needed
        })
    }
}

/// Returns the prefix in which a dump may omit routes if `changed` changes meanwhile. The kernel
/// resumes a dump by counting: for IPv4 among routes with the same first address, for IPv6 among all.
fn disturbed_by(changed: IpNet) -> IpNet {
    match changed.network() {
        IpAddr::V4(first) => {
            let length = u32::BITS - first.to_bits().trailing_zeros();
            Ipv4Net::new(first, length as u8).unwrap_or_default().into()
        }
        IpAddr::V6(_) => Ipv6Net::default().into(),
    }
}

/// Sorted ranges of consecutive addresses, each as its first and its last.
#[derive(Debug, Default)]
struct AddressSet {
    v4: Vec<[u32; 2]>,
    v6: Vec<[u128; 2]>,
}

impl AddressSet {
    fn extend(&mut self, addresses: impl IntoIterator<Item = IpAddr>) {
        fn compact<T: Ord + Copy + Into<u128>>(ranges: &mut Vec<[T; 2]>) {
            // The stable sort merges a short tail in linear time.
            ranges.sort();
            ranges.dedup_by(|&mut [first, last], [_, end]| {
                let is_joined = first.into().saturating_sub((*end).into()) <= 1;
                if is_joined {
                    *end = last.max(*end);
                }
                is_joined
            });
            ranges.shrink_to_fit();
        }
        for address in addresses {
            match address {
                IpAddr::V4(v4) => self.v4.push([v4.to_bits(); 2]),
                IpAddr::V6(v6) => self.v6.push([v6.to_bits(); 2]),
            }
        }
        compact(&mut self.v4);
        compact(&mut self.v6);
    }

    fn overlaps(&self, prefix: IpNet) -> bool {
        fn any_between<T: Ord + Copy>(sorted: &[[T; 2]], first: T, last: T) -> bool {
            let next = sorted.get(sorted.partition_point(|&[_, end]| end < first));
            next.is_some_and(|&[start, _]| start <= last)
        }
        match prefix {
            IpNet::V4(net) => any_between(&self.v4, net.network().into(), net.broadcast().into()),
            IpNet::V6(net) => any_between(&self.v6, net.network().into(), net.broadcast().into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{net::Ipv4Addr, pin::pin};

    use futures_util::FutureExt as _;

    use super::*;
    use crate::network::{Routes, testing::on_link};

    fn watching(addresses: &[&str]) -> RouteFilter {
        let filter = RouteFilter::default();
        filter.watch_only(addresses.iter().map(|address| address.parse().unwrap()));
        filter
    }

    #[test]
    fn only_routes_that_cannot_affect_a_watched_address_are_skipped() {
        let filter = watching(&["198.18.0.8", "192.0.2.7", "2001:db8::7"]);
        // Whether it is skipped after a dump, and during one.
        for (prefix, expected) in [
            ("0.0.0.0/0", [false, false]),
            ("192.0.2.0/29", [false, false]),
            ("192.0.2.7/32", [false, false]),
            ("198.18.0.8/29", [false, false]),
            ("2001:db8::/125", [false, false]),
            ("192.0.2.8/29", [true, true]),
            ("198.18.0.7/32", [true, true]),
            ("192.0.2.0/30", [true, false]),
            ("2001:db8::8/125", [true, false]),
        ] {
            let skipped = [false, true].map(|during| filter.skip(&on_link(prefix, 2), during));
            assert_eq!(skipped, expected, "{prefix}");
        }
    }

    #[test]
    fn ranges_have_exactly_the_watched_addresses() {
        let address = |last| IpAddr::from([255, 255, 255, last]);
        let batches = [[3, 1, 2, 9, 255], [2, 5, 8, 254, 255]];
        let mut set = AddressSet::default();
        for batch in batches {
            set.extend(batch.map(address));
        }
        assert_eq!(set.v4.len(), 4);
        for last in 0..=u8::MAX {
            let is_watched = batches.as_flattened().contains(&last);
            assert_eq!(set.overlaps(address(last).into()), is_watched, "{last}");
        }
    }

    #[test]
    fn local_routes_and_their_replacements_are_read() {
        let filter = watching(&[]);
        let plain = on_link("192.0.2.0/24", 2);
        let mut local = plain.clone();
        local.header.kind = RouteType::Local;
        assert!(filter.skip(&plain, false) && !filter.skip(&local, false));
        filter.set_network(Arc::new(Network {
            routes: Routes::read(&[local]),
            ..Network::default()
        }));
        assert!(!filter.skip(&plain, false));
    }

    #[test]
    fn unread_prefixes_are_bounded() {
        let filter = watching(&[]);
        let route = |bits| on_link(&format!("{}/32", Ipv4Addr::from_bits(bits)), 2);
        let first_read = (0..=MAX_UNREAD as u32).position(|bits| !filter.skip(&route(bits), false));
        assert_eq!(first_read, Some(MAX_UNREAD));
    }

    #[tokio::test]
    async fn new_address_in_a_skipped_prefix_waits_for_a_reading() {
        let filter = watching(&[]);
        assert!(filter.skip(&on_link("192.0.2.0/24", 2), false));
        filter.watch([[192, 0, 3, 1].into()]);
        assert!(filter.until_stale().now_or_never().is_none());
        filter.watch([[192, 0, 2, 1].into()]);
        assert!(filter.until_stale().now_or_never().is_some());
        let mut waiting = pin!(filter.network());
        let read = Arc::<Network>::default();
        assert!(waiting.as_mut().now_or_never().is_none());
        filter.set_network(read.clone());
        assert!(Arc::ptr_eq(&waiting.now_or_never().unwrap(), &read));
    }
}
