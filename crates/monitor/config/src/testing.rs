//! Helpers for the tests of configurations.

use std::{collections::BTreeSet, path::Path};

use heartprobe_yaml::{manual, problem::Problems};

use crate::{Config, parse, section::Section};

/// Reads a configuration that has no key files. The error is the text that a user sees.
pub fn read(text: &str, sections: &[Section]) -> Result<Config, String> {
    let mut problems = Problems::new(Path::new("hp.yml"));
    let config = parse(text.as_bytes(), Path::new("/nonexistent"), sections, &mut problems);
    problems.into_result(config).map_err(|errors| errors.to_string())
}

/// Returns every key that a configuration can have, at any level.
pub fn known_keys(sections: &[Section]) -> BTreeSet<String> {
    manual::accepted_keys(&|text| read(text, sections).err().unwrap_or_default())
}
