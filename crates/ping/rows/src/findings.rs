//! The last failure and the last certificates of each target that is probed by connections.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use arc_swap::ArcSwapOption;
use heartprobe_verdicts::connection::{CertificateChain, ChainOwner, FailedProbe};
use probe_common::index::TargetIndex;

use crate::zeroed::Chunked;

/// The findings of all targets. Memory is allocated only for targets that have any.
#[derive(Debug)]
pub struct ConnectionFindings(Chunked<Findings>);

#[derive(Debug, Default)]
struct Findings {
    /// By [`ChainOwner`].
    chains: [ArcSwapOption<CertificateChain>; 2],
    failure: ArcSwapOption<FailedProbe>,
    /// The last round-trip time that was too long for the row, ns.
    long_rtt: AtomicU64,
}

/// Stores a value if it is new, because a swap costs far more than a read.
fn update<T: PartialEq>(slot: &ArcSwapOption<T>, value: Option<T>) {
    if slot.load().as_deref() != value.as_ref() {
        slot.store(value.map(Arc::new));
    }
}

impl ConnectionFindings {
    /// Creates it for `targets` targets.
    pub fn new(targets: usize) -> Self {
        Self(Chunked::new(targets))
    }

    /// Stores a chain of a target. A refused chain keeps the certificates that were accepted last.
    pub fn set_chain(&self, target: TargetIndex, owner: ChainOwner, mut chain: CertificateChain) {
        let slot = &self.0.get_or_create(target.get()).chains[owner as usize];
        if chain.is_refused()
            && let Some(last) = &*slot.load()
        {
            chain.certificates.clone_from(&last.certificates);
        }
        update(slot, Some(chain));
    }

    /// Returns a chain of a target; `None` until a probe has found out.
    pub fn chain(&self, target: TargetIndex, owner: ChainOwner) -> Option<Arc<CertificateChain>> {
        self.0.get(target.get())?.chains[owner as usize].load_full()
    }

    /// Returns when the first certificate of a target expires, s since the Unix epoch.
    pub fn certificate_expiry(&self, target: TargetIndex) -> Option<u64> {
        let chains = self.0.get(target.get())?.chains.iter();
        chains.filter_map(|chain| chain.load().as_deref()?.expiry).min()
    }

    /// Stores how a target has failed.
    pub fn set_failure(&self, target: TargetIndex, failure: FailedProbe) {
        update(&self.0.get_or_create(target.get()).failure, Some(failure));
    }

    /// Returns the last failure of a target.
    pub fn failure(&self, target: TargetIndex) -> Option<FailedProbe> {
        self.0.get(target.get())?.failure.load().as_deref().cloned()
    }

    pub(crate) fn set_long_rtt(&self, target: TargetIndex, rtt_ns: u64) {
        self.0.get_or_create(target.get()).long_rtt.store(rtt_ns, Relaxed);
    }

    pub(crate) fn long_rtt(&self, target: TargetIndex) -> u64 {
        let findings = self.0.get(target.get());
        findings.map_or(0, |findings| findings.long_rtt.load(Relaxed))
    }

    /// Forgets a target, because its number may be reused.
    pub fn clear(&self, target: TargetIndex) {
        if let Some(findings) = self.0.get(target.get()) {
            for chain in &findings.chains {
                update(chain, None);
            }
            update(&findings.failure, None);
        }
    }
}
