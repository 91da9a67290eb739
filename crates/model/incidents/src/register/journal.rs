//! The stored form of the register: a header, a record for each host, and then one for each change.
//! The last record of a key counts. All numbers are little-endian.

use std::{
    io::{self, Write},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::{Fleet, Target};

use super::{Entry, Marks, Register};

const HEADER: &[u8] = b"heartprobe hosts 1\n";
/// The key, four marks, and the time of the removal.
const RECORD_SIZE: usize = 44;
/// In place of that time: the key no longer stands for a host.
const FORGOTTEN: u32 = u32::MAX;
/// A new snapshot is due when the changes outnumber the hosts by this much.
const MIN_CHANGES: usize = 10_000;

/// All known hosts at one moment. It shares its data, so another thread can write it.
#[derive(Debug)]
pub struct RegisterState {
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) unlisted: Register,
    pub(crate) clock: Duration,
}

/// What a file holds so far.
#[derive(Debug, Default)]
pub struct Journal {
    fleet: Arc<Fleet>,
    second: u32,
    records: usize,
}

impl Journal {
    /// Writes the beginning of a new file.
    pub fn snapshot(state: &RegisterState, out: &mut dyn Write) -> io::Result<Self> {
        out.write_all(HEADER)?;
        Self::default().append(state, out)
    }

    /// Returns whether a snapshot would be much smaller than the file.
    pub fn is_bloated(&self, state: &RegisterState) -> bool {
        self.records > 2 * (state.fleet.targets.len() + state.unlisted.0.len()) + MIN_CHANGES
    }

    /// Writes what has changed since the last write.
    pub fn append(self, state: &RegisterState, out: &mut dyn Write) -> io::Result<Self> {
        let old = &*self.fleet;
        let new = &*state.fleet;
        let mut records = self.records;
        let mut write = |key: u64, marks: Marks, left: u32| {
            records += 1;
            for word in [key, marks.exact, marks.endpoint, marks.name, marks.address] {
                out.write_all(&word.to_le_bytes())?;
            }
            out.write_all(&left.to_le_bytes())
        };
        let is_same = |(one, other): (&Target, &Target)| {
            (&one.name, one.address, &old.group_of(one).name)
                == (&other.name, other.address, &new.group_of(other).name)
        };
        let mut changed: Vec<_> = new.changed_targets(old).collect();
        changed.retain(|&host| !old.target(host).zip(new.target(host)).is_some_and(is_same));
        for target in changed.iter().filter_map(|&host| old.target(host)) {
            write(old.key_of(target), Marks::default(), FORGOTTEN)?;
        }
        for entry in
            state.unlisted.0.iter().filter(|entry| entry.has_answered && entry.left >= self.second)
        {
            write(entry.key, entry.marks, entry.left)?;
        }
        for target in changed.iter().filter_map(|&host| new.target(host)) {
            write(new.key_of(target), Marks::of(target), 0)?;
        }
        Ok(Self { fleet: state.fleet.clone(), second: state.clock.as_secs() as u32, records })
    }
}

impl Register {
    /// Reads a file, up to a record that a crash has cut off; `None` if it has another format.
    ///
    /// All its hosts count as having answered. The saved incidents name the exceptions.
    pub fn parse(file: &[u8]) -> Option<Self> {
        let (records, _) = file.strip_prefix(HEADER)?.as_chunks::<RECORD_SIZE>();
        let entry = |record: &[u8; RECORD_SIZE]| {
            let words = record.as_chunks::<8>().0;
            let [.., a, b, c, d] = *record;
            let [key, exact, endpoint, name, address] =
                std::array::from_fn(|at| u64::from_le_bytes(words[at]));
            Entry {
                key,
                marks: Marks { exact, endpoint, name, address },
                left: u32::from_le_bytes([a, b, c, d]),
                is_down: false,
                has_answered: true,
            }
        };
        let mut entries: Vec<_> = records.iter().rev().map(entry).collect();
        entries.sort_by_key(|entry| entry.key);
        entries.dedup_by_key(|entry| entry.key);
        entries.retain(|entry| entry.left != FORGOTTEN);
        Some(Self(entries.into()))
    }
}
