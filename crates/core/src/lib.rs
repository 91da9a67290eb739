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
