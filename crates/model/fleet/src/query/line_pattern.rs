//! The regular expressions of `expect` and `answer_matches`.

use std::{
    hash::{Hash, Hasher},
    sync::Arc,
};

use regex::bytes::Regex;
use regex_automata::util::interpolate;

use super::{
    PatternError,
    body_pattern::{decode, expanded_length, parse},
};
use crate::relabel::from_go;

/// The longest [`expanded_length`]. It bounds the work for each byte that a server sends.
const MAX_LENGTH: usize = 1000;

/// A regular expression in the syntax of Go, which can match anywhere in a line.
#[derive(Clone, Debug)]
pub struct LinePattern(Arc<Regex>);

impl LinePattern {
    /// Compiles a pattern.
    pub fn new(text: &str) -> Result<Self, PatternError> {
        let text = from_go(text);
        if expanded_length(&parse(&text)?) > MAX_LENGTH {
            return Err(PatternError::TooComplex);
        }
        let regex = Regex::new(&text).map_err(|_| PatternError::TooComplex)?;
        Ok(Self(regex.into()))
    }

    /// Returns whether a line matches.
    pub fn is_match(&self, line: &[u8]) -> bool {
        self.0.is_match(decode(line).as_bytes())
    }

    /// Returns whether it has every group that a `template` refers to.
    pub fn has_groups_of(&self, template: &[u8]) -> bool {
        let mut has_numbers = true;
        let mut has_names = true;
        interpolate::bytes(
            template,
            |number, _| has_numbers &= number < self.0.captures_len(),
            |name| {
                has_names &= self.0.capture_names().any(|known| known == Some(name));
                None
            },
            &mut Vec::new(),
        );
        has_numbers && has_names
    }

    /// Returns `template` with the groups of the match in place of `$1`, `${1}` and `${name}`;
    /// `None` if the line does not match.
    pub fn expand(&self, line: &[u8], template: &[u8]) -> Option<Vec<u8>> {
        if !template.contains(&b'$') {
            return self.is_match(line).then(|| template.to_vec());
        }
        let line = decode(line);
        let mut expanded = Vec::new();
        self.0.captures(line.as_bytes())?.expand(template, &mut expanded);
        Some(expanded)
    }
}

impl PartialEq for LinePattern {
    fn eq(&self, other: &Self) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

impl Eq for LinePattern {}

impl Hash for LinePattern {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.as_str().hash(state);
    }
}
