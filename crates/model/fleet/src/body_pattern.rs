//! The regular expression of `body_matches`. Its whole automaton is built when the configuration is read. So a probe needs one
//! lookup for each byte, whatever the server sends, and stores nothing of the body.

use std::{collections::HashMap, sync::Arc};

use regex_automata::{
    Anchored,
    hybrid::dfa::DFA,
    nfa::thompson::{self, NFA, WhichCaptures},
    util::start,
};

use crate::relabel::from_go;

/// The memory for building one automaton, bytes. It also limits the time that this takes.
const MOST_MEMORY: usize = 2 << 20;

/// The transition that ends a search.
const MATCH: u32 = u32::MAX;

/// Why a regular expression is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyPatternError {
    /// It has this syntax error.
    #[error("invalid regular expression: {0}")]
    Invalid(String),
    /// Its automaton exceeds the limit.
    #[error(
        "the regular expression is too complex; write * or + for counts such as {{0,100}}, or use fewer alternatives"
    )]
    TooComplex,
}

/// A regular expression in the syntax of Go, which can match anywhere in a body.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BodyPattern(Arc<Automaton>);

#[derive(Debug, PartialEq, Eq, Hash)]
struct Automaton {
    /// The column of each byte. The last column is for the end of the body.
    columns: [u8; 256],
    width: usize,
    /// A row for each state. An entry is the position of the next row, or [`MATCH`].
    transitions: Vec<u32>,
}

/// How far the search in one body has come.
#[derive(Clone, Copy, Debug, Default)]
pub struct BodySearch(u32);

impl BodyPattern {
    /// Compiles a pattern.
    pub fn new(text: &str) -> Result<Self, BodyPatternError> {
        let syntax = regex_syntax::parse(&from_go(text)).map_err(|error| {
            BodyPatternError::Invalid(match error {
                regex_syntax::Error::Parse(error) => error.kind().to_string(),
                regex_syntax::Error::Translate(error) => error.kind().to_string(),
                error => error.to_string(),
            })
        })?;
        let config = thompson::Config::new()
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(MOST_MEMORY));
        let nfa = thompson::Compiler::new()
            .configure(config)
            .build_from_hir(&syntax);
        let automaton = nfa.ok().and_then(Automaton::build);
        Ok(Self(automaton.ok_or(BodyPatternError::TooComplex)?.into()))
    }

    /// Continues a search with the next part of the body.
    pub fn advance(&self, search: &mut BodySearch, part: &[u8]) {
        let Automaton {
            columns,
            transitions,
            ..
        } = &*self.0;
        for &byte in part {
            if search.0 == MATCH {
                return;
            }
            search.0 = transitions[search.0 as usize + usize::from(columns[usize::from(byte)])];
        }
    }

    /// Returns whether a search has found a match, given that the body ends here.
    pub fn has_matched(&self, search: BodySearch) -> bool {
        search.0 == MATCH || self.0.transitions[search.0 as usize + self.0.width - 1] == MATCH
    }
}

impl Automaton {
    /// Visits every state of a lazy DFA. Returns `None` if they do not fit into its cache.
    fn build(nfa: NFA) -> Option<Self> {
        let config = DFA::config()
            .cache_capacity(MOST_MEMORY)
            .minimum_cache_clear_count(Some(0));
        let dfa = DFA::builder().configure(config).build_from_nfa(nfa).ok()?;
        let (mut cache, classes) = (dfa.create_cache(), dfa.byte_classes());
        let anywhere = start::Config::new().anchored(Anchored::No);
        let first = dfa.start_state(&mut cache, &anywhere).ok()?;
        let width = classes.alphabet_len();
        let (mut states, mut rows) = (vec![first], HashMap::from([(first, 0)]));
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
        assert_eq!(
            BodyPattern::new("a[ab]{40}c"),
            Err(BodyPatternError::TooComplex)
        );
        let usual = r#"(?is)"status"\s*:\s*"(ok|up)".*version \d{1,3}\.\d+.*</html>"#;
        assert!(BodyPattern::new(usual).is_ok());
    }

    proptest! {
        #[test]
        fn result_is_that_of_the_crate_regex(
            text in select(&["", "ab", "^a", "b$", "^$", "(?m)^b$", r"\bab\b", "a.b", "(?i)Ä", "a.*b|c{2}", r"\d\s"][..]),
            body in "[abcä1 \n]{0,8}",
            size in 1..5_usize,
        ) {
            let (pattern, mut search) = (BodyPattern::new(text).unwrap(), BodySearch::default());
            body.as_bytes().chunks(size).for_each(|part| pattern.advance(&mut search, part));
            let expected = regex::Regex::new(&from_go(text)).unwrap().is_match(&body);
            prop_assert_eq!(pattern.has_matched(search), expected);
        }
    }
}
