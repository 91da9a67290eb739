//! TLS of the client.

use std::{path::PathBuf, sync::Arc};

use anyhow::Context as _;
use tokio_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};

use crate::certificates::{cryptography, read_certificates, read_identity};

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
        let authorities = match &self.ca {
            Some(file) => read_certificates(file)?,
            // Where there are none, every server is refused with a reason.
            None => rustls_native_certs::load_native_certs().certs,
        };
        self.config(authorities)
    }

    /// Returns a configuration for a client that makes no such connection, without reading any file.
    pub(super) fn unused() -> anyhow::Result<ClientConfig> {
        Self::default().config(Vec::new())
    }

    fn config(&self, authorities: Vec<CertificateDer<'static>>) -> anyhow::Result<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities);
        let name = self
            .server_name
            .clone()
            .map(ServerName::try_from)
            .transpose();
        let verifier = Verifier {
            roots: (!self.skips_verification).then_some(roots),
            name: name.context("server_name is not a DNS name or an address")?,
            algorithms: cryptography().signature_verification_algorithms,
        };
        let config = ClientConfig::builder_with_provider(cryptography())
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let Some((certificate, key)) = &self.identity else {
            return Ok(config.with_no_client_auth());
        };
        let (chain, secret) = read_identity(certificate, key)?;
        config
            .with_client_auth_cert(chain, secret)
            .with_context(|| {
                let (certificate, key) = (certificate.display(), key.display());
                format!("{key} is not the key of {certificate}")
            })
    }
}

/// Verifies servers as rustls does, but for a configured name, or not at all.
#[derive(Debug)]
struct Verifier {
    roots: Option<RootCertStore>,
    name: Option<ServerName<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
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
        if let Some(roots) = &self.roots {
            let parsed = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
            verify_server_name(&parsed, self.name.as_ref().unwrap_or(host))?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
