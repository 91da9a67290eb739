//! Resolves the hosts that an operator names for maintenance.

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
};

use heartprobe_fleet::{Fleet, Group, TargetSearch, matchers::LabelMatchers, selector};
use heartprobe_values::did_you_mean;

use super::{Plan, Repeat};

/// The targets of a window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Hosts {
    /// Those with these labels, which all versions understand.
    Labels(BTreeMap<String, String>),
    /// Those of any other selector.
    Selector(LabelMatchers),
}

/// Why a text does not select hosts.
#[derive(Debug, thiserror::Error)]
pub enum HostsError {
    /// It is neither the name of a target or group, nor a selector.
    #[error("no target and no group is called {0:?}; for labels write NAME=VALUE")]
    UnknownName(String),
    /// The selector is invalid or too long.
    #[error(transparent)]
    Selector(Box<dyn Error + Send + Sync>),
}

impl Hosts {
    /// Reads a name as [`Fleet::named`] does, a group, a network or a selector. A name that exists comes first, because it can look like
    /// a selector.
    ///
    /// # Errors
    /// If there is no such name, or the selector is invalid.
    pub fn parse(text: &str, fleet: &Fleet) -> Result<Self, HostsError> {
        let labels = |labels: &[(&str, &str)]| {
            Self::Labels(
                labels.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect(),
            )
        };
        let named = fleet.named(text).into_iter();
        let named: Vec<_> = named.filter_map(|index| fleet.target(index)).collect();
        match *named {
            [] => {}
            // Always store the group too, so that any spelling of the name finds the window later.
            [target] => {
                let id = fleet.id_of(target);
                // `NAME@ADDRESS` stays with that address, whichever host has the name later.
                let full = format!("{}@{}", id.target, target.endpoint());
                let name = if text.ends_with(&full) { &*full } else { &*id.target };
                return Ok(labels(&[("group", &*id.group), ("target", name)]));
            }
            _ => return Ok(labels(&[("target", text)])),
        }
        let is_meant = |group: &Group| !group.gone && *group.name == *text;
        if fleet.groups.iter().any(is_meant) {
            return Ok(labels(&[("group", text)]));
        }
        let matchers = LabelMatchers::try_from(text.to_owned()).map_err(|error| {
            if text.contains('=') {
                HostsError::Selector(error.into())
            } else {
                HostsError::UnknownName(text.to_owned())
            }
        })?;
        let is_plain = |one: &selector::Condition<'_>| one.operator == "=" && one.name != "network";
        Ok(match selector::parse(text) {
            Ok(conditions) if conditions.iter().all(is_plain) => {
                labels(&conditions.iter().map(|one| (one.name, &*one.value)).collect::<Vec<_>>())
            }
            _ => Self::Selector(matchers),
        })
    }

    /// Returns the plan for these targets.
    ///
    /// # Errors
    /// If they have too many labels.
    pub fn plan(self, repeat: Option<Repeat>) -> Result<Plan, HostsError> {
        let (hosts, selector) = match self {
            Self::Labels(labels) => {
                let selector = LabelMatchers::of_labels(&labels);
                (describe(&labels), selector.map_err(|error| HostsError::Selector(error.into()))?)
            }
            Self::Selector(selector) => (selector.to_string(), selector),
        };
        Ok(Plan { hosts, selector, repeat, is_immediate: false })
    }
}

/// A condition that is probably mistyped, and so lets a selector cover more targets than were meant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectorDoubt {
    /// No target has its label.
    #[error("no target has a label {name:?}; {advice}")]
    UnknownLabel {
        /// The name of the label.
        name: String,
        /// What to do.
        advice: String,
    },
    /// It is negated, and no target has its value.
    #[error("{0} excludes no target; check its value")]
    ExcludesNothing(String),
}

impl SelectorDoubt {
    /// Returns the first doubt about a selector, an unknown label before others.
    pub fn find(selector: &LabelMatchers, fleet: &Fleet) -> Option<Self> {
        let text = selector.to_string();
        let conditions = selector::parse(&text).ok()?;
        let names = || {
            let labels = fleet.iter().flat_map(|(_, target)| fleet.all_labels_of(target));
            let built_in = ["group", "target", "network"].into_iter();
            built_in.chain(labels.map(|(name, _)| &**name))
        };
        let is_unknown = |one: &&selector::Condition<'_>| names().all(|name| name != one.name);
        if let Some(unknown) = conditions.iter().find(is_unknown) {
            let names: BTreeSet<_> = names().collect();
            return Some(Self::UnknownLabel {
                name: unknown.name.to_owned(),
                advice: did_you_mean(unknown.name, names).map_or_else(
                    || "correct that condition, or leave it out".to_owned(),
                    |close| format!("did you mean {close}?"),
                ),
            });
        }
        let mut search = TargetSearch::new(fleet);
        // `NAME!=` asks for a label to exist, which it may well do everywhere.
        let mut negated =
            conditions.iter().filter(|one| one.operator.starts_with('!') && !one.value.is_empty());
        let useless = negated.find(|one| {
            let operator = if one.operator == "!~" { "=~" } else { "=" };
            let value = serde_json::Value::from(&*one.value);
            LabelMatchers::try_from(format!("{}{operator}{value}", one.name))
                .is_ok_and(|excluded| search.find(&excluded).is_empty())
        })?;
        Some(Self::ExcludesNothing(format!(
            "{}{}{}",
            useless.name, useless.operator, useless.value
        )))
    }
}

/// Returns `GROUP/TARGET`, or labels as a selector, with quotes only if it needs them.
pub(super) fn describe(labels: &BTreeMap<String, String>) -> String {
    if let ([Some(group), Some(target)], 2) =
        (["group", "target"].map(|name| labels.get(name)), labels.len())
    {
        return format!("{group}/{target}");
    }
    let conditions: Vec<_> = labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let plain = conditions.join(",");
    let is_clear = selector::parse(&plain).is_ok_and(|read| {
        let read = read.iter().map(|one| (one.name, &*one.value));
        read.eq(labels.iter().map(|(name, value)| (&**name, &**value)))
    });
    if is_clear {
        return plain;
    }
    LabelMatchers::of_labels(labels).map_or(plain, String::from)
}
