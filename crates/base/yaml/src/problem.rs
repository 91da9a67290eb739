//! What is wrong with a configuration: a line for each problem, naming the place, the key and a way out.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    fmt,
};

use heartprobe_values::printable;

/// Where in the configuration file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Place {
    /// From 1; 0: no place within the file.
    pub line: u32,
    /// From 1, in characters.
    pub column: u32,
}

/// The path from the top of the file to a value, as a message shows it: `groups[1].interval`.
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

/// The maximum number of problems that are reported. The earliest in the file are kept.
const MAX_PROBLEMS: usize = 100;

/// A longer message loses its middle: it quotes a value, which can be as large as the file.
const MAX_BYTES: usize = 2000;

/// One problem of a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct YamlProblem {
    /// The path of the value, and what is wrong with it.
    pub message: String,
    /// What is wrong, without any path or place, for a file that the user never sees.
    pub what: String,
    /// Whether the value repeats an earlier one.
    pub is_duplicate: bool,
}

/// Collects the problems of one file. Adding takes `&self`, so that every [`Field`](crate::Field) of the file can refer to it.
#[derive(Debug)]
pub struct Problems {
    file: String,
    /// In the order of the file, each once.
    found: RefCell<BTreeSet<(Place, YamlProblem)>>,
    count: Cell<usize>,
    has_more: Cell<bool>,
}

impl Problems {
    /// Begins to collect the problems of `file`.
    pub fn new(file: &std::path::Path) -> Self {
        Self {
            file: file.display().to_string(),
            found: RefCell::default(),
            count: Cell::new(0),
            has_more: Cell::new(false),
        }
    }

    /// Notes a problem with the value at `path`.
    pub fn add(&self, place: Place, path: impl fmt::Display, what: impl fmt::Display) {
        self.insert(place, &path, &what, None);
    }

    /// Notes that the value at `path` repeats the one at `first`.
    pub fn add_duplicate(&self, place: Place, path: impl fmt::Display, what: &str, first: Place) {
        self.insert(place, &path, &what, Some(first));
    }

    /// Not generic, so that it is compiled once.
    fn insert(
        &self,
        place: Place,
        path: &dyn fmt::Display,
        what: &dyn fmt::Display,
        first: Option<Place>,
    ) {
        let path = path.to_string();
        let colon = if path.is_empty() { "" } else { ": " };
        let earlier = first.map(|first| format!(": already defined at {}", self.name(first)));
        let problem = YamlProblem {
            message: one_line(&format!("{path}{colon}{what}{}", earlier.unwrap_or_default())),
            what: one_line(&what.to_string()),
            is_duplicate: first.is_some(),
        };
        self.count.set(self.count.get() + 1);
        let mut found = self.found.borrow_mut();
        found.insert((place, problem));
        if found.len() > MAX_PROBLEMS {
            found.pop_last();
            self.has_more.set(true);
        }
    }

    /// Returns the problems that will be reported, in the order of the file.
    pub fn iter(&self) -> impl Iterator<Item = (Place, YamlProblem)> + use<> {
        self.found.borrow().clone().into_iter()
    }

    /// Returns how many problems were found so far.
    pub fn len(&self) -> usize {
        self.count.get()
    }

    /// Returns the file that they are in.
    pub fn file(&self) -> &str {
        &self.file
    }

    /// Returns a place as a message names it.
    pub fn name(&self, place: Place) -> String {
        format!("{}:{}:{}", self.file, place.line, place.column)
    }

    /// Returns what was read if there are no problems, and otherwise the problems.
    pub fn into_result<T>(self, read: Option<T>) -> Result<T, Errors> {
        match read {
            Some(read) if self.len() == 0 => Ok(read),
            _ => Err(self.into_errors()),
        }
    }

    /// Returns the problems in the order of the file.
    pub fn into_errors(self) -> Errors {
        let file = self.file;
        let more = format!("{file}: there are more problems; these are the first {MAX_PROBLEMS}");
        let lines = self.found.into_inner().into_iter().map(
            |(Place { line, column }, YamlProblem { message, .. })| match line {
                0 => format!("{file}: {message}"),
                _ => format!("{file}:{line}:{column}: {message}"),
            },
        );
        Errors(lines.chain(self.has_more.get().then_some(more)).collect())
    }
}

/// Makes a text printable, and drops the middle of a very long one.
fn one_line(text: &str) -> String {
    let text = printable(text);
    if text.len() <= MAX_BYTES {
        return text.into_owned();
    }
    let start = text.floor_char_boundary(MAX_BYTES / 2);
    let end = text.floor_char_boundary(text.len() - MAX_BYTES / 2);
    format!("{}..{}", &text[..start], &text[end..])
}
