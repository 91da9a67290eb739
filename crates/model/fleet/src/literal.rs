//! Selectors whose values are meant exactly as written, such as `note=a b=c` or `q='x'`. Version 0.1 read all values literally, while
//! later versions treat spaces and quotes as syntax. The labels of the fleet decide which reading is meant.

use std::{borrow::Cow, sync::LazyLock};

use regex::Regex;

use super::{
    matchers::{LabelMatchers, NETWORK, label_of},
    pattern::{Pattern, Progress},
    selector::{self, Condition},
};
use crate::Fleet;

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
    let quoted = literal.iter().map(written);
    let quoted = quoted.collect::<Vec<_>>().join(",");
    // This also limits the number of passes over the fleet.
    if LabelMatchers::try_from(quoted.clone()).is_err() {
        return text.into();
    }
    let usual_count = usual.as_ref().map_or(0, Vec::len);
    let occurs = |one: &Condition<'_>| occurs(one, literal.len().max(usual_count), fleet);
    let is_meant = |one: &Condition<'_>| match &usual {
        Ok(usual) if usual.contains(one) => true,
        // As one pattern, `r7|r8, dc=ams` matches r7 too.
        Ok(usual) if one.is_pattern() => {
            let same_label = usual.iter().find(|other| other.name == one.name);
            occurs(one) && !same_label.is_some_and(occurs)
        }
        Ok(_) => occurs(one),
        Err(_) => {
            let has_no_more = selector::parse(&format!("{}={}", one.name, one.value)).is_ok();
            has_no_more || !one.is_pattern() && occurs(one) || is_one_value(one, fleet)
        }
    };
    if literal.iter().all(is_meant) { quoted.into() } else { text.into() }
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
        Condition { name, operator, value: text[head.get_match().end()..end].into() }
    });
    Some(conditions.collect())
}

fn written(condition: &Condition<'_>) -> String {
    let value = serde_json::Value::from(&*condition.value);
    format!("{}{}{value}", condition.name, condition.operator)
}

/// Returns whether any target has the condition's value, or a value that its pattern matches. The pattern's work limit is divided by
/// `conditions`.
fn occurs(condition: &Condition<'_>, conditions: usize, fleet: &Fleet) -> bool {
    let label = |(_, target)| label_of(fleet, target, condition.name).unwrap_or_default();
    let mut values = fleet.iter().map(label);
    if !condition.is_pattern() {
        return values.any(|value| value == condition.value);
    }
    Pattern::new(&condition.value, conditions).is_ok_and(|pattern| {
        let mut progress = Progress::default();
        let mut matches = values.map_while(|value| pattern.matches(&value, &mut progress));
        matches.any(|matches| matches)
    })
}

/// Returns whether a value merely looks as if it contained another condition, because the inner name is no label of the fleet. If it
/// is one, the user forgot a comma.
fn is_one_value(condition: &Condition<'_>, fleet: &Fleet) -> bool {
    selector::inner_name(&condition.value).is_some_and(|name| {
        let mut targets = fleet.iter();
        name != NETWORK && targets.all(|(_, target)| label_of(fleet, target, name).is_none())
    })
}
