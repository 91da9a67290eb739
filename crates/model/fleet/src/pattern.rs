//! The regular expressions of selectors. Any client may send one, so compiling and matching both have a limit.
//!
//! A pattern runs as a lazy DFA. A cached transition costs one lookup; only building a new one counts as work. Typical patterns soon
//! have all their transitions cached, whatever the size of the fleet. Work is counted without a clock, so all monitors reach the same
//! result.

use std::{collections::HashMap, fmt};

use regex_automata::{
    Anchored,
    hybrid::{
        LazyStateID,
        dfa::{Cache, DFA},
    },
    nfa::thompson::{self, WhichCaptures},
    util::start,
};
use regex_syntax::{
    ast::{self, Ast, ClassSetItem, Flag},
    hir::{Hir, literal::Extractor, translate::Translator},
};

use crate::relabel::from_go;

/// The memory of the compiled patterns of one selector, bytes. They share this and the following limits equally.
const MAX_COMPILED: usize = 4 << 20;

/// Maximum size of a selector's transition caches, bytes.
const MAX_CACHE: usize = 32 << 20;

/// Maximum work of a selector on one fleet, in bytes of DFA states built.
const MAX_WORK: usize = 100_000_000;

/// Maximum number of large character classes in a case-insensitive selector. Case-folding such a class takes milliseconds.
const MAX_FOLDED_CLASSES: usize = 32;

/// Why a regular expression is rejected. The first field of each variant is the expression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// It has this syntax error.
    #[error("invalid regular expression {0:?}: {1}")]
    Invalid(String, String),
    /// It compiles to more than this many KiB.
    #[error(
        "regular expression {0:?} needs more than {1} KiB; write + or * for large counts such as {{100}}"
    )]
    TooLarge(String, usize),
    /// It ignores case in this many large classes, which is above this limit.
    #[error(r"regular expression {0:?} ignores case in {1} large classes such as \S or \pL; at most {2} are allowed, so remove (?i)")]
    FoldedClasses(String, usize, usize),
}

/// A pattern has used up its work before all values were compared.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "regular expression {0:?} takes too much work for the labels of this fleet; write + or * for large counts such as {{100}}, or use fewer alternatives"
)]
pub struct TooCostly(String);

/// A regular expression in the syntax of Go, which matches from start to end.
pub(crate) struct Pattern {
    text: String,
    dfa: DFA,
    max_work: usize,
    /// Every match begins with one of these prefixes. A single empty prefix means that none are known.
    pub prefixes: Vec<Vec<u8>>,
}

/// A pattern's transition cache, and the work spent on it so far.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    cache: Option<Cache>,
    /// The size of each state, bytes. A new transition counts as much work as the larger of its two states.
    sizes: HashMap<LazyStateID, usize>,
    /// Stands in for the sizes that are not known, such as that of the first state.
    largest_state: usize,
    work: usize,
}

impl fmt::Debug for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Pattern").field(&self.text).finish()
    }
}

impl Pattern {
    /// Compiles a pattern. `patterns` is the number of patterns that share the selector's limits.
    pub fn new(text: &str, patterns: usize) -> Result<Self, PatternError> {
        let syntax = parse(text, MAX_FOLDED_CLASSES / patterns)?;
        let memory = MAX_COMPILED / patterns;
        let config = thompson::Config::new()
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(memory));
        let nfa = thompson::Compiler::new().configure(config).build_from_hir(&syntax);
        let nfa = nfa.map_err(|_| PatternError::TooLarge(text.into(), memory >> 10))?;
        let config =
            DFA::config().cache_capacity(MAX_CACHE / patterns).skip_cache_capacity_check(true);
        let dfa = DFA::builder().configure(config).build_from_nfa(nfa);
        let prefixes = Extractor::new().extract(&syntax);
        let prefixes = prefixes.literals().map(|literals| {
            let bytes = literals.iter().map(|literal| literal.as_bytes().to_vec());
            bytes.collect()
        });
        Ok(Self {
            text: text.to_owned(),
            dfa: dfa.map_err(|error| invalid(text, error))?,
            max_work: MAX_WORK / patterns,
            prefixes: prefixes.unwrap_or_else(|| vec![Vec::new()]),
        })
    }

    /// Returns whether a value matches; `None` once the work is used up.
    pub fn matches(&self, value: &str, progress: &mut Progress) -> Option<bool> {
        let Progress { cache, sizes, largest_state, work } = progress;
        if *work > self.max_work {
            return None;
        }
        let cache = cache.get_or_insert_with(|| self.dfa.create_cache());
        let start = start::Config::new().anchored(Anchored::Yes);
        let mut state: LazyStateID = self.dfa.start_state(cache, &start).ok()?;
        for byte in value.bytes() {
            if state.is_tagged() {
                return Some(state.is_match());
            }
            let known = self.dfa.next_state_untagged(cache, state, byte);
            if !known.is_unknown() {
                state = known;
                continue;
            }
            let from = sizes.get(&state).copied();
            let before = cache.memory_usage();
            state = self.dfa.next_state(cache, state, byte).ok()?;
            match cache.memory_usage().checked_sub(before) {
                // The cache was full, and has forgotten its states.
                None => sizes.clear(),
                Some(0) => {}
                Some(size) => {
                    let known = sizes.entry(state).or_default();
                    *known = size.max(*known);
                    *largest_state = size.max(*largest_state);
                }
            }
            let to = sizes.get(&state).copied().unwrap_or_default();
            *work += from.unwrap_or(*largest_state).max(to);
            if *work > self.max_work {
                return None;
            }
        }
        Some(self.dfa.next_eoi_state(cache, state).ok()?.is_match())
    }

    /// Fails if [`Self::matches`] has used up the work.
    pub fn check(&self, progress: &Progress) -> Result<(), TooCostly> {
        if progress.work > self.max_work {
            return Err(TooCostly(self.text.clone()));
        }
        Ok(())
    }
}

fn parse(text: &str, max_folded_classes: usize) -> Result<Hir, PatternError> {
    let anchored = format!("^(?s:{})$", from_go(text));
    let tree = ast::parse::Parser::new().parse(&anchored);
    let tree = tree.map_err(|error| invalid(text, error.kind()))?;
    let Ok(folded) = ast::visit(&tree, FoldedClasses::default());
    if folded > max_folded_classes {
        return Err(PatternError::FoldedClasses(text.into(), folded, max_folded_classes));
    }
    let syntax = Translator::new().translate(&anchored, &tree);
    syntax.map_err(|error| invalid(text, error.kind()))
}

fn invalid(text: &str, reason: impl fmt::Display) -> PatternError {
    PatternError::Invalid(text.into(), reason.to_string())
}

/// Counts the large classes of a pattern that ignores case anywhere.
#[derive(Default)]
struct FoldedClasses {
    ignores_case: bool,
    count: usize,
}

impl ast::Visitor for FoldedClasses {
    type Output = usize;
    type Err = std::convert::Infallible;

    fn finish(self) -> Result<usize, Self::Err> {
        Ok(if self.ignores_case { self.count } else { 0 })
    }

    fn visit_pre(&mut self, node: &Ast) -> Result<(), Self::Err> {
        let flags = match node {
            Ast::Flags(set) => Some(&set.flags),
            Ast::Group(group) => group.flags(),
            _ => None,
        };
        self.ignores_case |=
            flags.is_some_and(|flags| flags.flag_state(Flag::CaseInsensitive) == Some(true));
        self.count += usize::from(matches!(node, Ast::ClassUnicode(_)));
        Ok(())
    }

    fn visit_class_set_item_pre(&mut self, item: &ClassSetItem) -> Result<(), Self::Err> {
        self.count += usize::from(match item {
            ClassSetItem::Unicode(_) => true,
            ClassSetItem::Range(range) => range.end.c as u32 - range.start.c as u32 > 0x1000,
            ClassSetItem::Bracketed(class) => class.negated,
            ClassSetItem::Ascii(class) => class.negated,
            _ => false,
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use regex::Regex;

    use super::*;

    /// Returns how many of the values match.
    fn count(
        text: &str,
        patterns: usize,
        values: impl Iterator<Item = String>,
    ) -> Result<usize, TooCostly> {
        let pattern = Pattern::new(text, patterns).unwrap();
        let mut progress = Progress::default();
        let matching = values.filter(|value| pattern.matches(value, &mut progress) == Some(true));
        let count = matching.count();
        pattern.check(&progress).map(|()| count)
    }

    fn serials() -> impl Iterator<Item = String> {
        let serial = |n: u128| n.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        (0..20_000).map(move |n| format!("{:032x}", serial(n)))
    }

    #[test]
    fn pattern_that_learns_nothing_runs_out_of_work() {
        let error = count(".*[0-7].{16}x|(?:.?){50}y", 32, serials()).unwrap_err();
        assert!(error.to_string().contains("too much work"), "{error}");
    }

    #[test]
    fn usual_patterns_have_work_enough() {
        assert_eq!(count("[0-9a-f]{32}", 32, serials()), Ok(20_000));
        let hosts = || (0..20_000).map(|n| format!("n{n}-web.example.org"));
        let list = |each: fn(u32) -> String| (0..600).map(each).collect::<Vec<_>>().join("|");
        let names = list(|n| format!(r"(?i)n{n}-web\.example\.org"));
        assert_eq!(count(&names, 2, hosts()), Ok(600));
        assert_eq!(count(&list(|n| format!(".*n{n}-w.*")), 1, hosts()), Ok(600));
    }

    #[test]
    fn case_is_folded_in_few_large_classes() {
        for class in [r"\p{Any}", r"[\Sa]", r"[\x00-\x{10ffff}]", "[[:^digit:]a]"] {
            let error = Pattern::new(&format!("(?i:{})", class.repeat(33)), 1).unwrap_err();
            assert!(error.to_string().contains("33 large classes"), "{error}");
            Pattern::new(&class.repeat(33), 1).unwrap();
        }
    }

    proptest! {
        #[test]
        fn pattern_matches_as_the_crate_regex_does(
            text in r"(\(\?i\))?((a|B|ä|\.|\[\^a\]|\\w|\(a\|ab\))[*+?]?|\\b|\\B|\^|\$|\|){0,5}",
            values in prop::collection::vec("[abÄä \n]{0,4}", 8),
        ) {
            let regex = Regex::new(&format!("^(?s:{})$", from_go(&text))).unwrap();
            let pattern = Pattern::new(&text, 1).unwrap();
            let mut progress = Progress::default();
            for value in values {
                prop_assert_eq!(pattern.matches(&value, &mut progress), Some(regex.is_match(&value)), "{:?}", value);
            }
        }
    }
}
