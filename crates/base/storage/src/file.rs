//! Files that hold state for the next run. A [`SavedFile`] is compressed with gzip (RFC 1952), which also adds a checksum.

use std::{
    fs::{self, File, Permissions},
    io::{self, BufWriter, Read as _, Write},
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use heartprobe_os::files;
use rustix::fs::{FallocateFlags, fallocate};
use serde::{Serialize, de::DeserializeOwned};

use crate::{reading::Reading, unread};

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

/// Describes a compressed file in the storage folder.
#[derive(Debug)]
pub struct SavedFile {
    /// The file name.
    pub name: &'static str,
    /// What the file holds, for the log.
    pub content: &'static str,
    /// What it means for the operator if the file is unusable, for the log.
    pub loss: &'static str,
    /// The format number. Increase it when older files can no longer be read.
    pub format: u32,
    /// The maximum size of the uncompressed content, in bytes.
    pub most_bytes: u64,
}

impl SavedFile {
    /// Reads the file in `folder`, for state that is of no use once the monitor has started.
    /// Returns `None` if the file is missing or unusable, or if the disk hangs.
    pub async fn read_in_time<T: Send + 'static>(
        &'static self,
        folder: &Path,
        parse: fn(Vec<u8>) -> Result<T, ReadError>,
    ) -> Option<T> {
        let path = folder.join(self.name);
        let folder = folder.to_owned();
        let reading = Reading::start(vec![path.clone()], move || self.read(&folder, parse));
        reading.await.in_time().unwrap_or_else(|| {
            self.warn(&path, &io::Error::from(io::ErrorKind::TimedOut).into());
            None
        })
    }

    /// Reads the file in `folder`. It blocks, so call it within a [`Reading`]. Returns `None` if
    /// the file is missing or unusable. An unusable file is logged and set aside.
    pub fn read<T>(&self, folder: &Path, parse: fn(Vec<u8>) -> Result<T, ReadError>) -> Option<T> {
        let path = folder.join(self.name);
        let content = self.load(&path);
        let parsed = content.and_then(|content| content.map(parse).transpose());
        parsed.unwrap_or_else(|error| {
            let _ = unread::set_aside(&path);
            self.warn(&path, &error);
            None
        })
    }

    /// Returns the uncompressed content, or `None` if there is no file.
    fn load(&self, path: &Path) -> Result<Option<Vec<u8>>, ReadError> {
        files::remove_unfinished(path);
        match File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            file => Ok(Some(unpack(file?, self.most_bytes)?)),
        }
    }

    fn warn(&self, path: &Path, error: &ReadError) {
        let Self { content, loss, .. } = self;
        let path = path.display();
        tracing::warn!(%path, "cannot use the {content} of the last run in {path}: {error}; {loss}");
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
        replace_with(&folder.join(self.name), &|file| {
            let mut packed = GzEncoder::new(file, Compression::fast());
            write(&mut packed)?;
            packed.finish()?.flush()
        })
    }

    /// Atomically replaces the file in `folder` with `content` as JSON.
    pub fn replace_json(&self, folder: &Path, content: &impl Serialize) -> io::Result<()> {
        self.replace(folder, &|file| write_json(file, content))
    }
}

/// Atomically replaces an uncompressed file, and creates its folder if necessary. Only the owner can read the new file.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    replace_with(path, &|file| file.write_all(content))
}

/// Works like [`replace`], but appends zeros up to `size`, so that the file can later be
/// overwritten on a full disk. Where the file system can allocate them, they are not written.
pub fn replace_padded(path: &Path, content: &[u8], size: u64) -> io::Result<()> {
    replace_with(path, &|file| {
        let is_allocated = fallocate(&*file, FallocateFlags::empty(), 0, size).is_ok();
        file.write_all(content)?;
        if !is_allocated {
            let rest = size.saturating_sub(content.len() as u64);
            io::copy(&mut io::repeat(0).take(rest), file)?;
        }
        Ok(())
    })
}

/// Removes a file, if it exists.
pub fn remove(path: &Path) -> io::Result<()> {
    unread::check(path)?;
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

fn replace_with(path: &Path, write: &dyn Fn(&mut File) -> io::Result<()>) -> io::Result<()> {
    unread::check(path)?;
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    files::replace_with(path, |file| {
        file.set_permissions(Permissions::from_mode(0o600))?;
        write(file)
    })
}

/// Returns what [`SavedFile::replace_json`] would write.
pub fn pack_json(content: &impl Serialize) -> io::Result<Vec<u8>> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    write_json(&mut packed, content)?;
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
        use std::os::unix::fs::MetadataExt as _;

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

    #[tokio::test]
    async fn slow_parsing_loses_nothing() {
        let storage = tempfile::tempdir().unwrap();
        FILE.replace_json(storage.path(), &7).unwrap();
        let read = FILE.read_in_time(storage.path(), |json| {
            let began = std::time::Instant::now();
            while began.elapsed() < crate::disk::DISK_TIMEOUT * 3 / 2 {
                std::thread::yield_now();
            }
            Ok(json)
        });
        assert_eq!(read.await.unwrap(), b"7");
    }

    #[tokio::test]
    async fn file_is_private_and_is_set_aside_if_its_format_differs() {
        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("new");
        let read =
            || FILE.read_in_time(&folder, |json| FILE.parse_json(&json, |pair: &[u32; 2]| pair[0]));
        assert_eq!(read().await, None);
        FILE.replace_json(&folder, &[2, 7]).unwrap();
        assert_eq!(read().await, Some([2, 7]));
        let path = folder.join(FILE.name);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        FILE.replace_json(&folder, &[3, 7]).unwrap();
        assert_eq!(read().await, None);
        assert!(!path.exists() && folder.join("numbers.unusable").exists());
    }
}
