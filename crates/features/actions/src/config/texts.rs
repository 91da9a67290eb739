//! Texts and templates of actions.

use heartprobe_yaml::{
    Entry, Node,
    problem::{Path, Problems},
    section::{get, text},
};

use crate::Template;

/// Returns a text that must be there.
pub(super) fn required<'a>(
    node: &Node,
    entries: &'a [Entry],
    path: &Path<'_>,
    key: &str,
    meaning: &str,
    problems: &mut Problems,
) -> Option<&'a str> {
    if let Some(node) = get(entries, key) {
        return text(node, &path.key(key), problems);
    }
    let what = format!("missing; write {meaning}");
    problems.add(node.place, path.key(key), what);
    None
}

/// Reads a template.
pub(super) fn template(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<Template> {
    let source = text(node, path, problems)?;
    Template::parse(source)
        .map_err(|error| problems.add(node.place, path, error))
        .ok()
}
