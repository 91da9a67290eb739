//! What actions keep over a restart: the orders of each rule, and whether the operator holds all actions.

mod folder;
mod hold;
mod removed;
mod rule_files;
#[cfg(test)]
mod tests;

use std::{
    collections::HashMap,
    io,
    path::Path,
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc},
    time::Duration,
};

use heartprobe_feature::worker::Worker;
use heartprobe_live::maintenance::{Hold, Maintenance};
use heartprobe_os::supervisor;
use heartprobe_storage::reading::Reading;

pub use self::hold::hold;
use self::{
    folder::{Files, StorageState, later, read_files},
    hold::decided,
    rule_files::{LaterFile, StoredOrders},
};
pub(crate) use self::{
    hold::save_hold,
    removed::{warn_of_removed, warn_of_unended},
};
use crate::{ActionRule, orders::shared_orders::TargetOrders};

/// How long the end of the monitor waits for the last orders to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a new action waits until its order is on disk.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// The folder of all rules. A thread of its own writes to it: a disk that hangs delays
/// actions only once, for [`FLUSH_TIMEOUT`].
#[derive(Debug)]
pub struct ActionStorage {
    /// Whether actions are held, also by operators of other monitors.
    maintenance: Arc<Maintenance>,
    shared: Arc<StorageState>,
    /// Each message wakes the thread. It writes the remaining changes when it is dropped.
    writer: Worker<()>,
    /// Closes when the last flush has ended.
    flush: Option<mpsc::Receiver<()>>,
    /// The latest content of each file, so that a reload does not wait for the disk.
    files: Mutex<Files>,
    /// What the second file of each running rule holds.
    later_files: Mutex<HashMap<Arc<str>, LaterFile>>,
    reading: Reading<(Files, Hold)>,
}

impl ActionStorage {
    /// Opens the folder for actions below the monitor's `folder`, and creates it if it does not exist.
    /// If the disk hangs, it returns before the folder [is read](Self::is_read).
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn open(folder: &Path, maintenance: Arc<Maintenance>) -> io::Result<Self> {
        let folder = folder.join("actions");
        let owned_folder = folder.clone();
        let mut reading = Reading::start_blocking(vec![folder.clone()], move || {
            (read_files(&owned_folder), decided(&owned_folder))
        });
        let files = reading.poll(|(files, hold)| {
            maintenance.set_hold(hold);
            files
        });
        let shared = Arc::new(StorageState::default());

        let owned_folder = folder;
        let state = shared.clone();
        let decisions = maintenance.clone();
        let writer = Worker::start("action-storage", CLOSE_TIMEOUT, move |woken| {
            state.follow(&owned_folder, &decisions, &woken);
        })?;
        Ok(Self {
            maintenance,
            shared,
            writer,
            flush: None,
            files: Mutex::new(files.unwrap_or_default()),
            later_files: Mutex::default(),
            reading,
        })
    }

    /// Returns whether the orders and the hold of the last run are known.
    pub(crate) const fn is_read(&self) -> bool {
        !self.reading.is_pending()
    }

    /// Takes in the folder if its read has ended late. Returns whether that has just happened.
    /// Orders that were queued meanwhile lack the stored ones, so `merge` must write them again.
    pub(crate) fn finish_reading(&mut self, merge: impl FnOnce(&Self)) -> bool {
        let mut reading = std::mem::take(&mut self.reading);
        let taken = reading.poll(|(files, hold)| {
            self.maintenance.set_hold(hold);
            self.shared.changed().retain(|name, _| !files.contains_key(name));
            self.files().extend(files);
            merge(self);
        });
        self.reading = reading;
        taken.is_some()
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

    /// Returns the saved orders of a rule. Unreadable orders are logged and skipped.
    pub(crate) fn read_orders(&self, rule: &str) -> Vec<TargetOrders> {
        let stored = self.stored(rule);
        if let Some(error) = stored.failure {
            tracing::warn!(
                rule,
                "action {rule}: cannot read what it did before: {error}; it starts without that"
            );
        }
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
            if stored.failure.is_none() && stored.orders.iter().all(TargetOrders::is_done) {
                self.write_orders(name.into(), &[]);
            }
        }
    }

    /// Waits until the pending orders are written, unless the last flush still hangs.
    pub(crate) fn flush(&mut self) {
        let is_pending =
            |last: &mpsc::Receiver<()>| last.try_recv() == Err(mpsc::TryRecvError::Empty);
        if self.flush.as_ref().is_some_and(is_pending) {
            return;
        }
        let (flushed, flush) = mpsc::channel();
        *self.shared.flushed() = Some(flushed);
        self.writer.send(());
        let _ = supervisor::receive(self.flush.insert(flush), FLUSH_TIMEOUT);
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
        self.shared.changed().insert(name, orders);
        self.writer.send(());
    }
}
