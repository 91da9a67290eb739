//! What actions do: a key for each kind.

use std::{collections::BTreeMap, net::SocketAddr, ops::RangeInclusive, path, time::Duration};

use heartprobe_os as system;
use heartprobe_yaml::{
    Entry, Node, Value, duration,
    problem::{Path, Problems},
    section::{get, list, mapping, named_values, text},
};
use hickory_resolver::proto::rr::Name;

use super::{
    percent,
    texts::{required, template},
    webhook,
};
use crate::{Action, ActionCommand, AgentCheck, DnsZone, Haproxy, RenderedFile, Scope, Template};

/// Reads the value of an action's key. Relative paths begin in the folder.
type Reader = fn(&Node, &Path<'_>, &path::Path, &mut Problems) -> Option<Action>;

/// A kind of action: its key, whether it can act on services, and its reader.
const KINDS: [(&str, Subjects, Reader); 6] = [
    (
        "agent_check",
        Subjects::Targets,
        |node, path, _, problems| read_agent_check(node, path, problems).map(Action::AgentCheck),
    ),
    ("dns", Subjects::Targets, |node, path, _, problems| {
        read_dns(node, path, problems).map(Action::Dns)
    }),
    ("haproxy", Subjects::Any, |node, path, _, problems| {
        read_haproxy(node, path, problems).map(Action::Haproxy)
    }),
    ("file", Subjects::Targets, |node, path, folder, problems| {
        read_file(node, path, folder, problems).map(Action::File)
    }),
    ("command", Subjects::Any, |node, path, _, problems| {
        read_command(node, path, problems).map(Action::Command)
    }),
    ("webhook", Subjects::Any, |node, path, folder, problems| {
        webhook::read(node, path, folder, problems).map(Action::Webhook)
    }),
];

/// What a kind of action can act on.
#[derive(Clone, Copy, PartialEq)]
enum Subjects {
    Targets,
    Any,
}

/// Returns the keys that say what an action does. A rule has one of them.
pub(crate) fn kind_keys() -> [&'static str; KINDS.len()] {
    KINDS.map(|(key, ..)| key)
}

/// The largest file with a template.
const MOST_TEMPLATE_BYTES: u64 = 16 << 20;

const AGENT_CHECK_KEYS: [&str; 2] = ["listen", "overloaded_weight"];
const DNS_KEYS: [&str; 3] = ["listen", "zone", "ttl"];
const HAPROXY_KEYS: [&str; 2] = ["socket", "server"];
const FILE_KEYS: [&str; 4] = ["path", "template", "values", "reload"];
const COMMAND_KEYS: [&str; 3] = ["start", "end", "timeout"];

/// The keys below those.
pub(crate) const ALL_KEYS: [&[&str]; 6] = [
    &AGENT_CHECK_KEYS,
    &DNS_KEYS,
    &HAPROXY_KEYS,
    &FILE_KEYS,
    &COMMAND_KEYS,
    &webhook::KEYS,
];

/// The templates that are there without a file.
const TEMPLATES: [(&str, &str); 3] = [
    (
        "nginx",
        include_str!("../../../../../deploy/templates/nginx.conf.j2"),
    ),
    (
        "envoy",
        include_str!("../../../../../deploy/templates/envoy.yaml.j2"),
    ),
    (
        "prometheus",
        include_str!("../../../../../deploy/templates/prometheus.json.j2"),
    ),
];

/// How long programs may run.
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_hours(1);
const TIMEOUT: Duration = Duration::from_mins(1);

/// How long resolvers may keep an answer.
const TTLS: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(1);
const TTL: Duration = Duration::from_secs(5);

/// The share of its weight that an overloaded server keeps, in percent.
const OVERLOADED_WEIGHT: u8 = 50;

/// How HAProxy calls a server unless the configuration tells.
const SERVER: &str = "{{ group }}/{{ target }}";

/// Reads what a rule does.
pub(super) fn read(
    node: &Node,
    entries: &[Entry],
    path: &Path<'_>,
    folder: &path::Path,
    scope: &Scope,
    problems: &mut Problems,
) -> Option<Action> {
    let mut kinds = KINDS
        .iter()
        .filter_map(|kind| Some((*kind, get(entries, kind.0)?)));
    let Some(((kind, subjects, read), value)) = kinds.next() else {
        let what = format!("missing; an action needs one of {}", kind_keys().join(", "));
        problems.add(node.place, path, what);
        return None;
    };
    if let Some(((other, ..), node)) = kinds.next() {
        let what = format!("there is {kind} already; write an action of its own for {other}");
        problems.add(node.place, path.key(other), what);
    }
    let path = path.key(kind);
    if !scope.services.is_empty() && subjects == Subjects::Targets {
        let what =
            "is about targets; a target whose service is dead is a zombie, so remove services";
        problems.add(value.place, path, what);
    }
    read(value, &path, folder, problems)
}

fn read_agent_check(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<AgentCheck> {
    let entries = mapping(node, path, &AGENT_CHECK_KEYS, problems)?;
    let weight = get(entries, "overloaded_weight")
        .and_then(|node| percent(node, &path.key("overloaded_weight"), 0, problems));
    let meaning = "the address that HAProxy connects to";
    Some(AgentCheck {
        listen: read_listen(node, entries, path, meaning, problems)?,
        overloaded_weight: weight.unwrap_or(OVERLOADED_WEIGHT),
    })
}

fn read_dns(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<DnsZone> {
    let entries = mapping(node, path, &DNS_KEYS, problems)?;
    let ttl = get(entries, "ttl")
        .and_then(|node| duration::read_in(node, &path.key("ttl"), &TTLS, problems));
    let meaning = "the name above those of the groups, such as hosts.example.org";
    let zone = required(node, entries, path, "zone", meaning, problems);
    let meaning = "the address that resolvers ask";
    let listen = read_listen(node, entries, path, meaning, problems);
    let zone = zone?;
    let Ok(mut name) = Name::from_ascii(zone) else {
        let what = format!("invalid name {zone:?}: expected one such as hosts.example.org");
        problems.add(node.place, path.key("zone"), what);
        return None;
    };
    name.set_fqdn(true);
    Some(DnsZone {
        listen: listen?,
        zone: name,
        ttl: ttl.unwrap_or(TTL),
    })
}

/// Reads an address with a port.
fn read_listen(
    node: &Node,
    entries: &[Entry],
    path: &Path<'_>,
    meaning: &str,
    problems: &mut Problems,
) -> Option<SocketAddr> {
    let written = required(node, entries, path, "listen", meaning, problems)?;
    let listen = written.parse().ok();
    if listen.is_none() {
        let what = format!(
            "invalid address {written:?}: expected one with a port, such as 127.0.0.1:9863"
        );
        problems.add(node.place, path.key("listen"), what);
    }
    listen
}

fn read_haproxy(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<Haproxy> {
    let entries = mapping(node, path, &HAPROXY_KEYS, problems)?;
    let server = match get(entries, "server") {
        Some(node) => template(node, &path.key("server"), problems),
        None => Template::parse(SERVER).ok(),
    };
    let socket = required(
        node,
        entries,
        path,
        "socket",
        "the path or the HOST:PORT of HAProxy's stats socket",
        problems,
    )?;
    if !socket.starts_with('/') && !socket.contains(':') {
        let what = format!("invalid socket {socket:?}: expected an absolute path or HOST:PORT");
        problems.add(node.place, path.key("socket"), what);
    }
    Some(Haproxy {
        socket: socket.into(),
        server: server?,
    })
}

fn read_file(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<RenderedFile> {
    let entries = mapping(node, path, &FILE_KEYS, problems)?;
    let reload = get(entries, "reload").map(|node| argv(node, &path.key("reload"), problems));
    let mut values = BTreeMap::new();
    if let Some(node) = get(entries, "values") {
        let path = path.key("values");
        for Entry { key, node, .. } in named_values(node, &path, "{port: 8080}", problems)? {
            let value = text(node, &path.key(key), problems)?;
            values.insert(key.clone(), value.to_owned());
        }
    }
    let file = required(
        node,
        entries,
        path,
        "path",
        "the file to be written",
        problems,
    );
    let meaning = "nginx, envoy, prometheus, or a file of your own";
    let template = required(node, entries, path, "template", meaning, problems)?;
    let known = TEMPLATES.iter().find(|(name, _)| *name == template);
    let source = known.map_or_else(
        || {
            system::text::read(&folder.join(template), MOST_TEMPLATE_BYTES).map_err(|error| {
                format!("cannot read {template}: {error}; there are also {meaning}")
            })
        },
        |(_, source)| Ok((*source).to_owned()),
    );
    let template = source.and_then(|source| Template::parse(&source));
    let place = get(entries, "template")?.place;
    let template = template.map_err(|error| problems.add(place, path.key("template"), error));
    Some(RenderedFile {
        path: folder.join(file?),
        template: template.ok()?,
        values,
        reload: reload.unwrap_or_default(),
    })
}

fn read_command(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<ActionCommand> {
    let entries = mapping(node, path, &COMMAND_KEYS, problems)?;
    let [start, end] = ["start", "end"].map(|key| {
        let node = get(entries, key)?;
        Some(argv(node, &path.key(key), problems))
    });
    if start.is_none() && end.is_none() {
        let what =
            "missing; write a program and its arguments, such as [/usr/local/bin/restart-host]";
        problems.add(node.place, path.key("start"), what);
    }
    let timeout = get(entries, "timeout")
        .and_then(|node| duration::read_in(node, &path.key("timeout"), &TIMEOUTS, problems));
    Some(ActionCommand {
        start: start.unwrap_or_default(),
        end: end.unwrap_or_default(),
        timeout: timeout.unwrap_or(TIMEOUT),
    })
}

/// Reads a program and its arguments.
fn argv(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Vec<String> {
    if matches!(node.value, Value::Text(_)) {
        let what = "expected a list: no shell splits this; write [program, argument]";
        problems.add(node.place, path, what);
        return Vec::new();
    }
    let items = list(node, path, problems);
    if items.is_empty() {
        problems.add(node.place, path, "expected a program and its arguments");
    }
    let items = items.iter().enumerate();
    let texts = items.filter_map(|(index, item)| text(item, &path.item(index), problems));
    texts.map(str::to_owned).collect()
}
