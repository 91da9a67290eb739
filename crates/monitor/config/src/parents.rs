//! Parents: targets that others are reached through.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use heartprobe_fleet::{Class, Group, TargetId, is_own_parent, relabel::is_label_name};
use heartprobe_values::host_name;
use heartprobe_yaml::{Field, problem::Problems};

use super::ConfiguredTarget;

const ONLY_PLACEHOLDER: &str = "the only placeholder here is {{ labels.NAME }}";

/// A parent as the configuration writes it.
#[derive(Clone, Debug)]
pub(super) enum Parent {
    Fixed(TargetId),
    /// Texts, each but the last followed by the value of a label.
    Template(Vec<(String, Option<String>)>),
}

impl Parent {
    fn parse(text: &str) -> Result<Self, String> {
        let template = text.contains("{{").then(|| Self::template(text));
        let id =
            text.split_once('/').filter(|(group, target)| !group.is_empty() && !target.is_empty());
        match (template, id) {
            (Some(Some(template)), _) => Ok(template),
            // The name of a target can have braces.
            (_, Some((group, target))) => {
                Ok(Self::Fixed(TargetId { group: group.into(), target: target.into() }))
            }
            (Some(None), None) => Err(format!("invalid parent {text:?}: {ONLY_PLACEHOLDER}")),
            (None, None) => Err(format!("invalid parent {text:?}: expected GROUP/TARGET")),
        }
    }

    /// Returns `None` unless each `{{` begins a placeholder.
    fn template(text: &str) -> Option<Self> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            let label = after
                .split_once("}}")
                .and_then(|(inside, after)| Some((inside.trim().strip_prefix("labels.")?, after)));
            let (label, after) = label.filter(|(label, _)| is_label_name(label))?;
            parts.push((before.to_owned(), Some(label.to_owned())));
            rest = after;
        }
        parts.push((rest.to_owned(), None));
        Some(Self::Template(parts))
    }

    /// Returns the parent of a target with these labels; `None` if it lacks one of them. Without a slash its group is empty.
    pub(super) fn resolve<'a>(&self, label: impl Fn(&str) -> Option<&'a str>) -> Option<TargetId> {
        let parts = match self {
            Self::Fixed(id) => return Some(id.clone()),
            Self::Template(parts) => parts,
        };
        let mut name = String::new();
        for (text, placeholder) in parts {
            name += text;
            if let Some(placeholder) = placeholder {
                name += label(placeholder).filter(|value| !value.is_empty())?;
            }
        }
        // A slash in a value ends the group only if the value is the whole parent.
        let texts = || parts.iter().map(|(text, _)| text);
        let has_group = texts().any(|text| text.contains('/')) || texts().all(String::is_empty);
        let (group, target) = name.split_once('/').filter(|_| has_group).unwrap_or(("", &name));
        Some(TargetId { group: group.into(), target: target.into() })
    }
}

/// Reads a list of parents.
pub(super) fn read(field: &Field<'_>) -> Arc<[Parent]> {
    let parents = field.list(|item| {
        if item.is_mapping() {
            item.refuse(
                "expected a single value; put a template in quotes: \"{{ labels.switch }}\"",
            )
        } else {
            item.parse(Parent::parse)
        }
    });
    parents.into()
}

/// Finds parents that are not configured, and targets that are their own parent, directly or through others. With `files` of
/// targets a parent can also be in one of these.
pub(super) fn check(
    targets: &[ConfiguredTarget],
    classes: &[Class],
    groups: &[Group],
    files: bool,
    problems: &Problems,
) {
    let wanted: HashSet<_> = classes.iter().flat_map(|class| class.parents.iter()).collect();
    if wanted.is_empty() {
        return;
    }
    // A target with invalid settings may have no class.
    let class_of = |target: &ConfiguredTarget| classes.get(target.class.get());
    let normalize =
        |id: &TargetId| (id.group.clone(), host_name::normalize(&id.target).into_owned());
    let mut spellings: HashMap<_, Vec<_>> = HashMap::new();
    for id in wanted {
        spellings.entry(normalize(id)).or_default().push(id);
    }
    let mut found = HashMap::new();
    for target in targets {
        let Some(group) = class_of(target).and_then(|class| groups.get(class.group as usize))
        else {
            continue;
        };
        let id = TargetId { group: group.name.clone(), target: target.show().to_string().into() };
        for &parent in spellings.get(&normalize(&id)).into_iter().flatten() {
            if *parent == id || !found.contains_key(parent) {
                found.insert(parent.clone(), target);
            }
        }
    }
    let mut checked = HashSet::new();
    for target in targets.iter().filter(|target| checked.insert(target.class)) {
        let parents = class_of(target).map_or(&[][..], |class| &class.parents);
        for TargetId { group, target: name } in
            parents.iter().filter(|&id| !files && !id.group.is_empty() && !found.contains_key(id))
        {
            let mut what = format!("{group}/{name} is not configured");
            if what.contains("{{") {
                what = format!("{what}; {ONLY_PLACEHOLDER}");
            }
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
