//! How the monitors of a cluster hear each other, as this one sees it.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Instant,
};

use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::metrics::register;
use prometheus::{
    GaugeVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    core::{Collector, Desc},
    proto::MetricFamily,
};

/// What is known of a cluster.
pub struct ClusterMetrics {
    /// Those of this monitor itself.
    pub monitor: Arc<MonitorMetrics>,
    /// Votes told to other monitors.
    pub sent: IntCounter,
    /// Votes heard from other monitors.
    pub received: IntCounter,
    /// Datagrams from other monitors and from strangers, by fate.
    datagrams: IntCounterVec,
    /// How many monitors are live, this one included, silent, and stopped.
    members: [IntGauge; 3],
    quorum: IntGauge,
    /// How many targets this monitor observes.
    pub share_size: IntGauge,
    age: GaugeVec,
    /// The others by their numbers; `None`: this monitor.
    peers: Vec<Option<PeerMetrics>>,
}

struct PeerMetrics {
    name: Arc<str>,
    /// Whether its targets are called otherwise than this monitor's.
    fleet_differs: IntGauge,
    /// When it was last heard, or this monitor began to listen.
    heard: Mutex<Instant>,
}

impl ClusterMetrics {
    /// Of a cluster of monitors with these names, of which this one is number `own`.
    pub fn new(metrics: &Arc<MonitorMetrics>, names: &[Arc<str>], own: usize) -> Self {
        let registry = metrics.registry();
        let votes = Opts::new(
            "heartprobe_cluster_votes_total",
            "Votes told to other monitors, and heard from them.",
        );
        let votes = register(registry, IntCounterVec::new(votes, &["direction"]));
        let members = Opts::new("heartprobe_cluster_members", "Monitors of the cluster by state.");
        let members = register(registry, IntGaugeVec::new(members, &["state"]));
        let datagrams = Opts::new(
            "heartprobe_cluster_datagrams_total",
            "Datagrams received on the port of the cluster, by fate.",
        );
        let datagrams = register(registry, IntCounterVec::new(datagrams, &["fate"]));
        for fate in ["ok", "forged", "malformed", "same-name", "stale"] {
            datagrams.with_label_values(&[fate]);
        }
        let quorum = IntGauge::new(
            "heartprobe_cluster_quorum",
            "Whether enough monitors of the cluster are heard, so that hosts can be dead.",
        );
        let share_size = IntGauge::new(
            "heartprobe_cluster_share_targets",
            "Targets that this monitor observes.",
        );
        let age = Opts::new(
            "heartprobe_cluster_peer_age_seconds",
            "Time since another monitor was heard.",
        );
        let age = register(registry, GaugeVec::new(age, &["peer"]));
        let fleet_differs = Opts::new(
            "heartprobe_cluster_fleet_differs",
            "1 while another monitor has other groups or targets than this one.",
        );
        let fleet_differs = register(registry, IntGaugeVec::new(fleet_differs, &["peer"]));
        let peer = |(number, name): (usize, &Arc<str>)| {
            (number != own).then(|| PeerMetrics {
                name: name.clone(),
                fleet_differs: fleet_differs.with_label_values(&[&**name]),
                heard: Mutex::new(Instant::now()),
            })
        };
        Self {
            monitor: metrics.clone(),
            sent: votes.with_label_values(&["sent"]),
            received: votes.with_label_values(&["received"]),
            datagrams,
            members: ["live", "silent", "left"].map(|state| members.with_label_values(&[state])),
            quorum: register(registry, quorum),
            share_size: register(registry, share_size),
            age,
            peers: names.iter().enumerate().map(peer).collect(),
        }
    }

    /// Counts a datagram that was received.
    pub fn count_datagram(&self, fate: &str) {
        self.datagrams.with_label_values(&[fate]).inc();
    }

    /// Another monitor was heard.
    pub fn heard(&self, peer: usize) {
        if let Some(peer) = &self.peers[peer] {
            *peer.heard.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
        }
    }

    /// Shows whether the targets of another monitor are called otherwise than this monitor's.
    pub fn set_fleet_differs(&self, peer: usize, differs: bool) {
        if let Some(peer) = &self.peers[peer] {
            peer.fleet_differs.set(differs.into());
        }
    }

    /// Shows how many monitors are live, this one included, silent, and stopped, and whether enough of them are heard.
    pub fn set_members(&self, states: [usize; 3], has_quorum: bool) {
        for (gauge, count) in self.members.iter().zip(states) {
            gauge.set(count as i64);
        }
        self.quorum.set(has_quorum.into());
    }

    /// Shows how long ago another monitor was heard. Nothing is shown of one that has been stopped by its operator.
    pub fn show_age(&self, peer: usize, has_left: bool) {
        let Some(peer) = &self.peers[peer] else {
            return;
        };
        if has_left {
            let _ = self.age.remove_label_values(&[&*peer.name]);
        } else {
            let heard = *peer.heard.lock().unwrap_or_else(PoisonError::into_inner);
            let age = self.age.with_label_values(&[&*peer.name]);
            age.set(heard.elapsed().as_secs_f64());
        }
    }
}

/// Shows whether this monitor leads its cluster. `leads` is asked at each scrape, because a term can end at any time.
pub fn show_leadership(metrics: &MonitorMetrics, leads: impl Fn() -> bool + Send + Sync + 'static) {
    let gauge =
        IntGauge::new("heartprobe_cluster_leader", "1 while this monitor leads the cluster.");
    let leads = Arc::new(leads);
    register(metrics.registry(), gauge.map(|gauge| Leader { gauge, leads }));
}

/// A gauge that is set when it is read.
#[derive(Clone)]
struct Leader {
    gauge: IntGauge,
    leads: Arc<dyn Fn() -> bool + Send + Sync>,
}

impl Collector for Leader {
    fn desc(&self) -> Vec<&Desc> {
        self.gauge.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.gauge.set((self.leads)().into());
        self.gauge.collect()
    }
}
