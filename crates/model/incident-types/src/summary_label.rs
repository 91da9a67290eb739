//! The sentence of an incident as the label `summary`.
//!
//! Grafana passes labels to chats without escaping them, and a sentence can quote the output of a
//! check. Telegram refuses a message with an unknown tag, and Slack and Discord obey mentions. No
//! escape works in all of them, so each such character is replaced by one that looks similar.

use std::borrow::Cow;

/// A common `label_value_length_limit`. Prometheus drops the whole scrape for one longer value.
const MAX_BYTES: usize = 200;

const ELLIPSIS: &str = "…";

/// Returns the value of the label for a sentence.
pub fn of(sentence: &str) -> String {
    let characters: Vec<char> = sentence.chars().collect();
    let label: String = (0..characters.len()).map(|at| without_markup(&characters, at)).collect();
    shorten(&label).into_owned()
}

/// Cuts a sentence to the length of a label.
pub fn shorten(sentence: &str) -> Cow<'_, str> {
    if sentence.len() <= MAX_BYTES {
        return sentence.into();
    }
    let end = sentence.floor_char_boundary(MAX_BYTES - ELLIPSIS.len());
    format!("{}{ELLIPSIS}", &sentence[..end]).into()
}

/// Returns the character at this position, or its replacement.
fn without_markup(text: &[char], at: usize) -> char {
    let before = text[..at].last();
    let after = text.get(at + 1);
    let is_in_word = [before, after].iter().all(|next| next.is_some_and(|c| c.is_alphanumeric()));
    match text[at] {
        '<' => '‹',
        '>' => '›',
        '&' => '＆',
        '@' => '＠',
        '*' => '∗',
        '~' => '∼',
        '|' => '¦',
        '`' => '\'',
        // Names such as `pg_isready` are not markup, and people copy them.
        '_' if !is_in_word => '＿',
        // A link in Markdown.
        '(' if before == Some(&']') => '（',
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_and_mentions_are_replaced() {
        for (sentence, label) in [
            ("HTTP 502 (<html>)", "HTTP 502 (‹html›)"),
            ("@everyone <!here> &lt;", "＠everyone ‹!here› ＆lt;"),
            ("*a* _b_ c__d ~e~ `f` ||g||", "∗a∗ ＿b＿ c＿＿d ∼e∼ 'f' ¦¦g¦¦"),
            ("[a](b)", "[a]（b)"),
            ("db_1 at [::1]: pg_isready (größe)", "db_1 at [::1]: pg_isready (größe)"),
        ] {
            assert_eq!(of(sentence), label);
        }
    }

    #[test]
    fn long_sentence_is_cut_to_200_bytes() {
        assert_eq!(of(&"ü".repeat(100)), "ü".repeat(100));
        assert_eq!(of(&"ü".repeat(101)), "ü".repeat(98) + "…");
        assert_eq!(of(&"<".repeat(100)), "‹".repeat(65) + "…");
    }
}
