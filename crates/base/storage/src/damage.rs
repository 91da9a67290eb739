//! Reports damage to a file in the storage folder. The readable records are still used, so the log and every affected answer must
//! name the file.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use crate::faults;

/// A damaged file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    file: PathBuf,
    /// What the file holds, in the plural.
    content: &'static str,
}

impl Damage {
    /// Notes that a file with this content is damaged. That is reported once for each file.
    pub fn found(file: PathBuf, content: &'static str) -> Self {
        if faults::report_loss(&file, content) {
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
