//! Frames that NICs drop because this machine does not read them in time.
//!
//! A counter is used only as far as it can have counted replies. A veth has only `rx_dropped`,
//! which also counts frames of unknown protocols. So the frames that eBPF has seen to be neither IP
//! nor ARP are subtracted. Without a ring, a veth can lose a reply only in a CPU's backlog, whose
//! drops the kernel counts separately too.

use std::{
    collections::{HashMap, HashSet},
    fs,
    time::Duration,
};

use heartprobe_os::{clock, simulation};
use heartprobe_time::{Moment, nanos};
use probe_common::index::InterfaceIndex;

use super::Link;

/// Frames that an interface dropped between two readings of its counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameLoss {
    /// The interface.
    pub interface: InterfaceIndex,
    /// How many frames.
    pub frames: u64,
    /// The time of the earlier reading.
    pub since: Moment,
    /// The time of the later reading.
    pub until: Moment,
}

/// A NIC is lossy if it drops one in this many frames. Lower loss hardly ever hits several pongs of one host in a row.
const ONE_OF: u64 = 20;

/// The shortest period over which loss is judged. A network change triggers an extra reading, and in a shorter period one lost frame
/// would be a large fraction.
const MIN_WINDOW: Duration = Duration::from_secs(1);

/// The counters in which drivers report a full ring. Those of most cloud machines set none of them,
/// see `docs/drivers.md`. `rx_dropped` is left out: it also counts frames of unknown protocols.
///
/// In Linux 6.12, `ena`, `iavf`, `ice`, `mana`, `virtio_net` and `vmxnet3` set at most
/// `rx_dropped`. `ixgbe` shows a full ring only in `rx_no_dma_resources` of `ethtool -S`, and `gve`
/// and `hv_netvsc` in no counter of the interface.
const LOSS_COUNTERS: [&str; 3] = ["rx_missed_errors", "rx_over_errors", "rx_fifo_errors"];

/// The capacity of a veth's ring. A veth reports only `rx_dropped`, which can mean a full ring only if at least this many frames
/// arrived.
const VETH_RING: u64 = 256;

/// What tells the lost replies of a veth from its other drops.
#[derive(Clone, Copy, Debug, Default)]
pub struct VethFacts {
    /// Whether XDP or GRO gives it a receive ring.
    pub has_ring: bool,
    /// How many frames eBPF has seen on any interface that are neither IP nor ARP.
    pub strays: u64,
}

/// The counters of an interface.
#[derive(Clone, Copy, Debug, Default)]
struct FrameCounts {
    received: u64,
    /// In the order of [`LOSS_COUNTERS`].
    lost: [u64; 3],
    /// `rx_dropped` of a veth.
    dropped: u64,
    /// The frames that the backlogs of all CPUs have dropped.
    backlog: u64,
    veth: VethFacts,
}

/// The losses of the interfaces in use.
#[derive(Debug, Default)]
pub struct FrameLosses {
    /// The counters at the last call of [`Self::is_lossy`], and of [`Self::poll`].
    judged: HashMap<InterfaceIndex, (Moment, FrameCounts)>,
    polled: HashMap<InterfaceIndex, (Moment, FrameCounts)>,
    lossy: HashSet<InterfaceIndex>,
    /// The counter that has last shown a loss.
    counters: HashMap<InterfaceIndex, &'static str>,
}

impl FrameLosses {
    /// Returns the frames that an interface has lost since the last call, if there are any.
    pub fn poll(&mut self, link: &Link, veth: VethFacts) -> Option<FrameLoss> {
        let at = clock::monotonic();
        let counts = read(link, veth);
        let (since, before) = self.polled.insert(link.index, (at, counts))?;
        let frames = counts.lost_since(before);
        if frames > 0 {
            self.counters.insert(link.index, counts.counter_since(before));
        }
        (frames > 0).then(|| FrameLoss {
            interface: link.index,
            frames,
            since,
            until: clock::monotonic(),
        })
    }

    /// Returns the name of the counter that has last shown a loss of an interface.
    pub fn counter(&self, interface: InterfaceIndex) -> Option<&'static str> {
        self.counters.get(&interface).copied()
    }

    /// Returns whether an interface has lost many of its frames since the last call, and logs when that begins and ends.
    pub fn is_lossy(&mut self, link: &Link, veth: VethFacts) -> bool {
        let at = clock::monotonic();
        let judged = self.judged.get(&link.index);
        if judged.is_some_and(|&(since, _)| at.since(since) < nanos(MIN_WINDOW)) {
            return self.lossy.contains(&link.index);
        }
        let interface = &link.name;
        let now = read(link, veth);
        let before = self.judged.insert(link.index, (at, now));
        let is_lossy = before.is_some_and(|(_, before)| now.is_lossy_since(before));
        if is_lossy && self.lossy.insert(link.index) {
            tracing::warn!(
                %interface,
                "{interface} loses frames, because this machine does not fetch them in time: silent hosts may be alive, so none is held to be \
                 dead. Give the machine more CPU time, or the interface a larger ring: ethtool -G {interface} rx 4096. \
                 Stop the monitor first if it uses AF_XDP on i40e or ice"
            );
        } else if !is_lossy && self.lossy.remove(&link.index) {
            tracing::info!(%interface, "{interface} loses no frames any more");
        }
        is_lossy
    }
}

impl FrameCounts {
    fn lost_since(self, before: Self) -> u64 {
        let counters = self.lost.into_iter().zip(before.lost);
        let lost = counters.map(|(now, before)| now.saturating_sub(before));
        lost.fold(self.veth_lost_since(before), u64::saturating_add)
    }

    fn veth_lost_since(self, before: Self) -> u64 {
        let growth = |of: fn(Self) -> u64| of(self).saturating_sub(of(before));
        let dropped = growth(|of| of.dropped).saturating_sub(growth(|of| of.veth.strays));
        if self.veth.has_ring && growth(|of| of.received) >= VETH_RING {
            dropped
        } else {
            dropped.min(growth(|of| of.backlog))
        }
    }

    /// Returns the name of a counter that has grown.
    fn counter_since(self, before: Self) -> &'static str {
        let grown = (0..LOSS_COUNTERS.len()).find(|&of| self.lost[of] > before.lost[of]);
        grown.map_or("rx_dropped", |of| LOSS_COUNTERS[of])
    }

    fn is_lossy_since(self, before: Self) -> bool {
        let lost = self.lost_since(before);
        let received = self.received.saturating_sub(before.received);
        lost > 0 && lost.saturating_mul(ONE_OF) >= lost.saturating_add(received)
    }
}

/// Returns how many frames an interface has received since it exists.
pub fn received_frames(link: &Link) -> u64 {
    read(link, VethFacts::default()).received
}

/// Reads the counters from sysfs and procfs, which, unlike netlink, never wait for the lock of the network configuration. Missing
/// counters are zero.
fn read(link: &Link, facts: VethFacts) -> FrameCounts {
    if simulation::os().is_some() {
        return FrameCounts::default();
    }
    let count = |name| {
        let text = fs::read_to_string(format!("/sys/class/net/{}/statistics/{name}", link.name));
        text.map_or(0, |text| text.trim().parse().unwrap_or(0))
    };
    // Use procfs for a veth: sysfs may show another network namespace than the one that the veth is in.
    let devices = link.is_veth.then(|| fs::read_to_string("/proc/self/net/dev"));
    let veth = devices.and_then(|devices| received_and_dropped(&devices.ok()?, &link.name));
    let (received, dropped) = veth.unwrap_or_else(|| (count("rx_packets"), 0));
    let softnet = link.is_veth.then(|| fs::read_to_string("/proc/self/net/softnet_stat"));
    FrameCounts {
        received,
        lost: LOSS_COUNTERS.map(count),
        dropped,
        backlog: softnet.map_or(0, |text| backlog_drops(&text.unwrap_or_default())),
        veth: facts,
    }
}

/// Sums the second column of `/proc/net/softnet_stat`, which has a line for each CPU.
fn backlog_drops(softnet: &str) -> u64 {
    let drops = |line: &str| u64::from_str_radix(line.split_whitespace().nth(1)?, 16).ok();
    softnet.lines().filter_map(drops).sum()
}

/// Finds the counters of an interface in the text of `/proc/net/dev`.
fn received_and_dropped(devices: &str, interface: &str) -> Option<(u64, u64)> {
    let mut lines = devices.lines().filter_map(|line| line.split_once(':'));
    let (_, columns) = lines.find(|(name, _)| name.trim() == interface)?;
    let column = |number| columns.split_whitespace().nth(number)?.parse().ok();
    Some((column(1)?, column(3)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: FrameCounts = FrameCounts {
        received: 1_000,
        lost: [500, 0, 0],
        dropped: 7,
        backlog: 3,
        veth: VethFacts { has_ring: true, strays: 2 },
    };

    #[test]
    fn few_lost_frames_do_not_make_an_interface_lossy() {
        let is_lossy = |received, lost| {
            let now = FrameCounts { received, lost: [lost, 0, 0], ..BEFORE };
            now.is_lossy_since(BEFORE)
        };
        assert!(!is_lossy(1_000, 500));
        assert!(!is_lossy(2_000, 550), "one of 21");
        assert!(is_lossy(1_950, 550), "one of 20");
        assert!(!is_lossy(10, 0), "the counters were reset");
    }

    #[test]
    fn drops_of_a_quiet_veth_are_unknown_protocols() {
        let lost = |received| {
            let now = FrameCounts { received, dropped: 10, ..BEFORE };
            now.lost_since(BEFORE)
        };
        assert_eq!((lost(1_255), lost(1_256)), (0, 3));
    }

    #[test]
    fn veth_loses_no_stray_frames_and_without_a_ring_only_those_of_the_backlog() {
        let lost = |has_ring, strays: u64, backlog: u64| {
            let strays = BEFORE.veth.strays + strays;
            let now = FrameCounts {
                received: 5_000,
                dropped: BEFORE.dropped + 20,
                backlog: BEFORE.backlog + backlog,
                veth: VethFacts { has_ring, strays },
                ..BEFORE
            };
            now.lost_since(BEFORE)
        };
        assert_eq!([0, 15, 20, 30].map(|strays| lost(true, strays, 0)), [20, 5, 0, 0]);
        assert_eq!([0, 4, 99].map(|backlog| lost(false, 0, backlog)), [0, 4, 20]);
        assert_eq!(backlog_drops("0000ffff 0000000a 01\n00000001 00000001 02\n"), 11);
    }

    #[test]
    fn counters_are_found_by_the_whole_name() {
        let devices = "Inter-|   Receive\n face |bytes packets errs drop\n  veth01: 9 8 7 6 5\n veth0: 100 20 0 3 0\n";
        assert_eq!(received_and_dropped(devices, "veth0"), Some((20, 3)));
        assert_eq!(received_and_dropped(devices, "veth"), None);
    }
}
