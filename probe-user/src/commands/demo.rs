//! `heartprobe demo`.

mod fleet;
mod mesh;
mod network;
#[cfg(test)]
mod picture;
mod script;

use std::{io::IsTerminal as _, process::ExitCode, sync::Arc, time::Duration};

use anyhow::Context;
use heartprobe_config::section::FeatureSettings;
use heartprobe_feature::{FeatureConfig, Features};
use heartprobe_fleet::{Fleet, Stage};
use heartprobe_http::{
    HttpClient,
    bind::{BindError, bind},
};
use heartprobe_incidents::{IncidentSettings, text::Locale};
use heartprobe_metrics::InterfaceEngine;
use heartprobe_net::network::Link;
use heartprobe_os::{program::stop_signal, stdout};
use heartprobe_pipeline as monitor;
use heartprobe_pipeline::{BeatOptions, Monitor, PingOptions};
use heartprobe_rows::table::Table;
use heartprobe_values::duration::parse as parse_duration;
use heartprobe_web::{self as web, Web};
use jiff::tz::TimeZone;
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
    time::{interval, sleep},
};

use super::{api::ApiClient, status, top};

/// Time between two summaries, where there is no terminal.
const STATUS: Duration = Duration::from_secs(5);

/// Incidents end sooner than usual, as everything else is faster here.
const RESOLVE_AFTER: Duration = Duration::from_secs(5);

/// Show a fleet in this terminal, without root, configuration or network
///
/// Pings 328 simulated hosts in two sites and eight racks twice a second, on loopback addresses. After 15 s a rack loses its
/// switch, which is one incident. After 50 s the mesh finds a rack that is cut off from the others. Other hosts become slow, lose
/// pings, die and come back, and some still answer while their service hangs. A backup job fails once and recovers. Also serves
/// the page and the metrics. Press ? for the keys, q to quit.
#[derive(Debug, clap::Args)]
pub struct DemoArgs {
    /// Address for page and metrics; if the port is in use, another one is chosen
    #[arg(
        long = "web.listen-address",
        value_name = "ADDRESS:PORT",
        default_value = "127.0.0.1:9862"
    )]
    listen: String,

    /// Quit after this time
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    duration: Option<Duration>,
}

impl DemoArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .context("starting the event loop")?
            .block_on(self.demo())
    }

    async fn demo(self) -> anyhow::Result<ExitCode> {
        let mut stop = stop_signal()?;
        let mut monitor = start().await?;
        let (url, server, features) = serve(&mut monitor, &self.listen).await?;
        let api = ApiClient::new(HttpClient::default(), &url);
        let stopped = async {
            let ended = async {
                match self.duration {
                    Some(duration) => sleep(duration).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                _ = stop.recv() => {}
                () = ended => {}
            }
        };
        let shown = if std::io::stdout().is_terminal() {
            top::show(api, stopped).await
        } else {
            print_status(&monitor, &api, stopped).await
        };
        server.abort();
        monitor.stop()?;
        features.stop().await;
        shown.map(|()| ExitCode::SUCCESS)
    }
}

/// Starts the fleet, and a monitor that probes it.
async fn start() -> anyhow::Result<Monitor> {
    let fleet = fleet::start().await.context("starting the demo's hosts")?;
    let (targets, services) = (fleet.targets.len(), fleet.services.len());
    let table = Arc::new(Table::in_memory((targets + services) as u32)?);
    let mut monitor = Monitor::start(
        table,
        targets,
        network::KEYS,
        Arc::default(),
        &PingOptions::default(),
        BeatOptions::default(),
    )?;
    monitor
        .metrics
        .set_engines(vec![InterfaceEngine::loopback()]);
    monitor.metrics.set_reload_result(None);
    monitor.set_links(vec![Link::loopback()], Arc::default());
    let stage = Stage::new(&Fleet::default(), fleet);
    let fleet = stage.fleet.clone();
    monitor.set_fleet(stage);
    let port = monitor
        .settings
        .ports
        .beats
        .context("no socket for beats")?;
    fleet::push_beats(fleet, port.get())
        .await
        .context("starting the demo's services")?;
    Ok(monitor)
}

/// Starts the features, serves the page, the API and the metrics of the monitor, and returns where.
async fn serve(
    monitor: &mut Monitor,
    address: &str,
) -> anyhow::Result<(String, JoinHandle<()>, Features)> {
    let listener = match bind(address).await {
        Err(BindError::InUse(_)) => bind("127.0.0.1:0").await?,
        bound => bound?,
    };
    let url = format!("http://{}", listener.local_addr()?);
    let settings = IncidentSettings {
        topology: ["site", "rack"].map(str::to_owned).into(),
        resolve_after: RESOLVE_AFTER,
        ..IncidentSettings::default()
    };
    monitor.live.incidents.settings.store(settings.into());
    let mut features = crate::features::all();
    let config = FeatureConfig {
        settings: FeatureSettings(vec![Arc::new(heartprobe_mesh::MeshSection(Some(
            mesh::settings(),
        )))]),
        keys: network::KEYS,
    };
    features.attach(&monitor.live, &config);
    monitor
        .track_incidents(
            None,
            Locale {
                zone: TimeZone::try_system().unwrap_or(TimeZone::UTC),
                url: url.clone(),
            },
        )
        .await?;
    let exporter = Arc::new(monitor.exporter(None));
    let routes = features.start(&monitor.handle(), &config)?;
    for feature in &mut features.0 {
        feature.start_demo();
    }
    // There is no configuration to reload.
    let web = Web {
        exporter,
        reload: mpsc::channel(1).0,
        cluster: None,
        history: None,
        links: Vec::new(),
        routes,
        access: watch::channel(Arc::default()).1,
    };
    let server = web::serve(listener, web, std::future::pending());
    Ok((url, tokio::spawn(server), features))
}

/// Without a terminal: logs every change, and now and then prints what `heartprobe status` does.
async fn print_status(
    monitor: &Monitor,
    api: &ApiClient,
    end: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    stdout::line(format_args!("metrics: {}/metrics", api.url))?;
    let log = tokio::spawn(monitor::log_changes(monitor.live.clone()));
    let mut tick = interval(STATUS);
    tick.tick().await;
    tokio::pin!(end);
    loop {
        tokio::select! {
            () = &mut end => break,
            _ = tick.tick() => {
                stdout::print(status::text(&api.get("summary").await?, "", &api.options))?;
            }
        }
    }
    log.abort();
    Ok(())
}
