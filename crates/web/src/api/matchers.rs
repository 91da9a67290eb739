//! Compares the labels of targets with a [selector](heartprobe_core::parse::selector).

use std::borrow::Cow;

use heartprobe_core::{
    fleet::relabel::from_go,
    parse::selector::{self, Condition},
};
use regex::{Regex, RegexBuilder};
use serde::Deserialize;
use utoipa::ToSchema;

/// The longest selector, bytes. Parsing a regular expression can take a thousand times its length in memory.
const MAX_LENGTH: usize = 16 << 10;

/// Each condition is evaluated for each target.
const MAX_CONDITIONS: usize = 32;

/// The memory that the compiled regular expressions of a selector share, bytes. Their caches get as much again.
const MAX_COMPILED: usize = 4 << 20;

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
        if text.len() > MAX_LENGTH {
            let length = text.len();
            return Err(format!(
                "the selector has {length} bytes; at most {MAX_LENGTH} are allowed"
            ));
        }
        let conditions = selector::parse(&text)?;
        if conditions.len() > MAX_CONDITIONS {
            let count = conditions.len();
            return Err(format!(
                "the selector has {count} conditions; at most {MAX_CONDITIONS} are allowed"
            ));
        }
        if let Some([first, second]) = selector::contradiction(&conditions) {
            let name = first.name;
            let [first, second] = [first, second].map(|one| regex::escape(&one.value));
            return Err(format!(
                "{name} is given twice, but a target has only one value; for either of them write {name}=~{first}|{second}"
            ));
        }
        let is_pattern = |condition: &&Condition<'_>| condition.operator.ends_with('~');
        let memory = MAX_COMPILED / conditions.iter().filter(is_pattern).count().max(1);
        let matcher = |condition: &Condition<'_>| {
            let value = if is_pattern(&condition) {
                MatchedValue::Pattern(compile(&condition.value, memory)?)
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

/// Compiles a regular expression into at most so many bytes.
fn compile(pattern: &str, memory: usize) -> Result<Regex, String> {
    let compiled = RegexBuilder::new(&format!("^(?s:{})$", from_go(pattern)))
        .size_limit(memory)
        .dfa_size_limit(memory)
        .build();
    compiled.map_err(|error| {
        if let regex::Error::CompiledTooBig(_) = error {
            let memory = memory >> 10;
            return format!(
                "regular expression {pattern:?} needs more than {memory} KiB; write + or * for large counts such as {{100}}"
            );
        }
        let error = error.to_string();
        let reason = error.lines().last().unwrap_or_default();
        let reason = reason.trim_start_matches("error: ");
        format!("invalid regular expression {pattern:?}: {reason}")
    })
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

    #[test]
    fn costly_selectors_are_refused_with_the_limit() {
        let times = |condition: &str, count| vec![condition; count].join(",");
        for (text, said) in [
            (times(r"a!~\pL{150}", 300), "300 conditions; at most 32"),
            (times(r"a!~\pL{150}", 1), "needs more than 4096 KiB"),
            (times(r"a!~\pL{20}", 32), "needs more than 128 KiB"),
            (format!("a=~{}", r"\pL".repeat(6_000)), "at most 16384"),
            ("a=~(".to_owned(), "unclosed group"),
        ] {
            assert!(refusal(&text).contains(said), "{said}");
        }
    }

    #[test]
    fn long_lists_of_hosts_are_within_the_limits() {
        let hosts: Vec<_> = (0..600)
            .map(|n| format!(r"{n}-web\.example\.org"))
            .collect();
        let text = format!(r"target=~(?i){},rack=~\pL+\d*", hosts.join("|"));
        assert!(LabelMatchers::try_from(text).is_ok());
    }
}
