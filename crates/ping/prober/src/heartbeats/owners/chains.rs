//! A hash index of services that takes 4 to 8 bytes for each, and 8 for each possible one.
//!
//! Services have dense numbers, so the links of all chains fit into one array. An insertion then
//! misses the cache once. A B-tree misses it at each level, and a hash map takes twice the memory.

use std::{hint::black_box, iter};

use probe_common::index::ServiceIndex;

/// Only so many low bits of a hash choose its chain.
pub(super) const CHAIN_BITS: u32 = 22;

/// Ends a chain.
const END: u32 = u32::MAX;

/// The `ChainLink::next` of a service that is not in the index.
const UNLINKED: u32 = u32::MAX - 1;

/// A multimap from hashes to services. Each service has at most one hash.
#[derive(Default)]
pub(super) struct ServiceChains {
    /// The first service of each chain. The length is a power of two, or 0.
    heads: Vec<u32>,
    /// By service.
    links: Vec<ChainLink>,
    len: usize,
}

#[derive(Clone, Copy)]
struct ChainLink {
    hash: u32,
    next: u32,
}

impl ServiceChains {
    /// Sets the hash of a service.
    pub(super) fn insert(&mut self, service: ServiceIndex, hash: u32) {
        self.remove(service);
        if self.links.len() <= service.get() {
            let next = UNLINKED;
            self.links.resize(service.get() + 1, ChainLink { hash: 0, next });
        }
        if self.len >= self.heads.len() && self.heads.len() < 1 << CHAIN_BITS {
            self.grow();
        }
        self.link(service.0, hash);
        self.len += 1;
    }

    pub(super) fn remove(&mut self, service: ServiceIndex) {
        let link = self.links.get(service.get());
        let Some(&ChainLink { hash, next }) = link.filter(|link| link.next != UNLINKED) else {
            return;
        };
        let chain = self.chain_of(hash);
        let mut members = self.members(hash).map(|(member, _)| member.get());
        let previous = members.find(|&member| self.links[member].next == service.0);
        drop(members);
        match previous {
            Some(previous) => self.links[previous].next = next,
            None => self.heads[chain] = next,
        }
        self.links[service.get()].next = UNLINKED;
        self.len -= 1;
    }

    /// Returns the services whose hash equals `hash` in the bits of `mask`, in no order. The mask
    /// must contain the [`CHAIN_BITS`].
    pub(super) fn get(&self, hash: u32, mask: u32) -> impl Iterator<Item = ServiceIndex> {
        self.members(hash)
            .filter_map(move |(service, found)| ((found ^ hash) & mask == 0).then_some(service))
    }

    /// Loads the first link of a chain into the CPU's cache.
    #[inline]
    pub(super) fn prefetch(&self, hash: u32) {
        // An empty chain reads the last link instead, because a branch would wait for the head.
        let head = self.heads.get(self.chain_of(hash)).copied().unwrap_or(END);
        let first = (head as usize).min(self.links.len().saturating_sub(1));
        black_box(self.links.get(first).map(|link| link.next));
    }

    /// Returns all services with their hashes.
    #[cfg(test)]
    pub(super) fn iter(&self) -> impl Iterator<Item = (ServiceIndex, u32)> {
        (0..self.heads.len() as u32).flat_map(|chain| self.members(chain))
    }

    /// Returns the services in the chain of a hash, each with its own hash.
    fn members(&self, hash: u32) -> impl Iterator<Item = (ServiceIndex, u32)> {
        let mut next = self.heads.get(self.chain_of(hash)).copied().unwrap_or(END);
        iter::from_fn(move || {
            let link = self.links.get(next as usize)?;
            let service = std::mem::replace(&mut next, link.next);
            Some((ServiceIndex(service), link.hash))
        })
    }

    const fn chain_of(&self, hash: u32) -> usize {
        hash as usize & self.heads.len().saturating_sub(1)
    }

    fn link(&mut self, service: u32, hash: u32) {
        let chain = self.chain_of(hash);
        let next = std::mem::replace(&mut self.heads[chain], service);
        self.links[service as usize] = ChainLink { hash, next };
    }

    fn grow(&mut self) {
        self.heads = vec![END; (2 * self.heads.len()).max(1)];
        for service in 0..self.links.len() {
            let ChainLink { hash, next } = self.links[service];
            if next != UNLINKED {
                self.link(service as u32, hash);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn chains_hold_the_same_as_a_map(
            changes in prop::collection::vec((0..40_u32, prop::option::of(0..24_u32)), 0..200),
        ) {
            let mut chains = ServiceChains::default();
            let mut expected = BTreeMap::new();
            for (service, hash) in changes {
                let service = ServiceIndex(service);
                if let Some(hash) = hash {
                    chains.insert(service, hash);
                    expected.insert(service, hash);
                } else {
                    chains.remove(service);
                    expected.remove(&service);
                }
                prop_assert_eq!(chains.len, expected.len());
            }
            prop_assert_eq!(&chains.iter().collect::<BTreeMap<_, _>>(), &expected);
            for hash in 0..24 {
                let with_hash = expected.keys().copied().filter(|service| expected[service] == hash);
                let found: BTreeSet<_> = chains.get(hash, u32::MAX).collect();
                prop_assert_eq!(found, with_hash.collect::<BTreeSet<_>>());
            }
        }
    }
}
