//! The thread of one source: reads its lists when they change or are due, and keeps the last valid ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant, SystemTime},
};

use heartprobe_config::{Listing, Skipped, TargetLists, TargetSource};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::udp::{Waker, wait};
use heartprobe_os::{
    clock,
    file_watch::FileWatch,
    files::{FileStamp, stamp},
    supervisor, text, threads,
};
use hyper::body::Bytes;
use ring::digest::{Digest, SHA256, digest};
use tokio::sync::watch;

use super::{
    Listings, ReadProgress, SourceState, lock,
    settling::{POLL_INTERVAL, Settling},
};
use crate::sources::{emptied::EmptiedLists, saved_lists::SavedLists};

/// How long events are collected before files are looked at.
const DEBOUNCE: Duration = Duration::from_millis(100);

/// The first backoff for a remote list that has never been read.
const FIRST_RETRY: Duration = Duration::from_secs(1);

/// What a source's thread works with.
pub(super) struct Reader {
    pub(super) id: u64,
    pub(super) wanted: Arc<Mutex<Arc<TargetSource>>>,
    pub(super) has_ended: Arc<AtomicBool>,
    pub(super) waker: Waker,
    pub(super) listings: watch::Sender<Listings>,
    pub(super) metrics: Arc<MonitorMetrics>,
    pub(super) saved: SavedLists,
    pub(super) known: BTreeMap<PathBuf, FileState>,
    /// `None` until the first targets are delivered, which do not wait for the storage folder.
    pub(super) emptied: Option<EmptiedLists>,
    /// See [`ReadProgress::Complete`].
    pub(super) is_complete: bool,
    /// The names that have been renamed into the folder since the last read.
    pub(super) renamed: BTreeSet<OsString>,
}

/// What is known of one file.
#[derive(Default)]
pub(super) struct FileState {
    /// The file's stamp at the last read, or `None` if it could change again without a new stamp.
    stamp: Option<FileStamp>,
    /// The last valid content.
    listing: Option<Arc<Listing>>,
    /// The hash of the last valid text, the source whose rules parsed it, and the result.
    parsed: Option<(Digest, Arc<TargetSource>, Arc<Listing>)>,
    /// The last error that was logged.
    logged_error: Option<String>,
    /// What was logged of its invalid entries.
    skipped: Skipped,
    settling: Settling,
    /// Whether it is empty, and is not known to have had targets.
    is_empty: bool,
}

impl Reader {
    pub(super) fn run(mut self) {
        threads::yield_to_probers();
        let watch = FileWatch::new();
        if let Err(error) = &watch {
            tracing::warn!(
                "changes of files are noticed by refresh_interval alone: inotify: {error}"
            );
        }
        let watch = watch.ok();
        self.restore();
        let mut last: Option<(Instant, Arc<TargetSource>)> = None;
        let mut retry = FIRST_RETRY;
        while !self.has_ended.load(Relaxed) {
            let wanted = lock(&self.wanted).clone();
            let is_fresh = |(at, of): &(Instant, Arc<TargetSource>)| {
                at.elapsed() < wanted.refresh_interval && Arc::ptr_eq(of, &wanted)
            };
            if !last.as_ref().is_some_and(is_fresh) {
                last = None;
            }
            // The watch first: what changes after that is noticed.
            if let (Some(watch), TargetLists::Files(pattern)) = (&watch, &wanted.lists)
                && let Some(folder) = pattern.parent()
            {
                watch.follow(folder);
            }
            self.read(&wanted, last.is_none());
            let (at, _) = last.get_or_insert_with(|| (Instant::now(), wanted.clone()));
            let mut rest = wanted.refresh_interval.saturating_sub(at.elapsed());
            let was_slow = std::mem::take(&mut self.saved.has_given_up);
            if was_slow || !self.is_complete && wanted.is_remote() {
                // The disk may be busy, or the server may be starting together with this monitor.
                rest = rest.min(retry);
                retry = wanted.refresh_interval.min(retry * 2);
                last = None;
            }
            if self.known.values().any(|file| file.settling.is_waiting()) {
                rest = rest.min(POLL_INTERVAL);
            }
            let moment = clock::monotonic() + rest.as_nanos() as u64;
            supervisor::idle_until(moment);
            if let Err(error) = wait(&watch, &self.waker, moment) {
                tracing::error!("waiting for changes of files: {error}");
            }
            supervisor::progress();
            if !self.has_ended.load(Relaxed) {
                threads::sleep(DEBOUNCE);
            }
            self.renamed = watch.as_ref().map_or_default(FileWatch::take_renamed);
        }
        let wanted = lock(&self.wanted).clone();
        self.set_files(&wanted, &[]);
        self.metrics.files.set_emptied(wanted.group(), self.id, Vec::new());
    }

    /// Sets which files there are, and forgets those that are gone.
    fn set_files(&mut self, wanted: &TargetSource, files: &[PathBuf]) {
        let metrics = &self.metrics.files;
        let is_gone = |file: &PathBuf, _: &mut FileState| files.binary_search(file).is_err();
        for (file, _) in self.known.extract_if(.., is_gone) {
            metrics.forget(wanted.group(), &file);
        }
        for file in files {
            self.known.entry(file.clone()).or_insert_with(|| {
                metrics.expect(wanted.group(), file);
                FileState::default()
            });
        }
    }

    /// Delivers what a server listed before the restart: it may take long to answer, or be down.
    fn restore(&mut self) {
        let wanted = lock(&self.wanted).clone();
        let url = PathBuf::from(wanted.lists.to_string());
        if wanted.is_remote()
            && let Some(listing) = self.saved.read_in_time(&wanted, &url)
        {
            self.set_files(&wanted, std::slice::from_ref(&url));
            self.known.entry(url).or_default().listing = Some(Arc::new(listing));
            self.is_complete = true;
            self.deliver();
        }
    }

    /// Reads the files that have changed, or all, and delivers what they list.
    fn read(&mut self, wanted: &Arc<TargetSource>, all: bool) {
        let files = match wanted.files() {
            Ok(files) => files,
            Err(error) => {
                let metrics = &self.metrics.files;
                let text = error.to_string();
                if self.known.is_empty() {
                    metrics.errors.inc();
                }
                for (file, known) in &mut self.known {
                    metrics.read(wanted.group(), file, Some(&text));
                    // Only the next read of the file clears its error.
                    known.stamp = None;
                    known.settling = Settling::default();
                }
                let files = &wanted.lists;
                tracing::warn!("targets of {files} stay as they were: {error}");
                return self.deliver();
            }
        };
        let new = self.read_files(wanted, &files, all);
        // An empty file may be a failed export, so it must not be the only list.
        let has_targets = self.known.values().any(|file| file.count() > 0);
        let is_read = |file: &FileState| file.listing.is_some() || file.is_empty && has_targets;
        self.is_complete |= self.known.values().all(is_read);
        self.deliver();
        // Nothing needs saving yet, and a disk that hangs would prevent the next download.
        if !self.is_complete && wanted.is_remote() {
            return;
        }
        // Targets do not wait for the disk.
        self.report_emptied(wanted);
        self.saved.keep(wanted, self.known.keys());
        for (file, text) in new {
            self.saved.save(wanted, &file, text);
        }
    }

    /// Reports and saves which lists have lost all their targets.
    fn report_emptied(&mut self, wanted: &TargetSource) {
        let lists = self.known.iter().map(|(file, known)| {
            (file.display().to_string(), known.listing.as_deref().map(Listing::count))
        });
        let empty = self
            .known
            .iter()
            .filter_map(|(file, known)| (known.listing.as_deref()?.count() == 0).then_some(file));
        let emptied = self.emptied.get_or_insert_with(|| self.saved.read_emptied(wanted, empty));
        let is_changed = emptied.update(lists.collect(), SystemTime::now());
        self.metrics.files.set_emptied(wanted.group(), self.id, emptied.times());
        if is_changed {
            self.saved.save_emptied(wanted, emptied);
        }
    }

    /// Delivers what is known now.
    fn deliver(&self) {
        let listings = self.known.values().filter_map(|known| known.listing.clone());
        let listings = SourceState {
            listings: listings.collect(),
            progress: if self.is_complete { ReadProgress::Complete } else { ReadProgress::Failed },
        };
        self.listings.send_if_modified(|all| {
            // It is not there any more if a reload removed the source.
            let Some(current) = all.get_mut(&self.id).filter(|current| **current != listings)
            else {
                return false;
            };
            *current = listings;
            true
        });
    }

    /// Reads the files that have changed, or all. Returns the texts that list something new.
    fn read_files(
        &mut self,
        wanted: &Arc<TargetSource>,
        files: &[PathBuf],
        all: bool,
    ) -> Vec<(PathBuf, Bytes)> {
        let group = wanted.group();
        let now = Instant::now();
        let mut kept = files.to_vec();
        for (file, known) in &mut self.known {
            if files.binary_search(file).is_err() && !known.settling.is_removed(now) {
                known.stamp = None;
                kept.push(file.clone());
            }
        }
        kept.sort_unstable();
        self.set_files(wanted, &kept);
        // Nothing is probed before the first read, so it does not wait.
        let may_wait = self.emptied.is_some() && !wanted.is_remote();
        let metrics = &self.metrics.files;
        let mut new = Vec::new();
        for file in files {
            let known = self.known.entry(file.clone()).or_default();
            let stamp = stamp(file);
            if !all && stamp.is_some() && known.stamp == stamp {
                continue;
            }
            let age = if may_wait { age_in_place(file, &self.renamed) } else { None };
            known.stamp = None;
            if !known.settling.is_complete(age, now) {
                continue;
            }
            known.stamp = stamp;
            supervisor::idle_until(clock::monotonic() + wanted.download_time());
            let mut text = wanted.text(file);
            supervisor::progress();
            let mut listing = known.parse(wanted, file, &text);
            if listing.is_err() && known.listing.is_none() {
                known.listing = self.saved.read_in_time(wanted, file).map(Arc::new);
            }
            let has_none = known.count() == 0 && !self.saved.has_given_up && !wanted.is_remote();
            let unused = if has_none && listing.is_err() { text.as_deref().ok() } else { None };
            known.is_empty = unused.is_some_and(|text| text.trim_ascii().is_empty());
            // A file that has lost no target needs no `[]` beside its comments.
            if !known.is_empty && unused.is_some_and(is_blank) {
                text = Ok(Bytes::from_static(b"[]"));
                listing = known.parse(wanted, file, &text);
            }
            let error = listing.as_ref().err().cloned();
            let is_new = known.take(listing);
            if let Some(Listing { skipped, .. }) = known.listing.as_deref() {
                metrics.set_skipped(group, file, skipped.count, &skipped.reasons);
            }
            metrics.read(group, file, error.as_deref());
            if is_new && let Ok(text) = text {
                new.push((file.clone(), text));
            }
        }
        new
    }
}

/// Returns how long ago a file was written, unless it has just been renamed into place.
fn age_in_place(file: &Path, renamed: &BTreeSet<OsString>) -> Option<Duration> {
    // Kubernetes renames a link on the way to the file.
    let is_relinked = !renamed.is_empty() && file.is_symlink();
    if is_relinked || renamed.contains(file.file_name()?) {
        return None;
    }
    // The clock of a file server can be ahead.
    let age = fs::metadata(file).ok()?.modified().ok()?.elapsed();
    Some(age.unwrap_or_else(|ahead| ahead.duration()))
}

/// Returns whether a text has nothing but comments.
fn is_blank(bytes: &[u8]) -> bool {
    let is_filler = |line: &str| matches!(line, "" | "---") || line.starts_with('#');
    text::decode(bytes).is_ok_and(|text| text.lines().map(str::trim).all(is_filler))
}

impl FileState {
    fn count(&self) -> usize {
        self.listing.as_deref().map_or(0, Listing::count)
    }

    /// Parses a text, unless the same rules have parsed the same text the last time.
    fn parse(
        &mut self,
        source: &Arc<TargetSource>,
        file: &Path,
        text: &anyhow::Result<Bytes>,
    ) -> Result<Arc<Listing>, String> {
        let hash = text.as_ref().ok().map(|text| digest(&SHA256, text));
        if let (Some((known, by, listing)), Some(hash)) = (&self.parsed, hash)
            && Arc::ptr_eq(by, source)
            && known.as_ref() == hash.as_ref()
        {
            return Ok(listing.clone());
        }
        let listing = source.read_again(file, text, self.listing.as_deref());
        let listing = listing.map_err(|errors| errors.to_string())?;
        // An equal listing must not stay in memory twice.
        let same = self.listing.clone().filter(|last| **last == listing);
        let listing = same.unwrap_or_else(|| Arc::new(listing));
        self.parsed = hash.map(|hash| (hash, source.clone(), listing.clone()));
        Ok(listing)
    }

    /// Stores the result of a read, and returns whether the targets have changed. An error keeps the previous targets.
    fn take(&mut self, read: Result<Arc<Listing>, String>) -> bool {
        match read {
            Ok(listing) => {
                if self.logged_error.take().is_some() {
                    let file = listing.file.display();
                    tracing::info!(path = %file, "targets of {file} are up to date again");
                }
                if self.skipped != listing.skipped {
                    listing.skipped.log();
                    self.skipped.clone_from(&listing.skipped);
                }
                let is_new = self.listing.as_ref() != Some(&listing);
                if is_new {
                    self.listing = Some(listing);
                }
                return is_new;
            }
            Err(error) => {
                if self.logged_error.as_ref() != Some(&error) {
                    let targets = match self.listing {
                        Some(_) => "targets stay as they were",
                        None => "no targets yet",
                    };
                    tracing::error!("{targets}: {error}");
                    self.logged_error = Some(error);
                }
            }
        }
        false
    }
}
