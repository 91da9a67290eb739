//! The settings of TCP and HTTP probes, and their TLS handshake. The engine opens the connections.

#![forbid(unsafe_code)]

pub mod settings;
pub mod tls;
