//! Keeps the last valid lists of targets on disk: after a restart a file may have an error, and a server may be down.

mod compat;

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak, mpsc},
    time::Duration,
};

use heartprobe_config::{Listing, TargetSource};
use heartprobe_os::{hang::HangDetector, threads};
use heartprobe_storage::{
    Owner, Saver,
    disk::DISK_TIMEOUT,
    faults,
    file::{self, StateFile},
};
use hyper::body::Bytes;
use ring::digest::{SHA256, digest};

use super::emptied::EmptiedLists;

const FOLDER: StateFile = StateFile {
    name: "",
    content: "target lists",
    loss: "the targets that it had saved are not probed until their source can be read again",
};

/// The folder of these lists. The name of each begins with that of its source.
#[derive(Clone, Debug)]
pub struct SavedLists {
    folder: Arc<Path>,
    changes: ListChanges,
    saver: Arc<Saver>,
    /// Alive while the last read of [`Self::read_in_time`] hangs.
    late_read: Weak<()>,
    /// Whether a read has been given up, so that it should be tried again soon.
    pub has_given_up: bool,
}

impl SavedLists {
    /// Keeps them in `folder`, which is created when it is needed.
    pub fn new(folder: &Path) -> Self {
        let changes = ListChanges::default();
        // Sources read their lists only when they need them.
        let saver = Saver::open(FOLDER, folder, |_| ()).keep(changes.clone()).into();
        Self { folder: folder.into(), changes, saver, late_read: Weak::new(), has_given_up: false }
    }

    /// Returns what a file or a server listed when it was valid last; `None`: nothing is known. Damage is reported.
    pub fn read(&self, source: &TargetSource, list: &Path) -> Option<Listing> {
        let file = self.folder.join(list_name(source, list));
        let text = read_if_present(&file)?;
        let listing = source.read(list, &Ok(text.into())).ok();
        if listing.is_none() {
            report_loss(&file, "is damaged");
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
    pub fn save(&self, source: &TargetSource, list: &Path, text: Bytes) {
        self.write(list_name(source, list), text);
    }

    fn write(&self, name: String, content: Bytes) {
        self.changes.lock().unsaved.insert(name, content);
        self.saver.wake();
    }

    /// Returns which lists of a source had targets in the last run. `empty` are those without any now.
    pub fn read_emptied<'a>(
        &self,
        source: &TargetSource,
        empty: impl Iterator<Item = &'a PathBuf>,
    ) -> EmptiedLists {
        let json = read_if_present(&self.folder.join(emptied_name(source))).unwrap_or_default();
        let lists = serde_json::from_slice(&json);
        let mut lists = lists.unwrap_or_else(|_| self.infer_emptied(source, empty));
        compat::rename_web_list(&mut lists, source);
        lists
    }

    /// Saves what [`Self::read_emptied`] returns.
    pub fn save_emptied(&self, source: &TargetSource, lists: &EmptiedLists) {
        // Names and times always have a JSON form.
        let json = serde_json::to_vec(lists).unwrap_or_default();
        self.write(emptied_name(source), json.into());
    }

    /// Removes the saved lists of a source, except `lists`. A file that is deleted and later recreated must not bring back its
    /// old targets.
    pub fn keep<'a>(&self, source: &TargetSource, lists: impl Iterator<Item = &'a PathBuf>) {
        let kept = lists.map(|list| list_name(source, list));
        let kept = Some(kept.chain([emptied_name(source)]).collect());
        let mut changes = self.changes.lock();
        if let Some(known) = changes.sources.get_mut(&source_name(source))
            && *known != kept
        {
            *known = kept;
            changes.has_old_files = true;
            self.saver.wake();
        }
    }

    /// Removes the saved lists of all sources but these.
    pub fn set_followed(&self, sources: &[Arc<TargetSource>]) {
        let mut changes = self.changes.lock();
        let names: HashSet<_> = sources.iter().map(|source| source_name(source)).collect();
        changes.sources.retain(|name, _| names.contains(name));
        for name in names {
            changes.sources.entry(name).or_default();
        }
        changes.has_old_files = true;
        self.saver.wake();
    }
}

/// What the folder has yet to follow.
#[derive(Clone, Debug, Default)]
struct ListChanges(Arc<Mutex<Changes>>);

#[derive(Debug, Default)]
struct Changes {
    /// The names of the sources that the monitor follows, each with its files once they are known.
    sources: HashMap<String, Option<HashSet<String>>>,
    /// The new content, by file name.
    unsaved: BTreeMap<String, Bytes>,
    has_old_files: bool,
}

impl ListChanges {
    fn lock(&self) -> MutexGuard<'_, Changes> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ask for each file, because a reload may bring a source back while the disk is slow.
    fn is_wanted(&self, name: &str) -> bool {
        let source = name.split(['-', '.']).next().unwrap_or_default();
        let changes = self.lock();
        let files = changes.sources.get(source);
        files.is_some_and(|files| files.as_ref().is_none_or(|files| files.contains(name)))
    }
}

impl Owner for ListChanges {
    type Stored = ();

    fn save(&mut self, folder: &Path, _is_last: bool) -> io::Result<()> {
        if std::mem::take(&mut self.lock().has_old_files) {
            for file in fs::read_dir(folder).into_iter().flatten().flatten() {
                if !self.is_wanted(&file.file_name().to_string_lossy()) {
                    // It is tried again at the next start.
                    let _ = fs::remove_file(file.path());
                }
            }
        }
        let unsaved = std::mem::take(&mut self.lock().unsaved);
        let mut result = Ok(());
        for (name, content) in unsaved {
            if self.is_wanted(&name)
                && let Err(error) = file::replace(&folder.join(&name), &content)
            {
                self.lock().unsaved.entry(name).or_insert(content);
                result = Err(error);
            }
        }
        result
    }

    fn pause(&self, _took: Duration) -> Duration {
        Duration::from_secs(5)
    }
}

/// Reads a file, and reports one that exists but cannot be read.
fn read_if_present(file: &Path) -> Option<Vec<u8>> {
    file.symlink_metadata().ok()?;
    match fs::read(file) {
        Ok(content) => return Some(content),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => report_loss(file, &format!("cannot be read ({error})")),
    }
    None
}

/// The file is not set aside, because the saver may have replaced it with a valid list meanwhile.
fn report_loss(file: &Path, fault: &str) {
    if faults::report_loss(file, FOLDER.content) {
        let path = file.display();
        tracing::warn!(%path, "{path} {fault}: {}", FOLDER.loss);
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

#[test]
fn unreadable_list_is_a_loss_and_a_missing_one_is_not() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("list.json");
    assert_eq!(read_if_present(&file), None);
    assert_eq!(faults::lost(folder.path()), None);
    fs::create_dir(&file).unwrap();
    assert_eq!(read_if_present(&file), None);
    assert!(faults::lost(folder.path()).unwrap().contains("target lists"));
}
