//! The pure heart of heartprobe: when a ping is due, what answers mean for a target, which targets there are ([`fleet`]), and how
//! people write addresses and durations ([`parse`]).
//!
//! It does no I/O, has no clock and no async code. Time is always an argument.

#![forbid(unsafe_code)]

pub mod audit;
pub mod availability;
pub mod baseline;
pub mod beat_sequence;
pub mod calendar;
pub mod cause;
pub mod confirm;
pub mod connection;
pub mod flapping;
pub mod fleet;
pub mod heard_beat;
pub mod host;
pub mod in_flight;
pub mod loss;
pub mod mass_failure;
pub mod mtu;
pub mod outages;
pub mod parse;
pub mod path;
pub mod rejection;
pub mod retry;
pub mod schedule;
pub mod session;
pub mod shares;
pub mod time;
pub mod time_set;
pub mod trace;
pub mod verdict;
pub mod witness;

/// Spreads the bits of a number: the finaliser of SplitMix64 (Steele, Lea and Flood, 2014). Shards and mesh peers depend on it, so all
/// monitors of a cluster must compute the same.
#[inline]
pub const fn mix(mut value: u64) -> u64 {
    value = (value ^ value >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    value = (value ^ value >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ value >> 31
}
