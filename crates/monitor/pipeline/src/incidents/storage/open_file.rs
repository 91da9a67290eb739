//! The file of open incidents. While a host is lossy or a deadline runs, its figures change every
//! few seconds, maybe for months. Such versions go to a [`Supplement`], which spares the disk.

use std::{io, path::Path, sync::Arc};

use heartprobe_incidents::{Incident, Severity};
use heartprobe_storage::{
    file::write_json,
    patches::{self, PatchedFile},
    supplement::{Supplement, SupplementWriter},
};

use super::{FILE, OpenIncidents};

/// A newer version of [`FILE`], with the same [`IncidentOutline`].
const NEWER: Supplement = Supplement { name: "open-newer", base: &FILE };

/// What decides about pages. Every change of it is saved durably, so that a damaged supplement
/// costs only figures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IncidentOutline {
    revision: u64,
    /// The id, severity, wave and number of affected hosts of each incident.
    incidents: Vec<(String, Severity, u32, u32)>,
}

impl IncidentOutline {
    /// Returns that of a tracker with this revision and these open incidents.
    pub fn of(revision: u64, open: &[Arc<Incident>]) -> Self {
        let incidents = open.iter().map(|incident| {
            let headline = &incident.headline;
            let id = headline.id.clone();
            (id, headline.severity, headline.wave, incident.affected)
        });
        Self { revision, incidents: incidents.collect() }
    }
}

/// Reads the newest version in `folder`. It blocks.
pub fn read(folder: &Path) -> Option<OpenIncidents> {
    let base = FILE.read(folder, |json| {
        OpenIncidents::parse(&patches::apply(&FILE.state(), &folder.join(FILE.name), json))
    })?;
    let newer = base.written.and_then(|base| NEWER.read(folder, base));
    let newer = newer.and_then(|json| OpenIncidents::parse(&json).ok());
    Some(newer.unwrap_or(base))
}

/// Writes the file.
#[derive(Default)]
pub struct OpenFile {
    file: Option<PatchedFile>,
    /// The outline that the file has.
    supplement: Option<(IncidentOutline, SupplementWriter)>,
}

impl OpenFile {
    /// Saves a version. One without an outline is the last of the run.
    pub fn write(
        &mut self,
        folder: &Path,
        open: &OpenIncidents,
        outline: Option<IncidentOutline>,
    ) -> io::Result<()> {
        if let Some((saved, writer)) = &mut self.supplement
            && outline.as_ref() == Some(saved)
            && folder.join(FILE.name).exists()
            && writer.write(&|file| write_json(file, open)).is_ok()
        {
            return Ok(());
        }
        let file = self.file.get_or_insert_with(|| PatchedFile::new(folder.join(FILE.name)));
        file.write_json(open)?;
        self.supplement = outline.zip(open.written.map(|base| NEWER.writer(folder, base)));
        if self.supplement.is_none() {
            NEWER.remove(folder);
        }
        Ok(())
    }

    /// See [`PatchedFile::settle`].
    pub fn settle(&mut self, is_last: bool) -> io::Result<()> {
        self.file.as_mut().map_or(Ok(()), |file| file.settle(is_last))
    }
}

#[test]
fn file_is_replaced_only_for_a_new_outline_and_the_newest_version_is_read() {
    let storage = tempfile::tempdir().unwrap();
    let folder = storage.path();
    let mut file = OpenFile::default();
    let mut base = 0;
    for (time, revision, is_replaced) in [
        (1, Some(1), true),
        (2, Some(1), false),
        (3, Some(1), false),
        (4, Some(2), true),
        (5, Some(2), false),
        (6, None, true),
    ] {
        let json = format!(r#"{{"format": 1, "open": [], "written": {time}}}"#);
        let open = OpenIncidents::parse(json.as_bytes()).unwrap();
        let outline = revision.map(|revision| IncidentOutline::of(revision, &[]));
        file.write(folder, &open, outline).unwrap();
        base = if is_replaced { time } else { base };
        let replaced = FILE.read(folder, |json| OpenIncidents::parse(&json));
        assert_eq!(replaced.unwrap().written, Some(base));
        assert_eq!(read(folder).unwrap().written, Some(time));
    }
    assert_eq!(std::fs::read_dir(folder).unwrap().count(), 1);
}
