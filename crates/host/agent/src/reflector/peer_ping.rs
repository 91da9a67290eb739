//! How this host pings another one for a monitor, as a witness and in the mesh.

use std::{net::IpAddr, sync::Arc};

use heartprobe_time::Moment;
use heartprobe_values::address::usable;
use ipnet::IpNet;
use probe_common::wire::{Kind, Message};

/// Which other hosts this one pings for monitors.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerPolicy {
    /// Whether it refuses to take part in a mesh.
    pub refuses_mesh: bool,
    /// The only networks that it pings; `None`: any.
    pub networks: Option<Vec<IpNet>>,
}

impl PeerPolicy {
    /// Reads a network or a single address.
    pub fn parse_network(text: &str) -> Result<IpNet, String> {
        let network = text.parse().or_else(|_| text.parse::<IpAddr>().map(IpNet::from));
        network.map_err(|_| {
            format!("invalid network {text:?}: expected one such as 192.0.2.0/24 or 2001:db8::/32")
        })
    }
}

/// Makes pings, and recognises their pongs.
#[derive(Clone, Debug)]
pub(super) struct PeerPinger {
    /// Drawn at random at start: no older pong answers a ping of this run.
    epoch: u32,
    networks: Option<Arc<[IpNet]>>,
}

impl PeerPinger {
    pub(super) fn new(epoch: u32, policy: &PeerPolicy) -> Self {
        Self { epoch, networks: policy.networks.as_deref().map(Arc::from) }
    }

    /// Returns whether a monitor may have this host ping `ip`. It must be a host's address, and not one that only this host can reach.
    pub(super) fn may_ping(&self, ip: IpAddr, monitor: IpAddr) -> bool {
        let is_link_local = matches!(ip, IpAddr::V4(v4) if v4.is_link_local());
        let is_own = ip.is_loopback() && !monitor.is_loopback();
        let networks = self.networks.as_ref();
        let is_allowed =
            networks.is_none_or(|networks| networks.iter().any(|network| network.contains(&ip)));
        usable(ip).is_ok()
            && is_allowed
            && !is_link_local
            && !is_own
            && ip.is_ipv4() == monitor.is_ipv4()
    }

    /// Returns a ping, whose pong echoes `number` and `seq`.
    pub(super) const fn ping(&self, number: u32, seq: u32, now: Moment) -> Message {
        Message::ping(number, seq, self.epoch, now.0)
    }

    pub(super) fn is_answer(&self, message: &Message) -> bool {
        message.kind == Kind::Pong && message.epoch == self.epoch
    }
}
