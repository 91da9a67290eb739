//! What is wrong with a configuration: a line for each problem, naming the place, the key and a way out.

use std::{collections::BTreeSet, fmt};

use heartprobe_values::printable;

/// Where in the configuration file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Place {
    /// From 1; 0: no place within the file.
    pub line: u32,
    /// From 1, in characters.
    pub column: u32,
}

/// The way from the top of the file to a value, as a message shows it: `groups[1].interval`.
#[derive(Clone, Copy, Debug)]
pub enum Path<'a> {
    /// The whole file.
    Top,
    /// The value of a key.
    Key(&'a Path<'a>, &'a str),
    /// An item of a list.
    Item(&'a Path<'a>, usize),
}

impl<'a> Path<'a> {
    /// Returns the path of a key of this mapping.
    pub fn key(&'a self, key: &'a str) -> Self {
        Self::Key(self, key)
    }

    /// Returns the path of an item of this list.
    pub fn item(&'a self, index: usize) -> Self {
        Self::Item(self, index)
    }
}

impl fmt::Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Top => Ok(()),
            Self::Key(Self::Top, key) => f.write_str(key),
            Self::Key(parent, key) => write!(f, "{parent}.{key}"),
            Self::Item(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}

/// All that is wrong with a configuration, a line each: `FILE:LINE:COLUMN: key.path: what; what to do`.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.join("\n"))]
pub struct Errors(pub Vec<String>);

/// What is wrong with a name that could break a line of the log, or look like another one.
pub const INVISIBLE: &str = "invisible characters such as line breaks are not allowed";

/// Of more problems than these only the first in the file are reported.
const MAX_PROBLEMS: usize = 100;

/// A longer message loses its middle: it quotes a value, which can be as large as the file.
const MAX_BYTES: usize = 2000;

/// Problems as they are found.
#[derive(Debug)]
pub struct Problems {
    file: String,
    /// In the order of the file, each once.
    found: BTreeSet<(Place, String)>,
    count: usize,
    has_more: bool,
}

impl Problems {
    /// Begins to collect the problems of `file`.
    pub fn new(file: &std::path::Path) -> Self {
        Self {
            file: file.display().to_string(),
            found: BTreeSet::new(),
            count: 0,
            has_more: false,
        }
    }

    /// Notes a problem with the value at `path`.
    pub fn add(&mut self, place: Place, path: impl fmt::Display, what: impl fmt::Display) {
        let path = path.to_string();
        let colon = if path.is_empty() { "" } else { ": " };
        let mut what = printable(&format!("{path}{colon}{what}")).into_owned();
        if what.len() > MAX_BYTES {
            let start = what.floor_char_boundary(MAX_BYTES / 2);
            let end = what.floor_char_boundary(what.len() - MAX_BYTES / 2);
            what = format!("{}..{}", &what[..start], &what[end..]);
        }
        self.count += 1;
        self.found.insert((place, what));
        if self.found.len() > MAX_PROBLEMS {
            self.found.pop_last();
            self.has_more = true;
        }
    }

    /// Returns those that are reported, in the order of the file.
    pub fn iter(&self) -> impl Iterator<Item = (Place, &str)> {
        self.found.iter().map(|(place, what)| (*place, &**what))
    }

    /// Returns how many were found so far.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Returns the file that they are in.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Returns a place as a message names it.
    pub fn name(&self, place: Place) -> String {
        format!("{}:{}:{}", self.file, place.line, place.column)
    }

    /// In the order of the file.
    pub fn into_errors(self) -> Errors {
        let file = self.file;
        let more = format!("{file}: there are more problems; these are the first {MAX_PROBLEMS}");
        let lines = self
            .found
            .into_iter()
            .map(|(Place { line, column }, what)| match line {
                0 => format!("{file}: {what}"),
                _ => format!("{file}:{line}:{column}: {what}"),
            });
        Errors(lines.chain(self.has_more.then_some(more)).collect())
    }
}
