//! What the receiver notes about the host at a target's address: its name, overdue replies, and
//! the interface of its replies.
//!
//! A pong carries 32 bits of its host's identity. Once these have matched the target's name, other
//! bits mean a renamed host or another host. The daemon decides which, and calls
//! [`HostCheck::refuse_only`]. A target whose name never matches, such as a virtual address,
//! accepts every host. Pongs without an identity always count.

mod service;

use core::sync::atomic::Ordering::Relaxed;

pub use self::service::AckPermit;
use crate::{
    index::InterfaceIndex,
    siphash::identity,
    word::{AtomicU8, AtomicU16, AtomicU32},
};

/// The values of `HostCheck::state`.
const UNMATCHED: u8 = 0;
const MATCHED: u8 = 1;
const OTHER_NAME: u8 = 2;

/// An overdue reply is forgotten after this many missed pings.
const OVERDUE_MISSES: u8 = 2;

/// Returns the identity that the pongs of a host with this name carry. 0 means none.
pub fn short_identity(name: &str) -> u32 {
    identity(name) as u32
}

/// Which host is expected at a target's address, and whether it answers there.
#[repr(C)]
#[derive(Debug, Default)]
pub struct HostCheck {
    expected: AtomicU32,
    /// The identity in the last pong, in the state `OTHER_NAME`.
    other: AtomicU32,
    /// The unexpected identity whose pongs do not count; 0: all of them.
    refused: AtomicU32,
    state: AtomicU8,
    /// Counts down from `OVERDUE_MISSES`.
    overdue: AtomicU8,
    /// See [`Self::interface`].
    interface: AtomicU16,
}

const _: () = assert!(size_of::<HostCheck>() == 16);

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

    /// Forgets all replies, because the target is removed or is now probed elsewhere.
    pub fn clear(&self) {
        self.set_matched(false);
        self.overdue.store(0, Relaxed);
    }

    /// Returns the interface of a host's last pong, or of a service's last beat. The index has only
    /// its low 16 bits.
    #[inline(always)]
    pub fn interface(&self) -> InterfaceIndex {
        InterfaceIndex(self.interface.load(Relaxed).into())
    }

    /// Stores the interface by which a pong or a beat arrived.
    #[inline(always)]
    pub fn set_interface(&self, interface: InterfaceIndex) {
        // Keep the cache line clean in the usual case.
        if self.interface.load(Relaxed) != interface.0 as u16 {
            self.interface.store(interface.0 as u16, Relaxed);
        }
    }

    /// Returns the identity in the last pong, if it no longer is the expected one.
    #[inline]
    pub fn other_name(&self) -> Option<u32> {
        (self.state.load(Relaxed) == OTHER_NAME).then(|| self.other.load(Relaxed))
    }

    /// Lets the pongs of all identities count, except those of `host`. Until the first call, all
    /// unexpected identities are refused. Call it again after [`Self::set_expected`].
    pub fn refuse_only(&self, host: Option<u32>) {
        // The expected identity always counts, so it can stand for nobody.
        let nobody = self.expected.load(Relaxed);
        self.refused.store(host.unwrap_or(nobody), Relaxed);
    }

    /// Returns whether the last pong came from another host, whose pongs do not count.
    pub fn is_replaced(&self) -> bool {
        self.other_name().is_some_and(|host| self.refuses(host))
    }

    #[inline(always)]
    fn refuses(&self, host: u32) -> bool {
        let refused = self.refused.load(Relaxed);
        refused == 0 || refused == host
    }

    /// Returns whether a reply has come after its timeout, since the last missed ping but one.
    pub fn has_overdue_replies(&self) -> bool {
        self.overdue.load(Relaxed) != 0
    }

    /// Counts a missed ping for [`Self::has_overdue_replies`]. Only the prober may call it.
    pub fn record_miss(&self) {
        if let Some(left) = self.overdue.load(Relaxed).checked_sub(1) {
            self.overdue.store(left, Relaxed);
        }
    }

    #[inline(always)]
    pub(crate) fn record_overdue(&self) {
        self.overdue.store(OVERDUE_MISSES, Relaxed);
    }

    /// Returns whether `host` is the [`short_identity`] of the target's name.
    #[inline(always)]
    pub fn expects(&self, host: u32) -> bool {
        host != 0 && host == self.expected.load(Relaxed)
    }

    /// Records the identity in a valid pong, and returns whether the pong counts.
    #[inline(always)]
    pub(crate) fn admit(&self, host: u32) -> bool {
        let before = self.state.load(Relaxed);
        let is_expected = self.expects(host);
        if before == UNMATCHED && !is_expected {
            return true;
        }
        let is_other = !is_expected && host != 0;
        if is_other {
            self.other.store(host, Relaxed);
        }
        let after = if is_other { OTHER_NAME } else { MATCHED };
        // Keep the cache line clean in the usual case.
        if after != before {
            self.state.store(after, Relaxed);
        }
        !is_other || !self.refuses(host)
    }
}
