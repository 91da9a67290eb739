//! Files that hold state for the next run. A [`SavedFile`] is compressed with gzip (RFC 1952), which also adds a checksum.

use std::{
    fmt::Display,
    fs::{self, File, Permissions},
    io::{self, BufWriter, Read as _, Write},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::Path,
};

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use heartprobe_os::{files, simulation};
use rustix::fs::{FallocateFlags, fallocate};
use serde::{Serialize, de::DeserializeOwned};

use crate::{faults, unusable};

/// Why a saved file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The disk failed, or the checksum is wrong.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// Another version of heartprobe wrote the file.
    #[error("format {found}, expected {expected}")]
    Format {
        /// The format number in the file.
        found: u32,
        /// The format number of this version.
        expected: u32,
    },
    /// The JSON is malformed or has the wrong fields.
    #[error("invalid content: {0}")]
    Json(serde_json::Error),
    /// A binary file lacks its first record, which has the format number.
    #[error("it has no beginning")]
    NoHeader,
    /// A record of a binary file is malformed.
    #[error("invalid content")]
    Record,
}

/// Describes a file or folder in the storage folder.
#[derive(Clone, Copy, Debug)]
pub struct StateFile {
    /// The file name.
    pub name: &'static str,
    /// What it holds. In messages, this follows the word "the".
    pub content: &'static str,
    /// What it means for the operator if it is unusable, for the log.
    pub loss: &'static str,
}

impl StateFile {
    /// Reads the file at `path`. Returns `None` if it is missing, or unreadable and so rejected.
    pub fn read(&self, path: &Path) -> Option<Vec<u8>> {
        files::remove_unfinished(path);
        match fs::read(path) {
            Ok(content) => return Some(content),
            Err(error) if is_missing(&error) => faults::note_absent(path),
            Err(error) => self.reject(path, &error),
        }
        None
    }

    /// Reports that the file at `path` is unusable as a whole or in part, and sets it aside.
    pub fn reject(&self, path: &Path, error: &dyn Display) {
        unusable::set_aside(path);
        faults::note_absent(path);
        if !unusable::is_out_of_reach(path) {
            faults::report_loss(path, self.content);
        }
        let Self { content, loss, .. } = self;
        let path = path.display();
        tracing::warn!(%path, "cannot use the {content} of the last run in {path}: {error}; {loss}");
    }
}

fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// Describes a compressed file in the storage folder.
#[derive(Debug)]
pub struct SavedFile {
    /// The file name.
    pub name: &'static str,
    /// See [`StateFile::content`].
    pub content: &'static str,
    /// See [`StateFile::loss`].
    pub loss: &'static str,
    /// The format number. Increase it when older files can no longer be read.
    pub format: u32,
    /// The maximum size of the uncompressed content, in bytes.
    pub most_bytes: u64,
}

impl SavedFile {
    /// Returns what a [`Saver`](crate::Saver) needs to know about it.
    pub const fn state(&self) -> StateFile {
        StateFile { name: self.name, content: self.content, loss: self.loss }
    }

    /// Reads the file in `folder`. Returns `None` if it is missing, or unusable and so
    /// [rejected](StateFile::reject).
    pub fn read<T>(
        &self,
        folder: &Path,
        parse: impl FnOnce(Vec<u8>) -> Result<T, ReadError>,
    ) -> Option<T> {
        let path = folder.join(self.name);
        let packed = self.state().read(&path)?;
        let parsed = unpack(&*packed, self.most_bytes).map_err(ReadError::Io).and_then(parse);
        parsed.inspect_err(|error| self.state().reject(&path, error)).ok()
    }

    /// Checks the format number that was `found` in the file.
    pub const fn check_format(&self, found: u32) -> Result<(), ReadError> {
        if found == self.format {
            Ok(())
        } else {
            Err(ReadError::Format { found, expected: self.format })
        }
    }

    /// Parses JSON content, and checks its format number, which `format` extracts.
    pub fn parse_json<T: DeserializeOwned>(
        &self,
        content: &[u8],
        format: fn(&T) -> u32,
    ) -> Result<T, ReadError> {
        let parsed = serde_json::from_slice(content).map_err(ReadError::Json)?;
        self.check_format(format(&parsed))?;
        Ok(parsed)
    }

    /// Atomically replaces the file in `folder` with the output of `write`.
    pub fn replace(
        &self,
        folder: &Path,
        write: &dyn Fn(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        replace_with(&folder.join(self.name), &mut |file| {
            let mut packed = GzEncoder::new(file, Compression::fast());
            write(&mut packed)?;
            packed.finish()?.flush()
        })
    }

    /// Works like [`replace`] for the file in `folder`, with `content` as JSON.
    pub fn replace_json(&self, folder: &Path, content: &impl Serialize) -> io::Result<()> {
        replace(&folder.join(self.name), &pack_json(content)?)
    }
}

/// Works like [`replace_with`], but spares the disk if the file already has this content.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    unusable::check(path)?;
    let may_be_same = fs::symlink_metadata(path).is_ok_and(|file| {
        file.is_file() && file.mode() & 0o777 == 0o600 && file.len() == content.len() as u64
    });
    if may_be_same && fs::read(path).is_ok_and(|stored| stored == content) {
        return Ok(());
    }
    replace_with(path, &mut |file| file.write_all(content))
}

/// Replaces a file, and appends zeros up to `size`. On a full disk, it overwrites that reserve in
/// place, so the reader must ignore what follows the content.
pub fn replace_padded(path: &Path, content: &[u8], size: u64) -> io::Result<()> {
    unusable::check(path)?;
    let replaced = replace_with(path, &mut |file| {
        let is_allocated = fallocate(&*file, FallocateFlags::empty(), 0, size).is_ok();
        file.write_all(content)?;
        if !is_allocated {
            let rest = size.saturating_sub(content.len() as u64);
            io::copy(&mut io::repeat(0).take(rest), file)?;
        }
        Ok(())
    });
    replaced.or_else(|error| {
        let fits =
            |file: &File| file.metadata().is_ok_and(|about| about.len() >= content.len() as u64);
        let mut file = File::options().write(true).open(path).ok().filter(fits).ok_or(error)?;
        file.write_all(content)?;
        file.sync_all()
    })
}

/// Removes a file, if it exists.
pub fn remove(path: &Path) -> io::Result<()> {
    unusable::check(path)?;
    match fs::remove_file(path) {
        Err(error) if is_missing(&error) => Ok(()),
        removed => removed,
    }
}

/// Atomically replaces a file, and creates its folder if necessary. Only the owner can read it.
pub fn replace_with(
    path: &Path,
    write: &mut dyn FnMut(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    unusable::check(path)?;
    if let Some(folder) = path.parent() {
        create_folder(folder)?;
    }
    files::replace_with(path, |file| {
        file.set_permissions(Permissions::from_mode(0o600))?;
        write(file)
    })
}

/// Creates a folder, if it is missing, so that it survives a power cut.
pub fn create_folder(folder: &Path) -> io::Result<()> {
    if !folder.is_dir() {
        fs::create_dir_all(folder)?;
        // The monitor may lack the right to open the parent of its storage folder.
        let _ = folder.parent().map(sync_folder);
    }
    Ok(())
}

/// Waits until the files that were replaced in a folder would survive a power cut.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    if simulation::os().is_some() {
        return Ok(());
    }
    match File::open(folder).and_then(|folder| folder.sync_all()) {
        // Some file systems cannot sync a folder.
        Err(error) if is_missing(&error) || error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        synced => synced,
    }
}

/// Returns `content` as a gzip stream.
pub fn pack(content: &[u8]) -> io::Result<Vec<u8>> {
    pack_with(|out| out.write_all(content))
}

pub(crate) fn pack_json(content: &impl Serialize) -> io::Result<Vec<u8>> {
    pack_with(|out| write_json(out, content))
}

fn pack_with(write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<Vec<u8>> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    write(&mut packed)?;
    packed.finish()
}

/// Writes `content` as JSON, through a buffer.
pub fn write_json(out: &mut dyn Write, content: &impl Serialize) -> io::Result<()> {
    let mut buffered = BufWriter::with_capacity(1 << 16, out);
    serde_json::to_writer(&mut buffered, content)?;
    buffered.flush()
}

/// Decompresses gzip data, and returns at most `most_bytes` of it.
pub fn unpack(packed: impl io::Read, most_bytes: u64) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    let unpacked = GzDecoder::new(packed);
    unpacked.take(most_bytes).read_to_end(&mut content)?;
    Ok(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: SavedFile = SavedFile {
        name: "numbers.gz",
        content: "numbers",
        loss: "they are lost",
        format: 2,
        most_bytes: 100,
    };

    #[test]
    fn padding_takes_space_and_cuts_nothing_off() {
        let storage = tempfile::tempdir().unwrap();
        let path = storage.path().join("padded");
        replace_padded(&path, b"long", 2).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"long");
        replace_padded(&path, b"short", 1 << 16).unwrap();
        let mut expected = b"short".to_vec();
        expected.resize(1 << 16, 0);
        assert_eq!(fs::read(&path).unwrap(), expected);
        assert!(path.metadata().unwrap().blocks() * 512 >= 1 << 16);
    }

    #[test]
    fn file_is_replaced_only_if_its_bytes_change() {
        let storage = tempfile::tempdir().unwrap();
        let save = |number: u8| {
            FILE.replace_json(storage.path(), &number).unwrap();
            File::open(storage.path().join(FILE.name)).unwrap()
        };
        let is_in_place = |file: &File| file.metadata().unwrap().nlink() == 1;
        let first = save(7);
        save(7);
        assert!(is_in_place(&first));
        save(8);
        assert!(!is_in_place(&first));
    }

    #[test]
    fn file_is_private_and_is_set_aside_if_its_format_differs() {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("new");
        let read = || FILE.read(&folder, |json| FILE.parse_json(&json, |pair: &[u32; 2]| pair[0]));
        assert_eq!(read(), None);
        FILE.replace_json(&folder, &[2, 7]).unwrap();
        assert_eq!(read(), Some([2, 7]));
        let path = folder.join(FILE.name);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(faults::lost(&folder), None);
        FILE.replace_json(&folder, &[3, 7]).unwrap();
        assert_eq!(read(), None);
        let lost = format!("lost stored numbers: {} is damaged or missing", path.display());
        assert_eq!(faults::lost(&folder), Some(lost));
        assert!(!path.exists() && folder.join("numbers.unusable").exists());
    }

    #[test]
    fn unreadable_file_is_set_aside_before_it_is_replaced() {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("here");
        let away = storage.path().join("away");
        let file = folder.join("jobs.json");
        replace(&file, b"old").unwrap();
        // The volume is gone for a moment.
        fs::rename(&folder, &away).unwrap();
        unusable::set_aside(&file);
        fs::rename(&away, &folder).unwrap();
        for _ in 0..2 {
            replace(&file, b"new").unwrap();
        }
        assert_eq!(fs::read(folder.join("jobs.unusable")).unwrap(), b"old");
        assert_eq!(fs::read_dir(folder).unwrap().count(), 2);
    }

    #[test]
    fn file_in_an_inaccessible_folder_is_lost_only_if_it_exists() {
        use rustix::{process::Uid, thread::set_thread_uid};

        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path();
        let [missing, stored] = ["missing", "stored"].map(|name| folder.join(name));
        fs::write(&stored, "old").unwrap();
        let set_mode =
            |mode| fs::set_permissions(folder, fs::Permissions::from_mode(mode)).unwrap();
        set_mode(0);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                // Modes do not bind root. Any other user stays who it is.
                let _ = set_thread_uid(Uid::from_raw(65_534));
                let file = StateFile { name: "", content: "numbers", loss: "they are lost" };
                assert_eq!([&missing, &stored].map(|path| file.read(path)), [None, None]);
            });
        });
        set_mode(0o700);
        replace(&missing, b"new").unwrap();
        assert_eq!(faults::lost(folder), None);
        replace(&stored, b"new").unwrap();
        assert!(faults::lost(folder).is_some());
    }
}
