//! Finds the certificates that a verified chain depends on. rustls does not show the path that it
//! has taken, and a path that lasts longer may exist.

use tokio_rustls::rustls::{
    Error, RootCertStore,
    client::verify_server_cert_signed_by_trust_anchor,
    pki_types::{CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime},
    server::ParsedCertificate,
};

use crate::x509::Outline;

/// The most issuers that are considered. It bounds the work for a server that sends hundreds.
const MAX_ISSUERS: usize = 12;

/// An intermediate certificate or a root.
#[derive(Clone, Copy)]
pub struct Issuer<'a> {
    pub der: &'a CertificateDer<'a>,
    pub outline: Outline<'a>,
    /// Set for a root.
    pub anchor: Option<&'a TrustAnchor<'static>>,
}

impl<'a> Issuer<'a> {
    pub fn new(
        der: &'a CertificateDer<'a>,
        anchor: Option<&'a TrustAnchor<'static>>,
    ) -> Option<Self> {
        Some(Self { der, outline: Outline::of(der)?, anchor })
    }

    pub fn is_valid(&self, now: UnixTime) -> bool {
        (self.outline.not_before..=self.outline.not_after).contains(&now.as_secs())
    }
}

/// Returns the issuers on the path that stays valid longest. `candidates` are valid at `now`.
pub fn needed<'a>(chain: Chain<'a>, candidates: Vec<Issuer<'a>>, now: UnixTime) -> Vec<Issuer<'a>> {
    let Some(own) = Outline::of(chain.own) else {
        return Vec::new();
    };
    let mut issuers = reachable(own.issuer, candidates);
    // Names decide, which saves the signatures' CPU time, unless two keys have one name.
    let is_ambiguous = issuers.iter().any(|one| {
        issuers.iter().any(|other| {
            one.outline.subject == other.outline.subject && one.outline.key != other.outline.key
        })
    });
    issuers.sort_by_key(|issuer| issuer.outline.not_after);
    let mut position = 0;
    while position < issuers.len() {
        let issuer = issuers.remove(position);
        let rest = reachable(own.issuer, issuers.clone());
        let has_root = rest.iter().any(|issuer| issuer.anchor.is_some());
        if !has_root || is_ambiguous && !is_verified(chain, &rest, now) {
            issuers.insert(position, issuer);
            position += 1;
        }
    }
    issuers
}

/// Returns the candidates to which the names of issuers lead from the server's `issuer`.
fn reachable<'a>(issuer: &'a [u8], mut candidates: Vec<Issuer<'a>>) -> Vec<Issuer<'a>> {
    let mut found = Vec::new();
    let mut names = vec![issuer];
    while let Some(name) = names.pop() {
        let named = candidates.extract_if(.., |issuer| issuer.outline.subject == name);
        for issuer in named.take(MAX_ISSUERS - found.len()) {
            names.push(issuer.outline.issuer);
            found.push(issuer);
        }
    }
    found
}

fn is_verified(chain: Chain<'_>, issuers: &[Issuer<'_>], now: UnixTime) -> bool {
    let intermediates = issuers.iter().filter(|issuer| issuer.anchor.is_none());
    let intermediates: Vec<_> = intermediates.map(|issuer| issuer.der.clone()).collect();
    let chain = Chain { intermediates: &intermediates, ..chain };
    chain.verify_by(issuers, now).is_ok()
}

/// The certificates that a server has sent, and the algorithms for their signatures.
#[derive(Clone, Copy)]
pub struct Chain<'a> {
    pub own: &'a CertificateDer<'a>,
    pub intermediates: &'a [CertificateDer<'a>],
    pub algorithms: &'a [&'a dyn SignatureVerificationAlgorithm],
}

impl Chain<'_> {
    /// Verifies the chain by the roots among `issuers`.
    pub fn verify_by(self, issuers: &[Issuer<'_>], time: UnixTime) -> Result<(), Error> {
        let roots = issuers.iter().filter_map(|issuer| issuer.anchor.cloned());
        self.verify(&roots.collect(), time)
    }

    pub fn verify(self, roots: &RootCertStore, time: UnixTime) -> Result<(), Error> {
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
