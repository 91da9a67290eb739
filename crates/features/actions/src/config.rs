//! The list of actions: rules that say when to act, on whom, and how.

pub(super) mod kinds;
mod texts;
mod trigger;
mod webhook;

use std::{collections::HashMap, fmt, ops::RangeInclusive, path, sync::Arc, time::Duration};

use heartprobe_config::{
    labels::read_labels,
    section::{Section, SectionSettings},
    selectors::{read_groups, read_texts},
};
use heartprobe_fleet::{Fleet, Group, LabelSet};
use heartprobe_verdicts::verdict::State;
use heartprobe_yaml::{
    Entry, Node, Value, duration,
    problem::{Path, Place, Problems},
    section::{get, list, mapping, number, percent, switch, text, word},
};

use crate::{ActionLimits, ActionRule, ActionRules, ReportedState, Scope, check::ActionReport};

/// The keys of a rule besides those that say what it does.
pub(super) const KEYS: [&str; 13] = [
    "name",
    "groups",
    "labels",
    "targets",
    "services",
    "states",
    "for",
    "at_most",
    "per_minute",
    "dry_run",
    "repeat",
    "trigger",
    "severities",
];
pub(super) use kinds::kind_keys;

/// How long a state can have to last.
const WAITS: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(7 * 24);
/// Between two repetitions.
const REPEATS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(7 * 24);

/// The rules of a configuration.
#[derive(Debug, Default)]
pub struct ActionSettings {
    /// In the order of the file.
    pub rules: ActionRules,
}

impl SectionSettings for ActionSettings {
    fn describe(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.rules.is_empty() {
            return Ok(());
        }
        write!(
            f,
            "{}",
            ActionReport {
                rules: &self.rules,
                fleet
            }
        )
    }
}

pub(super) const SECTION: Section = Section {
    keys: &["actions"],
    nested_keys: || [&KEYS[..], &kind_keys(), &kinds::ALL_KEYS.concat()].concat(),
    replaces_groups: None,
    read: |file, problems| {
        let rules =
            get(file.entries, "actions").map(|node| read(node, file.folder, file.groups, problems));
        Arc::new(ActionSettings {
            rules: rules.unwrap_or_default(),
        })
    },
};

/// Reads `actions` at the top of the file. Files that it names are relative to `folder`.
fn read(
    node: &Node,
    folder: &path::Path,
    groups: &[Group],
    problems: &mut Problems,
) -> ActionRules {
    let path = Path::Top.key("actions");
    let mut names = HashMap::new();
    let items = list(node, &path, problems).iter().enumerate();
    let rules = items.filter_map(|(index, item)| {
        let path = path.item(index);
        let known = [&KEYS[..], &kind_keys()[..]].concat();
        let entries = mapping(item, &path, &known, problems)?;
        let name = read_name(item, entries, &path, &mut names, problems);
        let rule = read_rule(item, entries, &path, folder, groups, problems);
        let (name, rule) = (name?, rule?);
        Some(Arc::new(ActionRule { name, ..rule }))
    });
    rules.collect()
}

/// Reads a rule but for its name.
fn read_rule(
    node: &Node,
    entries: &[Entry],
    path: &Path<'_>,
    folder: &path::Path,
    groups: &[Group],
    problems: &mut Problems,
) -> Option<ActionRule> {
    let scope = read_scope(entries, path, groups, problems);
    let states = get(entries, "states").map_or_else(
        || vec![State::Dead.into(), State::Zombie.into()],
        |node| read_states(node, &path.key("states"), problems),
    );
    let mut time = |key: &str, range: &RangeInclusive<Duration>| {
        duration::read_in(get(entries, key)?, &path.key(key), range, problems)
    };
    let (wait, repeat) = (time("for", &WAITS), time("repeat", &REPEATS));
    let mut limits = ActionLimits::default();
    if let Some(node) = get(entries, "at_most") {
        let read = percent(node, &path.key("at_most"), 1, problems);
        limits.at_most = read.unwrap_or(limits.at_most);
    }
    if let Some(node) = get(entries, "per_minute") {
        let path = path.key("per_minute");
        let read = number(node, &path, problems);
        limits.per_minute = read.unwrap_or(limits.per_minute);
        if limits.per_minute == 0 {
            let what = "0 would never act; write dry_run: on to only log what would be done";
            problems.add(node.place, path, what);
        }
    }
    let dry_run =
        get(entries, "dry_run").and_then(|node| switch(node, &path.key("dry_run"), problems));
    let action = kinds::read(node, entries, path, folder, &scope, problems)?;
    Some(ActionRule {
        name: "".into(),
        trigger: trigger::read(entries, path, &action, problems),
        scope,
        states,
        wait: wait.unwrap_or_default(),
        limits,
        dry_run: dry_run.unwrap_or(false),
        repeat: repeat.or(action.default_repeat()),
        action,
    })
}

fn read_name(
    node: &Node,
    entries: &[Entry],
    path: &Path<'_>,
    names: &mut HashMap<Arc<str>, Place>,
    problems: &mut Problems,
) -> Option<Arc<str>> {
    let path = path.key("name");
    let Some(node) = get(entries, "name") else {
        problems.add(node.place, path, "missing; an action needs a name");
        return None;
    };
    let name: Arc<str> = text(node, &path, problems)?.into();
    // It is also the name of a file, and a word on command lines.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if name.is_empty() || name.len() > 100 || !name.chars().all(is_plain) {
        let what = format!("invalid name {name:?}: expected up to 100 letters, digits, - and _");
        problems.add(node.place, path, what);
    } else if let Some(&first) = names.get(&name) {
        let what = format!(
            "duplicate action {name}: already defined at {}",
            problems.name(first)
        );
        problems.add(node.place, path, what);
    } else {
        names.insert(name.clone(), node.place);
        return Some(name);
    }
    None
}

fn read_scope(
    entries: &[Entry],
    path: &Path<'_>,
    groups: &[Group],
    problems: &mut Problems,
) -> Scope {
    Scope {
        groups: read_groups(entries, path, groups, problems),
        targets: read_texts(entries, "targets", path, problems),
        services: read_texts(entries, "services", path, problems),
        labels: get(entries, "labels").map_or_else(LabelSet::default, |node| {
            read_labels(node, &path.key("labels"), &[], problems)
        }),
    }
}

/// Reads the states and conditions that a rule acts on.
fn read_states(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Vec<ReportedState> {
    let items = list(node, path, problems);
    if items.is_empty() && matches!(node.value, Value::Null | Value::List(_)) {
        problems.add(node.place, path, "expected at least one state");
    }
    // Nobody is acted on because the monitor cannot tell how it is.
    let words = [
        State::Overloaded.into(),
        State::Critical.into(),
        State::Dead.into(),
        State::Zombie.into(),
        ReportedState::Lossy,
        ReportedState::Maintenance,
    ]
    .map(|state: ReportedState| (state.name(), state));
    let items = items.iter().enumerate();
    let states = items.filter_map(|(index, item)| word(item, &path.item(index), &words, problems));
    states.collect()
}

#[cfg(test)]
mod tests;
