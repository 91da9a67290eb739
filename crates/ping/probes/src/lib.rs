//! The probes that ask a server: their settings, what they send, and how they judge the answer.
//! Each kind is a [`protocol::Protocol`]. The engine opens the connections. Only [`names`] uses
//! the network, on a thread of its own.

#![forbid(unsafe_code)]

pub mod dialogue;
pub mod dns;
pub mod http;
pub mod kinds;
pub mod names;
pub mod protocol;
pub mod settings;
pub mod tls;
