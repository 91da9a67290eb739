//! Links from the page to other programs, such as Alertmanager.

use std::str::FromStr;

use serde::Serialize;

/// A link. In its URL `{group}` and `{target}` stand for the host that the page shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ExternalLink {
    /// What the page calls it.
    name: String,
    /// Where it leads.
    url: String,
}

impl FromStr for ExternalLink {
    type Err = &'static str;

    /// Reads `NAME=URL`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, url) = text.split_once('=').ok_or("expected NAME=URL")?;
        let is_web = ["https://", "http://"].iter().any(|scheme| url.starts_with(scheme));
        if name.is_empty() || !is_web {
            return Err("expected NAME=URL, with a URL that begins with https:// or http://");
        }
        Ok(Self { name: name.to_owned(), url: url.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_to_web_pages_are_accepted() {
        let link: ExternalLink = "Silence=https://a.example.org/?b={group}".parse().unwrap();
        assert_eq!((&*link.name, &*link.url), ("Silence", "https://a.example.org/?b={group}"));
        for wrong in
            ["https://a.example.org/", "=https://a.example.org/", "Run=javascript:alert(1)"]
        {
            assert!(wrong.parse::<ExternalLink>().is_err(), "{wrong}");
        }
    }
}
