//! The certificates by which a client trusts servers: those of a `ca_file`, or of the system.

use std::{
    sync::{
        Arc, OnceLock, PoisonError, RwLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use tokio_rustls::rustls::{
    CertificateError, Error, OtherError, RootCertStore,
    pki_types::{CertificateDer, UnixTime},
};

use crate::{
    issuers::{self, Chain, Issuer},
    x509::{self, Outline},
};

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
    /// A number above 0 that no others have.
    pub id: u64,
    roots: RootCertStore,
    /// The certificate of each root.
    certificates: Vec<CertificateDer<'static>>,
}

/// The chain needs a root that has expired, or is not valid yet.
#[derive(Debug, thiserror::Error)]
#[error("the root certificate has expired or is not valid yet")]
pub struct ExpiredRoot {
    /// The end of its validity, s since the Unix epoch.
    pub not_after: u64,
}

/// The server sent only its own certificate, whose issuer is unknown. Browsers often accept such a
/// server, because they fetch or remember the intermediate certificate.
#[derive(Debug, thiserror::Error)]
#[error("its issuer is unknown; the server may lack its intermediate certificate")]
pub struct LoneCertificate;

/// A certificate without which a server would be refused.
#[derive(Clone, Copy, Debug)]
pub struct NeededCertificate<'a> {
    /// The certificate.
    pub der: &'a [u8],
    /// Whether it is the trusted authority at the end of the chain.
    pub is_root: bool,
}

impl Authorities {
    /// Leaves out the certificates that cannot be parsed.
    pub fn new(mut certificates: Vec<CertificateDer<'static>>) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(1);
        let mut roots = RootCertStore::empty();
        certificates.retain(|certificate| roots.add(certificate.clone()).is_ok());
        Self { id: NEXT_ID.fetch_add(1, Relaxed), roots, certificates }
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

    /// Also checks the dates of the root. rustls ignores them, but OpenSSL and Go do not.
    pub fn verify_with_root(&self, chain: Chain<'_>, now: UnixTime) -> Result<(), Error> {
        if self.contains(chain.own) {
            return verify_trusted(chain.own, now);
        }
        let (valid, outdated): (Vec<_>, Vec<_>) =
            self.roots_for(chain).partition(|root| root.is_valid(now));
        chain.verify_by(&valid, now).map_err(|error| {
            let needed = outdated.iter().filter(|&&root| chain.verify_by(&[root], now).is_ok());
            let is_self_signed =
                Outline::of(chain.own).is_some_and(|own| own.subject == own.issuer);
            match (needed.map(|root| root.outline.not_after).max(), error) {
                (Some(not_after), _) => {
                    CertificateError::Other(OtherError(Arc::new(ExpiredRoot { not_after }))).into()
                }
                // `openssl req -x509` sets CA:TRUE, which rustls refuses before it seeks the issuer.
                (None, Error::InvalidCertificate(CertificateError::Other(_))) if is_self_signed => {
                    CertificateError::UnknownIssuer.into()
                }
                (None, Error::InvalidCertificate(CertificateError::UnknownIssuer))
                    if chain.intermediates.is_empty() && !is_self_signed =>
                {
                    CertificateError::Other(OtherError(Arc::new(LoneCertificate))).into()
                }
                (None, error) => error,
            }
        })
    }

    /// Returns the issuers that a verified chain needs, including its root. Certificates that it
    /// can do without, such as an old cross-signature, do not count.
    pub fn needed_issuers<'a>(
        &'a self,
        chain: Chain<'a>,
        now: UnixTime,
    ) -> Vec<NeededCertificate<'a>> {
        if self.contains(chain.own) {
            return Vec::new();
        }
        let sent = chain.intermediates.iter().filter_map(|der| Issuer::new(der, None));
        let candidates = self.roots_for(chain).chain(sent).filter(|issuer| issuer.is_valid(now));
        let needed = issuers::needed(chain, candidates.collect(), now).into_iter();
        needed
            .map(|issuer| NeededCertificate { der: issuer.der, is_root: issuer.anchor.is_some() })
            .collect()
    }

    fn contains(&self, certificate: &CertificateDer<'_>) -> bool {
        self.certificates.iter().any(|known| known == certificate)
    }

    /// Returns the roots that some certificate of a chain names as its issuer.
    fn roots_for<'a>(&'a self, chain: Chain<'a>) -> impl Iterator<Item = Issuer<'a>> {
        let sent = chain.intermediates.iter().chain([chain.own]);
        let names: Vec<_> = sent.filter_map(|der| Some(Outline::of(der)?.issuer)).collect();
        let roots = self.roots.roots.iter().zip(&self.certificates);
        roots
            .filter(move |(anchor, _)| names.contains(&&*anchor.subject))
            .filter_map(|(anchor, der)| Issuer::new(der, Some(anchor)))
    }
}

/// Checks a server's certificate that is trusted itself. rustls refuses it if it is marked as an authority's, as `openssl req -x509`
/// does; Go and OpenSSL accept it.
fn verify_trusted(certificate: &[u8], time: UnixTime) -> Result<(), Error> {
    let outline = Outline::of(certificate).ok_or(CertificateError::BadEncoding)?;
    let not_before = unix_time(outline.not_before);
    let not_after = unix_time(outline.not_after);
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
