//! The [roster](super::roster) on disk: packed entries with checksums, and the journal of the spans that have ended.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read as _, Write as _},
    os::unix::fs::FileExt as _,
    path::Path,
};

use flate2::{Compression, read::DeflateDecoder, write::DeflateEncoder};
use heartprobe_storage::{append::append_durably, damage::Damage};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::record::{finished_length, frame, unframe};

/// The older file first. The number in a name is the format.
const FILES: [&str; 2] = ["older.1", "newer.1"];

/// What is lost with a damaged file of the roster.
pub(super) const CONTENT: &str = "removed hosts, earlier labels or maintenance";

/// What a span records about its targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum SpanKind {
    /// They were probed, and had these labels.
    Members,
    /// They were in maintenance.
    Maintenance,
}

/// Targets of one group, in a period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Span {
    pub kind: SpanKind,
    /// 0: since before there was a roster.
    pub since: u64,
    /// `u64::MAX` while it is open.
    pub until: u64,
    pub group: String,
    pub labels: BTreeMap<String, String>,
    /// A name on each line.
    pub targets: String,
}

/// An entry of the journal. A reader skips the kinds that it does not know.
#[derive(Serialize, Deserialize)]
pub(super) enum JournalEntry {
    Ended(Vec<Span>),
    /// The spans that ended until then were dropped.
    Dropped(u64),
    /// The spans that were open until then are lost with their damaged file, which was renamed to `name`.
    SetAside {
        until: u64,
        name: String,
    },
}

/// The state of a journal that was read: how far back it reaches, and its damage.
#[derive(Debug, Default)]
pub(super) struct Journal {
    /// The journal is complete from this time on. Older spans were dropped to save space.
    pub complete: u64,
    pub damage: Vec<Damage>,
}

pub(super) fn encode(content: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut packed = DeflateEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(&postcard::to_vec(content).map_err(io::Error::other)?)?;
    frame(&packed.finish()?)
}

/// Returns the content of one [encoded](encode) entry, unless it is damaged.
pub(super) fn decode<T: DeserializeOwned>(frame: &mut [u8]) -> Option<T> {
    let mut content = Vec::new();
    DeflateDecoder::new(unframe(frame)?).read_to_end(&mut content).ok()?;
    postcard::from_bytes(&content).ok()
}

/// Returns the entries of a file, with `None` for each that is damaged; `None` if there is no such file.
pub(super) fn read_frames<T: DeserializeOwned>(file: &Path) -> io::Result<Option<Vec<Option<T>>>> {
    let mut entries = Vec::new();
    Ok(visit_frames(file, |entry| entries.push(entry))?.then_some(entries))
}

/// Works like [`read_frames`], but unpacks one entry at a time. Returns whether the file exists.
fn visit_frames<T: DeserializeOwned>(file: &Path, take: impl FnMut(Option<T>)) -> io::Result<bool> {
    let mut bytes = match fs::read(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        bytes => bytes?,
    };
    bytes.truncate(finished_length(&bytes));
    // One zero can precede an entry. More of them are a block that the disk has lost.
    let mut follows_zero = false;
    let frames = bytes.split_inclusive_mut(|&byte| byte == 0).filter(|frame| {
        let is_zero = **frame == [0];
        std::mem::replace(&mut follows_zero, is_zero) || !is_zero
    });
    frames.map(decode).for_each(take);
    Ok(true)
}

/// Removes an unfinished last entry, which the next one would turn into damage.
pub(super) fn cut_unfinished(path: &Path) -> io::Result<()> {
    let file = match File::options().read(true).write(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => file?,
    };
    let length = file.metadata()?.len();
    let mut end = [0; 2];
    let is_read = file.read_exact_at(&mut end, length.saturating_sub(2)).is_ok();
    if is_read && matches!(end, [1..=u8::MAX, 0]) {
        return Ok(());
    }
    file.set_len(finished_length(&fs::read(path)?) as u64)
}

/// Appends an entry. The journal takes up to `most` bytes.
pub(super) fn append(folder: &Path, entry: &JournalEntry, most: u64) -> io::Result<()> {
    let [older, newer] = FILES.map(|name| folder.join(name));
    cut_unfinished(&newer)?;
    // A zero first, so that a damaged entry does not spoil the next.
    let mut bytes = vec![0];
    if fs::metadata(&newer).is_ok_and(|file| file.len() >= most / 2) {
        let mut last_end = None;
        visit_frames(&older, |entry| {
            last_end = last_end.max(entry.and_then(|entry| match entry {
                JournalEntry::Ended(ended) => ended.first().map(|span| span.until),
                JournalEntry::Dropped(until) | JournalEntry::SetAside { until, .. } => Some(until),
            }));
        })?;
        if let Some(until) = last_end {
            bytes.extend(encode(&JournalEntry::Dropped(until))?);
        }
        fs::rename(&newer, older)?;
    }
    bytes.extend(encode(entry)?);
    // The open spans are replaced durably next, and then only this entry has the ended ones.
    append_durably(&newer, &bytes)
}

impl Journal {
    /// Passes the spans that have ended after `since` to `take`, oldest first. All damage is logged.
    pub fn visit(folder: &Path, since: u64, mut take: impl FnMut(Span)) -> io::Result<Self> {
        let mut journal = Self::default();
        for file in FILES.map(|name| folder.join(name)) {
            let mut is_damaged = false;
            visit_frames(&file, |entry| {
                match entry {
                    Some(JournalEntry::Ended(ended))
                        if ended.iter().all(|span| span.until <= since) =>
                    {
                        // What was lost before this entry had ended even earlier.
                        journal.damage.clear();
                        is_damaged = false;
                    }
                    Some(JournalEntry::Ended(ended)) => ended.into_iter().for_each(&mut take),
                    Some(JournalEntry::Dropped(until)) => {
                        journal.complete = until.max(journal.complete);
                    }
                    Some(JournalEntry::SetAside { until, name }) if until > since => {
                        journal.damage.push(Damage::known(folder.join(name), CONTENT));
                    }
                    None if !std::mem::replace(&mut is_damaged, true) => {
                        journal.damage.push(Damage::found(file.clone(), CONTENT));
                    }
                    Some(JournalEntry::SetAside { .. }) | None => {}
                }
            })?;
        }
        Ok(journal)
    }
}

#[test]
fn unfinished_last_entry_is_no_damage() {
    let entry = encode(&JournalEntry::Dropped(2)).unwrap();
    let torn = [&[0], &entry[..5]].concat();
    for tail in [vec![0], vec![0; 100], torn.clone(), [torn, vec![0; 100]].concat()] {
        let folder = tempfile::tempdir().unwrap();
        let read = || {
            let journal = Journal::visit(folder.path(), 0, drop).unwrap();
            (journal.complete, journal.damage.len())
        };
        append(folder.path(), &JournalEntry::Dropped(1), u64::MAX).unwrap();
        append_durably(&folder.path().join(FILES[1]), &tail).unwrap();
        assert_eq!(read(), (1, 0), "{tail:?}");
        append(folder.path(), &JournalEntry::Dropped(3), u64::MAX).unwrap();
        assert_eq!(read(), (3, 0), "{tail:?}");
    }
}
