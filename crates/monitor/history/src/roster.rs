//! Which targets the monitor had at which time, with their labels, and which were in maintenance. Events cannot tell that: a healthy
//! target has none. Times are [steady](super::clock), in ms since the Unix epoch.
//!
//! Each [`SpanKind`] has a file with its open spans, which is replaced as a whole. Spans that end are appended to the [journal](super::journal).

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    fs, io,
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use heartprobe_fleet::{Fleet, Target, label_texts};
use heartprobe_live::{maintenance::TargetsInMaintenance, snapshot::Live};
use heartprobe_os::{
    files::{remove_unfinished, replace, set_aside},
    threads,
};
use heartprobe_storage::damage::Damage;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::{
    HistoryFolder,
    journal::{CONTENT, Journal, JournalEntry, Span, SpanKind, append, encode, read_frames},
    names::TargetFinder,
};

/// The name of the roster folder, beside the events folder.
const FOLDER: &str = "roster";

/// The only label of a span of maintenance, if its targets are known dead.
pub(super) const UNTIL_UP: &str = "until_up";

/// How often the fleet is polled for changes. After a write, the task rests `PAUSE` times as long as the write took.
const INTERVAL: Duration = Duration::from_millis(250);
const PAUSE: u32 = 19;

/// How long to wait for a disk that failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The content of the file of open spans.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct OpenSpans {
    /// When the file was first written.
    pub begun: u64,
    pub spans: Vec<Span>,
}

/// Since when the targets of a fleet have had their labels. It stays in memory, so that a report need not read all their names.
#[derive(Debug, Default)]
pub struct Membership {
    fleet: Weak<Fleet>,
    /// When the roster was first written.
    pub(super) begun: u64,
    /// Runs of targets with the same time, each with the number of its first target.
    runs: Vec<(u32, u64)>,
}

impl Membership {
    pub(super) fn is_of(&self, fleet: &Arc<Fleet>) -> bool {
        std::ptr::eq(self.fleet.as_ptr(), Arc::as_ptr(fleet))
    }

    /// Returns when the last target joined.
    pub(super) fn latest(&self) -> u64 {
        self.runs
            .iter()
            .fold(self.begun, |latest, &(_, since)| latest.max(since))
    }

    pub(super) fn since(&self, target: TargetIndex) -> u64 {
        let begun = self.runs.partition_point(|&(first, _)| first <= target.0);
        self.runs[..begun].last().map_or(0, |&(_, since)| since)
    }

    /// Returns the time and the numbers of each run. The last run continues until `end`.
    pub(super) fn runs(&self, end: u32) -> impl Iterator<Item = (u64, Range<u32>)> {
        let ends = self
            .runs
            .iter()
            .skip(1)
            .map(|&(first, _)| first)
            .chain([end]);
        let runs = self.runs.iter().zip(ends);
        runs.map(|(&(first, since), end)| (since, first..end))
    }

    fn new(fleet: &Arc<Fleet>, begun: u64, times: &[Option<u64>]) -> Self {
        let mut runs = vec![(0, 0)];
        for (number, time) in (0..).zip(times) {
            if let Some(time) = *time
                && time != runs[runs.len() - 1].1
            {
                runs.push((number, time));
            }
        }
        Self {
            fleet: Arc::downgrade(fleet),
            begun,
            runs,
        }
    }
}

/// The result of comparing the open spans with the current fleet.
pub(super) struct Update {
    pub open: OpenSpans,
    pub ended: Vec<Span>,
    /// When the open span of each target began.
    pub membership: Membership,
    has_changed: bool,
}

/// The targets that should have an open span now: all members, or those in maintenance.
#[derive(Clone)]
pub(super) struct Listing {
    pub fleet: Arc<Fleet>,
    /// Set for [`SpanKind::Maintenance`].
    pub maintenance: Option<Arc<TargetsInMaintenance>>,
}

impl Listing {
    /// Returns the listing of members and the listing of maintenance.
    pub fn of(fleet: &Arc<Fleet>, maintenance: &Arc<TargetsInMaintenance>) -> [Self; 2] {
        [None, Some(maintenance.clone())].map(|maintenance| Self {
            fleet: fleet.clone(),
            maintenance,
        })
    }

    const fn kind(&self) -> SpanKind {
        if self.maintenance.is_some() {
            SpanKind::Maintenance
        } else {
            SpanKind::Members
        }
    }

    fn file(&self, folder: &Path) -> PathBuf {
        folder.join(if self.maintenance.is_some() {
            "maintenance.1"
        } else {
            "members.1"
        })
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
        self.maintenance
            .as_ref()
            .map_or(Some((group, target.labels)), |all| {
                Some((group, all.get(&index)?.is_until_up().into()))
            })
    }

    fn labels(&self, index: TargetIndex) -> BTreeMap<String, String> {
        if let Some(all) = &self.maintenance {
            let known_dead = all.get(&index).filter(|window| window.is_until_up());
            return known_dead
                .map(|_| (UNTIL_UP.to_owned(), String::new()))
                .into_iter()
                .collect();
        }
        self.fleet
            .target(index)
            .map(|target| label_texts(self.fleet.all_labels_of(target)))
            .unwrap_or_default()
    }

    /// Ends the open spans that no longer hold at `now`, and opens the missing ones.
    pub fn update(&self, open: Option<OpenSpans>, now: u64) -> Update {
        let since = if open.is_none() && self.maintenance.is_none() {
            0
        } else {
            now
        };
        let is_first = open.is_none();
        let mut open = open.unwrap_or(OpenSpans {
            begun: now,
            spans: Vec::new(),
        });
        let (mut times, mut ended) = (vec![None; self.fleet.targets.len()], Vec::new());
        let mut finder = TargetFinder::new(self.fleet.clone());
        for span in &mut open.spans {
            let (mut same_labels, mut left) = (BTreeSet::new(), String::new());
            for name in std::mem::take(&mut span.targets).lines() {
                let stays = finder.find(&span.group, name).filter(|&index| {
                    let class = self.class(index);
                    class.is_some()
                        && (same_labels.contains(&class)
                            || self.labels(index) == span.labels && same_labels.insert(class))
                });
                if let Some(index) = stays {
                    times[index.get()] = Some(span.since);
                }
                if stays.is_some() {
                    &mut span.targets
                } else {
                    &mut left
                }
                .extend([name, "\n"]);
            }
            if !left.is_empty() {
                ended.push(Span {
                    until: now,
                    group: span.group.clone(),
                    labels: span.labels.clone(),
                    targets: left,
                    ..*span
                });
            }
        }
        open.spans.retain(|span| !span.targets.is_empty());
        let mut new = BTreeMap::new();
        for (index, target) in self.candidates() {
            let Some(class) = self.class(index).filter(|_| times[index.get()].is_none()) else {
                continue;
            };
            times[index.get()] = Some(since);
            let span = new.entry(class).or_insert_with(|| Span {
                kind: self.kind(),
                since,
                until: u64::MAX,
                group: self.fleet.group_of(target).name.to_string(),
                labels: self.labels(index),
                targets: String::new(),
            });
            // Writing to a string cannot fail.
            let _ = writeln!(span.targets, "{}", target.label());
        }
        let has_changed = is_first || !new.is_empty() || !ended.is_empty();
        open.spans.extend(new.into_values());
        Update {
            // Reports need start times only for members.
            membership: match self.kind() {
                SpanKind::Members => Membership::new(&self.fleet, open.begun, &times),
                SpanKind::Maintenance => Membership::default(),
            },
            open,
            ended,
            has_changed,
        }
    }

    /// Returns the targets that may need an open span, in the order of the fleet.
    fn candidates(&self) -> impl Iterator<Item = (TargetIndex, &Target)> {
        let indices: Vec<_> = self.maintenance.as_ref().map_or_else(
            || (0..self.fleet.targets.len() as u32).collect(),
            |all| {
                all.keys()
                    .map(|index| index.0)
                    .collect::<BTreeSet<_>>()
                    .into_iter()
                    .collect()
            },
        );
        let indices = indices.into_iter().map(TargetIndex);
        indices.filter_map(|index| Some((index, self.fleet.target(index)?)))
    }

    /// Reads the open spans; `None` if their file is missing or damaged. A damaged file is added to `damage`.
    pub fn read(&self, folder: &Path, damage: &mut Vec<Damage>) -> io::Result<Option<OpenSpans>> {
        let file = self.file(folder);
        let Some(mut frames) = read_frames(&file)? else {
            return Ok(None);
        };
        let open = frames.pop().flatten();
        damage.extend(open.is_none().then(|| Damage::found(file, CONTENT)));
        Ok(open)
    }

    /// Records the changes at `now`. The journal takes up to `most` bytes.
    pub fn record(&self, folder: &Path, most: u64, now: u64) -> io::Result<Membership> {
        let file = self.file(folder);
        let open = read_frames(&file)?.and_then(|mut frames| frames.pop()?);
        fs::create_dir_all(folder)?;
        remove_unfinished(&file);
        if open.is_none() && file.exists() {
            let aside = set_aside(&file)?;
            tracing::warn!(
                "{} is damaged: it is set aside as {}, and reports may lack {CONTENT}",
                file.display(),
                aside.display()
            );
            let name = aside
                .file_name()
                .unwrap_or_default()
                .to_string_lossy()
                .into_owned();
            append(folder, &JournalEntry::SetAside { until: now, name }, most)?;
        }
        let Update {
            open,
            ended,
            membership,
            has_changed,
        } = self.update(open, now);
        // After a crash in between, a span ends twice. Readers count each moment once.
        if !ended.is_empty() {
            append(folder, &JournalEntry::Ended(ended), most)?;
        }
        if has_changed {
            replace(&file, &encode(&open)?, 0o600)?;
        }
        Ok(membership)
    }
}

/// Returns the roster folder that belongs to an events folder.
pub(super) fn folder(events: &Path) -> PathBuf {
    events.with_file_name(FOLDER)
}

/// Records every change of the fleet and of maintenance until the future is dropped. The journal may use half of the events' size limit.
pub async fn keep_roster(live: Arc<Live>, events: HistoryFolder) {
    let keep = async |kind: usize| {
        let (mut recorded, mut is_logged): (Option<Listing>, _) = (None, false);
        loop {
            sleep(INTERVAL).await;
            // Before the fleet is read, which may be empty until the monitor is ready.
            if !live.observed.probers.is_ready() {
                continue;
            }
            let (events, began) = (events.clone(), Instant::now());
            let fleet = live.whole_fleet();
            let present = Listing::of(&fleet, &live.maintenance.targets(&fleet))[kind].clone();
            if recorded
                .as_ref()
                .is_some_and(|before| before.is_same(&present))
            {
                // An earlier fleet is not kept in memory.
                recorded = Some(present);
                continue;
            }
            let (own, now) = (
                present.clone(),
                live.extensions
                    .board::<crate::HistoryBoard>()
                    .clock
                    .read()
                    .steady(),
            );
            let written =
                threads::run(move || own.record(&folder(&events.path), events.most / 2, now))
                    .await
                    .flatten();
            if let Err(error) = &written
                && !is_logged
            {
                tracing::warn!(
                    "cannot record the roster: {error}; reports may lack removed hosts and maintenance. Check --storage.path"
                );
            }
            is_logged = written.is_err();
            if let (Ok(membership), SpanKind::Members) = (written, present.kind()) {
                // If the events were deleted, the skew went with them, and hosts would not count until the clock has caught up.
                live.extensions
                    .board::<crate::HistoryBoard>()
                    .clock
                    .continue_from(membership.latest(), 0);
                live.extensions
                    .board::<crate::HistoryBoard>()
                    .membership
                    .store(Arc::new(membership));
            }
            recorded = (!is_logged).then_some(present);
            sleep(if is_logged {
                RETRY_INTERVAL
            } else {
                began.elapsed() * PAUSE
            })
            .await;
        }
    };
    // This logs damage before a report depends on it. If the disk fails, the open spans cannot be written either, and that is logged.
    let journal = folder(&events.path);
    let check = threads::run(move || {
        threads::lower_priority();
        drop(Journal::read(&journal, u64::MAX));
    });
    let _ = tokio::join!(keep(0), keep(1), check);
}
