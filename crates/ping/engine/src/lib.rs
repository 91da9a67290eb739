//! The engines send pings to targets that are due, and receive pongs and beats. They use sockets and the eBPF programs, and know
//! nothing about verdicts.
//!
//! Each prober gets one [`Engines`]. It sends raw frames (by AF_XDP or by the kernel's live frames) where the daemon has chosen them,
//! and uses sockets everywhere else. TCP and HTTP probes have threads of their own.

#![forbid(unsafe_code)]

mod af_xdp;
mod beats;
mod connections;
mod kernel;
mod large_pings;
mod outgoing;
mod patience;
mod ports;
mod reading;
mod set;
mod socket;
mod trace;
mod witnesses;

pub use self::{
    af_xdp::{AfXdpEngine, QueueError, TransmitQueue, open_queues},
    beats::BeatSockets,
    connections::{ConnectionEngine, ConnectionRequest, Dialer, ProbeOutcome, descriptor_limit},
    kernel::KernelEngine,
    large_pings::{LargePings, LargeReply},
    outgoing::push as push_ping,
    set::Engines,
    socket::SocketEngine,
    trace::TraceSocket,
    witnesses::WitnessSockets,
};
