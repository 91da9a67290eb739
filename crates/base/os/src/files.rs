//! Reads files with a size limit, replaces files atomically, and detects changes to files.

use std::{
    fs::{self, File, Permissions},
    io::{self, Read as _, Write as _},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use rustix::thread::gettid;

/// A file that changed this recently could change again without getting a new timestamp: the kernel's clock for files can tick as
/// slowly as every 10 ms.
const FRESH: Duration = Duration::from_millis(50);

/// Changes whenever a file's content does: device, inode, size, mtime and ctime (both in nanoseconds).
pub type FileStamp = [i128; 5];

/// Reads a whole file of at most `most_bytes`, which must be a multiple of 1 MiB.
///
/// # Errors
/// If it cannot be read, or is larger.
pub fn read(file: &Path, most_bytes: u64) -> io::Result<Vec<u8>> {
    let file = File::open(file)?;
    // A pipe or a device has no size.
    let size = file.metadata()?.len();
    if size <= most_bytes {
        let mut bytes = Vec::with_capacity(size as usize);
        if file.take(most_bytes + 1).read_to_end(&mut bytes)? as u64 <= most_bytes {
            return Ok(bytes);
        }
    }
    let what = format!("it is larger than {} MiB", most_bytes >> 20);
    Err(io::Error::new(io::ErrorKind::FileTooLarge, what))
}

/// Replaces a file atomically, so that a reader sees either the old or the new content. The new file has the permissions `mode`.
///
/// # Errors
/// If the file or another one beside it cannot be written.
pub fn replace(file: &Path, text: &[u8], mode: u32) -> io::Result<()> {
    replace_with(file, |new| {
        new.set_permissions(Permissions::from_mode(mode))?;
        new.write_all(text)
    })
}

/// Removes temporary files that killed processes left behind while replacing `file`. No other process may be writing the file.
pub fn remove_unfinished(file: &Path) {
    let (Some(folder), Some(name)) = (file.parent(), file.file_name()) else {
        return;
    };
    let start = [name.as_encoded_bytes(), b"."].concat();
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    let is_unfinished = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().as_encoded_bytes();
        name.starts_with(&start) && name.ends_with(b".new")
    };
    for unfinished in files.map(|file| file.path()).filter(is_unfinished) {
        let _ = fs::remove_file(unfinished);
    }
}

/// Replaces a file atomically with what `write` writes.
pub fn replace_with(
    file: &Path,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    // Readers ignore this suffix, and the thread id keeps concurrent writers apart.
    let mut new = file.as_os_str().to_owned();
    new.push(format!(".{}.new", gettid()));
    let replace = || {
        let mut written = File::create(&new)?;
        write(&mut written)?;
        match crate::simulation::os() {
            Some(os) => os.sync_file()?,
            None => written.sync_all()?,
        }
        fs::rename(&new, file)
    };
    replace().inspect_err(|_| {
        let _ = fs::remove_file(&new);
    })
}

/// Renames a damaged file to a free name that ends with `.unusable`, and returns that name.
///
/// # Errors
/// If it cannot be renamed.
pub fn set_aside(file: &Path) -> io::Result<PathBuf> {
    let mut aside = file.with_extension("unusable");
    let mut number = 1;
    while aside.symlink_metadata().is_ok() {
        number += 1;
        aside = file.with_extension(format!("{number}.unusable"));
    }
    fs::rename(file, &aside).map(|()| aside)
}

/// Returns the stamp of a file; `None` if the file is missing, or changed too recently for the stamp to be reliable.
pub fn stamp(file: &Path) -> Option<FileStamp> {
    let about = fs::metadata(file).ok()?;
    let nanos = |seconds: i64, nanos: i64| i128::from(seconds) * 1_000_000_000 + i128::from(nanos);
    let changed = nanos(about.ctime(), about.ctime_nsec());
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).ok()?;
    let is_fresh = changed + FRESH.as_nanos() as i128 > now.as_nanos() as i128;
    (!is_fresh).then(|| {
        let modified = nanos(about.mtime(), about.mtime_nsec());
        [about.dev().into(), about.ino().into(), about.size().into(), modified, changed]
    })
}
