//! The addresses, key and delay that the demo's hosts and their mesh agents share.

use std::{
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};

use probe_common::siphash::Key;

/// Agents take part in a mesh only with a key. Nothing leaves the machine.
pub const KEYS: [Key; 2] = [Key::from_bytes(*b"heartprobe demo!"); 2];

/// The delay of a slow host.
pub const SLOW: Duration = Duration::from_millis(180);

/// Returns the address of host `number`: all of 127.0.0.0/8 is this machine.
pub fn address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(Ipv4Addr::new(127, 77, 0, 1).to_bits() + number / 200 * 256 + number % 200)
}

/// Returns the number of the host with an address.
pub fn host_at(ip: IpAddr) -> Option<u32> {
    let IpAddr::V4(ip) = ip else { return None };
    let offset = ip.to_bits().checked_sub(address(0).to_bits())?;
    Some(offset / 256 * 200 + offset % 256)
}
