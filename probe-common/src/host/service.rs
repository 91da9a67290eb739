//! A service gets no pongs. Its [`HostCheck`] holds what the daemon lets eBPF do with its beats.

use core::sync::atomic::Ordering::Relaxed;

use super::HostCheck;
use crate::{siphash::Key, word::AtomicU32};

/// Lets eBPF acknowledge the routine beats of a service that come from its host's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AckPermit {
    /// The interval between two beats that the monitor expects, ms.
    pub interval: u32,
    /// The session timeout, ms.
    pub timeout: u32,
}

/// The words of a check, by what they mean for a service.
struct ServiceCheckWords<'a> {
    /// The fingerprint of its sender's key; 0: not known.
    key: &'a AtomicU32,
    /// Its [`AckPermit`]. A timeout of 0 means that it has none.
    ack_interval: &'a AtomicU32,
    ack_timeout: &'a AtomicU32,
}

impl HostCheck {
    #[inline(always)]
    const fn service(&self) -> ServiceCheckWords<'_> {
        ServiceCheckWords {
            key: &self.refused,
            ack_interval: &self.other,
            ack_timeout: &self.expected,
        }
    }

    /// Sets the [fingerprint](Key::fingerprint) of the only key whose beats eBPF may count.
    pub fn set_beat_key(&self, fingerprint: Option<u32>) {
        self.service().key.store(fingerprint.unwrap_or(0), Relaxed);
    }

    /// Returns whether [`Self::set_beat_key`] admits this key.
    #[inline(always)]
    pub fn admits_beats_by(&self, key: &Key) -> bool {
        let admitted = self.service().key.load(Relaxed);
        admitted == 0 || admitted == key.fingerprint()
    }

    /// Grants or withdraws the permit. Only the daemon may call it.
    pub fn set_ack_permit(&self, permit: Option<AckPermit>) {
        if let Some(AckPermit { interval, .. }) = permit {
            self.service().ack_interval.store(interval, Relaxed);
        }
        let timeout = permit.map_or(0, |permit| permit.timeout);
        self.service().ack_timeout.store(timeout, Relaxed);
    }

    /// Returns the permit, if there is one.
    #[inline(always)]
    pub fn ack_permit(&self) -> Option<AckPermit> {
        let timeout = self.service().ack_timeout.load(Relaxed);
        (timeout != 0)
            .then_some(AckPermit { interval: self.service().ack_interval.load(Relaxed), timeout })
    }
}
