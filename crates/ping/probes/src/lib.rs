//! The settings of probes that connect, their TLS handshake, and the rules for answers and redirects. The engine opens the
//! connections. Only [`names`] uses the network, on a thread of its own.

#![forbid(unsafe_code)]

pub mod answer;
mod body;
pub mod names;
pub mod redirect;
pub mod settings;
pub mod tls;
