//! Reads the check of a service.

use std::{ops::RangeInclusive, path, time::Duration};

use heartprobe_values::{address, address::AddressKind};
use heartprobe_yaml::{
    Entry, Node, Value,
    problem::{Path, Problems},
    section::{get, list, mapping, text},
};

use super::{filled, time};
use crate::checks::{
    Check, CommandCheck, FileCheck, HttpCheck, PidFileCheck, ProcessCheck, SystemdCheck, TcpCheck,
};

/// The kinds of checks.
pub(super) const KINDS: [&str; 7] = [
    "systemd", "pid_file", "process", "tcp", "http", "command", "file",
];
/// The keys of `file`.
pub(super) const FILE_KEYS: [&str; 2] = ["path", "fresh"];

const FRESH: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_hours(366 * 24);

/// Reads a check: its kind, and what it looks at.
pub(super) fn read(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<Check> {
    let entries = mapping(node, path, &KINDS, problems)?;
    let [Entry { key, node, .. }] = entries else {
        let what = format!("expected exactly one of {}", KINDS.join(", "));
        problems.add(node.place, path, what);
        return None;
    };
    let path = path.key(key);
    let check = match key.as_str() {
        "command" => Check::Command(read_command(node, &path, problems)?),
        "file" => Check::File(read_file(node, &path, folder, problems)?),
        _ => {
            let written = filled(node, &path, problems)?;
            let read = match key.as_str() {
                "systemd" => Ok(Check::Systemd(SystemdCheck {
                    unit: written.into(),
                })),
                "pid_file" => Ok(Check::PidFile(PidFileCheck::new(folder.join(written)))),
                "process" => Ok(Check::Process(ProcessCheck::new(written.into()))),
                "tcp" => read_tcp(written).map(Check::Tcp),
                "http" => HttpCheck::parse(written).map(Check::Http),
                // Already reported.
                _ => return None,
            };
            read.map_err(|what| problems.add(node.place, path, what))
                .ok()?
        }
    };
    Some(check)
}

fn read_tcp(written: &str) -> Result<TcpCheck, String> {
    let parsed = address::parse(written)?;
    let host = match parsed.kind {
        AddressKind::Ip(ip, _) => ip.to_string(),
        AddressKind::Name(name) => name.to_owned(),
        AddressKind::Network(_) => return Err(format!("{written} is a network; write one host")),
    };
    let port = parsed
        .port
        .ok_or_else(|| format!("{written} has no port; write HOST:PORT"))?;
    Ok(TcpCheck { host, port })
}

pub(super) fn read_command(
    node: &Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<CommandCheck> {
    if let Value::Text(line) = &node.value {
        let words = line.split_whitespace().collect::<Vec<_>>().join(", ");
        let what = format!("expected a list, since no shell reads the command: [{words}]");
        problems.add(node.place, path, what);
        return None;
    }
    let items = list(node, path, problems).iter().enumerate();
    let argv = items.map(|(index, item)| text(item, &path.item(index), problems).map(Into::into));
    let argv: Vec<String> = argv.collect::<Option<_>>()?;
    if argv.first().is_none_or(String::is_empty) {
        problems.add(
            node.place,
            path,
            "expected a program: [PROGRAM, ARGUMENTS..]",
        );
        return None;
    }
    Some(CommandCheck { argv })
}

fn read_file(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<FileCheck> {
    let entries = mapping(node, path, &FILE_KEYS, problems)?;
    for key in FILE_KEYS {
        if get(entries, key).is_none() {
            let what = "missing; write {path: FILE, fresh: 10m}";
            problems.add(node.place, path.key(key), what);
        }
    }
    let fresh = time(entries, path, "fresh", &FRESH, problems);
    let file = filled(get(entries, "path")?, &path.key("path"), problems)?;
    Some(FileCheck::new(folder.join(file), fresh?))
}
