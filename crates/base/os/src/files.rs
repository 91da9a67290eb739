//! Reads files of a limited size, writes files that others may read at any time, and notices when others wrote one.

use std::{
    fs::{self, File, Permissions},
    io::{self, Read as _, Write as _},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use rustix::thread::gettid;

/// A file that was written so shortly before it was read may be written again without a sign of it: the kernel's clock for files
/// ticks every 10 ms at the slowest.
const FRESH: Duration = Duration::from_millis(50);

/// What changes with the content of a file: device, inode, size, and the times of its last change in ns.
pub type FileStamp = [i128; 5];

/// Reads a whole file of at most so many bytes, which are whole MiB.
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

/// Replaces a file at once: a reader sees the old text or the new one. It gets these permissions.
///
/// # Errors
/// If the file or another one beside it cannot be written.
pub fn replace(file: &Path, text: &[u8], mode: u32) -> io::Result<()> {
    replace_with(file, |new| {
        new.set_permissions(Permissions::from_mode(mode))?;
        new.write_all(text)
    })
}

/// Removes what was written of the next version of a file by processes that were killed. No other one may write it now.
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

/// Replaces a file at once by a new one, which `write` fills.
///
/// # Errors
/// As [`replace`].
pub fn replace_with(
    file: &Path,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    // Nobody reads files with this ending, and two threads do not write the same one.
    let mut new = file.as_os_str().to_owned();
    new.push(format!(".{}.new", gettid()));
    let replace = || {
        let mut written = File::create(&new)?;
        write(&mut written)?;
        written.sync_all()?;
        fs::rename(&new, file)
    };
    replace().inspect_err(|_| {
        let _ = fs::remove_file(&new);
    })
}

/// Gives a file that cannot be used a name that ends with `.unusable`, and that no earlier one has. Returns that name.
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

/// Returns the stamp of a file; `None` if there is none, or if the file may change again without another one.
pub fn stamp(file: &Path) -> Option<FileStamp> {
    let about = fs::metadata(file).ok()?;
    let nanos = |seconds: i64, nanos: i64| i128::from(seconds) * 1_000_000_000 + i128::from(nanos);
    let changed = nanos(about.ctime(), about.ctime_nsec());
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .ok()?;
    let is_fresh = changed + FRESH.as_nanos() as i128 > now.as_nanos() as i128;
    (!is_fresh).then(|| {
        let modified = nanos(about.mtime(), about.mtime_nsec());
        [
            about.dev().into(),
            about.ino().into(),
            about.size().into(),
            modified,
            changed,
        ]
    })
}
