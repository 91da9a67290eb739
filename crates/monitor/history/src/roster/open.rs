//! The open spans on disk: a snapshot that is replaced as a whole, and the changes since then.
//!
//! A label that is unique to each host makes a span for each host, so spans are streamed.

use std::{
    collections::HashMap,
    fs,
    io::{self, BufWriter, Cursor, Read as _, Write as _},
    path::{Path, PathBuf},
};

use flate2::{Compression, read::DeflateDecoder, write::DeflateEncoder};
use heartprobe_os::files::replace;
use heartprobe_storage::{append::append_whole, damage::Damage};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    journal::{CONTENT, Span, cut_unfinished, encode, read_frames},
    record::{frame, unframe},
};

/// How many bytes are inflated at once, at least.
const BLOCK: usize = 1 << 16;

/// One change of the open spans.
#[derive(Serialize, Deserialize)]
pub struct SpanChange {
    /// The checksum of the snapshot that it continues. The snapshot can be replaced while the
    /// changes stay, as by a crash.
    pub snapshot: u32,
    pub ended: Vec<Span>,
    pub opened: Vec<Span>,
}

/// The spans that are open.
pub struct OpenSpans {
    /// When the file was first written.
    pub begun: u64,
    pub spans: Box<dyn Iterator<Item = Span>>,
    /// The checksum of the snapshot; `None` if there are changes to merge into it.
    pub snapshot: Option<u32>,
}

fn changes_file(snapshot: &Path) -> PathBuf {
    snapshot.with_extension("changes.1")
}

impl OpenSpans {
    /// Returns `None` if the snapshot is missing or damaged. Damaged changes are added to `damage`.
    pub fn read(file: &Path, damage: &mut Vec<Damage>) -> io::Result<Option<Self>> {
        // The changes come first: if they are merged meanwhile, the new snapshot has them.
        let changes = read_frames::<SpanChange>(&changes_file(file))?.unwrap_or_default();
        let mut bytes = match fs::read(file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            bytes => bytes?,
        };
        let checksum = crc32fast::hash(&bytes);
        let mut values = Values::new(unframe(&mut bytes).unwrap_or_default());
        let Some((begun, count)) = values.take::<(u64, usize)>() else {
            return Ok(None);
        };
        if changes.iter().any(Option::is_none) {
            damage.push(Damage::found(changes_file(file), CONTENT));
        }
        let snapshot = changes.is_empty().then_some(checksum);
        let changes = changes.into_iter().flatten();
        let changes = changes.filter(|change| change.snapshot == checksum);
        let spans = apply((0..count).map_while(move |_| values.take()), changes.collect());
        Ok(Some(Self { begun, spans: Box::new(spans), snapshot }))
    }

    /// Replaces the snapshot and its changes, and returns its checksum.
    pub fn write(
        file: &Path,
        begun: u64,
        spans: impl ExactSizeIterator<Item = Span>,
    ) -> io::Result<u32> {
        let mut packed =
            BufWriter::with_capacity(BLOCK, DeflateEncoder::new(Vec::new(), Compression::fast()));
        packed.write_all(&postcard::to_vec(&(begun, spans.len())).map_err(io::Error::other)?)?;
        for span in spans {
            packed.write_all(&postcard::to_vec(&span).map_err(io::Error::other)?)?;
        }
        let bytes = frame(&packed.into_inner()?.finish()?)?;
        replace(file, &bytes, 0o600)?;
        match fs::remove_file(changes_file(file)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(crc32fast::hash(&bytes)),
        }
    }
}

impl SpanChange {
    /// Appends it to the changes of the snapshot in `file`.
    pub fn append(&self, file: &Path) -> io::Result<()> {
        let changes = changes_file(file);
        cut_unfinished(&changes)?;
        append_whole(&changes, &encode(self)?)
    }
}

/// Returns the spans of a snapshot and of its changes, without the targets that left them later.
fn apply(
    snapshot: impl Iterator<Item = Span>,
    changes: Vec<SpanChange>,
) -> impl Iterator<Item = Span> {
    // By group and name, the number of the last change that ended a span of the target.
    let mut ends: HashMap<String, HashMap<String, usize>> = HashMap::new();
    let mut opened = Vec::new();
    for (number, change) in (1..).zip(changes) {
        for span in change.ended {
            let names = span.targets.lines().map(|name| (name.to_owned(), number));
            ends.entry(span.group).or_default().extend(names);
        }
        opened.extend(change.opened.into_iter().map(|span| (number, span)));
    }
    let all = snapshot.map(|span| (0, span)).chain(opened);
    all.filter_map(move |(number, mut span)| {
        if let Some(ends) = ends.get(&span.group) {
            let stays = |name: &&str| ends.get(*name).is_none_or(|&end| end <= number);
            let names = span.targets.lines().filter(stays);
            span.targets = names.flat_map(|name| [name, "\n"]).collect();
        }
        (!span.targets.is_empty()).then_some(span)
    })
}

/// Reads one postcard value after the other from deflated bytes.
struct Values {
    packed: DeflateDecoder<Cursor<Vec<u8>>>,
    buffer: Vec<u8>,
    taken: usize,
}

impl Values {
    fn new(packed: &[u8]) -> Self {
        Self {
            packed: DeflateDecoder::new(Cursor::new(packed.to_vec())),
            buffer: Vec::new(),
            taken: 0,
        }
    }

    fn take<T: DeserializeOwned>(&mut self) -> Option<T> {
        loop {
            if let Ok((value, rest)) = postcard::take_from_bytes(&self.buffer[self.taken..]) {
                self.taken = self.buffer.len() - rest.len();
                return Some(value);
            }
            self.buffer.drain(..std::mem::take(&mut self.taken));
            let mut more = (&mut self.packed).take(self.buffer.len().max(BLOCK) as u64);
            more.read_to_end(&mut self.buffer).ok().filter(|&read| read > 0)?;
        }
    }
}
