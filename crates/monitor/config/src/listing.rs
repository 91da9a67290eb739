//! The targets that a file lists, before it is known how they are probed.

use std::{
    borrow::Cow, cell::LazyCell, hash::BuildHasher as _, iter, net::Ipv4Addr, ops::RangeInclusive,
    path::PathBuf, sync::Arc, time::Duration,
};

use foldhash::{HashMap, HashMapExt as _, fast::FixedState};
use heartprobe_fleet::LabelSet;
use heartprobe_yaml::problem::Place;
use serde::{Deserialize, Serialize};

/// The maximum size of a list. It allows 512 bytes for each of the maximum number of targets.
pub(super) const MAX_BYTES: u64 = 512 << 20;

/// The range of `refresh_interval`.
pub(super) const REFRESHES: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_hours(24);

/// A comparison of two lists skips this many entries without asking whether they have only moved.
const NEAR: usize = 4;

/// What one file lists.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// The file.
    pub file: PathBuf,
    /// The labels of each run of targets, and its length.
    runs: Vec<(LabelSet, usize)>,
    /// Each target as a [`PackedTarget`]. Listings stay in memory, to be compared with the next.
    packed: Vec<u8>,
    /// How many targets and services count against the limits of the monitor.
    pub(super) size: (usize, usize),
    /// Its invalid entries.
    pub skipped: Skipped,
}

/// The targets and labels of a list that are left out because they are invalid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Skipped {
    /// How many there are.
    pub count: usize,
    /// The place of each of the first hundred, and what is wrong with it.
    pub reasons: Vec<String>,
    /// Names the addresses of the other family. They are not counted, because one list can serve a
    /// group for each family.
    pub other_family: Option<String>,
}

impl Skipped {
    /// Logs a warning for each reason.
    pub fn log(&self) {
        for reason in &self.reasons {
            tracing::warn!("skipped an entry of a list: {reason}");
        }
        if let Some(what) = &self.other_family {
            tracing::warn!("{what}");
        }
    }
}

impl Listing {
    /// Returns how many targets it lists, with a network as one.
    pub fn count(&self) -> usize {
        self.runs.iter().map(|(_, length)| length).sum()
    }

    pub(super) fn push(&mut self, target: &ListedTarget<'_>, labels: &LabelSet) {
        match self.runs.last_mut() {
            Some((last, length)) if is_same_set(last, labels) => *length += 1,
            _ => self.runs.push((labels.clone(), 1)),
        }
        let packed = (Texts::of(target), target.place.line, target.place.column);
        postcard::to_extend(&packed, &mut self.packed).expect("a vector takes any text and number");
    }

    pub(super) fn shrink_to_fit(&mut self) {
        self.runs.shrink_to_fit();
        self.packed.shrink_to_fit();
    }

    pub(super) fn label_sets(&self) -> impl Iterator<Item = &LabelSet> {
        self.runs.iter().map(|(labels, _)| labels)
    }

    /// Returns the targets in order.
    pub(super) fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.packed_entries().map(unpack)
    }

    fn packed_entries(&self) -> impl Iterator<Item = (PackedTarget<'_>, &LabelSet)> {
        let mut rest = &*self.packed;
        let targets = iter::from_fn(move || {
            let target;
            (target, rest) = postcard::take_from_bytes(rest).ok()?;
            Some(target)
        });
        let runs = self.runs.iter();
        targets.zip(runs.flat_map(|(labels, length)| iter::repeat_n(labels, *length)))
    }

    /// Returns the position of each entry by its [`key`].
    fn positions(&self) -> HashMap<u64, usize> {
        let mut positions = HashMap::with_capacity(self.count());
        positions.extend(self.packed_entries().map(|(target, _)| key(&target)).zip(0..));
        positions
    }

    /// Returns the entries that were removed since an `older` version, and those that were added.
    /// All other entries have kept their order, which decides between duplicates.
    pub(super) fn difference<'a>(&'a self, older: &'a Self) -> [Vec<Entry<'a>>; 2] {
        let [old_positions, new_positions] =
            [older, self].map(|list| LazyCell::new(|| list.positions()));
        let mut old = older.packed_entries().enumerate().peekable();
        let mut removed = Vec::new();
        let mut added = Vec::new();
        for (new_at, (target, labels)) in self.packed_entries().enumerate() {
            // If both of the next entries occur later in the other list, the farther one has moved.
            if let Some(&(old_at, (next, _))) = old.peek()
                && next.0 != target.0
                && let Some(&position) = old_positions.get(&key(&target))
                && let distance = position.saturating_sub(old_at)
                && (distance <= NEAR
                    || new_positions
                        .get(&key(&next))
                        .is_none_or(|at| !(new_at..new_at + distance).contains(at)))
            {
                while let Some((_, skipped)) = old.next_if(|&(at, _)| at < position) {
                    removed.push(unpack(skipped));
                }
            }
            let same =
                old.next_if(|(_, (next, set))| next.0 == target.0 && is_same_set(set, labels));
            if same.is_none() {
                added.push(unpack((target, labels)));
            }
        }
        removed.extend(old.map(|(_, entry)| unpack(entry)));
        [removed, added]
    }
}

/// A collision only makes a difference larger.
fn key(target: &PackedTarget<'_>) -> u64 {
    FixedState::default().hash_one(target.0)
}

fn is_same_set(one: &LabelSet, other: &LabelSet) -> bool {
    Arc::ptr_eq(one, other) || one == other
}

/// A target with its own labels.
pub(super) type Entry<'a> = (ListedTarget<'a>, &'a LabelSet);

/// What a list says of a target.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
enum Texts<'a> {
    /// The usual entry of a large list, in a third of the space.
    Ipv4([u8; 4]),
    /// The address, the name and the virtual host. Bytes spare a comparison the UTF-8 validation.
    Other(&'a [u8], Option<&'a [u8]>, Option<&'a [u8]>),
}

impl<'a> Texts<'a> {
    fn of(target: &'a ListedTarget<'_>) -> Self {
        let [name, virtual_host] =
            [&target.name, &target.virtual_host].map(|text| text.as_deref().map(str::as_bytes));
        // The parser accepts only the spelling that `unpack` writes.
        match (target.text.parse::<Ipv4Addr>(), name, virtual_host) {
            (Ok(address), None, None) => Self::Ipv4(address.octets()),
            _ => Self::Other(target.text.as_bytes(), name, virtual_host),
        }
    }
}

/// A target with its line and column, as postcard stores it.
type PackedTarget<'a> = (Texts<'a>, u32, u32);

fn unpack<'a>((target, labels): (PackedTarget<'a>, &'a LabelSet)) -> Entry<'a> {
    let (texts, line, column) = target;
    let (text, name, virtual_host) = match texts {
        Texts::Ipv4(octets) => (Ipv4Addr::from(octets).to_string().into(), None, None),
        Texts::Other(text, name, host) => (String::from_utf8_lossy(text), name, host),
    };
    let target = ListedTarget {
        text,
        place: Place { line, column },
        name: name.map(String::from_utf8_lossy),
        virtual_host: virtual_host.map(String::from_utf8_lossy),
    };
    (target, labels)
}

/// A target, or a network of them.
#[derive(Debug)]
pub(super) struct ListedTarget<'a> {
    /// An address, a name or a network, with or without a port.
    pub(super) text: Cow<'a, str>,
    pub(super) place: Place,
    /// A name of its own.
    pub(super) name: Option<Cow<'a, str>>,
    /// A `Host` of its own.
    pub(super) virtual_host: Option<Cow<'a, str>>,
}
