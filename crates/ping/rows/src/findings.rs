//! The last failure and the last certificate of each target that is probed by connections.

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering::Relaxed},
};

use arc_swap::ArcSwapOption;
use heartprobe_verdicts::connection::{Certificate, Failure};
use probe_common::index::TargetIndex;

use crate::zeroed::Chunked;

/// The findings of all targets. Memory is allocated only for targets that have any.
#[derive(Debug)]
pub struct ConnectionFindings(Chunked<Findings>);

/// In both numbers, 0 means none.
#[derive(Debug, Default)]
struct Findings {
    /// In s since the Unix epoch.
    certificate_expiry: AtomicU64,
    /// The last one that was accepted.
    certificate: ArcSwapOption<Certificate>,
    is_plain: AtomicBool,
    /// [`Failure::to_number`] plus 1.
    failure: AtomicU16,
    /// The last round-trip time that was too long for the row, ns.
    long_rtt: AtomicU64,
}

impl Findings {
    fn forget_certificate(&self) {
        // It saves the cost of the swap for targets without TLS.
        if self.certificate_expiry.swap(0, Relaxed) != 0 {
            self.certificate.store(None);
        }
    }
}

impl ConnectionFindings {
    /// Creates it for `targets` targets.
    pub fn new(targets: usize) -> Self {
        Self(Chunked::new(targets))
    }

    /// Stores when a target's certificate expires, s since the Unix epoch, and that certificate unless it was refused.
    pub fn set_certificate(
        &self,
        target: TargetIndex,
        expiry: u64,
        certificate: Option<Box<Certificate>>,
    ) {
        let findings = self.0.get_or_create(target.get());
        findings.certificate_expiry.store(expiry, Relaxed);
        findings.is_plain.store(false, Relaxed);
        if certificate.is_some() && findings.certificate.load().as_deref() != certificate.as_deref()
        {
            findings.certificate.store(certificate.map(Arc::from));
        }
    }

    /// Stores that a target has answered by HTTP without TLS.
    pub fn set_plain(&self, target: TargetIndex) {
        let findings = self.0.get_or_create(target.get());
        findings.is_plain.store(true, Relaxed);
        findings.forget_certificate();
    }

    /// Returns whether a target has last answered by HTTP without TLS.
    pub fn is_plain(&self, target: TargetIndex) -> bool {
        self.0
            .get(target.get())
            .is_some_and(|findings| findings.is_plain.load(Relaxed))
    }

    /// Returns the last certificate of a target that was accepted.
    pub fn certificate(&self, target: TargetIndex) -> Option<Arc<Certificate>> {
        self.0.get(target.get())?.certificate.load_full()
    }

    /// Returns when a target's certificate expires, s since the Unix epoch; `None` before the first handshake.
    pub fn certificate_expiry(&self, target: TargetIndex) -> Option<u64> {
        let expiry = self.0.get(target.get())?.certificate_expiry.load(Relaxed);
        (expiry != 0).then_some(expiry)
    }

    /// Stores how a target has failed.
    pub fn set_failure(&self, target: TargetIndex, failure: Failure) {
        let findings = self.0.get_or_create(target.get());
        findings.failure.store(failure.to_number() + 1, Relaxed);
    }

    /// Returns the last failure of a target.
    pub fn failure(&self, target: TargetIndex) -> Option<Failure> {
        let number = self.0.get(target.get())?.failure.load(Relaxed);
        Failure::from_number(number.checked_sub(1)?)
    }

    pub(crate) fn set_long_rtt(&self, target: TargetIndex, rtt_ns: u64) {
        self.0
            .get_or_create(target.get())
            .long_rtt
            .store(rtt_ns, Relaxed);
    }

    pub(crate) fn long_rtt(&self, target: TargetIndex) -> u64 {
        let findings = self.0.get(target.get());
        findings.map_or(0, |findings| findings.long_rtt.load(Relaxed))
    }

    /// Forgets a target, because its number may be reused.
    pub fn clear(&self, target: TargetIndex) {
        if let Some(findings) = self.0.get(target.get()) {
            findings.forget_certificate();
            findings.is_plain.store(false, Relaxed);
            findings.failure.store(0, Relaxed);
        }
    }
}
