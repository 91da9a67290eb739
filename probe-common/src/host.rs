//! Detects that another host has taken over a target's address.
//!
//! A pong carries 32 bits of its host's identity. Once these have matched the target's name, pongs
//! with other bits do not count. A target whose name never matches, such as a virtual address,
//! accepts every host. Pongs without an identity always count.

use core::sync::atomic::Ordering::Relaxed;

use crate::{siphash::identity, word::AtomicU32};

/// The values of `HostCheck::state`.
const UNMATCHED: u32 = 0;
const MATCHED: u32 = 1;
const REPLACED: u32 = 2;

/// Returns the identity that the pongs of a host with this name carry. 0 means none.
pub fn short_identity(name: &str) -> u32 {
    identity(name) as u32
}

/// Which host is expected at a target's address, and whether it answers there.
#[repr(C)]
#[derive(Debug, Default)]
pub struct HostCheck {
    expected: AtomicU32,
    state: AtomicU32,
}

impl HostCheck {
    /// Sets the [`short_identity`] of the target's name; 0 if it has no name.
    pub fn set_expected(&self, host: u32) {
        self.expected.store(host, Relaxed);
    }

    /// Returns whether a pong has carried the expected identity.
    pub fn has_matched(&self) -> bool {
        self.state.load(Relaxed) != UNMATCHED
    }

    /// Restores or resets [`Self::has_matched`].
    pub fn set_matched(&self, has_matched: bool) {
        let state = if has_matched { MATCHED } else { UNMATCHED };
        self.state.store(state, Relaxed);
    }

    /// Returns whether the last pong came from another host.
    pub fn is_replaced(&self) -> bool {
        self.state.load(Relaxed) == REPLACED
    }

    /// Returns whether `host` is the [`short_identity`] of the target's name.
    #[inline(always)]
    pub fn expects(&self, host: u32) -> bool {
        host != 0 && host == self.expected.load(Relaxed)
    }

    /// Records the identity in a valid pong, and returns whether the pong counts.
    #[inline(always)]
    pub(crate) fn admit(&self, host: u32) -> bool {
        let (before, is_expected) = (self.state.load(Relaxed), self.expects(host));
        if before == UNMATCHED && !is_expected {
            return true;
        }
        let counts = is_expected || host == 0;
        let after = if counts { MATCHED } else { REPLACED };
        // Keep the cache line clean in the usual case.
        if after != before {
            self.state.store(after, Relaxed);
        }
        counts
    }
}
