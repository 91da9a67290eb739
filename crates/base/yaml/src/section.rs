//! Reading mappings and single values out of the tree: whatever is of the wrong shape or has no meaning is a problem.

use std::str::FromStr;

use heartprobe_values::did_you_mean;

use super::problem::{Path, Place, Problems};
use crate::{Entry, Node, Value};

/// Returns the entries of a mapping whose keys are known; nothing counts as an empty one. `None` if it is something else.
pub fn mapping<'a>(
    node: &'a Node,
    path: &Path<'_>,
    known: &[&str],
    problems: &mut Problems,
) -> Option<&'a [Entry]> {
    mapping_with_hint(node, path, known, |_| None, problems)
}

/// The same, where `hint` may know where an unknown key belongs.
pub fn mapping_with_hint<'a>(
    node: &'a Node,
    path: &Path<'_>,
    known: &[&str],
    hint: impl Fn(&str) -> Option<String>,
    problems: &mut Problems,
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
        // In `{password sesame}` and `{password:sesame}` the value belongs to the key, and messages must not repeat it.
        let word = key.split([' ', ':']).next().unwrap_or(key);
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
    problems: &mut Problems,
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
    entries
        .iter()
        .find(|entry| entry.key == key)
        .map(|entry| &entry.node)
}

/// Returns the items of a list; nothing counts as an empty one.
pub fn list<'a>(node: &'a Node, path: &Path<'_>, problems: &mut Problems) -> &'a [Node] {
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

/// Returns the items of a list that must have some. The section with the `key` stands at `place`.
pub fn filled_list<'a>(
    entries: &'a [Entry],
    key: &str,
    example: &str,
    place: Place,
    path: &Path<'_>,
    problems: &mut Problems,
) -> &'a [Node] {
    let (node, path) = (get(entries, key), path.key(key));
    match node.map(|node| (node, &node.value)) {
        Some((_, Value::List(items))) if !items.is_empty() => items,
        None | Some((_, Value::Null | Value::List(_))) => {
            let place = node.map_or(place, |node| node.place);
            let what = format!("missing; write a list such as [{example}]");
            problems.add(place, path, what);
            &[]
        }
        Some((node, _)) => list(node, &path, problems),
    }
}

/// Returns a single value.
pub fn text<'a>(node: &'a Node, path: &Path<'_>, problems: &mut Problems) -> Option<&'a str> {
    if let Value::Text(text) = &node.value {
        return Some(text);
    }
    problems.add(
        node.place,
        path,
        format!("expected a single value, found {}", node.kind()),
    );
    None
}

/// Returns one of some words, in capitals or not.
pub fn word<T: Copy>(
    node: &Node,
    path: &Path<'_>,
    words: &[(&str, T)],
    problems: &mut Problems,
) -> Option<T> {
    let text = text(node, path, problems)?;
    if let Some((_, meaning)) = words
        .iter()
        .find(|(word, _)| word.eq_ignore_ascii_case(text))
    {
        return Some(*meaning);
    }
    let all: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
    let advice = match did_you_mean(text, all.iter().copied()) {
        Some(close) => format!("did you mean {close}?"),
        None => format!("expected one of {}", all.join(", ")),
    };
    problems.add(
        node.place,
        path,
        format!("unknown value {text:?}; {advice}"),
    );
    None
}

/// Returns a whole number.
pub fn number<T: FromStr>(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<T> {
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

/// Returns a share in whole percent, from `least` to 100.
pub fn percent(node: &Node, path: &Path<'_>, least: u8, problems: &mut Problems) -> Option<u8> {
    let written = text(node, path, problems)?;
    let share = written
        .strip_suffix('%')
        .and_then(|number| number.parse().ok());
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
pub fn port(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<u16> {
    let written: u32 = number(node, path, problems)?;
    let port = u16::try_from(written).ok().filter(|&port| port > 0);
    if port.is_none() {
        let what = format!("invalid port {written}: expected 1 to 65535");
        problems.add(node.place, path, what);
    }
    port
}

/// `true` or `false`, or as people also write them, `on` or `off`. Programs that write YAML turn the latter into the former.
pub fn switch(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<bool> {
    let words = [
        ("true", true),
        ("false", false),
        ("on", true),
        ("off", false),
    ];
    word(node, path, &words, problems)
}
