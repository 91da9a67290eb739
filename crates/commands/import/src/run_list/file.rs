//! Reads a list from a file or from standard input.

use std::{
    fs::File,
    hash::BuildHasher as _,
    io::{self, BufRead as _, BufReader, Read},
    path::Path,
};

use foldhash::{HashSet, quality::RandomState};
use heartprobe_config::{Errors, MOST_TARGETS};
use heartprobe_incident_types::text;

use crate::{HostList, ListedHost};

/// The limit of a configuration file.
const MAX_BYTES: u64 = 128 << 20;

/// A line for each host, and some for titles and headings.
const MAX_LINES: usize = MOST_TARGETS + 100;

/// How many skipped lines are named.
const MAX_SKIPPED: usize = 5;

/// Returns whether a file name stands for standard input.
pub fn is_stdin(file: &Path) -> bool {
    file == "-" || file == "/dev/stdin"
}

/// Returns the hosts of a list and the number of skipped ones, and warns of what it skips.
/// A list without hosts is an error.
pub fn read(file: &Path) -> Result<(Vec<ListedHost>, usize), Errors> {
    let (file, bytes) = if is_stdin(file) {
        // `/dev/stdin` cannot be opened if it is a socket, or another user's pipe.
        (Path::new("standard input"), read_bounded(io::stdin(), MAX_LINES))
    } else {
        (file, File::open(file).and_then(|file| read_bounded(file, MAX_LINES)))
    };
    let name = file.display();
    let bytes = bytes
        .map_err(|error| Errors(vec![format!("{name}: cannot read the list of hosts: {error}")]))?;
    let HostList { hosts, mut skipped, skipped_hosts } = HostList::parse(&bytes, file)?;
    if skipped.len() > MAX_SKIPPED {
        let more = skipped.split_off(MAX_SKIPPED).len();
        skipped.push(format!("text in {more} more lines"));
    }
    let skipped = skipped.iter().map(|what| format!("{name}: ignored: {what}"));
    if hosts.is_empty() {
        let error = format!("{name}: no hosts; write a name, address, network or URL on each line");
        return Err(Errors(skipped.chain([error]).collect()));
    }
    for warning in skipped {
        tracing::warn!("{warning}");
    }
    Ok((hosts, skipped_hosts))
}

pub fn too_many() -> String {
    format!("too many hosts: the limit is {}; split the list", text::hosts(MOST_TARGETS as u32))
}

/// Reads a list, and stops at too many different lines: parsing them would take gigabytes.
fn read_bounded(source: impl Read, max_lines: usize) -> io::Result<Vec<u8>> {
    let mut source = BufReader::new(source.take(MAX_BYTES + 1));
    let mut bytes = Vec::new();
    let mut seen = HashSet::default();
    let hasher = RandomState::default();
    while let length @ 1.. = source.read_until(b'\n', &mut bytes)? {
        for line in bytes[bytes.len() - length..].split(|&byte| byte == b'\r') {
            if !line.trim_ascii_start().starts_with(b"#")
                && seen.insert(hasher.hash_one(line))
                && seen.len() > max_lines
            {
                return Err(io::Error::other(too_many()));
            }
        }
    }
    if bytes.len() as u64 > MAX_BYTES {
        let what = format!("it is larger than {} MiB", MAX_BYTES >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, what));
    }
    Ok(bytes)
}

#[test]
fn reading_stops_at_too_many_hosts() {
    assert!(read_bounded(&b"a\n# c\nb\na\n"[..], 2).is_ok());
    let endless = Read::chain(&b"a\nb\nc\n"[..], io::repeat(b'd'));
    assert_eq!(read_bounded(endless, 2).unwrap_err().to_string(), too_many());
}
