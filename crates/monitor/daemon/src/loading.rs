//! Loads the eBPF programs while sockets already send pings. The kernel can take any time to verify them; nothing waits for it.

use std::{sync::Arc, time::Duration};

use anyhow::Context;
use heartprobe_config::{Config, EngineChoice};
use heartprobe_fleet::{Capacity, MOST_CLASSES, Stage};
use heartprobe_kernel::{FleetSize, Kernel, LoadError, MapSizes, Pages, Programs};
use heartprobe_live::snapshot::Live;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::memory;
use heartprobe_pipeline::Monitor;
use tokio::{sync::oneshot, time::timeout};

use super::route::Router;

/// How long `/-/ready` waits for the programs: meanwhile sockets probe the fleet.
const READY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the first ping waits for the maps. The kernel creates them in milliseconds, but a busy emulated one takes seconds.
const MAPS_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum number of next hops, including the unused number 0.
pub const MOST_HOPS: u32 = 65_536;

/// Programs that are loading.
pub type Loading = Soon<Programs>;

/// Creates the maps and starts to load the programs. Returns `None` if XDP is off, or
/// eBPF is not available.
///
/// # Errors
/// If the configuration requires raw frames, which need them.
pub async fn start(
    config: &Config,
    capacity: Capacity,
    metrics: &MonitorMetrics,
) -> anyhow::Result<Option<(Kernel, Loading)>> {
    if config.xdp.is_none() {
        let reason = "the configuration sets xdp to off";
        tracing::info!("replies are timed by sockets: {reason}");
        metrics.set_ebpf_obstacle(reason.to_owned());
        return Ok(None);
    }
    let (created, programs) = spawn(MapSizes {
        targets: capacity.targets as u32,
        services: capacity.services as u32,
        classes: MOST_CLASSES as u32,
        hops: MOST_HOPS,
    })?;
    let created = timeout(MAPS_TIMEOUT, created).await;
    let created = created.unwrap_or(Ok(Err(LoadError::Slow(MAPS_TIMEOUT))));
    match created.unwrap_or(Err(LoadError::Panicked)) {
        Ok(kernel) => Ok(Some((kernel, programs))),
        Err(error) => refuse(error, config.transmit.engine, metrics).map(|()| None),
    }
}

type Soon<T> = oneshot::Receiver<Result<T, LoadError>>;

/// Creates the maps and then loads the programs on a separate thread. Nobody waits for the thread, because the kernel may never
/// answer.
fn spawn(sizes: MapSizes) -> anyhow::Result<(Soon<Kernel>, Soon<Programs>)> {
    let (tell_created, created) = oneshot::channel();
    let (tell_loaded, loaded) = oneshot::channel();
    let load = move || {
        // If nobody waits for the maps any more, the programs are not needed.
        match Kernel::create(sizes) {
            Ok((kernel, loader)) => {
                if tell_created.send(Ok(kernel)).is_ok() {
                    let _ = tell_loaded.send(loader.load());
                    // Reading the object takes some 14 MB.
                    memory::trim();
                }
            }
            Err(error) => drop(tell_created.send(Err(error))),
        }
    };
    std::thread::Builder::new()
        .name("loader".into())
        .spawn(load)
        .context("starting the thread that loads eBPF programs")?;
    Ok((created, loaded))
}

fn refuse(error: LoadError, engine: EngineChoice, metrics: &MonitorMetrics) -> anyhow::Result<()> {
    if engine.requires_raw_frames() {
        return Err(error).context(format!("engine: {}", engine.name()));
    }
    tracing::warn!("replies are timed by sockets: {error}");
    metrics.set_ebpf_obstacle(error.to_string());
    Ok(())
}

/// Adds the pages that these fleets need to the kernel's maps. Blocks for a moment.
pub fn grow(pages: Option<&Pages>, stages: &[Stage]) {
    for Stage { fleet, .. } in stages {
        let size = FleetSize {
            targets: fleet.targets.len() as u32,
            services: fleet.services.len() as u32,
            groups: fleet.groups.len() as u32,
        };
        if let Some(Err(error)) = pages.map(|pages| pages.grow(size)) {
            tracing::warn!(
                "cannot grow the eBPF maps: {error:#}; sockets receive the pongs and beats of some targets. Allow this process more \
                 memory, and restart it"
            );
        }
    }
}

/// Waits for the programs, for ever if none are loading.
pub async fn loaded(loading: &mut Option<Loading>) -> Result<Programs, LoadError> {
    let Some(waiting) = loading else {
        return std::future::pending().await;
    };
    let programs = waiting.await;
    *loading = None;
    programs.unwrap_or(Err(LoadError::Panicked))
}

/// Limits how long `/-/ready` waits for the programs.
pub fn limit_wait(live: Arc<Live>) {
    tokio::spawn(async move {
        tokio::time::sleep(READY_TIMEOUT).await;
        if live.observed.probers.is_loading() {
            live.observed.probers.set_loading(false);
            tracing::warn!(
                "the kernel is still verifying the eBPF programs after {} s; until then replies are \
                 timed by sockets",
                READY_TIMEOUT.as_secs()
            );
        }
    });
}

impl Router {
    /// Uses the programs that the kernel accepted.
    ///
    /// # Errors
    /// If the configuration requires an engine or a CPU that is not available.
    pub(super) async fn use_programs(
        &mut self,
        monitor: &mut Monitor,
        programs: Result<Programs, LoadError>,
    ) -> anyhow::Result<()> {
        let engine = self.interfaces.engine();
        match programs {
            Ok(programs) => {
                self.interfaces.load(programs);
                self.interfaces.equip(monitor).await?;
            }
            Err(error) => {
                refuse(error, engine, &monitor.metrics)?;
                self.interfaces.unload();
                // Neighbours need no more checks.
                self.hops_due = true;
            }
        }
        self.update_engines(monitor).await;
        if engine.requires_raw_frames() {
            self.interfaces.check_engine()?;
        }
        monitor.live.observed.probers.set_loading(false);
        Ok(())
    }
}
