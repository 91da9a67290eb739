//! The kernel's tables that a large fleet can fill: tracked connections and neighbours.

use std::{fs, net::UdpSocket};

use super::dump::{attribute, dump};
use heartprobe_os::simulation;

/// `RTM_GETNEIGHTBL`, `NDTA_THRESH3` and `NDTA_STATS` of linux/rtnetlink.h and linux/neighbour.h.
const GET_NEIGHBOUR_TABLES: u16 = 66;
const THRESHOLD_3: u16 = 4;
const STATISTICS: u16 = 7;

/// The offset of `ndts_table_fulls` in `struct ndt_stats`.
const TABLE_FULLS: usize = 80;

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
        if simulation::os().is_some() {
            return None;
        }
        let read = |name| {
            let text = fs::read_to_string(format!("/proc/sys/net/netfilter/nf_conntrack_{name}"));
            text.ok()?.trim().parse().ok().filter(|&number| number > 0)
        };
        Some(Self { count: read("count")?, max: read("max")? })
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

/// The neighbour table of one address family.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NeighbourTable {
    /// The maximum number of entries, `gc_thresh3`.
    pub limit: u64,
    /// How often the kernel has dropped a packet because the table was full.
    pub overflows: u64,
}

impl NeighbourTable {
    /// Reads the tables of IPv4 and IPv6, if the kernel reports them. Unlike the sysctl, netlink
    /// works in every network namespace.
    pub fn read() -> [Option<Self>; 2] {
        let mut tables = [None; 2];
        let request = (GET_NEIGHBOUR_TABLES, &[0; TABLE_HEADER][..]);
        let _ = dump(None, request, |table| {
            let Some((header, attributes)) = table.split_at_checked(TABLE_HEADER) else {
                return;
            };
            let families = [libc::AF_INET, libc::AF_INET6];
            let family = families.iter().position(|&f| f == i32::from(header[0]));
            let limit = attribute(attributes, THRESHOLD_3).and_then(<[u8]>::first_chunk);
            let overflows = attribute(attributes, STATISTICS)
                .and_then(|statistics| statistics.get(TABLE_FULLS..)?.first_chunk());
            if let (Some(family), Some(limit)) = (family, limit) {
                tables[family] = Some(Self {
                    limit: u32::from_ne_bytes(*limit).into(),
                    overflows: overflows.copied().map_or(0, u64::from_ne_bytes),
                });
            }
        });
        tables
    }
}
