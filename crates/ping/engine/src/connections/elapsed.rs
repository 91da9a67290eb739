//! How much of its timeout a probe has used.

/// The age of a probe, ns.
#[derive(Clone, Copy, Debug)]
pub(super) struct Elapsed {
    pub(super) total: u64,
    /// The part of the total in which the monitor was stalled.
    pub(super) stalled: u64,
    pub(super) timeout: u64,
}

impl Elapsed {
    /// Returns whether the monitor has taken so much of the timeout that the host is not to blame.
    pub(super) const fn is_stalled(self) -> bool {
        self.stalled > self.timeout / 4
    }
}
