//! The monitor's configuration, from the YAML file and the lists of targets to what the daemon needs. It reads files, and downloads
//! lists when asked to. `docs/reference/configuration.md` describes every key.
//!
//! The whole file is read before any error is reported, so that one run shows all that is wrong with it.

#![forbid(unsafe_code)]

mod budget;
pub mod calendar;
mod cluster;
mod dns_sd;
mod duplicates;
mod file_sd;
pub mod fit;
mod groups;
mod http_sd;
pub mod incidents;
pub mod labels;
mod listed;
mod listing;
mod maintenance;
mod overrides;
mod parents;
mod patch;
pub mod relabel;
pub mod section;
pub mod selectors;
mod services;
mod settings;
mod source;
mod table;
mod target;
mod targets;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod top_keys;
mod transmit;

use std::{mem, net::IpAddr, path, sync::Arc};

use heartprobe_fleet::{ChunkedVec, Class, Detail, Fleet, Group, LabelSet, Probe};
use heartprobe_incident_types::IncidentSettings;
use heartprobe_live::maintenance::MaintenanceWindows;
pub use heartprobe_yaml::problem::{Errors, Place};
use heartprobe_yaml::{
    Field,
    file::load_file,
    interfaces::read_interfaces,
    keys,
    keys::{FleetKeys, read_fleet_keys},
    problem::{Path, Problems},
    section::mapping_with_hint,
};
use probe_common::siphash::Key;

pub use self::{
    budget::MOST_TARGETS,
    cluster::ClusterConfig,
    listed::{ReadList, add_listed},
    listing::{Listing, Skipped},
    patch::patch_listed,
    services::Beats,
    source::{TargetLists, TargetSource},
    target::{ConfiguredTarget, TargetHost},
    transmit::{EngineChoice, HookChoice, TransmitConfig},
};
use self::{
    groups::Groups,
    section::{FeatureSettings, Section, TopLevel},
    settings::{PROBE_KEYS, ProbeSettings},
    top_keys::TopKeys,
};

/// Where the configuration is unless the command line names another file.
pub const DEFAULT_FILE: &str = "/etc/heartprobe/heartprobe.yml";

/// What a configuration file says.
#[derive(Debug)]
pub struct Config {
    /// How pings are sent.
    pub transmit: TransmitConfig,
    /// How pongs are received in the kernel; `None`: by the sockets alone.
    pub xdp: Option<HookChoice>,
    /// The only interfaces that get XDP; `None`: those that targets are routed through.
    pub interfaces: Option<Vec<String>>,
    /// Whether the monitor traces the path to a dead host.
    pub trace: bool,
    /// The current and the previous key of the fleet; twice the current one where there is no previous one.
    pub keys: [Key; 2],
    /// Whether there is a key at all; without, `keys` are the all-zero key.
    pub keyed: bool,
    /// Whether the file says `keys: none`.
    pub declines_key: bool,
    /// How beats are received.
    pub beats: Beats,
    /// The cluster that the monitor belongs to, if it does.
    pub cluster: Option<ClusterConfig>,
    /// In the order of the file.
    pub groups: Vec<Group>,
    /// Each group under each of its policies.
    pub classes: Vec<Class>,
    /// The labels that targets have of their own.
    pub labels: ChunkedVec<LabelSet>,
    /// Which targets have series of their own; `None`: chosen by the number of targets.
    pub detail: Option<Detail>,
    /// In the order of the file, networks as single hosts.
    pub targets: Vec<ConfiguredTarget>,
    /// Lists with more targets, in the order of the groups.
    pub sources: Vec<Arc<TargetSource>>,
    /// How verdicts become incidents.
    pub incidents: Arc<IncidentSettings>,
    /// Windows that recur.
    pub maintenance: MaintenanceWindows,
    /// The sections of features.
    pub features: FeatureSettings,
}

keys!(MetricsKeys: detail);

/// Reads a configuration file and the key files that it names.
///
/// # Errors
///
/// All that is wrong with it, a line each.
pub fn load(path: &path::Path, sections: &[Section]) -> Result<Config, Errors> {
    let create = format!("create one with: heartprobe init --config.file {}", path.display());
    load_file(path, &create, |text, folder, problems| {
        let config = parse(text, folder, sections, problems)?;
        // An unreadable key has its own error.
        if problems.len() == 0 && config.takes_reports() && !config.keyed && !config.declines_key {
            problems.add(Place { line: 1, column: 1 }, "keys", missing_key(folder));
        }
        Some(config)
    })
}

/// Returns the error for a configuration that would believe anybody's reports.
fn missing_key(folder: &path::Path) -> String {
    format!(
        "missing; without a key, anybody can report the failure of a service or job. Add \
         `keys: {{current: key}}`, and give the hosts the same file; if it does not exist, create it \
         with `heartprobe keygen --out {}`. If your hosts send without a key and must go on doing \
         so, add `keys: none` instead",
        folder.join("key").display()
    )
}

/// Reads a configuration whose key files are relative to `folder`. It can be relied on only if there are no problems.
pub fn parse(
    text: &[u8],
    folder: &path::Path,
    sections: &[Section],
    problems: &mut Problems,
) -> Option<Config> {
    let node = heartprobe_yaml::parse(text, problems)?;
    heartprobe_yaml::variables::warn(&node, problems);
    let hint = |key: &str| {
        let is_setting = PROBE_KEYS.contains(&key);
        is_setting.then(|| format!("{key} belongs under defaults or under a group"))
    };
    let mut known = TopKeys::NAMES.to_vec();
    known.extend(sections.iter().flat_map(|section| section.keys));
    mapping_with_hint(&node, &Path::Top, &known, &hint, problems)?;
    let file = Field::top(&node, folder, problems);
    let top = TopKeys::of(&file);
    let xdp = top.xdp.word(&XDP_WORDS).unwrap_or(Some(HookChoice::Auto));
    let fleet_keys = read_fleet_keys(&top.keys);
    let keys = fleet_keys.get();
    let cluster = ClusterConfig::read(&top.cluster, keys);
    let mut groups = Groups::new();
    if let Some(cluster) = &cluster {
        cluster.share(&mut groups.table.budget);
    }
    read_groups(&mut groups, &file, &top, sections);
    let Groups { list: groups, sources, table } = groups;
    duplicates::find_services(&table.targets, &table.classes, problems);
    let has_lists = !sources.is_empty();
    parents::check(&table.targets, &table.classes, &groups, has_lists, problems);
    let for_features = TopLevel { node: &node, folder, groups: &groups };
    let config = Config {
        transmit: TransmitConfig::read(&top, xdp),
        xdp,
        interfaces: top.interfaces.given().map(read_interfaces),
        trace: top.trace.switch().unwrap_or(true),
        keys: keys.unwrap_or_default(),
        keyed: keys.is_some(),
        declines_key: fleet_keys == FleetKeys::Declined,
        beats: Beats::read(&top.services).unwrap_or_default(),
        cluster,
        detail: MetricsKeys::read(&top.metrics).and_then(|keys| keys.detail.word(&Detail::WORDS)),
        incidents: incidents::read(&top, &groups).into(),
        maintenance: maintenance::read(&top.maintenance),
        features: FeatureSettings::read(sections, &for_features, problems),
        groups,
        classes: table.classes,
        labels: table.labels.into_sets(),
        targets: table.targets,
        sources,
    };
    // After an error the fleet may lack the targets that a rule means.
    if problems.len() == 0 {
        fit::check(&config, &Field::top(&node, folder, problems));
    }
    Some(config)
}

/// Reads `groups` with the settings of `defaults`.
fn read_groups(groups: &mut Groups, file: &Field<'_>, top: &TopKeys<'_>, sections: &[Section]) {
    top.defaults.mapping(PROBE_KEYS);
    let defaults = ProbeSettings::read(&top.defaults, 0);
    if top.groups.is_given() {
        groups.read(&top.groups, &defaults);
    } else if let Some(key) = sections
        .iter()
        .filter_map(|section| section.replaces_groups)
        .find(|key| file.key(key).is_given())
    {
        // A fleet without any group counts as not loaded yet.
        groups.list.push(Group {
            name: key.into(),
            labels: LabelSet::default(),
            gone: false,
            min_up: None,
        });
    } else {
        // An empty file has no place of its own.
        let start = file.place.max(Place { line: 1, column: 1 });
        let what = "missing; a configuration needs at least one group of targets";
        top.groups.at(start).report(what);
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

impl Config {
    /// Returns the DNS names among these targets, in lower case, with the place that names them. A name that is there for several
    /// ports or groups comes as often; one that needs no address is not looked up.
    pub fn names<'a>(
        &'a self,
        targets: &'a [ConfiguredTarget],
    ) -> impl Iterator<Item = (&'a str, Place)> {
        let is_needed =
            |target: &&ConfiguredTarget| self.classes[target.class.get()].needs_address();
        let needed = targets.iter().filter(is_needed);
        needed.filter_map(|target| match &target.host {
            TargetHost::Name(name) => Some((&**name, target.place)),
            TargetHost::Ip(_) => None,
        })
    }

    /// Returns which of its targets have series of their own.
    pub fn detail(&self) -> Detail {
        self.detail.unwrap_or_else(|| Detail::of(self.targets.len()))
    }

    /// Returns whether it has no key although it trusts signed messages. ICMP, STAMP, TCP and HTTP probes need none.
    pub fn lacks_key(&self) -> bool {
        let is_signed = |class: &Class| class.probe == Probe::Heartprobe;
        let may_be_signed = |source: &Arc<TargetSource>| {
            source.rules.settings.is_signed() || !source.rules.overrides.is_empty()
        };
        !self.keyed
            && (self.takes_reports()
                || self.classes.iter().any(is_signed)
                || self.sources.iter().any(may_be_signed))
    }

    /// Returns whether services or jobs report to it, or may once a source lists their hosts.
    fn takes_reports(&self) -> bool {
        let may_have_services = |source: &Arc<TargetSource>| {
            source.rules.settings.has_services() || source.rules.overrides.have_services()
        };
        self.beats.adopt > 0
            || self.features.expect_beats()
            || self.classes.iter().any(|class| !class.services.is_empty())
            || self.sources.iter().any(may_have_services)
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
