//! What heartprobe's kernel and user space share.
//!
//! The same source compiles for BPF and for the host: the message on the wire ([`wire`]), its tag
//! ([`siphash`]) and the headers before it ([`headers`], [`icmp`]), a whole frame ([`ping`]), the messages that routers answer ([`stamp`]), the numbers of targets and services ([`index`]), one target's cache line ([`row`]) and its host's clock ([`clock`]), the pings that
//! are due ([`batch`]) and the ports that they leave from ([`ports`]), the values of the other BPF maps ([`maps`]) and how they grow ([`pages`]), the rules by which a ping is answered
//! ([`reflect`]), a pong is judged ([`pong`]) and a beat ([`beat`]), how much of the rest reaches a socket ([`limit`]), what a monitor asks of other hosts
//! ([`witness`]), and what a simulated fleet does ([`simulation`]).
#![no_std]
// Only `word` holds any, and only for BPF.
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
pub mod headers;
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
