//! Fields of a certificate (RFC 5280 §4.1) that rustls does not show.
//!
//! They are parsed by `x509-parser`, because `x509-cert` refuses dates before 1970, which devices
//! without a clock put into their certificates.

use ring::digest::{SHA256, SHA384, SHA512, digest};
use x509_parser::{
    asn1_rs::{Any, FromDer as _},
    certificate::X509Certificate,
    oid_registry as oids,
    public_key::PublicKey,
    signature_algorithm::RsaSsaPssParams,
    time::ASN1Time,
    x509::{AttributeTypeAndValue, X509Name, X509Version},
};

/// The modulus of the shortest RSA key that rustls verifies, bytes.
const MIN_MODULUS: usize = 256;

pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der).ok().map(|(_, certificate)| certificate)
}

/// The fields that place a certificate in a chain.
#[derive(Clone, Copy, Debug)]
pub struct Outline<'a> {
    /// The encoded name of its subject, as rustls has it for a root.
    pub subject: &'a [u8],
    /// The encoded name of its issuer.
    pub issuer: &'a [u8],
    /// Its encoded public key.
    pub key: &'a [u8],
    /// The start of its validity, s since the Unix epoch.
    pub not_before: u64,
    /// The end of its validity, s since the Unix epoch.
    pub not_after: u64,
}

impl<'a> Outline<'a> {
    /// Returns `None` if the certificate is malformed.
    pub fn of(der: &'a [u8]) -> Option<Self> {
        let fields = parse(der)?.tbs_certificate;
        let content = |name: &X509Name<'a>| Some(Any::from_der(name.as_raw()).ok()?.1.data);
        let seconds = |time: ASN1Time| time.timestamp().max(0) as u64;
        Some(Self {
            subject: content(&fields.subject)?,
            issuer: content(&fields.issuer)?,
            key: fields.subject_pki.raw,
            not_before: seconds(fields.validity.not_before),
            not_after: seconds(fields.validity.not_after),
        })
    }
}

/// Returns the first eight bytes of a certificate's SHA-256 fingerprint.
pub fn fingerprint(der: &[u8]) -> u64 {
    let hash = digest(&SHA256, der);
    u64::from_be_bytes(std::array::from_fn(|at| hash.as_ref()[at]))
}

/// Returns the common name of a certificate's subject, or else its organisation. The server chooses this text.
pub fn subject(der: &[u8]) -> Option<String> {
    let name = parse(der)?.tbs_certificate.subject;
    name.iter_common_name().chain(name.iter_organization()).next().map(text)
}

/// Returns the common name of a certificate's issuer. Its organisation precedes a name that does not say who it is, such as `R11`.
pub fn issuer(der: &[u8]) -> Option<String> {
    let name = parse(der)?.tbs_certificate.issuer;
    let owner = name.iter_organization().next().map(text);
    let name = name.iter_common_name().next().map(text);
    match (owner, name) {
        (Some(owner), Some(name)) if !name.contains(owner.split(' ').next()?) => {
            Some(format!("{owner} {name}"))
        }
        (owner, name) => name.or(owner),
    }
}

fn text(attribute: &AttributeTypeAndValue<'_>) -> String {
    String::from_utf8_lossy(attribute.as_slice()).into_owned()
}

/// Returns whether a certificate has version 1, or an RSA key of less than 2,048 bits. rustls verifies neither.
pub fn is_outdated(der: &[u8]) -> bool {
    parse(der).is_some_and(|certificate| {
        let key = certificate.public_key().parsed();
        certificate.version == X509Version::V1
            || matches!(key, Ok(PublicKey::RSA(key)) if key.modulus.len() < MIN_MODULUS)
    })
}

/// Returns whether the extended key usage of a certificate, if it has one, allows a server to use it.
pub fn is_for_servers(der: &[u8]) -> bool {
    parse(der).is_some_and(|certificate| {
        certificate
            .extended_key_usage()
            .is_ok_and(|usage| usage.is_none_or(|usage| usage.value.server_auth || usage.value.any))
    })
}

/// Returns the hash of a certificate for channel binding (RFC 5929 §4.1), which uses the hash
/// function of its signature, but SHA-256 in place of SHA-1. Ed25519 has none.
pub fn end_point_hash(der: &[u8]) -> Option<Vec<u8>> {
    let signature = parse(der)?.signature_algorithm;
    let pss = signature.parameters().and_then(|any| RsaSsaPssParams::try_from(any).ok());
    let id = pss.as_ref().map_or(&signature.algorithm, RsaSsaPssParams::hash_algorithm_oid);
    let known = [
        (&SHA256, oids::OID_HASH_SHA1),
        (&SHA256, oids::OID_PKCS1_SHA1WITHRSA),
        (&SHA256, oids::OID_NIST_HASH_SHA256),
        (&SHA256, oids::OID_PKCS1_SHA256WITHRSA),
        (&SHA256, oids::OID_SIG_ECDSA_WITH_SHA256),
        (&SHA384, oids::OID_NIST_HASH_SHA384),
        (&SHA384, oids::OID_PKCS1_SHA384WITHRSA),
        (&SHA384, oids::OID_SIG_ECDSA_WITH_SHA384),
        (&SHA512, oids::OID_NIST_HASH_SHA512),
        (&SHA512, oids::OID_PKCS1_SHA512WITHRSA),
        (&SHA512, oids::OID_SIG_ECDSA_WITH_SHA512),
    ];
    let (hash, _) = known.iter().find(|(_, known)| known == id)?;
    Some(digest(hash, der).as_ref().to_vec())
}

#[cfg(test)]
mod tests {
    use tokio_rustls::rustls::pki_types::{CertificateDer, pem::PemObject as _};

    use super::*;

    /// Certificates that OpenSSL has made. The line above each says what is unusual about it.
    const UNUSUAL: &[u8] = include_bytes!("x509_tests.pem");

    #[test]
    fn unusual_certificates_are_read() {
        // The subject, whether it is outdated, and the length of the hash for channel binding.
        let expected = [
            ("v1", true, Some(32)),
            ("small", true, Some(32)),
            ("pss", false, Some(48)),
            ("ec512", false, Some(64)),
            ("ed", false, None),
            ("longserial", false, Some(32)),
            ("ancient", false, Some(32)),
        ];
        let all: Vec<_> = CertificateDer::pem_slice_iter(UNUSUAL).map(Result::unwrap).collect();
        assert_eq!(all.len(), expected.len());
        for (der, (name, outdated, hash)) in all.iter().zip(expected) {
            assert_eq!(subject(der).as_deref(), Some(name));
            assert_eq!(is_outdated(der), outdated, "{name}");
            assert_eq!(end_point_hash(der).map(|hash| hash.len()), hash, "{name}");
            assert!(is_for_servers(der) && Outline::of(der).is_some(), "{name}");
            assert!(Outline::of(&der[..der.len() - 1]).is_none(), "{name}");
        }
        let ancient = Outline::of(&all[6]).unwrap();
        assert_eq!([ancient.not_before, ancient.not_after], [0, 253_402_300_799]);
    }
}
