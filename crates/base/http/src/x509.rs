//! Fields of a certificate (RFC 5280 §4.1) that rustls does not show.

use std::iter;

use jiff::{civil::DateTime, tz::Offset};
use ring::digest::{SHA256, digest};
use tokio_rustls::rustls::pki_types::alg_id;

/// The tags of DER.
const OCTET_STRING: u8 = 0x04;
const OBJECT_IDENTIFIER: u8 = 0x06;
const UTC_TIME: u8 = 0x17;
const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const EXTENSIONS: u8 = 0xa3;

/// The identifiers of the extended key usage, 2.5.29.37, and of its purposes `serverAuth` and `anyExtendedKeyUsage`.
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 0x25];
const SERVER_PURPOSES: [&[u8]; 2] = [&[0x2b, 6, 1, 5, 5, 7, 3, 1], &[0x55, 0x1d, 0x25, 0]];

/// The identifiers of the common name, 2.5.4.3, and of the organisation, 2.5.4.10.
const COMMON_NAME: &[u8] = &[0x55, 4, 3];
const ORGANISATION: &[u8] = &[0x55, 4, 10];

/// The modulus of the shortest RSA key that rustls verifies, bytes.
const MIN_MODULUS: usize = 256;

/// Returns the start of a certificate's validity, s since the Unix epoch.
pub fn not_before(der: &[u8]) -> Option<u64> {
    validity(der, 0)
}

/// Returns the end of a certificate's validity, s since the Unix epoch.
pub fn not_after(der: &[u8]) -> Option<u64> {
    validity(der, 1)
}

fn validity(der: &[u8], position: usize) -> Option<u64> {
    // The signature's algorithm and the issuer precede it.
    let (tag, time) = elements(sequence(der, 2)?).nth(position)?;
    let century: &[u8] = match (tag, time.first()?) {
        (UTC_TIME, b'5'..) => b"19",
        (UTC_TIME, _) => b"20",
        _ => b"",
    };
    let time = DateTime::strptime("%Y%m%d%H%M%SZ", [century, time].concat()).ok()?;
    // Not by a timestamp: those end a day before 9999-12-31, which stands for "never".
    let epoch = Offset::UTC.to_datetime(jiff::Timestamp::UNIX_EPOCH);
    time.duration_since(epoch).as_secs().try_into().ok()
}

/// Returns the first eight bytes of a certificate's SHA-256 fingerprint.
pub fn fingerprint(der: &[u8]) -> u64 {
    let hash = digest(&SHA256, der);
    u64::from_be_bytes(std::array::from_fn(|at| hash.as_ref()[at]))
}

/// Returns the common name of a certificate's subject, or else its organisation. The server chooses this text.
pub fn subject(der: &[u8]) -> Option<String> {
    let name = sequence(der, 3)?;
    attribute(name, COMMON_NAME).or_else(|| attribute(name, ORGANISATION))
}

/// Returns the common name of a certificate's issuer. Its organisation precedes a name that does not say who it is, such as `R11`.
pub fn issuer(der: &[u8]) -> Option<String> {
    let name = sequence(der, 1)?;
    match (attribute(name, ORGANISATION), attribute(name, COMMON_NAME)) {
        (Some(owner), Some(name)) if !name.contains(owner.split(' ').next()?) => {
            Some(format!("{owner} {name}"))
        }
        (owner, name) => name.or(owner),
    }
}

/// Returns the encoded name of a certificate's subject.
pub fn raw_subject(der: &[u8]) -> &[u8] {
    sequence(der, 3).unwrap_or_default()
}

/// Returns the encoded name of a certificate's issuer.
pub fn raw_issuer(der: &[u8]) -> &[u8] {
    sequence(der, 1).unwrap_or_default()
}

/// Returns the encoded public key of a certificate.
pub fn raw_key(der: &[u8]) -> &[u8] {
    sequence(der, 4).unwrap_or_default()
}

fn attribute(name: &[u8], identifier: &[u8]) -> Option<String> {
    let mut attributes = elements(name).flat_map(|(_, set)| elements(set));
    attributes.find_map(|(_, attribute)| {
        let mut parts = elements(attribute);
        parts.next().filter(|first| *first == (OBJECT_IDENTIFIER, identifier))?;
        Some(String::from_utf8_lossy(parts.next()?.1).into_owned())
    })
}

/// Returns whether a certificate has version 1, or an RSA key of less than 2,048 bits. rustls verifies neither.
pub fn is_outdated(der: &[u8]) -> bool {
    let is_version_1 = fields(der).next().is_some_and(|(tag, _)| tag != VERSION);
    is_version_1 || rsa_modulus(der).is_some_and(|modulus| modulus.len() < MIN_MODULUS)
}

fn rsa_modulus(der: &[u8]) -> Option<&[u8]> {
    let mut key = elements(sequence(der, 4)?);
    key.next().filter(|(_, algorithm)| *algorithm == alg_id::RSA_ENCRYPTION.as_ref())?;
    // A bit string begins with the number of its unused bits.
    first_content(first_content(key.next()?.1.get(1..)?)?)
}

/// Returns whether the extended key usage of a certificate, if it has one, allows a server to use it.
pub fn is_for_servers(der: &[u8]) -> bool {
    extension(der, EXTENDED_KEY_USAGE)
        .is_none_or(|mut purposes| purposes.any(|(_, purpose)| SERVER_PURPOSES.contains(&purpose)))
}

/// Returns the items of an extension that is a list; `None` if the certificate does not have the extension.
pub fn extension<'a>(
    der: &'a [u8],
    identifier: &[u8],
) -> Option<impl Iterator<Item = (u8, &'a [u8])> + use<'a>> {
    let (_, extensions) = fields(der).find(|(tag, _)| *tag == EXTENSIONS)?;
    let (_, extension) = elements(first_content(extensions)?).find(|(_, extension)| {
        elements(extension).next() == Some((OBJECT_IDENTIFIER, identifier))
    })?;
    let value = elements(extension).find(|(tag, _)| *tag == OCTET_STRING);
    let items = value.and_then(|(_, value)| first_content(value));
    Some(elements(items.unwrap_or_default()))
}

/// Returns the signed fields of a certificate.
fn fields(der: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    let signed = first_content(der).and_then(first_content);
    elements(signed.unwrap_or_default())
}

/// Returns one of the fields that are sequences: algorithm, issuer, validity, subject and key.
fn sequence(der: &[u8], position: usize) -> Option<&[u8]> {
    let mut sequences = fields(der).filter(|(tag, _)| *tag == SEQUENCE);
    sequences.nth(position).map(|(_, content)| content)
}

fn first_content(der: &[u8]) -> Option<&[u8]> {
    elements(der).next().map(|(_, content)| content)
}

/// Returns tag and content of consecutive DER elements, up to the first malformed one. rustls accepts no certificate of 64 KiB.
fn elements(mut der: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate(tag: u8, time: &str) -> Vec<u8> {
        let element = |tag, content: &[u8]| [&[tag, content.len() as u8], content].concat();
        let validity = [element(UTC_TIME, b"200101000000Z"), element(tag, time.as_bytes())];
        let version = element(0xa0, &[2, 1, 2]);
        let serial = element(2, &[7]);
        let empty = element(SEQUENCE, &[]);
        let signed = [version, serial, empty.clone(), empty, element(SEQUENCE, &validity.concat())];
        element(SEQUENCE, &element(SEQUENCE, &signed.concat()))
    }

    #[test]
    fn expiry_is_read_in_both_notations() {
        for (tag, time, expected) in [
            (UTC_TIME, "491231235959Z", Some(2_524_607_999)),
            (UTC_TIME, "990101000000Z", Some(915_148_800)),
            (0x18, "20500101000000Z", Some(2_524_608_000)),
            (0x18, "99991231235959Z", Some(253_402_300_799)),
            (UTC_TIME, "491331235959Z", None),
            (UTC_TIME, "", None),
        ] {
            assert_eq!(not_after(&certificate(tag, time)), expected, "{time}");
        }
    }
}
