//! The subject alternative names of a certificate (RFC 5280 §4.2.1.6). rustls only matches them as names of servers, with
//! wildcards; `client_allowed_sans` compares them literally.

use std::net::IpAddr;

use tokio_rustls::rustls::pki_types::DnsName;
use x509_parser::extensions::GeneralName;

use crate::x509;

/// One name, in a form that can be compared.
#[derive(Debug, PartialEq, Eq)]
pub enum AltName {
    /// In lower case. A `*` stands only for itself.
    Dns(String),
    /// An IP address.
    Ip(IpAddr),
    /// An email address.
    Email(String),
    /// A URI, such as a SPIFFE ID.
    Uri(String),
}

impl AltName {
    /// Reads a name from the configuration; `None` if no certificate can have it.
    pub fn parse(text: &str) -> Option<Self> {
        if let Ok(ip) = text.parse() {
            Some(Self::Ip(ip))
        } else if text.contains("://") || text.starts_with("urn:") {
            Some(Self::Uri(text.to_owned()))
        } else if text.contains('@') {
            Some(Self::Email(text.to_owned()))
        } else {
            DnsName::try_from(text.strip_prefix("*.").unwrap_or(text)).ok()?;
            Some(Self::Dns(text.trim_end_matches('.').to_ascii_lowercase()))
        }
    }

    fn decode(name: &GeneralName<'_>) -> Option<Self> {
        match *name {
            GeneralName::DNSName(name) => Some(Self::Dns(name.to_ascii_lowercase())),
            GeneralName::RFC822Name(address) => Some(Self::Email(address.to_owned())),
            GeneralName::URI(uri) => Some(Self::Uri(uri.to_owned())),
            GeneralName::IPAddress(value) => {
                let v4 = <[u8; 4]>::try_from(value).map(IpAddr::from);
                let ip = v4.or_else(|_| <[u8; 16]>::try_from(value).map(IpAddr::from));
                ip.ok().map(Self::Ip)
            }
            _ => None,
        }
    }
}

/// Returns the names of a certificate that rustls has verified.
pub fn of_certificate(der: &[u8]) -> impl Iterator<Item = AltName> {
    let names = x509::parse(der).and_then(|certificate| {
        let names = &certificate.subject_alternative_name().ok()??.value.general_names;
        Some(names.iter().filter_map(AltName::decode).collect::<Vec<_>>())
    });
    names.into_iter().flatten()
}

/// Returns the first DNS name of a certificate.
pub fn first_dns_name(der: &[u8]) -> Option<String> {
    of_certificate(der).find_map(|name| match name {
        AltName::Dns(name) => Some(name),
        _ => None,
    })
}
