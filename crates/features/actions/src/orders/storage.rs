//! What actions keep over a restart: the orders of each rule, and whether the operator holds all actions.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc},
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_feature::worker::Worker;
use heartprobe_incidents::Release;
use heartprobe_live::maintenance::{Hold, Maintenance};
use heartprobe_os::{files::replace_with, supervisor, threads};
use heartprobe_storage::{
    failure_log::{FailureLog, Messages},
    file::{remove, replace},
    reading::Reading,
    unread,
};
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::{
    ActionRule,
    orders::{compat::later, shared_orders::TargetOrders},
};

/// The modification times of these two files record the hold. The newer file wins.
const HELD: &str = "held";
const RESUMED: &str = "resumed";

/// How often the two files are polled.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How many targets of a removed rule are named.
const MAX_NAMED: usize = 10;

/// How long the end of the monitor waits for the last orders to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a new action waits until its order is on disk.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

const MESSAGES: Messages = Messages {
    failure: "cannot write to",
    advice: "trying again",
    recovery: "the orders of actions are saved again",
};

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
    /// The oldest release that must be able to read the files of rules.
    readable_by: Release,
    /// The latest content of each file, so that a reload does not wait for the disk.
    files: Mutex<Files>,
    reading: Reading<(Files, Hold)>,
}

/// The content of the files of rules, by name.
type Files = BTreeMap<Arc<str>, Vec<u8>>;

#[derive(Debug, Default)]
struct StorageState {
    /// The pending content by file name. Empty content removes the file.
    changed: Mutex<Files>,
    /// Dropped when all that is pending has been written, or has failed.
    flushed: Mutex<Option<mpsc::Sender<()>>>,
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

        let (owned_folder, state, decisions) = (folder, shared.clone(), maintenance.clone());
        let writer = Worker::start("action-storage", CLOSE_TIMEOUT, move |woken| {
            state.follow(&owned_folder, &decisions, &woken);
        })?;
        Ok(Self {
            maintenance,
            shared,
            writer,
            flush: None,
            readable_by: Release::default(),
            files: Mutex::new(files.unwrap_or_default()),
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
            (self.shared.changed()).retain(|name, _| !files.contains_key(name));
            self.files().extend(files);
            merge(self);
        });
        self.reading = reading;
        taken.is_some()
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the oldest release that must be able to read the orders after a rollback.
    pub(crate) const fn readable_by(mut self, release: Release) -> Self {
        self.readable_by = release;
        self
    }

    /// Returns whether an operator holds all actions.
    pub fn is_held(&self) -> bool {
        self.maintenance.hold().is_held
    }

    /// Returns the saved orders of a rule. Unreadable orders are logged and skipped.
    pub(crate) fn read_orders(&self, rule: &str) -> Vec<TargetOrders> {
        let mut failure = None;
        let mut orders = Vec::new();
        for text in [rule, &later(rule)]
            .iter()
            .filter_map(|name| self.read(name))
        {
            let items = serde_json::from_slice(&text).and_then(|mut content: Value| {
                let list = content.get_mut("orders").map(Value::take);
                Vec::<Value>::deserialize(list.unwrap_or(content))
            });
            for item in items
                .map_err(|error| failure = Some(error))
                .unwrap_or_default()
            {
                orders.extend(
                    TargetOrders::deserialize(&item).map_err(|error| failure = Some(error)),
                );
            }
        }
        if let Some(error) = failure {
            tracing::warn!(
                rule,
                "action {rule}: cannot read what it did before: {error}; it starts without that"
            );
        }
        orders
    }

    /// Replaces the orders that are saved under this name, without waiting for the disk.
    pub(crate) fn write_orders(&self, name: Arc<str>, orders: &[TargetOrders]) {
        let (known, newer): (Vec<_>, Vec<_>) =
            (orders.iter()).partition(|orders| orders.is_readable_by(self.readable_by));
        // In an object, because a bare list would be taken for the orders of a removed rule.
        let newer = (!newer.is_empty()).then(|| json!({"orders": newer}).to_string());
        self.write(later(&name), newer.unwrap_or_default().into_bytes());
        // Texts and numbers alone always have a JSON form.
        let known = serde_json::to_vec(&known)
            .ok()
            .filter(|_| !known.is_empty());
        self.write(name, known.unwrap_or_default());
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

/// Lists the folder of all rules, and creates it if necessary. Fails only if the folder may hold
/// orders: a monitor without a usable folder must still act.
fn list_files(folder: &Path) -> io::Result<Vec<fs::DirEntry>> {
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
fn read_files(folder: &Path) -> Files {
    let mut entries = list_files(folder).inspect_err(|error| {
        let path = folder.display();
        tracing::warn!(%path, "cannot list {path}: {error}; rules on verdicts wait until that succeeds");
    });
    while entries.is_err() {
        threads::sleep(CHECK_INTERVAL);
        entries = list_files(folder);
    }
    let files = entries.into_iter().flatten().filter_map(|entry| {
        let (path, name) = (entry.path(), entry.file_name());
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

/// Warns about each removed rule with actions that were never ended. Without the rule, the monitor does not know how to end them.
pub(crate) fn warn_of_removed(folder: &Path, rules: &[Arc<ActionRule>]) {
    let folder = folder.join("actions");
    let is_known = |name: &str| rules.iter().any(|rule| *rule.name == *name);
    for (name, orders) in removed(&folder, is_known) {
        if name.contains('.') {
            warn_of_unended(&orders);
            // Remove the file, so that the warning is logged only once.
            let _ = remove(&file(&folder, &name));
            continue;
        }
        tracing::warn!(
            rule = name,
            "action {name} was removed while the monitor was stopped, which could not end what it did for {}. Add it again, \
             reload, remove it and reload; or undo it yourself, delete {} and restart the monitor",
            targets(&orders),
            file(&folder, &name).display()
        );
    }
}

/// Logs that the actions of a removed rule could not be ended.
pub(crate) fn warn_of_unended(orders: &[TargetOrders]) {
    if let Some(first) = orders.first() {
        tracing::error!(
            rule = first.newest.rule,
            "action {} was removed, but what it did for {} could not be ended: undo it yourself",
            first.newest.rule,
            targets(orders)
        );
    }
}

/// Returns the targets of these orders, for people.
fn targets(orders: &[TargetOrders]) -> String {
    let named = orders.iter().take(MAX_NAMED);
    let mut named: Vec<_> = named
        .map(|orders| orders.newest.subject().to_string())
        .collect();
    let more = orders.len() - named.len();
    if more > 0 {
        named.push(format!("{more} more"));
    }
    named.join(", ")
}

/// Returns the name and the unfinished orders of each file that belongs to no known rule.
fn removed(folder: &Path, is_known: impl Fn(&str) -> bool) -> Vec<(String, Vec<TargetOrders>)> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    let removed = files.filter_map(|file| {
        let name = file.file_name().into_string().ok()?;
        let name = name.strip_suffix(".json").filter(|name| !is_known(name))?;
        let mut orders: Vec<TargetOrders> =
            serde_json::from_slice(&fs::read(file.path()).ok()?).ok()?;
        orders.retain(|orders| !orders.is_done());
        (!orders.is_empty()).then(|| (name.to_owned(), orders))
    });
    removed.collect()
}

/// Holds all actions of the monitor that keeps its state in `folder`, and of its cluster, or lets them go on. Returns whether
/// they are held now.
///
/// # Errors
/// If the file that stands for it cannot be written.
pub fn hold(folder: &Path, is_held: bool) -> io::Result<bool> {
    let folder = folder.join("actions");
    write_decision(&folder, decided(&folder).followed_by(is_held))?;
    Ok(decided(&folder).is_held)
}

/// Writes what was decided about all actions of the monitor that keeps its state in `folder`.
///
/// # Errors
/// As [`hold`].
pub(crate) fn save_hold(folder: &Path, hold: Hold) -> io::Result<()> {
    let folder = folder.join("actions");
    // Without any actions it does not exist yet.
    fs::create_dir_all(&folder)?;
    write_decision(&folder, hold)
}

/// The file may belong to root, who has held actions before: so it is replaced, not changed.
fn write_decision(folder: &Path, Hold { at, is_held }: Hold) -> io::Result<()> {
    let file = folder.join(if is_held { HELD } else { RESUMED });
    let at = UNIX_EPOCH + Duration::from_millis(at);
    replace_with(&file, |new| new.set_modified(at))
}

/// Returns what was decided last.
fn decided(folder: &Path) -> Hold {
    let decision = |file: &str, is_held| {
        let written = fs::metadata(folder.join(file)).and_then(|file| file.modified());
        let at = written.ok()?.duration_since(UNIX_EPOCH).ok()?.as_millis() as u64;
        Some(Hold { at, is_held })
    };
    let last = decision(HELD, true).max(decision(RESUMED, false));
    last.unwrap_or_default()
}

fn file(folder: &Path, name: &str) -> PathBuf {
    folder.join(format!("{name}.json"))
}

impl StorageState {
    fn flushed(&self) -> MutexGuard<'_, Option<mpsc::Sender<()>>> {
        self.flushed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn changed(&self) -> MutexGuard<'_, Files> {
        self.changed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes what has changed. What cannot be written is kept for the next time, unless it has changed again.
    fn write_changed(&self, folder: &Path) -> io::Result<()> {
        let _flushed = self.flushed().take();
        // The queue must stay in place until the stored orders have been merged into it.
        if unread::late_in(folder).is_some() {
            return Ok(());
        }
        let changed = std::mem::take(&mut *self.changed());
        let mut result = Ok(());
        for (name, orders) in changed {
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
    fn follow(&self, folder: &Path, maintenance: &Maintenance, woken: &mpsc::Receiver<()>) {
        let (failures, mut saved) = (FailureLog::new(&MESSAGES), Hold::default());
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

#[cfg(test)]
mod tests {
    use std::{
        collections::VecDeque,
        thread,
        time::{Instant, SystemTime},
    };

    use heartprobe_fleet::TargetId;
    use heartprobe_live::events::Subject;

    use super::*;
    use crate::{ActionEvent, ActionPhase};

    #[test]
    fn orders_and_suspension_are_saved() {
        let folder = tempfile::tempdir().unwrap();
        let open = || ActionStorage::open(folder.path(), Arc::default()).unwrap();
        let storage = open();
        assert!(!storage.is_held() && storage.read("drain").is_none());
        let until = |condition: &dyn Fn() -> bool| {
            let start = Instant::now();
            while !condition() {
                assert!(start.elapsed() < Duration::from_secs(20));
                thread::yield_now();
            }
        };
        storage.write("drain".into(), b"[]".to_vec());
        until(&|| folder.path().join("actions/drain.json").exists());
        hold(folder.path(), true).unwrap();
        until(&|| storage.is_held());
        let again = open();
        assert!(again.is_held());
        assert_eq!(again.read("drain").unwrap(), b"[]");
        hold(folder.path(), false).unwrap();
        hold(folder.path(), false).unwrap();
        until(&|| !again.is_held());
    }

    #[test]
    fn newer_kinds_are_saved_apart_and_an_unreadable_order_spoils_no_other() {
        use heartprobe_incidents::IncidentKind::{Certificate, Down, Unwatched};
        let orders = [Down, Certificate, Unwatched].map(crate::orders::topic::tests::orders);
        for (release, visible) in [(Release::V0_2, 1), (Release::V0_3, 2)] {
            let folder = tempfile::tempdir().unwrap();
            let open = || {
                ActionStorage::open(folder.path(), Arc::default())
                    .unwrap()
                    .readable_by(release)
            };
            open().write_orders("page".into(), &orders);
            let actions = folder.path().join("actions");
            assert_eq!(
                removed(&actions, |_| false),
                [("page".into(), orders[..visible].to_vec())]
            );
            let file = file(&actions, "page");
            let text = fs::read_to_string(&file).unwrap();
            fs::write(file, text.replacen('[', r#"[{"newest": "later"},"#, 1)).unwrap();
            assert_eq!(open().read_orders("page"), orders);
        }
    }

    #[test]
    fn removed_rule_is_found_by_what_it_still_does() {
        let folder = tempfile::tempdir().unwrap();
        let target = Subject::Target(TargetId {
            group: "web".into(),
            target: "a".into(),
        });
        let orders = TargetOrders {
            newest: ActionEvent::new("drain", ActionPhase::Start, &target, SystemTime::now()),
            waiting: VecDeque::new(),
            at: 0,
            seen: 0,
            by: 0,
            operator_state: crate::orders::shared_orders::AdminState::Ready,
            accepted_by: None,
            has_failed: false,
        };
        let orders = serde_json::to_vec(&[orders]).unwrap();
        for (name, content) in [
            ("drain.json", &*orders),
            ("kept.json", &*orders),
            ("done.json", b"[]"),
            (HELD, b""),
        ] {
            fs::write(folder.path().join(name), content).unwrap();
        }
        let removed = removed(folder.path(), |rule| rule == "kept");
        let removed: Vec<_> = removed
            .iter()
            .map(|(name, orders)| (&**name, targets(orders)))
            .collect();
        assert_eq!(removed, [("drain", "web a".to_owned())]);
    }

    #[test]
    fn new_decision_beats_a_file_from_the_future() {
        let folder = tempfile::tempdir().unwrap();
        let actions = folder.path().join("actions");
        fs::create_dir(&actions).unwrap();
        let mut ahead = Hold::default().followed_by(false);
        ahead.at += 3_600_000;
        write_decision(&actions, ahead).unwrap();
        assert!(hold(folder.path(), true).unwrap());
        assert!(!hold(folder.path(), false).unwrap());
    }

    #[tokio::test]
    async fn orders_that_were_queued_while_the_folder_was_unread_replace_no_stored_ones() {
        let folder = tempfile::tempdir().unwrap();
        let mut storage = ActionStorage::open(folder.path(), Arc::default()).unwrap();
        let actions = folder.path().join("actions");
        for name in ["page", "removed"] {
            fs::write(file(&actions, name), "old").unwrap();
        }
        let (stored, (disk, answer)) = (read_files(&actions), mpsc::channel::<()>());
        let read = move || {
            let _ = answer.recv();
            (stored, Hold::default())
        };
        storage.reading = Reading::start(vec![actions.clone()], read).await;
        storage.write("page".into(), b"new".to_vec());
        storage.write("removed".into(), Vec::new());
        drop(disk);
        let merge = |storage: &ActionStorage| {
            let merged = [storage.read("page").unwrap(), b" new".to_vec()].concat();
            storage.write("page".into(), merged);
        };
        let start = Instant::now();
        let content = |name| fs::read_to_string(file(&actions, name)).unwrap();
        while content("page") == "old" {
            assert!(start.elapsed() < Duration::from_secs(20));
            storage.finish_reading(merge);
            thread::yield_now();
        }
        drop(storage);
        assert_eq!(["page", "removed"].map(content), ["old new", "old"]);
    }

    #[test]
    fn folder_that_cannot_be_listed_is_not_empty() {
        let folder = tempfile::tempdir().unwrap();
        let actions = folder.path().join("actions");
        // A loop of links stands in for a failing disk.
        std::os::unix::fs::symlink(&actions, &actions).unwrap();
        list_files(&actions).unwrap_err();
        fs::remove_file(&actions).unwrap();
        fs::write(&actions, "").unwrap();
        for unusable in [actions.join("below"), actions] {
            assert!(list_files(&unusable).unwrap().is_empty());
        }
    }

    #[test]
    fn failed_write_is_repeated() {
        let folder = tempfile::tempdir().unwrap();
        let state = StorageState::default();
        let obstacle = file(folder.path(), "drain");
        fs::create_dir(&obstacle).unwrap();
        state.changed().insert("drain".into(), b"[]".to_vec());
        state.write_changed(folder.path()).unwrap_err();
        fs::remove_dir(&obstacle).unwrap();
        state.write_changed(folder.path()).unwrap();
        assert_eq!(fs::read(&obstacle).unwrap(), b"[]");
        for _ in 0..2 {
            state.changed().insert("drain".into(), Vec::new());
            state.write_changed(folder.path()).unwrap();
            assert!(!obstacle.exists());
        }
        assert!(state.changed().is_empty());
    }
}
