//! Keeps maintenance over a restart.

use std::{io, path::Path, sync::Arc, time::Duration};

use heartprobe_live::maintenance::{Maintenance, MaintenanceWindow, MaintenanceWindows};
use heartprobe_os::text;
use heartprobe_storage::{
    Owner, Saver,
    file::{StateFile, replace},
};
use serde::Deserialize as _;
use serde_json::Value;

const FILE: StateFile = StateFile {
    name: "maintenance.json",
    content: "maintenance",
    loss: "the windows that are still readable continue, and hosts of any others are alerted",
};

/// Release 0.11.0 has saved in this field when the window of a silence was to end.
const OBSOLETE_FIELD: &str = "outage";

/// How often the windows are checked for changes that no request waits for, such as those of peers.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Restores the windows from `folder`, and saves every later change there.
pub async fn keep(maintenance: Arc<Maintenance>, folder: &Path) -> Arc<Saver> {
    let windows = WindowFile { on_disk: maintenance.windows(), maintenance: maintenance.clone() };
    let reading = Saver::open(FILE, folder, |folder| read(&folder.join(FILE.name)));
    let saver = Arc::new(reading.wait().await.keep(windows));
    maintenance.set_saver(&saver);
    saver
}

struct WindowFile {
    maintenance: Arc<Maintenance>,
    on_disk: MaintenanceWindows,
}

impl Owner for WindowFile {
    type Stored = Vec<MaintenanceWindow>;

    const IS_URGENT: bool = true;

    fn restore(&mut self, stored: Vec<MaintenanceWindow>) {
        for window in stored {
            self.maintenance.add(window);
        }
    }

    fn save(&mut self, folder: &Path, _is_last: bool) -> io::Result<()> {
        let windows = self.maintenance.windows();
        if !Arc::ptr_eq(&windows, &self.on_disk) {
            write(&folder.join(FILE.name), &windows)?;
            self.on_disk = windows;
        }
        Ok(())
    }

    fn pause(&self, _took: Duration) -> Duration {
        CHECK_INTERVAL
    }
}

/// Returns the windows that can be read. A file that has more than these windows is set aside.
fn read(file: &Path) -> Vec<MaintenanceWindow> {
    let (windows, fault) = match FILE.read(file).map(|bytes| text::decode(&bytes)) {
        Some(Ok(text)) => parse(&text),
        Some(Err(error)) => (Vec::new(), Some(error.to_string())),
        None => (Vec::new(), None),
    };
    if let Some(fault) = fault {
        FILE.reject(file, &fault);
    }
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
                if let Some(key) =
                    keys.find(|&key| known.get(key).is_none() && key != OBSOLETE_FIELD)
                {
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
    use std::{fs, time::SystemTime};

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
        }
    }

    #[tokio::test]
    async fn hanging_disk_delays_the_start_only_briefly() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE.name);
        // Opening it blocks until there is a writer.
        mkfifoat(CWD, &file, Mode::RUSR | Mode::WUSR).unwrap();
        let maintenance = Arc::<Maintenance>::default();
        let _saver = keep(maintenance.clone(), folder.path()).await;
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
        let _saver = keep(maintenance.clone(), &storage).await;

        fs::write(&storage, "not a folder").unwrap();
        maintenance.add(window("a"));
        let error = maintenance.save_error().await.unwrap();
        assert!(error.starts_with("cannot write"), "{error}");
        fs::remove_file(&storage).unwrap();
        maintenance.add(window("b"));
        assert_eq!(maintenance.save_error().await, None);
        assert_eq!(read(&storage.join(FILE.name)).len(), 2);
    }

    #[test]
    fn silence_of_0_11_0_continues_as_a_window() {
        let mut stored = serde_json::to_value(window("a")).unwrap();
        stored["outage"] = serde_json::json!({"hosts": 4, "is_silence": true, "services": []});
        let (windows, fault) = parse(&format!("[{stored}]"));
        assert_eq!((windows.len(), fault), (1, None));
    }

    #[tokio::test]
    async fn unusable_files_are_set_aside_and_their_whole_windows_continue() {
        let window = r#""labels":{"rack":"r1"},"reason":"}","since":"2020-01-01T00:00:00Z","until":"2999-01-01T00:00:00Z""#;
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join(FILE.name);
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
        let _saver = keep(maintenance.clone(), folder.path()).await;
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
