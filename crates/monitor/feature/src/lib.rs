//! The interface between the monitor and its features. A feature owns its settings, flags, threads, saved state, routes, series
//! and cluster messages, and the monitor does not know it by name.
//!
//! A background thread is a `Worker` (`feature/src/worker.rs`), which ends when it is dropped.
//! Workers and other long-lived threads and tasks start through `os/src/supervisor.rs`, and must
//! report progress to it. Only probers and the publisher have their own, shorter limits.
//!
//! Incidents are part of the monitor, and not a feature, because the summary, the page, maintenance
//! and the cluster all refer to them. The kinds and scopes of incidents are stored on disk, so
//! their names stay in `incident-types` even if the feature that reports them is removed.

#![forbid(unsafe_code)]

pub mod worker;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use clap::{ArgMatches, Command};
pub use futures_util::future::LocalBoxFuture;
use heartprobe_cluster::{members::Members, topic::Topic};
use heartprobe_config::section::{FeatureSettings, Section};
use heartprobe_live::{leadership::Leadership, snapshot::Live};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_web::Routes;
use probe_common::siphash::Key;
use tokio::sync::watch;

/// One feature. The monitor calls these methods in the order of their declaration, on its event loop, so none may block.
pub trait Feature {
    /// Returns the feature's section of the configuration, if it has one.
    fn section(&self) -> Option<Section> {
        None
    }

    /// Adds its flags to those of `heartprobe run`.
    fn add_flags(&self, command: Command) -> Command {
        command
    }

    /// Reads its flags and its saved state, and opens its ports, before the monitor loads the fleet.
    fn open<'a>(
        &'a mut self,
        _flags: &'a ArgMatches,
        _storage: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async { Ok(()) })
    }

    /// Adds its [extension](heartprobe_live::extension) to the live state, before the first ping. Returns what it shares with the
    /// other monitors of a cluster.
    fn attach(&mut self, _live: &Live, _config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        None
    }

    /// Starts its threads and tasks, once maintenance and incidents are restored. Returns what it adds to the web server.
    fn start(&mut self, monitor: &MonitorHandle, config: &FeatureConfig) -> anyhow::Result<Routes>;

    /// Applies a new configuration.
    fn reload(&mut self, _config: &FeatureConfig) {}

    /// Returns whether one of its threads has ended unexpectedly. The monitor then stops, so that it does not look healthy.
    fn has_failed(&self) -> bool {
        false
    }

    /// Saves its last state, after the probers have stopped. It must end within seconds, whatever the disk does. The feature is
    /// dropped afterwards.
    fn stop(&mut self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// The part of the configuration that features get.
#[derive(Clone, Debug)]
pub struct FeatureConfig {
    /// The parsed sections of all features.
    pub settings: FeatureSettings,
    /// The current and the previous key of the fleet.
    pub keys: [Key; 2],
}

/// A running monitor, as features see it.
#[derive(Clone, Debug)]
pub struct MonitorHandle {
    /// Verdicts, events, maintenance and incidents.
    pub live: Arc<Live>,
    /// The monitor's fitness, and the registry for further metrics.
    pub metrics: Arc<MonitorMetrics>,
    /// Whether this monitor leads. Outside of a cluster it always does.
    pub leadership: watch::Receiver<Leadership>,
    /// The monitors of its cluster, if it belongs to one.
    pub members: Option<watch::Receiver<Members>>,
    /// The storage folder.
    pub storage: Option<PathBuf>,
}

/// All features of a program.
pub struct Features(pub Vec<Box<dyn Feature>>);

impl Features {
    /// Returns their sections of the configuration.
    pub fn sections(&self) -> Vec<Section> {
        self.0.iter().filter_map(|feature| feature.section()).collect()
    }

    /// Calls [`Feature::open`] of each.
    pub async fn open(&mut self, flags: &ArgMatches, storage: &Path) -> anyhow::Result<()> {
        let opened = self.0.iter_mut().map(|feature| feature.open(flags, storage));
        futures_util::future::try_join_all(opened).await.map(drop)
    }

    /// Calls [`Feature::attach`] of each.
    pub fn attach(&mut self, live: &Live, config: &FeatureConfig) -> Vec<Arc<dyn Topic>> {
        self.0.iter_mut().filter_map(|feature| feature.attach(live, config)).collect()
    }

    /// Calls [`Feature::start`] of each.
    pub fn start(
        &mut self,
        monitor: &MonitorHandle,
        config: &FeatureConfig,
    ) -> anyhow::Result<Routes> {
        let mut all = Routes::default();
        for feature in &mut self.0 {
            let routes = feature.start(monitor, config)?;
            all.router = all.router.merge(routes.router);
            all.views.extend(routes.views);
        }
        Ok(all)
    }

    /// Calls [`Feature::reload`] of each.
    pub fn reload(&mut self, config: &FeatureConfig) {
        for feature in &mut self.0 {
            feature.reload(config);
        }
    }

    /// Returns whether any [has failed](Feature::has_failed).
    pub fn has_failed(&self) -> bool {
        self.0.iter().any(|feature| feature.has_failed())
    }

    /// Stops all of them.
    pub async fn stop(mut self) {
        futures_util::future::join_all(self.0.iter_mut().map(|feature| feature.stop())).await;
    }
}
