//! The code that heartprobe's eBPF programs share with user space.
//!
//! The same source compiles for BPF and for the host.
//!
//! | subject | modules |
//! | --- | --- |
//! | message formats and their signature | [`wire`], [`stamp`], [`witness`], [`siphash`] |
//! | building frames | [`ping`], [`headers`], [`icmp`], [`checksum`], [`ports`] |
//! | handling received packets | [`reflect`], [`pong`], [`beat`], [`limit`] |
//! | the state of each target | [`row`], [`clock`], [`host`], [`address`], [`index`] |
//! | the layout of the BPF maps | [`maps`], [`pages`], [`directory`], [`batch`] |
//! | a simulated fleet | [`simulation`] |
#![no_std]
// Only `word` has unsafe code, and only for BPF.
#![deny(unsafe_code)]
#![expect(
    clippy::inline_always,
    reason = "a call costs the BPF side a frame of its 512-byte stack"
)]

pub mod address;
pub mod batch;
pub mod beat;
mod beat_fate;
pub mod checksum;
pub mod clock;
pub mod directory;
pub mod headers;
pub mod host;
pub mod icmp;
pub mod index;
pub mod limit;
pub mod maps;
pub mod pages;
pub mod ping;
pub mod pong;
pub mod ports;
pub mod reflect;
pub mod row;
pub mod simulation;
pub mod siphash;
mod sizes;
pub mod stamp;
pub mod wire;
pub mod witness;
mod word;
