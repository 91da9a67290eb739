//! An ordered map by host. With the hosts of a dead site, a tree misses the cache at each node.

use probe_common::index::TargetIndex;

/// The values of 64 consecutive hosts.
#[derive(Debug)]
struct Block<T> {
    /// A bit for each host that has a value.
    present: u64,
    values: Vec<T>,
}

impl<T> Block<T> {
    /// Returns the position of a host's value, or where it would be inserted.
    const fn find(&self, host: TargetIndex) -> Result<usize, usize> {
        let at = (self.present & (bit(host) - 1)).count_ones() as usize;
        if self.present & bit(host) == 0 { Err(at) } else { Ok(at) }
    }
}

const fn bit(host: TargetIndex) -> u64 {
    1 << (host.0 % 64)
}

#[derive(Debug)]
pub struct HostMap<T> {
    blocks: Vec<Block<T>>,
    len: usize,
}

impl<T> Default for HostMap<T> {
    fn default() -> Self {
        Self { blocks: Vec::new(), len: 0 }
    }
}

impl<T> HostMap<T> {
    pub const fn len(&self) -> usize {
        self.len
    }

    pub fn get(&self, host: TargetIndex) -> Option<&T> {
        let block = self.blocks.get(host.get() / 64)?;
        block.find(host).ok().map(|at| &block.values[at])
    }

    pub fn get_mut(&mut self, host: TargetIndex) -> Option<&mut T> {
        let block = self.blocks.get_mut(host.get() / 64)?;
        block.find(host).ok().map(|at| &mut block.values[at])
    }

    pub fn get_or_insert_with(&mut self, host: TargetIndex, new: impl FnOnce() -> T) -> &mut T {
        while self.blocks.len() <= host.get() / 64 {
            self.blocks.push(Block { present: 0, values: Vec::new() });
        }
        let block = &mut self.blocks[host.get() / 64];
        let at = block.find(host).unwrap_or_else(|at| {
            block.values.insert(at, new());
            block.present |= bit(host);
            self.len += 1;
            at
        });
        &mut block.values[at]
    }

    pub fn insert(&mut self, host: TargetIndex, value: T) {
        self.remove(host);
        self.get_or_insert_with(host, || value);
    }

    pub fn remove(&mut self, host: TargetIndex) -> Option<T> {
        let block = self.blocks.get_mut(host.get() / 64)?;
        let value = block.values.remove(block.find(host).ok()?);
        block.present ^= bit(host);
        block.values.shrink_to(4 * block.values.len());
        self.len -= 1;
        Some(value)
    }

    /// Returns the hosts in ascending order, without reading their values.
    pub fn hosts(&self) -> Vec<TargetIndex> {
        let mut hosts = Vec::with_capacity(self.len);
        for (number, block) in (0..).zip(&self.blocks) {
            let mut rest = block.present;
            while rest != 0 {
                hosts.push(TargetIndex(64 * number + rest.trailing_zeros()));
                rest &= rest - 1;
            }
        }
        hosts
    }

    pub fn iter(&self) -> impl Iterator<Item = (TargetIndex, &T)> {
        let values = self.blocks.iter().flat_map(|block| &block.values);
        self.hosts().into_iter().zip(values)
    }

    /// Removes and returns the `unwanted` entries.
    pub fn extract(&mut self, unwanted: impl Fn(TargetIndex, &T) -> bool) -> Vec<(TargetIndex, T)> {
        let found = self.iter().filter(|&(host, value)| unwanted(host, value));
        let hosts: Vec<_> = found.map(|(host, _)| host).collect();
        let remove = |host| Some((host, self.remove(host)?));
        hosts.into_iter().filter_map(remove).collect()
    }
}

#[test]
fn host_map_behaves_like_a_tree() {
    let mut map = HostMap::default();
    let mut tree = std::collections::BTreeMap::new();
    for step in 0..5_000 {
        let random = heartprobe_fleet::mix(step);
        let host = TargetIndex((random >> 32) as u32 % 200);
        assert_eq!(map.get(host), tree.get(&host));
        assert_eq!(map.get_mut(host), tree.get_mut(&host));
        match random % 100 {
            0 => {
                let odd: Vec<_> = tree.extract_if(.., |_, value| *value % 2 == 1).collect();
                assert_eq!(map.extract(|_, value| value % 2 == 1), odd);
            }
            1..30 => assert_eq!(map.remove(host), tree.remove(&host)),
            30..60 => {
                assert_eq!(map.get_or_insert_with(host, || step), tree.entry(host).or_insert(step));
            }
            _ => {
                map.insert(host, step);
                tree.insert(host, step);
            }
        }
        assert_eq!(map.len(), tree.len());
        assert!(map.iter().eq(tree.iter().map(|(&host, value)| (host, value))));
    }
}
