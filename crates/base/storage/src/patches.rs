//! Spares the disk while a large file of JSON changes often, but only in small parts.
//!
//! The file is replaced about once a minute at most. The versions in between are appended to
//! `NAME.patches`, and are as durable as the file. A quiet or stopped monitor has no patches.

use std::{
    borrow::Cow,
    collections::HashMap,
    fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
    time::Duration,
};

use flate2::{Crc, bufread::GzDecoder};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use serde::{Deserialize, Serialize};

use crate::{
    append::append_durably,
    faults,
    file::{self, StateFile},
};

/// How far the file itself may lag. A backup that misses the patches loses that much.
const MAX_LAG: Duration = Duration::from_mins(1);

/// Reading copies the content once for each patch.
const MAX_PATCHES: u32 = 100;

/// The least that any write costs, bytes.
const BLOCK: usize = 4096;

/// A larger content is not worth the memory of its copy.
const MAX_CONTENT: usize = 8 << 20;

/// How each patch begins (RFC 1952).
const GZIP_START: [u8; 3] = [0x1f, 0x8b, 8];

/// Makes one version from the one before.
#[derive(Serialize, Deserialize)]
struct Patch<'a> {
    /// The CRC-32 of the version before.
    base: u32,
    pieces: Vec<Piece<'a>>,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Piece<'a> {
    /// The start and the end of a part of the version before.
    Kept(usize, usize),
    New(Cow<'a, str>),
}

/// Writes the versions of one file.
#[derive(Debug)]
pub struct PatchedFile {
    path: PathBuf,
    /// The latest version on disk, unless no patch may follow it.
    content: Option<String>,
    /// The size of the file itself, and when it was written.
    size: usize,
    replaced: Moment,
    patches: u32,
}

impl PatchedFile {
    /// Creates the writer of a file, which is compressed if its name ends in `.gz`.
    pub const fn new(path: PathBuf) -> Self {
        Self { path, content: None, size: 0, replaced: Moment(0), patches: 0 }
    }

    /// Saves a version. An empty one removes the file.
    pub fn write(&mut self, content: String) -> io::Result<()> {
        if !self.is_due()
            && self.path.exists()
            && let Some(before) = &self.content
        {
            if *before == content {
                return Ok(());
            }
            let patch = file::pack_json(&Patch::between(before, &content))?;
            if !content.is_empty() && 2 * patch.len() < self.size {
                // After a failure, the patches may or may not end with this one.
                self.content = None;
                append_durably(&patches_of(&self.path), &patch)?;
                self.content = Some(content);
                self.patches += 1;
                return Ok(());
            }
        }
        self.replace(content)
    }

    /// Saves a version of a compressed file. One that is too large for patches is never in memory
    /// as a whole text.
    pub fn write_json(&mut self, content: &impl Serialize) -> io::Result<()> {
        let mut text = BoundedText(Vec::new());
        if serde_json::to_writer(&mut text, content).is_ok() {
            return self.write(String::from_utf8(text.0).map_err(io::Error::other)?);
        }
        drop(text);
        self.replace_with(&file::pack_json(content)?)
    }

    /// Moves the patches into the file if that is due, or if this `is_last` save of the run.
    pub fn settle(&mut self, is_last: bool) -> io::Result<()> {
        match &self.content {
            Some(content) if self.patches > 0 && (is_last || self.is_due()) => {
                self.replace(content.clone())
            }
            _ => Ok(()),
        }
    }

    /// Returns whether a new writer would do the same as this one.
    pub fn is_idle(&self) -> bool {
        self.patches == 0 && (self.content.is_none() || self.is_due())
    }

    fn is_due(&self) -> bool {
        self.patches >= MAX_PATCHES || clock::monotonic() >= self.replaced + MAX_LAG
    }

    fn replace(&mut self, content: String) -> io::Result<()> {
        let mut bytes = Cow::Borrowed(content.as_bytes());
        if !content.is_empty() && self.path.extension().is_some_and(|extension| extension == "gz") {
            bytes = file::pack(&bytes)?.into();
        }
        self.replace_with(&bytes)?;
        if self.size > BLOCK && content.len() <= MAX_CONTENT {
            self.content = Some(content);
        }
        Ok(())
    }

    fn replace_with(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.is_empty() {
            file::remove(&self.path)?;
        } else {
            file::replace(&self.path, bytes)?;
        }
        self.size = bytes.len();
        // No patch may follow those of the previous file.
        self.content = None;
        let patches = patches_of(&self.path);
        if patches.exists() {
            // A power cut must not undo the replacement, but keep the removal.
            self.path.parent().map_or(Ok(()), file::sync_folder)?;
            file::remove(&patches)?;
        }
        self.patches = 0;
        self.replaced = clock::monotonic();
        Ok(())
    }
}

/// A buffer that refuses more than [`MAX_CONTENT`] bytes.
struct BoundedText(Vec<u8>);

impl io::Write for BoundedText {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > MAX_CONTENT {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the latest version of the file at `path`, which itself has this uncompressed `content`.
/// It changes no file. Damage is reported, and the patches before it still count.
pub fn apply(state: &StateFile, path: &Path, mut content: Vec<u8>) -> Vec<u8> {
    let path = patches_of(path);
    if let Err(error) = apply_all(&path, &mut content)
        && faults::report_loss(&path, state.content)
    {
        let path = path.display();
        tracing::warn!(%path, "cannot use the last changes in {path}: {error}; {}", state.loss);
    }
    content
}

fn apply_all(path: &Path, content: &mut Vec<u8>) -> io::Result<()> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        bytes => bytes?,
    };
    let mut rest = &bytes[..];
    while let [_, after_start @ ..] = rest {
        let patch = match read_patch(&mut rest) {
            Ok(patch) => patch,
            // A power cut has interrupted the last save, so nobody relied on it.
            Err(_) if !after_start.windows(3).any(|start| start == GZIP_START) => break,
            Err(error) => return Err(error),
        };
        // The monitor has replaced the file, and was killed before it removed the patches.
        if patch.base != checksum(content) {
            break;
        }
        *content = patch.apply(content)?;
    }
    Ok(())
}

fn patches_of(path: &Path) -> PathBuf {
    path.with_added_extension("patches")
}

fn read_patch(bytes: &mut &[u8]) -> io::Result<Patch<'static>> {
    let mut json = Vec::new();
    GzDecoder::new(bytes).take(16 * MAX_CONTENT as u64).read_to_end(&mut json)?;
    Ok(serde_json::from_slice(&json)?)
}

fn checksum(content: &[u8]) -> u32 {
    let mut crc = Crc::new();
    crc.update(content);
    crc.sum()
}

/// Cuts JSON after each object and array, and returns the parts with their offsets.
fn parts(json: &str) -> impl Iterator<Item = (usize, &str)> {
    json.split_inclusive(['}', ']']).scan(0, |offset, part| {
        let start = *offset;
        *offset += part.len();
        Some((start, part))
    })
}

impl<'a> Patch<'a> {
    fn between(before: &str, after: &'a str) -> Self {
        let offsets: HashMap<_, _> = parts(before).map(|(offset, part)| (part, offset)).collect();
        let mut pieces = Vec::new();
        for (_, part) in parts(after) {
            if let Some(Piece::Kept(_, end)) = pieces.last_mut()
                && before[*end..].starts_with(part)
            {
                *end += part.len();
            } else if let Some(&start) = offsets.get(part) {
                pieces.push(Piece::Kept(start, start + part.len()));
            } else {
                pieces.push(Piece::New(part.into()));
            }
        }
        Self { base: checksum(before.as_bytes()), pieces }
    }

    fn apply(&self, before: &[u8]) -> io::Result<Vec<u8>> {
        let mut after = Vec::with_capacity(before.len());
        for piece in &self.pieces {
            after.extend_from_slice(match piece {
                Piece::Kept(start, end) => {
                    before.get(*start..*end).ok_or(io::ErrorKind::InvalidData)?
                }
                Piece::New(text) => text.as_bytes(),
            });
        }
        Ok(after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATE: StateFile = StateFile { name: "", content: "hosts", loss: "they are lost" };

    /// Returns a list from which the hosts before `first` have left, and to which as many have come.
    fn version(first: u64) -> String {
        let host = |number: u64| {
            let id = (2 * number + 1).wrapping_pow(41);
            serde_json::json!({"name": format!("hôte \"{number}\" }}"), "ids": [id]})
        };
        (first..first + 1_000).map(host).collect::<serde_json::Value>().to_string()
    }

    fn read(path: &Path) -> String {
        let mut content = fs::read(path).unwrap();
        if path.extension().unwrap() == "gz" {
            content = file::unpack(&*content, u64::MAX).unwrap();
        }
        String::from_utf8(apply(&STATE, path, content)).unwrap()
    }

    #[test]
    fn every_version_is_read_back_and_few_are_written_whole() {
        for name in ["hosts.json", "hosts.json.gz"] {
            let storage = tempfile::tempdir().unwrap();
            let path = storage.path().join(name);
            let mut file = PatchedFile::new(path.clone());
            file.write(version(0)).unwrap();
            let first = fs::read(&path).unwrap();
            for number in 1..=10 {
                file.write(version(number)).unwrap();
                file.settle(false).unwrap();
                assert_eq!(read(&path), version(number));
            }
            assert_eq!(fs::read(&path).unwrap(), first);
            assert!(fs::read(patches_of(&path)).unwrap().len() < BLOCK);

            file.settle(true).unwrap();
            assert!(!patches_of(&path).exists());
            assert_eq!(read(&path), version(10));
            file.write(version(11)).unwrap();
            file.write(String::new()).unwrap();
            assert_eq!(fs::read_dir(storage.path()).unwrap().count(), 0);
        }
    }

    #[test]
    fn version_that_is_too_large_for_patches_replaces_them() {
        let storage = tempfile::tempdir().unwrap();
        let path = storage.path().join("hosts.json.gz");
        let mut file = PatchedFile::new(path.clone());
        file.write(version(0)).unwrap();
        file.write(version(1)).unwrap();
        assert!(patches_of(&path).exists());
        for content in ["x".repeat(MAX_CONTENT), "small again".to_owned()] {
            file.write_json(&content).unwrap();
            file.settle(true).unwrap();
            assert_eq!(read(&path), format!("{content:?}"));
            assert!(!patches_of(&path).exists());
        }
    }

    #[test]
    fn outdated_and_unfinished_patches_are_ignored_and_damaged_ones_are_reported() {
        let storage = tempfile::tempdir().unwrap();
        let path = storage.path().join("hosts.json");
        let mut file = PatchedFile::new(path.clone());
        for number in 0..3 {
            file.write(version(number)).unwrap();
        }
        let patches = fs::read(patches_of(&path)).unwrap();
        fs::write(&path, version(7)).unwrap();
        assert_eq!(read(&path), version(7));
        assert_eq!(faults::lost(storage.path()), None);

        fs::write(&path, version(0)).unwrap();
        fs::write(patches_of(&path), &patches[..patches.len() - 9]).unwrap();
        assert_eq!(read(&path), version(1));
        assert_eq!(read(&path), version(1), "the first reader has changed nothing");
        assert_eq!(faults::lost(storage.path()), None);

        let mut damaged = patches;
        damaged[20] ^= 1;
        fs::write(patches_of(&path), damaged).unwrap();
        assert_eq!(read(&path), version(0));
        assert!(faults::lost(storage.path()).is_some());
    }
}
