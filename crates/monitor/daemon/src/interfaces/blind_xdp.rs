//! Decides from the monitor's counters whether native XDP is blind on an interface. A driver may
//! give XDP frames whose first buffer is empty, and the program then passes all of them on.
//!
//! The evidence is valid replies that reach the sockets by this interface. Beats and junk are none,
//! because working XDP passes some on. It also passes on replies that it cannot parse, as with
//! IPsec, so XDP that has once received something is trusted until the MTU changes.

/// How many samples must show replies at the sockets. Those of the first two may have waited there
/// since before XDP was attached.
const MIN_SAMPLES: u32 = 3;

/// How many replies must have passed XDP. Fewer are not worth a reset of the NIC.
const MIN_REPLIES: u64 = 100;

/// So many replies at the sockets in one sample are evidence even if far more pings were due. The
/// sockets may overflow, or the prober fall behind.
const MANY_REPLIES: u64 = 10_000;

/// What happened since the last sample.
#[derive(Clone, Copy, Debug)]
pub(super) struct XdpSample {
    pub(super) mtu: u32,
    /// The messages that eBPF has consumed. Its counters cover all interfaces.
    pub(super) consumed: u64,
    /// Whether no other interface has eBPF.
    pub(super) is_only_receiver: bool,
    /// The valid replies that reached the sockets by this interface or its VLANs.
    pub(super) socket_replies: u64,
    /// The pings that were due on this interface.
    pub(super) pings: u64,
}

/// The evidence about one interface.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct XdpWatch {
    /// The MTU at which it was collected; `None` before the first sample.
    mtu: Option<u32>,
    has_received: bool,
    suspect_samples: u32,
    socket_replies: u64,
}

impl XdpWatch {
    /// Adds a sample, and returns whether XDP is blind.
    pub(super) fn is_blind_after(&mut self, sample: XdpSample) -> bool {
        let restarted = Self { mtu: Some(sample.mtu), ..Self::default() };
        // The first sample includes what TC has received, or XDP at the old MTU.
        if self.mtu != restarted.mtu {
            *self = restarted;
            return false;
        }
        self.has_received |= sample.consumed > 0 && sample.is_only_receiver;
        if self.has_received {
            return false;
        }
        // Other interfaces may explain what eBPF has consumed, if many replies here pass XDP.
        if sample.consumed > 0 && sample.socket_replies <= MANY_REPLIES.min(sample.pings / 2) {
            *self = restarted;
        } else if sample.socket_replies > 0 {
            self.suspect_samples += 1;
            self.socket_replies += sample.socket_replies;
        }
        self.suspect_samples >= MIN_SAMPLES && self.socket_replies >= MIN_REPLIES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn sample(consumed: u64, socket_replies: u64) -> XdpSample {
        XdpSample { mtu: 1500, consumed, is_only_receiver: true, socket_replies, pings: 1_000 }
    }

    /// Returns the index of the sample that shows XDP to be blind. The last one repeats.
    fn blind_at(samples: &[XdpSample]) -> Option<usize> {
        let mut watch = XdpWatch::default();
        (0..200).find(|&index| watch.is_blind_after(samples[index.min(samples.len() - 1)]))
    }

    #[test]
    fn xdp_is_blind_if_only_the_sockets_receive() {
        assert_eq!(blind_at(&[sample(900, 0), sample(0, 1_000)]), Some(3));
        assert_eq!(blind_at(&[sample(0, 2)]), Some(50), "a small fleet");
    }

    #[test]
    fn silence_and_waiting_replies_do_not_make_xdp_blind() {
        let [waiting, silent] = [sample(0, 5_000), sample(0, 0)];
        assert_eq!(blind_at(&[waiting, waiting, waiting, silent]), None);
    }

    #[test]
    fn xdp_that_has_received_is_not_blind_until_the_mtu_changes() {
        let [mixed, only_ipsec] = [sample(1, 999), sample(0, 999)];
        assert_eq!(blind_at(&[mixed, mixed, only_ipsec]), None);
        let jumbo = XdpSample { mtu: 9000, ..only_ipsec };
        assert_eq!(blind_at(&[mixed, mixed, jumbo]), Some(5));
    }

    #[test]
    fn another_interface_does_not_hide_blind_xdp() {
        let beside_another =
            |socket_replies| XdpSample { is_only_receiver: false, ..sample(5_000, socket_replies) };
        assert_eq!(blind_at(&[beside_another(900)]), Some(3));
        assert_eq!(blind_at(&[beside_another(300)]), None);
        let overflowing = XdpSample { pings: 400_000, ..beside_another(50_000) };
        assert_eq!(blind_at(&[overflowing]), Some(3));
    }
}
