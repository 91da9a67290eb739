//! Tells the probers which targets are on this machine's own links, and what the kernel's neighbour
//! table holds.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc, time::Duration};

use heartprobe_net::network::{Neighbour, NeighbourTable, NeighbourUpdate};
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_rows::Observed;
use heartprobe_time::Moment;

use super::{Hops, Routing};

/// How often the limits are read. The kernel announces no change of them.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long a table counts as full after an overflow.
const OVERFLOW: Duration = Duration::from_secs(10);

/// Keeps [`Observed::neighbours`] up to date.
pub struct OnLinkTargets {
    observed: Arc<Observed>,
    /// A copy, so that finding the changes holds no lock.
    addresses: BTreeSet<IpAddr>,
    tables: [Option<NeighbourTable>; 2],
    next_poll: Moment,
    log_limit: LogLimit<bool>,
}

impl OnLinkTargets {
    /// Creates it without targets.
    pub fn new(observed: Arc<Observed>) -> Self {
        Self {
            observed,
            addresses: BTreeSet::new(),
            tables: [None; 2],
            next_poll: Moment(0),
            log_limit: LogLimit::default(),
        }
    }

    /// Follows a change of the fleet or of the routes.
    pub fn set_routing(&mut self, routing: &Routing, hops: &Hops) {
        if self.addresses.iter().eq(routing.neighbours.keys()) {
            return;
        }
        let addresses: BTreeSet<_> = routing.neighbours.keys().copied().collect();
        let shared = &self.observed.neighbours;
        let now = clock::monotonic();
        for &address in self.addresses.difference(&addresses) {
            shared.lock().remove(address);
        }
        for &address in addresses.difference(&self.addresses) {
            shared.lock().add(address, now);
        }
        self.addresses = addresses;
        self.poll();
        self.learn(hops.neighbours.values());
    }

    /// Follows a change of the kernel's table.
    pub fn update(&self, update: &NeighbourUpdate) {
        match update {
            NeighbourUpdate::All(neighbours) => self.learn(neighbours),
            NeighbourUpdate::One(neighbour) => self.learn([neighbour]),
        }
    }

    fn learn<'a>(&self, neighbours: impl IntoIterator<Item = &'a Neighbour>) {
        let now = clock::monotonic();
        for neighbour in neighbours {
            let mut shared = self.observed.neighbours.lock();
            match neighbour.mac {
                Some(_) => shared.set_resolved(neighbour.address, neighbour.is_static, now),
                None => shared.set_unresolved(neighbour.address),
            }
        }
    }

    /// Reads the limits and overflows of the kernel's tables, if that is due.
    pub fn poll(&mut self) {
        let now = clock::monotonic();
        if self.addresses.is_empty() || now < self.next_poll {
            return;
        }
        self.next_poll = now + POLL_INTERVAL;
        let shared = &self.observed.neighbours;
        for (is_ipv6, table) in [false, true].into_iter().zip(NeighbourTable::read()) {
            let Some(table) = table else { continue };
            shared.lock().set_limit(is_ipv6, table.limit);
            let before = self.tables[usize::from(is_ipv6)].replace(table);
            if before.is_none_or(|before| before.overflows == table.overflows) {
                continue;
            }
            shared.lock().set_overflow(is_ipv6, now + OVERFLOW);
            if self.log_limit.count(is_ipv6, now).is_some() {
                tracing::warn!(
                    "the neighbour table of this machine is full, so hosts on its own links may be \
                     unknown: sysctl net.{}.neigh.default.gc_thresh3={}",
                    if is_ipv6 { "ipv6" } else { "ipv4" },
                    4 * table.limit
                );
            }
        }
    }
}
