//! The regular expression of `body_matches`. If its whole automaton can be built with the
//! configuration, a probe needs one lookup for each byte and stores nothing of the body. Counted
//! repetitions such as `.{1,60}` have too many states for that, so they search a stored body.
//!
//! As in Go, each byte that is not valid UTF-8 counts as one unknown character. So `Gr..e` matches
//! "Grüße" on a page in Latin-1, but `Grüße` does not.
//!
//! Either way no server can make a probe slow: the length of the expression bounds the work.

use std::{
    collections::HashMap,
    hash::{Hash, Hasher},
    sync::Arc,
};

use regex::Regex;
use regex_automata::{
    Anchored,
    hybrid::dfa::DFA,
    nfa::thompson::{self, NFA, WhichCaptures},
    util::start,
};
use regex_syntax::hir::{Hir, HirKind};

use crate::relabel::from_go;

/// The memory for building one automaton, bytes. It also limits the time that this takes.
const MAX_MEMORY: usize = 2 << 20;

/// The longest [`expanded_length`] without an automaton. It bounds the work for each byte.
const MAX_LENGTH: usize = 300;

/// The transition that ends a search.
const MATCH: u32 = u32::MAX;

/// Why a regular expression is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// It has this syntax error.
    #[error("invalid regular expression: {0}")]
    Invalid(String),
    /// Both its automaton and its length exceed their limits.
    #[error(
        "the regular expression is too complex; write * or + for counts such as {{0,1000}}, or use fewer alternatives"
    )]
    TooComplex,
}

/// A regular expression in the syntax of Go, which can match anywhere in a body.
#[derive(Clone, Debug)]
pub struct BodyPattern {
    text: Arc<str>,
    matcher: Matcher,
}

impl PartialEq for BodyPattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for BodyPattern {}

impl Hash for BodyPattern {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.hash(state);
    }
}

#[derive(Clone, Debug)]
enum Matcher {
    Streaming(Arc<Automaton>),
    Buffered(Arc<Regex>),
}

#[derive(Debug)]
struct Automaton {
    /// The column of each byte. The last column is for the end of the body.
    columns: [u8; 256],
    width: usize,
    /// A row for each state. An entry is the position of the next row, or [`MATCH`].
    transitions: Vec<u32>,
}

/// How far the search in one body has come.
#[derive(Debug, Default)]
pub struct BodySearch {
    row: u32,
    /// The bytes that are not searched yet: an incomplete character, or the whole body.
    pending: Vec<u8>,
}

impl BodyPattern {
    /// Compiles a pattern.
    pub fn new(text: &str) -> Result<Self, PatternError> {
        let text = from_go(text);
        let syntax = parse(&text)?;
        let config = thompson::Config::new()
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(MAX_MEMORY));
        let nfa = thompson::Compiler::new().configure(config).build_from_hir(&syntax);
        let matcher = match nfa.ok().and_then(Automaton::build) {
            Some(automaton) => Matcher::Streaming(automaton.into()),
            None if expanded_length(&syntax) <= MAX_LENGTH => {
                let regex = Regex::new(&text).map_err(|_| PatternError::TooComplex)?;
                Matcher::Buffered(regex.into())
            }
            None => return Err(PatternError::TooComplex),
        };
        Ok(Self { text: text.into(), matcher })
    }

    /// Continues a search with the next part of the body.
    pub fn advance(&self, search: &mut BodySearch, part: &[u8]) {
        if search.row == MATCH {
            return;
        }
        search.pending.extend_from_slice(part);
        if let Matcher::Streaming(automaton) = &self.matcher {
            // The next part may complete the last character.
            let mut bytes = std::mem::take(&mut search.pending);
            let last = bytes[bytes.len().saturating_sub(4)..].utf8_chunks().last();
            let incomplete = last.map_or(0, |last| last.invalid().len());
            search.pending = bytes.split_off(bytes.len() - incomplete);
            search.row = automaton.advance(search.row, &decode(&bytes));
        }
    }

    /// Returns whether a search has found a match, given that the body ends here.
    pub fn has_matched(&self, search: &BodySearch) -> bool {
        let rest = decode(&search.pending);
        match &self.matcher {
            Matcher::Streaming(automaton) => {
                let row = automaton.advance(search.row, &rest);
                row == MATCH || automaton.transitions[row as usize + automaton.width - 1] == MATCH
            }
            Matcher::Buffered(regex) => regex.is_match(&rest),
        }
    }
}

/// Parses a pattern in the syntax of the crate `regex`. An error does not repeat it.
pub(super) fn parse(text: &str) -> Result<Hir, PatternError> {
    regex_syntax::parse(text).map_err(|error| {
        PatternError::Invalid(match error {
            regex_syntax::Error::Parse(error) => error.kind().to_string(),
            regex_syntax::Error::Translate(error) => error.kind().to_string(),
            error => error.to_string(),
        })
    })
}

/// Decodes UTF-8 as Go does: each invalid byte is one character, so `.` also matches Latin-1.
pub(super) fn decode(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    text
}

/// Returns the length of an expression with its counted repetitions written out.
pub(super) fn expanded_length(syntax: &Hir) -> usize {
    match syntax.kind() {
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Class(_) => 1,
        HirKind::Repetition(repetition) => {
            let count = repetition.max.unwrap_or(repetition.min).max(1);
            expanded_length(&repetition.sub).saturating_mul(count as usize)
        }
        other => other.subs().iter().map(expanded_length).fold(0, usize::saturating_add),
    }
}

impl Automaton {
    /// Returns the row after `text`, or [`MATCH`].
    fn advance(&self, mut row: u32, text: &str) -> u32 {
        for byte in text.bytes() {
            if row == MATCH {
                break;
            }
            row = self.transitions[row as usize + usize::from(self.columns[usize::from(byte)])];
        }
        row
    }

    /// Visits every state of a lazy DFA. Returns `None` if they do not fit into its cache.
    fn build(nfa: NFA) -> Option<Self> {
        let config = DFA::config().cache_capacity(MAX_MEMORY).minimum_cache_clear_count(Some(0));
        let dfa = DFA::builder().configure(config).build_from_nfa(nfa).ok()?;
        let mut cache = dfa.create_cache();
        let classes = dfa.byte_classes();
        let anywhere = start::Config::new().anchored(Anchored::No);
        let first = dfa.start_state(&mut cache, &anywhere).ok()?;
        let width = classes.alphabet_len();
        let mut states = vec![first];
        let mut rows = HashMap::from([(first, 0)]);
        let mut transitions = Vec::new();
        while let Some(&state) = states.get(transitions.len() / width) {
            for unit in classes.representatives(..) {
                let next = match unit.as_u8() {
                    Some(byte) => dfa.next_state(&mut cache, state, byte).ok()?,
                    None => dfa.next_eoi_state(&mut cache, state).ok()?,
                };
                transitions.push(if next.is_match() {
                    MATCH
                } else {
                    *rows.entry(next).or_insert_with(|| {
                        states.push(next);
                        ((states.len() - 1) * width) as u32
                    })
                });
            }
        }
        Some(Self {
            columns: std::array::from_fn(|byte| classes.get(byte as u8)),
            width,
            transitions,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, sample::select};

    use super::*;

    #[test]
    fn mistakes_and_patterns_with_too_many_states_are_refused() {
        let error = BodyPattern::new("(ok").unwrap_err().to_string();
        assert_eq!(error, "invalid regular expression: unclosed group");
        assert_eq!(BodyPattern::new("a[ab]{400}c"), Err(PatternError::TooComplex));
        let usual = r#"(?is)"status"\s*:\s*"(ok|up)".*version \d{1,3}\.\d+.*</html>"#;
        assert!(BodyPattern::new(usual).is_ok());
    }

    #[test]
    fn counts_and_invalid_utf8_match_as_in_go() {
        let title = |length| [&b"<title>"[..], &vec![0xfc; length], b"</title>"].concat();
        let cases: [(&str, &[u8], &[u8]); 4] = [
            ("<title>.{1,60}</title>", &title(60), &title(61)),
            ("<title>.*Welcome", b"<title>Gr\xfc\xdfe, Welcome", b"<title>\xfc\nWelcome"),
            ("^[^<]{2}$", b"\xe4\xb0", "ä".as_bytes()),
            ("^😀.€$", b"\xf0\x9f\x98\x80\xf0\xe2\x82\xac", "😀€".as_bytes()),
        ];
        for (text, good, bad) in cases {
            let pattern = BodyPattern::new(text).unwrap();
            for size in [1, 2, 3, 5, 100] {
                let results = [good, bad].map(|body| {
                    let mut search = BodySearch::default();
                    for part in body.chunks(size) {
                        pattern.advance(&mut search, part);
                    }
                    pattern.has_matched(&search)
                });
                assert_eq!(results, [true, false], "{text} in parts of {size}");
            }
        }
    }

    proptest! {
        #[test]
        fn result_is_that_of_the_crate_regex(
            text in select(&["", "ab", "^a", "b$", "^$", "(?m)^b$", r"\bab\b", "a.b", "(?i)Ä", "a.*b|c{2}", r"\d\s"][..]),
            body in "[abcä€😀1 \n]{0,8}",
            size in 1..5_usize,
        ) {
            let pattern = BodyPattern::new(text).unwrap();
            let mut search = BodySearch::default();
            body.as_bytes().chunks(size).for_each(|part| pattern.advance(&mut search, part));
            let expected = regex::Regex::new(&from_go(text)).unwrap().is_match(&body);
            prop_assert_eq!(pattern.has_matched(&search), expected);
        }
    }
}
