//! The metrics for Prometheus: those of the fleet, written directly from a snapshot, and those of the monitor itself.

mod actions;
mod cluster;
mod engine;
mod errno;
pub mod exposition;
mod files;
mod group_counters;
mod monitor;
mod pings;
pub mod received;
mod register;
mod totals;
mod unfit;

use std::{
    io::{self, Write},
    sync::Arc,
};

pub use self::{
    actions::{ActionMetrics, SuspendReason},
    cluster::ClusterMetrics,
    engine::{EngineReason, InterfaceEngine, Receive, Transmit},
    files::{ListId, ListProblems, ReadResult},
    group_counters::{GroupCounters, GroupTotals},
    monitor::MonitorMetrics,
    register::register,
    totals::{SeriesId, SeriesTotal, totals},
    unfit::Unfit,
};
use crate::{
    metrics::received::{Received, Source},
    snapshot::Live,
};

/// The first digits of the digest of the eBPF sources. The build of the kernel's crate fails if it is outdated.
pub const EBPF_DIGEST: &str = include_str!("../../../probe-ebpf/heartprobe.bpf.sha256")
    .split_at(12)
    .0;

/// Everything that a scrape reads.
pub struct Exporter {
    /// Targets and verdicts.
    pub live: Arc<Live>,
    /// Metrics of the monitor itself.
    pub metrics: Arc<MonitorMetrics>,
    /// The counters of received messages: those of the sockets, and those of the kernel if XDP is used.
    pub sources: Vec<Arc<dyn Source>>,
}

impl Exporter {
    /// Writes all metrics in the text format.
    ///
    /// # Errors
    /// Errors of `out`.
    pub fn write(&self, out: &mut impl Write) -> io::Result<()> {
        exposition::write(out, &self.live.overview(), &self.received(), &self.metrics)
    }

    /// Returns the sums of all sources.
    pub fn received(&self) -> Received {
        let mut received = Received::default();
        for source in &self.sources {
            received.add(&source.received());
        }
        received
    }
}

#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;
