//! Reports damage to a file in the storage folder. The readable records are still used, so the log and every affected answer must
//! name the file.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Mutex,
};

use rustix::fs::{XattrFlags, getxattr, setxattr};

use crate::faults::{self, lock};

/// The extended attribute with the offset of the last damage that has opened the warning. It
/// follows a file that is rotated, and leaves its bytes and its modification time alone.
const REPORTED: &str = "user.heartprobe.damage";

/// The files whose damage this run has logged.
static LOGGED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// A damaged file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    file: PathBuf,
    /// What the file holds, in the plural.
    content: &'static str,
}

impl Damage {
    /// Notes that a file with this content is damaged. Each run logs that, but only the first
    /// opens the warning, because the damage can stay for years.
    pub fn found(file: PathBuf, content: &'static str) -> Self {
        Self::found_at(file, content, 0)
    }

    /// Works like [`Self::found`], but opens the warning again if the damage begins at a later
    /// `offset` than any before.
    pub fn found_at(file: PathBuf, content: &'static str, offset: usize) -> Self {
        let offset = offset as u64;
        if reported_offset(&file).is_none_or(|reported| reported < offset) {
            faults::report_loss(&file, content);
            // If the file cannot be marked, the next run warns again.
            let _ = setxattr(&file, REPORTED, &offset.to_le_bytes(), XattrFlags::empty());
        }
        Self::logged(file, content)
    }

    /// Works like [`Self::found`], but opens no warning: nothing depends on this file.
    pub fn logged(file: PathBuf, content: &'static str) -> Self {
        let is_new = lock(&LOGGED).insert(file.clone());
        if is_new {
            tracing::warn!(
                "{} is damaged, so {content} may be missing; its readable records still count. Check the disk",
                file.display()
            );
        }
        Self { file, content }
    }

    /// Creates the damage of a file that was set aside, without logging it again.
    pub const fn known(file: PathBuf, content: &'static str) -> Self {
        Self { file, content }
    }

    /// Says what an answer may lack; `None` if nothing is damaged.
    pub fn describe<'a>(all: impl IntoIterator<Item = &'a Self>) -> Option<String> {
        let mut files: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for damage in all {
            files.entry(damage.content).or_default().insert(&damage.file);
        }
        let sentences = files.into_iter().filter_map(|(content, files)| {
            let first = files.first()?.display();
            Some(match files.len() {
                1 => format!("{first} is damaged, so {content} may be missing"),
                count => format!(
                    "{count} files such as {first} are damaged, so {content} may be missing"
                ),
            })
        });
        sentences.reduce(|one, other| format!("{one}; {other}"))
    }
}

fn reported_offset(file: &Path) -> Option<u64> {
    let mut offset = [0; 8];
    getxattr(file, REPORTED, &mut offset[..]).ok()?;
    Some(u64::from_le_bytes(offset))
}

#[test]
fn only_new_damage_opens_the_warning() {
    let storage = tempfile::tempdir().unwrap();
    let mut file = storage.path().join("records");
    std::fs::write(&file, "torn").unwrap();
    for (run, (offset, is_new)) in [(0, true), (0, false), (9, true), (0, false)].iter().enumerate()
    {
        // A run remembers losses by their paths, so another folder stands for another run.
        let folder = storage.path().join(run.to_string());
        std::fs::create_dir(&folder).unwrap();
        std::fs::rename(&file, folder.join("records")).unwrap();
        file = folder.join("records");
        Damage::found_at(file.clone(), "records", *offset);
        assert_eq!(faults::lost(&folder).is_some(), *is_new, "run {run}");
    }
}
