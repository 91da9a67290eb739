use std::{fs, os::unix::fs::MetadataExt as _, path::PathBuf};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::*;
use crate::board::{log::MAX_PER_TARGET, record::ActionRecord};

fn step(id: u64) -> Value {
    json!({
        "id": id, "time": id, "group": "web", "target": "a", "rule": "restart",
        "method": "command", "step": "started",
    })
}

/// A run of the monitor.
struct Run {
    storage: HistoryStorage,
    folder: PathBuf,
}

impl Run {
    fn new(folder: &Path) -> Self {
        Self { storage: HistoryStorage::new(Arc::default()), folder: folder.into() }
    }

    fn start(folder: &Path) -> Self {
        let mut run = Self::new(folder);
        run.storage.restore(read_files(folder));
        run
    }

    fn add(&self, step: Value) {
        self.storage.board.log.add(serde_json::from_value(step).unwrap());
    }

    fn save(&mut self, ids: impl IntoIterator<Item = u64>) {
        ids.into_iter().for_each(|id| self.add(step(id)));
        self.storage.save(&self.folder, false).unwrap();
    }

    fn records(&self) -> Vec<Arc<ActionRecord>> {
        let all = self.storage.board.log.within((0, 0)..(u64::MAX, 0));
        all.into_iter().map(|(_, record)| record).collect()
    }

    fn ids(&self) -> Vec<u64> {
        self.records().iter().map(|record| record.id).collect()
    }
}

#[tokio::test]
async fn records_are_saved_while_the_monitor_runs() {
    let folder = tempfile::tempdir().unwrap();
    let run = Run::start(folder.path());
    let _saver = read(folder.path()).await.keep(HistoryStorage::new(run.storage.board.clone()));
    let file = folder.path().join(step_file::FILE.name);
    let lines = || fs::read_to_string(&file).unwrap_or_default().lines().count();
    let until_saved = async {
        for id in 1..=2 {
            run.add(step(id));
            while lines() < id as usize {
                sleep(Duration::from_millis(10)).await;
            }
        }
    };
    let saved = tokio::time::timeout(Duration::from_mins(1), until_saved).await;
    assert_eq!(saved, Ok(()));
    assert_eq!(Run::start(folder.path()).ids(), [1, 2]);
}

#[test]
fn file_is_rewritten_only_when_many_lines_are_dropped() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join(step_file::FILE.name);
    let inode = || file.metadata().unwrap().ino();
    Run::start(folder.path()).save(0..1);
    let mut run = Run::start(folder.path());
    let first = inode();
    let limit = (MAX_PER_TARGET + step_file::MAX_DROPPED) as u64;
    for start in (0..limit).step_by(MAX_PER_TARGET) {
        run.save(start..start + MAX_PER_TARGET as u64);
        assert_eq!(inode(), first);
    }
    run.save([limit]);
    let lines = fs::read_to_string(&file).unwrap().lines().count();
    assert_eq!(lines, MAX_PER_TARGET);
    assert_eq!(Run::start(folder.path()).ids(), run.ids());
}

#[test]
fn file_that_is_cut_anywhere_loses_only_its_last_step() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join(step_file::FILE.name);
    Run::start(folder.path()).save(1..=2);
    let whole = fs::read(&file).unwrap();
    for length in whole.len() / 2..whole.len() - 1 {
        // A power cut can also leave zeros.
        fs::write(&file, [&whole[..length], &vec![0; length % 2]].concat()).unwrap();
        Run::start(folder.path()).save([3]);
        assert_eq!(Run::start(folder.path()).ids(), [1, 3]);
    }
    fs::write(&file, [b"\xff{\n", &whole[..]].concat()).unwrap();
    assert_eq!(Run::start(folder.path()).ids(), [1, 2]);
}

#[test]
fn steps_of_the_old_file_move_into_the_new_one_and_none_is_doubled() {
    let folder = tempfile::tempdir().unwrap();
    Run::start(folder.path()).save(1..=2);
    let content = json!({"format": 1, "records": [step(1), step(3)]});
    compat::FILE.replace_json(folder.path(), &content).unwrap();
    for _ in 0..2 {
        let mut run = Run::start(folder.path());
        assert_eq!(run.ids(), [1, 2, 3]);
        run.save([]);
        assert!(!folder.path().join(compat::FILE.name).exists());
    }
    let steps = fs::read_to_string(folder.path().join(step_file::FILE.name)).unwrap();
    assert_eq!(steps.lines().count(), 3);
}

#[test]
fn steps_that_are_read_late_are_merged_with_new_ones() {
    let folder = tempfile::tempdir().unwrap();
    Run::start(folder.path()).save(1..=2);
    let mut run = Run::new(folder.path());
    run.add(step(3));
    run.storage.restore(read_files(folder.path()));
    run.save([]);
    assert_eq!(Run::start(folder.path()).ids(), [1, 2, 3]);
}
