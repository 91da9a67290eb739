//! The subject alternative names of a certificate (RFC 5280 §4.2.1.6). rustls only matches them as names of servers, with
//! wildcards; `client_allowed_sans` compares them literally.

use std::{iter, net::IpAddr, str};

use tokio_rustls::rustls::pki_types::DnsName;

/// The tags of DER.
const OCTET_STRING: u8 = 0x04;
const OBJECT_IDENTIFIER: u8 = 0x06;
const EXTENSIONS: u8 = 0xa3;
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
    elements(encoded_names(der).unwrap_or_default()).filter_map(AltName::decode)
}

fn encoded_names(der: &[u8]) -> Option<&[u8]> {
    let signed = first_content(first_content(der)?)?;
    let (_, extensions) = elements(signed).find(|(tag, _)| *tag == EXTENSIONS)?;
    let (_, extension) = elements(first_content(extensions)?).find(|(_, extension)| {
        elements(extension).next() == Some((OBJECT_IDENTIFIER, SUBJECT_ALT_NAME))
    })?;
    let (_, value) = elements(extension).find(|(tag, _)| *tag == OCTET_STRING)?;
    first_content(value)
}

pub fn first_content(der: &[u8]) -> Option<&[u8]> {
    elements(der).next().map(|(_, content)| content)
}

/// Returns tag and content of consecutive DER elements, up to the first malformed one. rustls accepts no certificate of 64 KiB.
pub fn elements(mut der: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    iter::from_fn(move || {
        let (tag, length, rest) = match der {
            [tag, length @ 0..=0x7f, rest @ ..] | [tag, 0x81, length, rest @ ..] => {
                (*tag, u16::from(*length), rest)
            }
            [tag, 0x82, high, low, rest @ ..] => (*tag, u16::from_be_bytes([*high, *low]), rest),
            _ => return None,
        };
        let (content, rest) = rest.split_at_checked(length.into())?;
        der = rest;
        Some((tag, content))
    })
}
