//! Decodes text files as editors, spreadsheets and PowerShell save them.

use std::{borrow::Cow, io, path::Path, str};

use super::files;

const BYTE_ORDER_MARK: char = '\u{feff}';

/// The usual, the figure and the narrow no-break space.
const NO_BREAK_SPACES: [char; 3] = ['\u{a0}', '\u{2007}', '\u{202f}'];

/// Bytes that are neither UTF-8 nor UTF-16.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid {encoding}: save the file as UTF-8")]
pub struct DecodeError {
    /// The line of the first invalid byte, counted from 1.
    pub line: usize,
    encoding: &'static str,
}

/// Decodes UTF-8, or UTF-16 of either byte order, with or without a byte order mark. Lines keep their numbers and end with `\n`.
///
/// Text copied from a web page often contains no-break spaces, which are turned into spaces. They are kept inside quotes and between
/// two letters or digits, where they may belong to a name or a password. [`str::split_whitespace`] and [`str::trim`] still treat them
/// as white space.
///
/// # Errors
/// If the bytes are in another encoding.
pub fn decode(bytes: &[u8]) -> Result<String, DecodeError> {
    let text = decode_verbatim(bytes)?;
    let text = if text.contains('\r') {
        text.replace("\r\n", "\n").replace('\r', "\n")
    } else {
        text.into_owned()
    };
    if text.is_ascii() {
        return Ok(text);
    }
    let mut plain = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        // Concatenated files have a byte order mark at the start of each part.
        push_with_plain_spaces(&mut plain, line.trim_start_matches(BYTE_ORDER_MARK));
    }
    Ok(plain)
}

/// Decodes like [`decode`], but changes no character except for the byte order mark.
fn decode_verbatim(bytes: &[u8]) -> Result<Cow<'_, str>, DecodeError> {
    let unit = match bytes {
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => u16::from_be_bytes,
        _ => return Ok(utf8(bytes)?.trim_start_matches(BYTE_ORDER_MARK).into()),
    };
    let text = utf16(bytes, unit)?;
    Ok(text.trim_start_matches(BYTE_ORDER_MARK).to_owned().into())
}

/// Reads and [decodes](decode) a file of at most `most_bytes`.
///
/// # Errors
/// If it cannot be read, is larger, or is in another encoding.
pub fn read(file: &Path, most_bytes: u64) -> io::Result<String> {
    decode(&files::read(file, most_bytes)?).map_err(io::Error::other)
}

fn utf8(bytes: &[u8]) -> Result<&str, DecodeError> {
    str::from_utf8(bytes).map_err(|error| DecodeError {
        line: bytes[..error.valid_up_to()].split(|&b| b == b'\n').count(),
        encoding: "UTF-8",
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, DecodeError> {
    let invalid_after =
        |text: &str| DecodeError { line: text.split('\n').count(), encoding: "UTF-16" };
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(pairs.len());
    for decoded in char::decode_utf16(pairs.iter().copied().map(unit)) {
        match decoded {
            // NUL characters indicate UTF-32 or a binary file.
            Ok('\0') | Err(_) => return Err(invalid_after(&text)),
            Ok(character) => text.push(character),
        }
    }
    if rest.is_empty() { Ok(text) } else { Err(invalid_after(&text)) }
}

fn push_with_plain_spaces(plain: &mut String, line: &str) {
    let mut characters = line.chars().peekable();
    let mut open_quote = None;
    let mut is_escaped = false;
    let mut is_in_word = false;
    while let Some(mut character) = characters.next() {
        match open_quote {
            Some(quote) if character == quote && !is_escaped => open_quote = None,
            Some(quote) => is_escaped = quote == '"' && character == '\\' && !is_escaped,
            // An apostrophe within a word opens nothing.
            None if matches!(character, '"' | '\'') && !is_in_word => open_quote = Some(character),
            None if NO_BREAK_SPACES.contains(&character) => {
                let word_goes_on = characters.peek().is_some_and(|next| next.is_alphanumeric());
                if !(is_in_word && word_goes_on) {
                    character = ' ';
                }
            }
            None => {}
        }
        is_in_word = character.is_alphanumeric();
        plain.push(character);
    }
}

/// The largest file with a secret, bytes.
pub const MOST_SECRET_BYTES: u64 = 1 << 20;

/// Reads a file with a secret, without its line end.
///
/// # Errors
/// If it cannot be read, is too large, or is not text.
pub fn read_secret(file: &Path) -> io::Result<String> {
    let bytes = files::read(file, MOST_SECRET_BYTES)?;
    let secret = decode_verbatim(&bytes).map_err(io::Error::other)?;
    Ok(secret.trim_end_matches(['\r', '\n']).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_text() {
        let text = "site: Zürich 🏔\nrack: 7\n";
        for mark in ["", "\u{feff}"] {
            for end in ["\n", "\r\n", "\r"] {
                let saved = format!("{mark}{}", text.replace('\n', end));
                let little = encoded(&saved, u16::to_le_bytes);
                let big = encoded(&saved, u16::to_be_bytes);
                for bytes in [saved.as_bytes(), &little, &big] {
                    assert_eq!(decode(bytes).as_deref(), Ok(text), "{bytes:?}");
                }
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode("a\n\u{feff}b".as_bytes()).as_deref(), Ok("a\nb"));
    }

    #[test]
    fn no_break_spaces_stay_only_in_quotes_and_words() {
        for (typed, read) in [
            ("~~-~name:~web~#~note~", "  - name: web # note "),
            ("rack:~Rack~7", "rack: Rack~7"),
            (r#"{"a":~"~\"~\\",~'b~'~}"#, r#"{"a": "~\"~\\", 'b~' }"#),
            ("it's:~a\n\"\n~b", "it's: a\n\"\n b"),
        ] {
            let [typed, read] = [typed, read].map(|text| text.replace('~', "\u{a0}"));
            assert_eq!(decode(typed.as_bytes()), Ok(read));
        }
    }

    #[test]
    fn other_encodings_are_refused_with_the_line() {
        let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(error(b"a\nZ\xfcrich"), "line 2 is not valid UTF-8: save the file as UTF-8");
        assert!(error(b"\xff\xfea\0\n\0b").starts_with("line 2 is not valid UTF-16"));
        assert!(error(b"\xff\xfe\0\0a\0\0\0").starts_with("line 1 is not valid UTF-16"));
    }
}
