//! A file that outlives the monitor. gzip (RFC 1952) packs it and adds a checksum.

use std::{
    fs::{self, File, Permissions},
    io::{self, Read as _, Write},
    os::unix::fs::PermissionsExt as _,
    path::Path,
    time::Duration,
};

use flate2::{Compression, read::GzDecoder, write::GzEncoder};
use heartprobe_os::{files, threads};
use tokio::time::timeout;

/// How long the start waits for a file, and the end for the disk.
pub const DISK_TIMEOUT: Duration = Duration::from_secs(2);

/// One of the files.
#[derive(Debug)]
pub struct SavedFile {
    /// Its name in the monitor's folder.
    pub name: &'static str,
    /// What it has, for the log.
    pub content: &'static str,
    /// What follows if it cannot be used, for the log.
    pub loss: &'static str,
    /// The largest size of its content, bytes: more than a million targets need.
    pub most_bytes: u64,
}

impl SavedFile {
    /// Reads the file in `folder`, if there is one. If it cannot be used, that is logged, and it is set aside.
    pub async fn read<T: Send + 'static>(
        &'static self,
        folder: &Path,
        parse: fn(Vec<u8>) -> anyhow::Result<T>,
    ) -> Option<T> {
        let path = folder.join(self.name);
        let own = path.clone();
        let read = threads::run(move || {
            files::remove_unfinished(&own);
            match self.load(&own, parse) {
                Err(error) if is_missing(&error) => Ok(None),
                Err(error) => {
                    let _ = files::set_aside(&own);
                    Err(error)
                }
                Ok(content) => Ok(Some(content)),
            }
        });
        let read = timeout(DISK_TIMEOUT, read).await;
        let error = match read.map_err(io::Error::from).flatten() {
            Ok(Ok(content)) => return content,
            Ok(Err(error)) => error,
            Err(error) => error.into(),
        };
        let Self { content, loss, .. } = self;
        let path = path.display();
        tracing::warn!("cannot use the {content} of the last run in {path}: {error:#}; {loss}");
        None
    }

    fn load<T>(&self, path: &Path, parse: fn(Vec<u8>) -> anyhow::Result<T>) -> anyhow::Result<T> {
        parse(unpack(File::open(path)?, self.most_bytes)?)
    }

    /// Replaces the file in `folder` by what `write` writes.
    pub fn replace(
        &self,
        folder: &Path,
        write: impl FnOnce(&mut GzEncoder<&mut File>) -> io::Result<()>,
    ) -> io::Result<()> {
        fs::create_dir_all(folder)?;
        replace(&folder.join(self.name), |file| {
            let mut packed = GzEncoder::new(file, Compression::fast());
            write(&mut packed)?;
            packed.finish()?.flush()
        })
    }
}

/// Replaces a file by one that only its owner can read.
pub fn replace(path: &Path, write: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    files::replace_with(path, |file| {
        file.set_permissions(Permissions::from_mode(0o600))?;
        write(file)
    })
}

/// Returns the content of a packed file, of which there are at most so many bytes.
pub fn unpack(packed: impl io::Read, most_bytes: u64) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    let unpacked = GzDecoder::new(packed);
    unpacked.take(most_bytes).read_to_end(&mut content)?;
    Ok(content)
}

fn is_missing(error: &anyhow::Error) -> bool {
    let error = error.downcast_ref::<io::Error>();
    error.is_some_and(|error| error.kind() == io::ErrorKind::NotFound)
}
