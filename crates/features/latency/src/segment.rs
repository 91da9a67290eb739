//! One file of a tier, format 1: a header, the keys of its series, and a row of records for each step. Numbers are little-endian.
//!
//! | bytes | content |
//! | --- | --- |
//! | 8 | `HPLH`, and the version |
//! | 4 | the number of columns |
//! | 8 for each column | the key of its series; 0: free |
//! | 12 for each column, for each step | a [record](crate::Summary); zeros: none |
//!
//! Nothing is synced, so a power cut or a full disk can end a write anywhere. What is missing or
//! ends in zeros is a gap, and no damage.
//!
//! The name is the time of the first step, a dot, and a serial number. A minute of all series is one sequential write.

use std::{
    cell::Cell,
    collections::HashMap,
    fs::{self, File},
    io,
    num::NonZero,
    ops::Range,
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
};

use rustix::fs::{Advice, fadvise};

use crate::{
    DamagedFiles, Tier,
    record::{RECORD, Record},
};

const MAGIC: [u8; 8] = *b"HPLH\x01\0\0\0";
const HEADER: u64 = 12;

/// What the kernel reads from the disk at once, bytes.
const PAGE: usize = 4_096;

/// A damaged header must not use up the memory.
const MAX_COLUMNS: usize = 1 << 22;

/// The name of a segment.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SegmentName {
    pub first: u64,
    serial: u32,
    pub path: PathBuf,
}

/// Returns the segments of a tier, the oldest first. If several have a step, the last one counts.
pub(crate) fn list(folder: &Path, tier: Tier) -> io::Result<Vec<SegmentName>> {
    let entries = match fs::read_dir(folder.join(tier.name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let parse = |path: PathBuf| {
        let (first, serial) = path.file_name()?.to_str()?.split_once('.')?;
        Some(SegmentName {
            first: first.parse().ok().filter(|&first| first < 1 << 48 && first % tier.step == 0)?,
            serial: serial.parse().ok()?,
            path,
        })
    };
    let mut names: Vec<_> = entries.filter_map(|entry| parse(entry.ok()?.path())).collect();
    names.sort_unstable();
    Ok(names)
}

/// Calls `take` for the readable segments of a tier that overlap `times`, in the order of [`list`]. Adds the damaged ones to `damaged`.
pub(crate) fn visit(
    folder: &Path,
    tier: Tier,
    times: &Range<u64>,
    damaged: &mut DamagedFiles,
    mut take: impl FnMut(&Segment),
) -> io::Result<()> {
    for name in list(folder, tier)? {
        if name.first < times.end && name.times(tier).end > times.start {
            name.inspect(tier, damaged, &mut take);
        }
    }
    Ok(())
}

/// An open segment.
pub(crate) struct Segment {
    file: File,
    tier: Tier,
    first: u64,
    columns: usize,
    /// Whether one of the records that were read is damaged.
    has_bad_record: Cell<bool>,
}

impl SegmentName {
    /// Returns the times that it has room for.
    pub fn times(&self, tier: Tier) -> Range<u64> {
        self.first..self.first + tier.rows * tier.step
    }

    /// Calls `take` if it is readable. Adds it to `damaged` if it is not, or `take` has read a
    /// damaged record.
    pub fn inspect(&self, tier: Tier, damaged: &mut DamagedFiles, take: impl FnOnce(&Segment)) {
        let segment = self.open(tier, false).inspect(take);
        if segment.map_or_else(|| self.has_header(), |segment| segment.has_bad_record.get()) {
            damaged.insert(self.path.clone());
        }
    }

    /// Returns whether anything has reached the place of its header.
    fn has_header(&self) -> bool {
        let mut header = [0; HEADER as usize];
        match File::open(&self.path).and_then(|file| file.read_exact_at(&mut header, 0)) {
            Ok(()) => header != [0; HEADER as usize],
            Err(error) => {
                !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof)
            }
        }
    }

    /// Opens it; `None` if it is gone, damaged, or of another version.
    pub fn open(&self, tier: Tier, write: bool) -> Option<Segment> {
        let file = File::options().read(true).write(write).open(&self.path).ok()?;
        let mut header = [0; HEADER as usize];
        file.read_exact_at(&mut header, 0).ok()?;
        let columns = u32::from_le_bytes(header.strip_prefix(&MAGIC)?.try_into().ok()?) as usize;
        (1..=MAX_COLUMNS).contains(&columns).then_some(Segment {
            file,
            tier,
            first: self.first,
            columns,
            has_bad_record: Cell::new(false),
        })
    }
}

impl Segment {
    /// Creates one that begins at `first`, with room for so many series and a few more.
    pub fn create(folder: &Path, tier: Tier, first: u64, series: usize) -> io::Result<Self> {
        let taken = list(folder, tier)?.into_iter().filter(|name| name.first == first);
        let serial = taken.map(|name| name.serial.saturating_add(1)).max().unwrap_or(0);
        let folder = folder.join(tier.name);
        fs::create_dir_all(&folder)?;
        let path = folder.join(format!("{first}.{serial}"));
        let file =
            File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        let columns = series + series / 20 + 8;
        let header = [&MAGIC[..], &(columns as u32).to_le_bytes(), &vec![0; 8 * columns]].concat();
        if let Err(error) = file.write_all_at(&header, 0) {
            // Otherwise a full disk would get an empty file each minute.
            let _ = fs::remove_file(path);
            return Err(error);
        }
        Ok(Self { file, tier, first, columns, has_bad_record: Cell::new(false) })
    }

    /// Returns the key of each column; none if the file is cut off.
    pub fn keys(&self) -> Vec<u64> {
        let mut bytes = vec![0; 8 * self.columns];
        let read = self.file.read_exact_at(&mut bytes, HEADER);
        let keys = bytes.as_chunks().0.iter().filter(|_| read.is_ok());
        keys.map(|&key| u64::from_le_bytes(key)).collect()
    }

    /// Returns the times from its first step to the end of the last that was written.
    pub fn written(&self) -> Range<u64> {
        let length = self.file.metadata().map_or(0, |file| file.len());
        let rows =
            length.saturating_sub(self.offset(self.first)).div_ceil((self.columns * RECORD) as u64);
        self.first..self.first + rows.min(self.tier.rows) * self.tier.step
    }

    /// Returns its written steps that begin within `times`.
    pub fn steps(&self, times: &Range<u64>) -> impl Iterator<Item = u64> + use<> {
        let written = self.written();
        let first = times.start.next_multiple_of(self.tier.step).max(written.start);
        (first..times.end.min(written.end)).step_by(self.tier.step as usize)
    }

    fn offset(&self, time: u64) -> u64 {
        let row = (time - self.first) / self.tier.step;
        HEADER + self.columns as u64 * (8 + row * RECORD as u64)
    }

    /// Writes a step. Returns `false`, and writes nothing, if its columns are too few for the series or far too many.
    pub fn write<R: Record>(&self, time: u64, series: &[(u64, R)]) -> io::Result<bool> {
        let mut keys = self.keys();
        let known: HashMap<_, _> = keys.iter().copied().zip(0..).collect();
        let free: Vec<usize> = (0..keys.len()).filter(|&column| keys[column] == 0).collect();
        let mut left = free.iter().copied();
        let mut row = vec![[0; RECORD]; self.columns];
        for &(key, record) in series {
            let Some(column) = known.get(&key).copied().or_else(|| left.next()) else {
                return Ok(false);
            };
            keys[column] = key;
            row[column] = record.encode(key, time);
        }
        if self.columns > 2 * series.len() + 64 {
            return Ok(false);
        }
        if left.len() < free.len() {
            let keys: Vec<_> = keys.into_iter().flat_map(u64::to_le_bytes).collect();
            self.file.write_all_at(&keys, HEADER)?;
        }
        self.file.write_all_at(row.as_flattened(), self.offset(time))?;
        Ok(true)
    }

    /// Starts reading the records of one column. Each is on a page of its own, and a disk fetches many at once faster than one by one.
    pub fn prefetch(&self, column: usize, times: &Range<u64>) {
        let length = NonZero::new(RECORD as u64);
        for time in self.steps(times) {
            let offset = self.offset(time) + (column * RECORD) as u64;
            let _ = fadvise(&self.file, offset, length, Advice::WillNeed);
        }
    }

    /// Returns the readable records of a step in these ascending columns, each with its key. Columns that are near each other take one
    /// system call.
    pub fn read_columns<R: Record>(&self, time: u64, columns: &[(usize, u64)]) -> Vec<(u64, R)> {
        let mut found = Vec::new();
        let mut records = Vec::new();
        for run in columns.chunk_by(|(one, _), (next, _)| (next - one) * RECORD <= PAGE) {
            let first = run[0].0;
            let last = run[run.len() - 1].0;
            records.resize(last - first + 1, [0; RECORD]);
            let offset = self.offset(time) + (first * RECORD) as u64;
            if self.file.read_exact_at(records.as_flattened_mut(), offset).is_ok() {
                found.extend(run.iter().filter_map(|&(column, key)| {
                    Some((key, R::decode(&records[column - first], key, time)?))
                }));
            }
        }
        found
    }

    /// Returns the readable records of a step with their keys, from column `first` on.
    pub fn read<R: Record>(&self, time: u64, first: usize, keys: &[u64]) -> Vec<(u64, R)> {
        let mut records = vec![[0; RECORD]; keys.len()];
        // What is cut off or unreadable stays zeros, and spoils no other step.
        let read = self
            .file
            .read_exact_at(records.as_flattened_mut(), self.offset(time) + (first * RECORD) as u64);
        if read.is_err_and(|error| error.kind() != io::ErrorKind::UnexpectedEof) {
            self.has_bad_record.set(true);
        }
        let mut decoded = Vec::new();
        for (record, &key) in records.iter().zip(keys) {
            match R::decode(record, key, time) {
                Some(record) => decoded.push((key, record)),
                // Its key or its end was never written. Pages end at a multiple of four bytes.
                None if key == 0 || record.ends_with(&[0; 4]) => {}
                None => self.has_bad_record.set(true),
            }
        }
        decoded
    }
}
