//! Parents: targets that others are reached through.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use heartprobe_core::fleet::{Class, Group, TargetId, is_own_parent};
use heartprobe_yaml::{
    Node,
    problem::{Path, Problems},
    section::{list, text},
};

use super::ConfiguredTarget;

/// Reads a list of targets, each written as GROUP/TARGET.
pub(super) fn read(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Arc<[TargetId]> {
    let mut parents = Vec::new();
    for (index, item) in list(node, path, problems).iter().enumerate() {
        let path = path.item(index);
        let Some(text) = text(item, &path, problems) else {
            continue;
        };
        match text.split_once('/') {
            Some((group, target)) if !group.is_empty() && !target.is_empty() => {
                parents.push(TargetId {
                    group: group.into(),
                    target: target.into(),
                });
            }
            _ => {
                let what = format!("invalid parent {text:?}: expected GROUP/TARGET");
                problems.add(item.place, path, what);
            }
        }
    }
    parents.into()
}

/// Finds parents that are not configured, and targets that are their own parent, directly or through others. With `files` of
/// targets a parent can also be in one of these.
pub(super) fn check(
    targets: &[ConfiguredTarget],
    classes: &[Class],
    groups: &[Group],
    files: bool,
    problems: &mut Problems,
) {
    let wanted: HashSet<_> = classes
        .iter()
        .flat_map(|class| class.parents.iter())
        .collect();
    if wanted.is_empty() {
        return;
    }
    // Of a problem with its settings a target may have no class.
    let class_of = |target: &ConfiguredTarget| classes.get(target.class.get());
    let mut found = HashMap::new();
    for target in targets {
        let Some(group) = class_of(target).and_then(|class| groups.get(class.group as usize))
        else {
            continue;
        };
        let id = TargetId {
            group: group.name.clone(),
            target: target.show().to_string().into(),
        };
        if wanted.contains(&id) {
            found.insert(id, target);
        }
    }
    let mut checked = HashSet::new();
    for target in targets.iter().filter(|target| checked.insert(target.class)) {
        let parents = class_of(target).map_or(&[][..], |class| &class.parents);
        for TargetId {
            group,
            target: name,
        } in parents
            .iter()
            .filter(|&id| !files && !found.contains_key(id))
        {
            let what = format!("{group}/{name} is not configured");
            problems.add(target.place, "parents", what);
        }
    }
    let parents = |id: &TargetId| {
        let class = found.get(id).and_then(|target| class_of(target));
        class.map_or(&[][..], |class| &class.parents)
    };
    for (id, target) in &found {
        if is_own_parent(id, parents) {
            let what = format!("{}/{} is its own parent", id.group, id.target);
            problems.add(target.place, "parents", what);
        }
    }
}
