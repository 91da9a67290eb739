//! Turns the no-break spaces of text from a web page into spaces. YAML takes them for letters, so
//! they would become part of a value, together with any comment that follows.

/// The usual, the figure and the narrow no-break space.
const NO_BREAK_SPACES: [char; 3] = ['\u{a0}', '\u{2007}', '\u{202f}'];

/// Keeps those inside quotes or a word, where they may belong to a name or a password.
pub fn replace(text: String) -> String {
    if text.is_ascii() {
        return text;
    }
    let mut plain = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        push_with_plain_spaces(&mut plain, line);
    }
    plain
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_break_spaces_stay_only_in_quotes_and_words() {
        for (typed, read) in [
            ("~~-~name:~web~#~note~", "  - name: web # note "),
            ("rack:~Rack~7", "rack: Rack~7"),
            (r#"{"a":~"~\"~\\",~'b~'~}"#, r#"{"a": "~\"~\\", 'b~' }"#),
            ("it's:~a\n\"\n~b", "it's: a\n\"\n b"),
        ] {
            let [typed, read] = [typed, read].map(|text| text.replace('~', "\u{a0}"));
            assert_eq!(replace(typed), read);
        }
    }
}
