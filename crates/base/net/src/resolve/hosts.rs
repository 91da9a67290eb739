//! `/etc/hosts`, see hosts(5).

use std::{collections::HashMap, net::IpAddr};

/// Addresses by name and alias, in lower case.
#[derive(Debug, Default)]
pub struct HostsFile(HashMap<Box<str>, Vec<IpAddr>>);

impl HostsFile {
    /// Reads the text of the file. Lines that make no sense are skipped, as the C library does.
    pub fn parse(text: &str) -> Self {
        let mut hosts: HashMap<Box<str>, Vec<IpAddr>> = HashMap::new();
        for line in text.lines() {
            let line = line.split('#').next().unwrap_or_default();
            let mut words = line.split_whitespace();
            let Some(Ok(address)) = words.next().map(str::parse) else {
                continue;
            };
            for name in words {
                let addresses = hosts.entry(key(name)).or_default();
                if !addresses.contains(&address) {
                    addresses.push(address);
                }
            }
        }
        Self(hosts)
    }

    /// Returns the addresses of a name, if the file has it.
    pub fn get(&self, name: &str) -> Option<&[IpAddr]> {
        self.0.get(&key(name)).map(Vec::as_slice)
    }
}

fn key(name: &str) -> Box<str> {
    let name = name.strip_suffix('.').unwrap_or(name);
    name.to_ascii_lowercase().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_aliases_have_all_their_addresses() {
        let hosts = HostsFile::parse(
            "# static\n\
             192.0.2.1\tweb_1.example.org  Web-1 # rack 3\n\
             2001:db8::1 web-1\n\
             not-an-address web-2\n\
             192.0.2.3\n",
        );
        let v4: IpAddr = "192.0.2.1".parse().unwrap();
        let v6: IpAddr = "2001:db8::1".parse().unwrap();
        assert_eq!(hosts.get("web_1.example.org"), Some(&[v4][..]));
        assert_eq!(hosts.get("WEB-1."), Some(&[v4, v6][..]));
        assert_eq!(hosts.get("web-2"), None);
        assert_eq!(hosts.get("rack"), None);
    }
}
