//! Decodes text files. A byte order mark selects UTF-8 or UTF-16, and nothing is guessed.

use std::{borrow::Cow, io, path::Path};

pub use encoding_rs::{Encoding, UTF_8};

use super::files;

/// Bytes that are not text in the expected encoding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not {encoding} text: save the file as UTF-8")]
pub struct DecodeError {
    /// The line of the first invalid byte, counted from 1.
    pub line: usize,
    encoding: &'static str,
}

/// Decodes UTF-8, or UTF-16 with a byte order mark. Lines keep their numbers and end with `\n`.
pub fn decode(bytes: &[u8]) -> Result<String, DecodeError> {
    decode_as(bytes, UTF_8)
}

/// Like [`decode`], with the encoding of a file that has no byte order mark.
pub fn decode_as(bytes: &[u8], encoding: &'static Encoding) -> Result<String, DecodeError> {
    let (text, encoding, is_malformed) = encoding.decode(bytes);
    let text = with_plain_lines(text);
    // No text has NUL, but workbooks do, and so does UTF-16 that is read as UTF-8.
    let invalid =
        if is_malformed { text.find(['\0', char::REPLACEMENT_CHARACTER]) } else { text.find('\0') };
    match invalid {
        Some(at) => {
            let line = text[..at].split('\n').count();
            Err(DecodeError { line, encoding: encoding.name() })
        }
        None => Ok(text),
    }
}

fn with_plain_lines(mut text: Cow<'_, str>) -> String {
    if text.contains('\r') {
        text = text.replace("\r\n", "\n").replace('\r', "\n").into();
    }
    // Concatenated files have a byte order mark at the start of each part.
    if !text.is_ascii() {
        text = text.replace("\n\u{feff}", "\n").into();
    }
    text.into_owned()
}

/// Reads and [decodes](decode) a file of at most `most_bytes`.
///
/// # Errors
/// If it cannot be read, is larger, or is in another encoding.
pub fn read(file: &Path, most_bytes: u64) -> io::Result<String> {
    decode(&files::read(file, most_bytes)?).map_err(io::Error::other)
}

/// The largest file with a secret, bytes.
pub const MOST_SECRET_BYTES: u64 = 1 << 20;

/// Reads a file with a secret, without the white space around it, as Prometheus does.
///
/// # Errors
/// If it cannot be read, is empty or too large, or is not text.
pub fn read_secret(file: &Path) -> io::Result<String> {
    match read(file, MOST_SECRET_BYTES)?.trim() {
        "" => Err(io::Error::other("the file is empty; write the secret into it")),
        secret => Ok(secret.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encoded(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_text() {
        let text = "site: Zürich\u{a0}🏔\u{fffd}\nrack: 7\n";
        for end in ["\n", "\r\n", "\r"] {
            let plain = text.replace('\n', end);
            let marked = format!("\u{feff}{plain}");
            let little = encoded(&marked, u16::to_le_bytes);
            let big = encoded(&marked, u16::to_be_bytes);
            for bytes in [plain.as_bytes(), marked.as_bytes(), &little, &big] {
                assert_eq!(decode(bytes).as_deref(), Ok(text), "{bytes:?}");
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
        assert_eq!(decode("a\r\n\u{feff}b".as_bytes()).as_deref(), Ok("a\nb"));
    }

    #[test]
    fn other_encodings_are_refused_with_the_line() {
        let error = |bytes: &[u8]| decode(bytes).unwrap_err().to_string();
        assert_eq!(error(b"a\nZ\xfcrich"), "line 2 is not UTF-8 text: save the file as UTF-8");
        assert!(error(b"a\rb\rZ\xfcrich").starts_with("line 3 is not UTF-8"));
        assert!(error(b"a\0\n\0").starts_with("line 1 is not UTF-8"));
        assert!(error(b"\xff\xfea\0\n\0b").starts_with("line 2 is not UTF-16LE"));
        assert!(error(b"\xff\xfe\0\0a\0\0\0").starts_with("line 1 is not UTF-16LE"));
    }
}
