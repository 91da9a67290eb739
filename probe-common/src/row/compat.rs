//! The ingress of a row, for programs that were written against 0.9.0 or earlier. Six bits cannot
//! tell interfaces apart, so the monitor uses [`HostCheck::interface`] instead.
//!
//! [`HostCheck::interface`]: crate::host::HostCheck::interface

use core::sync::atomic::Ordering::Relaxed;

use super::{INGRESS, Row};
use crate::index::InterfaceIndex;

/// The interface by which pongs arrive: the low bits of its index, as many as fit into a row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ingress(u32);

impl Ingress {
    /// Returns the ingress of an interface.
    #[inline(always)]
    pub const fn of(interface: InterfaceIndex) -> Self {
        Self(interface.0 & (INGRESS >> INGRESS.trailing_zeros()))
    }

    /// Returns whether it is known.
    pub const fn is_known(self) -> bool {
        self.0 != 0
    }
}

impl Row {
    /// Returns the interface by which the last pong arrived.
    pub fn ingress(&self) -> Ingress {
        Ingress((self.route.load(Relaxed) & INGRESS) >> INGRESS.trailing_zeros())
    }

    /// Stores the interface by which a pong arrived. Usually it has not changed, and nothing is
    /// written.
    #[inline(always)]
    pub fn set_ingress(&self, interface: InterfaceIndex) {
        let route = self.route.load(Relaxed);
        let change = (route ^ Ingress::of(interface).0 << INGRESS.trailing_zeros()) & INGRESS;
        if change != 0 {
            self.route.fetch_xor(change, Relaxed);
        }
    }
}
