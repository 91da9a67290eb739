//! What actions do: a key for each kind.

use std::{
    collections::BTreeMap, net::SocketAddr, num::NonZeroU16, ops::RangeInclusive, time::Duration,
};

use heartprobe_os as system;
use heartprobe_yaml::{Field, keys};
use hickory_resolver::proto::rr::Name;
use minijinja::value::Serde;

use super::webhook;
use crate::{
    Action, ActionCommand, AgentCheck, DnsZone, Haproxy, RenderedFile, Template, Trigger, Webhook,
    kinds::file::FileValues,
    orders::{event::KEYS, sample::samples},
};

/// Reads the value of the key that names a kind of action.
type Reader = fn(&Field<'_>) -> Option<Action>;

/// The key of each kind of action, and its reader.
const KINDS: [(&str, Reader); 6] = [
    ("agent_check", read_agent_check),
    ("dns", read_dns),
    ("haproxy", read_haproxy),
    ("file", read_file),
    ("command", read_command),
    ("webhook", webhook::read),
];

/// Returns the keys that say what an action does. A rule has one of them.
pub(super) fn keys() -> [&'static str; KINDS.len()] {
    KINDS.map(|(key, _)| key)
}

/// The largest file with a template.
const MAX_TEMPLATE_BYTES: u64 = 16 << 20;

keys!(AgentCheckKeys: listen, overloaded_weight);
keys!(DnsKeys: listen, zone, ttl);
keys!(HaproxyKeys: socket, server);
keys!(FileKeys: path, template, values, reload);
keys!(CommandKeys: start, end, timeout, show_output);

/// The built-in templates.
const TEMPLATES: [(&str, &str); 3] = [
    ("nginx", include_str!("../../../../../deploy/templates/nginx.conf.j2")),
    ("envoy", include_str!("../../../../../deploy/templates/envoy.yaml.j2")),
    ("prometheus", include_str!("../../../../../deploy/templates/prometheus.json.j2")),
];

/// How long programs may run.
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_hours(1);
const TIMEOUT: Duration = Duration::from_mins(1);

/// How long resolvers may keep an answer.
const TTLS: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(1);
const TTL: Duration = Duration::from_secs(5);

/// The fraction of its weight that an overloaded server keeps, in percent.
const OVERLOADED_WEIGHT: u8 = 50;

/// The default template for a server's name in HAProxy.
const SERVER: &str = "{{ group }}/{{ target }}";

/// Reads the action of a rule.
pub(super) fn read(rule: &Field<'_>) -> Option<Action> {
    let mut given = KINDS.iter().filter(|(key, _)| rule.key(key).is_given());
    let Some(&(kind, read)) = given.next() else {
        return rule.refuse(format!("missing; an action needs one of {}", keys().join(", ")));
    };
    if let Some((other, _)) = given.next() {
        let what = format!("there is {kind} already; write an action of its own for {other}");
        rule.key(other).report(what);
    }
    read(&rule.key(kind))
}

/// Reports a template about events that no event can fill in.
pub(super) fn try_template(rule: &Field<'_>, action: &Action, trigger: &Trigger) {
    let (key, template) = match action {
        Action::Webhook(Webhook { body: Some(body), .. }) => ("body", body),
        Action::Haproxy(haproxy) => ("server", &haproxy.server),
        _ => return,
    };
    let tried = samples(trigger).iter().try_for_each(|event| template.check(Serde(event)));
    let kind = rule.key(action.name());
    let field = kind.key(key);
    field.accept(tried);
    if key == "server" {
        for name in template.names().iter().filter(|name| !KEYS.contains(&name.as_str())) {
            field.report(format!("no event has the key {name}; there are {}", KEYS.join(", ")));
        }
    }
}

fn read_agent_check(field: &Field<'_>) -> Option<Action> {
    let keys = AgentCheckKeys::read(field)?;
    let advice = "write the address that HAProxy connects to";
    Some(Action::AgentCheck(AgentCheck {
        overloaded_weight: keys.overloaded_weight.percent(0).unwrap_or(OVERLOADED_WEIGHT),
        listen: read_listen(&keys.listen, advice, field)?,
    }))
}

fn read_dns(field: &Field<'_>) -> Option<Action> {
    let keys = DnsKeys::read(field)?;
    let ttl = keys.ttl.duration(&TTLS).unwrap_or(TTL);
    let listen = read_listen(&keys.listen, "write the address that resolvers ask", field);
    let advice = "write the name above those of the groups, such as hosts.example.org";
    let name = keys.zone.required(advice)?.text()?;
    let Ok(mut zone) = Name::from_ascii(name) else {
        let what = format!("invalid name {name:?}: expected one such as hosts.example.org");
        return keys.zone.at(field.place).refuse(what);
    };
    zone.set_fqdn(true);
    Some(Action::Dns(DnsZone { listen: listen?, zone, ttl }))
}

fn read_listen(field: &Field<'_>, advice: &str, action: &Field<'_>) -> Option<SocketAddr> {
    field.required(advice)?.at(action.place).socket_address("127.0.0.1:9864")
}

fn read_haproxy(field: &Field<'_>) -> Option<Action> {
    let keys = HaproxyKeys::read(field)?;
    let server = match keys.server.given() {
        Some(server) => server.parse(Template::parse),
        None => Template::parse(SERVER).ok(),
    };
    let advice = "write the path or the HOST:PORT of HAProxy's stats socket";
    let socket = keys.socket.required(advice)?.text()?;
    if !socket.starts_with('/') && !socket.contains(':') {
        let what = format!("invalid socket {socket:?}: expected an absolute path or HOST:PORT");
        keys.socket.at(field.place).report(what);
    }
    Some(Action::Haproxy(Haproxy { socket: socket.into(), server: server? }))
}

fn read_file(field: &Field<'_>) -> Option<Action> {
    let keys = FileKeys::read(field)?;
    let reload = read_argv(&keys.reload);
    let mut values = BTreeMap::new();
    if keys.values.is_given() {
        for (_, value) in keys.values.named_values("{port: 8080}")? {
            values.insert(value.name().to_owned(), value.text()?.to_owned());
        }
    }
    let path = keys.path.required("write the file to be written");
    let path = path.and_then(Field::file);
    let template = read_template(&keys.template, &values)?;
    Some(Action::File(RenderedFile { template, path: path?, values, reload }))
}

/// Reads the name of a built-in template, or of a file with a template.
fn read_template(field: &Field<'_>, values: &BTreeMap<String, String>) -> Option<Template> {
    let choices = "nginx, envoy, prometheus, or a file of your own";
    let name = field.required(&format!("write {choices}"))?.text()?;
    if let Some((_, source)) = TEMPLATES.iter().find(|(known, _)| *known == name) {
        if values.get("port").is_none_or(|port| port.parse::<NonZeroU16>().is_err()) {
            field.report("needs the port of your service; write values: {port: 8080} under file");
        }
        return field.accept(Template::parse(source));
    }
    match system::text::read(&field.folder.join(name), MAX_TEMPLATE_BYTES) {
        Ok(source) if source.trim().is_empty() => {
            field.refuse(format!("{name} is empty, and so the file would be; write the template"))
        }
        Ok(source) => {
            let template = field.accept(Template::parse(&source))?;
            field.accept(template.check(Serde(FileValues::sample(values))))?;
            Some(template)
        }
        Err(error) => {
            field.refuse(format!("cannot read {name}: {error}; there are also {choices}"))
        }
    }
}

fn read_command(field: &Field<'_>) -> Option<Action> {
    let keys = CommandKeys::read(field)?;
    if !keys.end.is_given() {
        let advice = "write a program and its arguments, such as [/usr/local/bin/restart-host]";
        keys.start.required(advice);
    }
    Some(Action::Command(ActionCommand {
        start: read_argv(&keys.start),
        end: read_argv(&keys.end),
        timeout: keys.timeout.duration(&TIMEOUTS).unwrap_or(TIMEOUT),
        shows_output: keys.show_output.switch().unwrap_or(false),
    }))
}

/// Reads a program and its arguments.
fn read_argv(field: &Field<'_>) -> Vec<String> {
    if field.is_text() {
        field.report("expected a list: no shell splits this; write [program, argument]");
        return Vec::new();
    }
    if field.nodes().is_empty() {
        field.forbid("expected a program and its arguments");
    }
    field.list(|item| item.text().map(str::to_owned))
}
