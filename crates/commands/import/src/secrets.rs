//! Keeps secrets out of comments and messages, which repeat the input and end up in logs and tickets.

use std::sync::LazyLock;

use regex::Regex;

/// Each pattern keeps its first group, and the rest is replaced by the text beside it.
static SECRETS: LazyLock<[(Regex, &str); 5]> = LazyLock::new(|| {
    [
        // The user of a URL. A password can contain a slash.
        (r"(://)(?:[^/\s]*:\S*|[^/\s]*)@", "$1<secret>@"),
        // The same without a scheme.
        (r#"(^|[\s'"])[^\s/:'"]+:[^\s/][^\s]*@"#, "$1<secret>@"),
        // A variable in a remark. Its value can have spaces, so the rest of the line goes.
        (r"(?i)((?:^|[\s\x22])[\w-]*(?:pass|passwd|password|pwd|secret|token|community)=).*", "$1<secret>"),
        // A query can have a token.
        (r#"(/[^?]*\?)[^\s'"]*[^\s'":,]"#, "$1<secret>"),
        (
            r#"(?i)((?:[{,:] ?|^)'?[\w-]*(?:password|secret|token|credentials|authorization|api[-_]?key|cookie)'?(?:: | = ))(?:'(?:[^']|'')*'|"(?:[^"\\]|\\.)*"|\[[^\]]*\]|[^\s,{}]+)"#,
            "$1<secret>",
        ),
    ]
    .map(|(pattern, text)| (Regex::new(pattern).expect("a valid pattern"), text))
});

/// Headings such as `Root password`, `iLO PW` or `SNMP community`.
static SECRET_HEADING: LazyLock<Regex> = LazyLock::new(|| {
    let parts = "passw|passphrase|passcode|pwd|secret|token|credential|community\
        |(api|access|private|priv|ssh|auth|licen[cs]e|product|recovery|shared).?key|(root|admin)(pass|pw)\
        |kennwort|zugangsdaten|mot.de.passe|contrase|palavra.passe|wachtwoord|lösenord|passord|adgangskode|salasana\
        |has[łl]o|jelsz|lozinka|[şs]ifre|kata.sandi|mật.khẩu";
    let words = "pass|pw|psk|pin|mdp|senhas?|clave|parol[aă]?|heslo|geslo";
    let snmp = r"^snmp([\W_]*(v?[123]c?|r[ow]|string|key|auth|priv))*[\W_]*$";
    let pattern = format!("(?i){parts}|(^|[^a-z])({words})($|[^a-z])|{snmp}");
    Regex::new(&pattern).expect("a valid pattern")
});

/// Returns whether a column with this heading probably has secrets.
pub fn is_secret_heading(heading: &str) -> bool {
    SECRET_HEADING.is_match(heading)
}

/// Returns whether a heading has letters of a script that [`is_secret_heading`] cannot read.
pub fn is_unreadable_heading(heading: &str) -> bool {
    static OTHER_SCRIPT: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"[\p{L}--\p{Latin}]").expect("a valid pattern"));
    OTHER_SCRIPT.is_match(heading)
}

/// Returns a line without passwords, tokens and the queries of URLs.
pub fn hide(line: &str) -> String {
    SECRETS
        .iter()
        .fold(line.to_owned(), |line, (secret, text)| secret.replace_all(&line, *text).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_hidden_and_hosts_stay() {
        for (line, expected) in [
            ("a: http://ann:sesame@web/x: why", "a: http://<secret>@web/x: why"),
            ("a: http://ann:se/sa@me@web", "a: http://<secret>@web"),
            ("a: http://sesame@web", "a: http://<secret>@web"),
            ("a: ann:sesame@web:80", "a: <secret>@web:80"),
            ("a: http://web/?key=sesame: why", "a: http://web/?<secret>: why"),
            ("{user: a, password: 'ses''ame'}", "{user: a, password: <secret>}"),
            ("{X-Api-Key: [sesame]}", "{X-Api-Key: <secret>}"),
            ("a: ipmi_pass='ses ame'", "a: ipmi_pass=<secret>"),
            ("a: secret = sesame", "a: secret = <secret>"),
            ("{password_file: /a}", "{password_file: /a}"),
            ("a: http://web/@ann", "a: http://web/@ann"),
        ] {
            assert_eq!(hide(line), expected);
        }
    }
}
