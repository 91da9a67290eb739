//! Quotes a server in a cause. Servers repeat commands in their errors, and a command may hold a
//! password.

use heartprobe_verdicts::{check_failure::MAX_OUTPUT, output::line_for_cause};

/// How much of a line is examined, bytes.
const MOST_EXAMINED: usize = 4 * MAX_OUTPUT;

/// Returns the last line of `input` in quotes, without the words that repeat something `sent`;
/// `None` if it has only white space.
pub fn excerpt(input: &[u8], sent: &[&[u8]]) -> Option<String> {
    let line = input.trim_ascii().rsplit(|&byte| byte == b'\n').next()?;
    if line.is_empty() {
        return None;
    }
    let text = String::from_utf8_lossy(&line[..line.len().min(MOST_EXAMINED)]);
    if text.contains(|c: char| c.is_control() && !c.is_whitespace() && c != '\u{1b}') {
        return Some("binary data".to_owned());
    }
    let sent = String::from_utf8_lossy(&sent.join(&b' ')).to_lowercase();
    let words = text.split_whitespace().map(|word| if repeats(word, &sent) { "***" } else { word });
    let masked = words.collect::<Vec<_>>().join(" ");
    Some(format!("'{}'", line_for_cause(masked.as_bytes(), MAX_OUTPUT)))
}

/// Returns whether a word repeats a part of the lower-case text `sent`. The server may have
/// quoted it, changed its case or cut it short.
fn repeats(word: &str, sent: &str) -> bool {
    let word = word.to_lowercase();
    let is_alike = |got: &str, part: &str| {
        got == part || got.len() >= 3 && part.contains(got) || part.len() >= 5 && got.contains(part)
    };
    sent.split_whitespace().any(|part| is_alike(&word, part))
        || tokens(&word).any(|got| tokens(sent).any(|part| is_alike(got, part)))
}

fn tokens(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|token| !token.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_commands_are_masked() {
        for (sent, got, expected) in [
            ("AUTH s3cret\r", "-WRONGPASS invalid password", "'-WRONGPASS invalid password'"),
            ("AUHT s3cret", "-ERR unknown 'AUHT', args: 's3cret'", "'-ERR unknown *** args: ***'"),
            ("a LOGIN ann p@ss!w0rd", "a BAD (P@SS!W0RD)", "'*** BAD ***'"),
            ("PASS opensesame", "too long: opense", "'too long: ***'"),
            ("PASS opensesame", "badopensesame", "'***'"),
            ("PASS !?#%&", "bad <!?#%&>", "'bad ***'"),
            ("PASS größe", "bad GRÖßE", "'bad ***'"),
            ("PASS sesame", "E\0\0sesame", "binary data"),
            ("", "say \"a\\b\"\u{1b}[0m", "'say 'a/b''"),
        ] {
            assert_eq!(excerpt(got.as_bytes(), &[sent.as_bytes()]).unwrap(), expected);
        }
    }
}
