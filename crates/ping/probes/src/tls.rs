//! TLS for probes, whose connections the engine drives itself.

mod description;
mod memory;
mod signatures;
mod verifier;

use std::{
    net::IpAddr,
    sync::{Arc, LazyLock},
};

use heartprobe_fleet::TlsHandle;
use heartprobe_http::{
    TlsOptions,
    tls::{ExpiredRoot, LoneCertificate, OutdatedCertificate},
};
use heartprobe_verdicts::connection::{CertificateChain, Failure};
use heartprobe_yaml::Field;
use tokio_rustls::rustls::{
    AlertDescription, CertificateError, ClientConfig, PeerIncompatible,
    client::Resumption,
    pki_types::{ServerName, alg_id},
};
pub use tokio_rustls::rustls::{ClientConnection, Error as TlsError};

use self::verifier::CachingVerifier;

/// The settings of probes without `tls_config`.
static SYSTEM: LazyLock<Result<TlsHandle, SystemTlsError>> =
    LazyLock::new(|| load(&TlsOptions::default()).map_err(|error| SystemTlsError(Arc::new(error))));

/// TLS cannot be set up with the certificate authorities of the system.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{0:#}")]
pub struct SystemTlsError(Arc<anyhow::Error>);

/// What a [`TlsHandle`] holds.
struct ProbeTls {
    for_http: Arc<ClientConfig>,
    /// It names no protocol by ALPN, because a server that speaks another one would refuse the handshake.
    for_any_protocol: Arc<ClientConfig>,
    verifier: Arc<CachingVerifier>,
    server_name: Option<String>,
}

/// Reads the files of a `tls_config`.
///
/// # Errors
/// If a file cannot be read, or does not hold what it should.
pub fn load(options: &TlsOptions) -> anyhow::Result<TlsHandle> {
    let verifier = Arc::new(CachingVerifier::new(options.probe_verifier(&signatures::ALGORITHMS)?));
    let mut config = options.probe_config(verifier.clone())?;
    // A resumed session shows no certificate, so it would outlast its renewal and its expiry.
    config.resumption = Resumption::disabled();
    let for_any_protocol = Arc::new(config.clone());
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(TlsHandle(Arc::new(ProbeTls {
        for_http: Arc::new(config),
        for_any_protocol,
        verifier,
        server_name: options.server_name.clone(),
    })))
}

/// Works like [`load`], and reports an error at the `field` that has the options.
pub(crate) fn load_for(field: &Field<'_>, options: &TlsOptions) -> Option<TlsHandle> {
    field.accept(load(options).map_err(|error| format!("{error:#}")))
}

/// Returns the settings that trust the authorities of the system.
///
/// # Errors
/// If TLS cannot be set up.
pub fn system() -> Result<TlsHandle, SystemTlsError> {
    SYSTEM.clone()
}

/// The server of a TLS handshake.
pub struct TlsPeer {
    settings: Option<Arc<ProbeTls>>,
    name: ServerName<'static>,
    is_http: bool,
}

impl TlsPeer {
    /// Describes the server at `ip`. Its certificate must have the configured `server_name`, else
    /// the name in `host`, else the address.
    pub(crate) fn new(tls: &TlsHandle, host: Option<&str>, ip: IpAddr, is_http: bool) -> Self {
        let settings = tls.0.clone().downcast::<ProbeTls>().ok();
        let configured = settings.as_ref().and_then(|tls| tls.server_name.as_deref());
        let name = configured.or(host.and_then(|host| host.split(':').next()));
        let name =
            name.and_then(|name| ServerName::try_from(name.trim_end_matches('.').to_owned()).ok());
        Self { name: name.unwrap_or(ip.into()), settings, is_http }
    }

    /// Begins a session.
    ///
    /// # Errors
    /// If the system has no random numbers.
    pub fn begin(&self) -> Result<ClientConnection, TlsError> {
        let tls = self.settings.as_ref();
        let tls = tls.ok_or_else(|| TlsError::General("not the settings of a probe".into()))?;
        let config = if self.is_http { &tls.for_http } else { &tls.for_any_protocol };
        let mut session = ClientConnection::new(config.clone(), self.name.clone())?;
        session.set_buffer_limit(None);
        Ok(session)
    }

    /// Returns the certificates that the server needs. Of a chain that was refused with `error`,
    /// only the expiry is known, and only if that is the reason.
    pub fn chain(
        &self,
        session: &ClientConnection,
        error: Option<&TlsError>,
    ) -> Option<CertificateChain> {
        let expiry = match error {
            Some(TlsError::InvalidCertificate(error)) => match error {
                CertificateError::ExpiredContext { not_after, .. } => not_after.as_secs(),
                CertificateError::Other(why) => why.0.downcast_ref::<ExpiredRoot>()?.not_after,
                _ => return None,
            },
            _ => return self.settings.as_ref()?.verifier.describe(session.peer_certificates()?),
        };
        Some(CertificateChain { expiry: Some(expiry), certificates: Vec::new() })
    }
}

/// Returns what an error says of the server.
pub fn failure(session: &ClientConnection, error: &TlsError) -> Failure {
    use CertificateError as C;
    match error {
        TlsError::InvalidCertificate(error) => match error {
            C::Expired
            | C::ExpiredContext { .. }
            | C::NotValidYet
            | C::NotValidYetContext { .. } => Failure::CertificateExpired,
            C::UnknownIssuer => Failure::CertificateUntrusted,
            C::Other(reason) if reason.0.is::<LoneCertificate>() => Failure::IntermediateMissing,
            C::NotValidForNameContext { presented, .. } if presented.is_empty() => {
                Failure::NoAlternativeName
            }
            C::NotValidForName | C::NotValidForNameContext { .. } => Failure::CertificateName,
            C::Other(reason) if reason.0.is::<OutdatedCertificate>() => {
                Failure::CertificateUnsupported
            }
            C::Other(reason) if reason.0.is::<ExpiredRoot>() => Failure::RootExpired,
            // rustls has no variants for these errors of its verifier.
            C::Other(reason) => match &*reason.to_string() {
                "CaUsedAsEndEntity" => Failure::AuthorityAsServer,
                "UnsupportedCriticalExtension" => Failure::CriticalExtension,
                "UnsupportedCertVersion" => Failure::CertificateUnsupported,
                _ => Failure::CertificateInvalid,
            },
            C::UnsupportedSignatureAlgorithmContext { signature_algorithm_id: id, .. }
                if id[..] == *alg_id::ECDSA_SHA512 =>
            {
                Failure::EcdsaWithSha512
            }
            C::UnsupportedSignatureAlgorithmContext { .. }
            | C::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                Failure::SignatureUnsupported
            }
            _ => Failure::CertificateInvalid,
        },
        TlsError::AlertReceived(
            AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA,
        ) => Failure::ClientCertificate,
        // The alert does not say what the server has missed in the client's offer.
        TlsError::AlertReceived(
            AlertDescription::HandshakeFailure | AlertDescription::InsufficientSecurity,
        ) if session.negotiated_cipher_suite().is_none() => Failure::NoCommonAlgorithm,
        TlsError::AlertReceived(AlertDescription::ProtocolVersion)
        | TlsError::PeerIncompatible(PeerIncompatible::ServerDoesNotSupportTls12Or13) => {
            Failure::TlsVersion
        }
        TlsError::InvalidMessage(_) => Failure::NotTls,
        _ => Failure::Handshake,
    }
}

#[test]
fn probes_begin_with_the_cheapest_key_and_offer_all() {
    use tokio_rustls::rustls::NamedGroup::{X25519, secp256r1, secp384r1};
    let tls = system().unwrap().0.downcast::<ProbeTls>().unwrap();
    let groups = tls.for_http.crypto_provider().kx_groups.iter().map(|group| group.name());
    assert_eq!(groups.collect::<Vec<_>>(), [X25519, secp256r1, secp384r1]);
}
