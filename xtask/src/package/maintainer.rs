//! Takes the Debian package's maintainer from the builder's environment.

use std::{env, process::Command};

use anyhow::{Result, ensure};

use crate::process;

/// Returns `NAME <ADDRESS>` from the variables that Debian's tools read, else from git, else from the account and the host.
pub fn find() -> Result<String> {
    from(|source| {
        let value = match source {
            "user.name" | "user.email" => {
                process::answer(Command::new("git").args(["config", source]))
            }
            "account" => process::answer(Command::new("id").arg("-un")),
            "host" => process::answer(Command::new("uname").arg("-n")),
            variable => env::var(variable).ok(),
        };
        value.filter(|value| !value.trim().is_empty())
    })
}

fn from(value: impl Fn(&str) -> Option<String>) -> Result<String> {
    let first = |sources: &[&str]| sources.iter().find_map(|source| value(source));
    let written = first(&["DEBEMAIL", "EMAIL", "user.email"])
        .or_else(|| Some(format!("{}@{}", value("account")?, value("host")?)))
        .unwrap_or_default();
    // The variables may have both, as `NAME <ADDRESS>`.
    let (beside, address) = written.split_once('<').unwrap_or(("", &written));
    let beside = beside.trim();
    let address = address.trim().trim_end_matches('>');
    let name = value("DEBFULLNAME")
        .or_else(|| (!beside.is_empty()).then(|| beside.to_owned()))
        .or_else(|| first(&["user.name", "account"]))
        .unwrap_or_default();
    let is_plain = |text: &str| !text.is_empty() && !text.contains(['\n', '\r', '<', '>']);
    ensure!(
        is_plain(&name) && is_plain(address) && address.contains('@') && !address.contains(' '),
        "{name:?} with the address {address:?} cannot be the package's maintainer: set DEBFULLNAME and DEBEMAIL"
    );
    Ok(format!("{} <{address}>", name.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(values: &[(&str, &str)]) -> Result<String> {
        from(|source| {
            let mut values = values.iter().chain(&[("account", "ops"), ("host", "ci")]);
            let found = values.find(|(name, _)| *name == source);
            found.map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn variables_win_over_git_and_git_over_the_account() {
        assert_eq!(with(&[]).unwrap(), "ops <ops@ci>");
        let mut values = vec![("user.name", "Git"), ("user.email", "git@example.org")];
        assert_eq!(with(&values).unwrap(), "Git <git@example.org>");
        values.push(("DEBEMAIL", "Team <team@example.org>"));
        assert_eq!(with(&values).unwrap(), "Team <team@example.org>");
        values.push(("DEBFULLNAME", "Network"));
        assert_eq!(with(&values).unwrap(), "Network <team@example.org>");
    }

    #[test]
    fn what_would_break_the_control_file_is_refused() {
        for bad in [("DEBEMAIL", "nobody"), ("DEBFULLNAME", "a\nDepends: b")] {
            let error = with(&[bad]).unwrap_err().to_string();
            assert!(error.ends_with("set DEBFULLNAME and DEBEMAIL"), "{error}");
        }
    }
}
