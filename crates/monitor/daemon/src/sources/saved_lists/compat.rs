//! Reads the saved lists of an older release.

use std::path::PathBuf;

use heartprobe_config::TargetSource;

use super::{EmptiedLists, SavedLists};

impl SavedLists {
    /// Release 0.5.0 has not saved which lists had targets, so the saved texts of the lists that
    /// are `empty` now stand in.
    pub(super) fn infer_emptied<'a>(
        &self,
        source: &TargetSource,
        empty: impl Iterator<Item = &'a PathBuf>,
    ) -> EmptiedLists {
        let emptied =
            empty.filter(|list| self.read(source, list).is_some_and(|targets| targets.count() > 0));
        EmptiedLists::with_targets(emptied.map(|list| list.display().to_string()))
    }
}
