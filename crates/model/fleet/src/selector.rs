//! Label selectors: `rack=r7, dc!=ams, os=~debian.*`. The quotes and braces of PromQL are optional.

use std::{borrow::Cow, sync::LazyLock};

use regex::Regex;

use crate::pattern::PatternError;

/// The name and the operator that begin a condition.
const HEAD: &str = r"\s*([A-Za-z_][A-Za-z0-9_]*)\s*(=~|!~|!=|=)\s*";

static FIRST_HEAD: LazyLock<Regex> = LazyLock::new(|| pattern(&format!("^{HEAD}")));

/// Ends a value without quotes. Other commas belong to the value.
static NEXT_HEAD: LazyLock<Regex> = LazyLock::new(|| pattern(&format!(r",{HEAD}|,\s*$")));

static HEAD_WITHOUT_COMMA: LazyLock<Regex> = LazyLock::new(|| pattern(&format!(r"[\s;]{HEAD}")));

static QUOTED: LazyLock<Regex> =
    LazyLock::new(|| pattern(r#"^("(?:[^"\\]|\\.)*"|'[^']*')\s*(?:,|$)"#));

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a valid pattern")
}

/// Why a selector is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SelectorError {
    /// This text does not begin with a condition.
    #[error("expected NAME=VALUE, or with !=, =~ or !~, not {0:?}")]
    NoCondition(String),
    /// This unquoted value looks as if a comma were missing.
    #[error(
        "{0:?} seems to contain another condition: put a comma before it, or quotes around the value"
    )]
    MissingComma(String),
    /// The selector has this many bytes, which is above this limit.
    #[error("the selector has {0} bytes; at most {1} are allowed")]
    TooLong(usize, usize),
    /// The selector has this many conditions, which is above this limit.
    #[error("the selector has {0} conditions; at most {1} are allowed")]
    TooManyConditions(usize, usize),
    /// This label must equal two different values, which are escaped for use in a pattern.
    #[error(
        "{0} is given twice, but a target has only one value; for either of them write {0}=~{1}|{2}"
    )]
    Contradiction(String, String, String),
    /// A regular expression is rejected.
    #[error(transparent)]
    Pattern(#[from] PatternError),
}

impl From<SelectorError> for String {
    fn from(error: SelectorError) -> Self {
        error.to_string()
    }
}

/// A condition on one label.
#[derive(Debug, PartialEq, Eq)]
pub struct Condition<'a> {
    /// The name of the label.
    pub name: &'a str,
    /// `=`, `!=`, `=~` or `!~`.
    pub operator: &'a str,
    /// A text or a regular expression, without quotes.
    pub value: Cow<'a, str>,
}

impl Condition<'_> {
    /// Returns whether its value is a regular expression.
    pub fn is_pattern(&self) -> bool {
        self.operator.ends_with('~')
    }
}

/// Reads one or more conditions.
pub fn parse(text: &str) -> Result<Vec<Condition<'_>>, SelectorError> {
    let text = text.trim();
    let in_braces = text.strip_prefix('{').and_then(|text| text.strip_suffix('}'));
    let mut rest = in_braces.unwrap_or(text);
    let mut conditions = Vec::new();
    while conditions.is_empty() || !rest.trim_start().is_empty() {
        let Some((head, [name, operator])) = FIRST_HEAD.captures(rest).map(|head| head.extract())
        else {
            return Err(SelectorError::NoCondition(rest.into()));
        };
        let (value, after) = split_value(&rest[head.len()..])?;
        conditions.push(Condition { name, operator, value });
        rest = after;
    }
    Ok(conditions)
}

/// Returns the value that the text begins with, and the text after its comma.
fn split_value(text: &str) -> Result<(Cow<'_, str>, &str), SelectorError> {
    if let Some((whole, [quoted])) = QUOTED.captures(text).map(|found| found.extract()) {
        // PromQL writes `"a\\.b"`, people also `"a\.b"`: what is no valid escape stays.
        let value = serde_json::from_str::<String>(quoted);
        let value = value.map_or(Cow::from(&quoted[1..quoted.len() - 1]), Cow::from);
        return Ok((value, &text[whole.len()..]));
    }
    let (value, rest) = match NEXT_HEAD.find(text) {
        Some(next) => (&text[..next.start()], &text[next.start() + 1..]),
        None => (text, ""),
    };
    if HEAD_WITHOUT_COMMA.is_match(value) {
        return Err(SelectorError::MissingComma(value.into()));
    }
    Ok((value.trim_end().into(), rest))
}

/// Returns two conditions that require different values of one label, which no target can meet.
pub fn contradiction<'a>(conditions: &'a [Condition<'a>]) -> Option<[&'a Condition<'a>; 2]> {
    let equalities = || conditions.iter().filter(|one| one.operator == "=");
    equalities().find_map(|first| {
        let second =
            equalities().find(|other| other.name == first.name && other.value != first.value)?;
        Some([first, second])
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str) -> Vec<String> {
        let conditions = parse(text).unwrap().into_iter();
        conditions.map(|one| format!("{} {} {}", one.name, one.operator, one.value)).collect()
    }

    #[test]
    fn spaces_quotes_and_braces_change_nothing() {
        for text in [
            "rack!=r7,dc=ams",
            "rack!=r7, dc=ams",
            " rack != r7 ,\u{a0}dc = ams ",
            "rack!=r7,dc=ams,",
            "rack!='r7', dc='ams'",
            r#"{rack!="r7", dc="ams"}"#,
        ] {
            assert_eq!(read(text), ["rack != r7", "dc = ams"], "{text}");
        }
    }

    #[test]
    fn values_keep_their_commas_and_inner_spaces() {
        for (text, expected) in [
            ("site=Amsterdam, NL", "site = Amsterdam, NL"),
            ("rack=~r[0-9]{1,2}", "rack =~ r[0-9]{1,2}"),
            (r#"note="a, b=c ""#, "note = a, b=c "),
            (r#"note=5" disk"#, r#"note = 5" disk"#),
            (r#"os=~"a\\.b""#, r"os =~ a\.b"),
            (r#"os=~"a\.b""#, r"os =~ a\.b"),
            ("dc=", "dc = "),
        ] {
            assert_eq!(read(text), [expected], "{text}");
        }
    }

    #[test]
    fn mistakes_are_named() {
        for (text, said) in [
            ("", "expected NAME=VALUE"),
            ("rack", "expected NAME=VALUE"),
            ("=r7", "expected NAME=VALUE"),
            ("rack='r7',r8", "expected NAME=VALUE"),
            ("rack!=r7 dc=ams", "put a comma before it"),
            ("rack!=r7;dc=ams", "put a comma before it"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(said), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_read_without_panic(text in r#"[aä=!~,;'"{}\\ ]{0,16}"#) {
            let _ = parse(&text);
        }
    }
}
