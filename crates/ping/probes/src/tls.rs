//! TLS for `probe: http` and `probe: tls`, whose connections the engine drives itself.

use std::{
    net::IpAddr,
    sync::{Arc, LazyLock},
};

use heartprobe_fleet::TlsHandle;
use heartprobe_http::{
    TlsOptions, first_dns_name,
    tls::{ExpiredRoot, LoneCertificate, NeededCertificate, OutdatedCertificate, Verifier},
    x509,
};
use heartprobe_values::is_invisible;
use heartprobe_verdicts::connection::{Certificate, CertificateChain, Failure};
use tokio_rustls::rustls::{
    AlertDescription, CertificateError, ClientConfig, PeerIncompatible,
    client::Resumption,
    pki_types::{ServerName, alg_id},
};
pub use tokio_rustls::rustls::{ClientConnection, Error as TlsError};

/// The longest subject or issuer, in characters. Both end up in labels and messages.
const MAX_NAME: usize = 100;

/// How many certificates of one server are kept.
const MAX_CERTIFICATES: usize = 8;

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
    verifier: Arc<Verifier>,
    server_name: Option<String>,
}

/// Reads the files of a `tls_config`.
///
/// # Errors
/// If a file cannot be read, or does not hold what it should.
pub fn load(options: &TlsOptions) -> anyhow::Result<TlsHandle> {
    let verifier = options.probe_verifier()?;
    let mut config = options.config(verifier.clone())?;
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

/// Returns the settings that trust the authorities of the system.
///
/// # Errors
/// If TLS cannot be set up.
pub fn system() -> Result<TlsHandle, SystemTlsError> {
    SYSTEM.clone()
}

/// Begins a session with the server at `ip`. Its certificate must have the configured `server_name`, else the name in `host`, else the
/// address.
///
/// # Errors
/// If the system has no random numbers.
pub fn begin(
    tls: &TlsHandle,
    host: &str,
    ip: IpAddr,
    is_handshake_only: bool,
) -> Result<ClientConnection, TlsError> {
    let tls = tls.0.downcast_ref::<ProbeTls>();
    let tls = tls.ok_or_else(|| TlsError::General("not the settings of a probe".into()))?;
    let name = tls.server_name.as_deref().or(host.split(':').next());
    let name =
        name.and_then(|name| ServerName::try_from(name.trim_end_matches('.').to_owned()).ok());
    let config = if is_handshake_only { &tls.for_any_protocol } else { &tls.for_http };
    ClientConnection::new(config.clone(), name.unwrap_or(ip.into()))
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

/// Returns the certificates that the server needs. Of a chain that was refused with `error`, only
/// the expiry is known, and only if that is the reason.
pub fn chain(
    tls: &TlsHandle,
    session: &ClientConnection,
    error: Option<&TlsError>,
) -> Option<CertificateChain> {
    if let Some(TlsError::InvalidCertificate(error)) = error {
        let expiry = match error {
            CertificateError::ExpiredContext { not_after, .. } => not_after.as_secs(),
            CertificateError::Other(reason) => reason.0.downcast_ref::<ExpiredRoot>()?.not_after,
            _ => return None,
        };
        return Some(CertificateChain { expiry: Some(expiry), certificates: Vec::new() });
    }
    let verifier = &tls.0.downcast_ref::<ProbeTls>()?.verifier;
    let sent = session.peer_certificates()?;
    let mut certificates = verifier.describe_needed(sent, |needed| describe(needed, sent.first()?));
    // Some authorities end all that they issue together with their own certificate, which is then
    // the one to replace.
    certificates.sort_by_key(|one| (one.expiry, !one.is_root, !one.is_intermediate));
    certificates.truncate(MAX_CERTIFICATES);
    certificates.shrink_to_fit();
    Some(CertificateChain { expiry: Some(certificates.first()?.expiry), certificates })
}

/// Describes a certificate in the chain of the server's `own` one.
fn describe(needed: NeededCertificate<'_>, own: &[u8]) -> Option<Certificate> {
    let NeededCertificate { der, is_root } = needed;
    let x509::Outline { not_before, not_after: expiry, .. } = x509::Outline::of(der)?;
    let shown = |name: Option<String>| {
        let name = name.unwrap_or_else(|| "unnamed".to_owned());
        name.chars().filter(|&c| !is_invisible(c)).take(MAX_NAME).collect()
    };
    Some(Certificate {
        fingerprint: x509::fingerprint(der),
        subject: shown(x509::subject(der).or_else(|| first_dns_name(der))),
        issuer: shown(x509::issuer(der)),
        expiry,
        is_intermediate: der != own,
        is_root,
        lifetime: expiry.checked_sub(not_before),
    })
}
