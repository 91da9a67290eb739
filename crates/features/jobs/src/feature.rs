//! Connects jobs to the monitor.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use clap::{ArgMatches, Args, Command, FromArgMatches as _};
use heartprobe_cluster::topic::Topic;
use heartprobe_config::section::Section;
use heartprobe_feature::{Feature, FeatureConfig, LocalBoxFuture, MonitorHandle};
use heartprobe_fleet::{Fleet, matchers::LabelMatchers};
use heartprobe_http::{access::CurrentAccess, bind::bind, server_config};
use heartprobe_incident_types::{Finding, FleetView, Headline};
use heartprobe_live::{
    exposition::{ScrapePart, text::Text},
    extension::Extension,
    snapshot::Live,
};
use heartprobe_os::{
    clock,
    supervisor::{self, Duty},
};
use heartprobe_rows::key_id::KeyId;
use heartprobe_storage::{Reading, Saver};
use heartprobe_web::{Routes, page::View};
use serde_json::{Map, Value, json};
use tokio::{net::TcpListener, sync::watch, task::JoinSet};

use crate::{
    api, config, findings,
    listener::BeatListener,
    maintenance::JobSelector,
    roster::Roster,
    series,
    storage::{self, KeptJobs},
};

const VIEW: View = View {
    name: "jobs",
    title: "Jobs",
    is_optional: false,
    files: &[("jobs.js", include_str!("page/jobs.js"))],
};

#[derive(Debug, Args)]
struct BeatFlags {
    /// Address for heartbeats by HTTP, such as :9863, see docs/reference/jobs.md [default: none]
    #[arg(long = "beats.listen-address", value_name = "ADDRESS:PORT")]
    beats_listen: Option<String>,

    /// TLS for heartbeats by HTTP, in the format of --web.config.file
    #[arg(long = "beats.config.file", value_name = "FILE", requires = "beats_listen")]
    beats_config: Option<PathBuf>,
}

impl BeatFlags {
    /// Opens the port for heartbeats by HTTP. Clients wait in its queue while the monitor starts.
    async fn bind(self) -> anyhow::Result<Option<(TcpListener, CurrentAccess)>> {
        let Some(address) = &self.beats_listen else {
            return Ok(None);
        };
        // A token is the permission for its POST requests.
        let access = server_config::follow(self.beats_config, true, None)?;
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
    roster: Arc<Roster>,
    reading: Option<Reading<KeptJobs>>,
    saver: Option<Arc<Saver>>,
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
            self.reading = Some(storage::read(folder).await);
            Ok(())
        })
    }

    fn attach(&mut self, live: &Live, config: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        self.roster = Roster::new(live.extensions.board(), live.maintenance.clone()).into();
        let board = &self.roster.board;
        let now = clock::unix_millis();
        self.roster.configure(config.settings.get(), Vec::new(), now);
        if let Some(reading) = self.reading.take() {
            let saver = self.saver.insert(reading.keep(KeptJobs::new(self.roster.clone())).into());
            board.saves.saver.get_or_init(|| Arc::downgrade(saver));
        }
        live.extensions.add(self.roster.clone());
        // No other feature receives beats.
        let _ = live.observed.beat_receiver.set(board.clone());
        Some(board.clone())
    }

    fn start(&mut self, monitor: &MonitorHandle, config: &FeatureConfig) -> anyhow::Result<Routes> {
        let board = &self.roster.board;
        let follow = self.roster.clone().follow(monitor.live.clone());
        self.tasks.spawn(supervisor::periodic("jobs", Duty::Vital, follow));
        if let Some((socket, access)) = self.listener.take() {
            let config = self.config.insert(watch::Sender::new(config.clone())).subscribe();
            let listener = BeatListener::new(monitor.live.clone(), config, monitor.members.clone());
            let serve = listener.serve(socket, access);
            self.tasks.spawn(supervisor::task("job-listener", Duty::Vital, serve));
        }
        Ok(Routes { router: api::router(board.clone()), views: vec![VIEW] })
    }

    fn reload(&mut self, config: &FeatureConfig) {
        let known = self.roster.board.records();
        self.roster.configure(config.settings.get(), known, clock::unix_millis());
        if let Some(listener) = &self.config {
            listener.send_replace(config.clone());
        }
    }

    fn stop(&mut self) -> LocalBoxFuture<'_, ()> {
        self.tasks.abort_all();
        Box::pin(async {
            if let Some(saver) = &self.saver {
                saver.close().await;
            }
        })
    }
}

impl Extension for Roster {
    fn scrape_part(&self) -> ScrapePart {
        ScrapePart::Details
    }

    fn write_series(&self, text: &mut Text<'_>) -> io::Result<()> {
        series::write(text, &self.board.readings(clock::unix_millis()))
    }

    fn set_able_to_judge(&self, time: u64, is_able: bool) {
        self.board.listen(time, is_able);
    }

    fn findings(&self, view: &dyn FleetView, time: u64) -> Vec<Finding> {
        // A job can fail in the first second of a window, before the roster's next round.
        self.follow_maintenance(time);
        let mut findings = findings::failing(&self.board, view, time);
        findings.extend(self.unwatched(time));
        findings.extend(self.namesakes(time));
        findings
    }

    fn output(&self, incident: &Headline) -> Option<String> {
        findings::output(&self.board, incident, clock::unix_millis())
    }

    fn select(&self, selector: &LabelMatchers, fleet: &Fleet) -> Option<Vec<String>> {
        let selector = JobSelector::new(selector)?;
        let readings = self.board.readings(clock::unix_millis());
        let jobs = readings.iter().map(|reading| &reading.job);
        let selected = jobs.filter(|job| selector.matches(job, fleet));
        Some(selected.map(|job| format!("job {}", job.id())).collect())
    }

    fn users_of_key(&self, key: KeyId) -> Vec<String> {
        self.board.users_of_key(key)
    }

    fn add_to_summary(&self, fields: &mut Map<String, Value>, is_whole_fleet: bool) {
        let counts = is_whole_fleet.then(|| self.board.survey(clock::unix_millis()).counts.clone());
        fields.insert("jobs".into(), json!(counts.unwrap_or_default()));
    }
}
