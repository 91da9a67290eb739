//! The hash behind shards and mesh peers.

/// Spreads the bits of a number: the finaliser of SplitMix64 (Steele, Lea and Flood, 2014). Shards and mesh peers depend on it, so all
/// monitors of a cluster must compute the same.
#[inline]
pub const fn mix(mut value: u64) -> u64 {
    value = (value ^ value >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ value >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ value >> 31
}
