//! The list of `heartprobe run --file`. It can have a million hosts, so it is handled here and not
//! in the crate of the command line, which is built without optimization.

mod file;
mod overlaps;

use std::{
    fmt::{self, Write as _},
    path::Path,
};

use foldhash::HashMap;
use heartprobe_config::Errors;
use serde_json::json;

pub use self::file::is_stdin;
use crate::ListedHost;

/// The names that a list gives to its hosts, by address.
#[derive(Debug, Default)]
pub struct HostNames(HashMap<String, String>);

impl HostNames {
    /// Appends a line for each host, as an item of a group's `targets`.
    pub fn write_targets(&self, hosts: &[&str], yaml: &mut String) -> fmt::Result {
        for &host in hosts {
            let item = match self.0.get(host) {
                Some(name) => json!({"name": name, "address": host}),
                None => json!(host),
            };
            writeln!(yaml, "  - {item}")?;
        }
        Ok(())
    }
}

/// The hosts to ping.
#[derive(Debug, Default)]
pub struct RunList {
    /// Names, addresses, networks and URLs.
    pub addresses: Vec<String>,
    /// What a table calls them.
    pub names: HostNames,
    /// How many skipped lines seem to have a host.
    pub skipped_hosts: usize,
}

/// Returns the hosts of a list in order, each once, and their names. IP addresses that the
/// `arguments` cover are left out. Skipped lines are logged.
///
/// # Errors
/// If the list cannot be read, has no hosts, or has too many.
pub fn read(path: &Path, arguments: &[String]) -> Result<RunList, Errors> {
    let (listed, skipped_hosts) = file::read(path)?;
    let listed = overlaps::resolve(arguments, listed)?;
    let mut addresses = Vec::with_capacity(listed.len());
    let mut names = HostNames::default();
    for ListedHost { address, name } in listed {
        if let Some(name) = name {
            names.0.insert(address.clone(), name);
        }
        addresses.push(address);
    }
    Ok(RunList { addresses, names, skipped_hosts })
}
