//! Opens interfaces for raw frames: for the kernel's live frames, or for AF_XDP.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use anyhow::Context;
use heartprobe_config::{EngineChoice, TransmitConfig};
use heartprobe_engine::{QueueError, TransmitQueue, open_queues};
use heartprobe_kernel::{HopTable, Kernel, TransmitError, Transmitter};
use heartprobe_metrics::{EngineReason, Receive, Transmit};
use heartprobe_net::network::Link;
use heartprobe_os::threads;
use heartprobe_pipeline::Monitor;
use probe_common::index::InterfaceIndex;
use tokio::time::{Instant, sleep_until};

use super::{Chosen, DOWN};
use crate::choice::{self, Demand};

/// How often and how long the first attempt waits for the kernel to release the queues of a monitor that has just ended.
const RELEASE_ATTEMPTS: u32 = 20;
const RELEASE_PAUSE: Duration = Duration::from_millis(50);

/// How long the kernel may take to release the queue of a closed socket. It does so in a work queue, and reports nothing.
const RELEASE_TIME: Duration = Duration::from_secs(1);

/// The transmit side of all interfaces.
pub(super) struct Senders {
    config: TransmitConfig,
    /// Why the probers have no transmitters for live frames.
    no_live_frames: Option<String>,
    /// Set once the programs are loaded.
    hops: Option<Arc<HopTable>>,
    /// The AF_XDP sockets of each interface that uses them.
    queues: BTreeMap<InterfaceIndex, Vec<TransmitQueue>>,
    /// Whether a prober was added, for which interfaces may have another queue.
    is_short: bool,
    /// How often to wait for queues that are taken.
    release_attempts: u32,
    /// When the kernel will have released the queues of all closed sockets.
    released: Instant,
}

impl Senders {
    pub(super) fn new(config: TransmitConfig) -> Self {
        Self {
            config,
            no_live_frames: Some(TransmitError::Loading.to_string()),
            hops: None,
            queues: BTreeMap::new(),
            is_short: false,
            release_attempts: RELEASE_ATTEMPTS,
            released: Instant::now(),
        }
    }

    pub(super) const fn engine(&self) -> EngineChoice {
        self.config.engine
    }

    /// Gives each prober a transmitter for live frames, if they may be needed and this kernel has them, and a queue of each
    /// interface that uses AF_XDP.
    pub(super) async fn equip(
        &mut self,
        kernel: &mut Kernel,
        monitor: &Monitor,
    ) -> anyhow::Result<()> {
        let is_first = self.hops.replace(kernel.hops()).is_none();
        self.is_short = !is_first;
        self.hand_out(monitor).await;
        let engine = self.config.engine;
        let is_refused = !is_first && self.no_live_frames.is_some();
        if is_refused || !matches!(engine, EngineChoice::Auto | EngineChoice::Kernel) {
            return Ok(());
        }
        // Two threads must not send from the same CPU, so the old transmitters go first.
        monitor.set_transmitters(Vec::new()).await;
        match transmitters(kernel, &self.config.pumps, monitor.probers()) {
            Ok(transmitters) => {
                self.no_live_frames = None;
                monitor.set_transmitters(transmitters).await;
            }
            Err(error @ TransmitError::Cpu { .. }) => return Err(error).context("pumps"),
            Err(error) if engine == EngineChoice::Kernel => {
                return Err(error).context("engine: kernel");
            }
            Err(error) => self.no_live_frames = Some(error.to_string()),
        }
        Ok(())
    }

    /// Opens an interface for the best engine that it needs and supports, and closes it for the others.
    pub(super) async fn open(
        &mut self,
        link: &Link,
        demand: Demand,
        receive: Receive,
        monitor: &Monitor,
    ) -> Chosen<Transmit> {
        let (engines, reason) = choice::transmit(self.config.engine, demand);
        let mut chosen = Chosen::new(Transmit::Socket, reason);
        for &engine in engines {
            match self.try_engine(engine, link, receive, monitor).await {
                Ok(()) => {
                    chosen = Chosen::new(engine, reason);
                    break;
                }
                Err(obstacle) => chosen = Chosen::instead(Transmit::Socket, obstacle),
            }
        }
        if chosen.engine != Transmit::Kernel && self.no_live_frames.is_none() {
            monitor.close(link.index);
        }
        if chosen.engine != Transmit::AfXdp {
            self.close(link.index, monitor).await;
        }
        if link.loopback && reason != EngineReason::Configured {
            chosen.reason = EngineReason::Loopback;
        }
        chosen
    }

    /// Closes the queues of all interfaces but these, which have been opened.
    pub(super) async fn keep(&mut self, used: &[InterfaceIndex], monitor: &Monitor) {
        self.is_short = false;
        let open: Vec<_> = self.queues.keys().copied().collect();
        for interface in open.into_iter().filter(|open| !used.contains(open)) {
            self.close(interface, monitor).await;
        }
    }

    /// Returns whether AF_XDP sockets are bound to an interface.
    pub(super) fn has_queues(&self, interface: InterfaceIndex) -> bool {
        self.queues.contains_key(&interface)
    }

    /// Closes the AF_XDP sockets of an interface before native XDP is attached, and waits for the kernel. Otherwise gve takes them
    /// for zero-copy sockets, and keeps using their memory after they are closed.
    pub(super) async fn release(&mut self, link: &Link, monitor: &Monitor) {
        if self.has_queues(link.index) {
            tracing::info!(interface = %link.name,
                "{}: closing the AF_XDP sockets to attach native XDP",
                link.name
            );
        }
        self.close(link.index, monitor).await;
        sleep_until(self.released).await;
    }

    async fn try_engine(
        &mut self,
        engine: Transmit,
        link: &Link,
        receive: Receive,
        monitor: &Monitor,
    ) -> Result<(), String> {
        if !link.works {
            return Err(DOWN.to_owned());
        }
        let mac = link.ethernet.ok_or("it is not an Ethernet interface")?;
        match (engine, receive) {
            // Conntrack has not seen a raw frame, so a stateful firewall would drop its pong on the way to a socket.
            (_, Receive::Socket) => Err("eBPF does not receive there".to_owned()),
            // The kernel runs live frames quickly only if the program is attached.
            (Transmit::Kernel, Receive::Tc) => Err("XDP does not receive there".to_owned()),
            (Transmit::Kernel, _) => {
                self.no_live_frames.clone().map_or(Ok(()), Err)?;
                let opened = monitor.open(link.index, mac, link.xdp_cpu_limit()).await;
                opened.map_err(|error| error.to_string())
            }
            // gve makes the mistake that `release` describes whenever it restarts its queues, as for a new MTU.
            (_, Receive::XdpNative)
                if self.config.engine == EngineChoice::Auto
                    && link.driver().as_deref() == Some("gve") =>
            {
                Err("AF_XDP is not safe beside native XDP with the driver gve".to_owned())
            }
            _ => {
                let opened = self.open_queues(link.index, mac, monitor).await;
                opened.map_err(|error| error.to_string())
            }
        }
    }

    async fn open_queues(
        &mut self,
        interface: InterfaceIndex,
        mac: [u8; 6],
        monitor: &Monitor,
    ) -> Result<(), QueueError> {
        let has_failed = |queues: &Vec<_>| queues.iter().any(TransmitQueue::has_failed);
        if self.queues.get(&interface).is_some_and(has_failed) {
            self.close(interface, monitor).await;
        }
        if let Some(queues) = self.queues.get_mut(&interface) {
            let missing = monitor.probers() - queues.len();
            if self.is_short && missing > 0 {
                // If there are no more, probers share a queue.
                queues.extend(open_queues(interface, mac, missing).unwrap_or_default());
                self.hand_out(monitor).await;
            }
            return Ok(());
        }
        let queues = loop {
            match open_queues(interface, mac, monitor.probers()) {
                Err(QueueError::Taken) if self.release_attempts > 0 => {
                    self.release_attempts -= 1;
                    tokio::time::sleep(RELEASE_PAUSE).await;
                }
                queues => break queues?,
            }
        };
        self.queues.insert(interface, queues);
        self.hand_out(monitor).await;
        Ok(())
    }

    async fn close(&mut self, interface: InterfaceIndex, monitor: &Monitor) {
        if let Some(queues) = self.queues.remove(&interface) {
            self.hand_out(monitor).await;
            drop(queues);
            self.released = Instant::now() + RELEASE_TIME;
        }
    }

    /// Gives each prober one queue of each interface.
    async fn hand_out(&self, monitor: &Monitor) {
        if let Some(hops) = &self.hops {
            let of_prober = |prober: usize| {
                let queues = self.queues.values();
                queues.map(|all| all[prober % all.len()].clone()).collect()
            };
            monitor.set_queues(hops, of_prober).await;
        }
    }
}

/// A single prober can send from any CPU. Several are bound to these CPUs, or to the first ones that this process may use.
fn transmitters(
    kernel: &mut Kernel,
    cpus: &[u32],
    probers: usize,
) -> Result<Vec<Transmitter>, TransmitError> {
    let cpus = match cpus {
        [] if probers == 1 => vec![None],
        [] => {
            let cpus = threads::cpus().map_err(TransmitError::Cpus)?;
            cpus.into_iter().take(probers).map(Some).collect()
        }
        cpus => cpus.iter().copied().map(Some).collect(),
    };
    let transmitters = cpus.into_iter().map(|cpu| kernel.transmitter(cpu));
    let transmitters: Vec<_> = transmitters.collect::<Result<_, _>>()?;
    if let Some(first) = transmitters.first() {
        first.check_live_frames()?;
    }
    Ok(transmitters)
}
