//! Appends to a file of records.

use std::{
    fs::File,
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use heartprobe_os::simulation;

/// Appends all bytes or none. A full disk would otherwise leave half a record, which reads as damage.
///
/// # Errors
/// If the disk is full or fails.
pub fn append_whole(path: &Path, bytes: &[u8]) -> io::Result<()> {
    append(path, bytes, |_| Ok(()))
}

/// Works like [`append_whole`], and waits until the bytes would survive a power cut.
///
/// # Errors
/// If the disk is full or fails.
pub fn append_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    append(path, bytes, |file| match simulation::os() {
        Some(os) => os.sync_file(),
        None => file.sync_data(),
    })
}

/// Takes the bytes back even if only `sync` fails, because the caller appends them again.
fn append(path: &Path, bytes: &[u8], sync: fn(&File) -> io::Result<()>) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).mode(0o600).open(path)?;
    let length = file.metadata()?.len();
    let appended = file.write_all(bytes).and_then(|()| sync(&file));
    appended.inspect_err(|_| drop(file.set_len(length)))
}

#[test]
fn retry_after_a_failed_sync_duplicates_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("records");
    append_durably(&path, b"a").unwrap();
    append(&path, b"b", |_| Err(io::ErrorKind::StorageFull.into())).unwrap_err();
    append_durably(&path, b"b").unwrap();
    assert_eq!(std::fs::read(path).unwrap(), b"ab");
}
