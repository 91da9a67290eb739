//! Periods of the history that were copied from other monitors. Each is one file, which never changes and hides the monitor's own
//! record of that period. The file's name holds period and rank, so the folder needs no index.

use std::{
    collections::HashSet,
    fs, io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use heartprobe_incident_types::Incident;
use heartprobe_os::files::{replace, set_aside};
use heartprobe_storage::faults;
use serde::{Deserialize, Deserializer, Serialize, Serializer, ser::Error as _};

use super::{
    compat::TrailingFacts,
    facts,
    journal::{Span, encode, read_frames},
    ranks::{Rank, Runs, paint},
    record::PastEvent,
    splice::Cutter,
};

/// The name of the folder, beside the events folder.
const FOLDER: &str = "copies";
const EXTENSION: &str = "copy";

/// All that one monitor has recorded of a period. Times are wall-clock ms since the Unix epoch.
#[derive(Debug)]
pub(super) struct Excerpt {
    pub time: Range<u64>,
    pub rank: Rank,
    /// The open problems at the start of the period, and then its events.
    pub events: Vec<PastEvent>,
    /// All maintenance in the period, and the membership of the targets that were added, removed or relabelled.
    pub spans: Vec<Span>,
    /// The incidents that ended in the period, as JSON, if they are too old for the exchange of recent incidents.
    pub incidents: Vec<String>,
}

/// The facts of the events come last, as in a record.
impl Serialize for Excerpt {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let stored =
            self.events.iter().map(|event| facts::write(&event.facts, &event.cause, Vec::new()));
        let stored: Vec<_> = stored.collect::<Result<_, _>>().map_err(S::Error::custom)?;
        let Self { time, rank, events, spans, incidents } = self;
        (time, rank, events, spans, incidents, stored).serialize(to)
    }
}

impl<'de> Deserialize<'de> for Excerpt {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let (time, rank, events, spans, incidents, TrailingFacts(stored)) =
            Deserialize::deserialize(from)?;
        let mut excerpt = Self { time, rank, events, spans, incidents };
        for (at, event) in excerpt.events.iter_mut().enumerate() {
            event.facts = facts::read(stored.get(at).map_or(&[], Vec::as_slice), &event.cause);
        }
        Ok(excerpt)
    }
}

impl Excerpt {
    /// Keeps only the events of a part of the period.
    pub fn cut(self, time: Range<u64>) -> Self {
        let mut cutter = Cutter::new(time, usize::MAX);
        for event in self.events {
            cutter.push(event);
        }
        let (time, events) = cutter.finish();
        Self { time, events, ..self }
    }
}

/// A stored [`Excerpt`].
#[derive(Debug, PartialEq, Eq)]
pub(super) struct CopyFile {
    pub path: PathBuf,
    /// The period by the wall clock.
    pub time: Range<u64>,
    /// Wall-clock time plus this skew is this monitor's [steady time](super::clock).
    pub skew: u64,
    pub rank: Rank,
}

impl CopyFile {
    fn parse(path: PathBuf) -> Option<Self> {
        path.extension().filter(|extension| *extension == EXTENSION)?;
        let numbers = path.file_stem()?.to_str()?.split('-');
        let numbers: Option<Vec<u64>> = numbers.map(|number| number.parse().ok()).collect();
        let [start, end, skew, heard, monitors, preference] = numbers?.try_into().ok()?;
        end.checked_add(skew).filter(|_| start < end)?;
        Some(Self { path, time: start..end, skew, rank: Rank { heard, monitors, preference } })
    }

    /// Reads the part of the copy that lies in a period of steady time; `None` if the file is gone or damaged. A damaged file is
    /// set aside, so that the period is copied again.
    pub fn read(&self, steady: &Range<u64>) -> io::Result<Option<Excerpt>> {
        let Some(mut frames) = read_frames::<Excerpt>(&self.path)? else {
            return Ok(None);
        };
        let excerpt = frames.pop().flatten();
        if excerpt.is_none() {
            let aside = set_aside(&self.path)?;
            faults::report_loss(&self.path, "copies of the history");
            tracing::warn!(file = %aside.display(), "a copy of another monitor's history is damaged, and was set aside");
        }
        Ok(excerpt.map(|excerpt| excerpt.cut(steady.start - self.skew..steady.end - self.skew)))
    }
}

/// Returns the folder of copies that belongs to an events folder.
pub(super) fn folder(events: &Path) -> PathBuf {
    events.with_file_name(FOLDER)
}

/// Returns all copies, the lowest rank first.
pub(super) fn list(events: &Path) -> io::Result<Vec<Arc<CopyFile>>> {
    let entries = match fs::read_dir(folder(events)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let files = entries.filter_map(|entry| CopyFile::parse(entry.ok()?.path()));
    let mut files: Vec<_> = files.map(Arc::new).collect();
    files.sort_by_key(|file| (file.rank, file.time.start, file.time.end));
    Ok(files)
}

/// Returns the best copy for each period of steady time that has one.
pub(super) fn best(events: &Path) -> io::Result<Runs<Arc<CopyFile>>> {
    let mut runs = Runs::new();
    for file in list(events)? {
        let steady = file.time.start + file.skew..file.time.end + file.skew;
        paint(&mut runs, steady, Some(file));
    }
    Ok(runs)
}

/// Stores an excerpt, and gives its events the ids of copies.
pub(super) fn write(events: &Path, mut excerpt: Excerpt, skew: u64) -> io::Result<()> {
    let mut last = 0;
    for event in excerpt.events.iter_mut().filter(|event| event.id != 0) {
        last = event.id_as_copy().max(last + 1);
        event.id = last;
    }
    let Range { start, end } = excerpt.time;
    let Rank { heard, monitors, preference } = excerpt.rank;
    let name = format!("{start}-{end}-{skew}-{heard}-{monitors}-{preference}.{EXTENSION}");
    fs::create_dir_all(folder(events))?;
    replace(&folder(events).join(name), &encode(&excerpt)?, 0o600)
}

/// Adds the wanted incidents that only copies have to those `found` in the monitor's own archive. Keeps the `most` that ended
/// last, and puts these first.
///
/// # Errors
/// If the disk fails.
pub fn add_copied_incidents(
    events: &Path,
    found: &mut Vec<Arc<Incident>>,
    most: usize,
    is_wanted: &dyn Fn(&Incident) -> bool,
) -> io::Result<()> {
    let mut ids: HashSet<_> = found.iter().map(|known| known.headline.id.clone()).collect();
    for (time, file) in best(events)?.into_iter().rev() {
        let oldest = found.last().filter(|_| found.len() >= most);
        if oldest.is_some_and(|oldest| oldest.headline.ended >= Some(file.time.end)) {
            break;
        }
        let texts = file.read(&time)?.into_iter().flat_map(|excerpt| excerpt.incidents);
        let incidents = texts.filter_map(|text| serde_json::from_str::<Incident>(&text).ok());
        let new = incidents
            .filter(|incident| is_wanted(incident) && ids.insert(incident.headline.id.clone()));
        found.extend(new.map(Arc::new));
        found.sort_by_key(|incident| std::cmp::Reverse(incident.headline.ended));
        found.truncate(most);
    }
    Ok(())
}
