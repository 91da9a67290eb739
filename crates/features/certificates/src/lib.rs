//! Warns before the certificates of TLS and HTTPS targets expire. `docs/reference/certificates.md` describes it.
//!
//! The probes note what each target shows. `watcher` collects that, `topic` exchanges it with the other monitors, and `inventory`
//! merges it into one list, which `storage` saves. `findings` and `api` read that list.

#![forbid(unsafe_code)]

mod api;
mod board;
mod compat;
mod findings;
mod inventory;
mod settings;
mod storage;
mod topic;
mod watcher;

use std::{io, path::Path, sync::Arc, time::Duration};

use clap::ArgMatches;
use heartprobe_cluster::topic::Topic;
use heartprobe_config::section::Section;
use heartprobe_feature::{Feature, FeatureConfig, LocalBoxFuture, MonitorHandle, worker::Worker};
use heartprobe_incident_types::{Finding, FleetView};
use heartprobe_live::{
    exposition::text::Text, extension::Extension, incidents::IncidentBoard, snapshot::Live,
};
use heartprobe_os::clock;
use heartprobe_storage::Reading;
use heartprobe_web::{Routes, page::View};
use serde_json::{Map, Value};

use self::{
    board::CertificateBoard, settings::Urgency, storage::CertificateFile, watcher::Watcher,
};

const VIEW: View = View {
    name: "certificates",
    title: "Certificates",
    is_optional: true,
    files: &[("certificates.js", include_str!("page/certificates.js"))],
};

/// The feature.
#[derive(Default)]
pub struct Certificates {
    board: Arc<CertificateBoard>,
    saved: Option<Reading<CertificateFile>>,
    watcher: Option<Worker>,
}

impl Feature for Certificates {
    fn section(&self) -> Option<Section> {
        Some(settings::SECTION)
    }

    fn open<'a>(
        &'a mut self,
        _flags: &'a ArgMatches,
        folder: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            self.saved = Some(storage::read(folder).await);
            Ok(())
        })
    }

    fn attach(&mut self, live: &Live, config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        self.reload(config);
        live.extensions
            .add(Arc::new(Hooks { board: self.board.clone(), incidents: live.incidents.clone() }));
        Some(self.board.clone())
    }

    fn start(
        &mut self,
        monitor: &MonitorHandle,
        _config: &FeatureConfig,
    ) -> anyhow::Result<Routes> {
        let watcher = Watcher::new(monitor.live.clone(), self.board.clone(), self.saved.take());
        self.watcher = Some(Worker::start("certificates", Duration::ZERO, move |stopped| {
            watcher.run(&stopped);
        })?);
        Ok(Routes {
            router: api::router(self.board.clone(), monitor.live.clone()),
            views: vec![VIEW],
        })
    }

    fn reload(&mut self, config: &FeatureConfig) {
        self.board.settings.store(config.settings.get());
    }

    fn has_failed(&self) -> bool {
        self.watcher.as_ref().is_some_and(Worker::has_ended)
    }
}

#[derive(Debug)]
struct Hooks {
    board: Arc<CertificateBoard>,
    incidents: Arc<IncidentBoard>,
}

impl Extension for Hooks {
    fn write_series(&self, text: &mut Text<'_>) -> io::Result<()> {
        const NAME: &str = "heartprobe_certificates";
        text.family(
            NAME,
            "gauge",
            "Distinct certificates of TLS and HTTPS targets, by how soon they expire.",
        );
        let list = self.board.list.load();
        let settings = self.board.settings.load();
        let time = clock::unix_millis();
        for state in Urgency::ALL.into_iter().filter(|_| !list.is_empty()) {
            let in_state =
                list.iter().filter(|served| settings.urgency(&served.certificate, time) == state);
            text.sample(NAME, [("state", state.name())], in_state.count() as u64)?;
        }
        Ok(())
    }

    fn findings(&self, view: &dyn FleetView, time: u64) -> Vec<Finding> {
        let list = self.board.list.load();
        let settings = self.board.settings.load();
        findings::expiring(&list, &settings, &self.incidents.settings.load(), view, time)
    }

    fn add_to_monitor(&self, fields: &mut Map<String, Value>) {
        fields.insert(VIEW.name.into(), (!self.board.list.load().is_empty()).into());
    }
}
