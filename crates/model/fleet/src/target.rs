//! A target: its name and its address.

use std::{
    borrow::Cow,
    fmt,
    net::{IpAddr, SocketAddr},
};

use heartprobe_values::host_name;
use probe_common::{index::ClassIndex, wire::REFLECTOR_PORT};

use super::TargetAddress;

/// An address and port that is probed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    /// Its name.
    pub name: Name,
    /// Its address; `None` until its name is resolved.
    pub address: Option<TargetAddress>,
    /// Its own labels: the number of a set in [`Fleet::labels`](super::Fleet::labels), starting at 1; 0: none.
    pub labels: u32,
    /// Index into [`Fleet::classes`](super::Fleet::classes).
    pub class: ClassIndex,
    /// What added it.
    pub origin: Origin,
}

/// What added a target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Origin {
    /// The configuration.
    #[default]
    Configured,
    /// A file of targets.
    Listed,
    /// An adopted service.
    Adopted,
}

// There can be a million of them.
const _: () = assert!(size_of::<Option<Target>>() == 56);

/// The name of a target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Name {
    /// The target is named by its address.
    #[default]
    Address,
    /// A name that is only a label, and is not resolved.
    Given(Box<str>),
    /// A DNS name as written, with the port unless that is the default.
    Dns(Box<str>),
    /// A name of its own, in addition to a DNS name.
    Alias(Box<Alias>),
}

/// A target with a DNS name and another name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alias {
    /// Its name.
    pub name: Box<str>,
    /// The DNS name that leads to it.
    pub host: Box<str>,
    /// Its UDP port.
    pub port: u16,
}

impl Name {
    /// Returns its text; `None` if it is an address.
    #[inline]
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Address => None,
            Self::Given(text) | Self::Dns(text) => Some(text),
            Self::Alias(alias) => Some(&alias.name),
        }
    }
}

impl Target {
    /// Returns the DNS name, if it has one.
    pub fn host_name(&self) -> Option<&str> {
        match &self.name {
            Name::Address | Name::Given(_) => None,
            Name::Dns(text) => Some(text.split_once(':').map_or(text, |(host, _)| host)),
            Name::Alias(alias) => Some(&alias.host),
        }
    }

    /// Returns the name of the host, without port and trailing dot.
    pub fn host(&self) -> Cow<'_, str> {
        let host = match &self.name {
            Name::Address => {
                return self.address.map_or("".into(), |at| at.ip().to_string().into());
            }
            Name::Given(text) => match text.parse::<SocketAddr>() {
                Ok(at) => return at.ip().to_string().into(),
                Err(_) => text,
            },
            Name::Dns(_) => self.host_name().unwrap_or_default(),
            Name::Alias(alias) => &alias.name,
        };
        host.trim_end_matches('.').into()
    }

    /// Moves it to the current address of its DNS name.
    pub(super) fn move_to(&mut self, ip: IpAddr) {
        self.address = Some((ip, self.port()).into());
    }

    /// Returns its port, which is known before its address.
    fn port(&self) -> u16 {
        match (&self.name, self.address) {
            (_, Some(at)) => at.port(),
            (Name::Alias(alias), _) => alias.port,
            (name, None) => name
                .text()
                .and_then(|text| text.rsplit_once(':')?.1.parse().ok())
                .unwrap_or(REFLECTOR_PORT),
        }
    }

    /// Returns what is probed, whatever its name is: a DNS name or an address, with the port only if it is not the default one.
    pub fn endpoint(&self) -> String {
        let Some(host) = self.host_name() else {
            let unnamed = Self { address: self.address, ..Self::default() };
            return unnamed.label().to_string();
        };
        let host = host_name::normalize(host);
        match self.port() {
            REFLECTOR_PORT => host.into(),
            port => format!("{host}:{port}"),
        }
    }

    /// Returns the value of the `target` label.
    #[inline]
    pub fn label(&self) -> Label<'_> {
        match (self.name.text(), self.address) {
            (Some(name), _) => Label::Written(name),
            (None, Some(at)) if at.port() == REFLECTOR_PORT => Label::Ip(at.ip()),
            (None, Some(at)) => Label::Socket(at),
            (None, None) => Label::Written(""),
        }
    }
}

/// The `target` label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label<'a> {
    /// As configured.
    Written(&'a str),
    /// Its address, with the default port.
    Ip(IpAddr),
    /// Its address and port.
    Socket(TargetAddress),
}

impl Label<'_> {
    /// Passes its text to `read`. For IPv4 that is several times faster than the standard library's
    /// `Display`, which would take much of the time of a large plan or save.
    #[inline]
    pub fn with_text<T>(self, read: impl FnOnce(&str) -> T) -> T {
        match self {
            Self::Written(name) => read(name),
            Self::Ip(IpAddr::V4(ip)) => {
                let mut text = [b'.'; 16];
                let mut end = 0;
                for octet in ip.octets() {
                    let digits = [octet / 100, octet / 10 % 10, octet % 10];
                    for digit in &digits[usize::from(octet < 100) + usize::from(octet < 10)..] {
                        text[end] = b'0' + digit;
                        end += 1;
                    }
                    end += 1;
                }
                read(str::from_utf8(&text[..end - 1]).unwrap_or_default())
            }
            Self::Ip(ip) => read(&ip.to_string()),
            Self::Socket(at) => read(&at.to_string()),
        }
    }
}

impl fmt::Display for Label<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Written(name) => name.fmt(f),
            Self::Ip(_) => self.with_text(|text| f.pad(text)),
            Self::Socket(at) => at.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_of_an_address_is_its_usual_text() {
        for octet in 0..=u8::MAX {
            for ip in [[octet; 4], [10, 0, octet, 99]].map(IpAddr::from) {
                assert_eq!(Label::Ip(ip).to_string(), ip.to_string());
            }
        }
    }

    #[test]
    fn target_has_label_and_address() {
        let alias = Alias { name: "db".into(), host: "db-7.example.org".into(), port: 4863 };
        let at = |name, address: &str| Target {
            name,
            address: address.parse().ok(),
            ..Target::default()
        };
        for (target, host_name, host, label, port) in [
            (at(Name::Address, "192.0.2.1:4862"), None, "192.0.2.1", "192.0.2.1", 4862),
            (at(Name::Address, "192.0.2.1:7"), None, "192.0.2.1", "192.0.2.1:7", 7),
            (at(Name::Given("web-1".into()), "192.0.2.1:7"), None, "web-1", "web-1", 7),
            (
                at(Name::Given("[2001:0DB8::1]:7".into()), "[2001:db8::1]:7"),
                None,
                "2001:db8::1",
                "[2001:0DB8::1]:7",
                7,
            ),
            (
                at(Name::Dns("a.example.".into()), ""),
                Some("a.example."),
                "a.example",
                "a.example.",
                4862,
            ),
            (
                at(Name::Dns("a.example:7".into()), ""),
                Some("a.example"),
                "a.example",
                "a.example:7",
                7,
            ),
            (at(Name::Alias(alias.into()), ""), Some("db-7.example.org"), "db", "db", 4863),
        ] {
            assert_eq!(target.host_name(), host_name);
            assert_eq!(target.host(), host);
            assert_eq!(target.label().to_string(), label);
            assert_eq!(target.port(), port);
        }
    }
}
