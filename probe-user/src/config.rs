//! The configuration: from the YAML file to what the daemon needs. Every key is described in docs/configuration.md.
//!
//! The whole file is read before anything is said, so that one look shows all that is wrong with it.

mod actions;
mod budget;
mod cluster;
mod dns_sd;
mod duplicates;
pub mod duration;
mod file_sd;
mod groups;
pub mod http_client;
mod http_sd;
pub mod keys;
pub mod labels;
mod listed;
mod listing;
mod overrides;
mod parents;
pub mod problem;
pub mod relabel;
mod secret;
pub mod section;
mod services;
mod settings;
mod source;
mod syntax;
mod target;
mod targets;
mod transmit;
pub mod web;
pub mod yaml;

use std::{collections::HashSet, io, mem, net::IpAddr, path, sync::Arc};

use probe_common::siphash::Key;

pub use self::{
    cluster::ClusterConfig,
    listed::{ReadList, add_listed},
    listing::Listing,
    problem::{Errors, Place},
    services::Beats,
    source::{TargetLists, TargetSource},
    target::{ConfiguredTarget, TargetHost},
    transmit::{EngineChoice, HookChoice, TransmitConfig},
};
use self::{
    groups::Groups,
    problem::{Path, Problems},
    section::{get, list, mapping, switch, text, word},
    settings::ProbeSettings,
    yaml::{Entry, Node, Value},
};
use crate::{
    actions::ActionRules,
    fleet::{Class, Detail, Fleet, Group, LabelSet},
    system::files,
};

/// Where the configuration is unless the command line names another file.
pub const DEFAULT_FILE: &str = "/etc/heartprobe/heartprobe.yml";

/// What a configuration file says.
#[derive(Debug)]
pub struct Config {
    /// How pings leave.
    pub transmit: TransmitConfig,
    /// How pongs are received in the kernel; `None`: by the sockets alone.
    pub xdp: Option<HookChoice>,
    /// The only interfaces that get XDP; `None`: those that targets are routed through.
    pub interfaces: Option<Vec<String>>,
    /// Whether it is found out where the path to a dead host ends.
    pub trace: bool,
    /// The current and the previous key of the fleet; twice the current one where there is no previous one.
    pub keys: [Key; 2],
    /// Whether there is a key at all; without, `keys` are the all-zero key.
    pub keyed: bool,
    /// How beats are received.
    pub beats: Beats,
    /// The cluster that the monitor belongs to, if it does.
    pub cluster: Option<ClusterConfig>,
    /// In the order of the file.
    pub groups: Vec<Group>,
    /// Each group under each of its policies.
    pub classes: Vec<Class>,
    /// The labels that targets have of their own.
    pub labels: Vec<LabelSet>,
    /// Which targets have series of their own; `None`: as suits their number.
    pub detail: Option<Detail>,
    /// In the order of the file, networks as single hosts.
    pub targets: Vec<ConfiguredTarget>,
    /// Lists with more targets, in the order of the groups.
    pub sources: Vec<Arc<TargetSource>>,
    /// What happens when a verdict changes.
    pub actions: ActionRules,
}

/// The largest file, bytes: enough for a line for each target at their limit.
const MOST_BYTES: u64 = 128 << 20;

/// The keys at the top of the file.
const TOP_KEYS: [&str; 16] = [
    "groups",
    "keys",
    "engine",
    "probers",
    "pumps",
    "source_ports",
    "source_port",
    "dscp",
    "xdp",
    "interfaces",
    "trace",
    "services",
    "cluster",
    "metrics",
    "defaults",
    "actions",
];
/// The keys of `metrics`.
const METRICS_KEYS: [&str; 1] = ["detail"];
/// The keys of `keys`.
pub const KEY_KEYS: [&str; 2] = ["current", "previous"];

/// Reads a configuration file and the key files that it names.
///
/// # Errors
///
/// All that is wrong with it, a line each.
pub fn load(path: &path::Path) -> Result<Config, Errors> {
    let create = format!(
        "create one with: heartprobe init --config.file {}",
        path.display()
    );
    load_file(path, &create, parse)
}

/// Reads a file with `parse`, which gets its text and its folder. If there is no such file, the error ends with `advice`.
///
/// # Errors
///
/// All that is wrong with it, a line each.
pub fn load_file<T>(
    path: &path::Path,
    advice: &str,
    parse: impl FnOnce(&[u8], &path::Path, &mut Problems) -> Option<T>,
) -> Result<T, Errors> {
    let mut problems = Problems::new(path);
    let parsed = match files::read(path, MOST_BYTES) {
        Ok(text) => {
            let folder = path.parent().unwrap_or(path::Path::new(""));
            parse(&text, folder, &mut problems)
        }
        Err(error) => {
            let mut what = format!("cannot read the configuration: {error}");
            if error.kind() == io::ErrorKind::NotFound {
                what = format!("{what}; {advice}");
            }
            problems.add(Place::default(), Path::Top, what);
            None
        }
    };
    match parsed {
        Some(parsed) if problems.len() == 0 => Ok(parsed),
        _ => Err(problems.into_errors()),
    }
}

/// Reads a configuration whose key files are relative to `folder`. It can be relied on only if there are no problems.
pub fn parse(text: &[u8], folder: &path::Path, problems: &mut Problems) -> Option<Config> {
    let top = yaml::parse(text, problems)?;
    let entries = mapping(&top, &Path::Top, &TOP_KEYS, problems)?;
    let xdp = get(entries, "xdp")
        .and_then(|node| word(node, &Path::Top.key("xdp"), &XDP_WORDS, problems))
        .unwrap_or(Some(HookChoice::Auto));
    let transmit = TransmitConfig::read(entries, xdp, problems);
    let interfaces = get(entries, "interfaces")
        .map(|node| read_interfaces(node, &Path::Top.key("interfaces"), problems));
    let trace = get(entries, "trace")
        .and_then(|node| switch(node, &Path::Top.key("trace"), problems))
        .unwrap_or(true);
    let detail = get(entries, "metrics").and_then(|node| read_detail(node, problems));
    let beats =
        get(entries, "services").map_or_else(Beats::default, |node| Beats::read(node, problems));
    let keys = get(entries, "keys")
        .and_then(|node| read_keys(node, &Path::Top.key("keys"), folder, problems));
    let cluster =
        get(entries, "cluster").and_then(|node| ClusterConfig::read(node, keys, folder, problems));
    let mut groups = Groups::new();
    if let Some(cluster) = &cluster {
        cluster.share(&mut groups.budget);
    }
    read_groups(&mut groups, &top, entries, folder, problems);
    let actions = get(entries, "actions").map_or_else(ActionRules::default, |node| {
        actions::read(node, folder, &groups.list, problems)
    });
    duplicates::find_services(&groups.targets, &groups.classes, problems);
    let files = !groups.sources.is_empty();
    parents::check(
        &groups.targets,
        &groups.classes,
        &groups.list,
        files,
        problems,
    );
    Some(Config {
        transmit,
        xdp,
        interfaces,
        trace,
        keys: keys.unwrap_or_default(),
        keyed: keys.is_some(),
        beats,
        cluster,
        groups: groups.list,
        classes: groups.classes,
        labels: groups.labels.into_sets(),
        detail,
        targets: groups.targets,
        sources: groups.sources,
        actions,
    })
}

/// Reads `groups` with the settings of `defaults`.
fn read_groups(
    groups: &mut Groups,
    top: &Node,
    entries: &[Entry],
    folder: &path::Path,
    problems: &mut Problems,
) {
    let defaults = get(entries, "defaults").map_or_else(ProbeSettings::default, |node| {
        let path = Path::Top.key("defaults");
        let entries = mapping(node, &path, &section::PROBE_KEYS, problems).unwrap_or_default();
        ProbeSettings::read(entries, &path, 0, problems)
    });
    if let Some(node) = get(entries, "groups") {
        let path = Path::Top.key("groups");
        groups.read(node, &path, folder, &defaults, problems);
    } else {
        let place = top.place.max(Place { line: 1, column: 1 });
        let what = "missing; a configuration needs at least one group of targets";
        problems.add(place, "groups", what);
    }
}

const XDP_WORDS: [(&str, Option<HookChoice>); 6] = [
    ("auto", Some(HookChoice::Auto)),
    ("native", Some(HookChoice::Native)),
    ("generic", Some(HookChoice::Generic)),
    ("tc", Some(HookChoice::Tc)),
    ("off", None),
    ("false", None),
];

/// Returns the interfaces that XDP is to run on.
pub fn read_interfaces(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Vec<String> {
    let items = list(node, path, problems);
    let mut seen = HashSet::new();
    let mut names = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let path = path.item(index);
        let Some(name) = text(item, &path, problems) else {
            continue;
        };
        // The kernel's rule: `dev_valid_name`.
        let valid = !name.is_empty()
            && name.len() < 16
            && !name.contains(|c: char| c.is_whitespace() || c == '/' || c == ':');
        if !valid {
            let what = format!("invalid interface name {name:?}; ip link lists the interfaces");
            problems.add(item.place, path, what);
        } else if !seen.insert(name) {
            problems.add(item.place, path, format!("duplicate interface {name}"));
        } else {
            names.push(name.to_owned());
        }
    }
    if items.is_empty() && matches!(node.value, Value::Null | Value::List(_)) {
        problems.add(
            node.place,
            path,
            "expected at least one interface; remove the key, or write xdp: off",
        );
    }
    names
}

/// Returns which targets have series of their own.
fn read_detail(node: &Node, problems: &mut Problems) -> Option<Detail> {
    let path = Path::Top.key("metrics");
    let entries = mapping(node, &path, &METRICS_KEYS, problems)?;
    let detail = get(entries, "detail")?;
    word(detail, &path.key("detail"), &Detail::WORDS, problems)
}

/// Returns the current and the previous key.
pub fn read_keys(
    node: &Node,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<[Key; 2]> {
    let entries = mapping(node, path, &KEY_KEYS, problems)?;
    let [current, previous] = KEY_KEYS.map(|key| {
        let node = get(entries, key)?;
        let path = path.key(key);
        keys::read(&secret::file(node, &path, folder, problems)?)
            .map_err(|error| problems.add(node.place, path, error))
            .ok()
    });
    if get(entries, "current").is_none()
        && let Some(Entry { place, .. }) = entries.first()
    {
        problems.add(
            *place,
            path.key("current"),
            "missing; messages are signed with the current key",
        );
    }
    let current = current?;
    Some([current, previous.unwrap_or(current)])
}

impl Config {
    /// Returns the DNS names among these targets, in lower case, with the place that names them. A name that is there for several
    /// ports or groups comes as often; one that is not pinged is not looked up.
    pub fn names<'a>(
        &'a self,
        targets: &'a [ConfiguredTarget],
    ) -> impl Iterator<Item = (&'a str, Place)> {
        let is_pinged = |target: &&ConfiguredTarget| self.classes[target.class.get()].pinged;
        let pinged = targets.iter().filter(is_pinged);
        pinged.filter_map(|target| match &target.host {
            TargetHost::Name(name) => Some((&**name, target.place)),
            TargetHost::Ip(_) => None,
        })
    }

    /// Returns which of its targets have series of their own.
    pub fn detail(&self) -> Detail {
        self.detail
            .unwrap_or_else(|| Detail::of(self.targets.len()))
    }

    /// Returns how many services its targets have.
    pub fn services(&self) -> usize {
        let of_target = |target: &ConfiguredTarget| self.classes[target.class.get()].services.len();
        self.targets.iter().map(of_target).sum()
    }

    /// Moves groups and targets into a fleet, whose services have no numbers yet. `resolve` returns the address of a name if it
    /// is already known.
    pub fn take_fleet(&mut self, resolve: impl Fn(&str) -> Option<IpAddr>) -> Fleet {
        let detail = self.detail();
        let targets = mem::take(&mut self.targets).into_iter();
        let targets = targets.map(|wanted| Some(wanted.into_target(&resolve)));
        Fleet {
            detail,
            targets: targets.collect(),
            groups: mem::take(&mut self.groups),
            classes: mem::take(&mut self.classes),
            labels: mem::take(&mut self.labels),
            ..Fleet::default()
        }
    }
}

#[cfg(test)]
mod tests;
