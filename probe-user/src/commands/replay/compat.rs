//! Reads the hosts of a window from events that earlier releases have recorded.

use std::collections::BTreeMap;

/// Returns the labels of a description such as `note=a b=c,rack=r7`. Releases up to 0.10.0 quoted
/// no value there, so that a selector would read it differently.
pub(super) fn unquoted_labels(text: &str) -> Option<BTreeMap<String, String>> {
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let mut labels: Vec<(String, String)> = Vec::new();
    for part in text.split(',') {
        match part.split_once('=') {
            Some((name, value)) if is_name(name) => labels.push((name.into(), value.into())),
            _ => labels.last_mut()?.1.extend([",", part]),
        }
    }
    Some(labels.into_iter().collect())
}
