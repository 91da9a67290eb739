//! Which targets people mean.

use std::collections::BTreeMap;

use heartprobe_core::{
    fleet::{Fleet, Group},
    parse::{matchers::LabelMatchers, selector},
};

use super::{Plan, Repeat};

/// The targets of a window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hosts {
    /// Those with these labels, which all versions understand.
    Labels(BTreeMap<String, String>),
    /// Those of any other selector.
    Selector(LabelMatchers),
}

impl Hosts {
    /// Reads a name as [`Fleet::named`] does, a group, a network or a selector. A name that exists comes first, because it can look like
    /// a selector.
    ///
    /// # Errors
    /// If there is no such name, or the selector is invalid.
    pub fn parse(text: &str, fleet: &Fleet) -> Result<Self, String> {
        let labels = |labels: &[(&str, &str)]| {
            Self::Labels(
                labels
                    .iter()
                    .map(|&(name, value)| (name.to_owned(), value.to_owned()))
                    .collect(),
            )
        };
        let named = fleet.named(text).into_iter();
        let named: Vec<_> = named.filter_map(|index| fleet.target(index)).collect();
        match *named {
            [] => {}
            // With its group, however it was called: so it is found again.
            [target] => {
                let id = fleet.id_of(target);
                return Ok(labels(&[("group", &*id.group), ("target", &*id.target)]));
            }
            _ => return Ok(labels(&[("target", text)])),
        }
        let is_meant = |group: &Group| !group.gone && *group.name == *text;
        if fleet.groups.iter().any(is_meant) {
            return Ok(labels(&[("group", text)]));
        }
        let matchers = LabelMatchers::try_from(text.to_owned()).map_err(|error| {
            if text.contains('=') {
                error
            } else {
                format!("no target and no group is called {text:?}; for labels write NAME=VALUE")
            }
        })?;
        let is_plain = |one: &selector::Condition<'_>| one.operator == "=" && one.name != "network";
        Ok(match selector::parse(text) {
            Ok(conditions) if conditions.iter().all(is_plain) => labels(
                &conditions
                    .iter()
                    .map(|one| (one.name, &*one.value))
                    .collect::<Vec<_>>(),
            ),
            _ => Self::Selector(matchers),
        })
    }

    /// Returns the plan for these targets.
    ///
    /// # Errors
    /// If they have too many labels.
    pub fn plan(self, repeat: Option<Repeat>) -> Result<Plan, String> {
        let (hosts, selector) = match self {
            Self::Labels(labels) => (describe(&labels), LabelMatchers::of_labels(&labels)?),
            Self::Selector(selector) => (selector.to_string(), selector),
        };
        Ok(Plan {
            hosts,
            selector,
            repeat,
        })
    }
}

/// Returns `GROUP/TARGET`, or labels as a selector.
pub(super) fn describe(labels: &BTreeMap<String, String>) -> String {
    if let ([Some(group), Some(target)], 2) = (
        ["group", "target"].map(|name| labels.get(name)),
        labels.len(),
    ) {
        return format!("{group}/{target}");
    }
    labels
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect::<Vec<_>>()
        .join(",")
}
