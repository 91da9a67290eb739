//! Metrics of lists of targets: in files, on web servers and in DNS.

use std::{
    collections::BTreeMap,
    ops::Range,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{SystemTime, UNIX_EPOCH},
};

use heartprobe_fleet::UnreadList;
use heartprobe_os::metrics::register;
use prometheus::{IntCounter, IntGauge, IntGaugeVec, Opts, Registry};

const NOT_READ: &str = "not read since the monitor started";

/// Metrics of each list.
pub struct FileMetrics {
    /// Lists and folders that could not be read.
    pub errors: IntCounter,
    successful: IntGaugeVec,
    read_at: IntGaugeVec,
    skipped: IntGaugeVec,
    unread_count: IntGauge,
    unread: Mutex<Arc<[UnreadList]>>,
    known: Mutex<BTreeMap<ListId, KnownList>>,
    problems: Mutex<ListProblems>,
    empty_groups: Mutex<BTreeMap<String, String>>,
    /// By the group and the number of the source.
    emptied: Mutex<BTreeMap<(String, u64), Vec<EmptiedList>>>,
}

/// When a list lost all its targets, and its location.
type EmptiedList = (SystemTime, String);

/// A group, and a list of its targets.
pub type ListId = (String, PathBuf);

/// The last read of a list. `sources` counts its users, because two patterns can match the same file.
#[derive(Default)]
struct KnownList {
    sources: usize,
    result: ReadResult,
    /// How many of its entries are invalid, and why the first ones are.
    skipped: (usize, Vec<String>),
}

impl KnownList {
    fn is_flawless(&self) -> bool {
        self.result.error.is_none() && self.skipped.0 == 0
    }
}

/// For each readable list that has targets that are not probed: the reason.
pub type ListProblems = BTreeMap<ListId, String>;

/// The last read of a list of targets, or of the configuration.
#[derive(Clone, Debug, Default)]
pub struct ReadResult {
    /// When it was last read successfully.
    pub at: Option<SystemTime>,
    /// Why it could not be read since then.
    pub error: Option<String>,
}

impl FileMetrics {
    /// Registers them.
    pub(super) fn new(registry: &Registry) -> Self {
        let of_file = |name, help| {
            let gauges = IntGaugeVec::new(Opts::new(name, help), &["group", "filename"]);
            register(registry, gauges)
        };
        let errors = IntCounter::new(
            "heartprobe_file_sd_read_errors_total",
            "Failed attempts to read a list of targets: a file or its folder, a web server or DNS.",
        );
        Self {
            errors: register(registry, errors),
            successful: of_file(
                "heartprobe_file_sd_last_read_successful",
                "Whether the targets that a list (file, web server or DNS name) has now are probed.",
            ),
            read_at: of_file(
                "heartprobe_file_sd_last_read_success_timestamp_seconds",
                "When a list (file, web server or DNS name) was last read well, Unix time.",
            ),
            skipped: of_file(
                "heartprobe_file_sd_skipped_entries",
                "Invalid targets and labels of a list (file, web server or DNS name) that are left out.",
            ),
            unread_count: register(
                registry,
                IntGauge::new(
                    "heartprobe_file_sd_unread_sources",
                    "Sources of targets that have never been read. Their targets are unknown, and not probed.",
                ),
            ),
            unread: Mutex::default(),
            known: Mutex::default(),
            problems: Mutex::default(),
            empty_groups: Mutex::default(),
            emptied: Mutex::default(),
        }
    }

    /// Registers a list before its first read, which can take long if a disk or server hangs.
    pub fn expect(&self, group: &str, file: &Path) {
        let id = (group.to_owned(), file.to_owned());
        let mut known = lock(&self.known);
        let known = known.entry(id).or_insert_with(|| {
            let file = file.to_string_lossy();
            let successful = self.successful.with_label_values(&[group, &file]);
            successful.set(0);
            let error = Some(NOT_READ.to_owned());
            KnownList { result: ReadResult { at: None, error }, ..KnownList::default() }
        });
        known.sources += 1;
    }

    /// Notes that a list of a group was read, or why it could not be.
    pub fn read(&self, group: &str, file: &Path, error: Option<&str>) {
        let id = (group.to_owned(), file.to_owned());
        let has_problem = lock(&self.problems).contains_key(&id);
        let mut known = lock(&self.known);
        let list = known.entry(id).or_default();
        list.result.error = error.map(Into::into);
        let file = file.to_string_lossy();
        let labels = [group, &file];
        let successful = self.successful.with_label_values(&labels);
        successful.set((list.is_flawless() && !has_problem).into());
        self.skipped.with_label_values(&labels).set(list.skipped.0 as i64);
        if error.is_none() {
            let now = SystemTime::now();
            list.result.at = Some(now);
            let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
            let read_at = self.read_at.with_label_values(&labels);
            read_at.set(now.as_secs() as i64);
        } else {
            self.errors.inc();
        }
    }

    /// Notes how many entries of a list are invalid, and why the first ones are. The metrics change with [`Self::read`].
    pub fn set_skipped(&self, group: &str, file: &Path, count: usize, reasons: &[String]) {
        if let Some(list) = lock(&self.known).get_mut(&(group.to_owned(), file.to_owned())) {
            list.skipped = (count, reasons.to_vec());
        }
    }

    /// Returns how many entries of a list are invalid, and why the first ones are.
    pub fn skipped(&self, id: &ListId) -> (usize, Vec<String>) {
        let known = lock(&self.known);
        known.get(id).map_or_default(|list| list.skipped.clone())
    }

    /// Sets the lists that have targets that are not probed. All other readable lists count as fully probed.
    pub fn set_problems(&self, problems: ListProblems) {
        for (id, list) in lock(&self.known).iter() {
            let is_current = list.is_flawless() && !problems.contains_key(id);
            let group = &*id.0;
            let file = id.1.to_string_lossy();
            let successful = self.successful.with_label_values(&[group, &file]);
            successful.set(is_current.into());
        }
        *lock(&self.problems) = problems;
    }

    /// Notes which sources the fleet lacks.
    pub fn set_unread(&self, unread: Arc<[UnreadList]>) {
        self.unread_count.set(unread.len() as i64);
        *lock(&self.unread) = unread;
    }

    /// Sets [`Self::empty_groups`].
    pub fn set_empty_groups(&self, groups: BTreeMap<String, String>) {
        *lock(&self.empty_groups) = groups;
    }

    /// Returns the groups that have sources but no targets, each with the reason.
    pub fn empty_groups(&self) -> BTreeMap<String, String> {
        lock(&self.empty_groups).clone()
    }

    /// Sets the lists of a source that have lost all their targets.
    pub fn set_emptied(&self, group: &str, source: u64, lists: Vec<EmptiedList>) {
        let mut all = lock(&self.emptied);
        let id = (group.to_owned(), source);
        if lists.is_empty() {
            all.remove(&id);
        } else {
            all.insert(id, lists);
        }
    }

    /// Returns the lists that lost all their targets within a `period`, by group.
    pub fn emptied(&self, period: &Range<SystemTime>) -> BTreeMap<String, Vec<EmptiedList>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for ((group, _), lists) in lock(&self.emptied).iter() {
            for list in lists.iter().filter(|(since, _)| period.contains(since)) {
                groups.entry(group.clone()).or_default().push(list.clone());
            }
        }
        groups
    }

    /// Returns how each list was read.
    pub fn all(&self) -> BTreeMap<ListId, ReadResult> {
        let known = lock(&self.known);
        let results = known.iter().map(|(id, list)| (id.clone(), list.result.clone()));
        let mut results: BTreeMap<_, _> = results.collect();
        for (id, problem) in lock(&self.problems).iter() {
            if let Some(result) = results.get_mut(id) {
                result.error.get_or_insert_with(|| problem.clone());
            }
        }
        // A folder that hangs or is forbidden has no files to report.
        for list in lock(&self.unread).iter() {
            let mut known = results.iter();
            if !known.any(|((group, _), result)| **group == *list.group && result.error.is_some()) {
                let id = (list.group.to_string(), list.source.clone().into());
                results.entry(id).or_default().error = Some(NOT_READ.to_owned());
            }
        }
        results
    }

    /// Unregisters a list for one source. The list's metrics are removed with its last source.
    pub fn forget(&self, group: &str, file: &Path) {
        let id = (group.to_owned(), file.to_owned());
        let mut known = lock(&self.known);
        if let Some(list) = known.get_mut(&id)
            && list.sources > 1
        {
            list.sources -= 1;
            return;
        }
        known.remove(&id);
        let file = file.to_string_lossy();
        // It fails if the list was never read.
        let _ = self.successful.remove_label_values(&[group, &file]);
        let _ = self.read_at.remove_label_values(&[group, &file]);
        let _ = self.skipped.remove_label_values(&[group, &file]);
    }
}

fn lock<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_is_forgotten_with_its_last_source() {
        let metrics = FileMetrics::new(&Registry::new());
        let file = Path::new("t/a.yml");
        // A reload has replaced t/a.yml by t/*.yml.
        metrics.expect("web", file);
        metrics.expect("web", file);
        metrics.read("web", file, None);
        metrics.forget("web", file);
        assert_eq!(metrics.all().len(), 1);
        assert_eq!(metrics.successful.with_label_values(&["web", "t/a.yml"]).get(), 1);
        metrics.forget("web", file);
        assert!(metrics.all().is_empty());
    }
}
