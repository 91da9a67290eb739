//! Helpers for the tests of configurations.

use std::{collections::BTreeSet, path::Path};

use heartprobe_yaml::problem::Problems;

use crate::{Config, parse, section::Section};

/// Reads a configuration that has no key files. The error is the text that a user sees.
pub fn read(text: &str, sections: &[Section]) -> Result<Config, String> {
    let mut problems = Problems::new(Path::new("hp.yml"));
    match parse(
        text.as_bytes(),
        Path::new("/nonexistent"),
        sections,
        &mut problems,
    ) {
        Some(config) if problems.len() == 0 => Ok(config),
        _ => Err(problems.into_errors().to_string()),
    }
}

/// Returns every key that a configuration can have, at any level.
pub fn known_keys(sections: &[Section]) -> BTreeSet<&'static str> {
    let mut known = [
        &crate::TOP_KEYS[..],
        &heartprobe_yaml::keys::KEY_KEYS,
        &crate::METRICS_KEYS,
        &crate::cluster::KEYS,
        &crate::cluster::leader::KEYS,
        &crate::services::TOP_KEYS,
        &crate::services::KEYS,
        crate::settings::PROBE_KEYS,
        &heartprobe_probes::settings::KEYS,
        &crate::groups::KEYS,
        &crate::targets::KEYS,
        &crate::file_sd::KEYS,
        &crate::http_sd::KEYS,
        &crate::dns_sd::KEYS,
        &crate::relabel::KEYS,
        &[crate::overrides::KEY],
        &crate::incidents::KEYS,
        &crate::incidents::RULE_KEYS,
        &crate::maintenance::KEYS,
    ]
    .concat();
    for section in sections {
        known.extend(section.keys);
        known.extend((section.nested_keys)());
    }
    known.into_iter().collect()
}
