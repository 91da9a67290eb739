//! TLS for `probe: http`, whose connections the engine drives itself.

use std::{
    net::IpAddr,
    sync::{Arc, LazyLock},
};

use heartprobe_core::{connection::Failure, fleet::TlsHandle};
use jiff::{civil::DateTime, tz::Offset};
use tokio_rustls::rustls::{
    AlertDescription, CertificateError, ClientConfig, client::Resumption, pki_types::ServerName,
};
pub use tokio_rustls::rustls::{ClientConnection, Error as TlsError};

use crate::{
    TlsOptions,
    alt_names::{elements, first_content},
};

/// The tags of DER.
const SEQUENCE: u8 = 0x30;
const UTC_TIME: u8 = 0x17;

/// For probes without `tls_config`. The certificates of the system are read when they are needed first.
static SYSTEM: LazyLock<Result<TlsHandle, String>> =
    LazyLock::new(|| load(&TlsOptions::default()).map_err(|error| format!("{error:#}")));

/// What a [`TlsHandle`] holds.
struct ProbeTls {
    config: Arc<ClientConfig>,
    server_name: Option<String>,
}

/// Reads the files of a `tls_config`.
///
/// # Errors
/// If a file cannot be read, or does not hold what it should.
pub fn load(options: &TlsOptions) -> anyhow::Result<TlsHandle> {
    let mut config = options.load()?;
    // A resumed session shows no certificate, so it would outlast its renewal and its expiry.
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(TlsHandle(Arc::new(ProbeTls {
        config: Arc::new(config),
        server_name: options.server_name.clone(),
    })))
}

/// Returns the settings that trust the authorities of the system.
///
/// # Errors
/// If TLS cannot be set up.
pub fn system() -> Result<TlsHandle, String> {
    SYSTEM.clone()
}

/// Begins a session with the server at `ip`. Its certificate must have the configured `server_name`, else `name`, else the address.
///
/// # Errors
/// If the system has no random numbers.
pub fn begin(
    tls: &TlsHandle,
    name: Option<&str>,
    ip: IpAddr,
) -> Result<ClientConnection, TlsError> {
    let tls = tls.0.downcast_ref::<ProbeTls>();
    let tls = tls.ok_or_else(|| TlsError::General("not the settings of a probe".into()))?;
    let name = tls.server_name.as_deref().or(name);
    let name =
        name.and_then(|name| ServerName::try_from(name.trim_end_matches('.').to_owned()).ok());
    ClientConnection::new(tls.config.clone(), name.unwrap_or(ip.into()))
}

/// Returns what an error says of the server.
pub fn failure(error: &TlsError) -> Failure {
    use CertificateError as C;
    match error {
        TlsError::InvalidCertificate(error) => match error {
            C::Expired
            | C::ExpiredContext { .. }
            | C::NotValidYet
            | C::NotValidYetContext { .. } => Failure::CertificateExpired,
            C::UnknownIssuer => Failure::CertificateUntrusted,
            C::NotValidForName | C::NotValidForNameContext { .. } => Failure::CertificateName,
            _ => Failure::CertificateInvalid,
        },
        TlsError::AlertReceived(
            AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA,
        ) => Failure::ClientCertificate,
        TlsError::InvalidMessage(_) => Failure::NotTls,
        _ => Failure::Handshake,
    }
}

/// Returns when the first of the server's certificates expires, s since the Unix epoch. Of those that were refused with `error`, it is
/// known only if they have expired.
pub fn expiry(session: &ClientConnection, error: Option<&TlsError>) -> Option<u64> {
    if let Some(TlsError::InvalidCertificate(CertificateError::ExpiredContext {
        not_after, ..
    })) = error
    {
        return Some(not_after.as_secs());
    }
    let chain = session.peer_certificates()?.iter();
    chain.filter_map(|certificate| not_after(certificate)).min()
}

/// Reads the end of a certificate's validity (RFC 5280 §4.1.2.5).
fn not_after(der: &[u8]) -> Option<u64> {
    let signed = first_content(first_content(der)?)?;
    // The signature's algorithm and the issuer precede it.
    let (_, validity) = elements(signed)
        .filter(|(tag, _)| *tag == SEQUENCE)
        .nth(2)?;
    let (tag, time) = elements(validity).nth(1)?;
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

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate(tag: u8, time: &str) -> Vec<u8> {
        let element = |tag, content: &[u8]| [&[tag, content.len() as u8], content].concat();
        let validity = [
            element(UTC_TIME, b"200101000000Z"),
            element(tag, time.as_bytes()),
        ];
        let (version, serial, empty) = (
            element(0xa0, &[2, 1, 2]),
            element(2, &[7]),
            element(SEQUENCE, &[]),
        );
        let signed = [
            version,
            serial,
            empty.clone(),
            empty,
            element(SEQUENCE, &validity.concat()),
        ];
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
