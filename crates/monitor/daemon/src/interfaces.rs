//! Sets up the engines of each interface in use, as far as it supports what [`choice`](super::choice) wants. Interfaces can be
//! removed and return.
//!
//! heartprobe tries interfaces; it has no list of drivers. It sends one frame to nobody, and the
//! kernel gives the answer and the reason. The one exception is mlx5, whose answer depends on the
//! CPU.
//!
//! Programs stay on an interface that exists, unless native XDP receives nothing there. Detaching
//! it resets many NICs, which removes the routes, so detaching an interface without routes would
//! repeat for ever.

mod blind_xdp;
mod receive;
mod transmit;

use std::collections::HashMap;

use heartprobe_config::{Config, EngineChoice};
use heartprobe_kernel::{Kernel, Programs};
use heartprobe_metrics::{EngineReason, InterfaceEngine, Receive, Transmit};
use heartprobe_net::network::Network;
use heartprobe_pipeline::Monitor;
use probe_common::{
    index::InterfaceIndex,
    maps::{ProbePolicy, Settings},
};

use self::{receive::Receivers, transmit::Senders};
use super::{choice::Demand, load::FleetLoad};

/// The message for an interface that does not work.
const DOWN: &str = "down: pings through it do not count against the targets";

/// Why an interface has no eBPF that the main table does not lead to.
const NOT_IN_MAIN_TABLE: &str = "only `source_interface` or a routing rule leads there";

/// What an interface uses in one direction, and why.
struct Chosen<T> {
    engine: T,
    reason: EngineReason,
    /// Why what was wanted is not available.
    obstacle: Option<String>,
}

impl<T> Chosen<T> {
    const fn new(engine: T, reason: EngineReason) -> Self {
        Self { engine, reason, obstacle: None }
    }

    fn instead(engine: T, obstacle: impl Into<String>) -> Self {
        Self { engine, reason: EngineReason::Unavailable, obstacle: Some(obstacle.into()) }
    }

    /// Returns the reason for the log.
    fn why(&self) -> &str {
        self.obstacle.as_deref().unwrap_or(self.reason.text())
    }
}

/// The kernel's programs, if there are any, and the interfaces that use them.
pub struct Interfaces {
    kernel: Option<Kernel>,
    receivers: Receivers,
    senders: Senders,
    /// The last message about each interface, so that it is not repeated.
    told: HashMap<String, String>,
    /// The interfaces that lack the engine that was wanted, with the reason.
    refusals: Vec<String>,
}

impl Interfaces {
    /// Creates it. Sockets are used until the kernel's programs are loaded.
    pub fn new(kernel: Option<Kernel>, config: &Config) -> Self {
        Self {
            kernel,
            receivers: Receivers::new(config),
            senders: Senders::new(config.transmit.clone()),
            told: HashMap::new(),
            refusals: Vec::new(),
        }
    }

    /// Uses these programs from now on.
    pub fn load(&mut self, programs: Programs) {
        if let Some(kernel) = &mut self.kernel {
            kernel.set_programs(programs);
        }
    }

    /// Prepares every prober for raw frames. To be called when the programs are loaded, and when a prober was added.
    ///
    /// # Errors
    /// If the configuration requires the kernel engine or a CPU that is not available.
    pub async fn equip(&mut self, monitor: &Monitor) -> anyhow::Result<()> {
        match self.kernel.as_mut().filter(|kernel| !kernel.is_loading()) {
            Some(kernel) => self.senders.equip(kernel, monitor).await,
            None => Ok(()),
        }
    }

    /// Uses only sockets, because there are no programs.
    pub fn unload(&mut self) {
        self.kernel = None;
    }

    /// Returns the configured engine, or sockets if there are no programs.
    pub fn engine(&self) -> EngineChoice {
        match self.kernel {
            Some(_) => self.senders.engine(),
            None => EngineChoice::Socket,
        }
    }

    /// Returns how many frames the programs have seen that are neither IP nor ARP.
    pub fn strays(&self) -> u64 {
        self.kernel.as_ref().map_or(0, Kernel::strays)
    }

    /// Sets keys, epoch, ports and classes of the programs.
    pub fn set(&mut self, settings: &Settings, classes: &[ProbePolicy]) -> anyhow::Result<()> {
        if let Some(kernel) = &mut self.kernel {
            kernel.set_classes(classes)?;
            kernel.set_settings(settings)?;
        }
        Ok(())
    }

    /// Sets up every interface in use (each once), and returns their engines. Programs stay on an interface that is no longer in
    /// use: its routes may be missing only because attaching them has reset the NIC.
    ///
    /// Sockets send all pings through the `others`, and no programs are attached to them.
    pub async fn follow(
        &mut self,
        network: &Network,
        [used, others]: [&[InterfaceIndex]; 2],
        load: &FleetLoad,
        monitor: &Monitor,
    ) -> Vec<InterfaceEngine> {
        self.repair();
        self.set_addresses(network);
        let others = others.iter().filter(|index| !used.contains(index));
        let links = used.iter().chain(others);
        let links: Vec<_> = links.filter_map(|&at| network.link(at)).collect();
        let floods = self.receivers.floods(self.kernel.as_ref(), &links);
        if let Some(kernel) = &mut self.kernel {
            self.receivers.leave_blind_xdp(kernel, network, load, monitor);
        }
        let mut engines = Vec::new();
        self.refusals.clear();
        for link in links {
            let demand = Demand {
                fleet_rate: load.rate,
                rate: load.rates.get(&link.index).copied().unwrap_or_default(),
                is_flooded: floods.contains(&link.index),
            };
            let is_used = used.contains(&link.index);
            let kernel = self.kernel.as_mut();
            let senders = &mut self.senders;
            let lacks_programs = |kernel: &&mut Kernel| kernel.attached(link.index).is_none();
            let receive = if !is_used && kernel.as_ref().is_some_and(lacks_programs) {
                Chosen::instead(Receive::Socket, NOT_IN_MAIN_TABLE)
            } else {
                self.receivers.attach(kernel, link, demand, senders, monitor).await
            };
            let transmit = if is_used {
                self.senders.open(link, demand, receive.engine, monitor).await
            } else {
                Chosen::new(Transmit::Socket, EngineReason::Configured)
            };
            // A link that is down refuses nothing: the end of the last monitor may have reset it, and so would each further start.
            if transmit.engine == Transmit::Socket && link.works {
                let refusal = transmit.obstacle.as_ref();
                self.refusals.extend(refusal.map(|why| format!("{}: {why}", link.name)));
            }
            let is_loaded = self.kernel.as_ref().is_some_and(|k| !k.is_loading());
            if !link.works {
                self.log(&link.name, DOWN.to_owned());
            } else if is_loaded {
                self.log(&link.name, describe(&transmit, &receive));
            }
            engines.push(InterfaceEngine {
                interface: link.name.clone(),
                transmit: transmit.engine,
                transmit_reason: transmit.reason,
                receive: receive.engine,
                receive_reason: receive.reason,
                receive_obstacle: receive.obstacle,
            });
        }
        self.senders.keep(used, monitor).await;
        self.log_unused(&engines, network);
        engines
    }

    /// Checks that every interface in use has the configured engine.
    ///
    /// # Errors
    /// The interfaces that do not, with the reasons.
    pub fn check_engine(&self) -> anyhow::Result<()> {
        let engine = self.senders.engine().name();
        let reasons = self.refusals.join("; ");
        anyhow::ensure!(reasons.is_empty(), "engine: {engine}: {reasons}");
        Ok(())
    }

    fn set_addresses(&mut self, network: &Network) {
        if let Some(kernel) = &mut self.kernel
            && let Err(error) = kernel.set_addresses(network.routes.local())
        {
            // The sockets receive for the missing addresses until a later call succeeds.
            tracing::debug!("cannot pass this machine's addresses to eBPF: {error}");
        }
    }

    fn repair(&mut self) {
        let lost = self.kernel.as_mut().map(Kernel::repair);
        for name in lost.unwrap_or_default() {
            tracing::warn!(interface = %name,
                "{name}: another process detached heartprobe's eBPF programs; attaching them again"
            );
            // The result is logged again.
            self.told.remove(&*name);
        }
    }

    fn log_unused(&mut self, engines: &[InterfaceEngine], network: &Network) {
        let is_unused = |name: &&String| engines.iter().all(|used| used.interface != **name);
        let unused: Vec<String> = self.told.keys().filter(is_unused).cloned().collect();
        for name in unused {
            let said = match network.links.iter().find(|link| link.name == name) {
                None => "gone: its targets are unknown until it is back",
                Some(link) if !link.works => DOWN,
                Some(_) => "no longer used: no target is reached through it",
            };
            self.log(&name, said.to_owned());
        }
    }

    /// Logs a message about an interface, unless it was the last one.
    fn log(&mut self, name: &str, what: String) {
        if self.told.get(name) != Some(&what) {
            tracing::info!(interface = %name, "{name}: {what}");
            self.told.insert(name.to_owned(), what);
        }
    }
}

fn describe(transmit: &Chosen<Transmit>, receive: &Chosen<Receive>) -> String {
    let sent = match transmit.engine {
        Transmit::Kernel => "the kernel sends pings",
        Transmit::AfXdp => "pings are sent through AF_XDP",
        Transmit::Socket => "pings are sent through sockets",
    };
    let timer = receive.engine.text();
    let send_reason = transmit.why();
    let receive_reason = receive.why();
    format!("{sent}: {send_reason}; replies are timed by {timer}: {receive_reason}")
}
