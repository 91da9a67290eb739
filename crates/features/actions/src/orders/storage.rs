//! What actions keep over a restart: the orders of each rule, and whether the operator holds all actions.

mod folder;
mod hold;
mod removed;
mod rule_files;
#[cfg(test)]
mod tests;

use std::{
    collections::HashMap,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_live::maintenance::Maintenance;
use heartprobe_storage::{Reading, Saver};

pub use self::hold::hold;
use self::{
    folder::{ChangedFiles, FOLDER, Files, FolderWriter, later, read_files},
    rule_files::{LaterFile, StoredOrders},
};
pub(crate) use self::{
    hold::keep_hold,
    removed::{warn_of_removed, warn_of_unended},
};
use crate::{ActionRule, orders::shared_orders::TargetOrders};

/// How long the end of the monitor waits for the last orders to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a new action waits until its order is on disk.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The folder of all rules. A disk that hangs delays actions only once, for [`FLUSH_TIMEOUT`].
pub struct ActionStorage {
    /// Whether actions are held, also by operators of other monitors.
    maintenance: Arc<Maintenance>,
    changed: ChangedFiles,
    /// It becomes the `saver` once the folder is read.
    reading: Option<Reading<FolderWriter>>,
    saver: Option<Saver>,
    /// The latest content of each file, so that a reload does not wait for the disk.
    files: Mutex<Files>,
    /// What the second file of each running rule holds.
    later_files: Mutex<HashMap<Arc<str>, LaterFile>>,
}

impl Drop for ActionStorage {
    fn drop(&mut self) {
        if let Some(saver) = &self.saver {
            saver.close_blocking(CLOSE_TIMEOUT);
        }
    }
}

impl ActionStorage {
    /// Opens the folder for actions below the monitor's `folder`, and creates it if it does not exist.
    /// If the disk hangs, it returns before the folder [is read](Self::is_read).
    pub fn open(folder: &Path, maintenance: Arc<Maintenance>) -> Self {
        let reading = Saver::open(FOLDER, &folder.join("actions"), read_files);
        let mut storage = Self::new(reading.wait_blocking(), maintenance);
        storage.finish_reading(|_| {});
        storage
    }

    fn new(reading: Reading<FolderWriter>, maintenance: Arc<Maintenance>) -> Self {
        Self {
            maintenance,
            changed: ChangedFiles::default(),
            reading: Some(reading),
            saver: None,
            files: Mutex::default(),
            later_files: Mutex::default(),
        }
    }

    /// Returns whether the orders and the hold of the last run are known.
    pub(crate) const fn is_read(&self) -> bool {
        self.saver.is_some()
    }

    /// Takes in the folder if its read has ended. Returns whether that has just happened.
    /// Orders that were queued meanwhile lack the stored ones, so `merge` must write them again.
    pub(crate) fn finish_reading(&mut self, merge: impl FnOnce(&Self)) -> bool {
        let Some(stored) = self.reading.as_mut().and_then(Reading::take) else {
            return false;
        };
        self.maintenance.set_hold(stored.hold);
        self.changed.changed().retain(|name, _| !stored.files.contains_key(name));
        self.files().extend(stored.files);
        for (name, orders) in stored.salvaged {
            self.write(name, orders);
        }
        merge(self);
        self.saver = self
            .reading
            .take()
            .map(|reading| reading.keep(FolderWriter::new(self.changed.clone())));
        true
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether an operator holds all actions.
    pub fn is_held(&self) -> bool {
        self.maintenance.hold().is_held
    }

    fn later_files(&self) -> MutexGuard<'_, HashMap<Arc<str>, LaterFile>> {
        self.later_files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn stored(&self, rule: &str) -> StoredOrders {
        let main = self.read(rule);
        let later = self.read(&later(rule));
        StoredOrders::parse(main.as_deref(), later.as_deref())
    }

    /// Returns the saved orders of a rule.
    pub(crate) fn read_orders(&self, rule: &str) -> Vec<TargetOrders> {
        let stored = self.stored(rule);
        self.later_files().insert(rule.into(), stored.later);
        stored.orders
    }

    /// Replaces the orders that are saved under this name, without waiting for the disk.
    pub(crate) fn write_orders(&self, name: Arc<str>, orders: &[TargetOrders]) {
        let mut later_file = self.later_files().remove(&name).unwrap_or_default();
        let (main, changed) = later_file.divide(orders);
        if !orders.is_empty() {
            self.later_files().insert(name.clone(), later_file);
        }
        if let Some(content) = changed {
            self.write(later(&name), content);
        }
        self.write(name, main);
    }

    /// Removes the files of rules that were removed while the monitor was stopped, unless they have
    /// something left to end.
    pub(crate) fn remove_finished_rules(&self, rules: &[Arc<ActionRule>]) {
        let files: Vec<_> = self.files().keys().cloned().collect();
        for name in files.iter().map(|file| file.trim_end_matches(".later")) {
            if name.contains('.') || rules.iter().any(|rule| *rule.name == *name) {
                continue;
            }
            let stored = self.stored(name);
            if stored.orders.iter().all(TargetOrders::is_done) {
                self.write_orders(name.into(), &[]);
            }
        }
    }

    /// Waits until the pending orders are written, unless the last flush still hangs.
    pub(crate) fn flush(&self) {
        if let Some(saver) = &self.saver {
            saver.flush(FLUSH_TIMEOUT);
        }
    }

    /// Returns what was written for a rule last, if there is anything.
    pub fn read(&self, rule: &str) -> Option<Vec<u8>> {
        let orders = self.files().get(rule).cloned();
        orders.filter(|orders| !orders.is_empty())
    }

    /// Has orders written at once to the file with this name, without waiting for that. Without orders it is removed.
    pub fn write(&self, name: Arc<str>, orders: Vec<u8>) {
        if orders.is_empty() {
            self.files().remove(&name);
        } else {
            self.files().insert(name.clone(), orders.clone());
        }
        self.changed.changed().insert(name, orders);
        if let Some(saver) = &self.saver {
            saver.wake();
        }
    }
}
