//! `relabel_configs`: changes what lists say of their targets, by the rules of Prometheus.

use heartprobe_fleet::relabel::{
    RelabelAction, RelabelRule, from_go, is_label_name, is_label_template,
};
use heartprobe_yaml::{
    Node, Value,
    problem::{Path, Problems},
    section::{get, list, mapping, number, text, word},
};
use regex::Regex;

use super::labels::INVALID_NAME;

/// The keys of a rule.
pub(super) const KEYS: [&str; 7] = [
    "source_labels",
    "separator",
    "regex",
    "modulus",
    "target_label",
    "replacement",
    "action",
];

/// What those of them are that are not written.
const DEFAULTS: [(&str, &str); 3] = [("separator", ";"), ("regex", "(.*)"), ("replacement", "$1")];

const ACTIONS: [(&str, RelabelAction); 11] = [
    ("replace", RelabelAction::Replace),
    ("keep", RelabelAction::Keep),
    ("drop", RelabelAction::Drop),
    ("keepequal", RelabelAction::KeepEqual),
    ("dropequal", RelabelAction::DropEqual),
    ("lowercase", RelabelAction::Lowercase),
    ("uppercase", RelabelAction::Uppercase),
    ("hashmod", RelabelAction::HashMod(0)),
    ("labelmap", RelabelAction::LabelMap),
    ("labeldrop", RelabelAction::LabelDrop),
    ("labelkeep", RelabelAction::LabelKeep),
];

/// Reads the rules of a group.
pub fn read_rules(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Vec<RelabelRule> {
    let rules = list(node, path, problems).iter().enumerate();
    rules
        .filter_map(|(index, node)| read_rule(node, &path.item(index), problems))
        .collect()
}

fn read_rule(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<RelabelRule> {
    let entries = mapping(node, path, &KEYS, problems)?;
    let place = |key| get(entries, key).map_or(node.place, |node| node.place);
    let source_labels = match get(entries, "source_labels") {
        Some(node) => read_names(node, &path.key("source_labels"), problems),
        None => Vec::new(),
    };
    let mut read = |key| match get(entries, key) {
        // In Prometheus, null is the empty text and not the default.
        Some(node) if matches!(node.value, Value::Null) => Some(String::new()),
        Some(node) => text(node, &path.key(key), problems).map(str::to_owned),
        None => Some(default(key).to_owned()),
    };
    let separator = read("separator")?;
    let target_label = read("target_label")?;
    let replacement = read("replacement")?;
    let pattern = read("regex")?;
    // It matches from start to end, and a dot also matches a line break.
    let regex = Regex::new(&format!("^(?s:{})$", from_go(&pattern))).map_err(|error| {
        let error = error.to_string();
        let reason = error.lines().last().unwrap_or_default();
        let reason = reason.trim_start_matches("error: ");
        let what = format!("invalid regular expression {pattern:?}: {reason}");
        problems.add(place("regex"), path.key("regex"), what);
    });
    let mut action = match get(entries, "action") {
        Some(node) => word(node, &path.key("action"), &ACTIONS, problems)?,
        None => RelabelAction::Replace,
    };
    if let RelabelAction::HashMod(modulus) = &mut action {
        let path = path.key("modulus");
        if let Some(node) = get(entries, "modulus") {
            *modulus = number(node, &path, problems)?;
        }
        if *modulus == 0 {
            let what = "required for hashmod: a number above 0";
            problems.add(place("modulus"), path, what);
        }
    }
    for key in unused_keys(action) {
        // Prometheus itself shows rules with all defaults.
        if let Some(node) = get(entries, key)
            && !is_default(key, node)
        {
            problems.add(
                node.place,
                path.key(key),
                "not used by this action; remove it",
            );
        }
    }
    let is_label = match action {
        RelabelAction::Replace => is_label_template(&target_label),
        RelabelAction::KeepEqual
        | RelabelAction::DropEqual
        | RelabelAction::Lowercase
        | RelabelAction::Uppercase
        | RelabelAction::HashMod(_) => is_label_name(&target_label),
        _ => true,
    };
    if !is_label {
        let what = if !target_label.is_empty() {
            INVALID_NAME
        } else if get(entries, "action").is_some() {
            "missing; this action needs the name of a label"
        } else {
            "missing; a rule without an action changes the label with this name"
        };
        problems.add(place("target_label"), path.key("target_label"), what);
    }
    if action == RelabelAction::LabelMap && !is_label_template(&replacement) {
        problems.add(place("replacement"), path.key("replacement"), INVALID_NAME);
    }
    Some(RelabelRule {
        source_labels,
        separator,
        regex: regex.ok()?,
        target_label,
        replacement,
        action,
    })
}

fn default(key: &str) -> &'static str {
    let known = DEFAULTS.iter().find(|(known, _)| *known == key);
    known.map_or("", |(_, value)| value)
}

fn is_default(key: &str, node: &Node) -> bool {
    match &node.value {
        Value::Null => default(key).is_empty(),
        Value::Text(text) => text == default(key) || (key, &**text) == ("modulus", "0"),
        _ => false,
    }
}

/// Returns the keys that an action does not use, and that Prometheus refuses with it.
const fn unused_keys(action: RelabelAction) -> &'static [&'static str] {
    match action {
        RelabelAction::LabelDrop | RelabelAction::LabelKeep => &[
            "source_labels",
            "separator",
            "target_label",
            "replacement",
            "modulus",
        ],
        RelabelAction::KeepEqual | RelabelAction::DropEqual => {
            &["separator", "regex", "replacement", "modulus"]
        }
        RelabelAction::Lowercase | RelabelAction::Uppercase => &["replacement"],
        _ => &[],
    }
}

fn read_names(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Vec<String> {
    let mut names = Vec::new();
    for (index, item) in list(node, path, problems).iter().enumerate() {
        let path = path.item(index);
        let name = text(item, &path, problems);
        if name.is_some_and(|name| !is_label_name(name)) {
            problems.add(item.place, path, INVALID_NAME);
        }
        names.extend(name.map(str::to_owned));
    }
    names
}
