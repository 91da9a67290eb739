//! A sample in Prometheus' text format.

use std::borrow::Cow;

/// A metric name, its labels and its value.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample<'a> {
    /// The name of the metric; for a histogram, with its suffix.
    pub name: &'a str,
    /// The labels, unescaped and in the order of the line.
    pub labels: Vec<(&'a str, Cow<'a, str>)>,
    /// The value.
    pub value: f64,
}

impl<'a> Sample<'a> {
    /// Parses a line; `None` if it is not a valid sample. A timestamp after the value is ignored.
    pub fn parse(line: &'a str) -> Option<Self> {
        let (name, mut rest) = line.split_at(line.find(['{', ' '])?);
        let mut labels = Vec::new();
        let mut separator = '{';
        while let Some(label) = rest.strip_prefix(separator) {
            let (name, quoted) = label.split_once("=\"")?;
            let is_name = name.bytes().all(|c| c == b'_' || c.is_ascii_alphanumeric());
            if !is_name || labels.iter().any(|(known, _)| *known == name) {
                return None;
            }
            let (value, after) = unquote(quoted)?;
            labels.push((name, value));
            rest = after;
            separator = ',';
        }
        if !labels.is_empty() {
            rest = rest.strip_prefix('}')?;
        }
        let value = rest.strip_prefix(' ')?.split(' ').next()?.parse().ok()?;
        Some(Self { name, labels, value })
    }

    /// Returns the value of a label.
    pub fn label(&self, name: &str) -> Option<&str> {
        let (_, value) = self.labels.iter().find(|(label, _)| *label == name)?;
        Some(value)
    }
}

/// Returns a label's unescaped value, and the text after its closing quote.
fn unquote(mut rest: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut value = Cow::Borrowed("");
    loop {
        let (text, special) = rest.split_at(rest.find(['"', '\\'])?);
        value += text;
        if let Some(after) = special.strip_prefix('"') {
            return Some((value, after));
        }
        value += match special.get(1..2)? {
            "n" => "\n",
            escaped @ ("\\" | "\"") => escaped,
            _ => return None,
        };
        rest = &special[2..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_unescaped() {
        let sample = Sample::parse(r#"a{x="",y="q\"u,o}\\te\n"} 2.5e-3 17"#).unwrap();
        assert_eq!((sample.name, sample.value), ("a", 0.0025));
        assert_eq!(
            ["x", "y", "z"].map(|name| sample.label(name)),
            [Some(""), Some("q\"u,o}\\te\n"), None]
        );
    }

    #[test]
    fn invalid_lines_are_refused() {
        for line in [
            "a",
            "a b",
            r#"a{x="1} 2"#,
            r#"a{x="1" 2"#,
            r#"a{x="\t"} 2"#,
            r#"a{x="\é"} 2"#,
            r#"a{x-y="1"} 2"#,
            r#"a{x="1",x="2"} 2"#,
        ] {
            assert_eq!(Sample::parse(line), None, "{line}");
        }
    }
}
