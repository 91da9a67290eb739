//! Targets in files, as Prometheus' `file_sd_configs` has them.

use std::{path::PathBuf, time::Duration};

use glob::Pattern;
use heartprobe_yaml::{Field, keys};

use super::listing::REFRESHES;

keys!(FileKeys: files, refresh_interval);

/// How often files are read again by default, even if they did not change.
const REFRESH: Duration = Duration::from_mins(5);

/// The extensions that a file of targets can have.
const ENDINGS: [&str; 6] = ["json", "yml", "yaml", "JSON", "YML", "YAML"];

/// Reads an entry of `file_sd_configs`. Returns its patterns and their refresh interval.
pub(super) fn read(entry: &Field<'_>) -> Option<(Vec<PathBuf>, Duration)> {
    let keys = FileKeys::read(entry)?;
    let files = keys.files.required_list("targets/*.yml");
    let patterns = files.list(|item| item.parse(check_pattern).and_then(|()| item.file()));
    let refresh = keys.refresh_interval.duration(&REFRESHES);
    Some((patterns, refresh.unwrap_or(REFRESH)))
}

/// Refuses the patterns that Prometheus refuses. Its rule is `^[^*]*(\*[^/]*)?\.(json|yml|yaml|JSON|YML|YAML)$`.
fn check_pattern(text: &str) -> Result<(), String> {
    let (folder, name) = text.rsplit_once('/').unwrap_or(("", text));
    if folder.contains('*') {
        return Err(format!("invalid pattern {text:?}: only the last part of the path can have *"));
    }
    let ending = name.rsplit_once('.').map_or("", |(_, ending)| ending);
    if !ENDINGS.contains(&ending) {
        return Err(format!(
            "invalid file name {text:?}: expected one that ends with .json, .yml or .yaml"
        ));
    }
    let pattern = Pattern::new(text);
    pattern.map(drop).map_err(|error| format!("invalid pattern {text:?}: {}", error.msg))
}
