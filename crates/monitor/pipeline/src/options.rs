//! What a monitor is started with.

use std::sync::Arc;

use anyhow::Context as _;
use heartprobe_engine::BeatSockets;
use heartprobe_fleet::UnknownServices;
use heartprobe_kernel::{AckLease, Pages};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_rows::{received::ReceiveCounters, wrong_keys::WrongKeys};

/// How pings leave.
#[derive(Clone, Debug, Default)]
pub struct PingOptions {
    /// How many probers share the fleet; 0 is 1.
    pub probers: u8,
    /// The CPUs that they are bound to, as far as there are any.
    pub cpus: Vec<u32>,
    /// The first of the monitor's ports; `None`: wherever there are enough free ones in a row.
    pub first_port: Option<u16>,
    /// Over how many of them a target's pings go in turn, see [`probe_common::ports::Ports::paths`].
    pub paths: u8,
}

/// How beats are received.
#[derive(Debug, Default)]
pub struct BeatOptions {
    /// The UDP port that they come to; 0: any.
    pub port: u16,
    /// Whether it is an error if the port is taken. Otherwise that is logged, and no beats are received.
    pub needed: bool,
    /// The kernel's directory of services, where it takes beats in.
    pub kernel: Option<Arc<Pages>>,
    /// The lease under which the kernel acknowledges beats.
    pub ack_lease: Option<AckLease>,
    /// Gets unknown services whose beats have a valid tag.
    pub unknown_services: UnknownServices,
}

impl BeatOptions {
    pub(crate) fn open(
        &self,
        counters: Arc<ReceiveCounters>,
        metrics: Arc<MonitorMetrics>,
        wrong_keys: Arc<WrongKeys>,
    ) -> anyhow::Result<Option<BeatSockets>> {
        match BeatSockets::open(self.port, counters, metrics, wrong_keys) {
            Ok(sockets) => Ok(Some(sockets)),
            Err(error) if self.needed => Err(error).with_context(|| {
                format!(
                    "receiving beats on UDP port {} (choose another with services.port)",
                    self.port
                )
            }),
            Err(error) => {
                tracing::info!("cannot receive beats: UDP port {}: {error}", self.port);
                Ok(None)
            }
        }
    }
}
