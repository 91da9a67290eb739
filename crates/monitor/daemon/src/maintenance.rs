//! Keeps maintenance over a restart.

use std::{fs, io, path::Path, sync::Arc, time::Duration};

use heartprobe_live::maintenance::{Maintenance, MaintenanceWindow, MaintenanceWindows};
use heartprobe_os::{
    files::remove_unfinished,
    supervisor::{self, Duty},
    text, threads,
};
use heartprobe_storage::{
    disk::DISK_TIMEOUT,
    failure_log::{FailureLog, Messages},
    file::replace,
    unread::set_aside,
};
use serde::Deserialize as _;
use serde_json::Value;
use tokio::{sync::oneshot, time::timeout};

/// The file in the folder for what has to outlive a restart.
const FILE: &str = "maintenance.json";

const MESSAGES: Messages = Messages {
    failure: "cannot write",
    advice: "trying again, until then a restart forgets who is in maintenance",
    recovery: "maintenance is saved again",
};

/// How long to wait before writing again what could not be written.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Restores the windows from `folder`, and saves every later change there.
pub async fn keep(maintenance: Arc<Maintenance>, folder: &Path) {
    let file: Arc<Path> = folder.join(FILE).into();
    let (read, is_read) = oneshot::channel();
    let follow = follow(maintenance, file.clone(), read);
    tokio::spawn(supervisor::task("maintenance", Duty::Auxiliary, follow));
    if timeout(DISK_TIMEOUT, is_read).await.is_err() {
        tracing::warn!(path = %file.display(),
            "still reading {}: until that is done, hosts in maintenance are alerted, and no change is written",
            file.display()
        );
    }
}

/// Drops `is_read` as soon as the file is read.
async fn follow(maintenance: Arc<Maintenance>, file: Arc<Path>, is_read: oneshot::Sender<()>) {
    // What begins while a slow disk is read is written, too.
    let mut windows = maintenance.follow();
    maintenance.set_saved(maintenance.windows(), None);
    let owned_file = file.clone();
    let saved = threads::run(move || read(&owned_file)).await.unwrap_or_default();
    for window in saved {
        maintenance.add(window);
    }
    // A weak reference lets this task end when the monitor drops the maintenance.
    let weak = Arc::downgrade(&maintenance);
    drop((maintenance, is_read));
    let failures = FailureLog::new(&MESSAGES);
    loop {
        let changed = windows.changed();
        let changed = if failures.is_failing() {
            timeout(RETRY_INTERVAL, changed).await.unwrap_or(Ok(()))
        } else {
            changed.await
        };
        if changed.is_err() {
            return;
        }
        let saved_file = file.clone();
        let now = windows.borrow_and_update().clone();
        let current = now.clone();
        let written = threads::run(move || write(&saved_file, &now));
        let written = written.await.flatten();
        failures.record(&file, &written);
        if let Some(maintenance) = weak.upgrade() {
            let error = written.as_ref().err();
            maintenance.set_saved(
                current,
                error.map(|error| format!("cannot write {}: {error}", file.display())),
            );
        }
    }
}

/// Returns the windows that can be read. A file that has more than these windows is set aside.
fn read(file: &Path) -> Vec<MaintenanceWindow> {
    remove_unfinished(file);
    let text = fs::read(file).and_then(|bytes| text::decode(&bytes).map_err(io::Error::other));
    let (windows, fault) = match text {
        Ok(text) => parse(&text),
        Err(error) if error.kind() == io::ErrorKind::NotFound => (Vec::new(), None),
        Err(error) => (Vec::new(), Some(error.to_string())),
    };
    let Some(fault) = fault else {
        return windows;
    };
    let fate = match set_aside(file) {
        Ok(aside) => format!("it is set aside as {}", aside.display()),
        Err(error) => format!("it cannot be set aside: {error}"),
    };
    tracing::warn!(path = %file.display(),
        "cannot read {}: {fault}; {fate}. Maintenance windows recovered: {}; hosts of any others are alerted",
        file.display(),
        windows.len()
    );
    windows
}

/// Returns the windows that can be read, and why they are not all that the text has.
fn parse(text: &str) -> (Vec<MaintenanceWindow>, Option<String>) {
    let (items, mut fault) = match serde_json::from_str(text) {
        Ok(items) => (items, None),
        Err(error) => (whole_items(text), Some(error.to_string())),
    };
    let mut windows = Vec::new();
    for item in &items {
        match MaintenanceWindow::deserialize(item) {
            Ok(window) => {
                let known = serde_json::to_value(&window).unwrap_or_default();
                let mut keys = item.as_object().into_iter().flat_map(|item| item.keys());
                if let Some(key) = keys.find(|key| known.get(key).is_none()) {
                    fault.get_or_insert_with(|| format!("the field {key:?} is of another version"));
                }
                windows.push(window);
            }
            Err(error) => fault = fault.or_else(|| Some(error.to_string())),
        }
    }
    (windows, fault)
}

/// Returns the complete items of a truncated list. The last of them ends with one of the last braces.
fn whole_items(text: &str) -> Vec<Value> {
    let mut ends = text.rmatch_indices('}').take(16);
    let items = ends.find_map(|(end, _)| serde_json::from_str(&format!("{}]", &text[..=end])).ok());
    items.unwrap_or_default()
}

fn write(file: &Path, windows: &MaintenanceWindows) -> io::Result<()> {
    let windows: Vec<_> = windows.iter().map(|window| &**window).collect();
    replace(file, &serde_json::to_vec(&windows)?)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use rustix::fs::{CWD, Mode, mkfifoat};

    use super::*;

    fn window(id: &str) -> MaintenanceWindow {
        MaintenanceWindow {
            id: id.to_owned(),
            labels: [("rack".to_owned(), "r1".to_owned())].into(),
            reason: "a new disk".to_owned(),
            since: SystemTime::now(),
            until: SystemTime::now() + Duration::from_hours(1),
            ended: false,
            plan: None,
            list: None,
            author: None,
            outage: None,
        }
    }

    #[tokio::test]
    async fn hanging_disk_delays_the_start_only_briefly() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        // Opening it blocks until there is a writer.
        mkfifoat(CWD, &file, Mode::RUSR | Mode::WUSR).unwrap();
        let maintenance = Arc::<Maintenance>::default();
        keep(maintenance.clone(), folder.path()).await;
        assert!(maintenance.windows().is_empty());

        let mut windows = maintenance.follow();
        fs::write(&file, serde_json::to_vec(&[window("a")]).unwrap()).unwrap();
        windows.changed().await.unwrap();
        assert_eq!(maintenance.current().len(), 1);
        while !fs::metadata(&file).unwrap().is_file() {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn failed_write_is_reported_to_the_caller() {
        let folder = tempfile::tempdir().unwrap();
        let storage = folder.path().join("storage");
        let maintenance = Arc::<Maintenance>::default();
        keep(maintenance.clone(), &storage).await;

        fs::write(&storage, "not a folder").unwrap();
        maintenance.add(window("a"));
        let error = maintenance.save_error().await.unwrap();
        assert!(error.starts_with("cannot write"), "{error}");
        fs::remove_file(&storage).unwrap();
        maintenance.add(window("b"));
        assert_eq!(maintenance.save_error().await, None);
        assert_eq!(read(&storage.join(FILE)).len(), 2);
    }

    #[tokio::test]
    async fn unusable_files_are_set_aside_and_their_whole_windows_continue() {
        let window = r#""labels":{"rack":"r1"},"reason":"}","since":"2020-01-01T00:00:00Z","until":"2999-01-01T00:00:00Z""#;
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE);
        let cases = [
            ("unusable", format!(r#"[{{"id":"a",{window}}},{{"id":"b",{window}"#), 1),
            ("2.unusable", format!(r#"[{{"id":"a",{window},"weekly":true}}]"#), 1),
            ("3.unusable", format!(r#"[{{"id":"a",{window}}},{{"id":7}}]"#), 1),
            ("4.unusable", r#"{"version":2,"windows":[]}"#.to_owned(), 0),
        ];
        for (_, text, count) in &cases {
            fs::write(&file, text).unwrap();
            assert_eq!(read(&file).len(), *count, "{text}");
            assert!(!file.exists(), "{text}");
        }
        fs::write(&file, &cases[0].1).unwrap();
        let maintenance = Arc::<Maintenance>::default();
        keep(maintenance.clone(), folder.path()).await;
        while !fs::read_to_string(&file).is_ok_and(|text| parse(&text).1.is_none()) {
            tokio::task::yield_now().await;
        }
        assert_eq!(read(&file).len(), 1);
        assert!(file.exists(), "a whole file stays");
        for (ending, text, _) in cases {
            assert_eq!(fs::read_to_string(file.with_extension(ending)).unwrap(), text);
        }
    }
}
