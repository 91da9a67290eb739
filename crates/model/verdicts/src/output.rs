//! The output of users' programs, as text that is safe in a terminal, a log line and a message.

use std::{iter::Peekable, str::Chars};

use heartprobe_values::is_invisible;

const ESCAPE: char = '\u{1b}';

/// Returns output as lines of text, without escape sequences and control characters.
pub fn plain_text(bytes: &[u8]) -> String {
    let decoded = String::from_utf8_lossy(bytes);
    let mut chars = decoded.chars().peekable();
    let mut text = String::new();
    while let Some(next) = chars.next() {
        match next {
            ESCAPE => skip_sequence(&mut chars),
            '\r' if chars.peek() == Some(&'\n') => {}
            '\n' | '\r' => text.push('\n'),
            '\t' => text.push(' '),
            _ if is_invisible(next) => {}
            _ => text.push(next),
        }
    }
    text
}

/// Returns the first line that has any text, cut to at most `limit` bytes.
pub fn first_line(bytes: &[u8], limit: usize) -> String {
    const CUT: &str = "...";
    let text = plain_text(bytes);
    let line = text.trim_start().lines().next().unwrap_or_default();
    let line = line.trim_end();
    if line.len() <= limit {
        return line.to_owned();
    }
    let end = line.floor_char_boundary(limit.saturating_sub(CUT.len()));
    format!("{}{CUT}", &line[..end])
}

/// Works like [`first_line`], and replaces quotes and backslashes. A template may put a cause into
/// JSON without quoting it, and its page must still arrive.
pub fn line_for_cause(bytes: &[u8], limit: usize) -> String {
    first_line(bytes, limit).replace('"', "'").replace('\\', "/")
}

/// Skips the rest of a terminal's escape sequence, such as a colour. An unfinished one ends with
/// its line.
fn skip_sequence(chars: &mut Peekable<Chars<'_>>) {
    let is_inner: fn(&char) -> bool = match chars.next_if(|next| "[]".contains(*next)) {
        Some('[') => |next| (' '..='?').contains(next),
        Some(_) => |next| !next.is_control(),
        None => |next| (' '..='/').contains(next),
    };
    while chars.next_if(is_inner).is_some() {}
    chars.next_if(char::is_ascii_graphic);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn first_line_is_the_first_with_text() {
        for (bytes, line) in [
            (&b"\r\n \n\x1b[31mfull\x1b[m \r\nmore"[..], "full"),
            (b"\x1b]0;title\x07a\tb\0", "a b"),
            ("ääääää".as_bytes(), "äää..."),
            (b"", ""),
        ] {
            assert_eq!(first_line(bytes, 10), line);
        }
    }

    proptest! {
        #[test]
        fn first_line_is_short_visible_and_stable(bytes: Vec<u8>) {
            let line = first_line(&bytes, 20);
            prop_assert!(line.len() <= 20 && !line.contains(is_invisible));
            prop_assert_eq!(first_line(line.as_bytes(), 20), line);
        }
    }
}
