//! Source, interface and DSCP of single datagrams.

use std::{ffi::CString, fs, io, net::IpAddr};

use heartprobe_values::egress::Egress;

/// Options of a single datagram, which override those of its socket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Via {
    /// The local address.
    pub source: Option<IpAddr>,
    /// The index of the interface; 0: any.
    pub interface: u32,
    /// The type of service or traffic class.
    pub traffic_class: Option<u8>,
}

impl Via {
    /// Resolves the interface name of an egress. The result can become stale, because a recreated interface gets a new index.
    ///
    /// # Errors
    /// If there is no such interface.
    pub fn of(egress: &Egress) -> io::Result<Self> {
        Ok(Self {
            source: egress.source,
            interface: egress.interface.as_deref().map_or(Ok(0), index_of)?,
            traffic_class: egress.traffic_class(),
        })
    }
}

fn index_of(interface: &str) -> io::Result<u32> {
    let name = CString::new(interface)?;
    // SAFETY: the name ends with a zero byte, and lives during the call.
    match unsafe { libc::if_nametoindex(name.as_ptr()) } {
        0 => Err(io::Error::last_os_error()),
        index => Ok(index),
    }
}

/// Returns whether an interface is a VRF, or belongs to one, whose UDP datagrams do not reach sockets outside the VRF.
pub fn is_deaf_to_udp(interface: &str) -> bool {
    // A bond also has `IFF_MASTER`, but not `IFF_NOARP`.
    const VRF: i32 = libc::IFF_MASTER | libc::IFF_NOARP;
    let read = |file: &str| fs::read_to_string(file).unwrap_or_default();
    let is_vrf = |file| {
        let flags = read(&format!("/sys/class/net/{interface}/{file}"));
        i32::from_str_radix(flags.trim().trim_start_matches("0x"), 16)
            .is_ok_and(|flags| flags & VRF == VRF)
    };
    (is_vrf("flags") || is_vrf("master/flags"))
        && read("/proc/sys/net/ipv4/udp_l3mdev_accept").trim() == "0"
}
