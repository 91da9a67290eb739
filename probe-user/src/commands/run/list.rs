//! `heartprobe run --file`.

use std::{
    io::{self, Read as _},
    path::Path,
};

use heartprobe_config::Errors;
use heartprobe_import::HostList;
use heartprobe_os::files;

/// The limit of a configuration file.
const MAX_BYTES: u64 = 128 << 20;

/// How many skipped lines are named.
const MAX_SKIPPED: usize = 5;

pub fn is_stdin(file: &Path) -> bool {
    file == "-" || file == "/dev/stdin"
}

/// Returns the hosts of a list, and warns of what it skips. A list without hosts is an error.
pub fn read(file: &Path) -> Result<Vec<String>, Errors> {
    let (file, bytes) = if is_stdin(file) {
        (Path::new("standard input"), read_stdin())
    } else {
        (file, files::read(file, MAX_BYTES))
    };
    let name = file.display();
    let bytes = bytes.map_err(|error| {
        Errors(vec![format!(
            "{name}: cannot read the list of hosts: {error}"
        )])
    })?;
    let HostList {
        hosts, mut skipped, ..
    } = HostList::parse(&bytes, file)?;
    if skipped.len() > MAX_SKIPPED {
        let more = skipped.split_off(MAX_SKIPPED).len();
        skipped.push(format!("text in {more} more lines"));
    }
    let skipped = skipped
        .iter()
        .map(|what| format!("{name}: ignored: {what}"));
    if hosts.is_empty() {
        let error = format!("{name}: no hosts; write a name, address, network or URL on each line");
        return Err(Errors(skipped.chain([error]).collect()));
    }
    for warning in skipped {
        tracing::warn!("{warning}");
    }
    Ok(hosts)
}

/// `/dev/stdin` cannot be opened if it is a socket, or another user's pipe.
fn read_stdin() -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if io::stdin().take(MAX_BYTES + 1).read_to_end(&mut bytes)? as u64 > MAX_BYTES {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    Ok(bytes)
}
