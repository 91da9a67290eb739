//! The network of this machine: UDP, TCP and AF_XDP sockets, netlink and DNS.

pub mod clients;
pub mod connection;
pub mod namespace;
pub mod network;
pub mod resolve;
pub mod udp;
pub mod xdp_socket;
