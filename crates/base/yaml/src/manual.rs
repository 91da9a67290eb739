//! Lets tests compare the keys that a configuration accepts with those in the manual.

use std::collections::BTreeSet;

/// A key that no mapping has, and that resembles no other key.
const UNKNOWN: &str = "zzzzzzzz";

/// Returns the keys in the first column of the manual's tables, each without the keys above it: `port` for `services.port`.
pub fn documented_keys(page: &str) -> BTreeSet<String> {
    page.lines()
        .filter_map(|line| line.strip_prefix("| `")?.split_once("` | "))
        .map(|(key, _)| key.rsplit_once('.').map_or(key, |(_, key)| key))
        .filter(|key| key.bytes().all(|c| c.is_ascii_lowercase() || c == b'_'))
        .map(str::to_owned)
        .collect()
}

/// Returns every key that a configuration accepts, at any depth. `errors` reads a configuration and returns its errors.
///
/// The error for an unknown key lists the valid ones. So this puts an unknown key at the top, and then below each key that it learns
/// of, both as a mapping and as a list of mappings.
pub fn accepted_keys(errors: &dyn Fn(&str) -> String) -> BTreeSet<String> {
    let marker = format!("{UNKNOWN}: unknown key; the keys here are ");
    let mut accepted = BTreeSet::new();
    // Configurations with `?` in place of the mapping to explore.
    let mut templates = vec!["?".to_owned()];
    while let Some(template) = templates.pop() {
        let errors = errors(&template.replace('?', &format!("{{{UNKNOWN}: 1}}")));
        let Some((_, keys)) = errors.lines().find_map(|line| line.split_once(&marker)) else {
            continue;
        };
        for key in keys.split(", ") {
            accepted.insert(key.to_owned());
            templates.push(template.replace('?', &format!("{{{key}: ?}}")));
            templates.push(template.replace('?', &format!("{{{key}: [?]}}")));
        }
    }
    accepted
}
