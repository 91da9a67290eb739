//! Appends to a file of records.

use std::{
    fs::File,
    io::{self, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

/// Appends all bytes or none. A full disk would otherwise leave half a record, which reads as damage.
///
/// # Errors
/// If the disk is full or fails.
pub fn append_whole(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).mode(0o600).open(path)?;
    let length = file.metadata()?.len();
    file.write_all(bytes).inspect_err(|_| drop(file.set_len(length)))
}
