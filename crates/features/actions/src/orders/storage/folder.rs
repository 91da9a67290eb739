//! Reads and writes the files of rules. Both may block, so they run on threads of their own.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc},
    time::Duration,
};

use heartprobe_live::maintenance::{Hold, Maintenance};
use heartprobe_os::{supervisor, threads};
use heartprobe_storage::{
    failure_log::{FailureLog, Messages},
    file::{remove, replace},
    unread,
};

use super::hold::{decided, write_decision};

/// How often the files of the hold are polled.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

const MESSAGES: Messages = Messages {
    failure: "cannot write to",
    advice: "trying again",
    recovery: "the orders of actions are saved again",
};

/// The content of the files of rules, by name.
pub(super) type Files = BTreeMap<Arc<str>, Vec<u8>>;

#[derive(Debug, Default)]
pub(super) struct StorageState {
    /// The pending content by file name. Empty content removes the file.
    changed: Mutex<Files>,
    /// Dropped when all that is pending has been written, or has failed.
    flushed: Mutex<Option<mpsc::Sender<()>>>,
}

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

    let error = match fs::create_dir_all(folder).map(|()| fs::read_dir(folder)) {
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

/// Reads the files of all rules. Blocks until their folder can be listed, so that it stays unread.
pub(super) fn read_files(folder: &Path) -> Files {
    let mut entries = list_files(folder).inspect_err(|error| {
        let path = folder.display();
        tracing::warn!(%path, "cannot list {path}: {error}; rules on verdicts wait until that succeeds");
    });
    while entries.is_err() {
        threads::sleep(CHECK_INTERVAL);
        entries = list_files(folder);
    }
    let files = entries.into_iter().flatten().filter_map(|entry| {
        let path = entry.path();
        let name = entry.file_name();
        let name = name.to_str()?;
        // A kill has left it. The files of the hold stay, because a command may be writing one.
        if name.contains(".json.") && path.extension().is_some_and(|suffix| suffix == "new") {
            let _ = fs::remove_file(&path);
        }
        let name = name.strip_suffix(".json")?;
        let content = fs::read(&path).inspect_err(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                let _ = unread::set_aside(&path);
                let path = path.display();
                tracing::warn!(%path, "cannot read {path}: {error}; its rule starts without what it did before");
            }
        });
        Some((name.into(), content.ok()?))
    });
    files.collect()
}

impl StorageState {
    pub(super) fn flushed(&self) -> MutexGuard<'_, Option<mpsc::Sender<()>>> {
        self.flushed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn changed(&self) -> MutexGuard<'_, Files> {
        self.changed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes what has changed. What cannot be written is kept for the next time, unless it has changed again.
    pub(super) fn write_changed(&self, folder: &Path) -> io::Result<()> {
        let _flushed = self.flushed().take();
        // The queue must stay in place until the stored orders have been merged into it.
        if unread::late_in(folder).is_some() {
            return Ok(());
        }
        let changed = std::mem::take(&mut *self.changed());
        let mut result = Ok(());
        // Finished orders must reach `RULE.later.json` before they leave `RULE.json`.
        for (name, orders) in changed.into_iter().rev() {
            if result.is_err() && self.changed().contains_key(&later(&name)) {
                self.changed().entry(name).or_insert(orders);
                continue;
            }
            let file = file(folder, &name);
            let written = match &*orders {
                [] => remove(&file),
                orders => replace(&file, orders),
            };
            if let Err(error) = written {
                self.changed().entry(name).or_insert(orders);
                result = Err(error);
            }
        }
        result
    }

    /// Writes what has changed, and follows whether actions are held, until the storage is closed.
    pub(super) fn follow(
        &self,
        folder: &Path,
        maintenance: &Maintenance,
        woken: &mpsc::Receiver<()>,
    ) {
        let failures = FailureLog::new(&MESSAGES);
        let mut saved = Hold::default();
        loop {
            let is_closed = supervisor::receive(woken, CHECK_INTERVAL)
                == Err(mpsc::RecvTimeoutError::Disconnected);
            failures.record(folder, &self.write_changed(folder));
            let own = decided(folder);
            maintenance.set_hold(own);
            let hold = maintenance.hold();
            // The operator of another monitor has decided. If it cannot be written, it is tried again.
            if hold != own && hold != saved && write_decision(folder, hold).is_ok() {
                saved = hold;
            }
            if is_closed {
                return;
            }
        }
    }
}

#[test]
fn finished_orders_stay_in_the_main_file_until_the_second_one_has_them() {
    let storage = tempfile::tempdir().unwrap();
    let state = StorageState::default();
    let folder = storage.path();
    let [main, later] = ["page", "page.later"].map(|name| file(folder, name));
    fs::write(&main, "finished").unwrap();
    fs::create_dir(&later).unwrap();
    let moved = [("page", Vec::new()), ("page.later", b"finished".to_vec())];
    state.changed().extend(moved.map(|(name, content)| (name.into(), content)));
    state.write_changed(folder).unwrap_err();
    assert!(main.exists());
    fs::remove_dir(&later).unwrap();
    state.write_changed(folder).unwrap();
    assert!(!main.exists() && later.is_file());
}
