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
    let mut file = File::options().create(true).append(true).mode(0o600).open(path)?;
    let length = file.metadata()?.len();
    file.write_all(bytes).inspect_err(|_| drop(file.set_len(length)))
}

/// Works like [`append_whole`], and waits until the bytes would survive a power cut.
///
/// # Errors
/// If the disk is full or fails.
pub fn append_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    append_whole(path, bytes)?;
    match simulation::os() {
        Some(os) => os.sync_file(),
        None => File::open(path)?.sync_data(),
    }
}
