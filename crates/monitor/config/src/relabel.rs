//! `relabel_configs`: rewrites the labels of discovered targets, as Prometheus does.
//!
//! A target's labels may grow to 64 KiB, or to ten times their listed size if that is larger.

use heartprobe_fleet::relabel::{
    RelabelAction, RelabelRule, from_go, is_label_name, is_label_template,
};
use heartprobe_yaml::{Field, Value, keys};
use regex::Regex;

use super::labels::INVALID_NAME;

keys!(RuleKeys: source_labels, separator, regex, modulus, target_label, replacement, action);

/// The keys with a default other than the empty text.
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
pub fn read_rules(field: &Field<'_>) -> Vec<RelabelRule> {
    field.list(read_rule)
}

fn read_rule(field: &Field<'_>) -> Option<RelabelRule> {
    let keys = RuleKeys::read(field)?;
    let source_labels = keys.source_labels.list(|item| match item.text()? {
        name if is_label_name(name) => Some(name.to_owned()),
        _ => item.refuse(INVALID_NAME),
    });
    let separator = read_text(&keys.separator)?;
    let target_label = read_text(&keys.target_label)?;
    let replacement = read_text(&keys.replacement)?;
    let regex = keys.regex.accept(compile(&read_text(&keys.regex)?));
    let mut action = match keys.action.given() {
        Some(action) => action.word(&ACTIONS)?,
        None => RelabelAction::Replace,
    };
    if let RelabelAction::HashMod(modulus) = &mut action {
        *modulus = keys.modulus.given().map_or(Some(0), Field::number)?;
        if *modulus == 0 {
            keys.modulus.report("required for hashmod: a number above 0");
        }
    }
    // Prometheus prints rules with all defaults, so an unused key may have its default value.
    for key in unused_keys(action, &keys) {
        if !has_default(key) {
            key.forbid("not used by this action; remove it");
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
        } else if keys.action.is_given() {
            "missing; this action needs the name of a label"
        } else {
            "missing; a rule without an action changes the label with this name"
        };
        keys.target_label.report(what);
    }
    if action == RelabelAction::LabelMap && !is_label_template(&replacement) {
        keys.replacement.report(INVALID_NAME);
    }
    Some(RelabelRule { source_labels, separator, regex: regex?, target_label, replacement, action })
}

fn read_text(field: &Field<'_>) -> Option<String> {
    match field.value() {
        None => Some(default(field.name()).to_owned()),
        // In Prometheus, null is the empty text and not the default.
        Some(Value::Null) => Some(String::new()),
        Some(_) => field.text().map(str::to_owned),
    }
}

/// Compiles a pattern as Prometheus does: anchored at both ends, and with a dot that matches line breaks.
fn compile(pattern: &str) -> Result<Regex, String> {
    Regex::new(&format!("^(?s:{})$", from_go(pattern))).map_err(|error| {
        let error = error.to_string();
        let reason = error.lines().last().unwrap_or_default();
        let reason = reason.trim_start_matches("error: ");
        format!("invalid regular expression {pattern:?}: {reason}")
    })
}

fn default(key: &str) -> &'static str {
    let known = DEFAULTS.iter().find(|(known, _)| *known == key);
    known.map_or("", |(_, value)| value)
}

fn has_default(field: &Field<'_>) -> bool {
    let key = field.name();
    match field.value() {
        Some(Value::Null) => default(key).is_empty(),
        Some(Value::Text(text)) => text == default(key) || (key, &**text) == ("modulus", "0"),
        _ => false,
    }
}

/// Returns the keys that an action does not use, and that Prometheus refuses with it.
fn unused_keys<'a>(action: RelabelAction, keys: &'a RuleKeys<'a>) -> Vec<&'a Field<'a>> {
    match action {
        RelabelAction::LabelDrop | RelabelAction::LabelKeep => vec![
            &keys.source_labels,
            &keys.separator,
            &keys.target_label,
            &keys.replacement,
            &keys.modulus,
        ],
        RelabelAction::KeepEqual | RelabelAction::DropEqual => {
            vec![&keys.separator, &keys.regex, &keys.replacement, &keys.modulus]
        }
        RelabelAction::Lowercase | RelabelAction::Uppercase => vec![&keys.replacement],
        _ => Vec::new(),
    }
}
