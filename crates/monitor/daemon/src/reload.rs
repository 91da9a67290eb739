//! Applies a new configuration to the running daemon: completely, or not at all.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::Context;
use heartprobe_config::{
    self as config, Beats, ClusterConfig, Config, TargetSource, fit::FleetChecks, section::Section,
};
use heartprobe_feature::FeatureConfig;
use heartprobe_fleet::{Adopted, Detail, Stage};
use heartprobe_incidents::IncidentSettings;
use heartprobe_live::maintenance::MaintenanceWindows;
use heartprobe_metrics::place::place_of;
use heartprobe_os::{systemd, systemd::notify, threads};
use heartprobe_web::{ReloadReport, ReloadRequest};
use probe_common::siphash::Key;
use sd_notify::NotifyState;
use tokio::{sync::Semaphore, task::JoinHandle, time::timeout};

use super::{Daemon, hop_finder::FleetRoutes, restart_settings::RestartSettings};

/// The longest time for reading a configuration. With a million targets it takes seconds.
const READ_TIMEOUT: Duration = Duration::from_mins(1);

/// How many configurations can be read at once. One that hangs, for example on a network share, keeps its thread until it ends.
pub(super) const MAX_READS: usize = 4;

/// A configuration that is being read on a separate thread, because the file may be large, or its disk slow.
pub(super) struct PendingReload {
    config: JoinHandle<anyhow::Result<Config>>,
    /// Who waits for the result.
    answer: Option<ReloadRequest>,
}

impl PendingReload {
    /// Starts to read the file.
    pub(super) fn start(
        reads: &Arc<Semaphore>,
        path: &Path,
        sections: Vec<Section>,
        answer: Option<ReloadRequest>,
    ) -> Self {
        systemd::reloading();
        let config = tokio::spawn(read(reads.clone(), path.to_owned(), sections, READ_TIMEOUT));
        Self { config, answer }
    }

    /// Waits until the file is read, if one is being read.
    pub(super) async fn end(
        reading: &mut Option<Self>,
    ) -> Option<(anyhow::Result<Config>, Option<ReloadRequest>)> {
        let config = (&mut reading.as_mut()?.config).await;
        let answer = reading.take()?.answer;
        let config = config.map_err(anyhow::Error::from).flatten();
        Some((config, answer))
    }
}

/// Reads a configuration, or gives up after `longest`.
async fn read(
    reads: Arc<Semaphore>,
    path: PathBuf,
    sections: Vec<Section>,
    longest: Duration,
) -> anyhow::Result<Config> {
    let hangs = || format!("{} cannot be read: its disk or network share hangs", path.display());
    let place = reads.try_acquire_owned().with_context(hangs)?;
    let file = path.clone();
    let reading = threads::run(move || {
        let _place = place;
        threads::lower_priority();
        config::load(&file, &sections).inspect(|_| heartprobe_http::reload_system_authorities())
    });
    let config = timeout(longest, reading).await.with_context(hangs)?;
    Ok(config.context("reading the configuration")??)
}

/// The settings of a new configuration, without its fleet.
pub(super) struct NewSettings {
    restart_settings: RestartSettings,
    keys: [Key; 2],
    cluster_keys: Option<[Key; 2]>,
    beats: Beats,
    pub(super) traffic_class: u8,
    trace: bool,
    adopted: Vec<Adopted>,
    detail: Option<Detail>,
    pub(super) sources: Vec<Arc<TargetSource>>,
    features: FeatureConfig,
    incidents: Arc<IncidentSettings>,
    checks: FleetChecks,
    maintenance: MaintenanceWindows,
    /// Who waits for the result.
    pub(super) answer: Option<ReloadRequest>,
}

impl NewSettings {
    /// Returns the settings of `config`, with the services that stay adopted.
    pub(super) fn of(
        config: &Config,
        adopted: Vec<Adopted>,
        answer: Option<ReloadRequest>,
    ) -> Self {
        Self {
            restart_settings: RestartSettings::of(config),
            keys: config.keys,
            cluster_keys: config.cluster.as_ref().map(ClusterConfig::keys),
            beats: config.beats,
            traffic_class: config.transmit.traffic_class(),
            trace: config.trace,
            adopted,
            detail: config.detail,
            sources: config.sources.clone(),
            features: super::feature_config(config),
            incidents: config.incidents.clone(),
            checks: FleetChecks::of(config),
            maintenance: config.maintenance.clone(),
            answer,
        }
    }
}

impl Daemon {
    /// Logs the result of a reload, and answers the client that asked for it. After an error nothing has changed.
    pub(super) fn reloaded(
        &self,
        result: anyhow::Result<ReloadReport>,
        answer: Option<ReloadRequest>,
    ) {
        // Incidents and the API show this text to everybody, and an error may quote a secret.
        let error = result.as_ref().err().map(|error| {
            let file = self.path.display().to_string();
            let place = place_of(&format!("{error:#}"), &file).unwrap_or(file);
            format!("{place}; the monitor's log has the error")
        });
        self.monitor.metrics.set_reload_result(error);
        match &result {
            Ok(_) => tracing::info!(
                targets = self.fleet.len(),
                "configuration reloaded: {} targets",
                self.fleet.len()
            ),
            Err(error) => tracing::error!("reload failed, configuration unchanged: {error:#}"),
        }
        notify(&[NotifyState::Ready]);
        match (result, answer) {
            (Ok(report), Some(answer)) => self.warnings.answer(&self.fleet, report, answer),
            (Ok(_), None) => self.warnings.update(&self.fleet),
            // The client may have gone.
            (Err(error), Some(answer)) => drop(answer.send(Err(format!("{error:#}")))),
            (Err(_), None) => {}
        }
    }

    /// Applies a new configuration with its planned fleet. Returns a warning for each key that
    /// keeps its old value.
    pub(super) async fn apply(
        &mut self,
        new: NewSettings,
        stage: Stage,
        routes: FleetRoutes,
    ) -> anyhow::Result<Vec<String>> {
        self.adoption.set(new.adopted, new.beats);
        let warnings = self.restart_settings.warn_of_changes(&new.restart_settings);
        // The kernel's receiver must know a key before pings are signed with it.
        self.monitor.settings.keys = new.keys;
        self.monitor.live.incidents.settings.store(new.incidents);
        self.monitor.live.maintenance.configure(new.maintenance);

        self.apply_stage(stage, routes).await?;
        self.names.follow(self.fleet.whole().host_names());
        self.names.retry_failed();
        self.detail = new.detail;
        self.warnings.checks = new.checks.into();
        self.discovery.follow(new.sources);
        self.discovery.report_empty(&self.fleet);

        self.monitor.set_keys(new.keys);
        if let (Some(keys), Some(new)) = (&self.cluster_keys, new.cluster_keys) {
            keys.send_replace(new);
        }
        self.monitor.set_traffic_class(new.traffic_class);
        self.monitor.set_trace(new.trace);
        self.features.reload(&new.features);

        Ok(warnings)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, OpenOptions};

    use rustix::fs::{CWD, Mode, mkfifoat};

    use super::*;

    #[tokio::test]
    async fn hanging_files_do_not_block_later_reloads() {
        let folder = tempfile::tempdir().unwrap();
        let [pipe, file] = ["pipe.yml", "file.yml"].map(|name| folder.path().join(name));
        fs::write(&file, "groups: [{name: web, targets: [192.0.2.1]}]").unwrap();
        mkfifoat(CWD, &pipe, Mode::RUSR | Mode::WUSR).unwrap();
        let soon = Duration::from_millis(20);
        let most = MAX_READS;
        let reads = Arc::new(Semaphore::new(MAX_READS));
        for _ in 1..most {
            let error = read(reads.clone(), pipe.clone(), Vec::new(), soon).await.unwrap_err();
            assert!(error.to_string().contains("hangs"), "{error}");
            assert!(read(reads.clone(), file.clone(), Vec::new(), READ_TIMEOUT).await.is_ok());
        }
        read(reads.clone(), pipe.clone(), Vec::new(), soon).await.unwrap_err();
        assert!(read(reads.clone(), file.clone(), Vec::new(), READ_TIMEOUT).await.is_err());
        // They continue as soon as the file can be read.
        drop(OpenOptions::new().write(true).open(&pipe));
        let all = reads.acquire_many(most as u32).await;
        drop(all.unwrap());
        assert!(read(reads.clone(), file, Vec::new(), READ_TIMEOUT).await.is_ok());
    }
}
