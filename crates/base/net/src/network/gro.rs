//! Generic receive offload of an interface, by the ioctl that ethtool(8) uses.

use std::{ffi::c_char, io, mem, net::UdpSocket, os::fd::AsRawFd as _};

/// `ETHTOOL_GGRO` and `ETHTOOL_SGRO` of linux/ethtool.h.
const GET_GRO: u32 = 0x2b;
const SET_GRO: u32 = 0x2c;

/// `struct ethtool_value` of linux/ethtool.h.
#[repr(C)]
struct EthtoolValue {
    command: u32,
    data: u32,
}

/// Enables generic receive offload (GRO) on an interface of this network namespace. A veth without it drops the frames that
/// XDP sends from its other end, unless it has an XDP program itself.
///
/// # Errors
/// If there is no such interface, or without the capability `CAP_NET_ADMIN`.
pub fn enable_gro(interface: &str) -> io::Result<()> {
    ethtool(interface, SET_GRO, 1).map(drop)
}

/// Returns whether an interface has GRO, or may have it. Blocks while another process holds the
/// lock of the network configuration.
pub(super) fn has_gro(interface: &str) -> bool {
    !matches!(ethtool(interface, GET_GRO, 0), Ok(0))
}

fn ethtool(interface: &str, command: u32, data: u32) -> io::Result<u32> {
    // The ioctl works on any socket.
    let socket = UdpSocket::bind("0.0.0.0:0")?;
    let mut value = EthtoolValue { command, data };
    // SAFETY: zeros are a valid `ifreq`: an empty name and a null pointer.
    let mut request: libc::ifreq = unsafe { mem::zeroed() };
    // The last byte stays zero, which ends the name.
    let name = request.ifr_name.iter_mut().take(libc::IFNAMSIZ - 1);
    for (to, byte) in name.zip(interface.bytes()) {
        *to = byte as c_char;
    }
    request.ifr_ifru.ifru_data = (&raw mut value).cast();
    // SAFETY: the request and the value that it points to live as long as the call.
    let result = unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCETHTOOL, &request) };
    if result < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(value.data)
}
