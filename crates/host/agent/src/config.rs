//! The agent's configuration. Every key is described in docs/reference/agent.md.

mod check;
mod restart;

use std::{collections::HashMap, num::NonZeroU16, ops::RangeInclusive, path, time::Duration};

use heartprobe_kernel::XdpMode;
use heartprobe_verdicts::host::AGENT;
use heartprobe_yaml::{
    self as yaml, Field,
    interfaces::read_interfaces,
    keys,
    keys::read_fleet_keys,
    problem::{Errors, Place, Problems},
};
use probe_common::siphash::Key;

use self::check::read_name;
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
    /// Whether monitors get the first line of a failed check's output.
    pub sends_output: bool,
    /// How to restart it when it fails, if the agent is to do that.
    pub on_failure: Option<RestartConfig>,
}

impl ServiceConfig {
    /// Returns the unit of a service with `on_failure`, if the restart or the check names one.
    pub fn restarted_unit(&self) -> Option<&str> {
        match (&self.on_failure.as_ref()?.unit, &self.check) {
            (Some(unit), _) => Some(unit),
            (None, Check::Systemd(check)) => Some(&check.unit),
            (None, _) => None,
        }
    }
}

keys!(
    TopKeys: keys, host, reflect, socket, monitors, ack, beat_interval, session_timeout,
    restart_time, report, output, services
);
keys!(ReflectKeys: listen, xdp, xdp_mode, stamp, mesh, peer_networks);
keys!(ServiceKeys: name, check, interval, timeout, report, output, on_failure);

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

/// The values of `report`, and whether each reports a failed check at once.
const REPORTS: [(&str, bool); 2] = [("after-timeout", false), ("at-once", true)];

const XDP_MODES: [(&str, XdpMode); 3] =
    [("auto", XdpMode::Auto), ("native", XdpMode::Native), ("generic", XdpMode::Generic)];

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
pub fn parse(source: &[u8], folder: &path::Path, problems: &mut Problems) -> Option<AgentConfig> {
    let top = yaml::parse(source, problems)?;
    yaml::variables::warn(&top, problems);
    let top = Field::top(&top, folder, problems);
    // An empty file has no place of its own.
    let start = top.place.max(Place { line: 1, column: 1 });
    let top = TopKeys::read(&top)?;
    let keys = read_fleet_keys(&top.keys).get();
    let socket = match read_name(&top.socket) {
        // Helm and Ansible turn `off` into `false`.
        Some("off" | "false") => None,
        Some(socket) => Some(folder.join(socket)),
        None => Some(SOCKET.into()),
    };
    let session = top.session_timeout.duration(&SESSIONS);
    let beat_intervals = *BEAT_INTERVALS.start()..=session.unwrap_or(WEEK);
    let beat_interval = top.beat_interval.duration(&beat_intervals);
    let beat_interval = beat_interval.or(session.map(|session| session / 3));
    top.monitors.at(start).required("write a list of addresses and names");
    let reports_at_once = top.report.word(&REPORTS).unwrap_or(false);
    let sends_output = top.output.switch().unwrap_or(false);
    let mut names = HashMap::new();
    Some(AgentConfig {
        keys: keys.unwrap_or_default(),
        keyed: keys.is_some(),
        host: read_name(&top.host).map_or_else(status::host_name, Into::into),
        reflect: read_reflect(&top.reflect),
        socket,
        monitors: read_monitors(&top.monitors),
        ack: top.ack.switch().unwrap_or(true),
        beat_interval: beat_interval.unwrap_or(BEAT_INTERVAL),
        session: session.unwrap_or_default(),
        restart_time: top.restart_time.duration(&RESTART_TIMES).unwrap_or(RESTART_TIME),
        services: top
            .services
            .list(|item| read_service(item, reports_at_once, sends_output, &mut names)),
    })
}

fn read_reflect(field: &Field<'_>) -> Option<ReflectorConfig> {
    if !field.is_given() {
        return Some(ReflectorConfig::default());
    }
    if field.is_text() {
        return field.switch()?.then(ReflectorConfig::default);
    }
    let keys = ReflectKeys::read(field)?;
    let example = "0.0.0.0:4862 or \"[::]:4862\"";
    let networks = keys.peer_networks.list(|item| item.parse(PeerPolicy::parse_network));
    Some(ReflectorConfig {
        listen: keys.listen.list(|item| item.socket_address(example)),
        xdp: read_interfaces(&keys.xdp),
        xdp_mode: keys.xdp_mode.word(&XDP_MODES).unwrap_or_default(),
        stamp: keys.stamp.port().and_then(NonZeroU16::new),
        peers: PeerPolicy {
            refuses_mesh: keys.mesh.switch() == Some(false),
            networks: keys.peer_networks.is_given().then_some(networks),
        },
    })
}

fn read_monitors(field: &Field<'_>) -> Vec<EndpointName> {
    if field.is_empty_list() {
        field.report("expected at least one monitor");
    }
    let mut monitors: Vec<EndpointName> = Vec::new();
    for item in field.items() {
        let Some(text) = item.text() else {
            continue;
        };
        match EndpointName::parse(text) {
            Ok(name) if monitors.iter().any(|known| known.is_same(&name)) => {
                item.report(format!("duplicate monitor {text}"));
            }
            Ok(name) => monitors.push(name),
            Err(what) => item.report(what),
        }
    }
    monitors
}

/// `reports_at_once` and `sends_output` are the defaults, and `names` holds the services that were
/// read before.
fn read_service(
    field: &Field<'_>,
    reports_at_once: bool,
    sends_output: bool,
    names: &mut HashMap<String, Place>,
) -> Option<ServiceConfig> {
    let keys = ServiceKeys::read(field)?;
    let name = read_service_name(&keys.name, names);
    let advice = "write how to check the service, such as {systemd: nginx.service}";
    let check = keys.check.required(advice).and_then(check::read);
    Some(ServiceConfig {
        interval: keys.interval.duration(&CHECK_INTERVALS).unwrap_or(CHECK_INTERVAL),
        timeout: keys.timeout.duration(&TIMEOUTS).unwrap_or(TIMEOUT),
        reports_at_once: keys.report.word(&REPORTS).unwrap_or(reports_at_once),
        sends_output: keys.output.switch().unwrap_or(sends_output),
        on_failure: restart::read(&keys.on_failure),
        name: name?,
        check: check?,
    })
}

fn read_service_name(field: &Field<'_>, names: &mut HashMap<String, Place>) -> Option<String> {
    let name = read_name(field.required("a service needs a name")?)?;
    let what = if name == OWN {
        format!("{OWN} is reserved for the agent's own beats; choose another name")
    } else if let Some(&first) = names.get(name) {
        let first = field.problems.name(first);
        format!("duplicate service {name:?}: already defined at {first}; choose another name")
    } else {
        names.insert(name.to_owned(), field.place);
        return Some(name.to_owned());
    };
    field.refuse(what)
}

#[cfg(test)]
mod tests;
