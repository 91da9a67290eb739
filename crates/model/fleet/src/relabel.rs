//! Rules that change the labels of listed targets, as `relabel_configs` of Prometheus does
//! (<https://prometheus.io/docs/prometheus/latest/configuration/configuration/#relabel_config>).

mod go_regex;

use std::collections::BTreeMap;

use md5::{Digest as _, Md5};
use regex::Regex;

pub use self::go_regex::from_go;

/// The labels of a target while rules are applied. An empty value is the same as no label.
pub type Labels = BTreeMap<String, String>;

/// One rule.
#[derive(Debug)]
pub struct RelabelRule {
    /// Labels whose values are joined with `separator`, and then compared.
    pub source_labels: Vec<String>,
    /// Stands between the values.
    pub separator: String,
    /// What the joined values, or for some actions the names of labels, are compared with. Matches from start to end.
    pub regex: Regex,
    /// The label that is changed or compared.
    pub target_label: String,
    /// The new value, with the groups of `regex` as `$1` or `${name}`.
    pub replacement: String,
    /// What is done.
    pub action: RelabelAction,
}

/// What a rule does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelabelAction {
    /// Sets the target label to the replacement if the source matches.
    Replace,
    /// Drops targets whose source does not match.
    Keep,
    /// Drops targets whose source matches.
    Drop,
    /// Drops targets whose source differs from the target label.
    KeepEqual,
    /// Drops targets whose source equals the target label.
    DropEqual,
    /// Sets the target label to the source in lower case.
    Lowercase,
    /// Sets the target label to the source in upper case.
    Uppercase,
    /// Sets the target label to a hash of the source, modulo this number, which is not 0.
    HashMod(u64),
    /// Copies the labels whose names match to the name that the replacement gives.
    LabelMap,
    /// Removes the labels whose names match.
    LabelDrop,
    /// Removes all other labels.
    LabelKeep,
}

/// Rules may grow a target's labels by `MAX_GROWTH` times, or to `MAX_BYTES` if that is more.
const MAX_GROWTH: usize = 10;
const MAX_BYTES: usize = 64 << 10;

/// A rule makes the labels of a target too large. A few dozen rules that each double a value would use up any memory.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "relabel_configs[{rule}] makes the labels of this target larger than {most_bytes} bytes; look for rules that repeat a value or copy all labels"
)]
pub struct LabelsTooLarge {
    rule: usize,
    most_bytes: usize,
}

/// Applies rules one after the other. Returns whether the target stays.
///
/// # Errors
/// If its labels become too large.
pub fn try_relabel(rules: &[RelabelRule], labels: &mut Labels) -> Result<bool, LabelsTooLarge> {
    let mut bytes = size(labels);
    let most_bytes = MAX_BYTES.max(MAX_GROWTH * bytes);
    for (index, rule) in rules.iter().enumerate() {
        let too_large = LabelsTooLarge { rule: index, most_bytes };
        // A single rule could use up the memory before its result is measured. The margin allows for the rough estimate.
        if bytes.saturating_mul(rule.most_copies()) > 1000 * most_bytes {
            return Err(too_large);
        }
        if !rule.apply(labels) {
            return Ok(false);
        }
        bytes = size(labels);
        if bytes > most_bytes {
            return Err(too_large);
        }
    }
    Ok(true)
}

fn size(labels: &Labels) -> usize {
    labels.iter().map(|(name, value)| name.len() + value.len()).sum()
}

impl RelabelRule {
    /// Returns the maximum number of copies that the rule can make of one value.
    fn most_copies(&self) -> usize {
        let references = self.replacement.matches('$').chain(self.target_label.matches('$'));
        self.source_labels.len().max(1) * references.count().max(1)
    }

    fn apply(&self, labels: &mut Labels) -> bool {
        let of = |name: &String| labels.get(name).map_or("", String::as_str);
        let source: Vec<&str> = self.source_labels.iter().map(of).collect();
        let source = source.join(&self.separator);
        let regex = &self.regex;
        match self.action {
            RelabelAction::Keep => return regex.is_match(&source),
            RelabelAction::Drop => return !regex.is_match(&source),
            RelabelAction::KeepEqual => return of(&self.target_label) == source,
            RelabelAction::DropEqual => return of(&self.target_label) != source,
            RelabelAction::Replace => {
                if let Some(groups) = regex.captures(&source) {
                    let mut name = String::new();
                    let mut value = String::new();
                    groups.expand(&self.target_label, &mut name);
                    groups.expand(&self.replacement, &mut value);
                    if is_label_name(&name) {
                        set(labels, name, value);
                    }
                }
            }
            RelabelAction::Lowercase => {
                set(labels, self.target_label.clone(), source.to_lowercase());
            }
            RelabelAction::Uppercase => {
                set(labels, self.target_label.clone(), source.to_uppercase());
            }
            RelabelAction::HashMod(modulus) => {
                let hash: [u8; 16] = Md5::digest(source.as_bytes()).into();
                // The last eight bytes count.
                let hash = u128::from_be_bytes(hash) as u64;
                let value = (hash % modulus).to_string();
                set(labels, self.target_label.clone(), value);
            }
            RelabelAction::LabelMap => {
                for (name, value) in labels.clone() {
                    if regex.is_match(&name) {
                        let name = regex.replace_all(&name, &self.replacement);
                        set(labels, name.into_owned(), value);
                    }
                }
            }
            RelabelAction::LabelDrop => labels.retain(|name, _| !regex.is_match(name)),
            RelabelAction::LabelKeep => labels.retain(|name, _| regex.is_match(name)),
        }
        true
    }
}

fn set(labels: &mut Labels, name: String, value: String) {
    if value.is_empty() {
        labels.remove(&name);
    } else {
        labels.insert(name, value);
    }
}

/// Returns whether Prometheus allows this name of a label.
pub fn is_label_name(name: &str) -> bool {
    let is_letter = |c: u8| c.is_ascii_alphanumeric() || c == b'_';
    name.bytes().all(is_letter) && name.starts_with(|c: char| !c.is_ascii_digit())
}

/// Returns whether the text is a valid label name once references such as `$1` and `${name}` are expanded.
pub fn is_label_template(text: &str) -> bool {
    let mut parts = text.split('$');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = match part.strip_prefix('{') {
            Some(braced) => braced.split_once('}').map(|(_, rest)| rest),
            None => Some(part).filter(|part| !part.is_empty()),
        };
        let Some(rest) = rest else {
            return false;
        };
        name.extend(["_", rest]);
    }
    is_label_name(&name)
}
