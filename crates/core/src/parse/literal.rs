//! Selectors whose values are meant exactly as written, such as `note=a b=c` or `q='x'`. Version 0.1 read all values so, and later
//! versions take spaces and quotes for syntax. The labels of the fleet decide which reading is meant.

use std::{borrow::Cow, sync::LazyLock};

use regex::Regex;

use super::{
    matchers::{LabelMatchers, NETWORK, label_of},
    selector::{self, Condition},
};
use crate::fleet::Fleet;

/// Begins a condition in the literal reading.
static HEAD: LazyLock<Regex> =
    LazyLock::new(|| selector::pattern("(?:^|,)([A-Za-z_][A-Za-z0-9_]*)(=~|!~|!=|=)"));

/// Returns the selector with quotes around its values if they are meant literally, and otherwise unchanged.
pub fn quote<'a>(text: &'a str, fleet: &Fleet) -> Cow<'a, str> {
    let Some(literal) = split(text) else {
        return text.into();
    };
    let usual = selector::parse(text);
    if usual.as_ref().is_ok_and(|usual| *usual == literal) {
        return text.into();
    }
    let quoted = literal.iter().map(|one| written(one, one.operator));
    let quoted = quoted.collect::<Vec<_>>().join(",");
    // This also limits the number of passes over the fleet.
    if LabelMatchers::try_from(quoted.clone()).is_err() {
        return text.into();
    }
    let is_meant = |one: &Condition<'_>| match &usual {
        Ok(usual) if usual.contains(one) => true,
        // As one pattern, `r7|r8, dc=ams` matches r7 too.
        Ok(usual) if one.is_pattern() => {
            let mut same_label = usual.iter().filter(|other| other.name == one.name);
            occurs(one, fleet) && !same_label.any(|other| occurs(other, fleet))
        }
        Ok(_) => occurs(one, fleet),
        Err(_) => {
            let has_no_more = selector::parse(&format!("{}={}", one.name, one.value)).is_ok();
            has_no_more || !one.is_pattern() && occurs(one, fleet) || is_one_value(one, fleet)
        }
    };
    if literal.iter().all(is_meant) {
        quoted.into()
    } else {
        text.into()
    }
}

/// Splits a selector only at commas that a name and an operator follow at once.
fn split(text: &str) -> Option<Vec<Condition<'_>>> {
    let heads: Vec<_> = HEAD.captures_iter(text).collect();
    if heads.first()?.get_match().start() > 0 || text.starts_with(',') {
        return None;
    }
    let ends = heads.iter().skip(1).map(|next| next.get_match().start());
    let conditions = heads.iter().zip(ends.chain([text.len()]));
    let conditions = conditions.map(|(head, end)| {
        let (_, [name, operator]) = head.extract();
        Condition {
            name,
            operator,
            value: text[head.get_match().end()..end].into(),
        }
    });
    Some(conditions.collect())
}

fn written(condition: &Condition<'_>, operator: &str) -> String {
    let value = serde_json::Value::from(&*condition.value);
    format!("{}{operator}{value}", condition.name)
}

/// Returns whether some target has the value of a condition, or one that its pattern matches.
fn occurs(condition: &Condition<'_>, fleet: &Fleet) -> bool {
    let operator = if condition.is_pattern() { "=~" } else { "=" };
    LabelMatchers::try_from(written(condition, operator)).is_ok_and(|selector| {
        let mut targets = fleet.iter();
        targets.any(|(_, target)| selector.matches_target(fleet, target))
    })
}

/// Returns whether a value seems to contain another condition, but that names no label of the fleet. Otherwise a comma is missing.
fn is_one_value(condition: &Condition<'_>, fleet: &Fleet) -> bool {
    selector::inner_name(&condition.value).is_some_and(|name| {
        let mut targets = fleet.iter();
        name != NETWORK && targets.all(|(_, target)| label_of(fleet, target, name).is_none())
    })
}
