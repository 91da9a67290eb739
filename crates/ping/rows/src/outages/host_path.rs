//! Which links of this machine lead to each host and back.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use heartprobe_time::Moment;
use probe_common::index::{InterfaceIndex, TargetIndex};
use zerocopy::FromZeros;

use crate::zeroed::Zeroed;

/// Times are kept in units of 2^27 ns, or 134 ms, so that 32 bits last for 18 years.
const TIME_SHIFT: u32 = 27;

/// The links of a host. Each may be unknown.
#[derive(Clone, Copy, Debug, Default)]
pub struct HostPath {
    /// The interface of its route.
    pub outgoing: InterfaceIndex,
    /// The interface of its last pong.
    pub incoming: InterfaceIndex,
    /// The first and the last failed interface that its route has left. The kernel withdraws the
    /// routes of such an interface, and a default route then sends the pings where no host is.
    pub former: [InterfaceIndex; 2],
    /// When its route left the last of these.
    pub rerouted: Moment,
    /// When it was last heard.
    pub heard: Moment,
}

impl HostPath {
    /// Returns the interfaces that the host needs, the most certain first.
    pub fn interfaces(&self) -> [InterfaceIndex; 4] {
        let [first, last] = if self.is_rerouted() { self.former } else { Default::default() };
        [self.incoming, first, last, self.outgoing]
    }

    /// Returns whether its route has left a failed interface since it was last heard.
    pub fn is_rerouted(&self) -> bool {
        self.former[0].is_known() && self.heard <= self.rerouted
    }

    /// Returns the interface on which its pongs are expected.
    pub const fn receiver(&self) -> InterfaceIndex {
        if self.incoming.is_known() { self.incoming } else { self.outgoing }
    }
}

/// When each target last answered, and which interfaces its route has left. It takes no memory and no time
/// until a link in use has failed.
#[derive(Debug)]
pub struct LinkHistory(Zeroed<Entry>);

#[derive(Debug, FromZeros)]
struct Entry {
    /// When the last answered ping left. Written by the prober.
    answered: AtomicU32,
    /// Written by the daemon.
    former: [AtomicU32; 2],
    rerouted: AtomicU32,
}

fn load(time: &AtomicU32) -> Moment {
    Moment(u64::from(time.load(Relaxed)) << TIME_SHIFT)
}

fn store(time: &AtomicU32, moment: Moment) {
    time.store((moment.0 >> TIME_SHIFT) as u32, Relaxed);
}

impl LinkHistory {
    pub(crate) fn new(targets: usize) -> Self {
        Self(Zeroed::new(targets))
    }

    /// Notes that a target has answered a ping that was `sent` then.
    #[inline]
    pub fn note_answer(&self, target: TargetIndex, sent: Moment) {
        store(&self.0[target].answered, sent);
    }

    /// Notes that the route of a target has left a failed interface.
    pub(crate) fn reroute(&self, target: TargetIndex, failed: InterfaceIndex, now: Moment) {
        let entry = &self.0[target];
        let kept = usize::from(self.path(target).is_rerouted());
        for former in &entry.former[kept..] {
            former.store(failed.0, Relaxed);
        }
        store(&entry.rerouted, now);
    }

    /// Returns the path of a target, without its present interfaces.
    pub(crate) fn path(&self, target: TargetIndex) -> HostPath {
        let entry = &self.0[target];
        HostPath {
            former: entry.former.each_ref().map(|index| InterfaceIndex(index.load(Relaxed))),
            rerouted: load(&entry.rerouted),
            heard: load(&entry.answered),
            ..HostPath::default()
        }
    }

    pub(crate) fn clear(&self, target: TargetIndex) {
        let entry = &self.0[target];
        for word in entry.former.iter().chain([&entry.answered, &entry.rerouted]) {
            // Reading takes no memory.
            if word.load(Relaxed) != 0 {
                word.store(0, Relaxed);
            }
        }
    }
}
