//! The sentence of an incident as the label `summary`.
//!
//! Grafana passes labels to chats without escaping them, and a sentence can quote the output of a
//! check. Telegram refuses a message with an unknown tag, and Slack and Discord obey mentions. No
//! escape works in all of them, so each such character is replaced by one that looks similar.

const MAX_CHARACTERS: usize = 250;

/// Returns the value of the label for a sentence.
pub fn of(sentence: &str) -> String {
    let characters: Vec<char> = sentence.chars().collect();
    let is_cut = characters.len() > MAX_CHARACTERS;
    let kept = if is_cut { &characters[..MAX_CHARACTERS - 1] } else { &characters[..] };
    let mut label: String = (0..kept.len()).map(|at| without_markup(kept, at)).collect();
    if is_cut {
        label.push('…');
    }
    label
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
    fn long_sentence_is_cut_to_250_characters() {
        assert_eq!(of(&"ü".repeat(250)), "ü".repeat(250));
        assert_eq!(of(&"ü".repeat(251)), "ü".repeat(249) + "…");
    }
}
