//! The names of a server, which tell its own pages from those of DNS rebinding.
//!
//! A web page can point its own name at any address. The browser then treats this server as the
//! page's origin, and only the header `Host` shows the difference.

use std::net::{Ipv4Addr, Ipv6Addr};

use axum::http::{HeaderMap, Uri, header, uri::Authority};

/// The names that no stranger controls.
#[derive(Clone, Debug)]
pub struct ServerNames(Vec<String>);

impl ServerNames {
    /// Returns `localhost`, the name of the machine, and the name in the URL that people use.
    pub fn new(machine: &str, external_url: Option<&str>) -> Self {
        let url = external_url.and_then(|url| url.parse::<Uri>().ok());
        let mut names = vec!["localhost", machine];
        names.extend(url.as_ref().and_then(Uri::host));
        Self(names.into_iter().map(normalized).collect())
    }

    /// Returns whether a request is for one of these names, or for an address.
    pub(crate) fn has_host_of(&self, headers: &HeaderMap) -> bool {
        // Health checks may send no name, but browsers always do.
        let Some(host) = headers.get(header::HOST).filter(|host| !host.is_empty()) else {
            return true;
        };
        let Ok(authority) = Authority::try_from(host.as_bytes()) else {
            return false;
        };
        let host = authority.host();
        is_address(host) || self.0.contains(&normalized(host))
    }
}

fn normalized(name: &str) -> String {
    name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase()
}

fn is_address(host: &str) -> bool {
    match host.strip_circumfix('[', ']') {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => host.parse::<Ipv4Addr>().is_ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_and_own_names_are_known() {
        let names = ServerNames::new("Mon-1", Some("https://hp.example.org:8443/hp"));
        let is_known = |host: &str| {
            names.has_host_of(&HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]))
        };
        for host in ["192.0.2.1", "[::1]:9862", "localhost:80", "mon-1.", "HP.example.org", ""] {
            assert!(is_known(host), "{host}");
        }
        for host in ["rebound.example", "mon-1.example", "localhost.example", "192.0.2.1.example"] {
            assert!(!is_known(host), "{host}");
        }
        assert!(!is_known("no name"));
        assert!(names.has_host_of(&HeaderMap::new()));
    }
}
