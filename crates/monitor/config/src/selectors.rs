//! Lists by which rules of actions and of severities select what they cover. A missing key is an empty list.

use heartprobe_fleet::{AUTO_GROUP, Group};
use heartprobe_values::did_you_mean;
use heartprobe_yaml::{Field, Value};

/// Reads a list of texts.
pub fn read_texts(field: &Field<'_>) -> Vec<Box<str>> {
    field.list(|item| item.text().map(Box::from))
}

/// Reads a list of words, each of which must be one of `words`.
pub fn read_words<T: Copy>(field: &Field<'_>, words: &[(&str, T)]) -> Vec<T> {
    if matches!(field.value(), Some(Value::List(items)) if items.is_empty()) {
        field.report("empty; name at least one, or remove the key");
    }
    field.list(|item| item.word(words))
}

/// Reads a list of names, each of which must be one of the configured `groups`.
pub fn read_groups(field: &Field<'_>, groups: &[Group]) -> Vec<Box<str>> {
    let selected = read_texts(field);
    let names = || groups.iter().map(|group| &*group.name).chain([AUTO_GROUP]);
    for name in &selected {
        if !names().any(|known| known == &**name) {
            let advice = match did_you_mean(name, names()) {
                Some(close) => format!("did you mean {close}?"),
                None => "write the name of a group under groups".to_owned(),
            };
            field.report(format!("unknown group {name:?}; {advice}"));
        }
    }
    selected
}
