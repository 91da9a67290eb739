//! Beats of services: their contents, their destinations, and the socket that sends them.

pub mod endpoint;
pub mod job;
pub mod socket;
pub mod spelling;
