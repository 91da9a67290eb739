//! Lists of hosts, as `fping -f` reads them.

use std::path::Path;

use super::output::ImportedGroup;
use crate::fleet::relabel::Labels;

/// Reads a list. The group is named after the file.
pub fn read(text: &str, file: &Path) -> ImportedGroup {
    let name = file.file_stem().unwrap_or(file.as_os_str());
    let mut group = ImportedGroup::new(&name.to_string_lossy());
    for line in text.lines() {
        // Only the first word counts.
        let host = line.split_whitespace().next();
        if let Some(host) = host.filter(|host| !host.starts_with('#')) {
            group.add(host, None, &Labels::new());
        }
    }
    group
}
