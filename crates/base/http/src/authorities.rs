//! The certificates by which a client trusts servers: those of a `ca_file`, or of the system.

use std::{
    sync::{Arc, OnceLock, PoisonError, RwLock},
    time::Duration,
};

use tokio_rustls::rustls::{
    CertificateError, Error, RootCertStore,
    client::verify_server_cert_signed_by_trust_anchor,
    pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime},
    server::ParsedCertificate,
};

use crate::x509;

/// The authorities of the system, which are read when they are needed first. The lock is never held while files are read.
static SYSTEM: OnceLock<RwLock<Arc<Authorities>>> = OnceLock::new();

/// Reads the authorities of the system again, if they are in use. All clients and probes use them from their next connection on.
pub fn reload_system_authorities() {
    let Some(system) = SYSTEM.get() else { return };
    let found = rustls_native_certs::load_native_certs();
    // A lack of descriptors must not turn every server into an outage.
    if let Some(error) = found.errors.first().filter(|_| found.certs.is_empty()) {
        tracing::warn!(
            "cannot read the system's certificate authorities: {error}; keeping the previous ones"
        );
        return;
    }
    let new = Arc::new(Authorities::new(found.certs));
    *system.write().unwrap_or_else(PoisonError::into_inner) = new;
}

/// Trusted certificates.
#[derive(Debug)]
pub struct Authorities {
    roots: RootCertStore,
    /// The certificate of each root, and its expiry, s since the Unix epoch.
    certificates: Vec<(CertificateDer<'static>, u64)>,
}

/// The certificates that a server has sent, and the algorithms for their signatures.
#[derive(Clone, Copy)]
pub struct Chain<'a> {
    pub own: &'a CertificateDer<'a>,
    pub intermediates: &'a [CertificateDer<'a>],
    pub algorithms: &'a [&'a dyn SignatureVerificationAlgorithm],
}

impl Authorities {
    /// Leaves out the certificates that cannot be parsed.
    pub fn new(mut certificates: Vec<CertificateDer<'static>>) -> Self {
        let mut roots = RootCertStore::empty();
        certificates.retain(|certificate| roots.add(certificate.clone()).is_ok());
        let certificates = certificates.into_iter().map(|certificate| {
            let expiry = x509::not_after(&certificate).unwrap_or(u64::MAX);
            (certificate, expiry)
        });
        Self {
            roots,
            certificates: certificates.collect(),
        }
    }

    /// Returns those of the system. Where there are none, every server is refused with a reason.
    pub fn system() -> Arc<Self> {
        let read = || Arc::new(Self::new(rustls_native_certs::load_native_certs().certs)).into();
        let system = SYSTEM.get_or_init(read).read();
        system.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Checks that a server's certificate is valid at `now`, and is one of these or signed by one. Its name is not checked.
    pub fn verify(&self, chain: Chain<'_>, now: UnixTime) -> Result<(), Error> {
        if self.contains(chain.own) {
            verify_trusted(chain.own, now)
        } else {
            chain.verify(&self.roots, now)
        }
    }

    /// Returns until when a chain that is valid at `now` stays so, s since the Unix epoch. Certificates that it can do without, such
    /// as an old cross-signature, do not count.
    pub fn expiry(&self, chain: Chain<'_>, now: UnixTime) -> Option<u64> {
        let own = x509::not_after(chain.own)?;
        let ends = chain
            .intermediates
            .iter()
            .filter_map(|der| x509::not_after(der));
        // Usually there is none, and nothing is verified again.
        let mut ends: Vec<_> = ends.filter(|&end| end < own).collect();
        if ends.is_empty() || self.contains(chain.own) {
            return Some(own);
        }
        ends.sort_unstable();
        let outlived = ends.partition_point(|&end| {
            let after = unix_time(end + 1).max(now);
            chain.verify(&self.roots_after(end), after).is_ok()
        });
        Some(ends.get(outlived).copied().unwrap_or(own))
    }

    fn contains(&self, certificate: &CertificateDer<'_>) -> bool {
        self.certificates
            .iter()
            .any(|(known, _)| known == certificate)
    }

    /// Returns the roots that expire after `time`. rustls ignores the expiry of a root, but other clients of the server do not.
    fn roots_after(&self, time: u64) -> RootCertStore {
        let roots = self.roots.roots.iter().zip(&self.certificates);
        let valid = roots.filter(|(_, (_, expiry))| *expiry > time);
        valid.map(|(root, _)| root.clone()).collect()
    }
}

impl Chain<'_> {
    fn verify(self, roots: &RootCertStore, time: UnixTime) -> Result<(), Error> {
        let own = ParsedCertificate::try_from(self.own)?;
        verify_server_cert_signed_by_trust_anchor(
            &own,
            roots,
            self.intermediates,
            time,
            self.algorithms,
        )
    }
}

/// Checks a server's certificate that is trusted itself. rustls refuses it if it is marked as an authority's, as `openssl req -x509`
/// does; Go and OpenSSL accept it.
fn verify_trusted(certificate: &[u8], time: UnixTime) -> Result<(), Error> {
    let validity = x509::not_before(certificate).zip(x509::not_after(certificate));
    let (not_before, not_after) = validity.ok_or(CertificateError::BadEncoding)?;
    let (not_before, not_after) = (unix_time(not_before), unix_time(not_after));
    let error = if time < not_before {
        CertificateError::NotValidYetContext { time, not_before }
    } else if time > not_after {
        CertificateError::ExpiredContext { time, not_after }
    } else if !x509::is_for_servers(certificate) {
        CertificateError::InvalidPurpose
    } else {
        return Ok(());
    };
    Err(error.into())
}

fn unix_time(seconds: u64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(seconds))
}
