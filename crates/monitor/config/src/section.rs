//! The sections of the configuration that features read themselves.

use std::{any::Any, cell::OnceCell, fmt, net::Ipv4Addr, path, sync::Arc};

use heartprobe_fleet::{Fleet, Group};
use heartprobe_yaml::{Field, Node, problem::Problems};

use super::{Config, TargetSource};

/// How a feature reads its part of the configuration.
#[derive(Clone, Copy, Debug)]
pub struct Section {
    /// Its keys at the top of the file.
    pub keys: &'static [&'static str],
    /// A key with which the file needs no `groups`.
    pub replaces_groups: Option<&'static str>,
    /// Reads its keys, also if the file has none of them.
    pub read: fn(&TopLevel<'_>, &mut Problems) -> Arc<dyn SectionSettings>,
}

/// What a section can refer to.
#[derive(Debug)]
pub struct TopLevel<'a> {
    pub(crate) node: &'a Node,
    /// The folder to which file names are relative.
    pub folder: &'a path::Path,
    /// The groups of targets.
    pub groups: &'a [Group],
}

impl<'a> TopLevel<'a> {
    /// Returns the whole file, in which a section looks up its keys.
    pub fn field(&self, problems: &'a Problems) -> Field<'a> {
        Field::top(self.node, self.folder, problems)
    }
}

/// The targets of the file. They are only copied into a fleet if some rule needs them.
#[derive(Debug)]
pub struct ConfiguredFleet<'a> {
    config: &'a Config,
    fleet: OnceCell<Fleet>,
}

impl<'a> ConfiguredFleet<'a> {
    pub(crate) const fn new(config: &'a Config) -> Self {
        Self { config, fleet: OnceCell::new() }
    }

    /// Returns the fleet, unless these groups use discovery. No name stands for all groups.
    pub fn if_complete(&self, groups: &[Box<str>]) -> Option<&Fleet> {
        let is_meant = |source: &Arc<TargetSource>| {
            groups.is_empty() || groups.iter().any(|group| **group == *source.group())
        };
        if self.config.sources.iter().any(is_meant) {
            return None;
        }
        Some(self.fleet.get_or_init(|| {
            // Templates leave out a host without an address, and would not be tried.
            let fleet = self.config.fleet(&[]).at_addresses(|_| Some(Ipv4Addr::UNSPECIFIED.into()));
            fleet.succeed(&Fleet::default(), &[])
        }))
    }

    /// Returns whether heartbeats can add services and their hosts.
    pub const fn adopts_services(&self) -> bool {
        self.config.beats.adopt > 0
    }

    /// Returns the settings of all features.
    pub const fn features(&self) -> &FeatureSettings {
        &self.config.features
    }
}

/// The settings that a section contains.
pub trait SectionSettings: Any + fmt::Debug + Send + Sync {
    /// Returns whether it relies on signed beats, which need their port and a key.
    fn expects_beats(&self) -> bool {
        false
    }

    /// Returns the labels that it gives to incidents, beside those of their hosts.
    fn incident_labels(&self) -> Vec<(&str, &str)> {
        Vec::new()
    }

    /// Reports the rules that can never act on the configured targets, at their place in `file`.
    fn check(&self, _configured: &ConfiguredFleet<'_>, _file: &Field<'_>) {}

    /// Returns a sentence for each setting that may lose a page or an action in this fleet.
    fn warnings(&self, _fleet: &Fleet, _all: &FeatureSettings) -> Vec<String> {
        Vec::new()
    }

    /// Writes its part of the output of `heartprobe check-config`, in whole lines.
    fn describe(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result;
}

/// The settings of all features.
#[derive(Clone, Debug, Default)]
pub struct FeatureSettings(pub Vec<Arc<dyn SectionSettings>>);

impl FeatureSettings {
    pub(crate) fn read(sections: &[Section], file: &TopLevel<'_>, problems: &mut Problems) -> Self {
        Self(sections.iter().map(|section| (section.read)(file, problems)).collect())
    }

    /// Returns the settings of one feature, or their default if its section was not read.
    pub fn get<T: SectionSettings + Default>(&self) -> Arc<T> {
        let all = self.0.iter().map(|settings| settings.clone() as Arc<dyn Any + Send + Sync>);
        all.into_iter().find_map(|settings| settings.downcast().ok()).unwrap_or_default()
    }

    /// See [`SectionSettings::incident_labels`].
    pub fn incident_labels(&self) -> Vec<(&str, &str)> {
        self.0.iter().flat_map(|settings| settings.incident_labels()).collect()
    }

    /// Returns whether any feature relies on signed beats.
    pub fn expect_beats(&self) -> bool {
        self.0.iter().any(|settings| settings.expects_beats())
    }
}
