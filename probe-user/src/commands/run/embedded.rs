//! Runs the monitor on a thread of its own, so that a blocked terminal delays none of its work.

use std::{
    io,
    net::TcpListener,
    panic::resume_unwind,
    process::ExitCode,
    sync::Arc,
    thread::{self, JoinHandle},
};

use heartprobe_feature::{Feature, FeatureConfig, Features, MonitorHandle};
use heartprobe_live::snapshot::Live;
use heartprobe_web::Routes;
use tokio::sync::mpsc;

use crate::features;

/// What a command that runs the monitor inside its own process provides.
pub struct Embedding {
    /// The web server's non-blocking socket, which can belong to another network namespace.
    /// Without one, nothing is served.
    pub listener: Option<TcpListener>,
    /// Replaces SIGTERM and SIGINT: the monitor stops when this channel closes.
    pub stop: mpsc::Receiver<()>,
    pub features: Features,
}

pub struct MonitorThread {
    stop: mpsc::Sender<()>,
    started: mpsc::Receiver<Arc<Live>>,
    thread: JoinHandle<anyhow::Result<ExitCode>>,
}

impl MonitorThread {
    pub fn start(
        listener: impl Into<Option<TcpListener>>,
        run: impl FnOnce(Embedding) -> anyhow::Result<ExitCode> + Send + 'static,
    ) -> io::Result<Self> {
        let listener = listener.into();
        let (stop, stopped) = mpsc::channel(1);
        let (on_start, started) = mpsc::channel(1);
        let thread = thread::Builder::new().name("monitor".into()).spawn(move || {
            let mut features = features::all();
            features.0.push(Box::new(StartSignal(on_start)));
            run(Embedding { listener, stop: stopped, features })
        })?;
        Ok(Self { stop, started, thread })
    }

    /// Waits until the monitor has started, and returns its state; `None` if it has failed.
    pub async fn started(&mut self) -> Option<Arc<Live>> {
        self.started.recv().await
    }

    /// Waits until the monitor fails.
    pub async fn ended(&self) {
        self.stop.closed().await;
    }

    pub fn has_ended(&self) -> bool {
        self.stop.is_closed()
    }

    pub fn stop(self) -> anyhow::Result<()> {
        drop(self.stop);
        self.thread.join().unwrap_or_else(|panic| resume_unwind(panic)).map(drop)
    }
}

struct StartSignal(mpsc::Sender<Arc<Live>>);

impl Feature for StartSignal {
    fn start(&mut self, monitor: &MonitorHandle, _: &FeatureConfig) -> anyhow::Result<Routes> {
        // The user may have quit already.
        let _ = self.0.try_send(monitor.live.clone());
        Ok(Routes::default())
    }
}
