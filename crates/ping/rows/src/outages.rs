//! Receive outages: times in which this monitor could not receive, so that silence proves nothing.
//!
//! Pings and beats ask the same question: since when has the monitor been able to receive without a
//! break? Messages sent before that may have been lost on this machine. So only the end of the last
//! outage is stored, for each cause:
//!
//! | cause | what it hides |
//! | --- | --- |
//! | an interface was down, or has just come up | the hosts that need it, unless heard since |
//! | an interface awaits its first reply | the same, for at most a minute |
//! | an interface lost many frames | what arrives by that interface |
//! | the buffer of a socket was full | what arrives at the port of that socket |
//! | the monitor was stopped, or its machine suspended | everything |
//!
//! What the monitor has heard counts for more than the flags of an interface. But a message proves
//! only its own path: a heartbeat does not show that pings get through, and taking it for that
//! would make a live host dead as soon as its service stops.
//!
//! If a NIC drops less than one frame in 20, each dropped frame excuses one missing reply from that
//! time, provided that the host answered its previous ping. This delays detection by at most one
//! interval. The monitor reads the drop counters every 250 ms, which can be too late for a shorter
//! `timeout`.

mod excuses;
mod host_path;
mod links;
mod lost_frames;
mod replies;

use std::{net::SocketAddr, time::Duration};

use heartprobe_net::network::{FrameLoss, LOOPBACK};
use heartprobe_time::{BootTime, Moment};
use probe_common::index::InterfaceIndex;

pub use self::{
    excuses::{Excuse, ExcuseCounts, ExcusedPings},
    host_path::{HostPath, LinkHistory},
    links::{Interface, SHORT, TRIAL},
    replies::LinkReplies,
};
use self::{
    links::{Links, TrackedLink},
    lost_frames::LostFrames,
};

/// The longest time between two turns of the monitor's loop that is not an outage. It turns at least five times a second.
const MAX_TURN: Duration = Duration::from_secs(1);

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
        Self { is_ipv6: address.is_ipv6(), number: address.port() }
    }
}

/// The receive outages of this monitor.
#[derive(Debug, Default)]
pub struct LocalOutages {
    links: Links,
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

impl LocalOutages {
    /// Sets the interfaces of this machine at `now`.
    pub fn set_interfaces(&mut self, interfaces: &[Interface], now: Moment) {
        self.long = self.links.set(interfaces, now).unwrap_or(self.long);
    }

    /// Returns whether a message of this time may be the first that an interface brings.
    #[inline]
    pub fn awaits_replies(&self, at: Moment) -> bool {
        self.links.has_trial(at)
    }

    /// Returns whether a link with targets has begun a trial after a whole one without a reply.
    pub fn has_repeated_trial(&self) -> bool {
        self.links.iter().any(TrackedLink::has_repeated_trial)
    }

    /// Returns whether this interface has still to bring its first reply.
    pub fn awaits_reply_by(&self, interface: InterfaceIndex, now: Moment) -> bool {
        self.links.has_trial(now) && self.links.is_on_trial(interface)
    }

    /// Notes that an interface has carried a message of this time: an answered ping, its reply or a
    /// heartbeat.
    pub fn note_reply(&mut self, interface: InterfaceIndex, at: Moment) {
        self.links.note_reply(interface, at);
    }

    /// Trusts the present interfaces without a reply.
    pub fn skip_trials(&mut self) {
        self.links.skip_trials();
    }

    /// Notes that messages depend on an interface, so that it is not forgotten after its removal.
    pub fn keep(&mut self, interface: InterfaceIndex) {
        self.links.keep(interface);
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

    /// Returns an excuse if a dropped frame may have been the pong of a ping that was in flight
    /// from `sent` to `end`. Each frame explains only one ping.
    pub fn claim_lost_frame(
        &mut self,
        path: &HostPath,
        (sent, end): (Moment, Moment),
    ) -> Option<Excuse> {
        let nic = self.interface(path.receiver(), path)?.parent;
        self.lost_frames.claim(nic, sent, end).then_some(Excuse::Frames(nic))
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

    /// Returns whether an interface in use has ever been down. Until then, nothing needs to record
    /// [`HostPath::heard`].
    pub const fn has_link_failed(&self) -> bool {
        self.links.have_failed
    }

    /// Returns why this machine may have lost a ping that was `sent` then from `port`, or its pong.
    pub fn excuse(&self, path: &HostPath, port: Port, sent: Moment) -> Option<Excuse> {
        let may_have_lost = |since: Option<Moment>| since.is_none_or(|since| since >= sent);
        let mut needed = self.resolve(path.interfaces(), path);
        if let Some(link) = needed.find(|link| may_have_lost(link.works_since(path.heard))) {
            let name = link.interface.name.clone();
            let works = link.interface.works;
            return Some(if works { Excuse::Settling(name) } else { Excuse::Link(name) });
        }
        let mut receivers = self.resolve([path.receiver()], path);
        if let Some(link) = receivers.find(|link| may_have_lost(link.lossless_since())) {
            return Some(Excuse::Frames(link.interface.parent));
        }
        let has_xdp = self.interface(path.receiver(), path).is_some_and(|link| link.has_xdp);
        if !has_xdp && self.overflowed(port) >= sent {
            return Some(Excuse::Socket);
        }
        (self.paused >= sent).then_some(Excuse::Pause)
    }

    /// Returns since when all of these interfaces have worked for a host, or else one that does not.
    pub fn works_since(
        &self,
        interfaces: impl IntoIterator<Item = InterfaceIndex>,
        path: &HostPath,
    ) -> Result<Moment, &Interface> {
        let since = |link: &TrackedLink| link.works_since(path.heard);
        latest(self.resolve(interfaces, path), since)
    }

    /// Returns since when all of these interfaces have lost few frames, or else one that loses many.
    pub fn lossless_since(
        &self,
        interfaces: impl IntoIterator<Item = InterfaceIndex>,
        path: &HostPath,
    ) -> Result<Moment, &Interface> {
        latest(self.resolve(interfaces, path), TrackedLink::lossless_since)
    }

    /// Returns since when some interface has worked, for a host that could be behind any. Loopback
    /// counts only on a machine without other interfaces.
    pub fn any_works_since(&self) -> Option<Moment> {
        let is_remote = |link: &&TrackedLink| link.interface.index != LOOPBACK;
        let mut links = self.links.iter().filter(is_remote).peekable();
        if links.peek().is_none() {
            return Some(Moment(0));
        }
        links.filter_map(|link| link.works_since(Moment(0))).min()
    }

    /// Returns whether netlink has reported the interfaces, and so the routes.
    pub fn knows_routes(&self) -> bool {
        self.links.iter().any(|link| link.interface.index.is_known())
    }

    /// Returns when the last pause ended, or the last overflow at `port`.
    pub fn uninterrupted_since(&self, port: Option<Port>) -> Moment {
        port.map_or(self.paused, |port| self.overflowed(port).max(self.paused))
    }

    /// Returns the interface that an index stands for now: itself, or its successor.
    pub fn interface(&self, index: InterfaceIndex, path: &HostPath) -> Option<&Interface> {
        let link = self.links.resolve(index, path.outgoing, Moment(0)).last()?;
        Some(&link.interface)
    }

    /// Returns whether an index stands for the same interface as `lower`, or for a VLAN on it.
    pub fn is_on(&self, index: InterfaceIndex, lower: InterfaceIndex) -> bool {
        // Names, because a member of a bond may stand for the bond.
        let find = |index| self.interface(index, &HostPath::default());
        let is_lower = |link: &Interface| find(lower).is_some_and(|lower| lower.name == link.name);
        find(index).is_some_and(|link| is_lower(link) || find(link.parent).is_some_and(is_lower))
    }

    /// Returns whether an interface with this index exists now.
    pub fn exists(&self, index: InterfaceIndex) -> bool {
        let mut links = self.links.iter();
        links.any(|link| link.exists && link.interface.index == index)
    }

    fn overflowed(&self, port: Port) -> Moment {
        let overflow = self.overflows.iter().find(|(known, _)| *known == port);
        overflow.map_or(Moment(0), |&(_, until)| until)
    }

    fn resolve(
        &self,
        interfaces: impl IntoIterator<Item = InterfaceIndex>,
        &HostPath { outgoing, heard, .. }: &HostPath,
    ) -> impl Iterator<Item = &TrackedLink> {
        let known = interfaces.into_iter().filter(|index| index.is_known());
        known.flat_map(move |index| self.links.resolve(index, outgoing, heard))
    }
}

/// Returns the latest of the links' times, or else the first link without one.
fn latest<'a>(
    mut links: impl Iterator<Item = &'a TrackedLink>,
    since: impl Fn(&TrackedLink) -> Option<Moment>,
) -> Result<Moment, &'a Interface> {
    links.try_fold(Moment(0), |latest, link| Ok(latest.max(since(link).ok_or(&link.interface)?)))
}

#[cfg(test)]
mod tests;
