//! Attaches the receive program to interfaces, at the hook that disturbs least.

use std::{
    collections::{HashMap, HashSet},
    time::{Duration, Instant},
};

use heartprobe_config::{Config, EngineChoice, HookChoice};
use heartprobe_kernel::{AttachError, Hook, Kernel, Mode, XdpMode};
use heartprobe_metrics::{EngineReason, Receive};
use heartprobe_net::network::{Link, Network, received_frames};
use heartprobe_pipeline::Monitor;
use probe_common::index::InterfaceIndex;

use super::{
    Chosen,
    blind_xdp::{XdpSample, XdpWatch},
    transmit::Senders,
};
use crate::{
    choice::{self, Demand, FLOOD_FROM},
    load::FleetLoad,
};

/// A flood is measured over at least this long, s.
const FLOOD_WINDOW: f64 = 1.0;

/// How long an interface with AF_XDP sockets waits after a failed attempt to attach XDP, because each attempt closes them.
const RETRY_PAUSE: Duration = Duration::from_mins(5);

/// The counters that show blind XDP are compared at most this often.
const XDP_WINDOW: Duration = Duration::from_secs(1);

/// Why an interface has returned from native XDP to TC.
const BLIND: &str =
    "it received nothing while replies reached the sockets, as on mlx5 with jumbo frames";

/// The receive side of all interfaces.
pub(super) struct Receivers {
    hook: Option<HookChoice>,
    engine: EngineChoice,
    /// The only interfaces for eBPF, if they are configured.
    only: Option<Vec<String>>,
    /// Why each interface has XDP. It stays when the reason has passed, because detaching it would reset the NIC again.
    xdp_reasons: HashMap<InterfaceIndex, EngineReason>,
    /// Why a driver refused XDP, and at which MTU. It is not asked again, because even a failed attempt may reset the NIC.
    refusals: HashMap<InterfaceIndex, (u32, String)>,
    /// Why XDP could not be attached for another reason, such as another program, and when.
    failures: HashMap<InterfaceIndex, (Instant, String)>,
    last_sample: Option<FloodSample>,
    /// The interfaces with native XDP that `xdp: auto` may return to TC.
    watches: HashMap<InterfaceIndex, XdpWatch>,
    /// When they were last checked, and how many messages the programs had consumed by then.
    watched: (Instant, u64),
    /// The interfaces on which native XDP was blind. They never get it again.
    blind: HashSet<InterfaceIndex>,
}

/// The counters that show a flood.
struct FloodSample {
    at: Instant,
    /// What the programs have dropped, on any interface.
    junk: u64,
    /// What each interface has received, read only during a flood.
    frames: HashMap<InterfaceIndex, u64>,
}

impl Receivers {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            hook: config.xdp,
            engine: config.transmit.engine,
            only: config.interfaces.clone(),
            xdp_reasons: HashMap::new(),
            refusals: HashMap::new(),
            failures: HashMap::new(),
            last_sample: None,
            watches: HashMap::new(),
            watched: (Instant::now(), 0),
            blind: HashSet::new(),
        }
    }

    /// Returns the interfaces of these that receive a flood, which has lasted for two measurements.
    pub(super) fn floods(
        &mut self,
        kernel: Option<&Kernel>,
        links: &[&Link],
    ) -> Vec<InterfaceIndex> {
        let Some(kernel) = kernel else {
            return Vec::new();
        };
        let mut now =
            FloodSample { at: Instant::now(), junk: kernel.junk(), frames: HashMap::new() };
        let mut flooded = Vec::new();
        if let Some(before) = &self.last_sample {
            let seconds = (now.at - before.at).as_secs_f64();
            if seconds < FLOOD_WINDOW {
                return flooded;
            }
            let is_flood =
                |now: u64, before| now.saturating_sub(before) as f64 >= FLOOD_FROM * seconds;
            for link in links.iter().filter(|_| is_flood(now.junk, before.junk)) {
                let frames = received_frames(link);
                now.frames.insert(link.index, frames);
                if before.frames.get(&link.index).is_some_and(|&before| is_flood(frames, before)) {
                    flooded.push(link.index);
                }
            }
        }
        self.last_sample = Some(now);
        flooded
    }

    /// Switches to TC wherever `xdp: auto` has chosen native XDP that receives nothing.
    pub(super) fn leave_blind_xdp(
        &mut self,
        kernel: &mut Kernel,
        network: &Network,
        load: &FleetLoad,
        monitor: &Monitor,
    ) {
        let elapsed = self.watched.0.elapsed();
        // The kernel engine needs XDP.
        let may_choose = self.hook == Some(HookChoice::Auto) && self.engine != EngineChoice::Kernel;
        if !may_choose || elapsed < XDP_WINDOW {
            return;
        }
        let consumed = kernel.consumed();
        let (_, before) = std::mem::replace(&mut self.watched, (Instant::now(), consumed));
        let replies = monitor.counters.take_replies();
        let hooks: Vec<_> = network
            .links
            .iter()
            .filter_map(|link| Some((link, kernel.attached(link.index)?.receive)))
            .collect();
        let mut watches = std::mem::take(&mut self.watches);
        for &(link, hook) in &hooks {
            if hook != Hook::Xdp(Mode::Native) || self.blind.contains(&link.index) {
                continue;
            }
            let by_link =
                replies.iter().filter(|&(&arrival, _)| network.served(&[arrival]) == [link.index]);
            let rate = load.rates.get(&link.index).copied().unwrap_or_default();
            let sample = XdpSample {
                mtu: link.mtu,
                consumed: consumed.saturating_sub(before),
                is_only_receiver: hooks.len() == 1,
                socket_replies: by_link.map(|(_, count)| count).sum(),
                pings: (rate * elapsed.as_secs_f64()) as u64,
            };
            let mut watch = watches.remove(&link.index).unwrap_or_default();
            if !watch.is_blind_after(sample) {
                self.watches.insert(link.index, watch);
                continue;
            }
            self.blind.insert(link.index);
            let name = &link.name;
            match kernel.switch_to_tc(name) {
                Ok(_) => tracing::warn!(interface = %name,
                    "{name}: leaving native XDP for TC until the monitor restarts: {BLIND}. Set xdp: tc to avoid resets of the NIC"
                ),
                Err(error) => tracing::warn!(interface = %name,
                    "{name}: cannot leave native XDP for TC, although {BLIND}: {error}"
                ),
            }
        }
    }

    /// Attaches the programs to an interface, if they are not there, and returns how it receives.
    pub(super) async fn attach(
        &mut self,
        kernel: Option<&mut Kernel>,
        link: &Link,
        demand: Demand,
        senders: &mut Senders,
        monitor: &Monitor,
    ) -> Chosen<Receive> {
        let Some(hook) = self.hook else {
            return Chosen::new(Receive::Socket, EngineReason::Configured);
        };
        // A program would slow down all of loopback, for pongs that never crossed a wire.
        if link.loopback {
            return Chosen::new(Receive::Socket, EngineReason::Loopback);
        }
        if self.only.as_ref().is_some_and(|only| !only.contains(&link.name)) {
            return Chosen {
                obstacle: Some("`interfaces` does not list it".to_owned()),
                ..Chosen::new(Receive::Socket, EngineReason::Configured)
            };
        }
        let Some(kernel) = kernel else {
            return Chosen::instead(Receive::Socket, "eBPF is not available");
        };
        let plan = choice::receive(hook, self.engine, demand);
        let obstacle = match plan.xdp {
            Some(mode) => self.attach_xdp(kernel, link, mode, senders, monitor).await.err(),
            None => None,
        };
        let attached = match kernel.attached(link.index) {
            None if plan.tc => kernel.attach_tc(&link.name).map_err(|e| e.to_string()),
            attached => attached.ok_or_else(|| obstacle.clone().unwrap_or_default()),
        };
        match (attached.map(|attached| attached.receive), obstacle) {
            (Err(obstacle), _) => Chosen::instead(Receive::Socket, obstacle),
            (Ok(Hook::Tc), Some(obstacle)) => {
                Chosen::instead(Receive::Tc, format!("no native XDP: {obstacle}"))
            }
            (Ok(Hook::Tc), None) => Chosen::new(Receive::Tc, plan.reason),
            (Ok(Hook::Xdp(mode)), _) => {
                let reason = *self.xdp_reasons.entry(link.index).or_insert(plan.reason);
                match mode {
                    Mode::Native => Chosen::new(Receive::XdpNative, reason),
                    Mode::Generic => Chosen::new(Receive::XdpGeneric, reason),
                }
            }
        }
    }

    async fn attach_xdp(
        &mut self,
        kernel: &mut Kernel,
        link: &Link,
        mode: XdpMode,
        senders: &mut Senders,
        monitor: &Monitor,
    ) -> Result<(), String> {
        if self.blind.contains(&link.index) {
            return Err(BLIND.to_owned());
        }
        if let Some((mtu, refusal)) = self.refusals.get(&link.index)
            && *mtu == link.mtu
        {
            return Err(refusal.clone());
        }
        if let Some((at, failure)) = self.failures.get(&link.index)
            && at.elapsed() < RETRY_PAUSE
            && senders.has_queues(link.index)
        {
            return Err(failure.clone());
        }
        let has_xdp = kernel.attached(link.index).is_some_and(|at| at.receive != Hook::Tc);
        if !has_xdp && mode != XdpMode::Generic {
            senders.release(link, monitor).await;
        }
        let Err(error) = kernel.attach(&link.name, mode) else {
            return Ok(());
        };
        if matches!(error, AttachError::Refused { .. }) {
            let refusal = (link.mtu, error.to_string());
            self.refusals.insert(link.index, refusal);
        } else if !matches!(error, AttachError::Loading) {
            self.failures.insert(link.index, (Instant::now(), error.to_string()));
        }
        Err(error.to_string())
    }
}
