//! The ongoing mass failures.

use std::{
    collections::HashMap,
    fmt,
    sync::{Arc, OnceLock},
};

use arc_swap::ArcSwap;
use heartprobe_net::network::Network;
use heartprobe_time::Moment;
use serde::{Deserialize, Serialize};

/// The monitor's paths to its hosts. The publisher updates this board.
#[derive(Debug, Default)]
pub struct PathBoard {
    /// The monitor's links and routes.
    pub network: ArcSwap<Network>,
}

/// The groups that were returning from an outage just before this run, each with when that began.
#[derive(Debug, Default)]
pub struct ReturningGroups(pub OnceLock<HashMap<Arc<str>, Moment>>);

/// Most hosts that share something have stopped answering together. It is also saved on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MassFailure {
    /// What the hosts have in common.
    pub scope: FailureScope,
    /// The name of the interface, gateway or group.
    pub name: String,
    /// The number of hosts in the scope.
    pub hosts: u32,
    /// How many of them do not answer, by the name of their group.
    pub silent: Vec<(String, u32)>,
    /// When it was noticed.
    pub since: Moment,
}

/// What kind of thing hosts share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FailureScope {
    /// An interface of the monitor.
    Interface,
    /// A gateway.
    Gateway,
    /// A group.
    // One scope of a later release must not make all saved verdicts unreadable.
    #[serde(other)]
    Group,
}

impl FailureScope {
    /// Returns the value of the `scope` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Interface => "interface",
            Self::Gateway => "gateway",
            Self::Group => "group",
        }
    }
}

impl fmt::Display for MassFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let silent: u32 = self.silent.iter().map(|(_, count)| count).sum();
        let Self { hosts, name, .. } = self;
        write!(f, "{silent} of {hosts} hosts ")?;
        match self.scope {
            FailureScope::Interface => write!(
                f,
                "through interface {name} do not answer: suspect its network, not the hosts"
            ),
            FailureScope::Gateway => write!(
                f,
                "through gateway {name} do not answer: suspect the gateway or what is behind it"
            ),
            FailureScope::Group => {
                write!(f, "of group {name} do not answer: suspect what they have in common")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_says_where_to_look_first() {
        let failure = MassFailure {
            scope: FailureScope::Gateway,
            name: "192.0.2.1 (eth1)".to_owned(),
            hosts: 100,
            silent: vec![("web".into(), 90), ("db".into(), 4)],
            since: Moment(0),
        };
        assert_eq!(
            failure.to_string(),
            "94 of 100 hosts through gateway 192.0.2.1 (eth1) do not answer: suspect the gateway or what is behind it"
        );
    }
}
