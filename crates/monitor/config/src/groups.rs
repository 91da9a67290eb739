//! The list of groups.

use std::{collections::HashMap, path, sync::Arc};

use heartprobe_fleet::{Class, Group, LabelSet, LabelSets};
use heartprobe_values::is_invisible;
use heartprobe_yaml::{
    Entry, Node, Value,
    problem::{INVISIBLE, Path, Place, Problems},
    section::{get, list, mapping, text},
};

use super::{
    ConfiguredTarget,
    budget::Budget,
    dns_sd, file_sd, http_sd,
    labels::read_labels,
    overrides::Overrides,
    relabel,
    settings::ProbeSettings,
    source::{SourceKind, TargetSource},
    targets::{Rules, Targets},
};

/// The keys of a group besides the settings.
pub(super) const KEYS: [&str; 8] = [
    "name",
    "labels",
    "targets",
    "file_sd_configs",
    "http_sd_configs",
    "dns_sd_configs",
    "relabel_configs",
    "overrides",
];

/// Those of them that name lists of targets.
const SOURCES: [SourceKind; 3] = [
    SourceKind {
        key: "file_sd_configs",
        entry_keys: &file_sd::KEYS,
        refresh_interval: file_sd::REFRESH,
        read: file_sd::read_lists,
    },
    SourceKind {
        key: "http_sd_configs",
        entry_keys: &http_sd::KEYS,
        refresh_interval: http_sd::REFRESH,
        read: http_sd::read_lists,
    },
    SourceKind {
        key: "dns_sd_configs",
        entry_keys: &dns_sd::KEYS,
        refresh_interval: dns_sd::REFRESH,
        read: dns_sd::read_lists,
    },
];

/// What comes of all groups.
#[derive(Debug)]
pub(super) struct Groups {
    pub(super) list: Vec<Group>,
    pub(super) classes: Vec<Class>,
    /// The labels that targets have of their own.
    pub(super) labels: LabelSets,
    pub(super) targets: Vec<ConfiguredTarget>,
    /// Lists with more targets.
    pub(super) sources: Vec<Arc<TargetSource>>,
    pub(super) budget: Budget,
}

impl Groups {
    /// None yet.
    pub(super) fn new() -> Self {
        Self {
            list: Vec::new(),
            classes: Vec::new(),
            labels: LabelSets::default(),
            targets: Vec::new(),
            sources: Vec::new(),
            budget: Budget::new(),
        }
    }

    /// Returns what adds targets to a group.
    pub(super) fn targets_of<'a>(&'a mut self, group: u32, rules: &'a Rules) -> Targets<'a> {
        Targets {
            group,
            rules,
            classes: &mut self.classes,
            labels: &mut self.labels,
            all: &mut self.targets,
            budget: &mut self.budget,
            known: HashMap::new(),
        }
    }

    /// Reads the list of groups. Files that they name are relative to `folder`.
    pub(super) fn read(
        &mut self,
        node: &Node,
        path: &Path<'_>,
        folder: &path::Path,
        defaults: &ProbeSettings,
        problems: &mut Problems,
    ) {
        let nodes = list(node, path, problems);
        if nodes.is_empty() && matches!(node.value, Value::Null | Value::List(_)) {
            problems.add(node.place, path, "expected at least one group");
        }
        let mut names = HashMap::new();
        for (index, node) in nodes.iter().enumerate() {
            self.read_group(
                node,
                &path.item(index),
                folder,
                defaults,
                &mut names,
                problems,
            );
        }
    }

    fn read_group<'a>(
        &mut self,
        node: &'a Node,
        path: &Path<'_>,
        folder: &path::Path,
        defaults: &ProbeSettings,
        names: &mut HashMap<&'a str, Place>,
        problems: &mut Problems,
    ) {
        let known = [&KEYS[..], crate::settings::PROBE_KEYS].concat();
        let Some(entries) = mapping(node, path, &known, problems) else {
            return;
        };
        let name = read_name(node, entries, path, names, problems);
        let labels = get(entries, "labels").map_or_else(LabelSet::default, |labels| {
            read_labels(labels, &path.key("labels"), &[], problems)
        });
        let settings = ProbeSettings::read(entries, path, 1, problems).over(defaults);
        let overrides = get(entries, "overrides").map_or_else(Overrides::default, |node| {
            Overrides::read(node, &path.key("overrides"), problems)
        });
        let relabel = get(entries, "relabel_configs").map_or_else(Vec::new, |node| {
            relabel::read_rules(node, &path.key("relabel_configs"), problems)
        });
        // Each section must make sense, even if it has no targets.
        settings.effective(problems);
        overrides.check(&settings, problems);

        self.list.push(Group {
            name: name.into(),
            labels: labels.clone(),
            gone: false,
        });
        let rules = Arc::new(Rules {
            file: problems.file().into(),
            name: name.into(),
            labels,
            settings,
            overrides,
            relabel,
        });
        self.read_targets(node, entries, path, folder, &rules, problems);
    }

    /// Reads the targets of the newest group, and the files that have more of them.
    fn read_targets(
        &mut self,
        node: &Node,
        entries: &[Entry],
        path: &Path<'_>,
        folder: &path::Path,
        rules: &Arc<Rules>,
        problems: &mut Problems,
    ) {
        let mut has_lists = false;
        for kind in SOURCES {
            if let Some(node) = get(entries, kind.key) {
                has_lists = true;
                let sources = kind.read_all(node, &path.key(kind.key), folder, rules, problems);
                self.sources.extend(sources);
            }
        }
        let Some(list) = get(entries, "targets") else {
            if !has_lists {
                let what = "missing; write a list of addresses, names and networks";
                problems.add(node.place, path.key("targets"), what);
            }
            return;
        };
        let mut targets = self.targets_of(self.list.len() as u32 - 1, rules);
        let complete = targets.read(list, &path.key("targets"), problems);
        // An unused override may be for a target with a typo, which is already reported, or for a target of a file.
        if complete && !has_lists {
            let used = targets.known.keys().flatten().copied().collect();
            let path = path.key("overrides");
            rules.overrides.find_unused(&used, &path, problems);
        }
    }
}

fn read_name<'a>(
    node: &Node,
    entries: &'a [Entry],
    path: &Path<'_>,
    names: &mut HashMap<&'a str, Place>,
    problems: &mut Problems,
) -> &'a str {
    let path = path.key("name");
    let Some(name_node) = get(entries, "name") else {
        problems.add(node.place, path, "missing; a group needs a name");
        return "";
    };
    let Some(name) = text(name_node, &path, problems) else {
        return "";
    };
    if name.trim().is_empty() {
        problems.add(name_node.place, path, "empty; a group needs a name");
    } else if name.contains(is_invisible) {
        problems.add(name_node.place, path, INVISIBLE);
    } else if let Some(&first) = names.get(name) {
        let what = format!(
            "duplicate group {name:?}: already defined at {}; merge them or choose another name",
            problems.name(first)
        );
        problems.add(name_node.place, path, what);
    } else {
        names.insert(name, name_node.place);
    }
    name
}
