//! What runs on the hosts of the fleet: the agent with its configuration and checks, the reflector, and the senders of beats. It may
//! use the network, run checks and restart services, and knows nothing of a monitor's configuration.

#![forbid(unsafe_code)]

mod agent;
pub mod beats;
mod checks;
pub mod commands;
pub mod config;
mod liveness;
pub mod program;
pub mod reflector;
pub mod status;

#[doc(hidden)]
pub use self::agent::simulation;
