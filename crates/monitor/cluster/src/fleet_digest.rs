//! A digest of a monitor's fleet. Monitors match their opinions by the names of groups and targets, so all of them need the same
//! names.

use std::{collections::BTreeMap, fmt::Write as _, sync::Arc};

use heartprobe_fleet::{GroupDigest, shares};

/// The most that a digest takes in a message, bytes.
const MAX_BYTES: usize = 60_000;
/// The longest name of a group in a digest, bytes.
const MAX_NAME: usize = u8::MAX as usize;
/// How many groups a description names.
const MAX_NAMED: usize = 5;

/// What a fleet's groups and targets are called.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FleetDigest(BTreeMap<Arc<str>, GroupDigest>);

impl FleetDigest {
    /// Makes a digest of these groups. Those that do not fit into a message are added up under an empty name.
    pub fn new<'a>(groups: impl IntoIterator<Item = (&'a str, GroupDigest)>) -> Self {
        let mut digest = Self::default();
        for (name, group) in groups.into_iter().filter(|(_, group)| group.targets > 0) {
            digest.add(&name[..name.floor_char_boundary(MAX_NAME)], group);
        }
        let size = |name: &str| 1 + name.len() + size_of::<u32>() + size_of::<u64>();
        let mut bytes = size("");
        let fits = |(name, _): &(&Arc<str>, _)| {
            bytes += size(name);
            bytes <= MAX_BYTES
        };
        let fitting = digest.0.iter().take_while(fits).count();
        if let Some(first) = digest.0.keys().nth(fitting).cloned() {
            for group in digest.0.split_off(&first).into_values() {
                digest.add("", group);
            }
        }
        digest
    }

    fn add(&mut self, name: &str, GroupDigest { targets, sum }: GroupDigest) {
        let group = self.0.entry(name.into()).or_default();
        group.targets = group.targets.saturating_add(targets);
        group.sum = group.sum.wrapping_add(sum);
    }

    pub(crate) fn group(&self, name: &str) -> Option<GroupDigest> {
        self.0.get(name).copied()
    }

    /// Returns how many targets a group has.
    pub fn targets(&self, group: &str) -> u32 {
        self.0.get(group).map_or(0, |digest| digest.targets)
    }

    /// Returns the key of a group in a shard. The empty name stands for the groups that did not fit.
    pub fn shard_key(&self, group: Arc<str>) -> Arc<str> {
        match self.0.last_key_value() {
            Some((last, _)) if group.is_empty() => shares::groups_after(last),
            _ => group,
        }
    }

    /// Returns the groups that another monitor lists differently.
    pub fn differing<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Arc<str>> {
        let only_there = other.0.keys().filter(|name| !self.0.contains_key(*name));
        self.0.keys().chain(only_there).filter(|name| self.0.get(*name) != other.0.get(*name))
    }

    /// Describes how the fleet of another monitor differs from this one.
    pub fn describe_difference(&self, other: &Self) -> String {
        let names: Vec<_> = self.differing(other).collect();
        let mut text = String::new();
        for name in names.iter().take(MAX_NAMED) {
            let separator = if text.is_empty() { "" } else { ", " };
            let _ = match (self.targets(name), other.targets(name)) {
                (here, 0) => write!(
                    text,
                    "{separator}group {name:?} has {here} here and does not exist there"
                ),
                (0, there) => write!(
                    text,
                    "{separator}group {name:?} has {there} there and does not exist here"
                ),
                (here, there) if here == there => {
                    write!(text, "{separator}group {name:?} has {here} with other names")
                }
                (here, there) => {
                    write!(text, "{separator}group {name:?} has {here} here and {there} there")
                }
            };
        }
        if names.len() > MAX_NAMED {
            let _ = write!(text, ", and {} more groups differ", names.len() - MAX_NAMED);
        }
        text
    }

    /// Appends the digest to a message: for each group the length of its name, the name, the number of its targets, and their
    /// sum.
    pub fn encode(&self, message: &mut Vec<u8>) {
        for (name, group) in &self.0 {
            message.push(name.len() as u8);
            message.extend(name.as_bytes());
            message.extend(group.targets.to_be_bytes());
            message.extend(group.sum.to_be_bytes());
        }
    }

    /// Reads a digest; `None` if these bytes are none.
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut groups = BTreeMap::new();
        while let Some((&length, rest)) = bytes.split_first() {
            let (name, rest) = rest.split_at_checked(length.into())?;
            let (&targets, rest) = rest.split_first_chunk()?;
            let (&sum, rest) = rest.split_first_chunk()?;
            let group =
                GroupDigest { targets: u32::from_be_bytes(targets), sum: u64::from_be_bytes(sum) };
            groups.insert(str::from_utf8(name).ok()?.into(), group);
            bytes = rest;
        }
        Some(Self(groups))
    }
}
