use std::{fs, os::unix::fs::MetadataExt as _};

use serde_json::{Value, json};

use super::*;
use crate::board::{log::MAX_PER_TARGET, record::ActionRecord};

fn step(id: u64) -> Value {
    json!({
        "id": id, "time": id, "group": "web", "target": "a", "rule": "restart",
        "method": "command", "step": "started",
    })
}

impl HistoryStorage {
    async fn start(folder: &Path) -> Self {
        let storage = Self::new(Arc::default(), folder.into());
        read(folder).await.finish(|saved| storage.restore(saved)).await;
        storage
    }

    fn add(&self, step: Value) {
        self.board.log.add(serde_json::from_value(step).unwrap());
    }

    fn save(&self, ids: impl IntoIterator<Item = u64>) {
        ids.into_iter().for_each(|id| self.add(step(id)));
        self.writer()().unwrap();
    }

    fn records(&self) -> Vec<Arc<ActionRecord>> {
        let all = self.board.log.within((0, 0)..(u64::MAX, 0));
        all.into_iter().map(|(_, record)| record).collect()
    }

    fn ids(&self) -> Vec<u64> {
        self.records().iter().map(|record| record.id).collect()
    }
}

#[tokio::test]
async fn records_are_saved_while_the_monitor_runs() {
    let folder = tempfile::tempdir().unwrap();
    let storage = HistoryStorage::start(folder.path()).await;
    let keep = tokio::spawn(storage.clone().keep());
    let file = folder.path().join(step_file::NAME);
    let lines = || fs::read_to_string(&file).unwrap_or_default().lines().count();
    let until_saved = async {
        for id in 1..=2 {
            storage.add(step(id));
            while lines() < id as usize {
                sleep(Duration::from_millis(10)).await;
            }
        }
    };
    let saved = tokio::time::timeout(Duration::from_mins(1), until_saved).await;
    keep.abort();
    assert_eq!(saved, Ok(()));
    assert_eq!(HistoryStorage::start(folder.path()).await.ids(), [1, 2]);
}

#[tokio::test]
async fn file_is_rewritten_only_when_many_lines_are_dropped() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join(step_file::NAME);
    let inode = || file.metadata().unwrap().ino();
    HistoryStorage::start(folder.path()).await.save(0..1);
    let storage = HistoryStorage::start(folder.path()).await;
    let first = inode();
    let limit = (MAX_PER_TARGET + step_file::MAX_DROPPED) as u64;
    for start in (0..limit).step_by(MAX_PER_TARGET) {
        storage.save(start..start + MAX_PER_TARGET as u64);
        assert_eq!(inode(), first);
    }
    storage.save([limit]);
    let lines = fs::read_to_string(&file).unwrap().lines().count();
    assert_eq!(lines, MAX_PER_TARGET);
    assert_eq!(HistoryStorage::start(folder.path()).await.ids(), storage.ids());
}

#[tokio::test]
async fn file_that_is_cut_anywhere_loses_only_its_last_step() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join(step_file::NAME);
    HistoryStorage::start(folder.path()).await.save(1..=2);
    let whole = fs::read(&file).unwrap();
    for length in whole.len() / 2..whole.len() - 1 {
        // A power cut can also leave zeros.
        fs::write(&file, [&whole[..length], &vec![0; length % 2]].concat()).unwrap();
        HistoryStorage::start(folder.path()).await.save([3]);
        assert_eq!(HistoryStorage::start(folder.path()).await.ids(), [1, 3]);
    }
    fs::write(&file, [b"\xff{\n", &whole[..]].concat()).unwrap();
    assert_eq!(HistoryStorage::start(folder.path()).await.ids(), [1, 2]);
}

#[tokio::test]
async fn steps_of_the_old_file_move_into_the_new_one_and_none_is_doubled() {
    let folder = tempfile::tempdir().unwrap();
    HistoryStorage::start(folder.path()).await.save(1..=2);
    let content = json!({"format": 1, "records": [step(1), step(3)]});
    compat::FILE.replace_json(folder.path(), &content).unwrap();
    for _ in 0..2 {
        let storage = HistoryStorage::start(folder.path()).await;
        assert_eq!(storage.ids(), [1, 2, 3]);
        storage.save([]);
        assert!(!folder.path().join(compat::FILE.name).exists());
    }
    let steps = fs::read_to_string(folder.path().join(step_file::NAME)).unwrap();
    assert_eq!(steps.lines().count(), 3);
}

#[tokio::test]
async fn steps_that_are_read_late_are_merged_with_new_ones() {
    let folder = tempfile::tempdir().unwrap();
    HistoryStorage::start(folder.path()).await.save(1..=2);
    let storage = HistoryStorage::new(Arc::default(), folder.path().into());
    storage.add(step(3));
    let late = read(folder.path()).await;
    late.finish(|saved| storage.restore(saved)).await;
    storage.save([]);
    assert_eq!(HistoryStorage::start(folder.path()).await.ids(), [1, 2, 3]);
}
