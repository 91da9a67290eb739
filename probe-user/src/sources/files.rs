//! Follows files, web servers and DNS names that list targets. Each has a thread of its own: a disk or a server that hangs holds up
//! nobody else. The last valid lists outlive a restart.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use hyper::body::Bytes;
use tokio::{sync::watch, time::timeout_at};

use super::saved_lists::SavedLists;
use crate::{
    config::{Listing, TargetLists, TargetSource},
    metrics::MonitorMetrics,
    system::{
        clock,
        file_watch::FileWatch,
        files::{FileStamp, stamp},
        threads,
        udp::{Waker, wait},
    },
};

/// How long changes are collected before files are read: an editor may remove a file before it writes the new one.
const COLLECT: Duration = Duration::from_millis(100);

/// What a source of files lists now; `None` until it has been read for the first time.
type Listings = BTreeMap<u64, Option<Vec<Arc<Listing>>>>;

/// The listings of files, each with the source that says how its targets are probed.
pub type Listed = Vec<(Arc<TargetSource>, Arc<Listing>)>;

/// All sources of files.
pub struct Files {
    sources: Vec<FileSource>,
    next_id: u64,
    listings: watch::Sender<Listings>,
    changes: watch::Receiver<Listings>,
    metrics: Arc<MonitorMetrics>,
    saved: SavedLists,
}

/// One source and its thread.
struct FileSource {
    id: u64,
    /// Shared with the thread; a reload changes it.
    wanted: Arc<Mutex<Arc<TargetSource>>>,
    has_ended: Arc<AtomicBool>,
    waker: Waker,
}

impl Files {
    /// Follows these sources. The last valid lists are kept in `folder`, and none of other sources.
    pub fn start(
        metrics: Arc<MonitorMetrics>,
        folder: &Path,
        wanted: &[Arc<TargetSource>],
    ) -> Self {
        let (listings, changes) = watch::channel(Listings::new());
        let saved = SavedLists::new(folder);
        let (old, kept) = (saved.clone(), wanted.to_vec());
        // Without a thread they are removed at the next start.
        let _ = thread::Builder::new().spawn(move || old.keep_sources(&kept));
        let mut files = Self {
            sources: Vec::new(),
            next_id: 0,
            listings,
            changes,
            metrics,
            saved,
        };
        files.follow(wanted);
        files
    }

    /// Follows these sources from now on, and no others. What was read of one that stays remains until it has been read again.
    pub fn follow(&mut self, wanted: &[Arc<TargetSource>]) {
        let mut known = std::mem::take(&mut self.sources);
        for wanted in wanted {
            if let Some(at) = known.iter().position(|source| source.is_for(wanted)) {
                let source = known.swap_remove(at);
                source.set(wanted.clone());
                self.sources.push(source);
            } else {
                match self.start_source(wanted.clone()) {
                    Ok(source) => self.sources.push(source),
                    Err(error) => {
                        let files = &wanted.lists;
                        tracing::error!("{files} is not read until the next reload: {error}");
                    }
                }
            }
        }
        for source in known {
            self.forget(source.id);
            source.has_ended.store(true, Relaxed);
            source.waker.wake();
        }
    }

    fn start_source(&mut self, wanted: Arc<TargetSource>) -> io::Result<FileSource> {
        let id = self.next_id;
        self.next_id += 1;
        let source = FileSource {
            id,
            wanted: Arc::new(Mutex::new(wanted)),
            has_ended: Arc::default(),
            waker: Waker::new()?,
        };
        let reader = Reader {
            id,
            wanted: source.wanted.clone(),
            has_ended: source.has_ended.clone(),
            waker: source.waker.clone(),
            listings: self.listings.clone(),
            metrics: self.metrics.clone(),
            saved: self.saved.clone(),
            known: BTreeMap::new(),
        };
        self.listings.send_if_modified(|listings| {
            listings.insert(id, None);
            false
        });
        let thread = thread::Builder::new().name("files".into());
        if let Err(error) = thread.spawn(move || reader.run()) {
            self.forget(id);
            return Err(error);
        }
        Ok(source)
    }

    fn forget(&self, id: u64) {
        self.listings.send_if_modified(|listings| {
            listings.remove(&id);
            false
        });
    }

    /// Waits until every file has been read once, but no longer than until `deadline`.
    pub async fn first(&mut self, deadline: Instant) {
        let all = |listings: &Listings| listings.values().all(Option::is_some);
        let all = self.changes.wait_for(all);
        if timeout_at(deadline.into(), all).await.is_err() {
            tracing::warn!(
                "some files of targets are not read yet; their targets join when they are"
            );
        }
    }

    /// Waits until some file lists something else.
    ///
    /// # Errors
    /// Never: the sender lives as long as this.
    pub async fn changed(&mut self) -> Result<(), watch::error::RecvError> {
        self.changes.changed().await
    }

    /// Returns what the files of these sources list now, as far as they were read.
    pub fn listed(&self, wanted: &[Arc<TargetSource>]) -> Listed {
        let listings = self.listings.borrow();
        let of_source = |wanted: &Arc<TargetSource>| {
            let source = self.sources.iter().find(|source| source.is_for(wanted))?;
            let listings = listings.get(&source.id)?.as_ref()?;
            let listed = listings
                .iter()
                .map(|listing| (wanted.clone(), listing.clone()));
            Some(listed.collect::<Vec<_>>())
        };
        wanted.iter().filter_map(of_source).flatten().collect()
    }
}

impl FileSource {
    fn is_for(&self, wanted: &TargetSource) -> bool {
        lock(&self.wanted).is_same(wanted)
    }

    fn set(&self, wanted: Arc<TargetSource>) {
        *lock(&self.wanted) = wanted;
        self.waker.wake();
    }
}

/// What a source's thread works with.
struct Reader {
    id: u64,
    wanted: Arc<Mutex<Arc<TargetSource>>>,
    has_ended: Arc<AtomicBool>,
    waker: Waker,
    listings: watch::Sender<Listings>,
    metrics: Arc<MonitorMetrics>,
    saved: SavedLists,
    known: BTreeMap<PathBuf, FileState>,
}

/// What is known of one file.
#[derive(Default)]
struct FileState {
    /// As it was when it was read last; `None` if it may have changed since without a sign.
    stamp: Option<FileStamp>,
    /// As it was when it could be read last.
    listing: Option<Arc<Listing>>,
    /// What was said of it when it could not.
    said: Option<String>,
    /// What was logged of its invalid entries.
    skipped: Vec<String>,
}

impl Reader {
    fn run(mut self) {
        threads::lower_priority();
        let watch = FileWatch::new();
        if let Err(error) = &watch {
            tracing::warn!(
                "changes of files are noticed by refresh_interval alone: inotify: {error}"
            );
        }
        let watch = watch.ok();
        self.restore();
        let mut last: Option<(Instant, Arc<TargetSource>)> = None;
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
            let rest = wanted.refresh_interval.saturating_sub(at.elapsed());
            let moment = clock::monotonic() + rest.as_nanos() as u64;
            if let Err(error) = wait(&watch, &self.waker, moment) {
                tracing::error!("waiting for changes of files: {error}");
            }
            if !self.has_ended.load(Relaxed) {
                thread::sleep(COLLECT);
            }
            if let Some(watch) = &watch {
                watch.drain();
            }
        }
        let wanted = lock(&self.wanted).clone();
        self.know(&wanted, &[]);
    }

    /// Sets which files there are, and forgets those that are gone.
    fn know(&mut self, wanted: &TargetSource, files: &[PathBuf]) {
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
            && let Some(listing) = self.saved.read(&wanted, &url)
        {
            self.know(&wanted, std::slice::from_ref(&url));
            self.known.entry(url).or_default().listing = Some(Arc::new(listing));
            self.deliver();
        }
    }

    /// Reads the files that have changed, or all, and delivers what they list.
    fn read(&mut self, wanted: &TargetSource, all: bool) {
        let files = match wanted.files() {
            Ok(files) => files,
            Err(error) => {
                self.metrics.files.errors.inc();
                let files = &wanted.lists;
                tracing::warn!("targets of {files} stay as they were: {error}");
                return self.deliver();
            }
        };
        let new = self.read_files(wanted, &files, all);
        self.deliver();
        // Targets do not wait for the disk.
        self.saved.keep(wanted, &files);
        for (file, text) in new {
            self.saved.save(wanted, &file, &text);
        }
    }

    /// Delivers what is known now.
    fn deliver(&self) {
        let listings = self
            .known
            .values()
            .filter_map(|known| known.listing.clone());
        let listings = Some(listings.collect());
        self.listings.send_if_modified(|all| {
            // It is not there any more if a reload removed the source.
            let Some(own) = all.get_mut(&self.id).filter(|own| **own != listings) else {
                return false;
            };
            *own = listings;
            true
        });
    }

    /// Reads the files that have changed, or all. Returns the texts that list something new.
    fn read_files(
        &mut self,
        wanted: &TargetSource,
        files: &[PathBuf],
        all: bool,
    ) -> Vec<(PathBuf, Bytes)> {
        let group = wanted.group();
        self.know(wanted, files);
        let metrics = &self.metrics.files;
        let mut new = Vec::new();
        for file in files {
            let known = self.known.entry(file.clone()).or_default();
            let stamp = stamp(file);
            if !all && stamp.is_some() && known.stamp == stamp {
                continue;
            }
            known.stamp = stamp;
            let mut text = wanted.text(file);
            let mut listing = wanted.read(file, &text);
            let is_flawless = listing.as_ref().is_ok_and(|read| read.skipped.count == 0);
            if !is_flawless && stamp.is_none() && !wanted.is_remote() {
                // It may be half written.
                thread::sleep(COLLECT);
                text = wanted.text(file);
                listing = wanted.read(file, &text);
            }
            let listing = listing.map_err(|errors| errors.to_string());
            let error = listing.as_ref().err().cloned();
            if listing.is_err() && known.listing.is_none() {
                known.listing = self.saved.read(wanted, file).map(Arc::new);
            }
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

impl FileState {
    /// Takes in what was read, and returns whether it differs from what was known. After an error all stays as it was.
    fn take(&mut self, read: Result<Listing, String>) -> bool {
        match read {
            Ok(listing) => {
                if self.said.take().is_some() {
                    let file = listing.file.display();
                    tracing::info!("targets of {file} are up to date again");
                }
                if self.skipped != listing.skipped.reasons {
                    listing.skipped.log();
                    self.skipped.clone_from(&listing.skipped.reasons);
                }
                let is_new = self.listing.as_deref() != Some(&listing);
                if is_new {
                    self.listing = Some(Arc::new(listing));
                }
                return is_new;
            }
            Err(error) => {
                if self.said.as_ref() != Some(&error) {
                    let targets = match self.listing {
                        Some(_) => "targets stay as they were",
                        None => "no targets yet",
                    };
                    tracing::error!("{targets}: {error}");
                    self.said = Some(error);
                }
            }
        }
        false
    }
}

fn lock(wanted: &Mutex<Arc<TargetSource>>) -> std::sync::MutexGuard<'_, Arc<TargetSource>> {
    wanted.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
