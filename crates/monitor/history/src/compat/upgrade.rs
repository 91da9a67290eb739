//! Remembers where the record of releases up to 0.4.0 ends. Their reports did not count lapses as
//! downtime, and figures that users have published must not change with an upgrade.

use std::{fs, io, path::Path};

use heartprobe_os::files::{remove_unfinished, replace};

use crate::files::dated_files;

const FILE: &str = "upgraded";

/// Marks the end of the existing record in the folder `events`, unless that is marked already.
pub(crate) fn mark(events: &Path) -> io::Result<()> {
    let file = events.with_file_name(FILE);
    if file.try_exists()? {
        return Ok(());
    }
    let end = match dated_files(events)?.last() {
        Some(last) => last.file.known_until()? + last.skew,
        None => 0,
    };
    remove_unfinished(&file);
    file.parent().map_or(Ok(()), fs::create_dir_all)?;
    replace(&file, end.to_string().as_bytes(), 0o644)
}

/// Returns that end in [steady time](crate::clock); 0 if there was no such record.
pub(crate) fn time(events: &Path) -> u64 {
    let text = fs::read_to_string(events.with_file_name(FILE));
    text.ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}
