//! Reads the check of a service.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_values::{address, address::AddressKind};
use heartprobe_yaml::{Field, keys};

use crate::checks::{
    Check, CommandCheck, FileCheck, HttpCheck, PidFileCheck, ProcessCheck, SystemdCheck, TcpCheck,
};

/// Reads the value of the key that names a kind of check.
type Reader = fn(&Field<'_>) -> Option<Check>;

/// The key and the reader of each kind of check.
const KINDS: &[(&str, Reader)] = &[
    ("systemd", |field| {
        let unit = read_name(field)?.into();
        Some(Check::Systemd(SystemdCheck { unit }))
    }),
    ("pid_file", |field| {
        let file = field.folder.join(read_name(field)?);
        Some(Check::PidFile(PidFileCheck::new(file)))
    }),
    ("process", |field| Some(Check::Process(ProcessCheck::new(read_name(field)?.into())))),
    ("tcp", |field| read_tcp(field).map(Check::Tcp)),
    ("http", |field| {
        let check = HttpCheck::parse(read_name(field)?);
        field.accept(check).map(Check::Http)
    }),
    ("command", |field| read_command(field).map(Check::Command)),
    ("file", |field| read_file(field).map(Check::File)),
];

keys!(FileKeys: path, fresh);

const FRESH: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_hours(366 * 24);

/// A command line with one of these needs a shell.
const SHELL_SYNTAX: &str = "|&;<>()$`'\"\\*\n";

/// Reads a check: a mapping with exactly one of the [`KINDS`].
pub(super) fn read(field: &Field<'_>) -> Option<Check> {
    let kinds: Vec<_> = KINDS.iter().map(|(key, _)| *key).collect();
    let [entry] = field.mapping(&kinds)?.entries() else {
        return field.refuse(format!("expected exactly one of {}", kinds.join(", ")));
    };
    // `mapping` has reported an unknown kind.
    let (key, read) = KINDS.iter().find(|(key, _)| *key == entry.key)?;
    read(&field.key(key))
}

/// Reads a single value that is not empty.
pub(super) fn read_name<'a>(field: &Field<'a>) -> Option<&'a str> {
    match field.text()? {
        name if name.trim().is_empty() => field.refuse("empty; write a name"),
        name => Some(name),
    }
}

fn read_tcp(field: &Field<'_>) -> Option<TcpCheck> {
    let text = read_name(field)?;
    let address = field.accept(address::parse(text))?;
    let host = match address.kind {
        AddressKind::Ip(ip, _) => ip.to_string(),
        AddressKind::Name(name) => name.to_owned(),
        AddressKind::Network(_) => {
            return field.refuse(format!("{text} is a network; write one host"));
        }
    };
    let Some(port) = address.port else {
        return field.refuse(format!("{text} has no port; write HOST:PORT"));
    };
    Some(TcpCheck { host, port })
}

pub(super) fn read_command(field: &Field<'_>) -> Option<CommandCheck> {
    if field.is_text() {
        let list = as_list(field.text()?.trim());
        return field
            .refuse(format!("expected a list, since no shell reads the command: [{list}]"));
    }
    let argv = field.items().map(|item| item.text().map(Into::into));
    let mut argv: Vec<String> = argv.collect::<Option<_>>()?;
    let Some(program) = argv.first_mut().filter(|program| !program.is_empty()) else {
        return field.refuse("expected a program: [PROGRAM, ARGUMENTS..]");
    };
    // A name without a slash is looked up in PATH.
    if program.contains('/') {
        *program = field.folder.join(&*program).to_string_lossy().into_owned();
    }
    Some(CommandCheck { argv })
}

/// Returns the items of a list that does the same as this command line.
fn as_list(line: &str) -> String {
    if line.contains(|character| SHELL_SYNTAX.contains(character)) {
        format!("sh, -c, {line:?}")
    } else {
        line.split_whitespace().collect::<Vec<_>>().join(", ")
    }
}

fn read_file(field: &Field<'_>) -> Option<FileCheck> {
    let keys = FileKeys::read(field)?;
    for key in [keys.path, keys.fresh] {
        key.required("write {path: FILE, fresh: 10m}");
    }
    let fresh = keys.fresh.duration(&FRESH);
    let file = field.folder.join(read_name(&keys.path)?);
    Some(FileCheck::new(file, fresh?))
}
