//! The settings of probes that connect, their TLS handshake, and the rules for answers and redirects. The engine opens the
//! connections. Only [`names`] uses the network, on a thread of its own.
//!
//! `probe: tls` is an HTTPS probe that ends after the handshake. It shares the thread, the causes
//! and the virtual hosts of HTTP probes.

#![forbid(unsafe_code)]

pub mod answer;
mod body;
pub mod names;
pub mod redirect;
pub mod settings;
pub mod tls;
