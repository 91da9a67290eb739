//! Reads a list or a table of hosts, for `heartprobe import` and `heartprobe run --file`.

use std::path::Path;

use heartprobe_yaml::problem::Errors;

use crate::{
    encoding, foreign, fping,
    inventory::{self, Expected},
    output::ImportedGroup,
    secrets,
};

/// The hosts of a file.
#[derive(Debug)]
#[non_exhaustive]
pub struct HostList {
    /// Names, addresses, networks and URLs as they are written, each once.
    pub hosts: Vec<String>,
    /// What was skipped, and why.
    pub skipped: Vec<String>,
}

impl HostList {
    /// Reads a file's content as `heartprobe import fping` does, but keeps ports and URLs.
    ///
    /// # Errors
    /// If it is neither a list nor a table of hosts.
    pub fn parse(bytes: &[u8], file: &Path) -> Result<Self, Errors> {
        let mut group = ImportedGroup::default();
        group.is_verbatim = true;
        encoding::decode(bytes, file)
            .and_then(|text| read(&text, Expected::ListOrTable, &mut group))
            .map_err(|what| Errors(vec![format!("{}: {what}", file.display())]))?;
        let hosts = group.addresses().map(str::to_owned).collect();
        let notes = group.into_notes();
        let skipped = notes
            .iter()
            .filter_map(|note| note.strip_prefix("not imported: "));
        Ok(Self {
            hosts,
            skipped: skipped.map(secrets::hide).collect(),
        })
    }
}

/// Adds the hosts of a list or a table to the group.
pub fn read(text: &str, expected: Expected<'_>, group: &mut ImportedGroup) -> Result<(), String> {
    match (
        inventory::read(text, expected, group),
        foreign::refusal(text),
    ) {
        // The cells of a table can have any text.
        (Ok(true), _) if matches!(expected, Expected::Table(_)) => {}
        (_, Some(what)) | (Err(what), None) => return Err(what),
        (Ok(true), None) => {}
        (Ok(false), None) => fping::read(text, group),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> HostList {
        HostList::parse(text.as_bytes(), Path::new("hosts")).unwrap()
    }

    #[test]
    fn ports_and_urls_are_kept() {
        let list = parse(
            "\u{feff}# a, b\r\ndb:22\r\nDB:22\r\ndb:23\r\nhttp://a/x\r\nhttp://a/X\r\nhttp://u:hunter2@a/\r\n",
        );
        assert_eq!(list.hosts, ["db:22", "db:23", "http://a/x", "http://a/X"]);
        let skipped = list.skipped.concat();
        assert!(
            skipped.starts_with("line 7: ") && !skipped.contains("hunter2"),
            "{skipped}"
        );
    }

    #[test]
    fn table_gives_its_addresses() {
        let list = parse("name;ip\nweb;192.0.2.1\ndb;192.0.2.2\n");
        assert_eq!(list.hosts, ["192.0.2.1", "192.0.2.2"]);
        assert!(list.skipped.is_empty());
    }
}
