//! What to write instead, where a file is not YAML. The parser's own words are for people who know its grammar.

use serde_saphyr::{
    Error, ExternalMessageSource, UserMessageFormatter, budget::BudgetBreach,
    granit_parser::ErrorKind,
};

/// What is wrong with a file that exceeds a limit of the parser.
pub const TOO_DEEP: &str = "nested too deeply; check the brackets and the spaces before each line";
pub const TOO_MANY_VALUES: &str = "too many values; spread the targets over several lists";
const TOO_MANY_COPIES: &str = "anchors and aliases expand to too many values; write the values out";

/// Returns what is wrong with a key that a mapping has twice.
pub fn duplicate_key(key: &str) -> String {
    format!("duplicate key {key}; remove one")
}

/// Returns what is wrong and what to do.
pub fn explain(error: &Error) -> String {
    let known = match error {
        Error::DuplicateMappingKey { key: Some(key), .. } => return duplicate_key(key),
        Error::AliasError { error, .. } => return explain(error),
        Error::MultipleDocuments { .. } => "a second document begins here; remove the line ---",
        Error::UnknownAnchor { .. } => "a value that begins with * needs quotes: \"*.example.org\"",
        Error::Budget { breach: BudgetBreach::Depth { .. }, .. } => TOO_DEEP,
        Error::AliasReplayLimitExceeded { .. }
        | Error::Budget {
            breach:
                BudgetBreach::ScalarBytes { .. }
                | BudgetBreach::RecordedAnchorEvents { .. }
                | BudgetBreach::RecordedAnchorBytes { .. },
            ..
        } => TOO_MANY_COPIES,
        Error::Budget { .. } => TOO_MANY_VALUES,
        Error::Unexpected { .. } => "expected a key; a value that begins with { or [ needs quotes",
        Error::ExternalMessage { source, .. } => match &**source {
            ExternalMessageSource::Parser(error) => advice(error.kind()),
            _ => "",
        },
        _ => "",
    };
    if known.is_empty() {
        // The other formatter speaks of the parser's options.
        error.render_with_formatter(&UserMessageFormatter)
    } else {
        known.to_owned()
    }
}

/// Returns the same for a mistake that people make; nothing for others.
const fn advice(mistake: &ErrorKind) -> &'static str {
    match mistake {
        ErrorKind::TabNotAllowed
        | ErrorKind::TabInBlockIndentation
        | ErrorKind::TabInIndentation
        | ErrorKind::TabInPlainScalar => "this line is indented with a tab; use spaces",
        ErrorKind::UnclosedFlowCollection { .. }
        | ErrorKind::MismatchedFlowCollectionEnd { .. }
        | ErrorKind::MisplacedFlowCollectionEnd
        | ErrorKind::ExpectedFlowMappingSeparator
        | ErrorKind::ExpectedFlowSequenceSeparator
        | ErrorKind::UnexpectedEofFlowSequence
        | ErrorKind::UnexpectedEofFlowMapping => {
            "a comma is missing between two values, or a bracket: each [ needs a ], each { a }"
        }
        ErrorKind::UnclosedQuotedScalar | ErrorKind::DocumentIndicatorInQuotedScalar => {
            "a quote is not closed"
        }
        ErrorKind::InvalidTrailingSingleQuotedScalar
        | ErrorKind::InvalidTrailingDoubleQuotedScalar => {
            "text after a closing quote; put the whole value in quotes"
        }
        ErrorKind::UnknownQuotedScalarEscape => {
            "in double quotes \\ has a special meaning; use single quotes"
        }
        ErrorKind::UnexpectedCharacter { .. } | ErrorKind::MissingAnchorOrAliasName => {
            "a value that begins with this character needs quotes"
        }
        ErrorKind::MappingValueNotAllowed | ErrorKind::InvalidColonPlacement => {
            "a second key on this line; begin a new line for it, or put a value that contains \": \" in quotes"
        }
        ErrorKind::InvalidIndentation
        | ErrorKind::ExpectedBlockMappingKey
        | ErrorKind::ExpectedBlockSequenceEntry
        | ErrorKind::BlockSequenceEntryNotAllowed
        | ErrorKind::InvalidSimpleKey
        | ErrorKind::SimpleKeyExpected => {
            "expected KEY: VALUE or - VALUE, which begins below the one before it; check the spaces before this line and the colons"
        }
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use crate::{parse, problem::Problems};

    fn says(text: &str) -> String {
        let problems = Problems::new("hp.yml".as_ref());
        parse(text.as_bytes(), &problems);
        problems.into_errors().to_string()
    }

    #[test]
    fn common_mistakes_are_explained() {
        for (text, place, advice) in [
            ("a: 1\na: 2", "2:1", "duplicate key a"),
            ("a: 1\n---\nb: 2", "3:1", "remove the line ---"),
            ("groups:\n\t- x", "2:2", "use spaces"),
            ("a: *.example.org", "1:4", "needs quotes"),
            ("a: @web", "1:4", "needs quotes"),
            ("a: [1, 2", "1:4", "each [ needs a ]"),
            ("a: [b: 1, {c: 2]", "1:11", "each [ needs a ]"),
            ("a: \"b", "1:4", "a quote is not closed"),
            ("a: \"b\" c", "1:8", "the whole value in quotes"),
            ("a: b: c", "1:5", "a second key on this line"),
            ("a:\n  b: 1\n c: 2", "3:2", "check the spaces"),
            ("a: 1\nb\nc: 2", "2:1", "check the spaces"),
            ("a:\n  - b\n c: 2", "3:2", "check the spaces"),
            ("host: {{ name }}", "1:8", "needs quotes"),
        ] {
            let said = says(text);
            let is_there = said.starts_with(&format!("hp.yml:{place}: "));
            assert!(is_there && said.contains(advice), "{text:?}: {said}");
        }
        let nested = ["a: ", &"[".repeat(100), &"]".repeat(100)].concat();
        let said = says(&nested);
        assert!(said.contains("nested too deeply"), "{said}");
    }

    #[test]
    fn aliases_that_expand_too_far_are_refused() {
        let level = |n: usize| format!("- &a{} [{}]\n", n + 1, format!("*a{n}, ").repeat(10));
        let said = says(&format!("- &a0 x\n{}", (0..12).map(level).collect::<String>()));
        assert!(said.ends_with(super::TOO_MANY_COPIES), "{said}");
        let said = says(&format!("[&a {}, {}]", "x".repeat(100_000), "*a, ".repeat(1000)));
        assert!(said.ends_with(super::TOO_MANY_COPIES), "{said}");
    }
}
