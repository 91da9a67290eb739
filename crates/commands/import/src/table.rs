//! Splits the CSV files of spreadsheets and databases into rows, for `import csv` and `replay`.

use std::io::Read as _;

use heartprobe_values::is_invisible;

pub use crate::encoding::decode;

/// In the order in which they are tried: cells contain commas more often than tabs.
pub const DELIMITERS: [u8; 4] = *b"\t;,|";

/// Titles and notes above the headings take no more rows than this.
pub const HEADER_WITHIN: usize = 50;

/// A line that is read after the text. It ends up in a cell if a quote is never closed.
const LAST_LINE: &str = "\n\0";

/// A row that is not empty.
#[derive(Debug)]
pub struct Row {
    /// The line on which the row begins, from 1.
    pub line: u64,
    /// The cells, each on one line, with single spaces and without invisible characters.
    pub cells: Vec<String>,
}

impl Row {
    /// Returns a cell, which is empty if the row is too short.
    pub fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    /// Returns the cells that are not empty.
    pub fn filled(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(String::as_str).filter(|cell| !cell.is_empty())
    }

    /// Returns whether the row begins with `#`, other than in a number such as `#12`.
    pub fn is_comment(&self) -> bool {
        self.cell(0).starts_with('#')
            && !self.cell(0)[1..].starts_with(|c: char| c.is_ascii_digit())
    }
}

/// A quote on this line makes further rows part of one cell.
#[derive(Debug, thiserror::Error)]
#[error("line {0} opens a quote that takes in the rows below it; close the quote")]
pub struct OpenQuote(u64);

/// Returns the rows, and the first open quote. That is an error only if the delimiter is right.
pub fn split(text: &str, delimiter: u8) -> (Vec<Row>, Option<OpenQuote>) {
    let mut all = Vec::new();
    let mut first_quote = None;
    for (row, open_quote) in rows(text, delimiter) {
        all.push(row);
        first_quote = first_quote.or(open_quote);
    }
    (all, first_quote)
}

/// Works like [`split`], one row at a time: all rows take ten times the memory of their text.
pub fn rows(text: &str, delimiter: u8) -> impl Iterator<Item = (Row, Option<OpenQuote>)> {
    let reader = csv::ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes().chain(LAST_LINE.as_bytes()));
    let mut last_width = 0;
    // A flexible reader of valid UTF-8 in memory cannot fail.
    reader.into_records().flatten().filter_map(move |record| {
        // The position is before the empty lines that precede the record.
        let line = record.position().map_or(0, |position| {
            let rest = text.get(position.byte() as usize..).unwrap_or_default().bytes();
            position.line() + rest.take_while(|&byte| byte == b'\n').count() as u64
        });
        let width = last_width.max(record.len());
        let is_row = |line: &str| width > 1 && line.split(char::from(delimiter)).count() >= width;
        let has_rows = |cell: &str| match cell.strip_suffix(LAST_LINE) {
            Some(unclosed) => unclosed.trim_end().contains('\n'),
            None => cell.lines().skip(1).any(is_row),
        };
        let open_quote = record.iter().any(has_rows).then_some(OpenQuote(line));
        let cells = record.iter().map(tidy).collect();
        let row = Row { line, cells };
        row.filled().next()?;
        last_width = row.cells.len();
        Some((row, open_quote))
    })
}

fn tidy(cell: &str) -> String {
    // Most cells are one plain word, and a table can have millions.
    if cell.bytes().all(|byte| byte.is_ascii_graphic()) {
        return cell.to_owned();
    }
    let words = cell.split(|c: char| c == '\0' || c.is_whitespace() || is_invisible(c));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}

/// Returns a heading in lower case, with only its letters and digits.
pub fn key(heading: &str) -> String {
    heading.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "")
}
