//! Describes the certificates of a server, for the watcher of their expiry.

use heartprobe_http::{
    first_dns_name,
    tls::{NeededCertificate, Verifier},
    x509,
};
use heartprobe_values::is_invisible;
use heartprobe_verdicts::connection::{Certificate, CertificateChain};
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};

/// The longest subject or issuer, in characters. Both end up in labels and messages.
const MAX_NAME: usize = 100;

/// How many certificates of one server are kept.
const MAX_CERTIFICATES: usize = 8;

/// Returns the certificates that an accepted server needs, the first to expire first.
pub fn describe_chain(
    verifier: &Verifier,
    sent: &[CertificateDer<'_>],
    now: UnixTime,
) -> Option<CertificateChain> {
    let own = sent.first()?;
    let mut certificates = verifier.describe_needed(sent, now, |needed| describe(needed, own));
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
