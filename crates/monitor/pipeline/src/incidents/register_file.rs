//! The file of the register of hosts. Each run writes one snapshot, and then appends the changes.

use std::{
    fs::{self, File, Permissions},
    io::{self, BufWriter, Write as _},
    os::unix::fs::PermissionsExt as _,
    path::Path,
};

use heartprobe_incidents::register::{Journal, Register, RegisterState};
use heartprobe_os::files;
use heartprobe_storage::unread;

pub const NAME: &str = "hosts.register";

/// Without a usable file, the tracker falls back on the saved counters, as after an upgrade.
pub fn read(folder: &Path) -> Option<Register> {
    let path = folder.join(NAME);
    files::remove_unfinished(&path);
    let content = fs::read(&path).inspect_err(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            let _ = unread::set_aside(&path);
        }
    });
    Register::parse(&content.ok()?)
}

/// Brings the file up to date. `written` is what it holds; after an error, that is unknown.
pub fn write(
    folder: &Path,
    written: &mut Option<Journal>,
    state: &RegisterState,
) -> io::Result<()> {
    let path = folder.join(NAME);
    unread::check(&path)?;
    let mut journal = written.take().filter(|journal| !journal.is_bloated(state) && path.exists());
    if let Some(earlier) = journal.take() {
        let mut file = BufWriter::new(File::options().append(true).open(path)?);
        journal = Some(earlier.append(state, &mut file)?);
        file.flush()?;
    } else {
        files::replace_with(&path, |file| {
            file.set_permissions(Permissions::from_mode(0o600))?;
            let mut file = BufWriter::with_capacity(1 << 16, file);
            journal = Some(Journal::snapshot(state, &mut file)?);
            file.flush()
        })?;
    }
    *written = journal;
    Ok(())
}
