//! Targets in files, as Prometheus' `file_sd_configs` has them.

use std::{path, time::Duration};

use glob::Pattern;
use heartprobe_yaml::{
    Entry,
    problem::{Path, Place, Problems},
    section::{filled_list, text},
};

use super::source::TargetLists;

/// The keys of an entry of `file_sd_configs`.
pub(super) const KEYS: [&str; 2] = ["files", "refresh_interval"];

/// How often files are read again whether they changed or not.
pub(super) const REFRESH: Duration = Duration::from_mins(5);

/// What the name of such a file ends with.
const ENDINGS: [&str; 6] = ["json", "yml", "yaml", "JSON", "YML", "YAML"];

/// Reads an entry of `file_sd_configs`; files are relative to `folder`.
pub(super) fn read_lists(
    entries: &[Entry],
    place: Place,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Vec<TargetLists> {
    let files = filled_list(entries, "files", "targets/*.yml", place, path, problems);
    let path = path.key("files");
    let mut lists = Vec::new();
    for (index, item) in files.iter().enumerate() {
        let path = path.item(index);
        let Some(text) = text(item, &path, problems) else {
            continue;
        };
        match check_pattern(text) {
            Ok(()) => lists.push(TargetLists::Files(folder.join(text))),
            Err(what) => problems.add(item.place, path, what),
        }
    }
    lists
}

/// Refuses what Prometheus does: its rule is `^[^*]*(\*[^/]*)?\.(json|yml|yaml|JSON|YML|YAML)$`.
fn check_pattern(text: &str) -> Result<(), String> {
    let (folder, name) = text.rsplit_once('/').unwrap_or(("", text));
    if folder.contains('*') {
        return Err(format!(
            "invalid pattern {text:?}: only the last part of the path can have *"
        ));
    }
    let ending = name.rsplit_once('.').map_or("", |(_, ending)| ending);
    if !ENDINGS.contains(&ending) {
        return Err(format!(
            "invalid file name {text:?}: expected one that ends with .json, .yml or .yaml"
        ));
    }
    let pattern = Pattern::new(text);
    pattern
        .map(drop)
        .map_err(|error| format!("invalid pattern {text:?}: {}", error.msg))
}
