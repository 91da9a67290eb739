//! The agent's configuration. Every key is described in docs/agent.md.

mod check;
mod restart;

use std::{
    collections::HashMap, net::SocketAddr, num::NonZeroU16, ops::RangeInclusive, path,
    time::Duration,
};

use heartprobe_kernel::XdpMode;
use heartprobe_verdicts::host::AGENT;
use heartprobe_yaml::{
    self as yaml, Entry, Node, Value, duration,
    interfaces::read_interfaces,
    keys::read_keys,
    problem::{Errors, Path, Place, Problems},
    section::{get, list, mapping, port, switch, text, word},
};
use probe_common::siphash::Key;

use crate::{
    agent::restart::RestartConfig,
    beats::endpoint::EndpointName,
    checks::Check,
    liveness::SOCKET,
    reflector::{PeerPolicy, ReflectorConfig},
    status,
};

/// The service name of the agent's own beats.
pub const OWN: &str = AGENT;

/// The configuration of an agent.
#[derive(Debug)]
pub struct AgentConfig {
    /// The current and the previous key of the fleet; twice the current one if there is no previous one.
    pub keys: [Key; 2],
    /// Whether there is a key. If not, `keys` are the all-zero key.
    pub keyed: bool,
    /// This host's name in its beats.
    pub host: String,
    /// Where pings are answered; `None`: nowhere.
    pub reflect: Option<ReflectorConfig>,
    /// Where local programs ask whether a service lives; `None`: nowhere.
    pub socket: Option<path::PathBuf>,
    /// The monitors that get beats.
    pub monitors: Vec<EndpointName>,
    /// Whether beats ask for acks.
    pub ack: bool,
    /// Time between two beats of a service.
    pub beat_interval: Duration,
    /// The session timeout that beats ask for; zero: the monitor decides.
    pub session: Duration,
    /// How long a restart of the agent or its host may take; zero: it is not announced.
    pub restart_time: Duration,
    /// In the order of the file.
    pub services: Vec<ServiceConfig>,
}

/// A service that sends beats while it works.
#[derive(Debug)]
pub struct ServiceConfig {
    /// Its name in its beats.
    pub name: String,
    /// How to check whether it works.
    pub check: Check,
    /// Time between two checks.
    pub interval: Duration,
    /// The longest time for a check.
    pub timeout: Duration,
    /// Whether a failed check is reported to monitors at once. If not, the service only stops its beats.
    pub reports_at_once: bool,
    /// How to restart it when it fails, if the agent is to do that.
    pub on_failure: Option<RestartConfig>,
}

const TOP_KEYS: [&str; 11] = [
    "keys",
    "host",
    "reflect",
    "socket",
    "monitors",
    "ack",
    "beat_interval",
    "session_timeout",
    "restart_time",
    "report",
    "services",
];
const REFLECT_KEYS: [&str; 6] = [
    "listen",
    "xdp",
    "xdp_mode",
    "stamp",
    "mesh",
    "peer_networks",
];
const SERVICE_KEYS: [&str; 6] = [
    "name",
    "check",
    "interval",
    "timeout",
    "report",
    "on_failure",
];

const WEEK: Duration = Duration::from_hours(7 * 24);
const SESSIONS: RangeInclusive<Duration> = Duration::from_millis(100)..=WEEK;
const BEAT_INTERVALS: RangeInclusive<Duration> = Duration::from_millis(10)..=WEEK;
const CHECK_INTERVALS: RangeInclusive<Duration> = Duration::from_millis(100)..=WEEK;
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_hours(1);

const RESTART_TIMES: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(24);

const RESTART_TIME: Duration = Duration::from_mins(5);
const BEAT_INTERVAL: Duration = Duration::from_secs(5);
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(2);

/// When monitors get to know of a failed check, and whether that is at once.
const REPORTS: [(&str, bool); 2] = [("after-timeout", false), ("at-once", true)];

const XDP_MODES: [(&str, XdpMode); 3] = [
    ("auto", XdpMode::Auto),
    ("native", XdpMode::Native),
    ("generic", XdpMode::Generic),
];

/// Reads an agent's configuration file, and its key files.
///
/// # Errors
///
/// All errors of the file, one on each line.
pub fn load(file: &path::Path) -> Result<AgentConfig, Errors> {
    heartprobe_yaml::file::load_file(
        file,
        "name one with --config.file; deploy/agent.yml is an example",
        parse,
    )
}

/// Parses a configuration whose file names are relative to `folder`. It is valid only if there are no problems.
/// Reads a configuration whose key files are relative to `folder`. It can be relied on only if there are no problems.
pub fn parse(source: &[u8], folder: &path::Path, problems: &mut Problems) -> Option<AgentConfig> {
    let top = yaml::parse(source, problems)?;
    let entries = mapping(&top, &Path::Top, &TOP_KEYS, problems)?;
    let keys = get(entries, "keys")
        .and_then(|node| read_keys(node, &Path::Top.key("keys"), folder, problems));
    let host = get(entries, "host").and_then(|node| filled(node, &Path::Top.key("host"), problems));
    let reflect = match get(entries, "reflect") {
        Some(node) => read_reflect(node, &Path::Top.key("reflect"), problems),
        None => Some(ReflectorConfig::default()),
    };
    let socket = match get(entries, "socket") {
        Some(node) => filled(node, &Path::Top.key("socket"), problems)
            .filter(|&written| written != "off")
            .map(|written| folder.join(written)),
        None => Some(SOCKET.into()),
    };
    let ack = get(entries, "ack")
        .and_then(|node| switch(node, &Path::Top.key("ack"), problems))
        .unwrap_or(true);
    let session = time(entries, &Path::Top, "session_timeout", &SESSIONS, problems);
    let beats = BEAT_INTERVALS.start().to_owned()..=session.unwrap_or(WEEK);
    let beat_interval = time(entries, &Path::Top, "beat_interval", &beats, problems)
        .or(session.map(|session| session / 3))
        .unwrap_or(BEAT_INTERVAL);
    let restart_time = time(
        entries,
        &Path::Top,
        "restart_time",
        &RESTART_TIMES,
        problems,
    );
    let monitors = if let Some(node) = get(entries, "monitors") {
        read_monitors(node, &Path::Top.key("monitors"), problems)
    } else {
        let place = top.place.max(Place { line: 1, column: 1 });
        let what = "missing; write a list of addresses and names";
        problems.add(place, "monitors", what);
        Vec::new()
    };
    let reports_at_once = read_report(entries, &Path::Top, problems).unwrap_or(false);
    let services = get(entries, "services").map(|node| {
        let path = Path::Top.key("services");
        read_services(node, &path, folder, reports_at_once, problems)
    });
    Some(AgentConfig {
        keys: keys.unwrap_or_default(),
        keyed: keys.is_some(),
        host: host.map_or_else(status::host_name, Into::into),
        reflect,
        socket,
        monitors,
        ack,
        beat_interval,
        session: session.unwrap_or_default(),
        restart_time: restart_time.unwrap_or(RESTART_TIME),
        services: services.unwrap_or_default(),
    })
}

fn read_reflect(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<ReflectorConfig> {
    if matches!(node.value, Value::Text(_)) {
        let on = switch(node, path, problems)?;
        return on.then(ReflectorConfig::default);
    }
    let entries = mapping(node, path, &REFLECT_KEYS, problems)?;
    let listen = get(entries, "listen").map(|node| {
        let path = path.key("listen");
        let items = list(node, &path, problems).iter().enumerate();
        items
            .filter_map(|(index, item)| read_address(item, &path.item(index), problems))
            .collect()
    });
    let xdp = get(entries, "xdp").map(|node| read_interfaces(node, &path.key("xdp"), problems));
    let xdp_mode = get(entries, "xdp_mode")
        .and_then(|node| word(node, &path.key("xdp_mode"), &XDP_MODES, problems));
    let stamp = get(entries, "stamp").and_then(|node| port(node, &path.key("stamp"), problems));
    Some(ReflectorConfig {
        listen: listen.unwrap_or_default(),
        xdp: xdp.unwrap_or_default(),
        xdp_mode: xdp_mode.unwrap_or_default(),
        stamp: stamp.and_then(NonZeroU16::new),
        peers: read_peer_policy(entries, path, problems),
    })
}

fn read_peer_policy(
    entries: &[heartprobe_yaml::Entry],
    path: &Path<'_>,
    problems: &mut Problems,
) -> PeerPolicy {
    let mesh = get(entries, "mesh").and_then(|node| switch(node, &path.key("mesh"), problems));
    let networks = get(entries, "peer_networks").map(|node| {
        let path = path.key("peer_networks");
        let items = list(node, &path, problems).iter().enumerate();
        let networks = items.filter_map(|(index, item)| {
            let path = path.item(index);
            let network = PeerPolicy::parse_network(text(item, &path, problems)?);
            network
                .map_err(|what| problems.add(item.place, path, what))
                .ok()
        });
        networks.collect()
    });
    PeerPolicy {
        refuses_mesh: mesh == Some(false),
        networks,
    }
}

fn read_address(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<SocketAddr> {
    let written = text(node, path, problems)?;
    let address = written.parse().ok();
    if address.is_none() {
        let what = format!(
            "invalid address {written:?}: expected one with a port, such as 0.0.0.0:4862 or \"[::]:4862\""
        );
        problems.add(node.place, path, what);
    }
    address
}

fn read_monitors(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Vec<EndpointName> {
    let mut monitors: Vec<EndpointName> = Vec::new();
    let items = list(node, path, problems);
    if items.is_empty() && matches!(node.value, Value::Null | Value::List(_)) {
        problems.add(node.place, path, "expected at least one monitor");
    }
    for (index, item) in items.iter().enumerate() {
        let path = path.item(index);
        let Some(written) = text(item, &path, problems) else {
            continue;
        };
        match EndpointName::parse(written) {
            Ok(name) if monitors.iter().any(|known| known.is_same(&name)) => {
                let what = format!("duplicate monitor {written}");
                problems.add(item.place, path, what);
            }
            Ok(name) => monitors.push(name),
            Err(what) => problems.add(item.place, path, what),
        }
    }
    monitors
}

fn read_report(entries: &[Entry], path: &Path<'_>, problems: &mut Problems) -> Option<bool> {
    let node = get(entries, "report")?;
    word(node, &path.key("report"), &REPORTS, problems)
}

/// `reports_at_once` is the default for these services.
fn read_services(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    reports_at_once: bool,
    problems: &mut Problems,
) -> Vec<ServiceConfig> {
    let mut names = HashMap::new();
    let items = list(node, path, problems).iter().enumerate();
    items
        .filter_map(|(index, item)| {
            let path = path.item(index);
            read_service(item, &path, folder, reports_at_once, &mut names, problems)
        })
        .collect()
}

fn read_service<'a>(
    node: &'a Node,
    path: &Path<'_>,
    folder: &path::Path,
    reports_at_once: bool,
    names: &mut HashMap<&'a str, Place>,
    problems: &mut Problems,
) -> Option<ServiceConfig> {
    let entries = mapping(node, path, &SERVICE_KEYS, problems)?;
    let name = read_name(node, entries, &path.key("name"), names, problems);
    let check_path = path.key("check");
    let check = if let Some(node) = get(entries, "check") {
        check::read(node, &check_path, folder, problems)
    } else {
        let what = "missing; write how to check the service, such as {systemd: nginx.service}";
        problems.add(node.place, check_path, what);
        None
    };
    let interval = time(entries, path, "interval", &CHECK_INTERVALS, problems);
    let timeout = time(entries, path, "timeout", &TIMEOUTS, problems);
    let reports_at_once = read_report(entries, path, problems).unwrap_or(reports_at_once);
    let on_failure = get(entries, "on_failure")
        .and_then(|node| restart::read(node, &path.key("on_failure"), problems));
    Some(ServiceConfig {
        name: name?.to_owned(),
        check: check?,
        interval: interval.unwrap_or(CHECK_INTERVAL),
        timeout: timeout.unwrap_or(TIMEOUT),
        reports_at_once,
        on_failure,
    })
}

fn read_name<'a>(
    node: &Node,
    entries: &'a [Entry],
    path: &Path<'_>,
    names: &mut HashMap<&'a str, Place>,
    problems: &mut Problems,
) -> Option<&'a str> {
    let Some(name_node) = get(entries, "name") else {
        problems.add(node.place, path, "missing; a service needs a name");
        return None;
    };
    let name = filled(name_node, path, problems)?;
    let what = if name == OWN {
        format!("{OWN} is reserved for the agent's own beats; choose another name")
    } else if let Some(&first) = names.get(name) {
        let first = problems.name(first);
        format!("duplicate service {name:?}: already defined at {first}; choose another name")
    } else {
        names.insert(name, name_node.place);
        return Some(name);
    };
    problems.add(name_node.place, path, what);
    None
}

/// Reads a single value that is not empty.
fn filled<'a>(node: &'a Node, path: &Path<'_>, problems: &mut Problems) -> Option<&'a str> {
    let text = text(node, path, problems)?;
    if text.trim().is_empty() {
        problems.add(node.place, path, "empty; write a name");
        return None;
    }
    Some(text)
}

/// Reads a duration within limits.
fn time(
    entries: &[Entry],
    path: &Path<'_>,
    key: &str,
    range: &RangeInclusive<Duration>,
    problems: &mut Problems,
) -> Option<Duration> {
    let node = get(entries, key)?;
    let path = path.key(key);
    duration::read_in(node, &path, range, problems)
}

#[cfg(test)]
mod tests;
