//! Verifies and describes a chain once, and remembers that for the same bytes and authorities.
//! Each handshake still checks the server's name and its signature.

use std::{iter, ops::RangeInclusive, sync::Arc};

use heartprobe_http::tls::Verifier;
use heartprobe_verdicts::connection::CertificateChain;
use tokio_rustls::rustls::{
    DigitallySignedStruct, Error, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    pki_types::{CertificateDer, ServerName, UnixTime},
};

use super::{
    description::describe_chain,
    memory::{Digest, Memory},
};

/// The shortest time for which a chain is remembered, s. Each gets up to 255 s more, so that they
/// are not all verified again together.
const REMEMBERED: u64 = 300;

static ACCEPTED: Memory<Arc<AcceptedChain>> = Memory::new();

struct AcceptedChain {
    /// When the result holds, s since the Unix epoch. The clock may also be set back.
    valid: RangeInclusive<u64>,
    description: CertificateChain,
}

/// The verifier of probes.
#[derive(Debug)]
pub struct CachingVerifier(Verifier);

impl CachingVerifier {
    pub const fn new(verifier: Verifier) -> Self {
        Self(verifier)
    }

    /// Describes the certificates of a server that was accepted.
    pub fn describe(&self, sent: &[CertificateDer<'_>]) -> Option<CertificateChain> {
        let now = UnixTime::now();
        match recall(self.digest(sent), now) {
            Some(accepted) => Some(accepted.description.clone()),
            None => describe_chain(&self.0, sent, now),
        }
    }

    fn digest<'a>(&self, sent: impl IntoIterator<Item = &'a CertificateDer<'a>>) -> Digest {
        let trust = self.0.trust_id().to_le_bytes();
        Digest::of(iter::once(&trust[..]).chain(sent.into_iter().map(|der| &der[..])))
    }

    fn remember(&self, digest: Digest, sent: &[CertificateDer<'_>], now: UnixTime) -> Option<()> {
        let description = describe_chain(&self.0, sent, now)?;
        let now = now.as_secs();
        let end = description.expiry?.min(now + REMEMBERED + u64::from(digest.first_byte()));
        let accepted = AcceptedChain { valid: now..=end, description };
        ACCEPTED.put(digest, accepted.into(), |old| *old.valid.end() < now);
        Some(())
    }
}

fn recall(digest: Digest, now: UnixTime) -> Option<Arc<AcceptedChain>> {
    ACCEPTED.get(digest).filter(|accepted| accepted.valid.contains(&now.as_secs()))
}

impl ServerCertVerifier for CachingVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let sent = iter::once(own).chain(intermediates);
        let digest = self.digest(sent.clone());
        if recall(digest, now).is_none() {
            self.0.verify_chain(own, intermediates, now)?;
            self.remember(digest, &sent.cloned().collect::<Vec<_>>(), now);
        }
        self.0.verify_name(own, host)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::{path::Path, time::Duration};

    use heartprobe_http::TlsOptions;
    use tokio_rustls::rustls::pki_types::pem::PemObject as _;

    use super::*;
    use crate::tls::signatures::ALGORITHMS;

    /// A self-signed certificate for 127.0.0.1.
    const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../base/http/src/tests.pem");

    fn verifier(ca: Option<&str>, skips_verification: bool) -> CachingVerifier {
        let ca = ca.map(|file| Path::new(file).to_owned());
        let options = TlsOptions { ca, skips_verification, ..TlsOptions::default() };
        CachingVerifier::new(options.probe_verifier(&ALGORITHMS).unwrap())
    }

    fn at(seconds: u64) -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_secs(seconds))
    }

    fn accepts(verifier: &CachingVerifier, host: &'static str, now: UnixTime) -> bool {
        let own = CertificateDer::from_pem_file(FILE).unwrap();
        verifier.verify_server_cert(&own, &[], &host.try_into().unwrap(), &[], now).is_ok()
    }

    #[test]
    fn result_ends_with_the_certificate_and_after_minutes() {
        let verifier = verifier(Some(FILE), false);
        let sent = [CertificateDer::from_pem_file(FILE).unwrap()];
        let described = verifier.describe(&sent).unwrap().certificates.remove(0);
        let expiry = described.expiry;
        let issue = expiry - described.lifetime.unwrap();
        let is_known = |time| recall(verifier.digest(&sent), at(time)).is_some();

        assert!(accepts(&verifier, "127.0.0.1", at(expiry - 1)));
        assert!(is_known(expiry));
        assert!(!accepts(&verifier, "127.0.0.1", at(expiry + 1)));

        assert!(accepts(&verifier, "127.0.0.1", at(issue)));
        assert!(!accepts(&verifier, "127.0.0.1", at(issue - 1)));
        // Tests with the real time free outdated results.
        assert!(accepts(&verifier, "127.0.0.1", at(expiry - 1000)));
        assert_eq!([expiry - 700, expiry - 400].map(is_known), [true, false]);
    }

    #[test]
    fn result_holds_for_no_other_name_or_settings() {
        let now = UnixTime::now();
        let trusting = verifier(Some(FILE), false);
        assert!(accepts(&trusting, "127.0.0.1", now));
        assert!(accepts(&verifier(None, true), "shop.test", now));
        assert!(!accepts(&trusting, "shop.test", now));
        assert!(!accepts(&verifier(None, false), "127.0.0.1", now));
    }
}
