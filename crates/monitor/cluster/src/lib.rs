//! Several monitors that agree: each tells the others what it holds of the targets, and a quorum of them decides.
//! `docs/reference/cluster.md` describes it.
//!
//! [`gossip`], and [`agreement`] with what it is made of, do no I/O and have no clock, so that a simulation can drive whole
//! clusters. [`Cluster`] carries the gossip and the votes, on a thread of its own.

#![forbid(unsafe_code)]

pub mod agent_notes;
pub mod agreement;
pub mod ballot;
mod beats;
pub mod broadcast;
mod by_key;
pub mod by_number;
mod connect;
mod datagram;
mod discovery;
pub mod etcd;
pub mod evidence;
mod exchange;
pub mod faults;
pub mod fleet_digest;
mod goodbye;
pub mod gossip;
mod handover;
mod identity;
mod incidents;
mod isolation;
pub mod json_message;
pub mod leader;
pub mod list_differences;
pub mod lost_votes;
mod maintenance;
pub mod members;
pub mod metrics;
pub mod outages;
pub mod page_urls;
pub mod quorum;
mod report;
mod sealed;
mod secret;
pub mod stale_votes;
pub mod topic;
pub mod transport;
pub mod veto;
pub mod votes;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use heartprobe_fleet::{shares, shares::TargetShare};
use probe_common::siphash::{Key, identity};
use tokio::sync::watch;

pub use self::exchange::{Cluster, PeerMessage};
use self::{handover::Handover, leader::LeaderChoice, members::MemberStatus, quorum::VotingRules};

/// A monitor that says nothing for this long has no votes until it is back. Each tells that it lives every second.
pub const SILENCE: Duration = Duration::from_secs(3);

/// How many monitors observe each target, unless the configuration tells.
pub const OBSERVERS: usize = 3;

/// The most monitors that a cluster has.
pub const MOST_MONITORS: usize = 50;

/// A cluster, as one of its monitors knows it.
#[derive(Clone, Debug)]
pub struct Membership {
    /// All its monitors, in the order of their names.
    pub members: Vec<Member>,
    /// Which of them this one is.
    pub own: usize,
    /// Where this one listens; `None`: everywhere, at its port.
    pub listen: Option<SocketAddr>,
    /// The key that this one sends with, and another that it accepts. The owner of the sender can change them at any time.
    pub keys: watch::Sender<[Key; 2]>,
    /// How many observe each target, and how many of these must agree.
    pub rules: VotingRules,
    /// How the leader is elected.
    pub leader: LeaderChoice,
    /// Whether only the leader observes targets.
    pub is_standby: bool,
}

impl Membership {
    /// Returns what stands for each monitor where they share the fleet.
    pub fn identities(&self) -> Vec<u64> {
        let members = self.members.iter();
        let members = members.map(|member| shares::member(identity(&member.name), member.weight));
        members.collect()
    }

    /// Says whose votes do not arrive although the gossip finds them, and what to do; `None`: nobody's.
    pub fn describe_unheard(&self, members: &[MemberStatus]) -> Option<String> {
        let names = |is_direct: bool| {
            let members = self.members.iter().zip(members);
            let unheard = members.filter(|(_, status)| {
                status.is_live && !status.is_heard() && status.is_direct == is_direct
            });
            let names: Vec<_> = unheard.map(|(member, _)| &*member.name).collect();
            (!names.is_empty()).then(|| names.join(", "))
        };
        let port = self.members[self.own].port;
        let no_tcp = names(true).map(|names| {
            format!("no votes arrive from {names}, although UDP passes: let TCP pass to port {port} of this monitor")
        });
        let nothing = names(false).map(|names| {
            format!("neither TCP nor UDP arrives from {names}: check the route, and let both pass to port {port} of this monitor")
        });
        let parts: Vec<_> = no_tcp.into_iter().chain(nothing).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// Returns which targets this monitor observes when it starts; `None`: all.
    pub fn first_share(&self) -> Option<Arc<TargetShare>> {
        let VotingRules { monitors, observers, .. } = self.rules;
        let identities = self.identities().into();
        let begin = if self.is_standby {
            Handover::standby(identities, self.own)
        } else {
            Handover::new(identities, self.own, observers)
        };
        (observers < monitors).then(|| begin.share().clone())
    }
}

/// A monitor of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// What it is called.
    pub name: Arc<str>,
    /// Its address or its DNS name.
    pub host: Box<str>,
    /// Its port: of UDP for the gossip, and of TCP for votes.
    pub port: u16,
    /// How much it observes, compared to others.
    pub weight: u8,
}

#[cfg(any(test, feature = "testing"))]
#[expect(missing_docs, clippy::unwrap_used, reason = "a helper of tests")]
pub mod simulation;
#[cfg(test)]
mod tests;
