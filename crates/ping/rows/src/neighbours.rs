//! The addresses of targets on this machine's own links, and their use of the neighbour table.
//!
//! The kernel cannot evict an entry while it resolves the address, nor for up to a minute after the
//! last packet. In a full table no program reaches a new neighbour, not even 127.0.0.1. So a ping
//! first takes a lease on an entry for that time, and there are fewer leases than entries.
//!
//! A fixed choice of targets would waste the table on empty addresses and long intervals.

use std::{
    cmp::Reverse,
    collections::BinaryHeap,
    net::IpAddr,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use foldhash::HashMap;
use heartprobe_time::Moment;

/// How long the kernel tries to resolve an address, with one request a second.
pub const RESOLUTION: Duration = Duration::from_secs(3);

/// How long a resolved entry can stay busy after a packet: 8 s for a check, and 45 s as reachable.
pub const RESOLVED_LEASE: Duration = Duration::from_secs(55);

/// Returns how many entries a host takes. An IPv6 host asks for the monitor from its link-local
/// address, which takes a second entry.
pub const fn entries_per_host(is_ipv6: bool) -> u64 {
    if is_ipv6 { 2 } else { 1 }
}

/// Returns how many hosts may use a table of `limit` entries. A tenth is left to other programs.
pub const fn capacity(limit: u64, is_ipv6: bool) -> u64 {
    (limit - limit / 10) / entries_per_host(is_ipv6)
}

/// Shared by all probers, and by the thread that follows the kernel's table.
#[derive(Debug, Default)]
pub struct SharedNeighbours(Mutex<Neighbours>);

impl SharedNeighbours {
    /// Locks the neighbours. Pings wait meanwhile, so other threads lock for one address at a time.
    pub fn lock(&self) -> MutexGuard<'_, Neighbours> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What is known of an on-link address.
#[derive(Clone, Copy, Debug)]
pub struct OnLinkAddress {
    /// Since when it has been a target in this run.
    pub listed: Moment,
    /// Whether the kernel has known its Ethernet address at any time since then.
    pub was_resolved: bool,
    is_static: bool,
}

/// The on-link addresses of targets, and the leases of each address family.
#[derive(Debug, Default)]
pub struct Neighbours {
    addresses: HashMap<IpAddr, OnLinkAddress>,
    tables: [Leases; 2],
}

#[derive(Debug, Default)]
struct Leases {
    /// `None` if the kernel reports no limit.
    capacity: Option<usize>,
    ends: HashMap<IpAddr, Moment>,
    /// Each lease once, with an end that it has had.
    reviews: BinaryHeap<Reverse<(Moment, IpAddr)>>,
    overflows_until: Moment,
}

impl Neighbours {
    /// Returns whether no target is on a link of this machine.
    pub fn is_empty(&self) -> bool {
        self.addresses.is_empty()
    }

    /// Returns an address if pings to it make the kernel resolve it.
    pub fn get(&self, address: IpAddr) -> Option<OnLinkAddress> {
        self.addresses.get(&address).copied().filter(|known| !known.is_static)
    }

    /// Adds the address of a new target.
    pub fn add(&mut self, address: IpAddr, now: Moment) {
        let new = OnLinkAddress { listed: now, was_resolved: false, is_static: false };
        self.addresses.insert(address, new);
    }

    /// Removes an address. Its lease runs out as the kernel's entry does.
    pub fn remove(&mut self, address: IpAddr) {
        self.addresses.remove(&address);
    }

    /// Notes that the kernel knows the Ethernet address of a neighbour.
    pub fn set_resolved(&mut self, address: IpAddr, is_static: bool, now: Moment) {
        let Some(known) = self.addresses.get_mut(&address) else {
            return;
        };
        known.is_static = is_static;
        // This also makes a restarted monitor continue with the hosts that are in the table.
        if !std::mem::replace(&mut known.was_resolved, true) && !is_static {
            self.lease(address, now + RESOLVED_LEASE);
        }
    }

    /// Notes that the kernel has removed the entry of a neighbour, or failed to resolve it.
    pub fn set_unresolved(&mut self, address: IpAddr) {
        if let Some(known) = self.addresses.get_mut(&address) {
            known.is_static = false;
        }
    }

    /// Sets the limit of the kernel's table.
    pub fn set_limit(&mut self, is_ipv6: bool, limit: u64) {
        self.tables[usize::from(is_ipv6)].capacity = Some(capacity(limit, is_ipv6) as usize);
    }

    /// Notes that the kernel's table overflows despite the leases, presumably `until` then.
    pub fn set_overflow(&mut self, is_ipv6: bool, until: Moment) {
        self.tables[usize::from(is_ipv6)].overflows_until = until;
    }

    /// Returns whether a packet that was `sent` to an address may have found the table full.
    pub fn may_have_dropped(&self, address: IpAddr, sent: Moment) -> bool {
        sent < self.table(address).overflows_until && self.get(address).is_some()
    }

    /// Returns whether an address needs a lease, and none is left.
    pub fn is_locked_out(&self, address: IpAddr) -> bool {
        let table = self.table(address);
        table.is_full() && !table.ends.contains_key(&address) && self.get(address).is_some()
    }

    /// Takes or extends the lease of an address. Returns `false` if none is left.
    pub fn lease(&mut self, address: IpAddr, until: Moment) -> bool {
        let table = &mut self.tables[usize::from(address.is_ipv6())];
        if let Some(end) = table.ends.get_mut(&address) {
            *end = until.max(*end);
        } else if table.is_full() {
            return false;
        } else {
            table.ends.insert(address, until);
            table.reviews.push(Reverse((until, address)));
        }
        true
    }

    /// Ends the leases that have run out, and those beyond a limit that was lowered.
    pub fn expire(&mut self, now: Moment) {
        for table in &mut self.tables {
            while let Some(&Reverse((at, address))) = table.reviews.peek()
                && at <= now
            {
                table.reviews.pop();
                if let Some(end) = table.ends.remove(&address)
                    && end > now
                    && !table.is_full()
                {
                    table.ends.insert(address, end);
                    table.reviews.push(Reverse((end, address)));
                }
            }
        }
    }

    fn table(&self, address: IpAddr) -> &Leases {
        &self.tables[usize::from(address.is_ipv6())]
    }
}

impl Leases {
    fn is_full(&self) -> bool {
        self.capacity.is_some_and(|capacity| self.ends.len() >= capacity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(number: u8) -> IpAddr {
        [192, 0, 2, number].into()
    }

    fn with_limit(limit: u64) -> Neighbours {
        let mut neighbours = Neighbours::default();
        neighbours.set_limit(false, limit);
        for number in 0..20 {
            neighbours.add(host(number), Moment(0));
        }
        neighbours
    }

    #[test]
    fn leases_follow_the_limit() {
        let mut neighbours = with_limit(10);
        let mut leased = |limit, now| {
            neighbours.set_limit(false, limit);
            neighbours.expire(Moment(now));
            (0..20).filter(|&number| neighbours.lease(host(number), Moment(now + 10))).count()
        };
        assert_eq!([leased(10, 0), leased(20, 5), leased(20, 9), leased(5, 15)], [9, 18, 18, 5]);
    }

    #[test]
    fn resolved_neighbours_come_first_and_static_ones_need_no_lease() {
        let mut neighbours = with_limit(1);
        neighbours.set_resolved(host(1), true, Moment(0));
        neighbours.set_resolved(host(2), false, Moment(0));
        let locked_out = [1, 2, 3, 99].map(|number| neighbours.is_locked_out(host(number)));
        assert_eq!(locked_out, [false, false, true, false]);
        neighbours.set_unresolved(host(1));
        assert!(neighbours.is_locked_out(host(1)));
    }
}
