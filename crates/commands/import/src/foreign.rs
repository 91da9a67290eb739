//! Recognises the files of other programs. Read as a list, their keywords would become hosts.

use std::sync::LazyLock;

use regex::{Captures, Regex};

/// What a file seems to be, and a pattern that no list of hosts has. The first match counts.
static FORMATS: LazyLock<[(&str, Regex); 9]> = LazyLock::new(|| {
    [
        ("a Nagios configuration", r"^\s*define\s+\w+\s*\{"),
        ("an Icinga configuration", r#"^\s*(object|template) \w+ ".*"\s*\{"#),
        (
            "an Ansible inventory",
            r"^([^#\n]*[ \t])?ansible_\w+ *[=:]|^\s*\[[\w-]+:(children|vars)\]|^[\w.-]+\[\w+:\w+\]",
        ),
        ("an SSH configuration", r"(?i)^\s*host .+\s+(hostname|user|port|identityfile) "),
        (
            "the output of Nmap",
            r"^(Starting Nmap |Nmap scan report for |Host: \S+ \(.*\)\s+Status: )",
        ),
        ("JSON", r#"\A\s*(\[\s*[{"]|\{\s*")"#),
        ("XML", r"\A\s*<[?!\w]"),
        ("an INI, TOML or SmokePing file", r#"^\s*[a-z_]+ *= *[\w/"'\[]"#),
        // Plain items below a title are a typed list as well, and are read correctly.
        ("YAML", r"^([ \t]*- +|[ \t]+)[a-z_][\w.-]*:( |$)|^[a-z_]\w*: +[\[{]"),
    ]
    .map(|(name, pattern)| (name, Regex::new(&format!("(?mR){pattern}")).expect("a valid pattern")))
});

/// A quoted cell of a table, which can have any text, and the delimiter before it.
static QUOTED_CELL: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"(?m)(^|[,;|\t])"(?:[^"]|"")*""#).expect("a valid pattern"));

/// Returns why a text is no list of hosts. The message quotes nothing, as the text may have secrets.
pub fn refusal(text: &str) -> Option<String> {
    let text = QUOTED_CELL.replace_all(text, |cell: &Captures<'_>| {
        let line_breaks: String = cell[0].matches('\n').collect();
        format!("{}\"{line_breaks}\"", &cell[1])
    });
    FORMATS.iter().find_map(|(name, pattern)| {
        let line = text[..pattern.find(&text)?.end()].lines().count();
        Some(format!(
            "judging by line {line}, this is {name}, not a list of hosts; write one host on each \
             line, or see the other formats in: heartprobe import --help"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_formats_are_named() {
        for (text, expected) in [
            ("# web\n\ndefine host{\n\taddress\t192.0.2.1\n}", "line 3, this is a Nagios"),
            ("object Host \"a\" {\n  address = \"192.0.2.1\"\n}", "Icinga"),
            ("a ansible_host=192.0.2.1", "Ansible"),
            ("[web]\na\n[all:children]\nweb", "Ansible"),
            ("[web]\nweb[01:20].example.org", "Ansible"),
            ("Host a\n  HostName 192.0.2.1", "SSH"),
            ("[\n {\"targets\": [\"a\"]}]", "JSON"),
            ("<?xml version=\"1.0\"?>", "XML"),
            ("+ web\nhost = 192.0.2.1", "SmokePing"),
            ("all:\r\n  hosts:\r\n", "YAML"),
            ("targets:\n  - a\nping:\n  interval: 2s", "YAML"),
            ("- targets: [a, b]", "YAML"),
            ("targets: [a, b]", "YAML"),
        ] {
            let refusal = refusal(text).unwrap_or_default();
            assert!(refusal.contains(expected), "{text}: {refusal}");
        }
    }

    #[test]
    fn typed_lists_and_tables_are_accepted() {
        for text in [
            "[2001:db8::1]\n  fe80::1\n  db:22\ndefine",
            "servers:\n  - a\nprinters:\n  - b",
            "[office]\n192.0.2.1 note: rack=7\n192.0.2.2 = printer\nb # ansible_host=c",
            "sep=;\nname;ansible_host\na;192.0.2.1",
        ] {
            assert_eq!(refusal(text), None, "{text}");
        }
    }
}
