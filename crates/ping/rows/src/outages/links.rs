//! The interfaces of this machine, and since when each has worked.
//!
//! A removed interface counts as down until it has a successor: an interface of the same name, or a
//! newer one that the host is routed through.
//!
//! A carrier does not show that the switch forwards. So after the monitor's start, and after each
//! change of its carrier, an interface is on trial until a reply arrives by it.

use std::{cmp::Reverse, sync::Arc, time::Duration};

use heartprobe_net::network::LOOPBACK;
use heartprobe_time::{Moment, nanos};
use probe_common::index::InterfaceIndex;

/// How long an interface is distrusted after it comes up. The kernel resolves its neighbours again,
/// at one request per second, and holds back pings meanwhile.
pub(super) const SETTLE: Duration = Duration::from_secs(2);

/// How long an interface is on trial at most: all its hosts may be dead. Spanning tree blocks a
/// port for 30 s.
pub const TRIAL: Duration = Duration::from_mins(1);

/// The longest outage that counts as short, ns. It can hide a beat of a long session only if that
/// beat is due just then.
pub const SHORT: u64 = nanos(Duration::from_mins(5));

/// How many removed interfaces are remembered: containers add and remove them often.
const REMOVED: usize = 64;

/// An interface of this machine.
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// Its index.
    pub index: InterfaceIndex,
    /// Its name. A tunnel or an adapter that returns has its old name and a new index.
    pub name: Arc<str>,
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

impl Interface {
    const fn is_sound(&self) -> bool {
        self.works && !self.is_lossy
    }
}

/// An interface that exists, or was removed lately.
#[derive(Clone, Debug)]
pub(super) struct TrackedLink {
    /// `has_targets` stays set, because the routes of an interface vanish before it does.
    pub(super) interface: Interface,
    pub(super) exists: bool,
    /// When its name was first seen.
    added: Moment,
    /// When it was last seen to go down, come up, change its carrier or vanish.
    changed: Moment,
    /// When it last worked without losing many frames.
    down: Moment,
    /// When its last outage ended, unless it is on trial.
    settled: Moment,
    /// When its trial began, unless a reply has ended it.
    trial: Option<Moment>,
    /// When the first of the trials began that no reply has ended.
    first_trial: Moment,
    /// When it last stopped losing many frames.
    drained: Moment,
}

impl TrackedLink {
    /// Returns since when it has worked for a host that was last `heard` then; `None`: it does not.
    pub(super) fn works_since(&self, heard: Moment) -> Option<Moment> {
        if !self.interface.works {
            return (heard > self.changed).then_some(self.changed);
        }
        match self.trial {
            Some(began) if heard <= self.changed => Some(self.settled.max(began + TRIAL)),
            _ => Some(self.settled),
        }
    }

    pub(super) fn has_repeated_trial(&self) -> bool {
        self.exists
            && self.interface.has_targets
            && self.trial.is_some_and(|began| began > self.first_trial + TRIAL)
    }

    /// Ends its trial with the reply to a ping that was `sent` then.
    fn end_trial(&mut self, sent: Moment) {
        let Some(began) = self.trial else { return };
        // That ping may have been answered before the carrier changed.
        if sent < began && self.settled > began {
            return;
        }
        self.trial = None;
        // The switch may have begun to forward just now, and the neighbours are still unresolved.
        if sent > began + SETTLE {
            self.settled = (sent + SETTLE).min(began + TRIAL);
        }
    }

    /// Returns since when it has lost few frames; `None` if it loses many.
    pub(super) fn lossless_since(&self) -> Option<Moment> {
        (!self.interface.is_lossy).then_some(self.drained)
    }

    /// Returns whether it may have this index, of which a receiver keeps only the low 16 bits.
    fn may_have_index(&self, index: InterfaceIndex) -> bool {
        let own = self.interface.index.0;
        index.is_known() && [own, own & 0xffff].contains(&index.0)
    }

    fn update(&mut self, new: &Interface, now: Moment) {
        let old = std::mem::replace(&mut self.interface, new.clone());
        self.interface.has_targets |= old.has_targets;
        if (old.works, old.carrier_changes) != (new.works, new.carrier_changes) {
            self.changed = now;
            self.settled = now + SETTLE;
            if self.trial.replace(now).is_none() {
                self.first_trial = now;
            }
        }
        if old.is_sound() {
            self.down = now;
        }
        if old.is_lossy {
            self.drained = now + SETTLE;
        }
    }

    fn remove(&mut self, now: Moment) {
        let removed = Interface { works: false, is_lossy: false, ..self.interface.clone() };
        self.update(&removed, now);
        self.exists = false;
        self.changed = now;
    }
}

/// All interfaces, the oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Links {
    tracked: Vec<TrackedLink>,
    /// Whether one with targets has ever been down or removed.
    pub(super) have_failed: bool,
    /// When the last trial ends at the latest.
    trials_end: Moment,
    /// The indexes that stand for no interface on trial, so that a reply costs no search.
    proven: Vec<InterfaceIndex>,
}

impl Links {
    /// Sets the interfaces at `now`. Returns the end of a long outage, if one has just ended.
    pub(super) fn set(&mut self, interfaces: &[Interface], now: Moment) -> Option<Moment> {
        let settled = if self.tracked.is_empty() { now } else { now + SETTLE };
        let is_listed = |old: &Interface| interfaces.iter().any(|new| new.index == old.index);
        for link in &mut self.tracked {
            if link.exists && !is_listed(&link.interface) {
                link.remove(now);
            }
        }
        let mut long = None;
        for interface in interfaces {
            let link = self.find_or_add(interface, now, settled);
            let was_down = !link.interface.is_sound() || link.changed == now;
            if was_down && interface.is_sound() && now.since(link.down) > SHORT {
                long = Some(settled);
            }
            link.update(interface, now);
        }
        let has_failed = |link: &TrackedLink| link.interface.has_targets && !link.interface.works;
        self.have_failed |= self.tracked.iter().any(has_failed);
        self.forget_removed();
        let trials = self.tracked.iter().filter_map(|link| link.trial);
        self.trials_end = trials.max().map_or(Moment(0), |began| began + TRIAL);
        if self.tracked.iter().any(|link| link.trial == Some(now)) {
            self.proven.clear();
        }
        long
    }

    /// Returns whether a reply to a ping that was `sent` then may end a trial.
    #[inline]
    pub(super) fn has_trial(&self, sent: Moment) -> bool {
        sent < self.trials_end
    }

    /// Returns whether an index stands for an interface on trial.
    pub(super) fn is_on_trial(&self, index: InterfaceIndex) -> bool {
        let is_tried = |link: &TrackedLink| link.exists && link.trial.is_some();
        !self.proven.contains(&index)
            && self.tracked.iter().any(|link| link.may_have_index(index) && is_tried(link))
    }

    /// Notes that an interface has carried a ping that was `sent` then, or its reply.
    pub(super) fn note_reply(&mut self, index: InterfaceIndex, sent: Moment) {
        if self.proven.contains(&index) {
            return;
        }
        let used = self.resolve(index, InterfaceIndex::default(), sent).last();
        // By name, because each member of a bond may stand for the bond.
        if let Some(name) = used.map(|link| link.interface.name.clone()) {
            for link in self.tracked.iter_mut().filter(|link| link.interface.name == name) {
                link.end_trial(sent);
            }
        }
        if !self.is_on_trial(index) {
            self.proven.push(index);
        }
    }

    /// Ends all trials, as if each interface had brought a reply at once.
    pub(super) fn skip_trials(&mut self) {
        for link in &mut self.tracked {
            link.trial = None;
        }
    }

    fn find_or_add(&mut self, new: &Interface, now: Moment, settled: Moment) -> &mut TrackedLink {
        let is_same = |link: &TrackedLink| link.exists && link.interface.index == new.index;
        if let Some(position) = self.tracked.iter().position(is_same) {
            return &mut self.tracked[position];
        }
        let predecessor = self.tracked.iter().rfind(|old| old.interface.name == new.name);
        let link = TrackedLink {
            interface: new.clone(),
            exists: true,
            added: predecessor.map_or(now, |old| old.added),
            changed: now,
            down: predecessor.filter(|old| !old.exists).map_or(now, |old| old.down),
            settled,
            trial: (new.index != LOOPBACK && new.index.is_known()).then_some(now),
            first_trial: now,
            drained: Moment(0),
        };
        self.tracked.push_mut(link)
    }

    fn forget_removed(&mut self) {
        let removed = self.tracked.iter().filter(|link| !link.exists).count();
        for _ in REMOVED..removed {
            let removed = self.tracked.iter().enumerate().filter(|(_, link)| !link.exists);
            let least = removed.min_by_key(|(_, link)| (link.interface.has_targets, link.changed));
            if let Some((position, _)) = least {
                self.tracked.remove(position);
            }
        }
    }

    /// Treats a failed interface like one with targets, because messages depend on it.
    pub(super) fn keep(&mut self, index: InterfaceIndex) {
        for link in self.tracked.iter_mut().filter(|link| link.interface.index == index) {
            link.interface.has_targets = true;
            self.have_failed = true;
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &TrackedLink> {
        self.tracked.iter()
    }

    /// Returns the whole index of the likeliest interface. On a machine that starts containers, an
    /// unused interface sooner or later shares its low bits with one in use.
    fn whole_index(&self, index: InterfaceIndex) -> Option<InterfaceIndex> {
        let matching = self.tracked.iter().filter(|link| link.may_have_index(index));
        let likeliest = matching.max_by_key(|link| {
            let is_exact = link.interface.index == index;
            (link.interface.has_targets, is_exact, link.exists, Reverse(link.added))
        });
        likeliest.map(|link| link.interface.index)
    }

    /// Returns the links that an index stands for now, for a host that was last `heard` then and is
    /// routed by `outgoing`. There are several only if indexes were reused.
    pub(super) fn resolve(
        &self,
        index: InterfaceIndex,
        outgoing: InterfaceIndex,
        heard: Moment,
    ) -> impl Iterator<Item = &TrackedLink> {
        let successor = move |old: &TrackedLink| {
            let mut links = self.tracked.iter();
            let namesake = links.clone().rfind(|new| new.interface.name == old.interface.name);
            let replacement = links.find(|new| {
                new.exists && new.interface.index == outgoing && new.added >= old.changed
            });
            namesake.filter(|new| new.exists).or(replacement).or(namesake)
        };
        let index = self.whole_index(index);
        let matching = self.tracked.iter().filter(move |link| Some(link.interface.index) == index);
        let is_reused = matching.clone().any(|link| link.exists);
        matching.filter_map(move |link| match link.exists {
            true => Some(link),
            false if is_reused && heard > link.changed => None,
            false => successor(link),
        })
    }
}
