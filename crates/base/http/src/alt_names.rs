//! The subject alternative names of a certificate (RFC 5280 §4.2.1.6). rustls only matches them as names of servers, with
//! wildcards; `client_allowed_sans` compares them literally.

use std::{net::IpAddr, str};

use tokio_rustls::rustls::pki_types::DnsName;

use crate::x509;

/// The tags of DER.
const EMAIL: u8 = 0x81;
const DNS: u8 = 0x82;
const URI: u8 = 0x86;
const IP: u8 = 0x87;

/// The identifier of the extension, 2.5.29.17.
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 0x1d, 0x11];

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

    fn decode((tag, value): (u8, &[u8])) -> Option<Self> {
        let text = || str::from_utf8(value).ok().map(str::to_owned);
        match tag {
            DNS => Some(Self::Dns(text()?.to_ascii_lowercase())),
            EMAIL => text().map(Self::Email),
            URI => text().map(Self::Uri),
            IP => {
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
    let names = x509::extension(der, SUBJECT_ALT_NAME).into_iter().flatten();
    names.filter_map(AltName::decode)
}

/// Returns the first DNS name of a certificate.
pub fn first_dns_name(der: &[u8]) -> Option<String> {
    of_certificate(der).find_map(|name| match name {
        AltName::Dns(name) => Some(name),
        _ => None,
    })
}
