//! What this monitor has on disk for each period, and with which rank. Times are wall-clock ms since the Unix epoch.

use std::{
    collections::HashSet,
    fs, io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

use heartprobe_live::{
    incidents::{RECENT, archive},
    snapshot::Live,
};
use heartprobe_os::files::replace;
use heartprobe_storage::{faults::WriteStatus, file::StateFile};
use heartprobe_time::time_set::{TimeSet, overlap};
use serde::{Deserialize, Serialize};

use crate::{
    HistoryBoard, HistoryFolder,
    copies::{self, CopyFile, Excerpt},
    files::{DatedFile, STALE, dated_files, files},
    journal::{Journal, Span, SpanKind, decode, encode, read_frames},
    ranks::{Rank, Request, Runs, paint},
    record::Record,
    roster::{self, Listing},
    splice::Cutter,
};

/// The file with the ranks of the monitor's own record, in the folder of copies. The number is the format.
const FILE: StateFile = StateFile {
    name: "ranks.1",
    content: "ranks of the history",
    loss: "all that peers have is copied again",
};

/// How often that file is saved while the rank stays the same.
const SAVE_INTERVAL: u64 = 60_000;

/// The longest time before a crash whose rank is not in that file.
const MAX_UNSAVED: u64 = SAVE_INTERVAL + 15_000;

/// The most runs in a request, and the most events in an excerpt apart from those of its last millisecond.
const MAX_RUNS: usize = 500;
const MAX_EVENTS: usize = 100_000;

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
struct OwnRanks {
    runs: Runs<Rank>,
    /// Nothing older is copied, because its copy was dropped for space, or because the clock was set back then.
    floor: u64,
    /// The skew of the [clock](crate::clock) while these runs were recorded.
    skew: u64,
    /// Before this time, the record covers only this monitor's shard. 0 if no such record is left.
    whole_since: u64,
}

/// The rank of a period, and its copy unless it is the monitor's own record.
type Source = (Rank, Option<Arc<CopyFile>>);

#[derive(Debug)]
pub(super) struct Ledger {
    ranks_status: WriteStatus,
    copies_status: WriteStatus,
    folder: HistoryFolder,
    own: OwnRanks,
    absence: Range<u64>,
    /// How many runs there were at the last save, and when that was.
    saved: (usize, u64),
}

fn file(events: &Path) -> PathBuf {
    copies::folder(events).join(FILE.name)
}

/// Returns from when on the monitor keeps the copies that it needs.
pub(crate) fn copies_since(events: &Path) -> io::Result<u64> {
    let saved = read_frames::<OwnRanks>(&file(events))?;
    Ok(saved.and_then(|mut frames| frames.pop()?).map_or(0, |ranks| ranks.floor))
}

fn read_ranks(file: &Path) -> Option<OwnRanks> {
    let ranks = decode(&mut FILE.read(file)?);
    if ranks.is_none() {
        FILE.reject(file, &"invalid content");
    }
    ranks
}

impl Ledger {
    /// Opens the ledger of a monitor that was stopped during `absence`, which starts at 0 if the monitor has no events.
    pub fn open(folder: HistoryFolder, absence: Range<u64>) -> Self {
        let mut own = read_ranks(&file(&folder.path))
            .unwrap_or(OwnRanks { whole_since: absence.start, ..OwnRanks::default() });
        // In a backup, the ranks can be newer than the events.
        paint(&mut own.runs, absence.start..u64::MAX, None);
        // After a crash of all monitors, this may be the only record of the unsaved time.
        if let Some((saved, _)) = own.runs.last() {
            let unsaved = saved.end..absence.start.min(saved.end + MAX_UNSAVED);
            paint(&mut own.runs, unsaved, Some(Rank::LOWEST));
        }
        // A copy that was being written during a crash.
        let entries = fs::read_dir(copies::folder(&folder.path)).into_iter().flatten().flatten();
        for path in entries.map(|entry| entry.path()) {
            if path.extension().is_some_and(|extension| extension == "new") {
                let _ = fs::remove_file(path);
            }
        }
        Self {
            ranks_status: WriteStatus::new(file(&folder.path), FILE.content),
            copies_status: WriteStatus::new(copies::folder(&folder.path), "copies of the history"),
            folder,
            own,
            absence: if absence.start == 0 { 0..0 } else { absence },
            saved: (0, 0),
        }
    }

    pub const fn whole_since(&self) -> u64 {
        self.own.whole_since
    }

    /// Adds newly ranked periods of the monitor's own record at `now`, when the clock has this `skew`.
    pub fn extend(&mut self, ranked: Runs<Rank>, now: u64, skew: u64) -> io::Result<()> {
        if skew != self.own.skew {
            // The clock shows these times again, so they no longer name a period.
            self.own.runs = Vec::new();
            self.own.floor = now;
            self.own.skew = skew;
            return Ok(());
        }
        for (time, rank) in ranked {
            paint(&mut self.own.runs, time, Some(rank));
        }
        let runs = self.own.runs.len();
        if runs == 0 || runs == self.saved.0 && now < self.saved.1 + SAVE_INTERVAL {
            return Ok(());
        }
        self.saved = (runs, now);
        if files(&self.folder.path)?
            .first()
            .is_some_and(|oldest| oldest.begun > self.own.whole_since + skew)
        {
            self.own.whole_since = 0;
        }
        self.save()
    }

    pub fn save(&self) -> io::Result<()> {
        let saved = fs::create_dir_all(copies::folder(&self.folder.path))
            .and_then(|()| replace(&file(&self.folder.path), &encode(&self.own)?, 0o600));
        self.ranks_status.record(&saved);
        saved
    }

    fn settled(&self) -> u64 {
        self.own.runs.last().map_or(0, |(time, _)| time.end)
    }

    /// Returns the best source for each period.
    fn sources(&self) -> io::Result<Runs<Source>> {
        let own = self.own.runs.iter().map(|(time, rank)| (time.clone(), (*rank, None)));
        let mut sources: Runs<Source> = own.collect();
        for copy in copies::list(&self.folder.path)? {
            if copy.skew == self.own.skew {
                paint(&mut sources, copy.time.clone(), Some((copy.rank, Some(copy))));
            }
        }
        Ok(sources)
    }

    /// Returns the request for the latest time `before` the given one, which is empty if no time is left. Also returns the time
    /// that copies cover.
    pub fn request(&self, before: u64) -> io::Result<(Request, TimeSet)> {
        let sources = self.sources()?;
        let end = before.min(self.settled());
        let earlier = &sources[..sources.partition_point(|(time, _)| time.start < end)];
        let (left, page) = earlier.split_at(earlier.len().saturating_sub(MAX_RUNS));
        let start = left.last().map_or(0, |(time, _)| time.end);
        let request = Request {
            time: start.max(self.own.floor)..end,
            ranks: page.iter().map(|(time, (rank, _))| (time.clone(), *rank)).collect(),
            settled: self.settled(),
            absence: self.absence.clone(),
        };
        let copied = sources.into_iter().filter_map(|(time, (_, copy))| copy.map(|_| time));
        Ok((request, copied.collect()))
    }

    /// Returns the newest period for which this monitor has a better record than the asking one. It reads one file of events.
    pub fn answer(&mut self, request: &Request, live: &Live) -> io::Result<Option<Excerpt>> {
        let sources = self.sources()?;
        let settled = self.settled();
        let wanted = sources.iter().rev().flat_map(|(run, source)| {
            let parts = request.lacking(run, source.0).into_iter();
            parts.filter(|time| request.is_due(time, settled)).map(move |time| (time, source))
        });
        let mut own_files = None;
        for (time, (rank, copy)) in wanted {
            let mut excerpt = if let Some(copy) = copy {
                copy.read(&(time.start + copy.skew..time.end + copy.skew))?
            } else {
                let own_files: &Vec<DatedFile> = match &mut own_files {
                    Some(files) => files,
                    none => none.insert(dated_files(&self.folder.path)?),
                };
                let has_end =
                    |file: &&DatedFile| file.skew == self.own.skew && file.time.start < time.end;
                // Without such a file, the events were dropped for space.
                let Some(file) = own_files.iter().rfind(has_end) else {
                    continue;
                };
                self.cut(file, time.start.max(file.time.start)..time.end, *rank)?
            };
            if let Some(excerpt) = &mut excerpt {
                self.add_spans(excerpt, copy.is_some(), &request.absence, live)?;
                add_incidents(excerpt, live)?;
            }
            return Ok(excerpt);
        }
        Ok(None)
    }

    /// Cuts a period out of one of the monitor's own files. If records are lost, the period loses its rank, and is copied in turn.
    fn cut(
        &mut self,
        dated: &DatedFile,
        time: Range<u64>,
        rank: Rank,
    ) -> io::Result<Option<Excerpt>> {
        let mut cutter = Cutter::new(time.clone(), MAX_EVENTS);
        let damage = dated.file.visit(|record| match record {
            Record::Start { at, .. } => cutter.resume(at),
            Record::Event(event) => cutter.push(event),
        })?;
        if damage.is_some() || dated.file.known_until()? + STALE < time.end {
            paint(&mut self.own.runs, time, None);
            return Ok(None);
        }
        let (time, events) = cutter.finish();
        Ok(Some(Excerpt { time, rank, events, spans: Vec::new(), incidents: Vec::new() }))
    }

    /// Adds the maintenance of the period, and the members that the asking monitor's roster may have wrong. A copy already has
    /// these, except for the targets that were removed or relabelled after it was made.
    fn add_spans(
        &self,
        excerpt: &mut Excerpt,
        is_copy: bool,
        absence: &Range<u64>,
        live: &Live,
    ) -> io::Result<()> {
        let folder = roster::folder(&self.folder.path);
        let skew = self.own.skew;
        let time = &excerpt.time;
        let was_absent = time.start < absence.end;
        let since = if was_absent { time.start.min(absence.start) } else { time.start };
        // The open spans first: a span that ends meanwhile is then read twice, and not missed.
        let mut spans = Vec::new();
        let [members, maintenance] = Listing::of(&live.whole_fleet(), &Arc::default());
        // Reading the names of a million members is slow, so it is skipped if none has joined.
        let joined = live.extensions.board::<HistoryBoard>().membership.load().latest();
        let listings = [(joined >= since + skew).then_some(members), Some(maintenance)];
        for listing in listings.into_iter().flatten().filter(|_| !is_copy) {
            spans.extend(
                listing
                    .read(&folder, &mut Vec::new())?
                    .into_iter()
                    .flat_map(|open| open.spans)
                    .filter(|span| span.kind == SpanKind::Maintenance || span.since > 0),
            );
        }
        let copied = excerpt.spans.iter().filter(|span| span.kind == SpanKind::Members);
        let copied: HashSet<_> =
            copied.flat_map(|span| span.targets.lines().map(|name| (&*span.group, name))).collect();
        let by_wall_clock = |span: Span| Span {
            since: span.since.saturating_sub(skew),
            until: if span.until == u64::MAX {
                span.until
            } else {
                span.until.saturating_sub(skew)
            },
            ..span
        };
        let is_needed = |span: &Span| match span.kind {
            SpanKind::Maintenance => {
                !is_copy && !overlap(&(span.since..span.until), time).is_empty()
            }
            SpanKind::Members if span.until == u64::MAX => {
                span.since > 0 && (since..time.end).contains(&span.since)
            }
            SpanKind::Members => span.until > since && span.since < time.end,
        };
        let mut spans: Vec<_> = spans.into_iter().map(by_wall_clock).filter(is_needed).collect();
        Journal::visit(&folder, since + skew, |span| {
            spans.extend(Some(by_wall_clock(span)).filter(is_needed));
        })?;
        for span in spans.iter_mut().filter(|_| !copied.is_empty()) {
            let names =
                span.targets.lines().filter(|name| !copied.contains(&(&*span.group, *name)));
            span.targets = names.flat_map(|name| [name, "\n"]).collect();
        }
        excerpt.spans.extend(spans);
        Ok(())
    }

    /// Stores a copy. Removes the copies that are now hidden, and the oldest ones beyond half of the events' size limit.
    pub fn store(&mut self, excerpt: Excerpt) -> io::Result<()> {
        let events = &self.folder.path;
        let written = copies::write(events, excerpt, self.own.skew);
        self.copies_status.record(&written);
        written?;
        let mut kept = HashSet::new();
        let mut size = 0;
        let floor = self.own.floor;
        for (_, copy) in copies::best(events)?.into_iter().rev() {
            if !kept.contains(&copy.path) {
                size += fs::metadata(&copy.path)?.len();
                if size <= self.folder.most / 2 {
                    kept.insert(copy.path.clone());
                } else if copy.skew == self.own.skew {
                    self.own.floor = self.own.floor.max(copy.time.end);
                }
            }
        }
        for copy in copies::list(events)?.iter().filter(|copy| !kept.contains(&copy.path)) {
            fs::remove_file(&copy.path)?;
        }
        if self.own.floor == floor { Ok(()) } else { self.save() }
    }
}

/// Adds the incidents that ended in the period, unless they are among the recent ones that monitors send each other anyway.
fn add_incidents(excerpt: &mut Excerpt, live: &Live) -> io::Result<()> {
    let current = live.incidents.current();
    let oldest_recent = current.ended().nth(RECENT - 1).and_then(|oldest| oldest.headline.ended);
    let Some(folder) =
        live.incidents.folder.get().filter(|_| oldest_recent >= Some(excerpt.time.start))
    else {
        return Ok(());
    };
    let time = excerpt.time.clone();
    let ended = archive::find(folder, time.start, usize::MAX, |incident| {
        incident.headline.ended.is_some_and(|ended| time.contains(&ended))
    })?;
    for incident in ended {
        excerpt.incidents.push(serde_json::to_string(&*incident)?);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use heartprobe_storage::faults;

    use super::*;

    fn open(storage: &Path) -> Ledger {
        Ledger::open(HistoryFolder { path: storage.join("events"), most: 1 << 20 }, 0..0)
    }

    #[test]
    fn damaged_ranks_are_reported_and_set_aside() {
        let storage = tempfile::tempdir().unwrap();
        let storage = storage.path();
        open(storage).save().unwrap();
        open(storage);
        assert_eq!(faults::lost(storage), None);
        fs::write(storage.join("copies/ranks.1"), "junk").unwrap();
        open(storage);
        assert!(faults::lost(storage).unwrap().contains("ranks.1"));
        assert!(storage.join("copies/ranks.unusable").exists());
    }

    #[test]
    fn failed_copy_is_reported_until_a_copy_is_saved() {
        let storage = tempfile::tempdir().unwrap();
        let storage = storage.path();
        let excerpt = || Excerpt {
            time: 1..2,
            rank: Rank::LOWEST,
            events: Vec::new(),
            spans: Vec::new(),
            incidents: Vec::new(),
        };
        let mut ledger = open(storage);
        fs::write(storage.join("copies"), "").unwrap();
        ledger.store(excerpt()).unwrap_err();
        fs::remove_file(storage.join("copies")).unwrap();
        ledger.save().unwrap();
        assert!(faults::unsaved(storage).unwrap().ends_with("not saved: copies of the history"));
        ledger.store(excerpt()).unwrap();
        assert_eq!(faults::unsaved(storage), None);
    }
}
