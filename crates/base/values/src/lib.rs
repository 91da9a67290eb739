//! Values as people write and read them: addresses, durations, times, sizes, URLs and tables, and the correction of misspelt words.
//! It does no I/O.

#![forbid(unsafe_code)]

pub mod address;
pub mod duration;
pub mod egress;
pub mod host_name;
pub mod length;
pub mod moment;
pub mod sample;
pub mod size;
pub mod table;
pub mod url;

use std::borrow::Cow;

/// Returns whether a character is invisible but affects how text is shown, so that one name could pose as another. The joiners U+200C
/// and U+200D do not count, because some languages need them.
pub fn is_invisible(c: char) -> bool {
    c.is_control()
        || matches!(
            c,
            '\u{ad}'
                | '\u{61c}'
                | '\u{115f}'..='\u{1160}'
                | '\u{200b}'
                | '\u{200e}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{3164}'
                | '\u{feff}'
                | '\u{ffa0}'
                | '\u{fff9}'..='\u{fffb}'
                | '\u{e0000}'..='\u{e007f}'
        )
}

/// Escapes invisible characters, so that the text cannot break a log line or send commands to a terminal.
pub fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(is_invisible) {
        return text.into();
    }
    let mut printable = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        if is_invisible(c) {
            printable.extend(c.escape_default());
        } else {
            printable.push(c);
        }
    }
    printable.into()
}

/// Returns the known word that is closest to a misspelt one, if any is close enough.
pub fn did_you_mean<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let lower = word.to_lowercase();
    known
        .into_iter()
        .map(|candidate| (strsim::damerau_levenshtein(&lower, candidate), candidate))
        .min()
        .filter(|&(distance, candidate)| distance <= (candidate.len() / 3).max(1))
        .map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_characters_are_escaped() {
        assert_eq!(printable("grün \"web\""), "grün \"web\"");
        assert_eq!(printable("a\n\u{1b}[2J\u{9b}"), "a\\n\\u{1b}[2J\\u{9b}");
        assert_eq!(printable("a\u{202e}b\u{200b}"), "a\\u{202e}b\\u{200b}");
        for words in ["भारत", "می\u{200c}خواهم", "ישראל", "서울", "ไทย", "e\u{301}", "⚠\u{fe0f}"]
        {
            assert_eq!(printable(words), words);
        }
    }
}
