//! TLS of the client.

use std::{path::PathBuf, sync::Arc};

use anyhow::Context as _;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, OtherError, SignatureScheme,
    client::{
        ResolvesClientCert,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{
        CryptoProvider, WebPkiSupportedAlgorithms, ring::kx_group, verify_tls12_signature,
        verify_tls13_signature,
    },
    pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime},
    server::ParsedCertificate,
    sign::CertifiedKey,
};

pub use crate::authorities::{ExpiredRoot, LoneCertificate, NeededCertificate};
use crate::{
    authorities::Authorities,
    certificates::{cryptography, read_certificates, read_identity},
    followed::Followed,
    issuers::Chain,
    x509,
};

/// Signatures that ring cannot verify. They are offered only where nothing is verified.
const UNVERIFIED_SCHEMES: [SignatureScheme; 2] =
    [SignatureScheme::ECDSA_NISTP521_SHA512, SignatureScheme::RSA_PKCS1_SHA1];

type ChainAlgorithms = &'static [&'static dyn SignatureVerificationAlgorithm];

/// Returns the algorithms whose signatures can be verified.
pub fn signature_algorithms() -> WebPkiSupportedAlgorithms {
    cryptography().signature_verification_algorithms
}

/// How connections by TLS are made. Files have the PEM format.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// Certificates of the authorities that servers are trusted by; `None`: those of the system.
    pub ca: Option<PathBuf>,
    /// The certificate and the private key that prove to servers who this is.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The name that the server's certificate must have; `None`: the host of the URL.
    pub server_name: Option<String>,
    /// Whether any certificate is accepted.
    pub skips_verification: bool,
}

impl TlsOptions {
    /// Reads the files.
    pub(super) fn load(&self) -> anyhow::Result<ClientConfig> {
        self.config(self.verifier()?)
    }

    /// Returns a configuration for a client that makes no such connection, without reading any file.
    pub(super) fn unused() -> anyhow::Result<ClientConfig> {
        let nobody = Trust::File(Followed::fixed(Authorities::new(Vec::new())));
        Self::default().config(Arc::new(Verifier::new(nobody, None)))
    }

    /// Reads the authorities.
    pub fn verifier(&self) -> anyhow::Result<Arc<Verifier>> {
        self.read_verifier().map(Arc::new)
    }

    /// Reads the authorities for a probe, which must fail when the server's clients do. Other
    /// connections outlast their root, so that its expiry does not also stop the page about it.
    /// The signatures of certificates are verified by `chain_algorithms`.
    pub fn probe_verifier(&self, chain_algorithms: ChainAlgorithms) -> anyhow::Result<Verifier> {
        Ok(Verifier { checks_root: true, chain_algorithms, ..self.read_verifier()? })
    }

    fn read_verifier(&self) -> anyhow::Result<Verifier> {
        let authorities = self.ca.clone().map(|file| {
            Followed::read(vec![file.clone()], move || {
                read_certificates(&file).map(Authorities::new)
            })
        });
        let trust = match authorities.transpose()? {
            _ if self.skips_verification => Trust::Anyone,
            Some(authorities) => Trust::File(authorities),
            None => {
                // Read now, so that no handshake waits for the disk.
                Authorities::system();
                Trust::System
            }
        };
        let name = self.server_name.clone().map(ServerName::try_from);
        let name = name.transpose().context("server_name is not a DNS name or an address")?;
        Ok(Verifier::new(trust, name))
    }

    /// Reads the identity.
    pub fn config(&self, verifier: Arc<Verifier>) -> anyhow::Result<ClientConfig> {
        self.config_with(cryptography(), verifier)
    }

    /// Reads the identity for a probe. Like a browser, that begins with a key for X25519. rustls
    /// begins with P-384, which doubles the cost of a handshake, and makes many servers ask again.
    pub fn probe_config(
        &self,
        verifier: Arc<dyn ServerCertVerifier>,
    ) -> anyhow::Result<ClientConfig> {
        let mut provider = Arc::unwrap_or_clone(cryptography());
        provider.kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
        self.config_with(provider.into(), verifier)
    }

    fn config_with(
        &self,
        provider: Arc<CryptoProvider>,
        verifier: Arc<dyn ServerCertVerifier>,
    ) -> anyhow::Result<ClientConfig> {
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let Some((certificate, key)) = self.identity.clone() else {
            return Ok(config.with_no_client_auth());
        };
        let identity = Followed::read(vec![certificate.clone(), key.clone()], move || {
            let (chain, secret) = read_identity(&certificate, &key)?;
            CertifiedKey::from_der(chain, secret, &cryptography()).with_context(|| {
                let certificate = certificate.display();
                let key = key.display();
                format!("{key} is not the key of {certificate}")
            })
        })?;
        Ok(config.with_client_cert_resolver(Arc::new(identity)))
    }
}

impl ResolvesClientCert for Followed<CertifiedKey> {
    fn resolve(
        &self,
        _issuers: &[&[u8]],
        _schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        Some(self.get())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// A certificate that rustls cannot verify.
#[derive(Debug, thiserror::Error)]
#[error(
    "it has X.509 version 1 or an RSA key below 2,048 bits; replace it, or set insecure_skip_verify"
)]
pub struct OutdatedCertificate;

/// Which servers are accepted.
#[derive(Debug)]
enum Trust {
    /// The handshake's signature is not checked either: it only proves the possession of a certificate that anyone could have made.
    Anyone,
    System,
    File(Followed<Authorities>),
}

/// Verifies servers as rustls does, but for a configured name, or not at all.
#[derive(Debug)]
pub struct Verifier {
    trust: Trust,
    /// Whether the dates of the root count.
    checks_root: bool,
    name: Option<ServerName<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
    chain_algorithms: ChainAlgorithms,
}

impl Verifier {
    fn new(trust: Trust, name: Option<ServerName<'static>>) -> Self {
        let algorithms = signature_algorithms();
        Self { trust, checks_root: false, name, algorithms, chain_algorithms: algorithms.all }
    }

    /// Returns a number for the authorities that it trusts now. They get a new one whenever they
    /// are read.
    pub fn trust_id(&self) -> u64 {
        self.authorities().map_or(0, |authorities| authorities.id)
    }

    /// Checks all of a server's certificates but the name.
    pub fn verify_chain(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let Some(authorities) = self.authorities() else {
            return Ok(());
        };
        // rustls would only report a bad encoding or signature.
        if x509::is_outdated(own) {
            let reason = OtherError(Arc::new(OutdatedCertificate));
            return Err(CertificateError::Other(reason).into());
        }
        ParsedCertificate::try_from(own)?;
        let chain = self.chain(own, intermediates);
        if self.checks_root {
            authorities.verify_with_root(chain, now)
        } else {
            authorities.verify(chain, now)
        }
    }

    /// Checks that a [verified](Self::verify_chain) certificate is for the configured name, or
    /// else for `host`.
    pub fn verify_name(
        &self,
        own: &CertificateDer<'_>,
        host: &ServerName<'_>,
    ) -> Result<ServerCertVerified, Error> {
        if !matches!(self.trust, Trust::Anyone) {
            let name = self.name.as_ref().unwrap_or(host);
            verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    /// Describes each certificate that an accepted server needs. Without verification, all that
    /// it has sent count.
    pub fn describe_needed<T>(
        &self,
        sent: &[CertificateDer<'_>],
        now: UnixTime,
        describe: impl Fn(NeededCertificate<'_>) -> Option<T>,
    ) -> Vec<T> {
        let all = sent.iter().map(|der| NeededCertificate { der, is_root: false });
        let Some((authorities, (own, intermediates))) = self.authorities().zip(sent.split_first())
        else {
            return all.filter_map(describe).collect();
        };
        let issuers = authorities.needed_issuers(self.chain(own, intermediates), now);
        let own = NeededCertificate { der: own, is_root: false };
        issuers.into_iter().chain([own]).filter_map(describe).collect()
    }

    /// Returns `None` if nothing is verified.
    fn authorities(&self) -> Option<Arc<Authorities>> {
        match &self.trust {
            Trust::Anyone => None,
            Trust::System => Some(Authorities::system()),
            Trust::File(authorities) => Some(authorities.get()),
        }
    }

    fn chain<'a>(
        &self,
        own: &'a CertificateDer<'a>,
        intermediates: &'a [CertificateDer<'a>],
    ) -> Chain<'a> {
        Chain { own, intermediates, algorithms: self.chain_algorithms }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify_chain(certificate, intermediates, now)?;
        self.verify_name(certificate, host)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.trust {
            Trust::Anyone => Ok(HandshakeSignatureValid::assertion()),
            _ => verify_tls12_signature(message, certificate, signature, &self.algorithms),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match self.trust {
            Trust::Anyone => Ok(HandshakeSignatureValid::assertion()),
            _ => verify_tls13_signature(message, certificate, signature, &self.algorithms),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = self.algorithms.supported_schemes();
        if matches!(self.trust, Trust::Anyone) {
            schemes.extend(UNVERIFIED_SCHEMES);
        }
        schemes
    }
}
