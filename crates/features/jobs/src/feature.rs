//! Connects jobs to the monitor.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use clap::{ArgMatches, Args, Command, FromArgMatches as _};
use heartprobe_cluster::topic::Topic;
use heartprobe_config::section::Section;
use heartprobe_feature::{Feature, FeatureConfig, LocalBoxFuture, MonitorHandle};
use heartprobe_http::{access::CurrentAccess, bind::bind, server_config};
use heartprobe_incidents::{Finding, FleetView};
use heartprobe_live::{exposition::text::Text, extension::Extension, snapshot::Live};
use heartprobe_os::clock;
use heartprobe_web::{Routes, page::View};
use serde_json::{Map, Value, json};
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

use crate::{
    api,
    board::{JobBoard, SavedJobs},
    config::{self, JobSettings},
    findings,
    listener::BeatListener,
    series, storage,
};

const VIEW: View = View {
    name: "jobs",
    title: "Jobs",
    is_optional: false,
    files: &[("jobs.js", include_str!("page/jobs.js"))],
};

#[derive(Debug, Args)]
struct BeatFlags {
    /// Address for heartbeats by HTTP, such as :9863, see docs/jobs.md [default: none]
    #[arg(long = "beats.listen-address", value_name = "ADDRESS:PORT")]
    beats_listen: Option<String>,

    /// TLS for heartbeats by HTTP, in the format of --web.config.file
    #[arg(
        long = "beats.config.file",
        value_name = "FILE",
        requires = "beats_listen"
    )]
    beats_config: Option<PathBuf>,
}

impl BeatFlags {
    /// Opens the port for heartbeats by HTTP. Clients wait in its queue while the monitor starts.
    async fn bind(self) -> anyhow::Result<Option<(TcpListener, CurrentAccess)>> {
        let Some(address) = &self.beats_listen else {
            return Ok(None);
        };
        // A token is the permission for its POST requests.
        let access = server_config::follow(self.beats_config, true)?;
        let listener = bind(address)
            .await
            .map_err(|error| anyhow::anyhow!(error.to_string().replace("--web.", "--beats.")))?;
        tracing::info!(
            "heartbeats by HTTP on {}://{}",
            access.borrow().scheme(),
            listener.local_addr()?
        );
        Ok(Some((listener, access)))
    }
}

/// The feature.
#[derive(Default)]
pub struct Jobs {
    board: Arc<JobBoard>,
    folder: Option<PathBuf>,
    saved: Option<SavedJobs>,
    listener: Option<(TcpListener, CurrentAccess)>,
    config: Option<watch::Sender<FeatureConfig>>,
    tasks: JoinSet<()>,
}

impl Feature for Jobs {
    fn section(&self) -> Option<Section> {
        Some(config::SECTION)
    }

    fn add_flags(&self, command: Command) -> Command {
        BeatFlags::augment_args(command)
    }

    fn open<'a>(
        &'a mut self,
        flags: &'a ArgMatches,
        folder: &'a Path,
    ) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            self.listener = BeatFlags::from_arg_matches(flags)?.bind().await?;
            self.saved = storage::read(folder).await;
            self.folder = Some(folder.to_owned());
            Ok(())
        })
    }

    fn attach(&mut self, live: &Live, config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        self.board = live.extensions.board();
        self.reload(config);
        if let Some(saved) = self.saved.take() {
            self.board.restore(saved, clock::unix_millis());
        }
        live.extensions.add(self.board.clone());
        // No other feature receives beats.
        let _ = live.observed.beat_receiver.set(self.board.clone());
        Some(self.board.clone())
    }

    fn start(&mut self, monitor: &MonitorHandle, config: &FeatureConfig) -> anyhow::Result<Routes> {
        if let Some(folder) = self.folder.clone() {
            self.tasks.spawn(storage::keep(self.board.clone(), folder));
        }
        if let Some((socket, access)) = self.listener.take() {
            let config = self
                .config
                .insert(watch::Sender::new(config.clone()))
                .subscribe();
            let listener = BeatListener::new(monitor.live.clone(), config, monitor.members.clone());
            self.tasks.spawn(listener.serve(socket, access));
        }
        Ok(Routes {
            router: api::router(self.board.clone()),
            views: vec![VIEW],
        })
    }

    fn reload(&mut self, config: &FeatureConfig) {
        self.board.configure(
            &config.settings.get::<JobSettings>().jobs,
            clock::unix_millis(),
        );
        if let Some(listener) = &self.config {
            listener.send_replace(config.clone());
        }
    }

    fn stop(&mut self) -> LocalBoxFuture<'_, ()> {
        self.tasks.abort_all();
        Box::pin(async {
            if let Some(folder) = self.folder.take() {
                storage::save_last(self.board.clone(), folder).await;
            }
        })
    }
}

impl Extension for JobBoard {
    fn write_series(&self, text: &mut Text<'_>) -> io::Result<()> {
        series::write(text, &self.readings(clock::unix_millis()))
    }

    fn set_able_to_judge(&self, time: u64, is_able: bool) {
        self.listen(time, is_able);
    }

    fn findings(&self, view: &dyn FleetView, time: u64) -> Vec<Finding> {
        findings::failing(self, view, time)
    }

    fn add_to_summary(&self, fields: &mut Map<String, Value>, is_whole_fleet: bool) {
        let mut by_state = BTreeMap::<_, u64>::new();
        if is_whole_fleet {
            for job in self.readings(clock::unix_millis()) {
                *by_state.entry(job.status.state.name()).or_default() += 1;
            }
        }
        fields.insert("jobs".into(), json!(by_state));
    }
}
