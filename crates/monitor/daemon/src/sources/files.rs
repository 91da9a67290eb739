//! Follows files, web servers and DNS names that list targets. Each has a thread of its own: a disk or a server that hangs holds up
//! nobody else. The last valid lists outlive a restart.

mod earlier;
mod reader;
mod settling;

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Instant,
};

use heartprobe_config::{Listing, TargetSource};
use heartprobe_fleet::{Fleet, UnreadList};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::udp::Waker;
use heartprobe_os::supervisor::{self, Duty};
use tokio::{sync::watch, time::timeout_at};

use self::{earlier::EarlierLists, reader::Reader};
use super::saved_lists::SavedLists;

/// What is known of each source, by its id.
type Listings = BTreeMap<u64, SourceState>;

/// What a source lists now.
#[derive(Debug, Default, PartialEq)]
struct SourceState {
    listings: Vec<Arc<Listing>>,
    progress: ReadProgress,
}

/// How far a source has come with its first reading.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum ReadProgress {
    /// The first attempt is in progress.
    #[default]
    Loading,
    /// Some of its lists have never been valid.
    Failed,
    /// All its lists have been read once. A file that appears later has no targets to lose.
    Complete,
}

/// What all sources list.
#[derive(Debug, Default)]
pub struct Listed {
    /// Each list with the source that says how its targets are probed.
    pub lists: Vec<(Arc<TargetSource>, Arc<Listing>)>,
    /// The sources whose targets are unknown.
    pub unread: Arc<[UnreadList]>,
}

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
        let mut files = Self { sources: Vec::new(), next_id: 0, listings, changes, metrics, saved };
        files.follow(wanted);
        files
    }

    /// Follows these sources from now on, and no others. What was read of one that stays remains until it has been read again.
    pub fn follow(&mut self, wanted: &[Arc<TargetSource>]) {
        self.saved.set_followed(wanted);
        let mut known = BTreeMap::<_, Vec<_>>::new();
        for source in self.sources.drain(..).rev() {
            known.entry(source.wanted_id()).or_default().push(source);
        }
        for wanted in wanted {
            if let Some(source) = known.get_mut(&wanted.id()).and_then(Vec::pop) {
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
        for source in known.into_values().flatten() {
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
            emptied: None,
            is_complete: false,
            renamed: BTreeSet::new(),
        };
        self.listings.send_if_modified(|listings| {
            listings.insert(id, SourceState::default());
            false
        });
        if let Err(error) = supervisor::spawn("files", Duty::Auxiliary, move || reader.run()) {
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

    /// Waits until every source has been tried once, but no longer than until `deadline`.
    pub async fn first(&mut self, deadline: Instant) {
        let is_tried = |state: &SourceState| state.progress != ReadProgress::Loading;
        let all = self.changes.wait_for(|all| all.values().all(is_tried));
        // `listed` names the sources that are late.
        let _ = timeout_at(deadline.into(), all).await;
    }

    /// Waits until some file lists something else.
    ///
    /// # Errors
    /// Never: the sender lives as long as this.
    pub async fn changed(&mut self) -> Result<(), watch::error::RecvError> {
        self.changes.changed().await
    }

    /// Returns what these sources list now. `current` is the fleet that was made from the lists `before`. Until a source is
    /// complete, the lists that it replaces stay.
    pub fn listed(&self, wanted: &[Arc<TargetSource>], current: &Fleet, before: &Listed) -> Listed {
        let states = self.listings.borrow();
        let mut lists = Vec::new();
        let mut unread = Vec::new();
        let loading = SourceState::default();
        // In reverse, so that the first of two equal sources counts.
        let followed = self.sources.iter().rev();
        let followed: BTreeMap<_, _> =
            followed.map(|source| (source.wanted_id(), source.id)).collect();
        let groups = LazyCell::new(|| group_progress(current));
        let at_start = current.groups.is_empty().then_some(ReadProgress::Loading);
        let earlier = LazyCell::new(|| EarlierLists::new(before, wanted));
        for source in wanted {
            let state = followed.get(&source.id()).and_then(|id| states.get(id));
            let state = state.unwrap_or(&loading);
            let mut listings = state.listings.clone();
            if state.progress != ReadProgress::Complete {
                for index in earlier.replaced_by(source) {
                    let (_, listing) = &before.lists[index];
                    if listings.iter().all(|read| read.file != listing.file) {
                        listings.push(listing.clone());
                    }
                }
                unread.extend(unread_list(
                    source,
                    state.progress,
                    groups.get(source.group()).copied().or(at_start),
                ));
            }
            lists.extend(listings.into_iter().map(|listing| (source.clone(), listing)));
        }
        let unread = unread.into();
        Listed { lists, unread }
    }
}

/// Returns how far the lists of each group of a fleet were read.
fn group_progress(fleet: &Fleet) -> BTreeMap<&str, ReadProgress> {
    let groups = fleet.groups.iter().filter(|group| !group.gone);
    let mut groups: BTreeMap<_, _> =
        groups.map(|group| (&*group.name, ReadProgress::Complete)).collect();
    for (is_loading, progress) in [(false, ReadProgress::Failed), (true, ReadProgress::Loading)] {
        let lists = fleet.unread.iter().filter(|list| list.is_loading == is_loading);
        groups.extend(lists.map(|list| (&*list.group, progress)));
    }
    groups
}

/// Describes an incomplete source, unless a reload has added it to a complete group: that group has lost no target.
fn unread_list(
    source: &TargetSource,
    progress: ReadProgress,
    of_group: Option<ReadProgress>,
) -> Option<UnreadList> {
    let is_starting = of_group == Some(ReadProgress::Loading);
    (of_group != Some(ReadProgress::Complete)).then(|| UnreadList {
        group: source.group().into(),
        source: source.lists.to_string(),
        is_loading: is_starting && progress == ReadProgress::Loading,
    })
}

impl FileSource {
    fn wanted_id(&self) -> String {
        lock(&self.wanted).id()
    }

    fn set(&self, wanted: Arc<TargetSource>) {
        *lock(&self.wanted) = wanted;
        self.waker.wake();
    }
}

fn lock(wanted: &Mutex<Arc<TargetSource>>) -> std::sync::MutexGuard<'_, Arc<TargetSource>> {
    wanted.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests;
