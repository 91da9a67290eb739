//! The sections of the configuration that features read themselves.

use std::{any::Any, fmt, path, sync::Arc};

use heartprobe_fleet::{Fleet, Group};
use heartprobe_yaml::{Field, Node, problem::Problems};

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

/// The settings that a section contains.
pub trait SectionSettings: Any + fmt::Debug + Send + Sync {
    /// Returns whether it relies on signed beats, which need their port and a key.
    fn expects_beats(&self) -> bool {
        false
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

    /// Returns whether any feature relies on signed beats.
    pub fn expect_beats(&self) -> bool {
        self.0.iter().any(|settings| settings.expects_beats())
    }
}
