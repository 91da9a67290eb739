//! Which targets the monitor had at which time, with their labels, and which were in maintenance. Events cannot tell that: a healthy
//! target has none. Times are [steady](super::clock), in ms since the Unix epoch.
//!
//! Each [`SpanKind`] has its [open] spans on disk. Spans that end are appended to the [journal](super::journal).

mod keeper;
mod membership;
mod open;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::UNIX_EPOCH,
};

use heartprobe_fleet::{Fleet, label_texts};
use heartprobe_live::maintenance::TargetsInMaintenance;
use heartprobe_os::files::{remove_unfinished, set_aside};
use heartprobe_storage::{damage::Damage, faults};
use probe_common::index::TargetIndex;

use self::open::{OpenSpans, SpanChange};
pub use self::{keeper::keep_roster, membership::Membership};
use super::{
    journal::{CONTENT, JournalEntry, Span, SpanKind, append},
    names::TargetFinder,
};

/// The name of the roster folder, beside the events folder.
const FOLDER: &str = "roster";

/// A change of more targets than this rewrites the snapshot.
const MAX_APPENDED: usize = 20_000;

/// A window that is found within so many ms counts from its start, because a script stops a host
/// sooner than the next poll. An older window counts from now, so that it excuses no past outage.
const MAX_POLL_DELAY_MS: u64 = 5_000;

/// The result of comparing the open spans with the current fleet.
pub(super) struct Update {
    pub ended: Vec<Span>,
    /// When the open span of each target began. It has no snapshot if the file is outdated.
    pub membership: Membership,
}

/// The targets that should have an open span now: all members, or those in [planned work](planned).
#[derive(Clone)]
pub(super) struct Listing {
    pub fleet: Arc<Fleet>,
    /// Set for [`SpanKind::Maintenance`].
    pub maintenance: Option<Arc<TargetsInMaintenance>>,
    /// By how much steady time is ahead of the wall clock. Without it, all new spans begin now.
    pub skew: Option<u64>,
}

/// Returns the file with the open spans of a kind.
fn open_file(kind: SpanKind, folder: &Path) -> PathBuf {
    folder.join(match kind {
        SpanKind::Members => "members.1",
        SpanKind::Maintenance => "maintenance.1",
    })
}

impl Listing {
    /// Returns the listing of members and the listing of maintenance.
    pub fn of(fleet: &Arc<Fleet>, maintenance: &Arc<TargetsInMaintenance>) -> [Self; 2] {
        [None, Some(maintenance.clone())].map(|maintenance| Self {
            fleet: fleet.clone(),
            maintenance,
            skew: None,
        })
    }

    const fn kind(&self) -> SpanKind {
        if self.maintenance.is_some() { SpanKind::Maintenance } else { SpanKind::Members }
    }

    fn file(&self, folder: &Path) -> PathBuf {
        let is_maintenance = self.maintenance.is_some();
        open_file(if is_maintenance { SpanKind::Maintenance } else { SpanKind::Members }, folder)
    }

    fn is_same(&self, other: &Self) -> bool {
        match (&self.maintenance, &other.maintenance) {
            (Some(one), Some(other)) => {
                Arc::ptr_eq(one, other) || one.is_empty() && other.is_empty()
            }
            _ => Arc::ptr_eq(&self.fleet, &other.fleet),
        }
    }

    /// Returns the group and the set of labels of a target, if the target should have an open span.
    fn class(&self, index: TargetIndex) -> Option<(u32, u32)> {
        let target = self.fleet.target(index)?;
        let group = self.fleet.class_of(target).group;
        match &self.maintenance {
            Some(all) => all.contains_key(&index).then_some((group, 0)),
            None => Some((group, target.labels)),
        }
    }

    fn labels(&self, index: TargetIndex) -> BTreeMap<String, String> {
        if self.maintenance.is_some() {
            return BTreeMap::new();
        }
        self.fleet
            .target(index)
            .map_or_default(|target| label_texts(self.fleet.all_labels_of(target)))
    }

    /// Returns the start of a target's window, if that has only just begun.
    fn recent_start(&self, index: TargetIndex, now: u64) -> Option<u64> {
        let window = self.maintenance.as_ref()?.get(&index)?;
        let wall = window.since.duration_since(UNIX_EPOCH).ok()?;
        let start = wall.as_millis() as u64 + self.skew?;
        let age = now.checked_sub(start)?;
        (age <= MAX_POLL_DELAY_MS).then_some(start)
    }

    /// Ends the open spans that no longer hold at `now`, and opens the missing ones.
    pub fn update(&self, open: Option<OpenSpans>, now: u64) -> Update {
        let since = if open.is_none() && self.maintenance.is_none() { 0 } else { now };
        let (begun, snapshot) =
            open.as_ref().map_or((now, None), |open| (open.begun, open.snapshot));
        let mut times = vec![None; self.fleet.targets.len()];
        let mut ended = Vec::new();
        let mut finder = TargetFinder::new(self.fleet.clone());
        for span in open.into_iter().flat_map(|open| open.spans) {
            let mut same_labels = BTreeSet::new();
            let mut left = String::new();
            for name in span.targets.lines() {
                let stays = finder.find(&span.group, name).filter(|&index| {
                    let class = self.class(index);
                    class.is_some()
                        && (same_labels.contains(&class)
                            || self.labels(index) == span.labels && same_labels.insert(class))
                });
                match stays {
                    Some(index) => times[index.get()] = Some(span.since),
                    None => left.extend([name, "\n"]),
                }
            }
            if !left.is_empty() {
                ended.push(Span { until: now, targets: left, ..span });
            }
        }
        let targets = self.targets();
        let is_current =
            ended.is_empty() && targets.iter().all(|index| times[index.get()].is_some());
        let times = targets.iter().map(|&index| {
            let time = times[index.get()].or_else(|| self.recent_start(index, now));
            (index.0, time.unwrap_or(since))
        });
        let mut membership = Membership::new(&self.fleet, begun, times);
        membership.snapshot = snapshot.filter(|_| is_current);
        Update { ended, membership }
    }

    /// Returns the targets that need an open span, in ascending order.
    fn targets(&self) -> Vec<TargetIndex> {
        let Some(maintenance) = &self.maintenance else {
            return self.fleet.iter().map(|(index, _)| index).collect();
        };
        let mut targets: Vec<_> = maintenance.keys().copied().collect();
        targets.retain(|&index| self.fleet.target(index).is_some());
        targets.sort_unstable();
        targets
    }

    /// Returns all open spans.
    pub fn open_spans(&self, times: &Membership) -> impl ExactSizeIterator<Item = Span> {
        self.spans(self.targets(), times, u64::MAX)
    }

    /// Groups targets into spans, which end at `until`.
    fn spans(
        &self,
        mut targets: Vec<TargetIndex>,
        times: &Membership,
        until: u64,
    ) -> impl ExactSizeIterator<Item = Span> {
        let key = |&index: &TargetIndex| (times.since(index), self.class(index));
        targets.sort_by_cached_key(key);
        let lengths = targets.chunk_by(|one, next| key(one) == key(next));
        let lengths: Vec<_> = lengths.map(<[_]>::len).collect();
        let mut targets = targets.into_iter();
        lengths.into_iter().map(move |length| {
            let first = targets.as_slice()[0];
            let mut group = "";
            let mut names = String::new();
            for target in (&mut targets).take(length).filter_map(|index| self.fleet.target(index)) {
                group = &self.fleet.group_of(target).name;
                // Writing to a string cannot fail.
                let _ = writeln!(names, "{}", target.label());
            }
            Span {
                kind: self.kind(),
                since: times.since(first),
                until,
                group: group.to_owned(),
                labels: self.labels(first),
                targets: names,
            }
        })
    }

    /// Reads the open spans; `None` if their file is missing or damaged. A damaged file is added to `damage`.
    pub fn read(&self, folder: &Path, damage: &mut Vec<Damage>) -> io::Result<Option<OpenSpans>> {
        let file = self.file(folder);
        let existed = file.exists();
        let open = OpenSpans::read(&file, damage)?;
        damage.extend((open.is_none() && existed).then(|| Damage::found(file, CONTENT)));
        Ok(open)
    }

    /// Appends how the members differ from those `before`, which were recorded last. Returns `None`
    /// if only [`Self::record`] can tell.
    fn record_changes(
        &self,
        (before, known): (&Self, &Membership),
        folder: &Path,
        most: u64,
        now: u64,
    ) -> Option<io::Result<Membership>> {
        let file = self.file(folder);
        let snapshot = known.snapshot.filter(|_| file.exists())?;
        let changed = self.fleet.changes_since(&before.fleet)?;
        let changed = Some(changed).filter(|changed| changed.len() <= MAX_APPENDED)?;
        let mut left = Vec::new();
        let mut joined = Vec::new();
        let mut times = Vec::new();
        for index in changed {
            if before.class(index).is_some() && before.continued_in(self, index).is_none() {
                left.push(index);
            }
            if self.class(index).is_some() {
                let former = self.continued_in(before, index);
                joined.extend(former.is_none().then_some(index));
                times.push((index, former.map_or(now, |former| known.since(former))));
            }
        }
        let membership = known.patched(&self.fleet, &times);
        let change = SpanChange {
            snapshot,
            ended: before.spans(left, known, now).collect(),
            opened: self.spans(joined, &membership, u64::MAX).collect(),
        };
        let written = match (&*change.ended, &*change.opened) {
            ([], []) => Ok(()),
            ([], _) => change.append(&file),
            (ended, _) => append(folder, &JournalEntry::Ended(ended.to_vec()), most)
                .and_then(|()| change.append(&file)),
        };
        Some(written.map(|()| membership))
    }

    /// Returns the number of a member in another listing, if it has the same labels there.
    fn continued_in(&self, other: &Self, index: TargetIndex) -> Option<TargetIndex> {
        let found = other.fleet.find(&self.fleet.id_of(self.fleet.target(index)?));
        found.filter(|&found| other.labels(found) == self.labels(index))
    }

    /// Records the changes at `now`. The journal takes up to `most` bytes.
    pub fn record(&self, folder: &Path, most: u64, now: u64) -> io::Result<Membership> {
        let file = self.file(folder);
        let open = OpenSpans::read(&file, &mut Vec::new())?;
        fs::create_dir_all(folder)?;
        remove_unfinished(&file);
        if open.is_none() && file.exists() {
            let aside = set_aside(&file)?;
            faults::report_loss(&file, CONTENT);
            tracing::warn!(
                "{} is damaged: it is set aside as {}, and reports may lack {CONTENT}",
                file.display(),
                aside.display()
            );
            let name = aside.file_name().unwrap_or_default().to_string_lossy().into_owned();
            append(folder, &JournalEntry::SetAside { until: now, name }, most)?;
        }
        let Update { ended, mut membership } = self.update(open, now);
        // After a crash in between, a span ends twice. Readers count each moment once.
        if !ended.is_empty() {
            append(folder, &JournalEntry::Ended(ended), most)?;
        }
        if membership.snapshot.is_none() {
            let spans = self.open_spans(&membership);
            membership.snapshot = Some(OpenSpans::write(&file, membership.begun, spans)?);
        }
        Ok(membership)
    }
}

/// Returns the roster folder that belongs to an events folder.
pub(super) fn folder(events: &Path) -> PathBuf {
    events.with_file_name(FOLDER)
}

#[cfg(test)]
mod tests;
