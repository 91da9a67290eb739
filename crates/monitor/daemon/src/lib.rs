//! The loop of `heartprobe run`: follows configuration, discovery, names and network, plans each new fleet, and chooses the engine of
//! each interface. It wires all other parts together, and never waits for a disk, a server or a large plan.

#![forbid(unsafe_code)]

mod changes;
mod choice;
mod config_warnings;
mod crash_loop;
mod discovery;
mod excuses;
mod follow;
mod hop_finder;
mod hops;
mod identity;
mod interfaces;
mod link_check;
mod load;
mod loading;
mod maintenance;
mod moved_hosts;
mod name_holders;
mod planner;
mod reload;
mod restart_settings;
mod route;
mod scale;
mod sources;
mod uplinks;

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

use anyhow::Context;
use heartprobe_cluster::Membership;
use heartprobe_config::{Config, EngineChoice, add_listed, fit::FleetChecks};
use heartprobe_feature::{FeatureConfig, Features};
use heartprobe_fleet::{Capacity, Detail, Fleet, NameHolders, Stage, plan};
use heartprobe_incidents::text::Locale;
use heartprobe_kernel::{Kernel, Pages};
use heartprobe_live::exposition::Exporter;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::{network, network::NetworkFollower, resolve};
use heartprobe_os::memory;
use heartprobe_pipeline::{
    BeatOptions, Monitor, OwnShare, PingOptions, RemovedVerdicts, SavedState,
};
use heartprobe_rows::{received::Source, table::Table};
use heartprobe_storage::Saver;
pub use heartprobe_web::ReloadRequest;
use heartprobe_web::{Routes, api::cluster::ClusterReader};
use probe_common::siphash::Key;
use tokio::sync::watch;

use self::{
    changes::{Due, Progress},
    config_warnings::ConfigWarnings,
    discovery::Discovery,
    hop_finder::{FleetRoutes, HopFinder},
    hops::Hops,
    interfaces::Interfaces,
    loading::Loading,
    planner::Planner,
    restart_settings::RestartSettings,
    route::Router,
    scale::Scale,
};
pub use self::{
    choice::{FLOOD_FROM, NATIVE_FROM, RAW_FRAMES_FROM},
    hops::Routing,
    load::FleetLoad,
};
use crate::sources::Adoption;

/// A running monitor with everything that updates it.
pub struct Daemon {
    path: PathBuf,
    monitor: Monitor,
    router: Router,
    /// The kernel's programs, while they are loading.
    loading: Option<Loading>,
    fleet: Arc<Fleet>,
    planner: Planner,
    /// Which targets this monitor is to observe.
    share: watch::Receiver<OwnShare>,
    /// The keys of the cluster, if this monitor belongs to one.
    cluster_keys: Option<watch::Sender<[Key; 2]>>,
    due: Due,
    discovery: Discovery,
    warnings: ConfigWarnings,
    detail: Option<Detail>,
    progress: Progress,
    names: resolve::NameFollower,
    restart_settings: RestartSettings,
    /// The kernel's counters, if it receives pongs.
    kernel: Option<Arc<dyn Source>>,
    /// Its maps that grow with the fleet.
    pages: Option<Arc<Pages>>,
    capacity: Capacity,
    scale: Scale,
    adoption: Adoption,
    /// The state of the last run. It is kept while discovery sources are unread, because their targets still need it.
    earlier: Option<Arc<SavedState>>,
    removed: RemovedVerdicts,
    /// They save the identity, the start times and maintenance until they are dropped.
    savers: Vec<Arc<Saver>>,
    features: Features,
    /// What the features start with.
    feature_config: FeatureConfig,
}

fn feature_config(config: &Config) -> FeatureConfig {
    FeatureConfig { settings: config.features.clone(), keys: config.keys }
}

fn warn_of_missing_key(config: &Config) {
    if config.lacks_key() && !config.declines_key {
        tracing::warn!(
            "no keys in the configuration: with the all-zero key, anyone can answer for a host; create one with: heartprobe keygen --out key, and add to the configuration: keys: {{current: key}}"
        );
    }
}

fn log_ambiguous_names(old: &Fleet, fleet: &Fleet) {
    const MAX_LOGGED: usize = 20;
    let mut names = fleet.ambiguous_names_since(old);
    for name in names.by_ref().take(MAX_LOGGED) {
        tracing::warn!("{name}");
    }
    if let more @ 1.. = names.count() {
        tracing::warn!("{more} more names are ambiguous; heartprobe check-config lists them");
    }
}

fn log_unwatched_services(old: &Fleet, fleet: &Fleet) {
    for service in fleet.unwatched_services() {
        if !old.unwatched_services().contains(service) {
            tracing::warn!("{service}");
        }
    }
}

/// Returns this monitor's shard of the configured and discovered targets, and whether any discovery source has problems.
fn first_fleet(
    config: &mut Config,
    discovery: &Discovery,
    membership: Option<&Membership>,
) -> anyhow::Result<(Fleet, bool)> {
    let detail = config.detail;
    let listed = &discovery.listed;
    let holders = NameHolders { saved: &discovery.holders.earlier, fleet: None };
    let share = membership.and_then(Membership::first_share);
    let mut fleet = config.take_fleet(|_| None);
    fleet.unread = listed.unread.clone();
    let faults =
        add_listed(&mut fleet, &listed.lists, detail, share.as_deref(), holders, |_| None)?;
    if let Some(share) = share {
        let whole = fleet.succeed(&Fleet::default(), &[]);
        fleet = Arc::new(whole).take_part(share, &mut Vec::new());
    }
    Ok((fleet, !faults.is_empty()))
}

impl Daemon {
    /// Starts to probe the fleet of `config`, which was read from `path`, with the state `saved` by the last run. In a cluster
    /// its monitors make the verdicts together. What has to outlive a restart is kept in the folder `storage`.
    ///
    /// # Errors
    /// If the sockets for pings cannot be opened. Features that require missing privileges are left out with a warning. Names
    /// are resolved in the background.
    pub async fn start(
        mut config: Config,
        path: PathBuf,
        membership: Option<Membership>,
        saved: SavedState,
        storage: &Path,
        mut features: Features,
    ) -> anyhow::Result<Self> {
        scale::check_cpus(&config.transmit.pumps)?;
        warn_of_missing_key(&config);
        let metrics = Arc::new(MonitorMetrics::new());
        let discovery = Discovery::start(config.sources.clone(), storage, metrics.clone()).await;
        let (fleet, has_faults) = first_fleet(&mut config, &discovery, membership.as_ref())?;
        let services = fleet.expected_services();
        let needed =
            [fleet.targets.len(), services].map(|count| count + config.beats.adopt as usize);
        let capacity = Capacity::within(memory::reservable(), needed);

        let loading = loading::start(&config, capacity, &metrics);
        let (mut kernel, loading) = loading.await?.unzip();
        let counters = kernel.as_ref().map(Kernel::counters);
        let pages = kernel.as_ref().map(Kernel::pages);
        let (unknown_services, adoption) = Adoption::new(config.beats);
        let beats = BeatOptions {
            port: config.beats.port,
            needed: services > 0 || config.beats.adopt > 0 || config.features.expect_beats(),
            kernel: pages.clone(),
            ack_lease: kernel.as_mut().and_then(Kernel::take_ack_lease),
            unknown_services,
        };
        let mut monitor =
            start_monitor(&config, &fleet, capacity, kernel.as_ref(), metrics, beats)?;
        let identity = monitor.live.identity.clone();
        let identity = identity::keep(identity, membership.as_ref(), storage).await;
        let feature_config = feature_config(&config);
        let topics = features.attach(&monitor.live, &feature_config);
        let cluster_keys = membership.as_ref().map(|cluster| cluster.keys.clone());
        let share = match membership {
            Some(membership) => monitor.join(&membership, topics)?,
            None => watch::Sender::new(None).subscribe(),
        };
        monitor.set_trace(config.trace);
        monitor.live.maintenance.configure(config.maintenance.clone());
        monitor.live.incidents.settings.store(config.incidents.clone());
        monitor.live.observed.probers.set_loading(loading.is_some());
        if !config.transmit.engine.requires_raw_frames() {
            loading::limit_wait(monitor.live.clone());
        }
        let may_send = config.transmit.engine != EngineChoice::Socket;
        let hop_map = kernel.as_mut().filter(|_| may_send);
        let hop_map = hop_map.and_then(Kernel::take_hops);
        let hops = Hops::new(hop_map.as_ref().map_or(1, |_| loading::MOST_HOPS));
        let NetworkFollower { network, neighbours, netlink } = network::follow().await;
        let hops = HopFinder::start(hops, hop_map, neighbours, netlink, monitor.live.clone())
            .context("starting the thread that finds next hops")?;
        let warnings = ConfigWarnings::start(FleetChecks::of(&config), monitor.metrics.clone())
            .context("starting the thread that checks the configuration")?;
        let mut daemon = Self {
            path,
            monitor,
            restart_settings: RestartSettings::of(&config),
            router: Router::new(
                network,
                Interfaces::new(kernel, &config),
                hops,
                config.transmit.traffic_class(),
            ),
            loading,
            fleet: Arc::default(),
            planner: Planner::start().context("starting the thread that plans the fleet")?,
            share,
            cluster_keys,

            due: Due {
                // The plan of the next fleet reports them.
                sources: has_faults,
                ..Due::default()
            },
            discovery,
            warnings,
            detail: config.detail,
            progress: Progress::default(),
            names: resolve::NameFollower::start(),
            kernel: counters.map(|counters| counters as Arc<dyn Source>),
            pages,
            capacity,
            scale: Scale::new(&config.transmit),
            adoption,
            earlier: None,
            removed: RemovedVerdicts::default(),
            savers: vec![identity.into()],
            features,
            feature_config,
        };
        daemon.begin(fleet, saved).await?;
        Ok(daemon)
    }

    /// Turns verdicts into incidents from now on, and keeps these in `folder`.
    ///
    /// # Errors
    /// When no thread can be started.
    pub async fn track_incidents(&mut self, folder: &Path, locale: Locale) -> anyhow::Result<()> {
        // First, or hosts in maintenance would get incidents.
        let windows = maintenance::keep(self.monitor.live.maintenance.clone(), folder);
        let starts = crash_loop::check(self.monitor.metrics.clone(), folder);
        let (windows, starts) = tokio::join!(windows, starts);
        self.savers.extend([windows, starts.into()]);
        self.monitor.track_incidents(Some(folder), locale).await
    }

    /// Starts the features, and returns what they add to the web server. To be called after [`Daemon::track_incidents`].
    ///
    /// # Errors
    /// When a feature cannot open its port or start its thread.
    pub fn start_features(&mut self, storage: &Path) -> anyhow::Result<Routes> {
        let mut monitor = self.monitor.handle();
        monitor.storage = Some(storage.to_owned());
        self.features.start(&monitor, &self.feature_config)
    }

    /// Starts to probe the first fleet.
    async fn begin(&mut self, fleet: Fleet, mut saved: SavedState) -> anyhow::Result<()> {
        let stages = plan(&self.fleet, fleet, &[], self.capacity)?;
        loading::grow(self.pages.as_deref(), &stages);
        self.monitor.set_traffic_class(self.router.traffic_class);
        self.router.update_network(&mut self.monitor);
        if let Some(first) = stages.first() {
            saved.restore(&self.monitor, &first.fleet);
            self.earlier = (!first.fleet.unread.is_empty()).then(|| Arc::new(saved));
        }
        for stage in stages {
            self.router.find_hops(&self.monitor, stage.fleet.clone());
            let routes = self.router.hops.ready().await?;
            self.apply_stage(stage, routes).await?;
        }
        self.warnings.update(&self.fleet);
        self.names.follow(self.fleet.whole().host_names());
        self.monitor.metrics.set_reload_result(None);
        let targets = self.fleet.len();
        let groups = self.fleet.groups.len();
        tracing::info!(
            "probing {targets} target{} in {groups} group{}",
            if targets == 1 { "" } else { "s" },
            if groups == 1 { "" } else { "s" },
        );
        Ok(())
    }

    /// Returns the state of the last run, for as long as parts of it must be carried over into new saves.
    pub fn earlier_state(&self) -> Weak<SavedState> {
        self.earlier.as_ref().map_or_default(Arc::downgrade)
    }

    /// Returns what scrapes read.
    pub fn exporter(&self) -> Exporter {
        self.monitor.exporter(self.kernel.clone())
    }

    /// Returns what is known of the cluster, if this monitor belongs to one.
    pub fn cluster(&self) -> Option<Arc<dyn ClusterReader>> {
        self.monitor.cluster()
    }

    /// Lets another monitor lead the cluster, because this one is about to stop.
    pub async fn resign(&mut self) {
        self.monitor.resign().await;
    }

    /// Stops the probers, and returns the features, which the caller stops next.
    pub fn stop(self) -> (anyhow::Result<()>, Features) {
        (self.monitor.stop(), self.features)
    }

    async fn apply_stage(&mut self, stage: Stage, routes: FleetRoutes) -> anyhow::Result<()> {
        let fleet = &stage.fleet;
        let groups = self.fleet.groups.iter().zip(&fleet.groups);
        for (number, _) in (0..).zip(groups).filter(|(_, (old, new))| old.name != new.name) {
            self.monitor.counters.forget_group(number);
            if let Some(kernel) = &self.kernel {
                kernel.forget_group(number);
            }
        }
        let old = std::mem::replace(&mut self.fleet, fleet.clone());
        if let Some(earlier) = &self.earlier {
            earlier.restore_late(&self.monitor, &old, &stage);
        }
        self.removed.follow(&self.monitor.live, &stage);
        self.discovery.report_unread(&old, &self.fleet);
        self.discovery.holders.follow(&self.fleet);
        log_ambiguous_names(&old, &self.fleet);
        log_unwatched_services(&old, &self.fleet);
        self.router.update_receivers(&mut self.monitor, &self.fleet)?;
        if self.fleet.detail != old.detail {
            tracing::info!(
                "metrics.detail: {}",
                match self.fleet.detail {
                    Detail::All => "all: every target has series of its own",
                    Detail::Exceptions =>
                        "exceptions: only targets that are not up have series of their own",
                    Detail::Groups => "groups: no target has series of its own",
                }
            );
        }
        // The receivers must know the fleet before the first ping.
        self.router.set_routes(&mut self.monitor, &self.fleet, routes).await;
        self.monitor.set_fleet(stage);
        self.planner.free(old);
        Ok(())
    }
}

/// Starts the probers, which have no targets yet. They share the table with the kernel, if it receives.
fn start_monitor(
    config: &Config,
    fleet: &Fleet,
    capacity: Capacity,
    kernel: Option<&Kernel>,
    metrics: Arc<MonitorMetrics>,
    beats: BeatOptions,
) -> anyhow::Result<Monitor> {
    let table = match kernel {
        Some(kernel) => kernel.table(),
        None => Arc::new(Table::in_memory(capacity.rows()).context("mapping the table")?),
    };
    let transmit = &config.transmit;
    let pings = PingOptions {
        probers: scale::first_probers(transmit, fleet),
        cpus: transmit.pumps.clone(),
        first_port: transmit.first_port,
        paths: transmit.paths,
    };
    Monitor::start(table, capacity.targets, config.keys, metrics, &pings, beats)
}
