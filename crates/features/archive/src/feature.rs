//! Connects the archive to the monitor.

use std::{io, sync::Arc, time::Duration};

use anyhow::Context as _;
use heartprobe_cluster::topic::Topic;
use heartprobe_config::section::Section;
use heartprobe_feature::{Feature, FeatureConfig, MonitorHandle, worker::Worker};
use heartprobe_live::snapshot::Live;
use heartprobe_os::{supervisor, threads};
use heartprobe_web::{Routes, page::View};
use tokio::{runtime::Builder, sync::watch};

use crate::{
    api::{self, Readers},
    archiver::Archiver,
    board::ArchiveBoard,
    config::{self, ArchiveSection},
    upload::LocalHistory,
};

const VIEW: View = View {
    name: "clusters",
    title: "All clusters",
    is_optional: true,
    files: &[("clusters.js", include_str!("page/clusters.js"))],
};

/// The feature.
#[derive(Default)]
pub struct Archive {
    board: Option<Arc<ArchiveBoard>>,
    monitor: Option<MonitorHandle>,
    thread: Option<Worker>,
    /// The thread serves these readers, and ends when they are replaced or dropped.
    readers: watch::Sender<Option<Arc<Readers>>>,
}

impl Archive {
    /// Starts the thread. Nobody waits for its end, because the database may hang.
    fn start_thread(&self, archiver: Archiver) -> io::Result<Worker> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let readers = Readers::new(archiver.settings.clone(), runtime.handle().clone());
        self.readers.send_replace(Some(readers.into()));
        let mut readers = self.readers.subscribe();
        let started = Worker::start("archive", Duration::ZERO, move |_| {
            // The threads that it starts inherit this.
            threads::lower_priority();
            runtime.block_on(async {
                tokio::select! {
                    biased;
                    _ = readers.changed() => {}
                    never = supervisor::with_progress(archiver.run()) => match never {},
                }
            });
            runtime.shutdown_background();
        });
        started.inspect_err(|_| drop(self.readers.send_replace(None)))
    }

    /// Starts, restarts or ends the thread.
    fn configure(&mut self, config: &FeatureConfig) -> anyhow::Result<()> {
        let settings = config.settings.get::<ArchiveSection>().0.clone();
        let (Some(monitor), Some(board)) = (&self.monitor, &self.board) else {
            return Ok(());
        };
        let Some(storage) = &monitor.storage else {
            return Ok(());
        };
        if self.readers.borrow().as_ref().map(|readers| &readers.settings) == settings.as_ref() {
            return Ok(());
        }
        self.thread = None;
        self.readers.send_replace(None);
        board.reset(settings.as_ref().map(|settings| &*settings.cluster));
        if let Some(settings) = settings {
            let thread = self.start_thread(Archiver {
                settings,
                history: LocalHistory {
                    live: monitor.live.clone(),
                    folder: storage.join(heartprobe_history::FOLDER),
                },
                leadership: monitor.leadership.clone(),
                board: board.clone(),
            });
            self.thread = Some(thread.context("starting the thread of the archive")?);
        }
        Ok(())
    }
}

impl Feature for Archive {
    fn section(&self) -> Option<Section> {
        Some(config::SECTION)
    }

    fn attach(&mut self, live: &Live, config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        let board = Arc::new(ArchiveBoard::new(live.incidents.clone()));
        // Otherwise the restored incidents of silent clusters would end before the thread starts.
        let section = config.settings.get::<ArchiveSection>();
        board.reset(section.0.as_ref().map(|settings| &*settings.cluster));
        live.extensions.add(self.board.insert(board).clone());
        None
    }

    fn start(&mut self, monitor: &MonitorHandle, config: &FeatureConfig) -> anyhow::Result<Routes> {
        self.monitor = Some(monitor.clone());
        self.configure(config)?;
        Ok(Routes { router: api::router(self.readers.subscribe()), views: vec![VIEW] })
    }

    fn reload(&mut self, config: &FeatureConfig) {
        if let Err(error) = self.configure(config) {
            tracing::error!("the archive is off: {error:#}");
        }
    }

    fn has_failed(&self) -> bool {
        self.thread.as_ref().is_some_and(Worker::has_ended)
    }
}
