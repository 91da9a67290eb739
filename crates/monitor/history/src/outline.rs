//! How far back the history reaches, and where its past has changed, without reading its events.

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
};

use super::{catch_up::copies_since, copies, files::dated_files};

/// The files of the history at one moment. Times are wall-clock ms since the Unix epoch.
#[derive(Debug, Default)]
pub struct HistoryOutline {
    /// The earliest time that has a record, if any has.
    pub start: Option<u64>,
    /// Copies before this time may have been dropped, which uncovers the worse record of this
    /// monitor, such as that of a time in which it was cut off.
    pub copies_since: u64,
    /// The copies from other monitors, each with its start.
    copies: BTreeSet<(u64, PathBuf)>,
}

impl HistoryOutline {
    /// Lists the history in `folder`.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let copies = copies::list(folder)?.into_iter();
        let copies: BTreeSet<_> = copies.map(|copy| (copy.time.start, copy.path.clone())).collect();
        let own = dated_files(folder)?.into_iter().map(|file| file.time.start);
        let start = own.chain(copies.first().map(|(start, _)| *start)).min();
        Ok(Self { start, copies_since: copies_since(folder)?, copies })
    }

    /// Returns the earliest time that a copy has replaced since an `earlier` outline.
    pub fn changed_since(&self, earlier: &Self) -> Option<u64> {
        let mut new = self.copies.difference(&earlier.copies);
        new.next().map(|(start, _)| *start)
    }
}
