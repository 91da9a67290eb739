//! The kernel's tables that a large fleet can fill: tracked connections and neighbours.

use std::{fs, net::UdpSocket};

use super::dump::{attribute, dump};

/// `RTM_GETNEIGHTBL` and `NDTA_THRESH3` of linux/rtnetlink.h and linux/neighbour.h.
const GET_NEIGHBOUR_TABLES: u16 = 66;
const THRESHOLD_3: u16 = 4;

/// Bytes of `struct ndtmsg`, which begins with the address family.
const TABLE_HEADER: usize = 4;

/// The table of netfilter's connection tracking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conntrack {
    /// Its entries.
    pub count: u64,
    /// `net.netfilter.nf_conntrack_max`.
    pub max: u64,
}

impl Conntrack {
    /// Reads the table's size and limit; `None` if no connection is tracked in this network namespace.
    pub fn read() -> Option<Self> {
        let read = |name| {
            let text = fs::read_to_string(format!("/proc/sys/net/netfilter/nf_conntrack_{name}"));
            text.ok()?.trim().parse().ok().filter(|&number| number > 0)
        };
        Some(Self {
            count: read("count")?,
            max: read("max")?,
        })
    }

    /// Works like [`Self::read`] in a process that has sent nothing yet. It first sends a datagram to itself, which creates an entry
    /// if tracking is on.
    pub fn probe() -> Option<Self> {
        let socket = UdpSocket::bind("127.0.0.1:0");
        // Without a loopback interface, only the connections of other processes reveal tracking.
        let _ = socket.and_then(|socket| socket.send_to(&[], socket.local_addr()?));
        Self::read()
    }

    /// Returns whether new connections fail, or soon will.
    pub const fn is_full(self) -> bool {
        self.count >= self.max - self.max / 20
    }
}

/// Returns the maximum number of IPv4 and IPv6 neighbours (`gc_thresh3`), if the kernel reports them. Unlike the sysctl, netlink works
/// in every network namespace.
pub fn neighbour_limits() -> [Option<u64>; 2] {
    let mut limits = [None; 2];
    let request = (GET_NEIGHBOUR_TABLES, &[0; TABLE_HEADER][..]);
    let _ = dump(None, request, |table| {
        let Some((header, attributes)) = table.split_at_checked(TABLE_HEADER) else {
            return;
        };
        let families = [libc::AF_INET, libc::AF_INET6];
        let family = families.iter().position(|&f| f == i32::from(header[0]));
        let limit = attribute(attributes, THRESHOLD_3).and_then(<[u8]>::first_chunk);
        if let (Some(family), Some(limit)) = (family, limit) {
            limits[family] = Some(u32::from_ne_bytes(*limit).into());
        }
    });
    limits
}
