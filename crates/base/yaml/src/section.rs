//! Reads mappings, lists and single values from nodes, and reports invalid ones. [`Field`](crate::Field) wraps these functions.

use std::str::FromStr;

use heartprobe_values::did_you_mean;

use super::problem::{Path, Problems};
use crate::{Entry, Node, Value};

/// Returns the entries of a mapping, and reports the keys that are not `known`. Null is an empty mapping; any other value gives `None`.
pub fn mapping<'a>(
    node: &'a Node,
    path: &Path<'_>,
    known: &[&str],
    problems: &Problems,
) -> Option<&'a [Entry]> {
    mapping_with_hint(node, path, known, &|_| None, problems)
}

/// Like [`mapping`]. `hint` can return advice for an unknown key.
pub fn mapping_with_hint<'a>(
    node: &'a Node,
    path: &Path<'_>,
    known: &[&str],
    hint: &dyn Fn(&str) -> Option<String>,
    problems: &Problems,
) -> Option<&'a [Entry]> {
    let entries = match &node.value {
        Value::Map(entries) => entries.as_slice(),
        Value::Null => &[],
        _ => {
            let example = known.first().copied().unwrap_or_default();
            let kind = node.kind();
            let what = format!("expected KEY: VALUE, such as {example}: .., found {kind}");
            problems.add(node.place, path, what);
            return None;
        }
    };
    for Entry { place, key, .. } in entries {
        if known.contains(&key.as_str()) {
            continue;
        }
        // In `{password sesame}`, `{password:sesame}` and `{password=sesame}` the value belongs to
        // the key, and messages must not repeat it.
        let word = key.split([' ', ':', '=']).next().unwrap_or(key);
        if known.contains(&word) {
            let what = format!("expected a colon and a space after it: {word}: ..");
            problems.add(*place, path.key(word), what);
            continue;
        }
        let advice = match did_you_mean(key, known.iter().copied()) {
            Some(close) => format!("did you mean {close}?"),
            None => hint(key).unwrap_or_else(|| format!("the keys here are {}", known.join(", "))),
        };
        problems.add(*place, path.key(key), format!("unknown key; {advice}"));
    }
    Some(entries)
}

/// Returns the entries of a mapping whose keys are names that users choose, such as `{dc: ams}`; `None` if it is something else.
pub fn named_values<'a>(
    node: &'a Node,
    path: &Path<'_>,
    example: &str,
    problems: &Problems,
) -> Option<&'a [Entry]> {
    if let Value::Map(entries) = &node.value {
        return Some(entries);
    }
    let kind = node.kind();
    let what = format!("expected a mapping such as {example}, found {kind}");
    problems.add(node.place, path, what);
    None
}

/// Returns the value of one key.
pub fn get<'a>(entries: &'a [Entry], key: &str) -> Option<&'a Node> {
    entries.iter().find(|entry| entry.key == key).map(|entry| &entry.node)
}

/// Returns the items of a list. Null is an empty list.
pub fn list<'a>(node: &'a Node, path: &Path<'_>, problems: &Problems) -> &'a [Node] {
    match &node.value {
        Value::List(items) => items,
        Value::Null => &[],
        _ => {
            let what = format!("expected a list: [..], found {}", node.kind());
            problems.add(node.place, path, what);
            &[]
        }
    }
}

/// Returns a single value.
pub fn text<'a>(node: &'a Node, path: &Path<'_>, problems: &Problems) -> Option<&'a str> {
    if let Value::Text(text) = &node.value {
        return Some(text);
    }
    problems.add(node.place, path, format!("expected a single value, found {}", node.kind()));
    None
}

/// Returns the meaning of one of `words`, in any case.
pub fn word<T: Copy>(
    node: &Node,
    path: &Path<'_>,
    words: &[(&str, T)],
    problems: &Problems,
) -> Option<T> {
    let all: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
    Some(words[word_index(node, path, &all, problems)?].1)
}

/// The part of [`word`] that is not generic, and is compiled once.
fn word_index(node: &Node, path: &Path<'_>, all: &[&str], problems: &Problems) -> Option<usize> {
    let text = text(node, path, problems)?;
    if let Some(index) = all.iter().position(|word| word.eq_ignore_ascii_case(text)) {
        return Some(index);
    }
    let advice = match did_you_mean(text, all.iter().copied()) {
        Some(close) => format!("did you mean {close}?"),
        None => format!("expected one of {}", all.join(", ")),
    };
    problems.add(node.place, path, format!("unknown value {text:?}; {advice}"));
    None
}

/// Returns a whole number.
pub fn number<T: FromStr>(node: &Node, path: &Path<'_>, problems: &Problems) -> Option<T> {
    let text = text(node, path, problems)?;
    let digits = !text.is_empty() && text.bytes().all(|c| c.is_ascii_digit());
    let number = digits.then(|| text.parse().ok()).flatten();
    if number.is_none() {
        let what = if digits {
            format!("{text} is too large")
        } else {
            format!("invalid number {text:?}: expected digits only")
        };
        problems.add(node.place, path, what);
    }
    number
}

/// Returns a whole percentage, from `least` to 100.
pub fn percent(node: &Node, path: &Path<'_>, least: u8, problems: &Problems) -> Option<u8> {
    let written = text(node, path, problems)?;
    let share = written.strip_suffix('%').and_then(|number| number.parse().ok());
    let share = share.filter(|share| (least..=100).contains(share));
    if share.is_none() {
        let what = format!(
            "invalid percentage {written:?}: expected {least}% to 100%, without a fraction"
        );
        problems.add(node.place, path, what);
    }
    share
}

/// Returns a UDP port.
pub fn port(node: &Node, path: &Path<'_>, problems: &Problems) -> Option<u16> {
    let written: u32 = number(node, path, problems)?;
    let port = u16::try_from(written).ok().filter(|&port| port > 0);
    if port.is_none() {
        let what = format!("invalid port {written}: expected 1 to 65535");
        problems.add(node.place, path, what);
    }
    port
}

/// Reads `true`, `false`, `on` or `off`. Both spellings are needed, because tools that rewrite YAML turn `on` into `true`.
pub fn switch(node: &Node, path: &Path<'_>, problems: &Problems) -> Option<bool> {
    let words = [("true", true), ("false", false), ("on", true), ("off", false)];
    word(node, path, &words, problems)
}
