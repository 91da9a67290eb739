//! Compares the labels of targets with a [selector](crate::parse::selector).

use std::borrow::Cow;

use regex::Regex;
use serde::Deserialize;
use utoipa::ToSchema;

use crate::{
    fleet::relabel::from_go,
    parse::selector::{self, Condition},
};

/// All of these conditions.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(try_from = "String")]
#[schema(value_type = String, pattern = "^[A-Za-z_][A-Za-z0-9_]*=[A-Za-z0-9_]*$")]
pub struct LabelMatchers(Vec<LabelMatcher>);

#[derive(Clone, Debug)]
struct LabelMatcher {
    name: String,
    value: MatchedValue,
    /// Whether only other values match.
    is_negated: bool,
}

#[derive(Clone, Debug)]
enum MatchedValue {
    Text(String),
    /// Matches from start to end.
    Pattern(Regex),
}

impl LabelMatchers {
    /// Returns whether all conditions hold. A label that does not exist is empty.
    pub fn matches<'a>(&self, value: impl Fn(&str) -> Option<Cow<'a, str>>) -> bool {
        self.0.iter().all(|matcher| {
            let value = value(&matcher.name).unwrap_or_default();
            let is_same = match &matcher.value {
                MatchedValue::Text(text) => *text == value,
                MatchedValue::Pattern(pattern) => pattern.is_match(&value),
            };
            is_same != matcher.is_negated
        })
    }
}

impl TryFrom<String> for LabelMatchers {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let conditions = selector::parse(&text)?;
        if let Some([first, second]) = selector::contradiction(&conditions) {
            let name = first.name;
            let [first, second] = [first, second].map(|one| regex::escape(&one.value));
            return Err(format!(
                "{name} is given twice, but a target has only one value; for either of them write {name}=~{first}|{second}"
            ));
        }
        let matcher = |condition: &Condition<'_>| {
            let value = if condition.operator.ends_with('~') {
                MatchedValue::Pattern(compile(&condition.value)?)
            } else {
                MatchedValue::Text(condition.value.to_string())
            };
            Ok(LabelMatcher {
                name: condition.name.to_owned(),
                value,
                is_negated: condition.operator.starts_with('!'),
            })
        };
        conditions
            .iter()
            .map(matcher)
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

fn compile(pattern: &str) -> Result<Regex, String> {
    Regex::new(&format!("^(?s:{})$", from_go(pattern)))
        .map_err(|_| format!("invalid regular expression {pattern:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_match_as_in_promql() {
        let labels = [("rack", "r7"), ("note", "a,b=c"), ("os", "debian 12")];
        let value = |name: &str| {
            let label = labels.iter().find(|(known, _)| *known == name);
            label.map(|(_, value)| Cow::from(*value))
        };
        for (text, matches) in [
            ("rack=r7", true),
            ("rack=r", false),
            ("rack!=r7", false),
            ("rack=~r[0-9]{1,2}", true),
            ("rack=~r", false),
            ("rack!~r|r7", false),
            ("rack=r7,os=~debian.*", true),
            ("rack=r7,os=debian", false),
            ("dc=", true),
            ("dc!=ams", true),
            ("dc=~.+", false),
            ("note=a,b", false),
            ("note='a,b=c'", true),
            ("rack!=r7, os=debian 12", false),
            ("rack!=r8,rack!=r9", true),
        ] {
            let matchers = LabelMatchers::try_from(text.to_owned()).unwrap();
            assert_eq!(matchers.matches(value), matches, "{text}");
        }
        for text in ["", "rack", "=r7", "rack=~("] {
            assert!(LabelMatchers::try_from(text.to_owned()).is_err(), "{text}");
        }
    }

    fn refusal(text: &str) -> String {
        LabelMatchers::try_from(text.to_owned()).unwrap_err()
    }

    #[test]
    fn two_values_of_one_label_are_refused() {
        assert!(refusal("rack=r7,dc=ams,rack=r8").ends_with("write rack=~r7|r8"));
    }
}
