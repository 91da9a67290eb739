//! The file of the register of hosts. Each run writes one snapshot, and then appends the changes.

use std::{
    fs::File,
    io::{self, BufWriter, Write as _},
    path::Path,
};

use heartprobe_incidents::register::{Journal, Register, RegisterState};
use heartprobe_storage::file::{self, StateFile};

const FILE: StateFile = StateFile {
    name: "hosts.register",
    content: "register of hosts",
    loss: "hosts that were renamed meanwhile count as new",
};

/// Without a usable file, the tracker falls back on the saved counters, as after an upgrade.
pub fn read(folder: &Path) -> Option<Register> {
    let path = folder.join(FILE.name);
    let register = Register::parse(&FILE.read(&path)?);
    if register.is_none() {
        FILE.reject(&path, &"it has no valid beginning");
    }
    register
}

/// Brings the file up to date. `written` is what it holds; after an error, that is unknown.
pub fn write(
    folder: &Path,
    written: &mut Option<Journal>,
    state: &RegisterState,
) -> io::Result<()> {
    let path = folder.join(FILE.name);
    let mut journal = written.take().filter(|journal| !journal.is_bloated(state) && path.exists());
    if let Some(earlier) = journal.take() {
        let mut file = BufWriter::new(File::options().append(true).open(path)?);
        journal = Some(earlier.append(state, &mut file)?);
        file.flush()?;
    } else {
        file::replace_with(&path, &mut |file| {
            let mut file = BufWriter::with_capacity(1 << 16, file);
            journal = Some(Journal::snapshot(state, &mut file)?);
            file.flush()
        })?;
    }
    *written = journal;
    Ok(())
}
