//! Lists by which rules of actions and of severities select what they cover. A missing key is an empty list.

use heartprobe_fleet::{AUTO_GROUP, Group};
use heartprobe_values::did_you_mean;
use heartprobe_yaml::{
    Entry, Node, Value,
    problem::{Path, Problems},
    section::{get, list, text, word},
};

fn read_items<T>(
    entries: &[Entry],
    key: &str,
    path: &Path<'_>,
    problems: &mut Problems,
    read: impl Fn(&Node, &Path<'_>, &mut Problems) -> Option<T>,
) -> Vec<T> {
    let path = path.key(key);
    let items = get(entries, key).map_or(&[][..], |node| list(node, &path, problems));
    items
        .iter()
        .enumerate()
        .filter_map(|(index, item)| read(item, &path.item(index), problems))
        .collect()
}

/// Reads a list of texts.
pub fn read_texts(
    entries: &[Entry],
    key: &str,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Vec<Box<str>> {
    read_items(entries, key, path, problems, |item, path, problems| {
        text(item, path, problems).map(Box::from)
    })
}

/// Reads a list of words, each of which must be one of `words`.
pub fn read_words<T: Copy>(
    entries: &[Entry],
    key: &str,
    path: &Path<'_>,
    words: &[(&str, T)],
    problems: &mut Problems,
) -> Vec<T> {
    if let Some(node) = get(entries, key)
        .filter(|node| matches!(&node.value, Value::List(items) if items.is_empty()))
    {
        problems.add(
            node.place,
            path.key(key),
            "empty; name at least one, or remove the key",
        );
    }
    read_items(entries, key, path, problems, |item, path, problems| {
        word(item, path, words, problems)
    })
}

/// Reads the key `groups`, whose names must be configured.
pub fn read_groups(
    entries: &[Entry],
    path: &Path<'_>,
    groups: &[Group],
    problems: &mut Problems,
) -> Vec<Box<str>> {
    let wanted = read_texts(entries, "groups", path, problems);
    let names = || groups.iter().map(|group| &*group.name).chain([AUTO_GROUP]);
    for unknown in wanted
        .iter()
        .filter(|name| !names().any(|known| known == &***name))
    {
        let advice = match did_you_mean(unknown, names()) {
            Some(close) => format!("did you mean {close}?"),
            None => "write the name of a group under groups".to_owned(),
        };
        let place = get(entries, "groups")
            .map(|node| node.place)
            .unwrap_or_default();
        problems.add(
            place,
            path.key("groups"),
            format!("unknown group {unknown:?}; {advice}"),
        );
    }
    wanted
}
