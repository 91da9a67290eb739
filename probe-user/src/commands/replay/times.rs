//! Reads the times of a file of outages.

use std::{ops::Range, time::UNIX_EPOCH};

use heartprobe_import::table::Row;
use heartprobe_values::moment::{self, with_local_offset};

use super::error::OutageFileError;

/// The first second of the year 2200. Larger numbers are probably milliseconds.
const MAX_SECOND: f64 = 7_258_118_400.0;

/// Smaller numbers are before 1974, so they count from some moment of the user's choice.
const MIN_UNIX_SECOND: f64 = 1e8;

/// The years 1982 to 2064 as a spreadsheet's count of days.
const SPREADSHEET_DAYS: Range<f64> = 30_000.0..60_000.0;

/// What databases export for a missing value.
const NULLS: [&str; 3] = ["", "null", "\\N"];

/// Reads times, and notices numbers that are probably dates.
#[derive(Debug, Default)]
pub(super) struct TimeReader {
    /// The error for the first number such as 20260110 or 46053.
    date_as_number: Option<OutageFileError>,
    /// Whether other small numbers show that the file does count seconds.
    counts_seconds: bool,
}

impl TimeReader {
    /// Returns a time in ms since the Unix epoch; `None` for an empty cell.
    pub fn read(&mut self, row: &Row, column: usize) -> Result<Option<u64>, OutageFileError> {
        let cell = row.cell(column);
        let error = |what: String| OutageFileError::in_row(row, what);
        let invalid = || {
            error(format!(
                "invalid time {cell:?}: expected a date as in 2026-01-31 03:00:00, or Unix seconds"
            ))
        };
        if NULLS.iter().any(|null| cell.eq_ignore_ascii_case(null)) {
            return Ok(None);
        }
        if let Ok(seconds) = cell.parse::<f64>() {
            // A small number with a fraction is a spreadsheet's count of days.
            if !(0.0..MAX_SECOND).contains(&seconds) || seconds <= 1e6 && cell.contains('.') {
                return Err(invalid());
            }
            if SPREADSHEET_DAYS.contains(&seconds) || is_compact_date(cell) {
                self.date_as_number.get_or_insert_with(|| {
                    error(format!("{cell} looks like a date, but a number means Unix seconds; write dates as in 2026-01-31 03:00:00"))
                });
            } else {
                self.counts_seconds |= (1.0..MIN_UNIX_SECOND).contains(&seconds);
            }
            return Ok(Some((seconds * 1e3) as u64));
        }
        // Other commands also take an age, such as 2h, which means nothing in a file.
        let date = with_leading_zeros(cell).ok_or_else(invalid)?;
        let time = with_local_offset(&date).and_then(|date| moment::parse(&date, UNIX_EPOCH));
        let time = time.map_err(|problem| error(problem.to_string()))?;
        let time = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        (time.as_secs_f64() < MAX_SECOND)
            .then_some(Some(time.as_millis() as u64))
            .ok_or_else(invalid)
    }

    /// Fails if the file has dates in the form of numbers.
    pub fn finish(self) -> Result<(), OutageFileError> {
        self.date_as_number.filter(|_| !self.counts_seconds).map_or(Ok(()), Err)
    }
}

/// Returns whether a number can be read as YYMMDD, YYYYMMDD or YYYYMMDDHH.
fn is_compact_date(number: &str) -> bool {
    let date = match number.len() {
        6 => Some(number),
        8 | 10 => number.strip_prefix("20"),
        _ => None,
    };
    let date = date.and_then(|date| date.get(..6));
    date.is_some_and(|date| format!("20{date}").parse::<jiff::civil::Date>().is_ok())
}

/// Writes `2026/1/31 3:00` as `2026-01-31 03:00`; `None` if the text does not begin with a year.
fn with_leading_zeros(text: &str) -> Option<String> {
    let (date, time) = text.split_once([' ', 'T', 't']).unwrap_or((text, ""));
    let (year, rest) = date.split_once(['-', '/']).filter(|(year, _)| year.len() == 4)?;
    let (month, day) = rest.split_once(['-', '/'])?;
    let zero = if time.find(':') == Some(1) { "0" } else { "" };
    let text = format!("{year}-{month:0>2}-{day:0>2} {zero}{time}");
    Some(text.trim_end().to_owned())
}
