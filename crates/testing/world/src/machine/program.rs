//! `heartprobe run`, without its command line, its signals and its web server.

use std::{
    cell::OnceCell,
    path::{Path, PathBuf},
    rc::Rc,
    sync::Arc,
};

use heartprobe_actions::{ActionHistory, Actions};
use heartprobe_daemon::{Daemon, ReloadRequest};
use heartprobe_feature::{Feature as _, Features};
use heartprobe_history::{History, HistoryFolder};
use heartprobe_incidents::text::Locale;
use heartprobe_live::snapshot::Live;
use heartprobe_os::simulation::SimulatedOs as _;
use heartprobe_pipeline::{SavedState, log_changes};
use jiff::tz::TimeZone;
use tokio::{
    sync::{mpsc, oneshot},
    task::{JoinHandle, JoinSet},
};

use super::{
    files,
    process::{Os, Process},
};
use crate::scenario::Settings;

/// What an operator can do to a running monitor.
pub struct Controls {
    main: JoinHandle<()>,
    reload: mpsc::Sender<ReloadRequest>,
    stop: Option<oneshot::Sender<()>>,
    live: Rc<OnceCell<Arc<Live>>>,
}

impl Controls {
    pub fn reload(&self) {
        // A reload that is already waiting reads the new file too.
        let _ = self.reload.try_send(oneshot::channel().0);
    }

    pub fn stop(&mut self) {
        self.stop = None;
    }

    pub fn has_exited(&self) -> bool {
        self.main.is_finished()
    }

    pub fn live(&self) -> Option<&Arc<Live>> {
        self.live.get()
    }
}

struct Program {
    name: String,
    folder: PathBuf,
    /// Whether the history of actions runs, which also records the restarts by agents.
    has_action_history: bool,
    os: Rc<Os>,
    reloads: mpsc::Receiver<ReloadRequest>,
    stopped: oneshot::Receiver<()>,
    live: Rc<OnceCell<Arc<Live>>>,
}

pub fn start(process: &Process, number: usize, folder: &Path, settings: Settings) -> Controls {
    let (reload, reloads) = mpsc::channel(1);
    let (stop, stopped) = oneshot::channel();
    let program = Program {
        name: files::monitor_name(number),
        folder: folder.to_owned(),
        // Its writes draw random numbers, which would change the course of all other timelines.
        has_action_history: settings.report.is_some(),
        os: process.os.clone(),
        reloads,
        stopped,
        live: Rc::default(),
    };
    Controls {
        live: program.live.clone(),
        main: process
            .spawn_main(async { Box::pin(program.run()).await.expect("the monitor runs") }),
        reload,
        stop: Some(stop),
    }
}

impl Program {
    async fn run(mut self) -> anyhow::Result<()> {
        let file = self.folder.join(files::CONFIG);
        let storage = self.folder.join(files::STORAGE);
        let mut features = Features(vec![Box::new(Actions::default())]);
        if self.has_action_history {
            let mut history = ActionHistory::default();
            #[expect(clippy::default_trait_access, reason = "only the flags need clap")]
            history.open(&Default::default(), &storage).await?;
            features.0.insert(0, Box::new(history));
        }
        let config = heartprobe_config::load(&file, &features.sections())?;
        let cluster = config.cluster.clone();
        let membership =
            cluster.map(|cluster| cluster.membership(Some(self.name.clone()))).transpose()?;
        let (saved, state_files) = SavedState::read(&storage).await;
        let mut daemon = Daemon::start(config, file, membership, saved, &storage, features).await?;
        let zone = TimeZone::UTC;
        let url = format!("http://{}:9862", self.name);
        daemon.track_incidents(&storage, Locale { zone, url }).await?;
        daemon.start_features(&storage)?;

        let exporter = Arc::new(daemon.exporter());
        let live = self.live.get_or_init(|| exporter.live.clone());
        let path = storage.join(heartprobe_history::FOLDER);
        let folder = HistoryFolder { path, most: 100 << 20 };
        let history = History::start(live.clone(), &exporter.metrics, folder)?;
        let saver = state_files.keep(exporter, daemon.earlier_state());
        let mut readers = JoinSet::new();
        readers.spawn(log_changes(live.clone()));
        tokio::select! {
            followed = daemon.follow(&mut self.reloads, None) => followed?,
            _ = self.stopped => {}
        }

        daemon.resign().await;
        readers.abort_all();
        let _earlier = daemon.earlier_state().upgrade();
        // Joining threads blocks, which the shared event loop cannot.
        let (done, stopped) = oneshot::channel();
        self.os.spawn(Box::new(move || {
            let (stopped, features) = daemon.stop();
            history.close();
            drop(features);
            let _ = done.send(stopped);
        }));
        stopped.await??;
        saver.close().await;
        Ok(())
    }
}
