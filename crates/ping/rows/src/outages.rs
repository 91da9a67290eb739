//! Receive outages: times in which this monitor could not receive, so that silence proves nothing.
//!
//! Pings, beats and confirmation ask the same question: since when has the monitor been able to receive without a break? Messages
//! sent before that may have been lost on this machine. So only the end of the last outage is stored, for each cause:
//!
//! | cause | what it hides |
//! | --- | --- |
//! | an interface was down, lost many frames, or has just recovered | what comes in by that interface |
//! | the buffer of a socket was full | what comes in at the port of that socket |
//! | the monitor was stopped, or its machine suspended | everything |
//!
//! For sessions, the prober also remembers earlier pauses and overflows, because these can recur.
//!
//! A few lost frames do not make an outage. Each of them explains one missing pong, see [`LocalOutages::claim_lost_frame`].
//!
//! The outage of a removed interface, such as a tunnel, lasts until an interface of the same name
//! is up, or the host is routed through a new one.
//!
//! If a NIC drops less than one frame in 20, each dropped frame excuses one missing reply from that
//! time, provided that the host answered its previous ping. This delays detection by at most one
//! interval. The monitor reads the drop counters every 250 ms, which can be too late for a shorter
//! `timeout`.

mod lost_frames;

use std::{net::SocketAddr, time::Duration};

use heartprobe_net::network::FrameLoss;
use heartprobe_time::{BootTime, Moment, nanos};
use probe_common::{index::InterfaceIndex, row::Ingress};

use self::lost_frames::LostFrames;

/// How long an interface is distrusted after it comes up. The kernel resolves its neighbours again, at one request per second, and
/// holds back pings meanwhile.
const SETTLE: Duration = Duration::from_secs(2);

/// The longest time between two turns of the monitor's loop that is not an outage. It turns at least five times a second.
const MAX_TURN: Duration = Duration::from_secs(1);

/// The longest outage that counts as short, ns. It can hide a beat of a long session only if that beat is due just then.
pub const SHORT: u64 = nanos(Duration::from_mins(5));

/// How many removed interfaces are remembered: containers add and remove them often.
const REMOVED: usize = 64;

/// An interface of this machine.
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Interface {
    /// Its index.
    pub index: InterfaceIndex,
    /// A hash of its name. A tunnel or an adapter that returns has its old name and a new index.
    pub name: u64,
    /// Whether targets are routed through it.
    pub has_targets: bool,
    /// The interface by which its frames arrive: a VLAN's parent, or itself.
    pub parent: InterfaceIndex,
    /// Whether it is up and has a carrier.
    pub works: bool,
    /// How often its carrier has changed, which shows short outages.
    pub carrier_changes: u32,
    /// Whether eBPF receives its pongs, so that they need no room in a socket.
    pub has_xdp: bool,
    /// Whether it loses many frames, because this machine does not fetch them in time.
    pub is_lossy: bool,
}

/// A UDP port of this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    /// Whether it is an IPv6 port.
    pub is_ipv6: bool,
    /// Its number.
    pub number: u16,
}

impl From<SocketAddr> for Port {
    fn from(address: SocketAddr) -> Self {
        Self {
            is_ipv6: address.is_ipv6(),
            number: address.port(),
        }
    }
}

/// The receive outages of this monitor.
#[derive(Debug, Default)]
pub struct LocalOutages {
    interfaces: Vec<TrackedInterface>,
    /// Removed interfaces, and when they were removed.
    removed: Vec<(Interface, Moment)>,
    /// When each socket last lost messages.
    overflows: Vec<(Port, Moment)>,
    lost_frames: LostFrames,
    /// When the last pause of the monitor ended.
    paused: Moment,
    /// When the last outage longer than [`SHORT`] ended.
    long: Moment,
    /// When the loop turned last.
    turned: Option<BootTime>,
}

#[derive(Clone, Copy, Debug)]
struct TrackedInterface {
    /// `has_targets` stays set, because the routes of an interface vanish before it does.
    interface: Interface,
    /// When it was first seen.
    added: Moment,
    /// Since when it can be relied on; `None`: it does not work.
    since: Option<Moment>,
    /// Since when it has not worked, if so.
    down: Moment,
}

impl LocalOutages {
    /// Sets the interfaces of this machine at `now`.
    pub fn set_interfaces(&mut self, interfaces: &[Interface], now: Moment) {
        let is_first = self.interfaces.is_empty();
        let old = std::mem::take(&mut self.interfaces);
        self.interfaces.extend(interfaces.iter().map(|&interface| {
            let before = old
                .iter()
                .find(|known| known.interface.index == interface.index);
            let interface = Interface {
                has_targets: interface.has_targets
                    || before.is_some_and(|known| known.interface.has_targets),
                works: interface.works && !interface.is_lossy,
                ..interface
            };
            let known = old.iter().find(|known| {
                let old = known.interface;
                (old.index, old.works, old.carrier_changes)
                    == (interface.index, interface.works, interface.carrier_changes)
            });
            let settled = if is_first { now } else { now + SETTLE };
            let since = known.map_or(interface.works.then_some(settled), |known| known.since);
            let broken = before.filter(|known| !known.interface.works);
            let down = broken.map_or(now, |known| known.down);
            if interface.works && now.since(down) > SHORT {
                self.long = settled;
            }
            TrackedInterface {
                interface,
                added: before.map_or(now, |known| known.added),
                since,
                down,
            }
        }));
        let exists = |old: &Interface| interfaces.iter().any(|new| new.index == old.index);
        self.removed
            .extend(old.iter().map(|known| (known.interface, now)));
        self.removed.retain(|(old, _)| !exists(old));
        while self.removed.len() > REMOVED {
            let unused = self.removed.iter().position(|(old, _)| !old.has_targets);
            self.removed.remove(unused.unwrap_or(0));
        }
    }

    /// Notes that the socket at `port` lost messages until `now`, because its buffer was full.
    pub fn overflow(&mut self, port: Port, now: Moment) {
        match self.overflows.iter_mut().find(|(known, _)| *known == port) {
            Some((_, until)) => *until = now,
            None => self.overflows.push((port, now)),
        }
    }

    /// Notes frames that an interface has dropped.
    pub fn lose_frames(&mut self, loss: FrameLoss) {
        self.lost_frames.add(loss);
    }

    /// Returns whether a dropped frame may have been the pong of a ping that was in flight from `sent` to `end`. Each frame explains
    /// only one ping. `interface` and `ingress` are as in [`Self::may_have_lost`].
    pub fn claim_lost_frame(
        &mut self,
        interface: InterfaceIndex,
        ingress: Ingress,
        (sent, end): (Moment, Moment),
    ) -> bool {
        let back = self.return_interface(interface, ingress);
        let parent = self
            .known(back)
            .map_or(back, |known| known.interface.parent);
        self.lost_frames.claim(parent, sent, end)
    }

    /// Records a turn of the monitor's loop, to detect pauses. `boot_time` is `now` on the clock
    /// that keeps running during suspend.
    pub fn turn(&mut self, now: Moment, boot_time: BootTime) {
        self.measure_turn(now, boot_time);
    }

    /// Like [`Self::turn`], and returns the length of the pause before the turn, if any.
    pub fn measure_turn(&mut self, now: Moment, boot_time: BootTime) -> Option<Duration> {
        let before = self.turned.replace(boot_time).unwrap_or(boot_time);
        let pause = boot_time.since(before);
        if pause > MAX_TURN {
            self.paused = now;
        }
        if pause > Duration::from_nanos(SHORT) {
            self.long = now;
        }
        (pause > MAX_TURN).then_some(pause)
    }

    /// Returns when the last outage longer than [`SHORT`] ended, whatever its cause.
    pub const fn last_long(&self) -> Moment {
        self.long
    }

    /// Returns since when the monitor has received without interruption on `interface` and `port`; `None` if it cannot receive now.
    /// `port` is `None` if XDP receives instead of a socket.
    pub fn receives_since(&self, interface: InterfaceIndex, port: Option<Port>) -> Option<Moment> {
        let mut overflows = self.overflows.iter();
        let overflow = overflows.find(|(known, _)| Some(*known) == port);
        let lost = overflow.map_or(Moment(0), |&(_, until)| until);
        Some(self.relied_on_since(interface)?.max(lost).max(self.paused))
    }

    /// Returns whether this machine may have lost the ping that was sent at `sent` by `interface` from `port`, or its pong.
    /// `ingress` is the interface of the target's last pong.
    pub fn may_have_lost(
        &self,
        interface: InterfaceIndex,
        ingress: Ingress,
        port: Port,
        sent: Moment,
    ) -> bool {
        let back = self.return_interface(interface, ingress);
        let port = (!self.has_xdp(back)).then_some(port);
        [interface, back].into_iter().any(|interface| {
            self.receives_since(interface, port)
                .is_none_or(|since| since >= sent)
        })
    }

    /// Returns the interface on which a target's messages arrive. Pings to the target leave by `interface`, and its last pong arrived
    /// by `ingress`.
    pub fn return_interface(&self, interface: InterfaceIndex, ingress: Ingress) -> InterfaceIndex {
        let is_ingress = |index| Ingress::of(index) == ingress;
        let is_same = |known: &TrackedInterface| {
            is_ingress(known.interface.index) || is_ingress(known.interface.parent)
        };
        if !ingress.is_known() || self.known(interface).is_none_or(is_same) {
            return interface;
        }
        // An `Ingress` stores only some bits of the index, so several interfaces can match.
        let removed = self.removed.iter().filter(|(old, _)| is_ingress(old.index));
        let removed = removed.max_by_key(|(old, at)| (old.has_targets, *at));
        let is_newcomer = |known: &TrackedInterface| {
            removed.is_some_and(|&(old, at)| old.has_targets && known.added >= at)
        };
        let other = self
            .interfaces
            .iter()
            .filter(|known| is_ingress(known.interface.index) && !is_newcomer(known))
            .min_by_key(|known| known.since.unwrap_or(Moment(u64::MAX)));
        match (other, removed) {
            (Some(other), _) => other.interface.index,
            // If the target is now routed through a newer interface, that is the replacement.
            (None, Some(&(old, at))) if self.known(interface).is_some_and(|out| out.added < at) => {
                old.index
            }
            (None, _) => interface,
        }
    }

    /// Returns whether an interface was removed before `moment`.
    pub fn was_removed_before(&self, interface: InterfaceIndex, moment: Moment) -> bool {
        self.removed
            .iter()
            .any(|&(old, at)| old.index == interface && at < moment)
    }

    /// Returns the one of `interfaces` that is down, or else came up last. Removed interfaces are ignored.
    pub fn last_to_work(
        &self,
        interfaces: impl Iterator<Item = InterfaceIndex>,
    ) -> Option<InterfaceIndex> {
        let known = interfaces.filter_map(|index| self.known(index));
        let last = known.max_by_key(|known| known.since.unwrap_or(Moment(u64::MAX)));
        last.map(|known| known.interface.index)
    }

    /// Returns whether XDP receives the pongs that arrive by an interface.
    pub fn has_xdp(&self, interface: InterfaceIndex) -> bool {
        self.known(interface)
            .is_some_and(|known| known.interface.has_xdp)
    }

    fn known(&self, interface: InterfaceIndex) -> Option<&TrackedInterface> {
        let mut known = self.interfaces.iter();
        known.find(|known| known.interface.index == interface)
    }

    /// Works like [`Self::receives_since`], but ignores pauses and overflows.
    pub fn relied_on_since(&self, interface: InterfaceIndex) -> Option<Moment> {
        if let Some(known) = self.known(interface) {
            return known.since;
        }
        let working = self.interfaces.iter().filter_map(|known| known.since);
        let removed = self.removed.iter().find(|(old, _)| old.index == interface);
        match removed {
            Some((old, _)) => {
                self.interfaces
                    .iter()
                    .find(|new| new.interface.name == old.name)?
                    .since
            }
            None if self.interfaces.is_empty() => Some(Moment(0)),
            // The interface is unknown and could be any, so use the one that has worked longest.
            None => working.min(),
        }
    }
}

#[cfg(test)]
mod tests;
