//! Reads and writes the files of rules. Both may block, so they run on the thread of their saver.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_live::maintenance::Hold;
use heartprobe_os::threads;
use heartprobe_storage::{
    Owner,
    file::{StateFile, create_folder},
    patches::{self, PatchedFile},
};

use super::{hold::decided, rule_files::salvage};

/// How often a disk that fails is tried again.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub(super) const FOLDER: StateFile = StateFile {
    name: "",
    content: "progress of actions",
    loss: "its rule may repeat what it did before",
};

/// The content of the files of rules, by name.
pub(super) type Files = BTreeMap<Arc<str>, Vec<u8>>;

/// The pending content by file name. Empty content removes the file.
#[derive(Clone, Debug, Default)]
pub(super) struct ChangedFiles(Arc<Mutex<Files>>);

pub(super) fn file(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{name}.json"))
}

/// Returns the name of the file for a rule's older finished orders.
pub(super) fn later(name: &str) -> Arc<str> {
    format!("{name}.later").into()
}

/// Lists the folder of all rules, and creates it if necessary. Fails only if the folder may hold
/// orders: a monitor without a usable folder must still act.
pub(super) fn list_files(folder: &Path) -> io::Result<Vec<fs::DirEntry>> {
    use io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};

    let error = match create_folder(folder).map(|()| fs::read_dir(folder)) {
        // A wrong owner lasts, unlike the errors of a disk.
        Ok(Err(error)) if error.kind() == PermissionDenied => error,
        Ok(entries) => return entries?.collect(),
        Err(error) => error,
    };
    if let Err(cause) = fs::metadata(folder)
        && !matches!(cause.kind(), NotFound | NotADirectory | PermissionDenied)
    {
        return Err(cause);
    }
    tracing::warn!(
        "cannot create {}: {error}; after a restart actions start from scratch. Choose another folder with --storage.path",
        folder.display()
    );
    Ok(Vec::new())
}

/// What the last run has left.
#[derive(Default)]
pub(super) struct StoredFiles {
    pub files: Files,
    /// What was readable in the damaged files, which have been set aside.
    pub salvaged: Files,
    pub hold: Hold,
}

/// Reads the files of all rules. Blocks until their folder can be listed, so that it stays unread.
pub(super) fn read_files(folder: &Path) -> StoredFiles {
    let mut entries = list_files(folder).inspect_err(|error| {
        let path = folder.display();
        tracing::warn!(%path, "cannot list {path}: {error}; rules on verdicts wait until that succeeds");
    });
    while entries.is_err() {
        threads::sleep(RETRY_INTERVAL);
        entries = list_files(folder);
    }
    let mut stored = StoredFiles { hold: decided(folder), ..StoredFiles::default() };
    for entry in entries.into_iter().flatten() {
        let path = entry.path();
        let name = entry.file_name();
        let name = name.to_string_lossy();
        // A kill has left it. The files of the hold stay, because a command may be writing one.
        if name.contains(".json.") && path.extension().is_some_and(|suffix| suffix == "new") {
            let _ = fs::remove_file(&path);
        }
        let Some(name) = name.strip_suffix(".json") else { continue };
        let Some(content) = FOLDER.read(&path) else { continue };
        let content = patches::apply(&FOLDER, &path, content);
        if let Some((error, readable)) = salvage(name, &content) {
            FOLDER.reject(&path, &error);
            stored.salvaged.insert(name.into(), readable);
        } else {
            stored.files.insert(name.into(), content);
        }
    }
    stored
}

impl ChangedFiles {
    pub(super) fn changed(&self) -> MutexGuard<'_, Files> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes the files that have changed.
pub(super) struct FolderWriter {
    pending: ChangedFiles,
    /// The files that were written lately, by name.
    recent: BTreeMap<Arc<str>, PatchedFile>,
}

impl FolderWriter {
    pub(super) const fn new(pending: ChangedFiles) -> Self {
        Self { pending, recent: BTreeMap::new() }
    }
}

impl Owner for FolderWriter {
    type Stored = StoredFiles;

    const IS_URGENT: bool = true;

    /// What cannot be written is kept for the next time, unless it has changed again.
    fn save(&mut self, folder: &Path, is_last: bool) -> io::Result<()> {
        let changed = std::mem::take(&mut *self.pending.changed());
        let mut result = Ok(());
        // Finished orders must reach `RULE.later.json` before they leave `RULE.json`.
        for (name, orders) in changed.into_iter().rev() {
            if result.is_err() && self.pending.changed().contains_key(&later(&name)) {
                self.pending.changed().entry(name).or_insert(orders);
                continue;
            }
            let writer = self.recent.entry(name.clone());
            let writer = writer.or_insert_with(|| PatchedFile::new(file(folder, &name)));
            if let Err(error) = writer.write(String::from_utf8_lossy(&orders).into_owned()) {
                self.pending.changed().entry(name).or_insert(orders);
                result = Err(error);
            }
        }
        for writer in self.recent.values_mut() {
            result = result.and(writer.settle(is_last));
        }
        self.recent.retain(|_, writer| !writer.is_idle());
        result
    }

    fn pause(&self, _took: Duration) -> Duration {
        RETRY_INTERVAL
    }
}

#[test]
fn finished_orders_stay_in_the_main_file_until_the_second_one_has_them() {
    let storage = tempfile::tempdir().unwrap();
    let mut state = FolderWriter::new(ChangedFiles::default());
    let folder = storage.path();
    let [main, later] = ["page", "page.later"].map(|name| file(folder, name));
    fs::write(&main, "finished").unwrap();
    fs::create_dir(&later).unwrap();
    let moved = [("page", Vec::new()), ("page.later", b"finished".to_vec())];
    state.pending.changed().extend(moved.map(|(name, content)| (name.into(), content)));
    state.save(folder, false).unwrap_err();
    assert!(main.exists());
    fs::remove_dir(&later).unwrap();
    state.save(folder, false).unwrap();
    assert!(!main.exists() && later.is_file());
}
