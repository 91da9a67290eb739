//! The source addresses, interfaces and DSCPs of classes that set their own.

use std::{io, time::Duration};

use heartprobe_fleet::{Class, Probe};
use heartprobe_net::udp::{Via, is_deaf_to_udp};
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_time::Moment;
use heartprobe_values::egress::Egress;
use probe_common::index::ClassIndex;

/// How long an interface's index is cached. Tunnels and dial-up links get a new index each time they come up.
const REFRESH: Duration = Duration::from_secs(1);

/// Empty while no class of datagrams sets anything.
#[derive(Debug, Default)]
pub struct Egresses {
    /// The place in `known` for each class.
    by_class: Vec<Option<usize>>,
    known: Vec<KnownEgress>,
    log_limit: LogLimit<Egress>,
}

#[derive(Debug)]
struct KnownEgress {
    egress: Egress,
    is_udp: bool,
    /// `None`: pings cannot be sent or answered that way.
    via: Option<Via>,
    valid_until: Moment,
}

impl Egresses {
    /// Sets the classes of the fleet.
    pub fn set_classes(&mut self, classes: &[Class]) {
        self.known.clear();
        let place = |class: &Class| {
            if class.egress.is_usual() || class.probe.is_connection() {
                return None;
            }
            let is_udp = class.probe != Probe::Icmp;
            let is_same =
                |known: &KnownEgress| known.egress == class.egress && known.is_udp == is_udp;
            self.known.iter().position(is_same).or_else(|| {
                let egress = class.egress.clone();
                self.known.push(KnownEgress { egress, is_udp, via: None, valid_until: Moment(0) });
                Some(self.known.len() - 1)
            })
        };
        self.by_class = classes.iter().map(place).collect();
        if self.known.is_empty() {
            self.by_class.clear();
        }
    }

    /// Returns whether no class sets anything.
    pub fn is_empty(&self) -> bool {
        self.known.is_empty()
    }

    /// Returns whether a class sets something, so that raw frames must not carry its pings.
    pub fn has(&self, class: ClassIndex) -> bool {
        self.place(class).is_some()
    }

    fn place(&self, class: ClassIndex) -> Option<usize> {
        *self.by_class.get(class.get())?
    }

    /// Returns how the pings of a class leave; `None`: they cannot.
    pub(super) fn via(&mut self, class: ClassIndex) -> Option<Via> {
        let Some(place) = self.place(class) else {
            return Some(Via::default());
        };
        let known = &mut self.known[place];
        let now = clock::monotonic();
        if now >= known.valid_until {
            let via = known.look_up();
            if let Err(error) = &via
                && self.log_limit.count(known.egress.clone(), now).is_some()
            {
                let interface = known.egress.interface.as_deref().unwrap_or_default();
                tracing::warn!(
                    %interface,
                    "cannot use source_interface {interface}: {error}; its pings count as unsent, not as missed"
                );
            }
            known.via = via.ok();
            known.valid_until = now + REFRESH;
        }
        known.via
    }
}

impl KnownEgress {
    fn look_up(&self) -> io::Result<Via> {
        if self.is_udp && self.egress.interface.as_deref().is_some_and(is_deaf_to_udp) {
            return Err(io::Error::other(
                "replies from a VRF need sysctl net.ipv4.udp_l3mdev_accept=1",
            ));
        }
        Via::of(&self.egress)
    }
}
