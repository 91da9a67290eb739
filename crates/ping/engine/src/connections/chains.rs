//! Collects the certificates of the servers that one probe visits.

use heartprobe_verdicts::connection::CertificateChain;

#[derive(Default)]
pub(super) struct Chains {
    site: Option<CertificateChain>,
    redirects: CertificateChain,
}

impl Chains {
    /// Adds the chain of the next server.
    pub(super) fn add(&mut self, chain: CertificateChain) {
        if self.site.is_none() {
            self.site = Some(chain);
        } else if chain.is_refused() {
            self.redirects = chain;
        } else {
            let all = &mut self.redirects;
            all.expiry = all.expiry.into_iter().chain(chain.expiry).min();
            all.certificates.extend(chain.certificates);
        }
    }

    /// Returns the chains that are known, by their `ChainOwner`. A probe that fails may not have
    /// seen all servers of its redirects.
    pub(super) fn finish(
        self,
        is_answered: bool,
        follows_redirects: bool,
    ) -> [Option<CertificateChain>; 2] {
        let knows_redirects = is_answered || !follows_redirects || self.redirects.is_refused();
        [
            self.site.or_else(|| is_answered.then(CertificateChain::default)),
            knows_redirects.then_some(self.redirects),
        ]
    }
}
