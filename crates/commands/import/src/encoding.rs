//! The option `--encoding`, and the remedies for a file in another encoding.

use heartprobe_os::text::{self, Encoding};

/// Reads the value of `--encoding`.
pub fn parse(label: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(label.as_bytes())
        .ok_or("expected a label such as windows-1252, windows-1251, gbk, shift_jis or utf-16le")
}

/// Decodes a file for `import`.
pub fn decode_as(bytes: &[u8], encoding: &'static Encoding) -> Result<String, String> {
    let option = if encoding == text::UTF_8 { OPTION } else { "" };
    text::decode_as(bytes, encoding).map_err(|error| format!("{error}{SPREADSHEET}{option}"))
}

/// Decodes a list or a table for a command without `--encoding`.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    text::decode(bytes).map_err(|error| format!("{error}{SPREADSHEET}"))
}

const OPTION: &str = ", or name the encoding that all files have, as in --encoding windows-1252";

/// Spreadsheets save a workbook unless told otherwise, and Excel's plain "CSV" is not UTF-8.
const SPREADSHEET: &str = " (a spreadsheet as \"CSV UTF-8\")";
