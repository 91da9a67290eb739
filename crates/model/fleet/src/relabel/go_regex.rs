//! Translates regular expressions of Go (<https://pkg.go.dev/regexp/syntax>) to the syntax of the crate `regex`.

/// Returns the pattern that matches the same texts. In Go the classes `\d`, `\s` and `\w` are ASCII, a class in brackets has no
/// operators, `\Q..\E` quotes, and a brace that begins no repetition is a literal.
pub fn from_go(pattern: &str) -> String {
    let mut translated = String::with_capacity(pattern.len());
    let mut rest = pattern;
    let mut in_class = false;
    while let Some(c) = next(&mut rest) {
        match c {
            '\\' => translated += &escape_sequence(&mut rest, in_class),
            '{' if !is_repetition(rest) => translated += r"\{",
            '[' if !in_class => {
                in_class = true;
                translated.push(c);
                if skip(&mut rest, "^") {
                    translated.push('^');
                }
                if skip(&mut rest, "]") {
                    translated += r"\]";
                }
            }
            // A class such as [:alpha:].
            '[' if rest.starts_with(':') => translated.extend(["[", until(&mut rest, "]"), "]"]),
            ']' if in_class => {
                in_class = false;
                translated.push(c);
            }
            '[' | '&' | '~' if in_class => translated.extend(['\\', c]),
            '-' if in_class && skip(&mut rest, "-") => translated += r"-\-",
            _ => translated.push(c),
        }
    }
    translated
}

/// Translates what follows a backslash.
fn escape_sequence(rest: &mut &str, in_class: bool) -> String {
    let is_octal = |digit: &u8| (b'0'..=b'7').contains(digit);
    let digits = rest.bytes().take(3).take_while(is_octal).count();
    // Any other single digit would be a backreference.
    if digits > 1 || rest.starts_with('0') {
        let code = u32::from_str_radix(&rest[..digits], 8).unwrap_or_default();
        *rest = &rest[digits..];
        return format!(r"\x{{{code:x}}}");
    }
    let Some(c) = next(rest) else {
        return r"\".into();
    };
    match c {
        'd' => "[0-9]".into(),
        'D' => "[^0-9]".into(),
        's' => r"[\t\n\f\r ]".into(),
        'S' => r"[^\t\n\f\r ]".into(),
        'w' => "[0-9A-Za-z_]".into(),
        'W' => "[^0-9A-Za-z_]".into(),
        'b' | 'B' if !in_class => format!(r"(?-u:\{c})"),
        'Q' if !in_class => regex::escape(until(rest, r"\E")),
        'p' if skip(rest, "{^") => format!(r"\P{{{}}}", until(rest, "}")),
        'P' if skip(rest, "{^") => format!(r"\p{{{}}}", until(rest, "}")),
        'p' | 'P' | 'x' if skip(rest, "{") => format!(r"\{c}{{{}}}", until(rest, "}")),
        // With a backslash they would be the ends of a word.
        '<' | '>' => c.into(),
        _ => format!(r"\{c}"),
    }
}

/// Returns whether what follows an opening brace makes it `{2}`, `{2,}` or `{2,5}`.
fn is_repetition(rest: &str) -> bool {
    let after = rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',');
    let counts = &rest[..rest.len() - after.len()];
    let (least, most) = counts.split_once(',').unwrap_or((counts, ""));
    let is_count = |text: &str| text.parse::<u64>().is_ok_and(|count| count.to_string() == text);
    after.starts_with('}') && is_count(least) && (most.is_empty() || is_count(most))
}

fn next(rest: &mut &str) -> Option<char> {
    let c = rest.chars().next()?;
    *rest = &rest[c.len_utf8()..];
    Some(c)
}

/// Skips `start` if it comes next, and returns whether it did.
fn skip(rest: &mut &str, start: &str) -> bool {
    rest.strip_prefix(start).map(|after| *rest = after).is_some()
}

/// Returns what comes before `end`, and skips both. Without `end` that is all the rest.
fn until<'a>(rest: &mut &'a str, end: &str) -> &'a str {
    let (before, after) = rest.split_once(end).unwrap_or((*rest, ""));
    *rest = after;
    before
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;

    #[test]
    fn patterns_mean_the_same_as_in_go() {
        for (pattern, matched, other) in [
            (r"\d+", "42", "٤٢"),
            (r"[\d.]+", "4.2", "4-2"),
            (r"\w+", "a_1", "ä"),
            (r"[^\w]", "ä", "a"),
            (r"\S\D", "xx", "x1"),
            ("[[a]+", "[a[", "b"),
            ("[a&&b]", "&", "c"),
            ("[a~~b]", "~", "c"),
            ("[+--]", ",", "."),
            ("[]a]", "]", "b"),
            ("[^]a]", "b", "]"),
            ("[[:alpha:]-]+", "a-b", "a1"),
            (r"web\b.*", "web-1", "web1"),
            (r"a\.b\[", "a.b[", "aab["),
            (r"\Qa.b\d\E+", r"a.b\dd", r"axb\d"),
            (r"a\Q(", "a(", "a"),
            ("{a}", "{a}", "a"),
            ("a{,2}", "a{,2}", "aa"),
            ("a{1, 2}", "a{1, 2}", "aa"),
            ("a{02}", "a{02}", "aa"),
            ("a{2", "a{2", "aa"),
            ("a{2}b{1,}c{0,1}", "aab", "ab"),
            (r"\p{Greek}\x{41}\pL", "αAb", "aAb"),
            (r"\p{^Greek}\P{^Greek}", "aα", "αa"),
            (r"\<a\>\_\ ", "<a>_ ", "a_ "),
            (r"\101[\060-\071]\0", "A7\0", "A7"),
            (r"a\B.", "ab", "aä"),
            (r"[\w-.]+", "a-.", "a,"),
        ] {
            let regex = Regex::new(&format!("^(?:{})$", from_go(pattern)));
            let regex = regex.unwrap_or_else(|error| panic!("{pattern}: {error}"));
            assert!(regex.is_match(matched), "{pattern} {matched}");
            assert!(!regex.is_match(other), "{pattern} {other}");
        }
    }
}
