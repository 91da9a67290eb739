//! Keeps the last valid lists of targets on disk: after a restart a file may have an error, and a server may be down.

mod compat;

use std::{
    collections::HashSet,
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, Ordering::Relaxed},
        mpsc,
    },
};

use heartprobe_config::{Listing, TargetSource};
use heartprobe_os::{hang::HangDetector, threads};
use heartprobe_storage::{
    disk::DISK_TIMEOUT,
    failure_log::{FailureLog, Messages},
    file::replace,
};
use ring::digest::{SHA256, digest};

use super::emptied::EmptiedLists;

const MESSAGES: Messages = Messages {
    failure: "cannot save lists of targets in",
    advice: "one that is invalid after a restart has no targets. Choose another folder with --storage.path",
    recovery: "lists of targets are saved again",
};

/// The folder of these lists. The name of each begins with that of its source.
#[derive(Clone, Debug)]
pub struct SavedLists {
    folder: Arc<Path>,
    /// The names of the sources that the monitor follows.
    sources: Arc<Mutex<HashSet<String>>>,
    failures: Arc<FailureLog>,
    is_damage_logged: Arc<AtomicBool>,
    /// Alive while the last read of [`Self::read_in_time`] hangs.
    late_read: Weak<()>,
    /// Whether a read has been given up, so that it should be tried again soon.
    pub has_given_up: bool,
}

impl SavedLists {
    /// Keeps them in `folder`, which is created when it is needed.
    pub fn new(folder: &Path) -> Self {
        Self {
            folder: folder.into(),
            sources: Arc::default(),
            failures: Arc::new(FailureLog::new(&MESSAGES)),
            is_damage_logged: Arc::default(),
            late_read: Weak::new(),
            has_given_up: false,
        }
    }

    /// Returns what a file or a server listed when it was valid last; `None`: nothing is known. The first damage is logged.
    pub fn read(&self, source: &TargetSource, list: &Path) -> Option<Listing> {
        let file = self.folder.join(list_name(source, list));
        let text = fs::read(&file).ok()?;
        let listing = source.read(list, &Ok(text.into())).ok();
        if listing.is_none() && !self.is_damage_logged.swap(true, Relaxed) {
            tracing::warn!(path = %file.display(),
                "{} is damaged: the targets that it had saved are not probed until their source can be read again",
                file.display()
            );
        }
        listing
    }

    /// Works like [`Self::read`], but gives up on a disk that hangs, so that the server is asked.
    /// The copy needs no protection, because only a newer valid list replaces it.
    pub fn read_in_time(&mut self, source: &Arc<TargetSource>, list: &Path) -> Option<Listing> {
        // Otherwise each retry of a failed list would leave another thread behind.
        if self.late_read.strong_count() > 0 {
            self.has_given_up = true;
            return None;
        }
        let saved = self.clone();
        let source = source.clone();
        let list = list.to_owned();
        let detector = HangDetector::default();
        let (done, result) = mpsc::channel();
        let running = Arc::new(());
        let this_read = Arc::downgrade(&running);
        let read = move || drop((done.send(saved.read(&source, &list)), running));
        threads::spawn("saved-lists", detector.observe(read)).ok()?;
        detector.receive(&result, DISK_TIMEOUT).unwrap_or_else(|| {
            self.late_read = this_read;
            self.has_given_up = true;
            None
        })
    }

    /// Saves the text of a valid list.
    pub fn save(&self, source: &TargetSource, list: &Path, text: &[u8]) {
        let file = self.folder.join(list_name(source, list));
        self.failures.record(&self.folder, &replace(&file, text));
    }

    /// Returns which lists of a source had targets in the last run. `empty` are those without any now.
    pub fn read_emptied<'a>(
        &self,
        source: &TargetSource,
        empty: impl Iterator<Item = &'a PathBuf>,
    ) -> EmptiedLists {
        let json = fs::read(self.folder.join(emptied_name(source))).unwrap_or_default();
        let lists = serde_json::from_slice(&json);
        let mut lists = lists.unwrap_or_else(|_| self.infer_emptied(source, empty));
        compat::rename_web_list(&mut lists, source);
        lists
    }

    /// Saves what [`Self::read_emptied`] returns.
    pub fn save_emptied(&self, source: &TargetSource, lists: &EmptiedLists) {
        let file = self.folder.join(emptied_name(source));
        let json = serde_json::to_vec(lists).map_err(Into::into);
        self.failures.record(&self.folder, &json.and_then(|json| replace(&file, &json)));
    }

    /// Removes the saved lists of a source, except `lists`. A file that is deleted and later recreated must not bring back its
    /// old targets.
    pub fn keep(&self, source: &TargetSource, lists: &[PathBuf]) {
        let of_source = source_name(source);
        let kept = lists.iter().map(|list| list_name(source, list));
        let kept: HashSet<_> = kept.chain([emptied_name(source)]).collect();
        self.remove(|name| name.starts_with(&of_source) && !kept.contains(name));
    }

    /// Sets the sources whose lists [`Self::remove_unfollowed`] keeps. It does not use the disk.
    pub fn set_followed(&self, sources: &[Arc<TargetSource>]) {
        *self.sources() = sources.iter().map(|source| source_name(source)).collect();
    }

    /// Removes the lists of all other sources. It asks again for each file, because a reload may
    /// bring a source back while the disk is slow.
    pub fn remove_unfollowed(&self) {
        self.remove(|name| {
            let source = name.split(['-', '.']).next().unwrap_or_default();
            !self.sources().contains(source)
        });
    }

    fn sources(&self) -> MutexGuard<'_, HashSet<String>> {
        self.sources.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn remove(&self, is_old: impl Fn(&str) -> bool) {
        let files = fs::read_dir(&self.folder).into_iter().flatten().flatten();
        for file in files.filter(|file| is_old(&file.file_name().to_string_lossy())) {
            // It is tried again at the next start.
            let _ = fs::remove_file(file.path());
        }
    }
}

fn source_name(source: &TargetSource) -> String {
    hash(&source.id())
}

fn emptied_name(source: &TargetSource) -> String {
    format!("{}.emptied", source_name(source))
}

fn list_name(source: &TargetSource, list: &Path) -> String {
    let list = hash(&source.private_url().unwrap_or_else(|| list.to_string_lossy().into()));
    format!("{}-{list}.json", source_name(source))
}

fn hash(text: &str) -> String {
    let mut hash = [0; 16];
    hash.copy_from_slice(&digest(&SHA256, text.as_bytes()).as_ref()[..16]);
    format!("{:032x}", u128::from_be_bytes(hash))
}
