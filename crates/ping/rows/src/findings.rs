//! The last failure and the certificate expiry of each TCP and HTTP target.

use std::sync::atomic::{AtomicU16, AtomicU64, Ordering::Relaxed};

use heartprobe_verdicts::connection::Failure;
use probe_common::index::TargetIndex;

use crate::zeroed::Chunked;

/// The findings of all targets. Memory is allocated only for targets that have any.
#[derive(Debug)]
pub struct ConnectionFindings(Chunked<Findings>);

/// In both fields, 0 means none.
#[derive(Debug, Default)]
struct Findings {
    /// In s since the Unix epoch.
    certificate_expiry: AtomicU64,
    /// [`Failure::to_number`] plus 1.
    failure: AtomicU16,
}

impl ConnectionFindings {
    /// Creates it for `targets` targets.
    pub fn new(targets: usize) -> Self {
        Self(Chunked::new(targets))
    }

    /// Stores when a target's certificate expires, s since the Unix epoch.
    pub fn set_certificate_expiry(&self, target: TargetIndex, expiry: u64) {
        let findings = self.0.get_or_create(target.get());
        findings.certificate_expiry.store(expiry, Relaxed);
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

    /// Forgets a target, because its number may be reused.
    pub fn clear(&self, target: TargetIndex) {
        if let Some(findings) = self.0.get(target.get()) {
            findings.certificate_expiry.store(0, Relaxed);
            findings.failure.store(0, Relaxed);
        }
    }
}
