//! Comma-separated values.

use std::io;

use axum::{
    body::Body,
    http::{HeaderValue, header},
    response::{IntoResponse as _, Response},
};
use futures_util::Stream;
use serde::Deserialize;

/// The header that says what an answer lacks, since its rows cannot.
pub const MISSING: &str = "heartprobe-missing";

/// The form of an answer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AnswerFormat {
    #[default]
    /// A JSON document.
    Json,
    /// Comma-separated values.
    Csv,
}

/// Sends parts as the client takes them. After an error the connection is broken off, so no client takes the rows for complete.
pub fn stream(
    parts: impl Stream<Item = io::Result<String>> + Send + 'static,
    missing: Option<&str>,
) -> Response {
    let mut answer =
        ([(header::CONTENT_TYPE, "text/csv; charset=utf-8")], Body::from_stream(parts))
            .into_response();
    if let Some(Ok(missing)) = missing.map(HeaderValue::try_from) {
        answer.headers_mut().insert(MISSING, missing);
    }
    answer
}

/// Returns rows as comma-separated values (RFC 4180). A cell that a spreadsheet would run gets an apostrophe in front: names
/// and causes come from discovery sources and from other hosts.
pub fn csv<const N: usize>(rows: &[[String; N]]) -> String {
    let mut text = String::new();
    for row in rows {
        for (column, cell) in row.iter().enumerate() {
            if column > 0 {
                text.push(',');
            }
            let guard = if is_formula(cell) { "'" } else { "" };
            if cell.bytes().any(|byte| matches!(byte, b'"' | b',' | b'\n' | b'\r')) {
                text.extend(["\"", guard, &cell.replace('"', "\"\""), "\""]);
            } else {
                text.extend([guard, cell]);
            }
        }
        text.push('\n');
    }
    text
}

fn is_formula(cell: &str) -> bool {
    cell.trim_start().starts_with(['=', '+', '-', '@']) && !cell.parse().is_ok_and(f64::is_finite)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cell_is_a_formula() {
        for (cell, written) in [
            ("=cmd()", "'=cmd()"),
            ("+a", "'+a"),
            ("-1+A1", "'-1+A1"),
            ("\t@SUM(A1)", "'\t@SUM(A1)"),
            ("=IF(A1,\"b\")", "\"'=IF(A1,\"\"b\"\")\""),
            ("-0.5", "-0.5"),
            ("web-1", "web-1"),
        ] {
            assert_eq!(csv(&[[cell.to_owned()]]), format!("{written}\n"));
        }
    }
}
