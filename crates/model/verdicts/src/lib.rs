//! What replies and beats mean for one target: its state machines and the causes of its verdicts. It does no I/O and has no clock.

#![forbid(unsafe_code)]

pub mod agent_note;
pub mod audit;
pub mod availability;
pub mod baseline;
pub mod beat_sequence;
pub mod cause;
pub mod check_failure;
pub mod compat;
pub mod confirm;
pub mod connection;
pub mod flapping;
pub mod heard_beat;
pub mod host;
pub mod loss;
pub mod mass_failure;
pub mod mtu;
pub mod output;
pub mod path;
pub mod rejection;
pub mod session;
pub mod state_query;
pub mod trace;
pub mod unknown_variant;
pub mod verdict;
pub mod witness;
