//! Connects the archive to the monitor.

use std::{
    convert::Infallible,
    io,
    sync::Arc,
    thread::{self, JoinHandle},
};

use anyhow::Context as _;
use heartprobe_cluster::topic::Topic;
use heartprobe_config::section::Section;
use heartprobe_feature::{Feature, FeatureConfig, MonitorHandle};
use heartprobe_live::snapshot::Live;
use heartprobe_os::threads;
use heartprobe_web::{Routes, page::View};
use tokio::{
    runtime::{Builder, Handle},
    sync::{oneshot, watch},
};

use crate::{
    api::{self, Readers},
    board::ArchiveBoard,
    config::{self, ArchiveSection, ArchiveSettings},
    upload::LocalHistory,
    worker::Worker,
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
    thread: Option<ArchiveThread>,
    readers: watch::Sender<Option<Arc<Readers>>>,
}

/// The thread, which ends when this is dropped. Nobody waits for that: the database may hang.
struct ArchiveThread {
    settings: Arc<ArchiveSettings>,
    runtime: Handle,
    thread: JoinHandle<()>,
    _stop: oneshot::Sender<Infallible>,
}

impl ArchiveThread {
    fn start(worker: Worker) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (stop, stopped) = oneshot::channel();
        let (settings, handle) = (worker.settings.clone(), runtime.handle().clone());
        let thread = thread::Builder::new()
            .name("archive".into())
            .spawn(move || {
                // The threads that it starts inherit this.
                threads::lower_priority();
                runtime.block_on(async {
                    tokio::select! {
                        biased;
                        _ = stopped => {}
                        never = worker.run() => match never {},
                    }
                });
                runtime.shutdown_background();
            })?;
        Ok(Self {
            settings,
            runtime: handle,
            thread,
            _stop: stop,
        })
    }
}

impl Archive {
    /// Starts, restarts or ends the thread.
    fn configure(&mut self, config: &FeatureConfig) -> anyhow::Result<()> {
        let settings = config.settings.get::<ArchiveSection>().0.clone();
        let (Some(monitor), Some(board)) = (&self.monitor, &self.board) else {
            return Ok(());
        };
        let Some(storage) = &monitor.storage else {
            return Ok(());
        };
        if self.thread.as_ref().map(|thread| &thread.settings) == settings.as_ref() {
            return Ok(());
        }
        self.thread = None;
        self.readers.send_replace(None);
        board.reset(settings.as_ref().map(|settings| &*settings.cluster));
        if let Some(settings) = settings {
            let thread = ArchiveThread::start(Worker {
                settings: settings.clone(),
                history: LocalHistory {
                    live: monitor.live.clone(),
                    folder: storage.join(heartprobe_history::FOLDER),
                },
                leadership: monitor.leadership.clone(),
                board: board.clone(),
            });
            let thread = self
                .thread
                .insert(thread.context("starting the thread of the archive")?);
            self.readers
                .send_replace(Some(Readers::new(settings, thread.runtime.clone()).into()));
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
        Ok(Routes {
            router: api::router(self.readers.subscribe()),
            views: vec![VIEW],
        })
    }

    fn reload(&mut self, config: &FeatureConfig) {
        if let Err(error) = self.configure(config) {
            tracing::error!("the archive is off: {error:#}");
        }
    }

    fn has_failed(&self) -> bool {
        self.thread
            .as_ref()
            .is_some_and(|archive| archive.thread.is_finished())
    }
}
