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

/// Release 0.10.0 has named the list of a web server by its URL, with the path.
pub(super) fn rename_web_list(lists: &mut EmptiedLists, source: &TargetSource) {
    if let Some(url) = source.private_url() {
        lists.rename(&url, source.lists.to_string());
    }
}
