use std::fs;

use super::*;
use crate::faults;

const FILE: StateFile = StateFile { name: "notes", content: "notes", loss: "they are lost" };
const WITHIN: Duration = Duration::from_mins(1);

#[derive(Clone, Default)]
struct Notes(Arc<Mutex<String>>);

impl Owner for Notes {
    type Stored = Vec<u8>;

    fn restore(&mut self, stored: Vec<u8>) {
        lock(&self.0).insert_str(0, str::from_utf8(&stored).unwrap());
    }

    fn save(&mut self, folder: &Path, is_last: bool) -> io::Result<()> {
        let end = if is_last { "." } else { "" };
        file::replace(&folder.join(FILE.name), format!("{}{end}", lock(&self.0)).as_bytes())
    }

    fn pause(&self, _took: Duration) -> Duration {
        Duration::from_millis(10)
    }
}

fn read(folder: &Path) -> Vec<u8> {
    FILE.read(&folder.join(FILE.name)).unwrap_or_default()
}

#[tokio::test]
async fn late_file_is_merged_and_only_then_replaced() {
    let storage = tempfile::tempdir().unwrap();
    let path = storage.path().join(FILE.name);
    fs::write(&path, "old").unwrap();
    let (disk, answer) = mpsc::channel::<Infallible>();
    let slow_read = move |folder: &Path| {
        let _ = answer.recv();
        read(folder)
    };
    let notes = Notes::default();
    let saver = Saver::open(FILE, storage.path(), slow_read).wait().await.keep(notes.clone());
    lock(&notes.0).push_str(" new");
    let error = saver.confirm(Duration::from_millis(100)).await.unwrap();
    assert!(error.ends_with("does not answer"), "{error}");
    assert!(faults::is_unread(&path));
    assert_eq!(fs::read(&path).unwrap(), b"old");

    drop(disk);
    assert_eq!(saver.confirm(WITHIN).await, None);
    assert!(!faults::is_unread(&path));
    assert_eq!(fs::read(&path).unwrap(), b"old new");
    saver.close().await;
    assert_eq!(fs::read(&path).unwrap(), b"old new.");
}

#[tokio::test]
async fn failed_save_is_reported_and_repeated_until_it_succeeds() {
    let storage = tempfile::tempdir().unwrap();
    let path = storage.path().join(FILE.name);
    let reading = Saver::open(FILE, storage.path(), read).wait().await;
    fs::create_dir(&path).unwrap();
    let saver = reading.keep(Notes::default());
    let error = saver.confirm(WITHIN).await.unwrap();
    assert!(error.starts_with("cannot write"), "{error}");
    assert!(faults::unsaved(storage.path()).unwrap().ends_with("not saved: notes"));

    fs::remove_dir(&path).unwrap();
    let began = Instant::now();
    while faults::unsaved(storage.path()).is_some() {
        assert!(began.elapsed() < WITHIN);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(path.is_file());
}

#[tokio::test]
async fn slow_parsing_loses_nothing() {
    let storage = tempfile::tempdir().unwrap();
    let parse = |_: &Path| {
        let began = Instant::now();
        while began.elapsed() < DISK_TIMEOUT * 3 / 2 {
            std::thread::yield_now();
        }
        b"7".to_vec()
    };
    let mut reading = Saver::open::<Notes>(FILE, storage.path(), parse).wait().await;
    assert_eq!(reading.take().unwrap(), b"7");
}
