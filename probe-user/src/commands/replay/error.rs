//! What can be wrong with a file of outages.

use std::io;

use heartprobe_import::table::{OpenQuote, Row};

#[derive(Debug, thiserror::Error)]
pub(super) enum OutageFileError {
    #[error("{0}")]
    Read(#[from] io::Error),
    #[error("{0}; replay a shorter period")]
    TooLarge(io::Error),
    #[error("{0}")]
    Encoding(String),
    #[error("no line has the headings target, start and end; add them as the first line")]
    NoHeadings,
    #[error("{0}")]
    Quote(OpenQuote),
    #[error("line {line}: {what}")]
    Row { line: u64, what: String },
}

impl OutageFileError {
    pub fn in_row(row: &Row, what: impl Into<String>) -> Self {
        Self::Row { line: row.line, what: what.into() }
    }
}
