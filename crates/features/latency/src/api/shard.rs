//! In a sharded cluster, a monitor has delay and loss only for the hosts that it probes itself.

use std::collections::BTreeMap;

use heartprobe_cluster::page_urls::PageUrls;
use heartprobe_fleet::{Fleet, Target, TargetId};
use heartprobe_live::overview::Overview;
use heartprobe_web::WebState;
use serde::Serialize;

/// The part of a group or zone that this monitor probes now.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Shard {
    /// How many of its hosts this monitor probes.
    hosts: usize,
    /// How many hosts it has.
    of: usize,
}

impl Shard {
    /// Counts the hosts with these labels, of which `group` is one; `None` if this monitor probes all of them.
    pub fn of(overview: &Overview<'_>, labels: &BTreeMap<String, String>) -> Option<Self> {
        let count = |fleet: &Fleet| {
            let has_labels = |target: &Target| {
                labels.iter().all(|(name, value)| match &**name {
                    "group" => *fleet.group_of(target).name == **value,
                    name => fleet.label_of(target, name) == Some(value),
                })
            };
            fleet.iter().filter(|(_, target)| has_labels(target)).count()
        };
        let shard = overview
            .is_shared()
            .then(|| Self { hosts: count(&overview.own.fleet), of: count(&overview.fleet) });
        shard.filter(|shard| shard.hosts < shard.of)
    }
}

/// Another monitor that probes a host.
#[derive(Debug, Serialize)]
pub(super) struct Observer {
    /// Its name.
    monitor: String,
    /// The URL of its web page; `null` if that is unknown, or only on loopback.
    url: Option<String>,
}

/// Returns the monitors that vote on a host.
pub(super) async fn observers(shared: &WebState, host: Option<&TargetId>) -> Vec<Observer> {
    let Some((cluster, host)) = shared.web.cluster.as_ref().zip(host) else {
        return Vec::new();
    };
    let votes = cluster.votes(host).await.unwrap_or_default();
    let pages = shared.web.exporter.live.extensions.board::<PageUrls>();
    let voters = votes.into_iter().filter(|vote| vote.state.is_some());
    voters.map(|vote| Observer { url: pages.of(&vote.monitor), monitor: vote.monitor }).collect()
}
