//! The cluster that a monitor belongs to.

pub(super) mod leader;

use std::{
    net::{IpAddr, SocketAddr},
    path,
};

use anyhow::Context;
use heartprobe_cluster::{
    MOST_MONITORS, Member, Membership, OBSERVERS,
    leader::LeaderChoice,
    quorum::{Quorum, VotingRules},
};
use heartprobe_fleet::shares::MOST_WEIGHT;
use heartprobe_values::{address, address::AddressKind, is_invisible};
use heartprobe_yaml::{
    Entry, Node,
    keys::read_keys,
    problem::{INVISIBLE, Path, Problems},
    section::{get, mapping, named_values, number, text, word},
};
use probe_common::siphash::Key;
use tokio::sync::watch;

use super::budget::Budget;

/// The keys of `cluster`.
pub(super) const KEYS: [&str; 9] = [
    "name",
    "monitors",
    "keys",
    "listen",
    "observers",
    "weights",
    "quorum",
    "leader",
    "mode",
];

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
    /// Reads `cluster` at the top of the file. Hosts know the keys of the `fleet`, so the cluster has to have others.
    pub(super) fn read(
        node: &Node,
        fleet: Option<[Key; 2]>,
        folder: &path::Path,
        problems: &mut Problems,
    ) -> Option<Self> {
        let path = Path::Top.key("cluster");
        let entries = mapping(node, &path, &KEYS, problems)?;
        let mut members = if let Some(node) = get(entries, "monitors") {
            read_members(node, &path.key("monitors"), problems)
        } else {
            let what = "missing; write the name and the address of each monitor";
            problems.add(node.place, path.key("monitors"), what);
            Vec::new()
        };
        let keys = read_cluster_keys(node, entries, fleet, folder, problems);
        let name = get(entries, "name")
            .and_then(|node| read_name(node, &path.key("name"), &members, problems));
        let listen = get(entries, "listen")
            .and_then(|node| read_listen(node, &path.key("listen"), problems));
        let is_standby = get(entries, "mode").is_some_and(|node| {
            let words = [("share", false), ("standby", true)];
            word(node, &path.key("mode"), &words, problems).unwrap_or(false)
        });
        if let Some(node) = get(entries, "weights") {
            let path = path.key("weights");
            refuse_standby(is_standby, node, &path, problems);
            read_weights(node, &path, &mut members, problems);
        }
        let rules = read_rules(entries, members.len(), is_standby, problems);
        let leader = get(entries, "leader")
            .and_then(|node| leader::read(node, &path.key("leader"), folder, problems));
        Some(Self {
            name,
            members,
            listen,
            keys: keys?,
            rules,
            leader: leader.unwrap_or_default(),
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

    /// Returns about how many of so many targets the monitor with the smallest share probes, and the one with the largest.
    pub fn shares(&self, targets: usize) -> [usize; 2] {
        let weights = self.members.iter().map(|member| usize::from(member.weight));
        let all: usize = weights.clone().sum();
        let share = |weight: Option<usize>| {
            let probed = targets * usize::from(self.rules.observers);
            (probed * weight.unwrap_or(1))
                .div_ceil(all.max(1))
                .min(targets)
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
        Self {
            keys: Default::default(),
            ..self.clone()
        }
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
        let host_name = || {
            rustix::system::uname()
                .nodename()
                .to_string_lossy()
                .into_owned()
        };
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

/// Reads the keys of the cluster, which `node` configures.
fn read_cluster_keys(
    node: &Node,
    entries: &[Entry],
    fleet: Option<[Key; 2]>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<[Key; 2]> {
    let path = Path::Top.key("cluster");
    let path = path.key("keys");
    let Some(node) = get(entries, "keys") else {
        let what = "missing; create a key for the cluster with: heartprobe keygen --out FILE";
        problems.add(node.place, path, what);
        return None;
    };
    let keys = read_keys(node, &path, folder, problems);
    let is_known = |key: &Key| fleet.is_some_and(|fleet| fleet.contains(key));
    if keys.is_some_and(|keys| keys.iter().any(is_known)) {
        let what = "this is a key of the fleet, which every host has; create another with: heartprobe keygen --out FILE";
        problems.add(node.place, path, what);
    }
    keys
}

fn read_name(
    node: &Node,
    path: &Path<'_>,
    members: &[Member],
    problems: &mut Problems,
) -> Option<Box<str>> {
    let name = text(node, path, problems)?;
    if !members.is_empty() && !members.iter().any(|member| &*member.name == name) {
        let what = format!("cluster.monitors has no monitor {name:?}");
        problems.add(node.place, path, what);
    }
    Some(name.into())
}

fn read_listen(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<SocketAddr> {
    let written = text(node, path, problems)?;
    let address = written.parse().ok();
    if address.is_none() {
        let what = format!(
            "invalid address {written:?}: expected one with a port, such as 0.0.0.0:{PORT} or \"[::]:{PORT}\""
        );
        problems.add(node.place, path, what);
    }
    address
}

/// Reads how many of the monitors observe each target, and how many of those must agree.
fn read_rules(
    entries: &[Entry],
    monitors: usize,
    is_standby: bool,
    problems: &mut Problems,
) -> VotingRules {
    let path = Path::Top.key("cluster");
    let usual = if is_standby {
        1
    } else {
        monitors.min(OBSERVERS)
    };
    let observers = get(entries, "observers").map_or(usual, |node| {
        let path = path.key("observers");
        refuse_standby(is_standby, node, &path, problems);
        read_count(node, &path, ("all", monitors), monitors, problems)
    });
    let quorum = get(entries, "quorum").map_or(0, |node| {
        let word = ("majority", 0);
        read_count(node, &path.key("quorum"), word, observers, problems)
    });
    VotingRules {
        monitors: monitors as u8,
        observers: observers as u8,
        quorum: match quorum {
            0 => Quorum::Majority,
            count => Quorum::Count(count as u8),
        },
    }
}

/// Reports a key that has no meaning where only the leader probes.
fn refuse_standby(is_standby: bool, node: &Node, path: &Path<'_>, problems: &mut Problems) {
    if is_standby {
        let what = "needs mode: share; with standby only the leader probes";
        problems.add(node.place, path, what);
    }
}

fn read_members(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Vec<Member> {
    let example = "{mon-1: 192.0.2.1, mon-2: 192.0.2.2}";
    let Some(entries) = named_values(node, path, example, problems) else {
        return Vec::new();
    };
    if !(2..=MOST_MONITORS).contains(&entries.len()) {
        let what = format!(
            "expected 2 to {MOST_MONITORS} monitors, found {}",
            entries.len()
        );
        problems.add(node.place, path, what);
    }
    let mut members: Vec<Member> = Vec::new();
    for Entry { place, key, node } in entries {
        let path = path.key(key);
        if key.trim().is_empty() {
            problems.add(*place, path, "empty; a monitor needs a name");
        } else if key.contains(is_invisible) {
            problems.add(*place, path, INVISIBLE);
        }
        let Some((host, port)) = read_address(node, &path, problems) else {
            continue;
        };
        let member = Member {
            name: key.as_str().into(),
            host: host.into(),
            port: port.unwrap_or(PORT),
            weight: 1,
        };
        // A name may have the addresses of several monitors.
        let is_address = member.host.parse::<IpAddr>().is_ok();
        let place = |other: &&Member| {
            is_address && (&other.host, other.port) == (&member.host, member.port)
        };
        if let Some(other) = members.iter().find(place) {
            let what = format!("has the address of {}", other.name);
            problems.add(node.place, path, what);
        }
        members.push(member);
    }
    // Monitors are numbered in this order, whatever that of the file is.
    members.sort_by(|a, b| a.name.cmp(&b.name));
    members
}

/// Reads the address or the DNS name of a monitor, and its port if there is one.
fn read_address(
    node: &Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<(String, Option<u16>)> {
    let what = match address::parse(text(node, path, problems)?) {
        Ok(address) => match address.kind {
            AddressKind::Ip(ip, _) => return Some((ip.to_string(), address.port)),
            AddressKind::Name(name) => return Some((name.to_owned(), address.port)),
            AddressKind::Network(_) => "is a network; write the address of one monitor".to_owned(),
        },
        Err(what) => what.to_string(),
    };
    problems.add(node.place, path, what);
    None
}

/// Reads how much some of the monitors observe, compared to the others.
fn read_weights(node: &Node, path: &Path<'_>, members: &mut [Member], problems: &mut Problems) {
    let entries = named_values(node, path, "{mon-1: 2}", problems).unwrap_or_default();
    for Entry { place, key, node } in entries {
        let path = path.key(key);
        let member = members.iter_mut().find(|member| *member.name == **key);
        if member.is_none() {
            let what = format!("cluster.monitors has no monitor {key:?}");
            problems.add(*place, path, what);
        }
        let Some(weight) = number(node, &path, problems) else {
            continue;
        };
        if !(1..=MOST_WEIGHT.into()).contains(&weight) {
            let what = format!("{weight} is out of range: expected 1 to {MOST_WEIGHT}");
            problems.add(node.place, path, what);
        } else if let Some(member) = member {
            member.weight = weight as u8;
        }
    }
}

/// Reads a word that stands for a number, or a number from 1 to `most`. Where there is neither it is 1.
fn read_count(
    node: &Node,
    path: &Path<'_>,
    (word, meaning): (&str, usize),
    most: usize,
    problems: &mut Problems,
) -> usize {
    let Some(written) = text(node, path, problems) else {
        return 1;
    };
    if written == word {
        return meaning;
    }
    let Some(count) = number(node, path, problems) else {
        return 1;
    };
    if count == 0 || count > most {
        let what = format!("{count} is out of range: expected {word}, or 1 to {most}");
        problems.add(node.place, path, what);
    }
    count
}
