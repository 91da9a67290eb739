//! Connects the mesh to the monitor.

use std::{io, sync::Arc};

use heartprobe_cluster::topic::Topic;
use heartprobe_config::section::Section;
use heartprobe_feature::{Feature, FeatureConfig, MonitorHandle};
use heartprobe_incident_types::MeshFindings;
use heartprobe_live::{
    exposition::{ScrapePart, text::Text},
    extension::Extension,
    snapshot::Live,
};
use heartprobe_web::{Routes, page::View};
use serde_json::{Map, Value};

use crate::{
    api,
    board::MeshBoard,
    config::{self, MeshSection},
    driver::MeshThread,
    series,
};

const VIEW: View = View {
    name: "mesh",
    title: "Mesh",
    is_optional: true,
    files: &[
        ("mesh.js", include_str!("page/mesh.js")),
        ("matrix.js", include_str!("page/matrix.js")),
    ],
};

/// The feature.
#[derive(Default)]
pub struct MeshFeature {
    /// Set once it is started.
    live: Option<Arc<Live>>,
    thread: Option<MeshThread>,
}

impl MeshFeature {
    /// Starts, changes or ends the mesh. After an error it is off.
    fn configure(&mut self, config: &FeatureConfig) -> anyhow::Result<()> {
        let (Some(live), section) = (&self.live, config.settings.get::<MeshSection>()) else {
            return Ok(());
        };
        if let Some(thread) = &self.thread
            && section.0.as_ref() == Some(&thread.settings)
        {
            thread.set_keys(config.keys);
            return Ok(());
        }
        // Stop the old thread first, because the new one may need its port.
        self.thread = None;
        let start = |settings| MeshThread::start(live.clone(), settings, config.keys);
        let started = section.0.clone().map(start).transpose();
        if !matches!(started, Ok(Some(_))) {
            live.extensions.board::<MeshBoard>().clear();
            live.observed.sightings.store(None);
        }
        self.thread = started?;
        Ok(())
    }
}

impl Feature for MeshFeature {
    fn section(&self) -> Option<Section> {
        Some(config::SECTION)
    }

    fn attach(&mut self, live: &Live, config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        let board = live.extensions.board::<MeshBoard>();
        // Otherwise the mesh would count as off until it starts, and its restored incidents would end.
        board
            .summary
            .store(config.settings.get::<MeshSection>().0.as_ref().map(|_| Arc::default()));
        live.extensions.add(board);
        None
    }

    fn start(&mut self, monitor: &MonitorHandle, config: &FeatureConfig) -> anyhow::Result<Routes> {
        self.live = Some(monitor.live.clone());
        self.configure(config)?;
        Ok(Routes { router: api::router(monitor.live.extensions.board()), views: vec![VIEW] })
    }

    fn reload(&mut self, config: &FeatureConfig) {
        if let Err(error) = self.configure(config) {
            tracing::error!("the mesh is off: {error:#}");
        }
    }

    fn has_failed(&self) -> bool {
        self.thread.as_ref().is_some_and(MeshThread::has_ended)
    }
}

impl Extension for MeshBoard {
    fn scrape_part(&self) -> ScrapePart {
        ScrapePart::Details
    }

    fn write_series(&self, text: &mut Text<'_>) -> io::Result<()> {
        series::write(text, self)
    }

    fn paths(&self) -> Option<Arc<MeshFindings>> {
        Some(self.summary.load().as_ref()?.findings.clone())
    }

    fn add_to_monitor(&self, fields: &mut Map<String, Value>) {
        fields.insert("mesh".into(), self.summary.load().is_some().into());
    }
}
