//! The cluster that a monitor belongs to.

mod leader;

use std::net::{IpAddr, SocketAddr};

use anyhow::Context;
use heartprobe_cluster::{
    MOST_MONITORS, Member, Membership, OBSERVERS,
    leader::LeaderChoice,
    quorum::{Quorum, VotingRules},
};
use heartprobe_fleet::shares::MOST_WEIGHT;
use heartprobe_values::{address, address::AddressKind, is_invisible};
use heartprobe_yaml::{Field, keys, keys::read_keys, problem::INVISIBLE};
use probe_common::siphash::Key;
use tokio::sync::watch;

use super::budget::Budget;

keys!(ClusterKeys: name, monitors, keys, listen, observers, weights, quorum, leader, mode);

/// The TCP port of a monitor that has none in the configuration.
const PORT: u16 = 4864;

/// What the configuration says of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// Which of the monitors this one is; `None`: the one with this host's name.
    name: Option<Box<str>>,
    members: Vec<Member>,
    listen: Option<SocketAddr>,
    keys: [Key; 2],
    rules: VotingRules,
    leader: LeaderChoice,
    is_standby: bool,
}

impl ClusterConfig {
    /// Reads `cluster`. Every host knows the `fleet_keys`, so the cluster must have different ones.
    pub(super) fn read(field: &Field<'_>, fleet_keys: Option<[Key; 2]>) -> Option<Self> {
        let cluster = ClusterKeys::read(field)?;
        let mut members = read_members(&cluster.monitors).unwrap_or_default();
        read_weights(&cluster.weights, &mut members);
        let modes = [("share", false), ("standby", true)];
        let is_standby = cluster.mode.word(&modes).unwrap_or(false);
        if is_standby {
            for key in [cluster.weights, cluster.observers] {
                key.forbid("needs mode: share; with standby only the leader probes");
            }
        }
        let example = format!("0.0.0.0:{PORT} or \"[::]:{PORT}\"");
        Some(Self {
            name: read_name(&cluster.name, &members),
            listen: cluster.listen.socket_address(&example),
            rules: read_rules(&cluster, members.len(), is_standby),
            leader: leader::read(&cluster.leader).unwrap_or_default(),
            keys: read_cluster_keys(&cluster.keys, fleet_keys)?,
            members,
            is_standby,
        })
    }

    /// Sets the limit for the targets that these monitors share.
    pub(super) fn share(&self, budget: &mut Budget) {
        if !self.is_standby {
            let weights = self.members.iter().map(|member| member.weight.into());
            budget.share(weights.collect(), self.rules.observers.into());
        }
    }

    /// Estimates the number of targets in the smallest and in the largest shard.
    pub fn shares(&self, targets: usize) -> [usize; 2] {
        let weights = self.members.iter().map(|member| usize::from(member.weight));
        let all: usize = weights.clone().sum();
        let share = |weight: Option<usize>| {
            let probed = targets * usize::from(self.rules.observers);
            (probed * weight.unwrap_or(1)).div_ceil(all.max(1)).min(targets)
        };
        [share(weights.clone().min()), share(weights.max())]
    }

    /// Returns how many monitors there are, and how many of them probe each target.
    pub fn size(&self) -> (usize, usize) {
        (self.members.len(), self.rules.observers.into())
    }

    /// Returns the current key of the cluster and another one that is accepted.
    pub fn keys(&self) -> [Key; 2] {
        self.keys
    }

    /// Returns the same without keys: all that a reload cannot change.
    #[must_use]
    pub fn without_keys(&self) -> Self {
        Self { keys: Default::default(), ..self.clone() }
    }

    /// Returns whether only the leader probes.
    pub fn is_standby(&self) -> bool {
        self.is_standby
    }

    /// Returns the cluster as the monitor with this name knows it; `None`: the one that the configuration names, or else that
    /// with this host's name.
    ///
    /// # Errors
    /// When there is no such monitor.
    pub fn membership(self, name: Option<String>) -> anyhow::Result<Membership> {
        let host_name = || rustix::system::uname().nodename().to_string_lossy().into_owned();
        let name = name.or(self.name.map(Into::into)).unwrap_or_else(host_name);
        let own = self.members.iter().position(|member| *member.name == *name);
        let own = own.with_context(|| {
            format!("cluster.monitors has no monitor {name:?}; say which of them this is with --cluster.name")
        })?;
        Ok(Membership {
            own,
            members: self.members,
            listen: self.listen,
            keys: watch::Sender::new(self.keys),
            rules: self.rules,
            leader: self.leader,
            is_standby: self.is_standby,
        })
    }
}

fn read_cluster_keys(field: &Field<'_>, fleet_keys: Option<[Key; 2]>) -> Option<[Key; 2]> {
    let advice = "create a key for the cluster with: heartprobe keygen --out FILE";
    let keys = read_keys(field.required(advice)?)?;
    if fleet_keys.iter().flatten().any(|key| keys.contains(key)) {
        field.report("this is a key of the fleet, which every host has; create another with: heartprobe keygen --out FILE");
    }
    Some(keys)
}

fn read_name(field: &Field<'_>, members: &[Member]) -> Option<Box<str>> {
    let name = field.text()?;
    if !members.is_empty() && !members.iter().any(|member| &*member.name == name) {
        field.report(format!("cluster.monitors has no monitor {name:?}"));
    }
    Some(name.into())
}

/// Reads how many of the monitors observe each target, and how many observers must agree.
fn read_rules(cluster: &ClusterKeys<'_>, monitors: usize, is_standby: bool) -> VotingRules {
    let observers = match cluster.observers.given() {
        Some(field) => read_count(field, ("all", monitors), monitors).unwrap_or(1),
        None if is_standby => 1,
        None => monitors.min(OBSERVERS),
    };
    VotingRules {
        monitors: monitors as u8,
        observers: observers as u8,
        quorum: match read_count(&cluster.quorum, ("majority", 0), observers) {
            None | Some(0) => Quorum::Majority,
            Some(count) => Quorum::Count(count as u8),
        },
    }
}

fn read_members(field: &Field<'_>) -> Option<Vec<Member>> {
    let field = field.required("write the name and the address of each monitor")?;
    let monitors = field.named_values("{mon-1: 192.0.2.1, mon-2: 192.0.2.2}")?;
    let count = monitors.len();
    if !(2..=MOST_MONITORS).contains(&count) {
        field.report(format!("expected 2 to {MOST_MONITORS} monitors, found {count}"));
    }
    let mut members: Vec<Member> = Vec::new();
    for (key_place, monitor) in monitors {
        let name = monitor.name();
        if name.trim().is_empty() {
            monitor.at(key_place).report("empty; a monitor needs a name");
        } else if name.contains(is_invisible) {
            monitor.at(key_place).report(INVISIBLE);
        }
        let Some((host, port)) = read_address(&monitor) else {
            continue;
        };
        // Monitors may share a DNS name, which can resolve to several addresses.
        if host.parse::<IpAddr>().is_ok()
            && let Some(other) =
                members.iter().find(|other| *other.host == *host && other.port == port)
        {
            monitor.report(format!("has the address of {}", other.name));
        }
        members.push(Member { name: name.into(), host: host.into(), port, weight: 1 });
    }
    // Monitors are numbered by name, so that the order in the file does not matter.
    members.sort_by(|a, b| a.name.cmp(&b.name));
    Some(members)
}

/// Reads the address or the DNS name of a monitor, and its port.
fn read_address(field: &Field<'_>) -> Option<(String, u16)> {
    let address = field.parse(address::parse)?;
    let port = address.port.unwrap_or(PORT);
    match address.kind {
        AddressKind::Ip(ip, _) => Some((ip.to_string(), port)),
        AddressKind::Name(name) => Some((name.to_owned(), port)),
        AddressKind::Network(_) => field.refuse("is a network; write the address of one monitor"),
    }
}

/// Reads the relative sizes of the monitors' shards.
fn read_weights(field: &Field<'_>, members: &mut [Member]) {
    for (key_place, field) in field.named_values("{mon-1: 2}").unwrap_or_default() {
        let name = field.name();
        let weight = field.number_in(1..=u32::from(MOST_WEIGHT));
        match members.iter_mut().find(|member| *member.name == *name) {
            Some(member) => member.weight = weight.unwrap_or(1) as u8,
            None => field.at(key_place).report(format!("cluster.monitors has no monitor {name:?}")),
        }
    }
}

/// Reads a number from 1 to `max`, or a `word` that has a number as its `meaning`.
fn read_count(field: &Field<'_>, (word, meaning): (&str, usize), max: usize) -> Option<usize> {
    if field.text()? == word {
        return Some(meaning);
    }
    let count = field.number()?;
    if count == 0 || count > max {
        field.report(format!("{count} is out of range: expected {word}, or 1 to {max}"));
    }
    Some(count)
}
