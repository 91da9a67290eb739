//! Labels: of a group, and of single targets.

use std::{borrow::Cow, sync::Arc};

use heartprobe_fleet::{LabelSet, relabel::is_label_name};
use heartprobe_values::{is_invisible, length};
use heartprobe_yaml::{Field, problem::INVISIBLE};

/// Labels that every target has anyway or that Prometheus gives a meaning.
const RESERVED: [&str; 5] = ["group", "target", "service", "state", "le"];

/// How many labels a group can have, and how many each target can add.
const MAX_LABELS: usize = 1_000;

/// What is wrong with the name of a label that Prometheus does not allow.
pub(super) const INVALID_NAME: &str =
    "invalid label name: expected letters, digits and _, not starting with a digit";

/// The labels that an error message gives as an example.
pub(super) const EXAMPLE: &str = "{dc: ams}";

/// Reads labels and their values. `taken` are the labels of the group, which its targets cannot set again.
pub fn read_labels(field: &Field<'_>, taken: &[(Arc<str>, Arc<str>)]) -> LabelSet {
    let field = field.non_null();
    if field.accept(check_count(field.entries().len())).is_none() {
        return LabelSet::default();
    }
    let mut labels = Vec::new();
    for (key_place, label) in field.named_values(EXAMPLE).unwrap_or_default() {
        if let Err(what) = check_name(label.name(), taken) {
            label.at(key_place).report(what);
        } else if let Some(value) = label.parse(read_value) {
            labels.push((label.name().into(), value.into()));
        }
    }
    labels.into()
}

/// Returns why a group or a target cannot have this many labels.
pub(super) fn check_count(count: usize) -> Result<(), String> {
    if count > MAX_LABELS {
        return Err(format!("{count} labels exceed the limit of {MAX_LABELS}; remove some"));
    }
    Ok(())
}

/// Returns a value with spaces for its line breaks and tabs, which would break tables and generated
/// files. Fails if it has other invisible characters, or is too long.
pub(super) fn read_value(value: &str) -> Result<Cow<'_, str>, String> {
    length::check(value).map_err(|error| error.to_string())?;
    if !value.contains(is_invisible) {
        return Ok(value.into());
    }
    let line = value.split_ascii_whitespace().collect::<Vec<_>>().join(" ");
    if line.contains(is_invisible) { Err(INVISIBLE.to_owned()) } else { Ok(line.into()) }
}

/// Returns the name that a label of a list has here: reserved ones get the prefix that Prometheus gives to labels in conflict, as
/// often as it takes to find a name that is free.
pub fn unreserved(name: &str, is_taken: impl Fn(&str) -> bool) -> Cow<'_, str> {
    if !RESERVED.contains(&name) {
        return name.into();
    }
    let mut free = format!("exported_{name}");
    while is_taken(&free) {
        free.insert_str(0, "exported_");
    }
    free.into()
}

/// Returns whether there is a label with this name.
pub(super) fn has_label(labels: &[(Arc<str>, Arc<str>)], name: &str) -> bool {
    labels.iter().any(|(known, _)| **known == *name)
}

/// Returns why a target cannot have a label with this name.
pub(super) fn check_name(name: &str, taken: &[(Arc<str>, Arc<str>)]) -> Result<(), String> {
    if let Err(error) = length::check(name) {
        Err(format!("the label's name is {error}"))
    } else if !is_label_name(name) {
        Err(INVALID_NAME.to_owned())
    } else if RESERVED.contains(&name) || name.starts_with("__") {
        Err(format!("label {name} is reserved; choose another name"))
    } else if has_label(taken, name) {
        Err(format!("the group already has a label {name}; choose another name"))
    } else {
        Ok(())
    }
}
