//! The sizes of messages and datagrams. The modules of the formats export them.

/// Length of every message in bytes.
pub const LEN: usize = 64;

/// Bytes of a UDP header.
pub const UDP_HEADER: usize = 8;

/// Bytes of a UDP datagram that holds one message.
pub const DATAGRAM: u16 = (UDP_HEADER + LEN) as u16;

/// Bytes of a message of STAMP, in both directions.
pub const STAMP: usize = 44;

/// Bytes of a UDP datagram that holds a STAMP message.
pub const STAMP_DATAGRAM: u16 = (UDP_HEADER + STAMP) as u16;
