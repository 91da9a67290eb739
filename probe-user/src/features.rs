//! The list of features.

use std::path::Path;

use clap::{ArgMatches, Args, Command, FromArgMatches};
use heartprobe_config::{Config, Errors};
use heartprobe_feature::Features;

/// Returns all features, in the order of their tabs on the page.
pub fn all() -> Features {
    Features(vec![
        Box::<heartprobe_mesh::MeshFeature>::default(),
        Box::<heartprobe_jobs::Jobs>::default(),
        Box::<heartprobe_certificates::Certificates>::default(),
        Box::<heartprobe_reports::Reports>::default(),
        Box::<heartprobe_archive::Archive>::default(),
        Box::<heartprobe_latency::Latency>::default(),
        Box::<heartprobe_actions::ActionHistory>::default(),
        Box::<heartprobe_actions::Actions>::default(),
        Box::<heartprobe_key_rotation::KeyRotation>::default(),
    ])
}

/// Reads a configuration with the sections of all features.
pub fn load_config(path: &Path) -> Result<Config, Errors> {
    heartprobe_config::load(path, &all().sections())
}

/// The flags that features add to `heartprobe run`. Each feature reads its own.
#[derive(Debug)]
pub struct FeatureFlags(pub ArgMatches);

impl FromArgMatches for FeatureFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(matches.clone()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.clone_from(matches);
        Ok(())
    }
}

impl Args for FeatureFlags {
    fn augment_args(command: Command) -> Command {
        all().0.iter().fold(command, |command, feature| feature.add_flags(command))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

#[cfg(test)]
mod tests;
