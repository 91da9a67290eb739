//! A service gets no pongs. Its [`HostCheck`] holds what the daemon lets eBPF do with its beats.
//!
//! | field | of a service |
//! | --- | --- |
//! | refused | the fingerprint of its sender's key; 0: not known |
//! | expected, other | the timeout and the interval of its [`AckPermit`]; timeout 0: no permit |

use core::sync::atomic::Ordering::Relaxed;

use super::HostCheck;
use crate::siphash::Key;

/// Lets eBPF acknowledge the routine beats of a service that come from its host's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AckPermit {
    /// The interval between two beats that the monitor expects, ms.
    pub interval: u32,
    /// The session timeout, ms.
    pub timeout: u32,
}

impl HostCheck {
    /// Sets the [fingerprint](Key::fingerprint) of the only key whose beats eBPF may count.
    pub fn set_beat_key(&self, fingerprint: Option<u32>) {
        self.refused.store(fingerprint.unwrap_or(0), Relaxed);
    }

    /// Returns whether [`Self::set_beat_key`] admits this key.
    #[inline(always)]
    pub fn admits_beats_by(&self, key: &Key) -> bool {
        let admitted = self.refused.load(Relaxed);
        admitted == 0 || admitted == key.fingerprint()
    }

    /// Grants or withdraws the permit. Only the daemon may call it.
    pub fn set_ack_permit(&self, permit: Option<AckPermit>) {
        if let Some(AckPermit { interval, .. }) = permit {
            self.other.store(interval, Relaxed);
        }
        let timeout = permit.map_or(0, |permit| permit.timeout);
        self.expected.store(timeout, Relaxed);
    }

    /// Returns the permit, if there is one.
    #[inline(always)]
    pub fn ack_permit(&self) -> Option<AckPermit> {
        let timeout = self.expected.load(Relaxed);
        (timeout != 0).then_some(AckPermit {
            interval: self.other.load(Relaxed),
            timeout,
        })
    }
}
